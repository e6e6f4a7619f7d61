//! `topicfs clean`: applies the retention and compaction policies of topics.

use std::cell::LazyCell;
use std::io::{self, IsTerminal as _};
use std::path::Path;
use std::process::ExitCode;
use std::time::Instant;

use serde_json::{Value, json};

use super::args::upkeep::CleanArgs;
use super::named::{self, Named};
use super::own;
use super::own::Configs;
use super::report::{ReportArgs, print_json_of};
use super::status::FOUND_WRONG;
use crate::config::Config;
use crate::jobs::clean::{Selected, full_disk};
use crate::log::pattern::has_wildcards;
use crate::opened::due::{Due, DuePartition, Evidence, Trust, has_own_policy};
use crate::threads::progress::{Step, Total};
use crate::units::TopicPartition;
use crate::write::append::owned::{OwnedDirectory, recovery_input};
use crate::write::append::written_down::{self, Checkpoints};
use crate::write::upkeep::removal;
use crate::write::upkeep::work::{Job, RetentionResult, UpkeepError};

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
    let args = &CleanArgs { source, ..args.clone() };
    let all_done = if args.dry_run { dry_run::run(args, &config)? } else { clean(args, &config)? };
    Ok(if all_done { ExitCode::SUCCESS } else { ExitCode::from(FOUND_WRONG) })
}

/// Returns the selected partitions of a data directory, each with the policy that is certain enough to be carried out.
fn select_in(
    data: &Path,
    written: &Checkpoints,
    args: &CleanArgs,
    named: &Named,
    configs: &Configs<'_>,
) -> anyhow::Result<Vec<Selected>> {
    let metadata = if args.trust_metadata { Trust::Full } else { Trust::OfOneNode };
    let cluster = &configs.cluster.now();
    let mut selected = Vec::new();
    for (name, directory) in
        written_down::current_partitions(data)?.into_iter().filter(|(name, _)| named.has(name))
    {
        let bounds = written.bounds(&name);
        let is_named = named.spells(&name.topic) || has_own_policy(configs.options, &name.topic);
        let evidence = Evidence { name: &name, directory: &directory, bounds, cluster, metadata, is_named };
        let due = Due::new(configs.of(&name), &evidence);
        let interval = due.configs.log_config().index_interval_bytes;
        let recovery = recovery_input(written, &name, interval, configs.options.of_source().limits);
        selected.push(Selected { name, directory, bounds, due, recovery });
    }
    Ok(selected)
}

/// Deletes and compacts what is due. Returns false if a partition was skipped or failed.
fn clean(args: &CleanArgs, config: &Config) -> anyhow::Result<bool> {
    let named = Named::new(&args.partitions)?.for_deleting();
    let configs = LazyCell::new(|| Configs::new(&args.source, config));
    let select = |data: &Path, written| select_in(data, &written, args, &named, &configs);
    let free_one_file = |data: &Path| full_disk::free_one_file(&select(data, Checkpoints::read(data))?);
    let owned = own::lock_with(&args.source, config, free_one_file)?;
    let mut selected = Vec::new();
    for data in &owned {
        // Locking has taken the mark of a clean shutdown away.
        let written = Checkpoints { is_clean: data.is_sound(), ..Checkpoints::read(data.path()) };
        selected.extend(select(data.path(), written)?.into_iter().map(|one| (data, one)));
    }
    let names = selected.iter().map(|(_, one)| &one.name);
    let checked = named.check(names, |name| named::rescue_advice(&args.source, name));
    let mut all_done = checked.is_ok();
    if checked.is_ok() {
        full_disk::make_room(&owned, &selected, |name, result| match result {
            Ok(retained) => print_retained(args.report, name, &retained),
            Err(error) => {
                print_failure(args.report, name, &error.to_string());
                all_done = false;
            }
        });
        own::recover_tails(&args.source, config, &owned)?;
    }
    let all: Vec<_> = selected
        .into_iter()
        .map(|(data, one)| DuePartition::new(data, one.name, one.directory, one.due))
        .collect();
    all_done &= checked.is_ok() && clean_all(&all, config.options.appending.dedupe_buffer_bytes, args.report);
    // Close the directories cleanly even after an error.
    owned.iter().try_for_each(OwnedDirectory::close)?;
    checked?;
    let has_no_policy = |due: &Due| due.doubt.is_none() && !due.policy.delete && !due.policy.compact;
    let without_policy = all.iter().filter(|one| has_no_policy(&one.due)).count();
    if without_policy > 0 {
        eprintln!(
            "topicfs: {without_policy} of {} partitions were not cleaned, since no policy is set for them; set one \
             with -o cleanup.policy=...",
            all.len()
        );
    }
    Ok(all_done)
}

/// Applies the policy of each partition. Returns false if a partition was skipped or failed.
fn clean_all(all: &[DuePartition<'_>], map_bytes: usize, report: ReportArgs) -> bool {
    let refused = DuePartition::refused_topics(all);
    let mut all_done = true;
    for partition in all {
        let DuePartition { name, due, .. } = partition;
        let failure = match (&due.doubt, refused.get(&*name.topic)) {
            (Some(doubt), _) => Some(format!("nothing is deleted or compacted: {doubt}")),
            (None, Some(error)) => Some(error.to_string()),
            (None, None) => {
                clean_one(&partition.job(), map_bytes, report).err().map(|error| error.to_string())
            }
        };
        if let Some(failure) = failure {
            print_failure(report, name, &failure);
            all_done = false;
        }
    }
    all_done
}

fn clean_one(job: &Job<'_>, map_bytes: usize, report: ReportArgs) -> Result<(), UpkeepError> {
    let Job { name, policy, .. } = *job;
    // Without a policy, not even records below the log start offset are deleted, since that offset may belong to an old copy. But
    // a partition that can't be read is reported.
    if !policy.delete && !policy.compact {
        return job.survey().map(drop);
    }
    print_retained(report, name, &job.retain()?);
    if policy.compact {
        // The cleaner reads a log twice.
        let bytes = if io::stderr().is_terminal() { job.survey()?.bytes() * 2 } else { 0 };
        let step = Step::begin(&name.to_string(), Total::Bytes(bytes));
        let begun = Instant::now();
        if let Some(compacted) = job.compact(map_bytes, &|bytes| step.advance(bytes))? {
            let (before, after) = compacted.records;
            let object = json!({"compacted_to": compacted.end, "former_records": before, "records": after});
            print_step(report, name, &explained::compacted(&compacted, begun.elapsed()), object);
        }
    }
    // Delete the files at once. No file in this process has them open, and other processes keep their open
    // files.
    Ok(job.owned.remove_set_aside(removal::Due::All)?)
}

fn print_step(report: ReportArgs, name: &TopicPartition, text: &str, object: Value) {
    if report.json {
        print_json_of(name, object);
    } else {
        println!("{name}: {text}");
    }
}

fn print_failure(report: ReportArgs, name: &TopicPartition, failure: &str) {
    print_step(report, name, failure, json!({"error": failure}));
}

fn print_retained(report: ReportArgs, name: &TopicPartition, retained: &RetentionResult) {
    if retained.segments > 0 {
        let object = json!({"deleted_segments": retained.segments, "deleted_bytes": retained.bytes});
        print_step(report, name, &explained::retained(retained), object);
    }
}
