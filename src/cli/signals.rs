//! Closes the locked data directories before a signal ends the process.

use std::sync::OnceLock;

use anyhow::Context as _;
use rustix::event::Timespec;

use crate::jobs::directories::locking::close_all;
use crate::mount::sys::{self, SignalSet};

/// The signals that wait until the data directories are closed.
static HANDLED_SIGNALS: OnceLock<SignalSet> = OnceLock::new();

/// Call this before the process has other threads, since they would receive the signal.
pub(super) fn close_on_signals() -> anyhow::Result<()> {
    let signals = SignalSet::block(&sys::ending_signals()).context("blocking signals")?;
    let _ = HANDLED_SIGNALS.set(signals);
    let close = move || {
        // The signal stays pending until the logs are closed, see `is_interrupted`.
        let is_closed = signals.is_pending_within(None).then(close_all).is_some();
        if let Some(signal) = signals.wait(None) {
            if !is_closed {
                close_all();
            }
            sys::end_by(signal);
        }
    };
    std::thread::Builder::new().name("signals".to_owned()).spawn(close).context("starting a thread")?;
    Ok(())
}

/// Whether a signal has arrived that will end the process once its logs are closed.
pub(super) fn is_interrupted() -> bool {
    HANDLED_SIGNALS.get().is_some_and(|signals| signals.is_pending_within(Some(&Timespec::default())))
}
