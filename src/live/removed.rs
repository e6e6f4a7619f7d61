//! Asks the brokers whether they still have the records of runs that are [in doubt](super::compaction).
//!
//! The runs stay as they are, since the files that are open must not change.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use roaring::RoaringTreemap;

use crate::caller::Caller;
use crate::client::{BrokerId, ClientError, Fetched};
use crate::format::batch::{Batch, Decoder, Limits};
use crate::live::ahead::MIN_FETCH_BYTES;
use crate::live::answers::Need;
use crate::live::check::{Expected, check, entries};
use crate::live::compaction::Sighting;
use crate::live::failures::{Failure, is_out_of_range};
use crate::live::fetcher::FETCH_WAIT;
use crate::live::intake::Position;
use crate::live::offsets::Patience;
use crate::live::partition::ClusterPartition;
use crate::live::queues::Work;
use crate::live::shared::Shared;
use crate::log::partition::ALL_OFFSETS;
use crate::log::source::PartitionInfo;
use crate::log::source::live::Recheck;
use crate::threads::progress::{self, Step, Total};
use crate::units::Offset;

/// The records in doubt of one partition.
struct Doubts {
    partition: Arc<ClusterPartition>,
    sighting: Option<Sighting>,
    /// The offsets that no broker has answered for yet.
    open: RoaringTreemap,
    removed: RoaringTreemap,
}

/// The part of one partition in a request.
struct Job<'a> {
    doubts: &'a mut Doubts,
    at: Position,
    max_bytes: i32,
}

impl Shared {
    /// See [`LiveSource::removed_among`](crate::log::source::live::LiveSource::removed_among).
    pub(super) fn find_removed(
        self: &Arc<Self>,
        logs: &[(&PartitionInfo, &RoaringTreemap)],
        recheck: Recheck,
    ) -> Result<Vec<RoaringTreemap>, Failure> {
        let mut all = Vec::from_iter(
            logs.iter().map(|(info, offsets)| self.doubts(self.partition(info), offsets, recheck)),
        );
        let count_open = |all: &[Doubts]| all.iter().map(|one| one.open.len()).sum::<u64>();
        let total = count_open(&all);
        // A mount shows no steps.
        let is_shown = total > 0 && progress::current().is_some();
        let step = is_shown.then(|| Step::begin("checking for tombstones", Total::Offsets(total)));
        self.repeat_while_open(&mut all, count_open, |all| {
            step.iter().for_each(|step| step.advance_to(total - count_open(all)));
            self.ask_brokers(all)
        })?;
        Ok(all.into_iter().map(|one| one.removed).collect())
    }

    fn doubts(&self, partition: Arc<ClusterPartition>, offsets: &RoaringTreemap, recheck: Recheck) -> Doubts {
        let sighting = partition.state.lock().compaction.sighting;
        let doubted = match recheck {
            Recheck::InDoubt => {
                sighting.and_then(|sighting| self.in_doubted_runs(&partition, sighting, offsets))
            }
            Recheck::All => Some(offsets.clone()),
        };
        let state = partition.state.lock();
        let known = &state.compaction.rechecked;
        let mut open = doubted.unwrap_or_default();
        let not_seen = &open - &known.present;
        let is_known = |offset: Offset| known.offsets.count_outside(offset..offset.next()) == 0;
        let removed =
            RoaringTreemap::from_iter(not_seen.iter().filter(|number| is_known(offset_of(*number))));
        if recheck == Recheck::InDoubt {
            open = not_seen;
        }
        open -= &removed;
        drop(state);
        Doubts { partition, sighting, open, removed }
    }

    /// Returns the offsets that lie in runs in doubt. A run that the cache has lost is not, since its next reader fetches it again.
    fn in_doubted_runs(
        &self,
        partition: &ClusterPartition,
        sighting: Sighting,
        offsets: &RoaringTreemap,
    ) -> Option<RoaringTreemap> {
        let (first, last) = (offset_of(offsets.min()?), offset_of(offsets.max()?));
        let state = partition.state.lock();
        let runs = Vec::from_iter(
            state.runs.iter().filter(|run| run.from <= last && first < run.extent().next).cloned(),
        );
        // The configuration may take a request.
        drop(state);
        let tombstone_time = || partition.topic.tombstone_time(&self.cluster);
        let (mut doubted, mut trusted_from) = (offsets.clone(), 0);
        for run in runs.iter().filter(|run| sighting.doubts(run, tombstone_time) && run.is_local()) {
            doubted.remove_range(trusted_from..number_of(run.from));
            trusted_from = number_of(run.extent().next);
        }
        doubted.remove_range(trusted_from..);
        Some(doubted)
    }

    /// Sends one fetch to each broker.
    fn ask_brokers(self: &Arc<Self>, all: &mut [Doubts]) -> Result<(), Failure> {
        Caller::current().check_waiting()?;
        let mut by_broker = BTreeMap::<_, Vec<_>>::new();
        for doubts in all.iter_mut().filter(|one| !one.open.is_empty()) {
            // After an error, this finds the new leader or the new start of the log.
            self.look(&doubts.partition, Patience::Full)?;
            let broker = self.broker_for(Work::Records, &doubts.partition).ok_or_else(Failure::no_leader)?;
            Job::new(doubts).into_iter().for_each(|job| by_broker.entry(broker).or_default().push(job));
        }
        let mut result = Ok(());
        for (broker, jobs) in by_broker {
            result = result.and(self.ask_broker(broker, jobs));
        }
        result
    }

    fn ask_broker(&self, broker: BrokerId, jobs: Vec<Job<'_>>) -> Result<(), Failure> {
        let positions = Vec::from_iter(jobs.iter().map(|job| job.at.to_fetch(job.max_bytes)));
        let request = self.need_now();
        let answer = self.cluster.fetch_from(broker, &positions, self.fetch_options(FETCH_WAIT), None);
        let answers = answer.map_or_else(|error| vec![Err(error); jobs.len()], |answer| answer.partitions);
        let mut result = Ok(());
        for (job, answer) in jobs.into_iter().zip(answers) {
            result = result.and(match answer {
                Ok(fetched) => {
                    fetched.map_or(Ok(()), |fetched| self.settle(job, &fetched, (broker, request)))
                }
                Err(error) => Err(job.failure(&error)),
            });
        }
        result
    }

    /// Decides about the offsets that the sound batches of an answer cover.
    fn settle(
        &self,
        Job { doubts, at, .. }: Job<'_>,
        fetched: &Fetched,
        sender: (BrokerId, Need),
    ) -> Result<(), Failure> {
        Caller::current().count_download(fetched.records.len() as u64)?;
        let checked = check(&fetched.records, &Expected::within(at.from..ALL_OFFSETS.end, self.limits));
        at.partition.topic.note_batches(&checked);
        let present = offsets_in(fetched.records.get(checked.bytes).unwrap_or_default(), &self.limits);
        let mut state = at.partition.state.lock();
        let Some(bounds) = at.bounds_in(&state) else { return Ok(()) };
        doubts.close_below(checked.offsets.end, &present);
        // Another follower may have answered, and may still have a value that the first one has removed.
        state.sender = Some((at.term, sender.0));
        // A newer record may have replaced a removed one, so the caller needs the end that the log has now.
        self.take_offsets(&at.partition, &mut state, bounds, fetched, sender);
        let compaction = &mut state.compaction;
        compaction.log_end = compaction.log_end.max(fetched.high_watermark);
        if compaction.sighting == doubts.sighting {
            compaction
                .rechecked
                .present
                .remove_range(number_of(checked.offsets.start)..number_of(checked.offsets.end));
            compaction.rechecked.offsets.insert(checked.offsets);
            compaction.rechecked.present |= present;
        }
        Ok(())
    }
}

impl Doubts {
    /// Closes the offsets below `end`, of which the broker has only those in `present`.
    fn close_below(&mut self, end: Offset, present: &RoaringTreemap) {
        let closed = self.open.iter().take_while(|offset| *offset < number_of(end));
        self.removed.extend(closed.filter(|offset| !present.contains(*offset)));
        self.open.remove_range(..number_of(end));
    }
}

impl<'a> Job<'a> {
    /// Returns `None` if retention has deleted all open offsets.
    fn new(doubts: &'a mut Doubts) -> Option<Self> {
        let partition = doubts.partition.clone();
        let state = partition.state.lock();
        let bounds = state.bounds?;
        doubts.close_below(bounds.start, &RoaringTreemap::new());
        let offsets = offset_of(doubts.open.min()?)..offset_of(doubts.open.max()?).next();
        let estimate = state.runs.estimate(&offsets);
        let bytes =
            estimate.saturating_add(estimate / 4 + partition.topic.batch_bytes()).max(MIN_FETCH_BYTES);
        let at = Position::new(partition.clone(), &state, bounds.term, offsets.start);
        Some(Self { doubts, at, max_bytes: i32::try_from(bytes).unwrap_or(i32::MAX) })
    }

    /// Makes the next round ask for the partition's offsets. That round is worth trying unless the error is lasting.
    fn failure(&self, error: &ClientError) -> Failure {
        self.at.partition.state.lock().is_suspect = true;
        let failure = Failure::from(error);
        if is_out_of_range(error) { Failure { kind: io::ErrorKind::TimedOut, ..failure } } else { failure }
    }
}

/// Returns the offsets that have a record. A batch that can't be decoded doesn't show that any is gone.
fn offsets_in(batches: &[u8], limits: &Limits) -> RoaringTreemap {
    let (mut all, mut decoder) = (RoaringTreemap::new(), Decoder::default());
    for batch in entries(batches).filter_map(|entry| Batch::peek(entry).ok()) {
        let is_decoded = batch.readable_records(&mut decoder, limits).is_ok_and(|mut records| {
            records.all(|record| record.map(|record| all.insert(number_of(record.offset))).is_ok())
        });
        if !is_decoded {
            all.insert_range(number_of(batch.header.first_known())..=number_of(batch.header.last_offset));
        }
    }
    all
}

const fn offset_of(number: u64) -> Offset {
    Offset(number.cast_signed())
}

const fn number_of(offset: Offset) -> u64 {
    offset.0.cast_unsigned()
}
