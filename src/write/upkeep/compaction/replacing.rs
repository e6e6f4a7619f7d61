//! A thread that writes new segments, syncs them and replaces the old ones. Meanwhile, other threads process the next segments.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};

use crate::format::names::FileState;
use crate::log::LogError;
use crate::storage::files::disk;
use crate::units::{Offset, Timestamp};
use crate::write::upkeep::compaction::aligned::{AlignedWrites, LogFile};
use crate::write::upkeep::compaction::cleaned::{self, FILE_TYPES};
use crate::write::upkeep::compaction::job::{Compaction, CompactionError};
use crate::write::upkeep::compaction::swap;
use crate::write::upkeep::compaction::writer::Writer;
use crate::write::upkeep::listing::ListedSegment;

/// Bytes that may wait to be written, so that the other threads can go on while a segment is synced. A single larger batch may exceed
/// it.
const AHEAD: usize = 12 * 1024 * 1024;

/// Sizes of the replaced segments.
#[derive(Debug, Default)]
pub(super) struct ReplacedSizes {
    /// Bytes of the new logs.
    pub(super) bytes: u64,
    /// Numbers of segments before and after.
    pub(super) segments: (u64, u64),
}

/// Tasks for the thread, done in order.
enum Task<'a> {
    Write(Arc<LogFile>, Vec<u8>),
    Replace(&'a [ListedSegment], Box<Writer<'a>>),
}

/// Sends tasks to the thread.
pub(super) struct ReplaceQueue<'a> {
    work: Sender<Task<'a>>,
    /// Buffers that were written and can be reused.
    written: Receiver<Vec<u8>>,
    /// Bytes that wait to be written.
    waiting: usize,
    directory: &'a Path,
}

impl<'a> ReplaceQueue<'a> {
    /// Queues `bytes` for writing to the end of `log`. Returns an empty buffer for reuse.
    ///
    /// # Errors
    /// If the thread has ended because of an error.
    pub(super) fn write(&mut self, log: &Arc<LogFile>, bytes: Vec<u8>) -> Result<Vec<u8>, CompactionError> {
        if bytes.is_empty() {
            return Ok(bytes);
        }
        self.waiting += bytes.len();
        self.send(Task::Write(log.clone(), bytes))?;
        let mut written = self.written.try_recv().unwrap_or_default();
        self.waiting -= written.len();
        while self.waiting > AHEAD {
            // The thread has failed. It returns the error itself.
            let Ok(next) = self.written.recv() else { break };
            self.waiting -= next.len();
            written = next;
        }
        written.clear();
        Ok(written)
    }

    /// Queues the replacement of a group of old segments by the new ones in `writer`.
    ///
    /// # Errors
    /// If the thread has ended because of an error.
    pub(super) fn replace(
        &self,
        group: &'a [ListedSegment],
        writer: Writer<'a>,
    ) -> Result<(), CompactionError> {
        self.send(Task::Replace(group, Box::new(writer)))
    }

    /// Queues a task. If the thread has failed, [`replace_each`] returns the thread's error instead of this one.
    fn send(&self, work: Task<'a>) -> Result<(), CompactionError> {
        let stopped = |_| CompactionError::Stopped { path: self.directory.to_owned() };
        self.work.send(work).map_err(stopped)
    }
}

/// Runs `write`, which queues tasks, and waits until the thread has done them all.
///
/// # Errors
/// The first error. Groups before it are replaced, later ones are unchanged.
pub(super) fn replace_each<'a>(
    compaction: &'a Compaction<'a>,
    set_aside: &(dyn Fn(PathBuf) + Sync),
    write: impl FnOnce(&mut ReplaceQueue<'a>) -> Result<(), CompactionError>,
) -> Result<ReplacedSizes, CompactionError> {
    std::thread::scope(|scope| {
        let (work, to_do) = channel();
        let (give_back, written) = channel();
        let do_all = move || do_all(compaction, set_aside, &to_do, &give_back);
        let thread = std::thread::Builder::new().name("replace".to_owned()).spawn_scoped(scope, do_all);
        let thread = thread.map_err(|source| LogError::Io {
            path: "replace".into(),
            action: "start a thread",
            source,
        })?;
        let all_written =
            write(&mut ReplaceQueue { work, written, waiting: 0, directory: compaction.directory });
        // If the thread has panicked, panic here, too.
        let replaced = thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        let replaced = replaced.and_then(|replaced| all_written.map(|()| replaced));
        // After an interrupted replacement, recovery still needs the `.cleaned` files.
        if replaced.as_ref().is_err_and(|error| !matches!(error, CompactionError::HalfDone { .. })) {
            undo(compaction);
        }
        replaced
    })
}

fn do_all(
    compaction: &Compaction<'_>,
    set_aside: &dyn Fn(PathBuf),
    to_do: &Receiver<Task<'_>>,
    give_back: &Sender<Vec<u8>>,
) -> Result<ReplacedSizes, CompactionError> {
    let (mut replaced, mut writes) = (ReplacedSizes::default(), AlignedWrites::default());
    for work in to_do {
        let (group, mut writer) = match work {
            Task::Write(log, bytes) => {
                writes.write(&log, &bytes)?;
                // The receiver may be gone already.
                let _ = give_back.send(bytes);
                continue;
            }
            Task::Replace(group, writer) => (group, writer),
        };
        let modified = group.last().map_or(Timestamp(0), |last| last.modified);
        writes.finish()?;
        writer.finish(compaction.disk, modified)?;
        let old: Vec<Offset> = group.iter().map(|segment| segment.base).collect();
        cleaned::give_access(compaction.directory, &writer.bases, &old)?;
        swap::replace(compaction.disk, compaction.directory, &writer.bases, &old, set_aside)
            .map_err(|source| CompactionError::HalfDone { source })?;
        replaced.bytes += writer.bytes;
        replaced.segments.0 += old.len() as u64;
        replaced.segments.1 += writer.bases.len() as u64;
    }
    Ok(replaced)
}

/// Removes the unfinished new segments. Loaders would delete them, too.
fn undo(compaction: &Compaction<'_>) {
    for segment in compaction.segments {
        for file_type in FILE_TYPES {
            let path = cleaned::path(compaction.directory, segment.base, file_type, FileState::Cleaned);
            if let Err(error) = disk::remove_if_there(compaction.disk, &path) {
                tracing::debug!(%error, "an unfinished segment could not be removed");
            }
        }
    }
}
