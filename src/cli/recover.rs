//! `topicfs recover`: repairs logs after an unclean shutdown.

use std::process::ExitCode;

use serde_json::json;

use super::args::RecoverArgs;
use super::messages::counted;
use super::own;
use super::own::Configs;
use super::report::{ReportArgs, print_json_of};
use super::status::FOUND_WRONG;
use crate::config::Config;
use crate::log::source::local::data_directories;
use crate::units::TopicPartition;
use crate::units::printable::quoted;
use crate::write::append::owned::plan_recovery;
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
    let typed_source = quoted(&args.source);
    let args = &RecoverArgs { source, ..args.clone() };
    let totals = if args.dry_run { dry_run(args, &config)? } else { recover(args, &config)? };
    totals.print(&typed_source);
    Ok(if totals.unrecovered == 0 { ExitCode::SUCCESS } else { ExitCode::from(FOUND_WRONG) })
}

/// Prints what recovery would do.
fn dry_run(args: &RecoverArgs, config: &Config) -> anyhow::Result<Totals> {
    let configs = Configs::new(&args.source, config);
    let limits = config.options.of_source().limits;
    let mut totals = Totals::default();
    let directories = own::check_lock(&args.source)?;
    if let Some(quarantine) = &args.quarantine {
        own::check_empty_directory("quarantine", quarantine, &directories)?;
    }
    for directory in directories {
        for partition in plan_recovery(&directory, limits, &|name| configs.interval_of(name))? {
            print_plan(args.report, &partition.name, &partition.plan, "would be ");
            totals.add(args, &partition.name, &partition.plan);
        }
    }
    Ok(totals)
}

/// Recovers all partitions, except those that need a quarantine if none is given.
fn recover(args: &RecoverArgs, config: &Config) -> anyhow::Result<Totals> {
    if let Some(quarantine) = &args.quarantine {
        own::create_empty_directory("quarantine", quarantine, &data_directories(&args.source)?)?;
    }
    let configs = Configs::new(&args.source, config);
    let mut totals = Totals::default();
    for directory in own::lock(&args.source, config)? {
        own::recover(&directory, &configs, args.quarantine.as_deref(), |name, plan| {
            let is_done = totals.add(args, name, plan);
            print_plan(args.report, name, plan, if is_done { "" } else { "would be " });
        })?;
        directory.close()?;
    }
    Ok(totals)
}

impl Totals {
    /// Counts a partition. Returns whether it can be recovered.
    fn add(&mut self, args: &RecoverArgs, name: &TopicPartition, plan: &Result<Plan, RecoveryError>) -> bool {
        let is_recoverable = own::is_recoverable(name, plan, args.quarantine.as_deref());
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
