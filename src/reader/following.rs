//! Reads partitions to their ends, and goes on whenever they have new records.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::log::partition::look_at_all;
use crate::opened::source::Opened;
use crate::reader::piece::{Piece, Progress};
use crate::reader::rounds::{self, Receiver};
use crate::reader::work::Work;
use crate::storage::watch::Watched;
use crate::threads::progress;

/// How often the receiver is asked for new partitions, and whether it is done.
const LOOK_INTERVAL: Duration = Duration::from_millis(200);
/// How often a broker that doesn't answer is tried again.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// A receiver of new records.
pub(crate) trait Follower<T>: Receiver<T> {
    /// Returns the pieces of partitions that are new since the last call.
    fn new_pieces(&mut self) -> Result<Vec<Piece>, Self::Error>;

    /// Called whenever all partitions are read to their ends.
    fn caught_up(&mut self) -> Result<(), Self::Error>;
}

/// The partitions that wait for new records.
#[derive(Default)]
struct Idle {
    pieces: Vec<(Piece, Instant)>,
    /// By lane: the watches, and their number of changes before the last turn.
    watches: HashMap<usize, (Vec<Arc<Watched>>, Option<u64>)>,
}

/// Ends when the receiver is done, or when no partition is left that it wants and that can be read.
pub(crate) fn follow<W: Work, R: Follower<W::Output>>(
    opened: &Opened,
    work: &W,
    mut pieces: Vec<Piece>,
    receiver: &mut R,
) -> Result<(), R::Error> {
    let mut idle = Idle::default();
    while !(receiver.is_done() || pieces.is_empty() && idle.pieces.is_empty()) {
        let seen = opened.signal.count();
        pieces.extend(idle.take_changed(opened));
        pieces.extend(receiver.new_pieces()?);
        if pieces.is_empty() {
            opened.signal.wait_beyond(seen, Some(LOOK_INTERVAL));
            continue;
        }
        rounds::round(opened, work, &mut pieces, receiver)?;
        let ended = pieces
            .extract_if(.., |piece| !piece.is_open())
            .filter(|piece| piece.progress != Progress::Failed);
        idle.pieces.extend(ended.map(|piece| (piece, Instant::now())));
        if pieces.is_empty() {
            progress::end_all();
            receiver.caught_up()?;
        }
    }
    Ok(())
}

impl Idle {
    /// Returns the pieces of the partitions that may have new records.
    fn take_changed(&mut self, opened: &Opened) -> Vec<Piece> {
        let has_changed = |(piece, since): &mut (Piece, Instant)| {
            let (watches, known) = self
                .watches
                .entry(piece.lane)
                .or_insert_with(|| (opened.watch_partition(&piece.snapshot), None));
            if piece.progress == Progress::Unanswered {
                return since.elapsed() >= RETRY_INTERVAL;
            }
            let changes = Watched::changes_of(watches);
            known.replace(changes) != Some(changes)
        };
        let changed: Vec<_> =
            self.pieces.extract_if(.., has_changed).map(|(piece, _)| piece.renewed()).collect();
        if let Some(first) = changed.first() {
            look_at_all(
                changed.iter().map(|piece| &*piece.snapshot.partition),
                first.snapshot.isolation().detail(),
            );
        }
        changed
    }
}
