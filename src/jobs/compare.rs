//! Compares the committed records of two sources, whatever their offsets and batches are.
//!
//! Both sources are read side by side, each into one hash for each partition. Only partitions that differ are read again, to find
//! the place.

use std::convert::Infallible;
use std::hash::{Hash, Hasher};
use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use siphasher::sip128::{Hasher128, SipHasher13};

use crate::format::record::Record;
use crate::fs::mounted::Fs;
use crate::jobs::observer::Observer;
use crate::log::LogError;
use crate::log::gap::Gap;
use crate::log::side_by_side::Crew;
use crate::reader::piece::{Piece, Turn};
use crate::reader::plan::{self, Wanted, count};
use crate::reader::rounds::{self, Receiver};
use crate::reader::stretch;
use crate::reader::work::{InBatch, Order, Work};
use crate::units::Offset;
use crate::view::records::partition_view::PartitionView;
use crate::view::records::visible::BatchDamage;
use crate::view::scope::Isolation;

/// The number of records whose hashes are in memory at once, for each thread.
const WINDOW: usize = 1 << 16;

/// The result for one partition. Each array has the first source, and then the second.
#[derive(Debug)]
pub(crate) struct Compared {
    pub(crate) records: [u64; 2],
    /// The offsets of the first records that differ. A source that has ended has none.
    pub(crate) difference: Option<[Option<Offset>; 2]>,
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
    sources: [&Fs; 2],
    pairs: &[[Arc<PartitionView>; 2]],
    observer: Observer<'_>,
) -> anyhow::Result<Vec<Compared>> {
    let [first, second] =
        [0, 1].map(|side| Digests::plan(sources[side], pairs.iter().map(|pair| &pair[side]), observer));
    observer.begin("comparing", first.1.iter().chain(&second.1).map(|piece| count(&piece.offsets())).sum());
    let read = |fs, (mut digests, pieces): (Digests<'_>, _)| {
        let Ok(()) = rounds::read(fs, &Hashing, pieces, &mut digests);
        digests.all
    };
    let mut others = Vec::new();
    let own = std::thread::scope(|scope| {
        scope.spawn(|| others = read(sources[1], second));
        read(sources[0], first)
    });
    let digests: Vec<_> = pairs.iter().zip(own.into_iter().zip(others).map(<[Digest; 2]>::from)).collect();
    let conclude = |(pair, [a, b]): &(&[Arc<PartitionView>; 2], [Digest; 2])| {
        let gaps = [&a.gaps[..], &b.gaps].concat();
        let differs = a.hasher.finish128() != b.hasher.finish128() && !gaps.iter().any(Gap::is_fault);
        let difference =
            differs.then(|| first_difference(pair, [a.offsets.clone(), b.offsets.clone()])).transpose()?;
        anyhow::Ok(Compared { records: [a.records, b.records], difference, gaps })
    };
    let mut all = Vec::new();
    Crew::of(8).each(&digests, conclude, |compared| compared.map(|compared| all.push(compared)))?;
    Ok(all)
}

/// The records that a restore would take.
fn committed(view: &Arc<PartitionView>) -> Wanted {
    Wanted { passes_open_transactions: true, ..Wanted::all(view.clone(), Isolation::ReadCommitted) }
}

fn first_difference(
    pair: &[Arc<PartitionView>; 2],
    mut offsets: [Range<Offset>; 2],
) -> anyhow::Result<[Option<Offset>; 2]> {
    let snapshots = [committed(&pair[0]).snapshot()?, committed(&pair[1]).snapshot()?];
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

fn hash(record: &Record<'_>) -> u128 {
    let mut hasher = SipHasher13::new();
    (record.timestamp, record.key, record.value).hash(&mut hasher);
    record.headers.iter().for_each(|header| (header.name, header.value).hash(&mut hasher));
    hasher.finish128().as_u128()
}

impl<'a> Digests<'a> {
    fn plan<'b>(
        fs: &Fs,
        views: impl Iterator<Item = &'b Arc<PartitionView>>,
        observer: Observer<'a>,
    ) -> (Self, Vec<Piece>) {
        let mut all = Vec::new();
        let mut pieces = Vec::new();
        let wanted: Vec<_> = views.map(committed).collect();
        for (lane, planned) in plan::plan(fs, &wanted).into_iter().enumerate() {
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
