//! Gives the partitions their turns on several threads.
//!
//! Each partition of a live cluster gets one turn in a round, so they share their round trips. For files, the work's
//! [`Order`] decides.

use std::sync::atomic::{AtomicUsize, Ordering};

use crate::log::gap::HeldWarnings;
use crate::log::partition::announce;
use crate::opened::source::Opened;
use crate::reader::cutting::PieceSize;
use crate::reader::piece::{Piece, Turn};
use crate::reader::work::{Order, Work};
use crate::threads::side_by_side::Crew;

/// Each thread has a turn's output in memory.
const MAX_THREADS: usize = 8;
/// The bytes that the partitions of a cluster get in one round. Up to three times as much waits in the cache.
const ROUND_BYTES: u64 = 96 << 20;
/// The guess for a partition's turn, and the least that it counts as.
const MIN_TURN_BYTES: u64 = 64 << 10;
/// Partitions with more offsets on average are long, see [`begin_sweep`].
const SWEEP_OFFSETS: u64 = 2048;

/// Takes the turns of all partitions. Those of one partition come in the order of its log.
pub(crate) trait Receiver<T>: Send {
    type Error: Send;

    /// Takes a turn. `piece` has the offsets that are left after it.
    fn take(&mut self, piece: &Piece, turn: Turn<T>) -> Result<(), Self::Error>;

    /// Whether more turns of a partition are wanted.
    fn wants(&self, _lane: usize) -> bool {
        true
    }

    /// Returns pieces that join a round near its end, so that the threads needn't wait for each other. The receiver may take them
    /// from `returned`, whose pieces have had their turns. It must let the round end while any piece
    /// [needs a new one](Piece::needs_new_round).
    fn prolong(&mut self, _returned: &mut Vec<Piece>) -> Result<Vec<Piece>, Self::Error> {
        Ok(Vec::new())
    }

    /// Whether no more turns are wanted at all.
    fn is_done(&self) -> bool;
}

/// Reads the pieces to their ends, or until the receiver is done.
pub(crate) fn read<W: Work, R: Receiver<W::Output>>(
    opened: &Opened,
    work: &W,
    mut pieces: Vec<Piece>,
    receiver: &mut R,
) -> Result<(), R::Error> {
    while !pieces.is_empty() && !receiver.is_done() {
        round(opened, work, &mut pieces, receiver)?;
        pieces.retain(Piece::is_open);
    }
    Ok(())
}

/// Gives the first pieces their turns. Pieces that have ended stay in the list, unless the receiver wants no more of them.
pub(crate) fn round<W: Work, R: Receiver<W::Output>>(
    opened: &Opened,
    work: &W,
    pieces: &mut Vec<Piece>,
    receiver: &mut R,
) -> Result<(), R::Error> {
    let count = announce_next(pieces);
    let later = pieces.split_off(count);
    let unwanted = AtomicUsize::new(usize::MAX);
    let is_wanted = |piece: &Piece| unwanted.load(Ordering::Relaxed) != piece.lane;
    let crew = crew(opened, count);
    let threads = crew.threads.div_ceil(count.max(1));
    let size = &PieceSize::new(work.fullness(&work.begin(count)).is_some());
    let take_turn = |piece: &mut Piece| {
        let (turn, warnings) = HeldWarnings::of(|| piece.take_turn(work, count));
        work.fullness(&turn.output).inspect(|fullness| size.learn(turn.read_bytes, *fullness));
        (turn, warnings)
    };
    let with_turn = |mut piece| (take_turn(&mut piece), piece);
    let whole = std::mem::take(pieces);
    let pass_on = |receiver: &mut R, pieces: &mut Vec<Piece>, taken: ((Turn<_>, HeldWarnings), Piece)| {
        let ((mut turn, mut warnings), mut piece) = taken;
        let waits = work.order() == Order::Interleaved || piece.is_last && piece.is_fetched();
        while is_wanted(&piece) {
            // Only now have the other threads read all earlier parts of the log.
            piece.release_passed();
            turn.gaps.extend(piece.go_on_if_overtaken());
            turn.gaps.extend(piece.judge_late_records());
            warnings.give();
            receiver.take(&piece, turn).map_err(Some)?;
            if receiver.is_done() {
                return Err(None);
            }
            if !receiver.wants(piece.lane) {
                unwanted.store(piece.lane, Ordering::Relaxed);
                break;
            }
            if waits || !piece.is_open() {
                pieces.extend(piece.is_last.then_some(piece));
                break;
            }
            (turn, warnings) = take_turn(&mut piece);
        }
        Ok(())
    };
    let ended = match work.order() {
        Order::Consecutive => {
            let mut parts =
                whole.into_iter().flat_map(|piece| piece.split(threads, size).take_while(is_wanted));
            let give = |taken| pass_on(receiver, pieces, taken);
            crew.in_order(|| (), |()| parts.next(), |(), piece| with_turn(piece), give)
        }
        Order::Interleaved => {
            // The pieces that didn't fit into this round come before a second turn of any other.
            let has_all = later.is_empty();
            let mut unfinished = count;
            crew.each_with_sequels(whole, with_turn, |taken| {
                pass_on(receiver, pieces, taken)?;
                unfinished -= 1;
                if !has_all || unfinished > crew.waiting {
                    return Ok(Vec::new());
                }
                forget_released(opened);
                let sequels = receiver.prolong(pieces).map_err(Some)?;
                unfinished += sequels.len();
                Ok(sequels)
            })
        }
    };
    pieces.extend(later);
    pieces.retain(|piece| receiver.wants(piece.lane));
    forget_released(opened);
    ended.err().flatten().map_or(Ok(()), Err)
}

/// Empties the list of released segments, which grows with the read. Only a mount has caches to clear of them.
fn forget_released(opened: &Opened) {
    opened.source.take_gone();
}

/// Prepares long, whole partitions of a cluster's topic to be read one at a time. Returns false if the pieces are anything else.
///
/// If they shared rounds, all but the first would lack room for their output, and stop fetching. A source that gets no announcements
/// recognises the sweep, and fetches the next partitions ahead.
pub(crate) fn begin_sweep(pieces: &mut [Piece]) -> bool {
    let [first, _, ..] = &*pieces else { return false };
    let is_whole = |piece: &Piece| {
        piece.is_fetched()
            && piece.snapshot.partition.name.topic == first.snapshot.partition.name.topic
            && piece.snapshot.start().is_ok_and(|start| start == piece.offsets().start)
    };
    let offsets = pieces.iter().map(Piece::count_wanted).fold(0, u64::saturating_add);
    let is_sweep = offsets / pieces.len() as u64 > SWEEP_OFFSETS && pieces.iter().all(is_whole);
    if is_sweep {
        for piece in pieces {
            piece.turn_bytes = Some(0);
        }
    }
    is_sweep
}

pub(crate) fn crew(opened: &Opened, partitions: usize) -> Crew {
    // Nothing fetches a bucket ahead across partitions, so the work on each begins with a wait.
    let waiting = if opened.source.has_far_files() { partitions } else { 0 };
    let threads = Crew::of_all_processors().threads.max(waiting).min(MAX_THREADS);
    Crew { threads, waiting: 3 * threads }
}

/// Returns the number of pieces in the next round, and has the new ones among them fetched.
fn announce_next(pieces: &[Piece]) -> usize {
    let mut bytes = 0;
    let fits = |piece: &&Piece| {
        let has_room = bytes < ROUND_BYTES;
        bytes += piece.turn_bytes.unwrap_or(0).max(MIN_TURN_BYTES);
        has_room || !piece.is_fetched()
    };
    let count = pieces.iter().take_while(fits).count();
    let new = pieces[..count].iter().filter(|piece| piece.needs_new_round());
    announce(new.map(|piece| (&*piece.snapshot.partition, piece.next_wanted())));
    count
}
