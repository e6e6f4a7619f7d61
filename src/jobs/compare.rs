//! Compares the committed records of two sources, whatever their offsets and batches are.
//!
//! Both sources are read side by side, each into one hash for each partition. Only partitions that differ are read again, to see
//! whether retention or compaction is the cause, and otherwise to find the place.

use std::collections::{BTreeSet, HashMap};
use std::convert::Infallible;
use std::hash::Hasher;
use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use anyhow::anyhow;
use siphasher::sip128::{Hasher128, SipHasher13};

use super::alignment::hash;
use super::cleanup::Cleanup;
use super::descriptions::describe;
use super::removals::{self, Removed, Verdict};
use crate::jobs::observer::Observer;
use crate::log::LogError;
use crate::log::gap::{Cause, Gap};
use crate::opened::source::Opened;
use crate::reader::piece::{Piece, Turn};
use crate::reader::plan::{self, Plan, Wanted, count};
use crate::reader::rounds::{self, Receiver};
use crate::reader::stretch;
use crate::reader::work::{InBatch, Order, Work};
use crate::threads::side_by_side::Crew;
use crate::units::Offset;
use crate::view::records::partition_view::PartitionView;
use crate::view::records::visible::BatchDamage;

/// The number of records whose hashes are in memory at once, for each thread.
const WINDOW: usize = 1 << 16;

/// The result for one partition. Each array has the first source, and then the second.
#[derive(Debug)]
pub(crate) struct Compared {
    pub(crate) records: [u64; 2],
    /// The offsets of the first records that differ. A source that has ended has none.
    pub(crate) difference: Option<[Option<Offset>; 2]>,
    pub(crate) removed: [Removed; 2],
    pub(crate) gaps: Vec<Gap>,
}

/// One copy of a partition.
#[derive(Default)]
struct Digest {
    offsets: Range<Offset>,
    records: u64,
    hasher: SipHasher13,
    gaps: Vec<Gap>,
}

struct Hashing;

struct Digests<'a> {
    all: Vec<Digest>,
    observer: Observer<'a>,
}

pub(crate) fn compare(
    sources: [&Opened; 2],
    pairs: &[[Arc<PartitionView>; 2]],
    observer: Observer<'_>,
) -> anyhow::Result<Vec<Compared>> {
    let [first, second] =
        [0, 1].map(|side| Digests::plan(sources[side], pairs.iter().map(|pair| &pair[side]), observer));
    observer.begin("comparing", first.1.iter().chain(&second.1).map(|piece| count(&piece.offsets())).sum());
    let read = |opened, (mut digests, pieces): (Digests<'_>, _)| {
        let Ok(()) = rounds::read(opened, &Hashing, pieces, &mut digests);
        digests.all
    };
    let mut others = Vec::new();
    let own = std::thread::scope(|scope| {
        scope.spawn(|| others = read(sources[1], second));
        read(sources[0], first)
    });
    let mut all = Vec::new();
    let mut unequal = Vec::new();
    for (lane, (a, b)) in own.into_iter().zip(others).enumerate() {
        let gaps = [a.gaps, b.gaps].concat();
        let is_damaged = gaps.iter().any(|gap| gap.is_fault() && gap.cause() != Cause::Deleted);
        unequal.extend(
            (a.hasher.finish128() != b.hasher.finish128() && !is_damaged)
                .then_some((lane, [a.offsets.end, b.offsets.end])),
        );
        all.push(Compared {
            records: [a.records, b.records],
            difference: None,
            removed: Default::default(),
            gaps,
        });
    }
    examine(sources, pairs, unequal, &mut all, observer)?;
    Ok(all)
}

/// Reads the `unequal` pairs again. Each comes with its index and the ends of its hashes.
fn examine(
    sources: [&Opened; 2],
    pairs: &[[Arc<PartitionView>; 2]],
    unequal: Vec<(usize, [Offset; 2])>,
    all: &mut [Compared],
    observer: Observer<'_>,
) -> anyhow::Result<()> {
    let [first, second] = [0, 1]
        .map(|side| plan_again(sources[side], unequal.iter().map(|(lane, _)| &pairs[*lane][side]), observer));
    let mut open = unequal.into_iter().zip(first?.into_iter().zip(second?));
    Crew::of(8).in_order(
        || (),
        |()| open.next(),
        |(), ((lane, ends), ((a, of_a), (b, of_b)))| {
            let starts = match removals::explain(&[a, b], [of_a, of_b])? {
                Verdict::Explained(tally) => return Ok((lane, Some(tally), None)),
                Verdict::Different(starts) => starts,
            };
            let rest = [0, 1].map(|side| starts[side]..ends[side]);
            anyhow::Ok((lane, None, Some(first_difference(&pairs[lane], rest)?)))
        },
        |result| {
            let (lane, tally, difference) = result?;
            let compared = &mut all[lane];
            compared.difference = difference.filter(|_| !compared.gaps.iter().any(Gap::is_fault));
            if let Some(tally) = tally {
                compared.records = tally.records;
                compared.removed = tally.removed;
                compared.gaps.retain(|gap| gap.cause() != Cause::Deleted);
                compared.gaps.extend(tally.assumptions);
            }
            Ok(())
        },
    )
}

/// Returns the current offsets of partitions, each with the cleanup of its topic.
fn plan_again<'a>(
    opened: &Opened,
    views: impl Iterator<Item = &'a Arc<PartitionView>>,
    observer: Observer<'_>,
) -> anyhow::Result<Vec<(Plan, Cleanup)>> {
    let wanted: Vec<_> = views.map(Wanted::committed).collect();
    let topics = Vec::from_iter(
        wanted.iter().map(|one| one.view.partition.name.topic.as_str()).collect::<BTreeSet<_>>(),
    );
    let descriptions = describe(opened, &topics).all;
    let cleanups: HashMap<_, _> = topics.into_iter().zip(descriptions.iter().map(Cleanup::of)).collect();
    if opened.source.brokers().is_some() && cleanups.values().any(Option::is_none) {
        observer.warn("without the ACL DESCRIBE_CONFIGS, retention and compaction look like a difference");
    }
    let mut plans = Vec::new();
    for planned in plan::plan_anew(opened, &wanted) {
        let planned = planned.map_err(|gap| anyhow!("{gap}"))?;
        let cleanup = cleanups[planned.snapshot.partition.name.topic.as_str()].unwrap_or_default();
        plans.push((planned, cleanup));
    }
    stretch::prepare(plans.iter().map(|(planned, _)| (&planned.snapshot, planned.offsets.clone())))?;
    Ok(plans)
}

fn first_difference(
    pair: &[Arc<PartitionView>; 2],
    mut offsets: [Range<Offset>; 2],
) -> anyhow::Result<[Option<Offset>; 2]> {
    let snapshots = [Wanted::committed(&pair[0]).snapshot()?, Wanted::committed(&pair[1]).snapshot()?];
    loop {
        let mut windows = [Vec::new(), Vec::new()];
        for ((snapshot, offsets), window) in snapshots.iter().zip(&mut offsets).zip(&mut windows) {
            stretch::read(snapshot, offsets.clone(), |_, record| {
                offsets.start = record.offset.next();
                window.push((record.offset, hash(record)));
                if window.len() < WINDOW { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            })?;
        }
        let equal = windows[0].iter().zip(&windows[1]).take_while(|((_, a), (_, b))| a == b).count();
        if equal < WINDOW {
            return Ok(windows.map(|window| window.get(equal).map(|(offset, _)| *offset)));
        }
    }
}

impl<'a> Digests<'a> {
    fn plan<'b>(
        opened: &Opened,
        views: impl Iterator<Item = &'b Arc<PartitionView>>,
        observer: Observer<'a>,
    ) -> (Self, Vec<Piece>) {
        let mut all = Vec::new();
        let mut pieces = Vec::new();
        let wanted: Vec<_> = views.map(Wanted::committed).collect();
        for (lane, planned) in plan::plan(opened, &wanted).into_iter().enumerate() {
            match planned {
                Ok(planned) => {
                    let gaps =
                        planned.gaps.iter().cloned().chain(planned.behind_open_transaction()).collect();
                    all.push(Digest { offsets: planned.offsets.clone(), gaps, ..Digest::default() });
                    pieces.extend(planned.into_piece(lane));
                }
                Err(gap) => all.push(Digest { gaps: vec![gap], ..Digest::default() }),
            }
        }
        (Self { all, observer }, pieces)
    }
}

impl Work for Hashing {
    type Output = Vec<u128>;

    const DONE: &'static str = "compared";

    fn order(&self) -> Order {
        Order::Interleaved
    }

    fn begin(&self, _partitions: usize) -> Vec<u128> {
        Vec::new()
    }

    fn add(&self, batch: InBatch<'_>, hashes: &mut Vec<u128>) -> Result<Option<BatchDamage>, LogError> {
        batch.visit(|records| hashes.extend(records.map(|record| hash(&record))))
    }

    fn is_full(&self, hashes: &Vec<u128>) -> bool {
        hashes.len() >= WINDOW
    }
}

impl Receiver<Vec<u128>> for Digests<'_> {
    type Error = Infallible;

    fn take(&mut self, piece: &Piece, mut turn: Turn<Vec<u128>>) -> Result<(), Infallible> {
        self.observer.advance(count(&turn.offsets));
        let digest = &mut self.all[piece.lane];
        digest.records += turn.output.len() as u64;
        turn.output.iter().for_each(|hash| digest.hasher.write_u128(*hash));
        digest.gaps.append(&mut turn.gaps);
        Ok(())
    }

    fn is_done(&self) -> bool {
        false
    }
}
