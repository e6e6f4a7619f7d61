//! Keeps torn records out of the log: the unfinished one of a killed writer, and a blob that was not written from start to end.
//!
//! A killed writer's last write may still be running when it closes the file. So closing only leaves a note, and whoever locks the
//! file's [`LineWriter`] next drops the record.

use std::time::Instant;

use parking_lot::MutexGuard;

use crate::caller::{Life, Process, ThreadId};
use crate::fs::appending::Writing;
use crate::fs::appending::file::AppendFile;
use crate::fs::appending::refusals::Audience;
use crate::fs::call::Call;
use crate::fs::error::FsError;
use crate::input::LineFormat;
use crate::input::writer::LineWriter;

impl Writing {
    /// Notes that `thread` closes a descriptor. Never waits. Returns what its process is doing.
    ///
    /// `None` means that the close has to wait for nothing. No signal can end the wait of a killed process. And a child that has only
    /// inherited the file may close it to start another program.
    pub(super) fn note_close(&self, file: &AppendFile, thread: ThreadId) -> Option<Life> {
        let process = thread.process();
        let mut progress = file.progress.lock();
        progress.closed = Some(Instant::now());
        let Some(Process { id, life }) = process else { return Some(Life::Running) };
        let is_writer = progress.is_last_user(id);
        // C programs ignore the errors of the write that `exit` makes.
        if is_writer && progress.is_refused && life != Life::Running {
            let audience =
                if life == Life::Exiting { Audience::AnySync } else { Audience::SyncWithoutWrites };
            self.refusals.note_loss(&file.destination, audience);
        }
        let Life::Killed(signal) = life else { return progress.may_be_user(id).then_some(life) };
        if is_writer {
            progress.torn_by = Some(format!("signal {signal} has ended the writer (pid {id})"));
        }
        None
    }

    /// Locks the writer of a file, and drops its unfinished record if that is torn.
    pub(super) fn lock_writer<'a>(&self, file: &'a AppendFile) -> MutexGuard<'a, Option<LineWriter>> {
        let mut slot = file.writer.lock();
        let cause = file.progress.lock().torn_by.take();
        let Some(writer) = slot.as_mut().filter(|_| cause.is_some() || file.check_failure().is_err()) else {
            return slot;
        };
        let len = writer.unfinished_len();
        writer.drop_unfinished();
        if let Some(cause) = cause.filter(|_| len > 0 && file.check_failure().is_ok()) {
            let text = format!("{cause} within a record, so its {len} bytes are dropped");
            self.refusals.add(writer.sink().path(), &text);
            self.refusals.note_loss(&file.destination, Audience::Unmount);
            // The next program that writes to the same descriptor would only bring the end of the blob.
            file.progress.lock().failure = (file.format == LineFormat::Blob).then_some(text);
        }
        file.progress.lock().has_unfinished = false;
        slot
    }

    /// Refuses a blob whose next write is not at the end of its bytes so far. Files of lines ignore positions.
    pub(super) fn check_position(&self, call: &Call<'_>, file: &AppendFile, at: u64) -> Result<(), FsError> {
        let end = file.progress.lock().position;
        if file.format != LineFormat::Blob || at == end {
            return Ok(());
        }
        Err(self.refuse_blob(
            call,
            file,
            &format!("the program writes at byte {at} of a blob that has {end} bytes"),
        ))
    }

    /// Refuses a blob whose size the program changes. A descriptor may be emptied between two blobs.
    pub(super) fn check_size(&self, call: &Call<'_>, file: &AppendFile, size: u64) -> Result<(), FsError> {
        if file.format != LineFormat::Blob {
            return Ok(());
        }
        let mut progress = file.progress.lock();
        let end = progress.position;
        if size == end || size == 0 && !progress.has_unfinished {
            progress.position = size;
            return Ok(());
        }
        drop(progress);
        Err(self.refuse_blob(
            call,
            file,
            &format!("the program sets the size of a blob that has {end} bytes to {size}"),
        ))
    }

    fn refuse_blob(&self, call: &Call<'_>, file: &AppendFile, cause: &str) -> FsError {
        let text = format!(
            "{cause}. A blob must be written from start to end, so it is dropped. Write it to a normal file, and copy that with cat"
        );
        self.refusals.add(&file.destination.path(call), &text);
        let mut progress = file.progress.lock();
        (progress.failure, progress.is_refused, progress.has_unfinished) = (Some(text.clone()), true, false);
        FsError::refused(&text)
    }
}
