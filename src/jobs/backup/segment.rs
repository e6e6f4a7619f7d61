//! Writes segments, and publishes them on other threads while reading goes on.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{SyncSender, sync_channel};

use parking_lot::Mutex;

use super::journal::{Entry, Journal};
use crate::archive::backup::facts::RecordFacts;
use crate::archive::backup::inventory::{LogId, SavedSegment};
use crate::archive::backup::names::{self, RunNumber, SegmentName};
use crate::archive::backup::store::{Draft, Store};
use crate::log::LogError;
use crate::log::transactions::events::TxnEvents;
use crate::net::s3::MAX_UPLOADS;
use crate::units::Offset;

/// A segment that is being written.
pub(super) struct OpenSegment {
    pub(super) draft: Draft,
    /// Its checksum and its link are set at the end.
    pub(super) name: SegmentName,
    pub(super) events: TxnEvents,
    facts: Option<RecordFacts>,
}

/// A file that is complete, but not in the backup yet.
struct FinishedFile {
    draft: Draft,
    path: String,
}

/// Takes the finished segments of a run.
pub(super) struct Publisher<'a> {
    store: &'a Store,
    run: RunNumber,
    queue: SyncSender<FinishedFile>,
    failure: &'a Mutex<Option<LogError>>,
    journal: Mutex<Journal>,
}

impl OpenSegment {
    /// Whether an offset fits the 32 bits that Kafka's indexes have for it.
    pub(super) fn reaches(base: Offset, offset: Offset) -> bool {
        offset <= base.plus(i32::MAX.into())
    }

    /// Notes the batches that are written next. `added` describes them as if they were a segment.
    pub(super) fn note(&mut self, added: &SegmentName, facts: Option<RecordFacts>) {
        let own = self.name;
        self.facts = self
            .facts
            .zip(facts)
            .and_then(|(first, next)| RecordFacts::join((first, own.end), (next, added.end)));
        self.name = SegmentName {
            base: own.base,
            random: own.random,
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
                    while let Some(FinishedFile { draft, path }) = next() {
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
            write(&Publisher { store, run, queue, failure: &failure, journal: Mutex::default() })
        })?;
        failure.into_inner().map_or(Ok(()), |error| Err(error.into()))
    }

    /// `random` becomes a part of the name.
    pub(super) fn begin(&self, base: Offset, random: u32) -> Result<OpenSegment, LogError> {
        Ok(OpenSegment {
            draft: self.store.draft(self.run)?,
            name: SegmentName { random, ..SegmentName::empty(base) },
            events: TxnEvents::default(),
            facts: Some(RecordFacts::unused(0)),
        })
    }

    /// Names a segment, and queues it. `link` is that of the segment before it.
    pub(super) fn publish(
        &self,
        OpenSegment { draft, name, facts, .. }: OpenSegment,
        log: &LogId,
        link: u32,
    ) -> anyhow::Result<SavedSegment> {
        let name = SegmentName { crc32c: draft.crc32c(), ..name };
        let segment = SavedSegment {
            run: self.run,
            name: name.linked(link, draft.bytes),
            bytes: draft.bytes,
            aborted: Vec::new(),
            facts,
        };
        let path = log.file(&segment).path;
        self.queue(FinishedFile { draft, path })?;
        Ok(segment)
    }

    /// Adds a segment to the journal, and writes that if it is due.
    pub(super) fn note(&self, log: &LogId, entry: Entry) -> anyhow::Result<()> {
        let is_due = self.journal.lock().add(log.partition(), entry);
        if is_due { self.write_journal() } else { Ok(()) }
    }

    pub(super) fn write_journal(&self) -> anyhow::Result<()> {
        let Some(bytes) = self.journal.lock().take()? else { return Ok(()) };
        let mut draft = self.store.draft(self.run)?;
        draft.write(&bytes)?;
        self.queue(FinishedFile { draft, path: names::new_derived(self.run, names::JOURNAL) })
    }

    /// Ends the run at its next segment.
    pub(super) fn fail(&self, error: LogError) {
        self.failure.lock().get_or_insert(error);
    }

    /// An error may be that of an earlier file, and ends the run.
    fn queue(&self, file: FinishedFile) -> anyhow::Result<()> {
        if let Some(error) = self.failure.lock().take() {
            return Err(error.into());
        }
        Ok(self.queue.send(file)?)
    }
}
