//! `topicfs reindex`: rebuilds indexes, producer snapshots and leader epochs from the logs.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use serde_json::{Value, json};

use super::args::ReindexArgs;
use super::messages::counted;
use super::named::Named;
use super::own::Configs;
use super::report::{ReportArgs, print_json_of};
use super::status::{COULD_NOT_RUN, FOUND_WRONG};
use super::{named, own};
use crate::config::Config;
use crate::format::names::PartitionDir;
use crate::log::LogError;
use crate::log::batches::scan::too_large::TooLarge;
use crate::log::metadata::Cluster;
use crate::log::problem::Kind;
use crate::storage::files;
use crate::storage::files::disk::SystemDisk;
use crate::threads::progress::{Step, Total};
use crate::units::TopicPartition;
use crate::write::append::owned::OwnedDirectory;
use crate::write::append::written_down::{self, Checkpoints};
use crate::write::upkeep::reindex::{self, Output, ReindexError, Reindexed, Sizes};

/// Runs `topicfs reindex`.
///
/// # Errors
/// If the command can't run.
pub(crate) fn run(args: &ReindexArgs) -> anyhow::Result<ExitCode> {
    let (source, config) = args.options.load_for(&args.source)?;
    let args = &ReindexArgs { source, ..args.clone() };
    let mut results = Results {
        report: args.report,
        would_be: if args.dry_run { "would be " } else { "" },
        ..Results::default()
    };
    if let Some(out) = &args.into {
        elsewhere(args, out, &config, &mut results)?;
    } else if args.dry_run {
        dry_run(args, &config, &mut results)?;
    } else {
        in_place(args, &config, &mut results)?;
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

fn elsewhere(args: &ReindexArgs, out: &Path, config: &Config, results: &mut Results) -> anyhow::Result<()> {
    let source = crate::reader::opening::open_catalog(&args.source, &mut config.options.clone())?;
    source.keep_first_copies();
    let selection = Named::new(&args.partitions)?;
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
    own::create_empty_directory("into", out, &source.directories())?;
    let configs =
        Configs { options: &config.options, cluster: Cluster::of(&source, config.options.of_source()) };
    let step = Step::begin("indexing", Total::Partitions(partitions.len() as u64));
    for (text, partition) in &partitions {
        step.set_label(text);
        let sizes = sizes(&configs, &partition.name);
        let made = reindex::elsewhere(partition, out, sizes, &SystemDisk, &|_| ());
        results.add(&partition.name, made.map_err(Into::into));
        step.advance(1);
    }
    Ok(())
}

fn dry_run(args: &ReindexArgs, config: &Config, results: &mut Results) -> anyhow::Result<()> {
    let directories = own::check_lock(&args.source)?;
    let (configs, limits) = (Configs::new(&args.source, config), config.options.of_source().limits);
    let all = selected_partitions(directories.iter().map(PathBuf::as_path), &args.source, &args.partitions)?;
    for (directory, partitions) in directories.iter().zip(all) {
        let written = Checkpoints::read(directory);
        for (name, path) in partitions {
            let (log_start, how) = (written.bounds(&name).log_start, (sizes(&configs, &name), limits));
            results.add(&name, reindex::in_place(&name, &path, log_start, how, Output::Nowhere, &|_| ()));
        }
    }
    Ok(())
}

fn in_place(args: &ReindexArgs, config: &Config, results: &mut Results) -> anyhow::Result<()> {
    let owned = own::lock(&args.source, config)?;
    let configs = Configs::new(&args.source, config);
    let all = selected_partitions(owned.iter().map(OwnedDirectory::path), &args.source, &args.partitions)?;
    let step = Step::begin("indexing", Total::Bytes(bytes_of(all.iter().flatten().map(|(_, path)| &**path))));
    for (directory, partitions) in owned.iter().zip(all) {
        for (name, path) in partitions {
            step.set_label(&named::text(&name));
            let made = directory.reindex(&name, &path, sizes(&configs, &name), &|bytes| step.advance(bytes));
            results.add(&name, made);
        }
    }
    Ok(owned.iter().try_for_each(OwnedDirectory::close)?)
}

/// For each data directory, the partitions that the arguments select. Fails if an argument selects none.
pub(super) fn selected_partitions<'a>(
    directories: impl Iterator<Item = &'a Path>,
    source: &str,
    names: &[String],
) -> anyhow::Result<Vec<Vec<(TopicPartition, PathBuf)>>> {
    let selection = Named::new(names)?;
    let mut all = directories.map(written_down::partitions).collect::<Result<Vec<_>, _>>()?;
    for partitions in &mut all {
        partitions.retain(|(name, _)| selection.has(name));
    }
    selection.check(all.iter().flatten().map(|(name, _)| name), |name| named::rescue_advice(source, name))?;
    Ok(all)
}

pub(super) fn sizes(configs: &Configs<'_>, name: &TopicPartition) -> Sizes {
    let config = configs.of(name).log_config();
    Sizes { interval_bytes: config.index_interval_bytes, index_bytes: config.segment_index_bytes }
}

/// The total size of the logs in some partition directories.
pub(super) fn bytes_of<'a>(directories: impl Iterator<Item = &'a Path>) -> u64 {
    let entries = directories.filter_map(|path| files::read_dir(path).ok()).flatten().flatten();
    let logs = entries.filter(|entry| entry.path().extension().is_some_and(|of| of == "log"));
    logs.filter_map(|entry| entry.metadata().ok()).map(|metadata| metadata.len()).sum()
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
