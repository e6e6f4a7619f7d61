//! Writes segments, and publishes them on other threads while reading goes on.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{SyncSender, sync_channel};

use parking_lot::Mutex;

use crate::log::LogError;
use crate::log::backup::inventory::{LogId, SavedSegment};
use crate::log::backup::names::{self, RunNumber, SegmentName};
use crate::log::backup::store::{Draft, Store};
use crate::log::transactions::events::TxnEvents;
use crate::net::s3::MAX_UPLOADS;
use crate::units::Offset;

/// A segment that is being written.
pub(super) struct OpenSegment {
    pub(super) draft: Draft,
    /// Its checksum and its link are set at the end.
    pub(super) name: SegmentName,
    pub(super) events: TxnEvents,
}

/// A segment that is complete, but not in the backup yet.
pub(super) struct FinishedSegment {
    draft: Draft,
    path: String,
}

/// Takes the finished segments of a run.
pub(super) struct Publisher<'a> {
    store: &'a Store,
    run: RunNumber,
    queue: SyncSender<FinishedSegment>,
    failure: &'a Mutex<Option<LogError>>,
}

impl OpenSegment {
    /// Whether an offset fits the 32 bits that Kafka's indexes have for it.
    pub(super) fn reaches(base: Offset, offset: Offset) -> bool {
        offset <= base.plus(i32::MAX.into())
    }

    /// Notes the batches that are written next. `added` describes them as if they were a segment.
    pub(super) fn note(&mut self, added: &SegmentName) {
        let own = self.name;
        self.name = SegmentName {
            base: own.base,
            newest: if added.newest.0 > own.newest.0 { added.newest } else { own.newest },
            has_transactions: own.has_transactions || added.has_transactions,
            ..*added
        };
    }
}

impl Publisher<'_> {
    /// Calls `write`, and returns when all of its segments are durable.
    pub(super) fn run(
        store: &Store,
        run: RunNumber,
        write: impl FnOnce(&Publisher<'_>) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let (queue, waiting) = sync_channel(0);
        let waiting = Mutex::new(waiting);
        let failure = Mutex::new(None);
        let has_failed = AtomicBool::new(false);
        let next = || waiting.lock().recv().ok();
        std::thread::scope(|scope| {
            // Each thread syncs or uploads one segment at a time.
            for _ in 0..MAX_UPLOADS {
                scope.spawn(|| {
                    while let Some(FinishedSegment { draft, path }) = next() {
                        // After a failure the run ends, and must not wait for a dead server again.
                        if !has_failed.load(Ordering::Relaxed)
                            && let Err(error) = store.publish(draft, &path)
                        {
                            has_failed.store(true, Ordering::Relaxed);
                            failure.lock().get_or_insert(error);
                        }
                    }
                });
            }
            write(&Publisher { store, run, queue, failure: &failure })
        })?;
        failure.into_inner().map_or(Ok(()), |error| Err(error.into()))
    }

    pub(super) fn begin(&self, base: Offset) -> Result<OpenSegment, LogError> {
        Ok(OpenSegment {
            draft: self.store.draft(self.run)?,
            name: SegmentName::empty(base),
            events: TxnEvents::default(),
        })
    }

    /// Names a segment. `link` is that of the segment before it.
    pub(super) fn finish(
        &self,
        OpenSegment { draft, name, .. }: OpenSegment,
        log: &LogId,
        link: u32,
    ) -> (SavedSegment, FinishedSegment) {
        let name = SegmentName { crc32c: draft.crc32c(), random: names::random() as u32, ..name };
        let segment = SavedSegment {
            run: self.run,
            name: name.linked(link, draft.bytes),
            bytes: draft.bytes,
            aborted: Vec::new(),
        };
        let path = log.file(&segment).path;
        (segment, FinishedSegment { draft, path })
    }

    /// Queues a segment. An error may be that of an earlier segment, and ends the run.
    pub(super) fn publish(&self, segment: FinishedSegment) -> anyhow::Result<()> {
        if let Some(error) = self.failure.lock().take() {
            return Err(error.into());
        }
        Ok(self.queue.send(segment)?)
    }
}
