//! Searches each partition from its start to its end, and with `--follow` beyond.

use std::collections::HashMap;
use std::io;
use std::time::{Duration, Instant};

use indicatif::ProgressDrawTarget;

use super::selection::Selection;
use super::session::{Job, Session};
use crate::fs::open_files::watches::Watches;
use crate::log::partition::look_at_all;
use crate::view::search::piece::{NO_END, Progress};

/// How often a search that follows looks for new topics, and tries brokers again that don't answer.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// The partitions that wait for new records.
#[derive(Default)]
struct Followed {
    idle: Vec<(Job, Instant)>,
    /// By lane: the watches, and their number of changes before the last search.
    watches: HashMap<usize, (Watches, Option<u64>)>,
}

/// Searches the partitions that a hash of `--key` names, and then the others.
pub(super) fn run(session: &mut Session<'_>, jobs: Vec<Job>) -> io::Result<()> {
    let (likely, others): (Vec<_>, Vec<_>) = jobs.into_iter().partition(|job| job.is_likely);
    for mut jobs in [likely, others] {
        while !jobs.is_empty() && !session.printer.is_full() {
            round(session, &mut jobs)?;
            jobs.retain(Job::is_open);
        }
    }
    Ok(())
}

/// Ends only when each partition has had enough hits, or has failed.
pub(super) fn follow(
    session: &mut Session<'_>,
    mut jobs: Vec<Job>,
    selection: &mut Selection,
) -> anyhow::Result<()> {
    jobs.sort_by_key(|job| !job.is_likely);
    let mut followed = Followed::default();
    while !(session.printer.is_full() || jobs.is_empty() && followed.idle.is_empty()) {
        let seen = session.fs.signal.count();
        jobs.extend(followed.take_changed(session));
        jobs.extend(session.add_partitions(selection)?);
        if jobs.is_empty() {
            let bar = session.report.lock().bar.clone();
            bar.finish_and_clear();
            bar.set_draw_target(ProgressDrawTarget::hidden());
            session.flush()?;
            session.fs.signal.wait_beyond(seen, Some(LOOK_INTERVAL));
            continue;
        }
        round(session, &mut jobs)?;
        let ended =
            jobs.extract_if(.., |job| !job.is_open()).filter(|job| job.piece.progress != Progress::Failed);
        followed.idle.extend(ended.map(|job| (job, Instant::now())));
    }
    Ok(())
}

fn round(session: &mut Session<'_>, jobs: &mut Vec<Job>) -> io::Result<()> {
    session.round(jobs, |session, Job { lane, piece, .. }, turn| {
        session.printer.add_all(*lane, &turn.found);
        // Records count as searched when their hits are printed.
        session.flush()?;
        let (printer, mut report) = (&mut session.printer, session.report.lock());
        // A log may end with offsets that have no batch.
        let is_complete = piece.is_last && piece.progress == Progress::Done;
        report.narrow(*lane, if is_complete { NO_END } else { turn.offsets.end }..NO_END);
        if printer.is_satisfied(*lane) {
            report.give_up_rest(*lane);
        }
        if printer.is_satisfied(*lane) || is_complete && piece.offsets().end < NO_END {
            printer.end_lane(*lane);
        }
        if piece.is_last {
            report.check(*lane);
        }
        Ok(())
    })
}

impl Followed {
    /// Returns the jobs of the partitions that may have new records.
    fn take_changed(&mut self, session: &Session<'_>) -> Vec<Job> {
        let has_changed = |(job, since): &mut (Job, Instant)| {
            let watch = || (session.fs.watches_of(&job.piece.snapshot), None);
            let (watches, known) = self.watches.entry(job.lane).or_insert_with(watch);
            if job.piece.progress == Progress::Unanswered {
                return since.elapsed() >= LOOK_INTERVAL;
            }
            let changes = watches.changes();
            known.replace(changes) != Some(changes)
        };
        let changed: Vec<_> = self.idle.extract_if(.., has_changed).map(|(job, _)| job).collect();
        let snapshots = changed.iter().map(|job| &job.piece.snapshot);
        if let Some(detail) = snapshots.clone().map(|snapshot| snapshot.isolation().detail()).next() {
            look_at_all(snapshots.map(|snapshot| &*snapshot.partition), detail);
        }
        changed.into_iter().map(|job| Job::new(job.lane, job.piece.renewed())).collect()
    }
}
