//! An open append file, and what is known about the program that writes to it.

use std::sync::{Arc, OnceLock, mpsc};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::caller::ThreadId;
use crate::fs::appending::refusals::{Destination, Fingerprint};
use crate::fs::error::FsError;
use crate::fs::names::grammar::append_name;
use crate::fs::names::node::PartitionKey;
use crate::input::LineFormat;
use crate::input::writer::{LineWriter, Written};
use crate::write::append::backlog::Backlog;

/// How long after a close a sync waits for the file's last record. After that time the file counts as open through
/// another descriptor, such as that of a shell.
pub(super) const MAX_CLOSE_WAIT: Duration = Duration::from_secs(2);

/// A file remembers so many processes that have used it. Beyond that, any process may be one of them.
const MAX_USERS: usize = 64;

/// An open append file.
#[derive(Debug)]
pub struct AppendFile {
    pub(super) destination: Destination,
    pub(super) format: LineFormat,
    /// Created by the first write, so that opening the file is cheap and never fails.
    pub(super) writer: Mutex<Option<LineWriter>>,
    /// If both are locked, this is locked after `writer`.
    pub(super) progress: Mutex<Progress>,
    /// The records that `write_behind` has queued.
    pub(super) backlog: OnceLock<Arc<Backlog>>,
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
    /// The last thread that has opened the file or written to it, and its process if the mount can see it.
    last_caller: Option<(ThreadId, Option<ThreadId>)>,
    /// The processes of all such threads. Others have only inherited the file.
    users: Vec<ThreadId>,
    /// Whether the last write has not begun yet. It never does if the mount has no thread left, or its caller is killed.
    pub(super) is_write_due: bool,
    /// Why the unfinished record has to be dropped, see [`torn`](super::torn).
    pub(super) torn_by: Option<String>,
    /// Why the file takes no more input.
    pub(super) failure: Option<String>,
    /// The accepted bytes of a write whose caller has no result yet, see [`AppendFile::note_unanswered`].
    unanswered: Option<(Fingerprint, usize)>,
    /// The number of accepted bytes.
    pub(super) position: u64,
    pub(super) waiting: Option<WaitingTime>,
}

/// How a write relates to the one before it.
#[derive(Debug, Clone, Copy)]
pub(super) enum WriteKind {
    New,
    /// An interrupted write has already brought this many of its first bytes.
    Repeats(usize),
    /// It has other bytes than the interrupted write before it.
    FollowsInterrupted,
}

/// The writes of one open file since a time.
#[derive(Debug, Clone, Copy)]
pub(super) struct WaitingTime {
    pub(super) since: Instant,
    pub(super) waited: Duration,
    pub(super) writes: u32,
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
    One(ThreadId),
    Several,
}

impl Progress {
    /// Whether a process is the last one that has opened the file or written to it.
    pub(super) fn is_last_user(&self, process: ThreadId) -> bool {
        self.last_caller.is_some_and(|(_, last)| last == Some(process))
    }

    pub(super) fn may_be_user(&self, process: ThreadId) -> bool {
        self.users.len() == MAX_USERS || self.users.contains(&process)
    }
}

impl AppendFile {
    pub(crate) fn new(topic: &Arc<str>, partition: Option<PartitionKey>, format: LineFormat) -> Self {
        Self {
            destination: Destination { topic: topic.clone(), partition },
            format,
            writer: Mutex::new(None),
            progress: Mutex::default(),
            backlog: OnceLock::new(),
        }
    }

    /// Notes a thread that opens the file or writes to it.
    pub(crate) fn note_caller(&self, thread: ThreadId) {
        let known = self.progress.lock().last_caller.filter(|(last, _)| *last == thread);
        let process =
            known.map_or_else(|| thread.process().map(|process| process.id), |(_, process)| process);
        let Progress { callers, last_caller, users, .. } = &mut *self.progress.lock();
        *last_caller = Some((thread, process));
        users.extend(process.filter(|id| users.len() < MAX_USERS && !users.contains(id)));
        let is_alone = thread.is_known() && [Callers::Nobody, Callers::One(thread)].contains(callers);
        *callers = if is_alone { Callers::One(thread) } else { Callers::Several };
    }

    /// Notes that the kernel has sent a write of `thread`, which can't have ended yet.
    pub(super) fn expect_write(&self, thread: ThreadId) {
        self.note_caller(thread);
        self.progress.lock().is_write_due = true;
    }

    /// Remembers the accepted bytes of a write until [`Self::note_answer`], if the caller is in another container. Any signal may
    /// end its wait with `EINTR`, and it writes the bytes again if it survives.
    pub(super) fn note_unanswered(&self, accepted: &[u8]) {
        let mut progress = self.progress.lock();
        if matches!(progress.last_caller, Some((_, None))) && !accepted.is_empty() {
            progress.unanswered = Some((Fingerprint::of(LineFormat::Blob, accepted), accepted.len()));
        }
    }

    /// Notes that the caller of the last write gets its result.
    pub(super) fn note_answer(&self) {
        self.progress.lock().unanswered = None;
    }

    /// Notes that a write begins, and compares it with an interrupted one.
    pub(super) fn begin_write(&self, bytes: &[u8]) -> WriteKind {
        let mut progress = self.progress.lock();
        progress.is_write_due = false;
        match progress.unanswered {
            None => WriteKind::New,
            // This write may be interrupted too, so the bytes stay unanswered.
            Some((accepted, len)) if accepted.begins(bytes) => WriteKind::Repeats(len),
            Some(_) => {
                progress.unanswered = None;
                WriteKind::FollowsInterrupted
            }
        }
    }

    /// Notes the result of writing `bytes`. Returns whether the program has ignored a short write.
    pub(super) fn note_write(&self, bytes: &[u8], written: &Written, has_unfinished: bool) -> bool {
        let mut progress = self.progress.lock();
        let was_begun = std::mem::replace(&mut progress.has_unfinished, has_unfinished);
        progress.skipped.take_if(|skipped| skipped.has_failed || skipped.line.begins(bytes));
        let is_ignored = progress.skipped.is_some();
        (progress.closed, progress.is_refused) = (None, written.refused.is_some());
        progress.position += written.bytes as u64;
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

    /// Fails if the file takes no more input.
    pub(super) fn check_failure(&self) -> Result<(), FsError> {
        let cause = self.progress.lock().failure.clone();
        let cause = cause.or_else(|| self.backlog.get()?.failure());
        cause.map_or(Ok(()), |cause| Err(not_stored(&cause)))
    }

    /// Waits for the records that `write_behind` has queued, but not beyond `deadline`. Then calls [`Self::check_failure`].
    pub(super) fn wait_until_stored(&self, deadline: Option<Instant>) -> Result<(), FsError> {
        self.backlog.get().inspect(|backlog| backlog.wait(deadline));
        self.check_failure()
    }

    /// Whether `thread` has closed the last descriptor. The kernel doesn't tell. It is assumed if no other thread has
    /// used the file, and if this one has no other descriptor for it.
    pub(super) fn is_last_close(&self, thread: ThreadId) -> bool {
        let name = append_name(self.format);
        let has_none = move || Some(!thread.open_files()?.any(|file| file.to_string_lossy().contains(&name)));
        let is_alone = self.progress.lock().callers == Callers::One(thread);
        is_alone && proc_says(has_none)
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
