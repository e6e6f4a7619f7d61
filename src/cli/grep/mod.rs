//! `topicfs grep`: searches the records of many partitions.
//!
//! | module | content |
//! |---|---|
//! | `request` | the search that the arguments describe |
//! | `printer` | prints hits, their neighbours and counts |
//! | `report` | how far the search is, and what it has missed |
//! | `session` | adds partitions to the search, and gives the reader its work |
//! | `oldest_first`, `newest_first` | the two orders of a search; the first one can follow new records |
//!
//! A local log is divided into ranges for all cores. The partitions of a cluster take turns.

mod newest_first;
mod oldest_first;
mod printer;
mod report;
mod request;
mod session;

use std::process::ExitCode;
use std::sync::Arc;

use anyhow::Context as _;
use parking_lot::Mutex;

use super::args::GrepArgs;
use super::status::COULD_NOT_RUN;
use super::{choice, job, logging, output, paths};
use crate::log::pattern::Pattern;
use crate::mount::sys::{self, SignalSet};
use crate::opened::hints;
use crate::reader::piece::Piece;
use crate::threads::progress::{Step, Total};
use report::Report;
use request::Request;
use session::Session;

/// The exit code if the search is complete, and has no hit.
const NO_HIT: u8 = 1;

/// Runs `topicfs grep`.
pub(super) fn run(args: &GrepArgs, level: Option<logging::Level>) -> anyhow::Result<ExitCode> {
    logging::start_without_misses(level)?;
    let request = Request::new(args)?;
    job::warn_of_read_rate(&request.config);
    let report = Report::new(&request.search.query, args.print.choice.ignore_missing_schemas);
    let report = Arc::new(Mutex::new(report));
    report_at_signal(&report)?;
    if args.follow {
        choice::watch_filter(&request.search.query.condition)?;
    }
    if args.follow && !args.quiet {
        output::end_with_reader()?;
    }
    let fs = paths::open_for(&request.source, &request.config, &request.names)?;
    fs.source.begin_scan();
    let mut session = Session::new(&fs, &request, &report)?;
    let pieces = session.add_partitions()?;
    let total = Total::ScannedOffsets(pieces.iter().map(Piece::count_wanted).fold(0, u64::saturating_add));
    let views = pieces.iter().map(|piece| &**piece.snapshot.view());
    let _step = Step::begin("searching", total).advising(hints::of_search(
        &fs.options,
        &request.search.query.condition,
        views,
    ));
    let searched = match args.newest_first {
        true => newest_first::run(&mut session, pieces).map_err(anyhow::Error::from),
        false => oldest_first::run(&mut session, pieces),
    };
    report.lock().name_deleted();
    searched?;
    let hits = session.finish()?;
    if let Some(history) = fs.source.backup().filter(|run| run.is_history()) {
        report.lock().name_skipped_topics(history, &Pattern::parse_all(&request.names)?);
    }
    // With -q, one hit is the whole answer. The plan of a range says by itself whether that begins before the run.
    let wants_all = !args.quiet && args.print.choice.range.from.is_none() && args.print.bookmark.is_none();
    if let Some(run) = fs.source.backup().filter(|_| hits == 0 || wants_all) {
        let lacks_topics = (hits == 0 || request.names.is_empty()) && run.lacks_older_topics();
        report.lock().advise_history(run, lacks_topics);
    }
    if hits == 0 && !args.quiet && request.has_basic_alternative() {
        eprintln!(r"topicfs: `\|` matches the character `|`; as with `grep -E`, `a|b` matches either text");
    }
    // With -q, ripgrep's status says only whether there is a hit.
    let is_answered = hits > 0 && args.quiet;
    Ok(ExitCode::from(match report.lock().finish() {
        is_complete if !is_complete && !is_answered => COULD_NOT_RUN,
        _ if hits == 0 => NO_HIT,
        _ => 0,
    }))
}

/// Makes a signal end the process at once, after the report. Call this before the process has other threads.
fn report_at_signal(report: &Arc<Mutex<Report>>) -> anyhow::Result<()> {
    let signals = SignalSet::block(&sys::ending_signals()).context("blocking signals")?;
    // The report keeps the source open, and a source writes its cache when it is closed.
    let report = Arc::downgrade(report);
    let catch = move || {
        let Some(signal) = signals.wait(None) else { return };
        let report = report.upgrade();
        // The lock is kept, so that the report is the last output. Its holder may be stuck on a full pipe.
        let mut locked = report.as_ref().and_then(|report| report.try_lock_for(report::LOCK_TIME));
        locked.iter_mut().for_each(|report| report.interrupt());
        sys::end_by(signal);
    };
    std::thread::Builder::new().name("signals".to_owned()).spawn(catch).context("starting a thread")?;
    Ok(())
}
