//! Shows the warnings and the progress of a job, and lets a signal end it in order.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicI32, Ordering};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use parking_lot::Mutex;

use super::args::OptionArgs;
use crate::config::Config;
use crate::jobs::directories::locking;
use crate::jobs::observer::{Event, Observer};
use crate::live::names_cluster;
use crate::mount::sys::{self, SignalSet};
use crate::threads::progress::{Step, Total};

/// How long a job may take to end in order after a signal. It can be resumed in any case.
const STOPPING_TIME: Duration = Duration::from_secs(2);
/// The most lines about records that a job lacks.
const MAX_FAULTS: usize = 100;

/// The first signal that would have ended the process. The default catches none.
#[derive(Default)]
pub(super) struct Interruption(Arc<AtomicI32>);

impl Interruption {
    /// Call this before the process has other threads.
    pub(super) fn catch() -> anyhow::Result<Self> {
        let signals = SignalSet::block(&sys::ending_signals()).context("blocking signals")?;
        let caught = Self::default();
        let noted = caught.0.clone();
        let catch = move || {
            let Some(signal) = signals.wait(None) else { return };
            noted.store(signal, Ordering::Relaxed);
            signals.wait(Some(STOPPING_TIME));
            locking::close_all();
            end_by(signal);
        };
        std::thread::Builder::new().name("signals".to_owned()).spawn(catch).context("starting a thread")?;
        Ok(caught)
    }

    /// Runs a job, and shows its warnings and its steps.
    pub(super) fn observe<T>(&self, job: impl FnOnce(Observer<'_>) -> T) -> T {
        let step = Mutex::new(None);
        let on_event = |event: Event<'_>| match event {
            Event::Warning(text) => eprintln!("topicfs: {text}"),
            Event::Begun(label, offsets) => {
                *step.lock() = (offsets > 0).then(|| Step::begin(label, Total::Offsets(offsets)));
            }
            Event::Advanced(offsets) => step.lock().iter().for_each(|step| step.advance(offsets)),
        };
        job(Observer { on_event: &on_event, is_stopped: &|| self.0.load(Ordering::Relaxed) != 0 })
    }

    /// Ends the process if a signal was caught.
    pub(super) fn obey(&self) {
        match self.0.load(Ordering::Relaxed) {
            0 => {}
            signal => end_by(signal),
        }
    }
}

/// Runs a job that no signal stops, and shows its warnings and its steps.
pub(super) fn with_warnings<T>(job: impl FnOnce(Observer<'_>) -> T) -> T {
    Interruption::default().observe(job)
}

fn end_by(signal: i32) -> ! {
    eprintln!("topicfs: interrupted; the same command with --resume continues");
    sys::end_by(signal)
}

/// Returns SOURCE and DESTINATION, each with its configuration.
pub(super) fn load_sides(
    options: &OptionArgs,
    source: &str,
    destination: &str,
) -> anyhow::Result<[(String, Config); 2]> {
    let source = options.load_for(source)?;
    warn_of_read_rate(&source.1);
    let (spec, mut config) = options.load_for_destination(destination)?;
    config.options.archives.as_of = None;
    let has_login = options.command_config.is_some() || !options.client_properties.is_empty();
    ensure!(
        !(has_login && spec != source.0 && names_cluster(&spec) && names_cluster(&source.0)),
        "-X and --command-config would apply to both clusters; pass a client.properties file as SOURCE and another as DESTINATION"
    );
    Ok([source, (spec, config)])
}

/// Warns that `max_read_rate` doesn't limit a job. There is no warning if `max_rate` is set too.
pub(super) fn warn_of_read_rate(Config { options, .. }: &Config) {
    if options.reading.max_read_rate.is_some() && options.client.route.max_rate.is_none() {
        eprintln!(
            "topicfs: max_read_rate limits only background work, and not this command; -o max_rate=SIZE limits its traffic with clusters and buckets"
        );
    }
}

/// Prints the first faults, each behind `label`.
pub(super) fn print_faults<'a>(label: &str, faults: impl IntoIterator<Item = &'a String>) {
    let mut seen = HashSet::new();
    let mut faults = faults.into_iter().filter(|fault| seen.insert(*fault));
    faults.by_ref().take(MAX_FAULTS).for_each(|fault| eprintln!("topicfs: {label}: {fault}"));
    if let more @ 1.. = faults.count() {
        eprintln!("topicfs: {label}: {more} more");
    }
}
