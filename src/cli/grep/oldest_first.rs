//! Searches each partition from its start to its end, and with `--follow` beyond.

use super::session::Session;
use crate::jobs::bookmark::Bookmark;
use crate::query::search::findings::Findings;
use crate::reader::following::{self, Follower};
use crate::reader::piece::{NO_END, Piece, Progress, Turn};
use crate::reader::rounds::{self, Receiver};

/// Searches the partitions that a hash of `--key` names, and then the others.
pub(super) fn run(session: &mut Session<'_>, pieces: Vec<Piece>) -> anyhow::Result<()> {
    let Session { fs, request, .. } = *session;
    let (mut likely, others): (Vec<_>, Vec<_>) =
        pieces.into_iter().partition(|piece| session.is_likely[piece.lane]);
    if request.args.follow {
        likely.extend(others);
        return following::follow(&fs.opened, &request.search, likely, session);
    }
    rounds::read(&fs.opened, &request.search, likely, session)?;
    rounds::read(&fs.opened, &request.search, others, session)
}

impl Receiver<Findings> for Session<'_> {
    type Error = anyhow::Error;

    fn take(&mut self, piece: &Piece, turn: Turn<Findings>) -> anyhow::Result<()> {
        let lane = piece.lane;
        self.printer.add_all(lane, &turn.output);
        // Records count as searched when their hits are printed.
        self.flush()?;
        self.note(piece, &turn);
        self.pass(piece, &turn);
        // A log may end with offsets that have no batch.
        let is_complete = piece.is_last && piece.progress == Progress::Done;
        let next = if is_complete || !self.wants(lane) { NO_END } else { turn.offsets.end };
        self.report.lock().narrow(lane, next..NO_END);
        if piece.progress == Progress::Failed && piece.snapshot.scope.stops_at_faults() {
            self.stopped.insert(lane);
        }
        if !self.wants(lane) || is_complete && piece.offsets().end < NO_END {
            self.printer.end_lane(lane);
        }
        Ok(())
    }

    fn wants(&self, lane: usize) -> bool {
        !self.printer.is_satisfied(lane) && !self.stopped.contains(&lane)
    }

    fn is_done(&self) -> bool {
        // A script learns of a gap only by the exit status.
        self.printer.is_full()
            || self.has_caught_up && self.bookmark.is_some() && !self.report.lock().is_complete
    }
}

impl Follower<Findings> for Session<'_> {
    fn new_pieces(&mut self) -> anyhow::Result<Vec<Piece>> {
        self.report.lock().name_deleted();
        self.bookmark.as_mut().map(Bookmark::save_if_due).transpose()?;
        self.add_partitions()
    }

    fn caught_up(&mut self) -> anyhow::Result<()> {
        self.has_caught_up = true;
        Ok(self.flush()?)
    }
}
