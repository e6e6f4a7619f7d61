//! An open append file, and what is known about the program that writes to it.

use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::fs::appending::refusals::{Destination, Fingerprint};
use crate::fs::error::FsError;
use crate::fs::names::grammar::append_name;
use crate::fs::names::node::PartitionKey;
use crate::view::lines::LineFormat;
use crate::view::lines::writer::{LineWriter, Written};

/// How long after a close a sync waits for the file's last record. After that time the file counts as open through
/// another descriptor, such as that of a shell.
pub(super) const MAX_CLOSE_WAIT: Duration = Duration::from_secs(2);

/// An open append file.
#[derive(Debug)]
pub struct AppendFile {
    pub(super) destination: Destination,
    pub(super) format: LineFormat,
    /// Created by the first write, so that opening the file is cheap and never fails.
    pub(super) writer: Mutex<Option<LineWriter>>,
    /// If both are locked, this is locked after `writer`.
    pub(super) progress: Mutex<Progress>,
}

/// The state of an append file that can be read while a write waits.
#[derive(Debug, Default)]
pub(super) struct Progress {
    pub(super) has_unfinished: bool,
    /// When a descriptor was closed, if nothing was written since. It may have been the last one.
    pub(super) closed: Option<Instant>,
    /// Whether the last descriptor is closed, and the last record is being appended.
    pub(super) is_released: bool,
    /// Whether the last write was refused, wholly or in part.
    pub(super) is_refused: bool,
    skipped: Option<SkippedInput>,
    callers: Callers,
    last_caller: u32,
}

/// Refused input after a short write, or the refused continuation of a record whose beginning was accepted.
#[derive(Debug)]
struct SkippedInput {
    line: Fingerprint,
    cause: String,
    /// Whether `write` has returned an error for it.
    has_failed: bool,
}

/// The threads that have opened a file and written to it.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Callers {
    #[default]
    Nobody,
    One(u32),
    Several,
}

impl AppendFile {
    pub(crate) fn new(topic: &Arc<str>, partition: Option<PartitionKey>, format: LineFormat) -> Self {
        Self {
            destination: Destination { topic: topic.clone(), partition },
            format,
            writer: Mutex::new(None),
            progress: Mutex::default(),
        }
    }

    /// Notes a thread that opens the file or writes to it. 0 stands for one in another container.
    pub(crate) fn note_caller(&self, thread: u32) {
        let Progress { callers, last_caller, .. } = &mut *self.progress.lock();
        *last_caller = thread;
        let is_alone = thread != 0 && [Callers::Nobody, Callers::One(thread)].contains(callers);
        *callers = if is_alone { Callers::One(thread) } else { Callers::Several };
    }

    /// Notes the result of writing `bytes`. Returns whether the program has ignored a short write.
    pub(super) fn note_write(&self, bytes: &[u8], written: &Written, has_unfinished: bool) -> bool {
        let mut progress = self.progress.lock();
        let was_begun = std::mem::replace(&mut progress.has_unfinished, has_unfinished);
        progress.skipped.take_if(|skipped| skipped.has_failed || skipped.line.begins(bytes));
        let is_ignored = progress.skipped.is_some();
        (progress.closed, progress.is_refused) = (None, written.refused.is_some());
        let has_failed = written.bytes == 0;
        if let Some(error) = written.refused.as_ref().filter(|_| was_begun || !has_failed) {
            let line = Fingerprint::of(self.format, bytes.get(written.bytes..).unwrap_or_default());
            progress.skipped.get_or_insert(SkippedInput { line, cause: error.to_string(), has_failed });
        }
        is_ignored
    }

    /// Whether the file has a record that is neither stored nor refused.
    pub(super) fn is_pending(&self) -> bool {
        self.progress.lock().has_unfinished
    }

    pub(super) fn is_closing(&self) -> bool {
        let progress = self.progress.lock();
        progress.is_released || progress.closed.is_some_and(|closed| closed.elapsed() < MAX_CLOSE_WAIT)
    }

    pub(super) fn check_skipped(&self) -> Result<(), FsError> {
        let cause = self.progress.lock().skipped.as_ref().map(|skipped| skipped.cause.clone());
        cause.map_or(Ok(()), |cause| Err(not_stored(&cause)))
    }

    /// Whether `thread` has closed the last descriptor. The kernel doesn't tell. It is assumed if no other thread has
    /// used the file, and if this one has no other descriptor for it.
    pub(super) fn is_last_close(&self, thread: u32) -> bool {
        let name = append_name(self.format);
        let has_none = move || {
            let descriptors = std::fs::read_dir(format!("/proc/{thread}/fd")).ok()?;
            let mut files = descriptors.flatten().filter_map(|entry| std::fs::read_link(entry.path()).ok());
            Some(!files.any(|file| file.to_string_lossy().contains(&name)))
        };
        let is_alone = self.progress.lock().callers == Callers::One(thread);
        is_alone && proc_says(has_none)
    }

    /// Whether the last write was one of `thread` and was refused, and the thread now exits without having closed the file.
    pub(super) fn is_abandoned_by(&self, thread: u32) -> bool {
        /// `PF_EXITING`, see proc_pid_stat(5).
        const EXITING: u32 = 4;
        let is_exiting = move || {
            let stat = std::fs::read_to_string(format!("/proc/{thread}/stat")).ok()?;
            let flags = stat.rsplit_once(") ")?.1.split(' ').nth(6)?;
            Some(flags.parse::<u32>().ok()? & EXITING != 0)
        };
        let Progress { is_refused, last_caller, .. } = *self.progress.lock();
        is_refused && last_caller == thread && proc_says(is_exiting)
    }
}

/// Whether `ask` returns true in time. `/proc` may not answer about a thread that closes its files in `exec`.
fn proc_says(ask: impl FnOnce() -> Option<bool> + Send + 'static) -> bool {
    const TIMEOUT: Duration = Duration::from_secs(1);
    let (sender, answer) = mpsc::channel();
    let _ = std::thread::Builder::new().name("closing".into()).spawn(move || sender.send(ask()));
    answer.recv_timeout(TIMEOUT) == Ok(Some(true))
}

pub(super) fn not_stored(cause: &str) -> FsError {
    FsError::Unknown { reason: format!("input is not stored: {cause}") }
}
