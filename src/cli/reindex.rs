//! `topicfs reindex`: rebuilds indexes, producer snapshots and leader epochs from the logs.

use std::path::Path;
use std::process::ExitCode;

use serde_json::{Value, json};

use super::args::ReindexArgs;
use super::job::with_warnings;
use super::messages::counted;
use super::named::Named;
use super::report::{ReportArgs, print_json_of};
use super::status::{COULD_NOT_RUN, FOUND_WRONG};
use super::{named, signals};
use crate::config::Config;
use crate::format::names::PartitionDir;
use crate::jobs::directories::reindex;
use crate::log::LogError;
use crate::log::batches::scan::too_large::TooLarge;
use crate::log::problem::Kind;
use crate::units::TopicPartition;
use crate::write::upkeep::reindex::{ReindexError, Reindexed};

/// Runs `topicfs reindex`.
///
/// # Errors
/// If the command can't run.
pub(crate) fn run(args: &ReindexArgs) -> anyhow::Result<ExitCode> {
    let (source, config) = args.options.load_for(&args.source)?;
    let mut results = Results {
        report: args.report,
        would_be: if args.dry_run { "would be " } else { "" },
        ..Results::default()
    };
    if let Some(out) = &args.into {
        elsewhere(&source, &config, &args.partitions, out, &mut results)?;
    } else if args.dry_run {
        let report = |name: &TopicPartition, made| results.add(name, made);
        with_warnings(|observer| reindex::dry_run(&source, &config, &args.partitions, observer, report))?;
    } else {
        signals::close_on_signals()?;
        reindex::in_place(&source, &config, &args.partitions, |name, made| results.add(name, made))?;
    }
    results.summary();
    Ok(ExitCode::from(results.status))
}

/// Prints results, and counts them for the summary.
#[derive(Default)]
struct Results {
    report: ReportArgs,
    would_be: &'static str,
    /// The exit status so far.
    status: u8,
    partitions: usize,
    made: usize,
    right: usize,
}

fn elsewhere(
    spec: &str,
    config: &Config,
    names: &[String],
    out: &Path,
    results: &mut Results,
) -> anyhow::Result<()> {
    let source = crate::reader::opening::open_catalog(spec, &mut config.options.clone())?;
    source.keep_first_copies();
    let selection = Named::new(names)?;
    let partitions = selection.partitions(&source);
    // These directories may be partitions, or hold some.
    for note in source.tree().notes.iter().filter(|note| note.kind == Kind::Unreadable) {
        let parsed = note.file.file_name().and_then(|name| PartitionDir::parse(name.to_str()?));
        if parsed
            .map(|parsed| parsed.partition)
            .is_none_or(|name| selection.has(&name) && !partitions.contains_key(&named::text(&name)))
        {
            eprintln!("topicfs: {}: {}", note.file.display(), note.cause);
            results.status = COULD_NOT_RUN;
        }
    }
    selection
        .check(partitions.values().map(|partition| &partition.name), |name| source.rescue_advice(name))?;
    reindex::elsewhere(&source, config, &partitions, out, |name, made| results.add(name, made))
}

impl Results {
    /// Prints the result for a partition. Its failure doesn't keep the other partitions from being reindexed.
    fn add(&mut self, name: &TopicPartition, made: Result<Reindexed, ReindexError>) {
        let is_too_large =
            |error: &LogError| matches!(error, LogError::Io { source, .. } if TooLarge::is_cause_of(source));
        match made {
            Ok(made) => self.print(name, &made),
            Err(ReindexError::Log(error)) if !is_too_large(&error) => {
                self.status = COULD_NOT_RUN;
                eprintln!("topicfs: {}: {error}", named::text(name));
            }
            Err(error) => {
                self.status = self.status.max(FOUND_WRONG);
                if self.report.json {
                    print_json_of(name, json!({"error": error.to_string()}));
                } else {
                    println!("{}: {error}", named::text(name));
                }
            }
        }
    }

    /// Prints a line for each file that was written or removed, and for each damaged place.
    fn print(&mut self, name: &TopicPartition, made: &Reindexed) {
        self.partitions += 1;
        self.made += made.made.len();
        self.right += made.right;
        if !made.damage.is_empty() {
            self.status = self.status.max(FOUND_WRONG);
        }
        if self.report.json {
            return print_json_of(name, self.json(made));
        }
        if made.made.is_empty() && made.removed.is_empty() && made.damage.is_empty() && made.full.is_empty() {
            return;
        }
        let would_be = self.would_be;
        println!("{}: {}", named::text(name), counted(made.segments, "segment"));
        for made in &made.made {
            let was = if made.was_missing { "missing" } else { "differed" };
            println!("  {would_be}rebuilt: {} ({was})", made.path.display());
        }
        for path in &made.removed {
            println!("  {would_be}removed: {}", path.display());
        }
        for path in &made.full {
            println!("  full: {}: segment.index.bytes has no room for the rest", path.display());
        }
        for (path, damage) in &made.damage {
            let (position, len) = (damage.position, damage.len);
            println!("  corrupt: {} at position {position}: {len} bytes ({})", path.display(), damage.fault);
        }
    }

    fn json(&self, made: &Reindexed) -> Value {
        let damage = made.damage.iter().map(|(path, damage)| {
            json!({
                "file": path.to_string_lossy(),
                "position": damage.position.0,
                "bytes": damage.len,
                "cause": damage.fault.to_string(),
            })
        });
        json!({
            "executed": self.would_be.is_empty(),
            "segments": made.segments,
            "rebuilt": Vec::from_iter(made.made.iter().map(|file| file.path.to_string_lossy())),
            "removed": Vec::from_iter(made.removed.iter().map(|path| path.to_string_lossy())),
            "full": Vec::from_iter(made.full.iter().map(|path| path.to_string_lossy())),
            "damage": Vec::from_iter(damage),
        })
    }

    fn summary(&self) {
        let Self { would_be, partitions, made, right, .. } = self;
        eprintln!(
            "{}: {} {would_be}rebuilt, {right} already correct",
            counted(*partitions, "partition"),
            counted(*made, "file")
        );
    }
}
