//! Ends the last record of an append file, and syncs. Reports input that can't be stored by the first call that can fail.
//!
//! | call | fails if |
//! |---|---|
//! | `close` | the program has ignored a short write, or the unfinished record is invalid and can't be continued |
//! | `fsync` of the same file | the same, or the unfinished record can't be appended |
//! | both, and `write` | records that `write_behind` has queued are not stored, or a blob is torn |
//! | the next `fsync` of any file of the partition | input is lost |
//! | `fsync` of `.topicfs`, which `topicfs umount` calls | any input of this mount is lost, or still unfinished |
//!
//! Refused input is lost if the writer doesn't learn of it: the record was the unfinished one at the last close, the
//! writer has gone on with other bytes after a short write, or it has exited after a refusal without closing the file.
//! C programs ignore errors of the write that `exit` makes.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::caller::{Life, ThreadId};
use crate::fs::appending::Writing;
use crate::fs::appending::file::{AppendFile, MAX_CLOSE_WAIT, not_stored};
use crate::fs::appending::refusals::{Audience, Destination};
use crate::fs::call::Call;
use crate::fs::error::FsError;
use crate::fs::metrics::topics::{TopicCounts, Topics};
use crate::fs::names::node::Node;
use crate::fs::open_files::handles::{Content, Handle};
use crate::input::writer::WriteError;
use crate::write::append::appender::AppendError;
use crate::write::append::now;

/// How long an exiting process waits for its queued records, so that the next program finds them. No signal can end this wait.
const MAX_EXIT_WAIT: Duration = Duration::from_millis(500);

impl Writing {
    /// Waits until files that were just closed have appended their last records.
    fn wait_for_closing(&self, is_synced: impl Fn(&Destination) -> bool) {
        let mut awaited: Vec<_> = self.written.lock().iter().map(|(file, _)| file.clone()).collect();
        // A shell that writes a line in pieces closes a descriptor after each of them.
        let begun = Instant::now();
        loop {
            let written = self.written.lock();
            awaited.retain(|file| {
                is_synced(&file.destination)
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
    fn sync(&self, node: &Node, has_written: bool) -> Result<(), FsError> {
        let (topic, label) = (node.topic(), node.partition().map(|key| &key.label));
        let is_synced = |key: &Destination| {
            let labels = label.zip(key.partition.as_ref().map(|key| &key.label));
            topic.is_none_or(|topic| *topic == key.topic) && labels.is_none_or(|(one, other)| one == other)
        };
        self.wait_for_closing(is_synced);
        self.wait_for_backlogs(is_synced);
        let mut appenders = self.appenders(topic.map(|topic| &**topic));
        appenders.retain(|one| label.is_none_or(|label| label.parse() == Ok(one.name().partition)));
        // Collected first, so that an error doesn't keep the other logs from being flushed.
        let flushed: Vec<_> = appenders.iter().map(|appender| appender.flush()).collect();
        flushed.into_iter().collect::<Result<(), _>>().map_err(WriteError::from)?;
        if self.refusals.take_unsynced(is_synced, has_written) {
            return Err(not_stored("see .topicfs/problems"));
        }
        Ok(())
    }

    /// Appends the last records of closed files, and closes all logs.
    pub(super) fn stop(&self, topic_counts: &Topics) -> Result<(), AppendError> {
        self.finish_closed_files(topic_counts);
        self.stop_while_open()
    }

    /// Closes all logs. The unfinished records of open files are lost.
    pub(super) fn stop_while_open(&self) -> Result<(), AppendError> {
        self.give_up_open_files();
        let closed = self.close();
        // A program may have begun a record while the logs were being closed.
        self.give_up_open_files();
        closed
    }

    /// Ends the unfinished record of a handle, and syncs.
    pub(super) fn fsync(&self, call: &Call<'_>, handle: &Handle) -> Result<(), FsError> {
        let Content::Append(file) = &handle.content else { return self.sync(&handle.node, false) };
        let ended = self.end_record(file, &handle.counts);
        // The records before a refused one are synced all the same.
        let has_written = file.writer.lock().is_some();
        ended.and(self.sync(&handle.node, has_written)).and(self.sync_written(call, handle))
    }

    fn end_record(&self, file: &AppendFile, counts: &TopicCounts) -> Result<(), FsError> {
        let Some(writer) = &mut *self.lock_writer(file) else { return Ok(()) };
        file.check_failure()?;
        let before = writer.records();
        let ended = writer.end_record(now());
        self.warn(writer);
        counts.appended_records.add(writer.records() - before);
        let mut progress = file.progress.lock();
        (progress.has_unfinished, progress.closed) = (writer.has_unfinished(), None);
        drop(progress);
        if let Err(error) = ended {
            // The record is kept, and a later write may complete it.
            self.refusals.report(writer, &error);
            return Err(error.into());
        }
        file.check_skipped()
    }

    /// Syncs the logs below a directory, and checks the locks.
    pub(super) fn fsync_directory(&self, node: &Node) -> Result<(), FsError> {
        self.sync(node, false)?;
        if let Some(path) = self.directories.iter().find_map(|directory| directory.lock().lost()) {
            return Err(WriteError::from(AppendError::LockLost { path: path.to_owned() }).into());
        }
        if *node != Node::Control {
            return Ok(());
        }
        // An unfinished record may become a lost one meanwhile, so they are checked in this order.
        if self.written.lock().iter().any(|(file, _)| file.is_pending()) {
            return Err(not_stored("an open file has an unfinished record"));
        }
        if self.refusals.has_losses() { Err(not_stored("see .topicfs/problems")) } else { Ok(()) }
    }

    /// Fails if it is certain that input won't be stored. `life` is the result of [`Self::note_close`] for `thread`.
    pub(super) fn check_at_close(file: &AppendFile, thread: ThreadId, life: Life) -> Result<(), FsError> {
        file.wait_until_stored((life != Life::Running).then(|| Instant::now() + MAX_EXIT_WAIT))?;
        file.check_skipped()?;
        // A write may wait for a broker. Closing the file must not wait for it.
        let checked = file.writer.try_lock().and_then(|mut writer| writer.as_mut()?.check_unfinished().err());
        match checked {
            Some(error) if error.is_final(file.format) || file.is_last_close(thread) => Err(error.into()),
            _ => Ok(()),
        }
    }

    /// Appends the unfinished line of a handle after the last close, when no program waits for an answer.
    pub(crate) fn finish(&self, file: &AppendFile, counts: &TopicCounts) {
        let mut progress = file.progress.lock();
        progress.is_released = true;
        if progress.is_write_due {
            progress.torn_by.get_or_insert_with(|| "the last write has failed".to_owned());
        }
        drop(progress);
        // The lock is held to the end, so that unmounting waits for the record.
        let mut slot = self.lock_writer(file);
        let Some(mut writer) = slot.take() else { return };
        let before = writer.records();
        if file.check_failure().is_ok()
            && let Err(error) = writer.end_record(now())
        {
            self.refusals.report(&writer, &error);
            self.refusals.note_loss(&file.destination, Audience::AnySync);
        }
        // The backlog reports its failure itself.
        let _ = file.wait_until_stored(None);
        self.warn(&mut writer);
        writer.drop_unfinished();
        counts.appended_records.add(writer.records() - before);
        self.written.lock().retain(|(other, _)| !std::ptr::eq(&**other, file));
    }

    /// Appends the last records of closed files. The kernel drops releases that it hasn't sent when the mount ends.
    fn finish_closed_files(&self, topic_counts: &Topics) {
        let written = self.written.lock().clone();
        for (file, _) in written.iter().filter(|(file, _)| file.progress.lock().closed.is_some()) {
            self.finish(file, &topic_counts.of(Some(&file.destination.topic)));
        }
    }

    /// Reports the unfinished records of files that are still open as lost. They may be halves, so they aren't appended.
    fn give_up_open_files(&self) {
        let written = self.written.lock().clone();
        for (file, partition) in &written {
            if std::mem::take(&mut file.progress.lock().has_unfinished) {
                self.refusals.add(partition, "the mount ended while an open file had an unfinished record");
                self.refusals.note_loss(&file.destination, Audience::AnySync);
            }
        }
    }
}
