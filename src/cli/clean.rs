//! `topicfs clean`: applies the retention and compaction policies of topics.

use std::io::{self, IsTerminal as _};
use std::process::ExitCode;

use serde_json::{Value, json};

use super::args::upkeep::CleanArgs;
use super::named::Named;
use super::report::{ReportArgs, print_json_of};
use super::signals;
use super::status::FOUND_WRONG;
use crate::jobs::clean::cleaning::{self, Outcome, Request, Totals};
use crate::log::pattern::has_wildcards;
use crate::opened::due::Trust;
use crate::units::TopicPartition;
use crate::write::upkeep::work::RetentionResult;

mod dry_run;
mod explained;

/// Runs `topicfs clean`.
///
/// # Errors
/// If the command can't run.
pub(crate) fn run(args: &CleanArgs) -> anyhow::Result<ExitCode> {
    if let Some(pattern) =
        args.partitions.iter().find(|text| has_wildcards(text)).filter(|_| !args.dry_run && !args.execute)
    {
        anyhow::bail!(
            "{pattern}: a pattern may match more than you mean; check it with --dry-run, then use --execute"
        );
    }
    let (source, config) = args.options.load_for(&args.source)?;
    let named = Named::new(&args.partitions)?.for_deleting();
    let metadata = if args.trust_metadata { Trust::Full } else { Trust::OfOneNode };
    let request = Request {
        source: &source,
        config: &config,
        named,
        metadata,
        shows_progress: io::stderr().is_terminal(),
    };
    let all_done = if args.dry_run { dry_run::run(args, &request)? } else { clean(&request, args.report)? };
    Ok(if all_done { ExitCode::SUCCESS } else { ExitCode::from(FOUND_WRONG) })
}

/// Returns false if a partition was skipped or failed.
fn clean(request: &Request<'_>, report: ReportArgs) -> anyhow::Result<bool> {
    signals::close_on_signals()?;
    let mut all_done = true;
    let print = &mut |name: &TopicPartition, outcome| match outcome {
        Outcome::Retained(retained) => print_retained(report, name, &retained),
        Outcome::Compacted(compacted, took) => {
            let (before, after) = compacted.records;
            let object = json!({"compacted_to": compacted.end, "former_records": before, "records": after});
            print_step(report, name, &explained::compacted(&compacted, took), object);
        }
        Outcome::Failed(failure) => {
            print_step(report, name, &failure, json!({"error": failure}));
            all_done = false;
        }
    };
    let Totals { partitions, without_policy } = cleaning::run(request, print)?;
    if without_policy > 0 {
        eprintln!(
            "topicfs: {without_policy} of {partitions} partitions were not cleaned, since no policy is set for them; set one \
             with -o cleanup.policy=..."
        );
    }
    Ok(all_done)
}

fn print_step(report: ReportArgs, name: &TopicPartition, text: &str, object: Value) {
    if report.json {
        print_json_of(name, object);
    } else {
        println!("{name}: {text}");
    }
}

fn print_retained(report: ReportArgs, name: &TopicPartition, retained: &RetentionResult) {
    if retained.segments > 0 {
        let object = json!({"deleted_segments": retained.segments, "deleted_bytes": retained.bytes});
        print_step(report, name, &explained::retained(retained), object);
    }
}
