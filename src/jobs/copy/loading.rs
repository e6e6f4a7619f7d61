//! Collects the turns of the source's partitions into loads, while the calling thread stores the load before.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{SyncSender, sync_channel};

use anyhow::{anyhow, bail};

use super::offset_map::Ranges;
use super::packing::{Packed, Packing};
use super::source::Source;
use crate::archive::backup::topics::LastBatch;
use crate::jobs::observer::path_of;
use crate::jobs::tombstones::recount::Tally;
use crate::log::gap::Gap;
use crate::reader::following::{self, Follower};
use crate::reader::piece::{Piece, Progress, Turn};
use crate::reader::rounds::{self, Receiver};
use crate::units::{Offset, PartitionId, Timestamp};
use crate::view::records::partition_view::PartitionView;
use crate::write::append::load::{Load, Packer};

/// A load, and how far it leads in the source.
#[derive(Default)]
pub(super) struct Delivery {
    pub(super) load: Load,
    pub(super) steps: Vec<Step>,
    /// See [`Packed::oldest`].
    pub(super) oldest: Option<Timestamp>,
    /// Whether a copy that follows has reached the ends of all partitions with it.
    pub(super) has_caught_up: bool,
}

/// The progress of one partition in a turn.
pub(super) struct Step {
    pub(super) id: PartitionId,
    pub(super) next: Offset,
    pub(super) records: Ranges,
    pub(super) last: Option<LastBatch>,
    pub(super) gaps: Vec<Gap>,
    pub(super) view: Arc<PartitionView>,
    pub(super) tally: Tally,
    /// Whether some offsets have no record, and no gap explains that.
    pub(super) is_compacted: bool,
}

/// Why reading has ended without an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Ended {
    Done,
    NewPartitions,
}

struct Loader<'a> {
    source: &'a Source,
    packing: &'a Packing<'a>,
    is_stopped: &'a (dyn Fn() -> bool + Sync),
    packer: Packer,
    /// The next delivery, without its load.
    next: Delivery,
    deliveries: SyncSender<Delivery>,
    partitions: usize,
    /// The lanes whose brokers have not answered in their last turn.
    unanswered: HashSet<usize>,
    ended: Ended,
}

/// Reads the pieces on other threads, and calls `store` on this one.
pub(super) fn run(
    source: &Source,
    packing: &Packing<'_>,
    pieces: Vec<Piece>,
    is_interrupted: &(dyn Fn() -> bool + Sync),
    store: impl FnMut(Delivery) -> anyhow::Result<()>,
) -> anyhow::Result<Ended> {
    let has_ended = AtomicBool::new(false);
    let (deliveries, received) = sync_channel(0);
    let loader = Loader {
        source,
        packing,
        is_stopped: &|| is_interrupted() || has_ended.load(Ordering::Relaxed),
        packer: Packer::new(&packing.config),
        next: Delivery::default(),
        deliveries,
        partitions: pieces.len(),
        unanswered: HashSet::new(),
        ended: Ended::Done,
    };
    std::thread::scope(|scope| {
        let reading = scope.spawn(move || loader.read(pieces));
        let stored = received.into_iter().try_for_each(store);
        has_ended.store(true, Ordering::Relaxed);
        stored.and(reading.join().unwrap_or_else(|_| Err(anyhow!("reading has panicked"))))
    })
}

impl Loader<'_> {
    fn read(mut self, pieces: Vec<Piece>) -> anyhow::Result<Ended> {
        let Source { opened, follows, .. } = self.source;
        if *follows {
            following::follow(opened, self.packing, pieces, &mut self)?;
        } else {
            rounds::read(opened, self.packing, pieces, &mut self)?;
        }
        if !(self.is_stopped)() {
            self.deliver()?;
        }
        Ok(self.ended)
    }

    fn deliver(&mut self) -> anyhow::Result<()> {
        let delivery = Delivery { load: self.packer.take()?, ..std::mem::take(&mut self.next) };
        self.deliveries.send(delivery).map_err(|_| anyhow!("storing has ended"))
    }
}

impl Receiver<Packed> for Loader<'_> {
    type Error = anyhow::Error;

    fn take(&mut self, piece: &Piece, turn: Turn<Packed>) -> anyhow::Result<()> {
        let tally = Tally::of(&turn);
        let Turn { output, offsets, gaps, lacks_offsets, .. } = turn;
        let name = &piece.snapshot.partition.name;
        if let (Progress::Failed, Some(gap)) = (piece.progress, gaps.last()) {
            bail!("reading {}: {}", path_of(name), gap.problem.cause);
        }
        self.source.check(&gaps)?;
        self.source.check_decoded(&piece.snapshot)?;
        if piece.progress == Progress::Unanswered {
            self.unanswered.insert(piece.lane);
        } else {
            self.unanswered.remove(&piece.lane);
        }
        let is_compacted = lacks_offsets && gaps.is_empty();
        self.next.steps.push(Step {
            id: name.partition,
            next: offsets.end,
            records: output.records,
            last: output.last,
            gaps,
            view: piece.snapshot.view().clone(),
            tally,
            is_compacted,
        });
        self.next.oldest = self.next.oldest.into_iter().chain(output.oldest).min();
        self.packer.append(output.packer);
        if self.packer.bytes() >= self.packing.load_bytes() { self.deliver() } else { Ok(()) }
    }

    fn is_done(&self) -> bool {
        self.ended == Ended::NewPartitions || (self.is_stopped)()
    }
}

impl Follower<Packed> for Loader<'_> {
    /// The destination has to be prepared for new partitions, so reading ends at them.
    fn new_pieces(&mut self) -> anyhow::Result<Vec<Piece>> {
        if self.source.views()?.len() > self.partitions {
            self.ended = Ended::NewPartitions;
        }
        Ok(Vec::new())
    }

    fn caught_up(&mut self) -> anyhow::Result<()> {
        self.next.has_caught_up = !self.is_done() && self.unanswered.is_empty();
        self.deliver()
    }
}
