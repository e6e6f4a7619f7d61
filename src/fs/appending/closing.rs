//! Ends the last record of an append file, and syncs. Reports input that can't be stored by the first call that can fail.
//!
//! | call | fails if |
//! |---|---|
//! | `close` | the program has ignored a short write, or the unfinished record is invalid and can't be continued |
//! | `fsync` of the same file | the same, or the unfinished record can't be appended |
//! | the next `fsync` of any file of the partition | input is lost |
//! | `fsync` of `.topicfs`, which `topicfs umount` calls | any input of this mount is lost, or still unfinished |
//!
//! Refused input is lost if the writer doesn't learn of it: the record was the unfinished one at the last close, the
//! writer has gone on with other bytes after a short write, or it has exited after a refusal without closing the file.
//! C programs ignore errors of the write that `exit` makes.

use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use crate::fs::appending::refusals::Fingerprint;
use crate::fs::appending::{AppendFile, Appending, Writing, append_name};
use crate::fs::error::FsError;
use crate::fs::metrics::topics::TopicCounts;
use crate::fs::mounted::Fs;
use crate::fs::names::node::{Node, PartitionKey};
use crate::fs::open_files::handles::Content;
use crate::log::append::appender::AppendError;
use crate::log::append::now;
use crate::view::lines::writer::{WriteError, Written};

/// How long after a close a sync waits for the file's last record. After that time the file counts as open through
/// another descriptor, such as that of a shell.
const MAX_CLOSE_WAIT: Duration = Duration::from_secs(2);

/// The state of an append file that can be read while a write waits.
#[derive(Debug, Default)]
pub(super) struct Progress {
    has_unfinished: bool,
    /// When a descriptor was closed, if nothing was written since. It may have been the last one.
    closed: Option<Instant>,
    /// Whether the last descriptor is closed, and the last record is being appended.
    is_released: bool,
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
    /// Notes a thread that opens the file or writes to it. 0 stands for one in another container.
    pub(in crate::fs) fn note_caller(&self, thread: u32) {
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
    fn is_pending(&self) -> bool {
        self.progress.lock().has_unfinished
    }

    fn is_closing(&self) -> bool {
        let progress = self.progress.lock();
        progress.is_released || progress.closed.is_some_and(|closed| closed.elapsed() < MAX_CLOSE_WAIT)
    }

    fn check_skipped(&self) -> Result<(), FsError> {
        let cause = self.progress.lock().skipped.as_ref().map(|skipped| skipped.cause.clone());
        cause.map_or(Ok(()), |cause| Err(not_stored(&cause)))
    }

    /// Whether `thread` has closed the last descriptor. The kernel doesn't tell. It is assumed if no other thread has
    /// used the file, and if this one has no other descriptor for it.
    fn is_last_close(&self, thread: u32) -> bool {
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
    fn is_abandoned_by(&self, thread: u32) -> bool {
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

fn not_stored(cause: &str) -> FsError {
    FsError::Unknown { reason: format!("input is not stored: {cause}") }
}

impl Appending {
    /// Appends the unfinished line of a handle after the last close, when no program waits for an answer.
    pub(in crate::fs) fn finish(&self, file: &AppendFile, counts: &TopicCounts) {
        let Some(writing) = self.writing() else { return };
        file.progress.lock().is_released = true;
        // The lock is held to the end, so that unmounting waits for the record.
        let mut slot = file.writer.lock();
        let Some(mut writer) = slot.take() else { return };
        let before = writer.records();
        if let Err(error) = writer.end_record(now()) {
            self.report_refusal(&writer, &error);
            writing.refusals.note_loss(&file.key);
        }
        writer.drop_unfinished();
        counts.appended_records.add(writer.records() - before);
        writing.written.lock().retain(|(other, _)| !std::ptr::eq(&**other, file));
    }
}

impl Writing {
    /// Waits until files that were just closed have appended their last records.
    fn wait_for_closing(&self, is_synced: impl Fn(&PartitionKey) -> bool) {
        let mut awaited: Vec<_> = self.written.lock().iter().map(|(file, _)| file.clone()).collect();
        // A shell that writes a line in pieces closes a descriptor after each of them.
        let begun = Instant::now();
        loop {
            let written = self.written.lock();
            awaited.retain(|file| {
                is_synced(&file.key)
                    && written.iter().any(|(other, _)| Arc::ptr_eq(other, file))
                    && file.is_pending()
                    && file.is_closing()
                    && (begun.elapsed() < MAX_CLOSE_WAIT || file.progress.lock().is_released)
            });
            drop(written);
            if awaited.is_empty() {
                return;
            }
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    /// Makes everything durable that was written to the partition or the topic of `node`, or else to the whole mount.
    fn sync(&self, node: &Node) -> Result<(), FsError> {
        let (topic, label) = (node.topic(), node.partition().map(|key| &key.label));
        let is_synced = |key: &PartitionKey| {
            topic.is_none_or(|topic| *topic == key.topic) && label.is_none_or(|label| *label == key.label)
        };
        self.wait_for_closing(is_synced);
        let mut appenders = self.appenders(topic.map(|topic| &**topic));
        appenders.retain(|one| label.is_none_or(|label| label.parse() == Ok(one.name().partition)));
        // Collected first, so that an error doesn't keep the other logs from being flushed.
        let flushed: Vec<_> = appenders.iter().map(|appender| appender.flush()).collect();
        flushed.into_iter().collect::<Result<(), _>>().map_err(WriteError::from)?;
        if self.refusals.take_unsynced(is_synced) {
            return Err(not_stored("see .topicfs/problems"));
        }
        Ok(())
    }
}

impl Fs {
    /// Makes everything durable that was written to the file's partition, through any descriptor. For a file outside of
    /// partitions, that is its topic or the whole mount. An unfinished line of this handle becomes a record. Unfinished
    /// lines of other handles stay as they are, since ending them here would cut a record in two.
    ///
    /// # Errors
    /// If input is not stored, or if a log can't be synced.
    pub fn fsync(&self, handle: u64) -> Result<(), FsError> {
        let open = self.open_files.handles.get(handle)?;
        let Some(writing) = self.appending.writing() else { return Ok(()) };
        let Content::Append(file) = &open.content else { return writing.sync(&open.node) };
        let ended = self.end_record(file, &open.counts);
        // The records before a refused one are synced all the same.
        ended.and(writing.sync(&open.node)).and(self.sync_written(handle))
    }

    fn end_record(&self, file: &AppendFile, counts: &TopicCounts) -> Result<(), FsError> {
        let Some(writer) = &mut *file.writer.lock() else { return Ok(()) };
        let before = writer.records();
        let ended = writer.end_record(now());
        counts.appended_records.add(writer.records() - before);
        let mut progress = file.progress.lock();
        (progress.has_unfinished, progress.closed) = (writer.has_unfinished(), None);
        drop(progress);
        if let Err(error) = ended {
            // The record is kept, and a later write may complete it.
            self.appending.report_refusal(writer, &error);
            return Err(error.into());
        }
        file.check_skipped()
    }

    /// Makes everything durable that was written below a directory of the mount, and checks that this process still
    /// holds the locks of the data directories. `.topicfs` stands for the whole mount.
    ///
    /// # Errors
    /// The first error. For `.topicfs`, also if any input of this mount is lost or still unfinished.
    pub fn fsync_directory(&self, ino: u64) -> Result<(), FsError> {
        let Some(writing) = self.appending.writing() else { return Ok(()) };
        let node = self.names.inodes.get(ino)?;
        writing.sync(&node)?;
        if let Some(path) = writing.directories.iter().find_map(|directory| directory.lock().lost()) {
            return Err(WriteError::from(AppendError::LockLost { path: path.to_owned() }).into());
        }
        if *node != Node::Control {
            return Ok(());
        }
        // An unfinished record may become a lost one meanwhile, so they are checked in this order.
        if writing.written.lock().iter().any(|(file, _)| file.is_pending()) {
            return Err(not_stored("an open file has an unfinished record"));
        }
        if self.has_lost_input() { Err(not_stored("see .topicfs/problems")) } else { Ok(()) }
    }

    /// Notes that a descriptor of the handle was closed, perhaps the last one.
    pub fn flush(&self, handle: u64) {
        let _ = self.close_descriptor(handle, 0);
    }

    /// Like [`Self::flush`], for a descriptor that `thread` closes. Fails if it is certain that input won't be stored.
    pub(crate) fn close_descriptor(&self, handle: u64, thread: u32) -> Result<(), FsError> {
        let Ok(handle) = self.open_files.handles.get(handle) else { return Ok(()) };
        let Content::Append(file) = &handle.content else { return Ok(()) };
        file.progress.lock().closed = Some(Instant::now());
        if let Some(writing) = self.appending.writing().filter(|_| file.is_abandoned_by(thread)) {
            writing.refusals.note_loss(&file.key);
        }
        file.check_skipped()?;
        // A write may wait for a broker. Closing the file must not wait for it.
        let checked = file.writer.try_lock().and_then(|writer| writer.as_ref()?.check_unfinished().err());
        match checked {
            Some(error) if error.is_final(file.format) || file.is_last_close(thread) => Err(error.into()),
            _ => Ok(()),
        }
    }

    /// Appends the last records of closed files. The kernel drops releases that it hasn't sent when the mount ends.
    pub(super) fn finish_closed_files(&self) {
        let Some(writing) = self.appending.writing() else { return };
        let written = writing.written.lock().clone();
        for (file, _) in written.iter().filter(|(file, _)| file.progress.lock().closed.is_some()) {
            self.appending.finish(file, &self.topic_counts.of(Some(&file.key.topic)));
        }
    }

    /// Reports the unfinished records of files that are still open as lost. They may be halves, so they aren't appended.
    pub(super) fn give_up_open_files(&self) {
        let Some(writing) = self.appending.writing() else { return };
        let written = writing.written.lock().clone();
        for (file, partition) in &written {
            if std::mem::take(&mut file.progress.lock().has_unfinished) {
                self.appending
                    .report_refused(partition, "the mount ended while an open file had an unfinished record");
                writing.refusals.note_loss(&file.key);
            }
        }
    }

    /// Whether a writer may take refused input for stored.
    pub(crate) fn has_lost_input(&self) -> bool {
        self.appending.writing().is_some_and(|writing| writing.refusals.has_losses())
    }
}
