//! `topicfs recover`: repairs logs after an unclean shutdown.

use std::process::ExitCode;

use serde_json::json;

use super::args::RecoverArgs;
use super::job::with_warnings;
use super::messages::counted;
use super::report::{ReportArgs, print_json_of};
use super::signals;
use super::status::FOUND_WRONG;
use crate::jobs::directories::recovery;
use crate::units::TopicPartition;
use crate::units::printable::quoted;
use crate::write::append::recovery::{Plan, RecoveryError};

/// The sums over all partitions.
#[derive(Default)]
struct Totals {
    partitions: usize,
    checked_segments: usize,
    unchecked_segments: usize,
    /// The partitions that stay unrecovered, and those of them for which a quarantine is enough.
    unrecovered: usize,
    needing_quarantine: usize,
    /// The partitions whose line has an error.
    skipped: usize,
}

/// Runs `topicfs recover`.
///
/// # Errors
/// If the command can't run.
pub(crate) fn run(args: &RecoverArgs) -> anyhow::Result<ExitCode> {
    let (source, config) = args.options.load_for(&args.source)?;
    let quarantine = args.quarantine.as_deref();
    let mut totals = Totals::default();
    let report = |name: &TopicPartition, plan: &Result<Plan, RecoveryError>| {
        let is_done = totals.add(args, name, plan) && !args.dry_run;
        print_plan(args.report, name, plan, if is_done { "" } else { "would be " });
    };
    if args.dry_run {
        with_warnings(|observer| recovery::dry_run(&source, &config, quarantine, observer, report))?;
    } else {
        signals::close_on_signals()?;
        recovery::run(&source, &config, quarantine, report)?;
    }
    totals.print(&quoted(&args.source));
    Ok(if totals.unrecovered == 0 { ExitCode::SUCCESS } else { ExitCode::from(FOUND_WRONG) })
}

impl Totals {
    /// Counts a partition. Returns whether it can be recovered.
    fn add(&mut self, args: &RecoverArgs, name: &TopicPartition, plan: &Result<Plan, RecoveryError>) -> bool {
        let is_recoverable = recovery::is_recoverable(name, plan, args.quarantine.as_deref());
        self.unrecovered += usize::from(!is_recoverable);
        self.skipped += usize::from(plan.is_err());
        if let Ok(plan) = plan {
            self.partitions += 1;
            self.checked_segments += plan.segments();
            self.unchecked_segments += plan.unchecked;
            self.needing_quarantine += usize::from(!is_recoverable);
        }
        is_recoverable
    }

    /// Says what was checked, and what to run next.
    fn print(&self, source: &str) {
        eprintln!(
            "topicfs: checked {} of {} in {}. Recovery skips the metadata log, and segments that no crash can have affected",
            self.checked_segments,
            counted(self.checked_segments + self.unchecked_segments, "segment"),
            counted(self.partitions, "partition")
        );
        if self.needing_quarantine > 0 {
            eprintln!(
                "topicfs: {} can't be recovered without a directory for the bytes that are cut off. Add --repair \
                 TOPIC/N to keep the valid batches in the log. Next: topicfs recover --quarantine DIR {source}",
                counted(self.needing_quarantine, "partition")
            );
        } else if self.skipped > 0 {
            let skipped = counted(self.skipped, "partition");
            eprintln!(
                "topicfs: {skipped} could not be checked. Fix the reported cause, and run this command again"
            );
        } else {
            eprintln!(
                "topicfs: if those are corrupt, they need --repair or `topicfs salvage`. To check all files: topicfs verify {source}"
            );
        }
    }
}

/// Prints a line for a partition that needs recovery, and one for each cut. `would_be` is empty if it was
/// done.
fn print_plan(report: ReportArgs, name: &TopicPartition, plan: &Result<Plan, RecoveryError>, would_be: &str) {
    match plan {
        Ok(plan) if plan.is_empty() => {}
        Ok(plan) if report.json => {
            let cuts = plan.cuts.iter().map(|cut| {
                json!({"file": cut.path.to_string_lossy(), "position": cut.position.0, "bytes": cut.len, "cause": cut.cause})
            });
            let object = json!({
                "executed": would_be.is_empty(),
                "start_offset": plan.start,
                "end_offset": plan.end,
                "reindexed_segments": plan.segments(),
                "cuts": Vec::from_iter(cuts),
            });
            print_json_of(name, object);
        }
        Err(error) if report.json => print_json_of(name, json!({"error": error.to_string()})),
        Ok(plan) => {
            println!(
                "{name}: offsets {} to {}; indexes of {} {would_be}rebuilt",
                plan.start,
                plan.end,
                counted(plan.segments(), "segment")
            );
            for cut in &plan.cuts {
                println!("  {would_be}cut: {cut}");
            }
        }
        Err(error) => println!("{name}: {error}"),
    }
}
