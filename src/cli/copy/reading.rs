//! Reads the partitions of a source in turns, and makes loads of their records.
//!
//! A large batch is passed on as it is. Small ones are merged, since a request has room for only one batch of each partition.

use std::io;
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::Duration;

use anyhow::{Context as _, anyhow, bail};

use super::source::Source;
use crate::cli::named;
use crate::format::batch::{Batch, Codec};
use crate::format::new_batch::NewBatch;
use crate::fs::open_files::watches::Watches;
use crate::log::append::appender::AppendError;
use crate::log::append::config::LogConfig;
use crate::log::append::load::{Load, Packer};
use crate::log::partition::{announce, look_at_all};
use crate::log::side_by_side::Crew;
use crate::units::{Offset, PartitionId, Timestamp};
use crate::view::find::cursor::{Cursor, Stop};
use crate::view::records::snapshot::Snapshot;
use crate::view::records::visible::Visible;

/// The size of a load. The next is made while one is stored.
const LOAD_BYTES: usize = 16 << 20;
/// More threads would wait for the one that stores.
const MAX_THREADS: usize = 4;
/// The least that a partition gets in its turn.
const MIN_TURN_BYTES: usize = 64 << 10;
/// How often a copy that waits for new records checks whether it has to stop.
const IDLE_CHECK: Duration = Duration::from_millis(200);

/// A load, and how far it leads in the source.
pub(super) struct Piece {
    pub(super) load: Load,
    pub(super) next: Vec<(PartitionId, Offset)>,
    /// The oldest of the largest timestamps of its batches in the source.
    pub(super) oldest: Option<Timestamp>,
}

/// One partition of the source.
pub(super) struct Lane {
    cursor: Cursor,
    snapshot: Snapshot,
    /// Whether the segments are read behind the last sound batch, to find damage there.
    reads_tail: bool,
    is_done: bool,
    /// With `--follow`: the watches, and their number of changes before the snapshot.
    watches: Option<(Watches, Option<u64>)>,
}

/// The settings of the threads that read.
pub(super) struct Reading<'a> {
    pub(super) source: &'a Source,
    pub(super) config: LogConfig,
    /// Whether the destination leaves the codec to its producers.
    pub(super) keeps_codec: bool,
    pub(super) cost: BatchCost,
    pub(super) is_interrupted: &'a (dyn Fn() -> bool + Sync),
    /// Set when a thread has failed, so that the others end.
    pub(super) has_failed: AtomicBool,
}

/// The price of each batch in the destination.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum BatchCost {
    Write,
    Request,
    /// Without idempotence, a batch is sent when the one before it is confirmed.
    RoundTrip,
}

/// Why reading has ended without an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Ended {
    Done,
    NewPartitions,
}

impl Piece {
    fn merge(mut self, later: Self) -> Self {
        for (id, batches) in later.load {
            self.load.entry(id).or_default().extend(batches);
        }
        self.next.extend(later.next);
        Self { oldest: self.oldest.into_iter().chain(later.oldest).min(), ..self }
    }
}

impl Lane {
    /// Without an `end`, the lane follows new records.
    pub(super) fn new(source: &Source, snapshot: Snapshot, next: Offset, end: Option<Offset>) -> Self {
        let cursor = Cursor::new(snapshot.view().clone(), next..end.unwrap_or(Offset(i64::MAX)));
        let reads_tail = source.to.is_none() && !source.is_live();
        let watches = end.is_none().then(|| (source.fs.watches_of(&snapshot), None));
        Self { is_done: next >= cursor.end && !reads_tail, cursor, snapshot, reads_tail, watches }
    }

    fn id(&self) -> PartitionId {
        self.snapshot.partition.name.partition
    }
}

impl Reading<'_> {
    /// Reads the lanes on several threads, and calls `store` with their pieces on this one.
    pub(super) fn run(
        &self,
        lanes: Vec<Lane>,
        mut store: impl FnMut(Piece) -> anyhow::Result<()>,
    ) -> anyhow::Result<Ended> {
        announce_open(&lanes);
        // A single thread notices new partitions.
        let threads = if follows(&lanes) {
            1
        } else {
            Crew::of_all_processors().threads.min(MAX_THREADS).min(lanes.len()).max(1)
        };
        let mut shares: Vec<Vec<Lane>> = std::iter::repeat_with(Vec::new).take(threads).collect();
        for (index, lane) in lanes.into_iter().enumerate() {
            shares[index % threads].push(lane);
        }
        let fail = |_: &anyhow::Error| self.has_failed.store(true, Ordering::Relaxed);
        std::thread::scope(|scope| {
            let (sender, pieces) = sync_channel(0);
            let start = |(lanes, sender)| {
                scope.spawn(move || self.read(lanes, LOAD_BYTES / threads, &sender).inspect_err(fail))
            };
            let readers: Vec<_> =
                shares.into_iter().zip(std::iter::repeat_n(sender, threads)).map(start).collect();
            // Pieces that are ready share their round trips.
            let stored = pieces
                .iter()
                .try_for_each(|piece| store(pieces.try_iter().take(threads - 1).fold(piece, Piece::merge)));
            drop(pieces);
            let mut ended = stored.inspect_err(fail).map(|()| Ended::Done);
            for reader in readers {
                ended = ended.and(reader.join().unwrap_or_else(|_| Err(anyhow!("reading has panicked"))));
            }
            ended
        })
    }

    fn is_stopped(&self) -> bool {
        (self.is_interrupted)() || self.has_failed.load(Ordering::Relaxed)
    }

    /// Sends pieces of `bytes` until all lanes are done, or the receiver is gone.
    fn read(&self, mut lanes: Vec<Lane>, bytes: usize, pieces: &SyncSender<Piece>) -> anyhow::Result<Ended> {
        let (mut packer, mut next, mut oldest) = (Packer::new(&self.config), Vec::new(), None);
        while !self.is_stopped() {
            let open = lanes.iter().filter(|lane| !lane.is_done).count();
            for lane in lanes.iter_mut().filter(|lane| !lane.is_done) {
                let turn = self.take_turn(lane, (bytes / open).max(MIN_TURN_BYTES), &mut packer, &mut oldest);
                turn.with_context(|| format!("reading {}", named::text(&lane.snapshot.partition.name)))?;
                next.push((lane.id(), lane.cursor.next.min(lane.cursor.end)));
                if packer.bytes() >= bytes && !send(pieces, &mut packer, &mut next, &mut oldest)?
                    || self.is_stopped()
                {
                    return Ok(Ended::Done);
                }
            }
            if lanes.iter().any(|lane| !lane.is_done) {
                continue;
            }
            if !send(pieces, &mut packer, &mut next, &mut oldest)? || !follows(&lanes) {
                break;
            }
            if !self.wait_for_changes(&mut lanes)? {
                return Ok(Ended::NewPartitions);
            }
        }
        Ok(Ended::Done)
    }

    /// Adds about `bytes` of a partition to the load.
    fn take_turn(
        &self,
        lane: &mut Lane,
        bytes: usize,
        packer: &mut Packer,
        oldest: &mut Option<Timestamp>,
    ) -> anyhow::Result<()> {
        let (id, end, goal) = (lane.id(), lane.cursor.end, packer.bytes() + bytes);
        let (mut packed, mut read) = (Ok(()), 0);
        while !lane.is_done && read < bytes && packer.bytes() < goal && !self.is_stopped() {
            let stop = lane.cursor.read_records(&lane.snapshot.listed_anew(), |batch, records| {
                packed = self.pack(id, batch, records, (end, bytes), packer);
                read += batch.bytes.len();
                let time = Some(batch.header.max_timestamp).filter(|time| !time.is_none());
                *oldest = oldest.iter().copied().chain(time).min();
                if packed.is_err() || read >= bytes || packer.bytes() >= goal {
                    ControlFlow::Break(())
                } else {
                    ControlFlow::Continue(())
                }
            })?;
            std::mem::replace(&mut packed, Ok(()))?;
            let next = lane.cursor.next;
            lane.is_done =
                matches!(stop, Stop::End | Stop::Limit) || next > end || next == end && !lane.reads_tail;
            let has_ended_early = lane.is_done && next < end && lane.watches.is_none();
            if has_ended_early && lane.snapshot.partition.log_end()? < end {
                bail!("the log was cut, and no longer reaches offset {end}");
            }
            // The next answer of a cluster arrives while the other partitions have their turns.
            if stop == Stop::NextSegment && lane.snapshot.partition.makes_segments() {
                break;
            }
        }
        packer.end_batch(id);
        lane.snapshot.partition.release(Offset(0)..lane.cursor.next);
        self.source.fs.source.take_gone();
        Ok(())
    }

    /// Adds the records of a batch that lie before `end`.
    fn pack(
        &self,
        id: PartitionId,
        batch: &Batch<'_>,
        records: Visible<'_>,
        (end, turn_bytes): (Offset, usize),
        packer: &mut Packer,
    ) -> io::Result<()> {
        let (codec, len) = (batch.header.codec, batch.bytes.len());
        let is_large = len >= least_unchanged(self.cost, codec, turn_bytes);
        let fits = len <= self.config.max_batch_bytes()
            && (self.keeps_codec || codec == self.config.compression.codec);
        let records = records.take_while(|record| record.offset < end);
        if self.config.needs_keys
            && let Some(record) = records.clone().find(|record| record.key.is_none())
        {
            return Err(io::Error::other(format!("offset {}: {}", record.offset, AppendError::NoKey)));
        }
        if is_large
            && fits
            && let Some(whole) = NewBatch::copy(batch, records.clone())
        {
            packer.push_batch(id, whole);
            return Ok(());
        }
        if self.keeps_codec {
            packer.prefer(codec);
        }
        { records }.try_for_each(|record| packer.push(id, |open, most| open.push_stored(&record, most)))
    }

    /// Waits until some lanes may have new records. Returns false if the source has new partitions.
    fn wait_for_changes(&self, lanes: &mut [Lane]) -> anyhow::Result<bool> {
        let signal = &self.source.fs.signal;
        while !self.is_stopped() {
            let seen = signal.count();
            if self.source.views()?.len() > lanes.len() {
                return Ok(false);
            }
            for lane in &mut *lanes {
                let Some((watches, known)) = &mut lane.watches else { continue };
                let changes = watches.changes();
                lane.is_done = known.replace(changes) == Some(changes);
            }
            let mut changed: Vec<_> = lanes.iter_mut().filter(|lane| !lane.is_done).collect();
            if changed.is_empty() {
                signal.wait_beyond(seen, Some(IDLE_CHECK));
                continue;
            }
            look_at_all(changed.iter().map(|lane| &*lane.snapshot.partition), self.source.isolation.detail());
            for lane in &mut changed {
                lane.snapshot = lane.snapshot.view().snapshot(self.source.isolation)?;
            }
            announce_open(lanes);
            break;
        }
        Ok(true)
    }
}

/// Returns the size from which a batch is worth a write or a request of its own. The more partitions share a load, the smaller their turns
/// are, and the more batches share each request.
fn least_unchanged(cost: BatchCost, codec: Codec, turn_bytes: usize) -> usize {
    const SMALL: usize = 4 << 10;
    match (cost, codec) {
        (BatchCost::Write, _) => SMALL,
        // Merging costs little without a codec, and much with gzip.
        (BatchCost::RoundTrip, _) | (_, Codec::None) => 64 * SMALL,
        (_, Codec::Gzip) => SMALL,
        _ => SMALL.max(turn_bytes / 256),
    }
}

fn follows(lanes: &[Lane]) -> bool {
    lanes.iter().any(|lane| lane.watches.is_some())
}

fn announce_open(lanes: &[Lane]) {
    let open = lanes.iter().filter(|lane| !lane.is_done);
    announce(open.map(|lane| (&*lane.snapshot.partition, lane.cursor.next..lane.cursor.end)));
}

/// Hands the load over. Returns false if the receiver is gone.
fn send(
    pieces: &SyncSender<Piece>,
    packer: &mut Packer,
    next: &mut Vec<(PartitionId, Offset)>,
    oldest: &mut Option<Timestamp>,
) -> io::Result<bool> {
    Ok(pieces.send(Piece { load: packer.take()?, next: std::mem::take(next), oldest: oldest.take() }).is_ok())
}
