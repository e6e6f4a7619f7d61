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
use crate::log::source;
use crate::units::TopicPartition;
use crate::write::append::owned::plan_recovery;
use crate::write::append::recovery::{Plan, RecoveryError};

/// Runs `topicfs recover`.
///
/// # Errors
/// If the command can't run.
pub fn run(args: &RecoverArgs) -> anyhow::Result<ExitCode> {
    own::ignore_fatal_signals();
    let (source, config) = args.options.load_for(&args.source)?;
    let args = &RecoverArgs { source, ..args.clone() };
    let all_done = if args.dry_run { dry_run(args, &config)? } else { recover(args, &config)? };
    Ok(if all_done { ExitCode::SUCCESS } else { ExitCode::from(FOUND_WRONG) })
}

/// Prints what recovery would do. Returns false if a partition would stay unrecovered.
fn dry_run(args: &RecoverArgs, config: &Config) -> anyhow::Result<bool> {
    let configs = Configs::new(&args.source, config);
    let limits = config.options.of_source().limits;
    let mut all_done = true;
    let directories = own::check_lock(&args.source)?;
    if let Some(quarantine) = &args.quarantine {
        own::check_empty_directory("quarantine", quarantine, &directories)?;
    }
    for directory in directories {
        for partition in plan_recovery(&directory, limits, &|name| configs.interval_of(name))? {
            print_plan(args.report, &partition.name, &partition.plan, "would be ");
            all_done &= own::is_recoverable(&partition.name, &partition.plan, args.quarantine.as_deref());
        }
    }
    Ok(all_done)
}

/// Recovers all partitions. Returns false if one of them needs a quarantine and none is given.
fn recover(args: &RecoverArgs, config: &Config) -> anyhow::Result<bool> {
    if let Some(quarantine) = &args.quarantine {
        own::create_empty_directory("quarantine", quarantine, &source::data_directories(&args.source)?)?;
    }
    let configs = Configs::new(&args.source, config);
    let mut all_done = true;
    for directory in own::lock(&args.source, config)? {
        own::recover(&directory, &configs, args.quarantine.as_deref(), |name, plan| {
            let is_done = own::is_recoverable(name, plan, args.quarantine.as_deref());
            print_plan(args.report, name, plan, if is_done { "" } else { "would be " });
            all_done &= is_done;
        })?;
        directory.close()?;
    }
    Ok(all_done)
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
                "{name}: offsets {} to {}; indexes {would_be}made anew of {}",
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
