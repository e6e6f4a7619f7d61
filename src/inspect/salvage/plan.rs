//! Decides which partitions are salvaged and where they are written. Also writes the files of the data directories around them.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::catalog::Catalog;
use crate::format::checkpoint;
use crate::format::names::{self, PartitionDir};
use crate::format::properties::MetaProperties;
use crate::inspect::salvage::report::{OmittedFile, PartitionReport, Report, Weight};
use crate::inspect::salvage::{Options, Writing, metadata};
use crate::log::LogError;
use crate::log::gap::Gap;
use crate::log::partition::{ALL_OFFSETS, Partition};
use crate::log::pattern::{Pattern, PatternError};
use crate::log::problem::{Kind, Problem};
use crate::log::transactions::TransactionOutcomes;
use crate::storage::files;
use crate::storage::files::access::{self, Access};
use crate::storage::files::{disk, durable};
use crate::units::{Offset, TopicPartition};
use crate::write::upkeep::destination::{self, DestinationError, UNFINISHED};

/// The largest `meta.properties` that is copied.
const MAX_META_BYTES: u64 = 1024 * 1024;

/// The directories and partitions that a salvage will write.
#[derive(Debug)]
pub struct Plan {
    /// The data directories to write: one for each data directory of the source, and one for each partition or segment that the user
    /// named.
    pub directories: Vec<DataDirectory>,
    /// The partitions to copy.
    pub jobs: Vec<Job>,
    /// The replicas and files that are not copied, with reasons.
    pub left_out: Vec<OmittedFile>,
}

/// A data directory that will be written.
#[derive(Debug)]
pub struct DataDirectory {
    /// The data directory of the source; `None` for a single partition or segment.
    pub source: Option<PathBuf>,
    /// The source directory that contains the partitions.
    around: PathBuf,
    /// The path of the new directory.
    pub path: PathBuf,
}

/// A partition that will be copied.
#[derive(Debug)]
pub struct Job {
    /// The source partition.
    pub partition: Arc<Partition>,
    /// The new directory of the partition.
    pub directory: PathBuf,
    /// The transactions, if the source is a backup that has saved them.
    pub(super) saved_outcomes: Option<Arc<TransactionOutcomes>>,
}

/// Why a salvage can't begin.
#[derive(Debug, thiserror::Error)]
pub enum PlanError {
    /// A pattern matches no partition.
    #[error("{pattern}: matches no partition; use names as `topicfs ls` shows them: orders/0, 'orders/*'")]
    NoMatch {
        /// The pattern as the user wrote it.
        pattern: String,
    },
    /// A pattern is malformed, or lacks the suffix of the stray or deleted partitions that it means.
    #[error("{pattern}: {cause}")]
    Pattern {
        /// The pattern as the user wrote it.
        pattern: String,
        /// Describes the mistake.
        cause: String,
    },
    /// Two replicas of the same partition would get the same directory.
    #[error("{} and {} would both become {}; select only one of them", one.display(), other.display(), directory.display())]
    Conflict {
        /// The path of one replica.
        one: PathBuf,
        /// The path of the other replica.
        other: PathBuf,
        /// The directory that both would get.
        directory: PathBuf,
    },
    /// The destination can't be written to.
    #[error(transparent)]
    Directory(#[from] DestinationError),
    /// A file can't be read or written.
    #[error(transparent)]
    Log(#[from] LogError),
}

/// Only a pattern with a dot in its label matches leftovers such as `orders/0.stray`.
fn takes(pattern: &Pattern, partition: &Partition) -> bool {
    let has_suffix = pattern.label().is_some_and(|label| label.contains('.'));
    matches(pattern, &partition.name.topic, &partition.label) && (has_suffix || !is_leftover(partition))
}

/// A broker needs its internal topics, so `*` includes them here.
fn matches(pattern: &Pattern, topic: &str, label: &str) -> bool {
    pattern.matches_topic(topic) && pattern.matches_label(label)
}

/// Whether this is a broker's leftover or a second copy, not the partition that readers see.
fn is_leftover(partition: &Partition) -> bool {
    partition.label != partition.name.partition.to_string()
}

/// Plans to copy the partitions that match `patterns` to `out`. Without patterns, all partitions in use are copied.
///
/// # Errors
/// If a pattern matches nothing or is malformed, or two replicas would get the same directory. Nothing is written yet.
pub fn plan(source: &Catalog, patterns: &[String], out: &Path) -> Result<Plan, PlanError> {
    let patterns = Pattern::parse_all(patterns)
        .map_err(|PatternError { pattern, cause }| PlanError::Pattern { pattern, cause })?;
    let tree = source.tree();
    let roots: Vec<PathBuf> = source.paths().into_iter().map(Path::to_owned).collect();
    let partitions: Vec<_> = tree.topics.values().flatten().cloned().collect();
    let directories = directories(&roots, &partitions, out);
    let mut plan = Plan { directories, jobs: Vec::new(), left_out: Vec::new() };
    let mut used = vec![false; patterns.len()];
    for partition in &partitions {
        let path = partition.origin.path();
        let mut taken =
            patterns.is_empty() && (!is_leftover(partition) || roots.iter().any(|root| root == path));
        let alias = tree.aliases(&partition.name.topic).iter().find(|alias| alias.origin == partition.origin);
        for (pattern, used) in patterns.iter().zip(&mut used) {
            if takes(pattern, partition) || alias.is_some_and(|alias| takes(pattern, alias)) {
                (taken, *used) = (true, true);
            }
        }
        if taken && let Err(error) = partition.compare_uploads(ALL_OFFSETS).and_then(|_| partition.segments())
        {
            let (path, cause) = (path.to_owned(), error.to_string());
            plan.left_out.push(OmittedFile { path, name: None, cause, weight: Weight::Loss });
        } else if taken {
            let around = roots.iter().enumerate().filter(|(_, root)| path.starts_with(root));
            let root = around.max_by_key(|(_, root)| root.components().count()).map_or(0, |(root, _)| root);
            let directory = plan.directories[root].path.join(partition.name.to_string());
            plan.left_out.extend(tree.replica_gaps(partition).iter().map(other_copy));
            let saved_outcomes = source.archives.transactions.of(path).and_then(|saved| saved.outcomes);
            plan.jobs.push(Job { partition: Arc::clone(partition), directory, saved_outcomes });
        } else if is_leftover(partition) {
            plan.left_out.push(leftover(partition));
        }
    }
    plan.left_out.extend(tree.notes.iter().map(|note| left_out(note, &patterns, &mut used)));
    if let Some(at) = used.iter().position(|used| !used) {
        let pattern = patterns[at].text.clone();
        return Err(match source.rescue_advice(&pattern) {
            Some(cause) => PlanError::Pattern { pattern, cause },
            None => PlanError::NoMatch { pattern },
        });
    }
    check_conflicts(&plan.jobs)?;
    Ok(plan)
}

/// Describes something that the source doesn't show. It counts as a loss if it is a partition in use, or may contain some, and
/// `patterns` match it.
fn left_out(note: &Problem, patterns: &[Pattern], used: &mut [bool]) -> OmittedFile {
    let name = note.file.file_name().and_then(|name| PartitionDir::parse(name.to_str()?));
    let name = name.filter(|name| name.kind == names::Kind::Current).map(|name| name.partition);
    let mut is_selected = patterns.is_empty();
    for (pattern, used) in patterns.iter().zip(used) {
        let is_named = |name: &TopicPartition| matches(pattern, &name.topic, &name.partition.to_string());
        if name.as_ref().is_none_or(is_named) {
            is_selected = true;
            *used |= name.is_some();
        }
    }
    let is_lost = is_selected && (name.is_some() || note.kind == Kind::Unreadable);
    OmittedFile {
        path: note.file.clone(),
        name: None,
        cause: note.cause.clone(),
        weight: if is_lost { Weight::Loss } else { Weight::Harmless },
    }
}

/// Returns the place of each source's copy: `out` itself if there is one, else a directory inside `out` with the name of the source.
pub(in crate::inspect) fn places_of(roots: &[PathBuf], out: &Path) -> Vec<PathBuf> {
    let mut used = HashSet::new();
    let mut free = |root: &Path| {
        let name =
            root.file_name().map_or_else(|| "data".to_owned(), |name| name.to_string_lossy().into_owned());
        let numbered = (2..).map(|number| format!("{name}-{number}"));
        let mut candidates = std::iter::once(name.clone()).chain(numbered);
        candidates.find(|candidate| used.insert(candidate.clone())).unwrap_or(name)
    };
    roots.iter().map(|root| if roots.len() == 1 { out.to_owned() } else { out.join(free(root)) }).collect()
}

/// The data directories to write.
fn directories(roots: &[PathBuf], partitions: &[Arc<Partition>], out: &Path) -> Vec<DataDirectory> {
    let is_single = |root: &Path| partitions.iter().any(|partition| partition.origin.path() == root);
    let directory = |(root, path): (&PathBuf, PathBuf)| DataDirectory {
        source: Some(root.clone()).filter(|root| !is_single(root)),
        around: if is_single(root) { files::directory_of(root) } else { root }.to_owned(),
        path,
    };
    roots.iter().zip(places_of(roots, out)).map(directory).collect()
}

fn other_copy(gap: &Gap) -> OmittedFile {
    let weight = if gap.is_fault() { Weight::Loss } else { Weight::Harmless };
    OmittedFile { path: gap.place().to_owned(), name: None, cause: gap.problem.cause.clone(), weight }
}

fn leftover(partition: &Partition) -> OmittedFile {
    let name = format!("{}/{}", partition.name.topic, partition.label);
    OmittedFile {
        path: partition.origin.path().to_owned(),
        cause: format!("not the current copy of the partition; select {name} to salvage it"),
        name: Some(name),
        weight: Weight::Harmless,
    }
}

fn check_conflicts(jobs: &[Job]) -> Result<(), PlanError> {
    let mut known: HashMap<&Path, &Path> = HashMap::new();
    for job in jobs {
        let other = job.partition.origin.path();
        if let Some(one) = known.insert(&job.directory, other) {
            let (one, other) = (one.to_owned(), other.to_owned());
            return Err(PlanError::Conflict { one, other, directory: job.directory.clone() });
        }
    }
    Ok(())
}

/// Checks that `out` can be written to.
///
/// # Errors
/// If it isn't new or empty, can't be created, or overlaps with the source or another data directory.
pub fn check_destination(source: &Catalog, out: &Path) -> Result<(), PlanError> {
    destination::check(out, &source.directories())?;
    match out.parent().filter(|parent| !parent.as_os_str().is_empty() && !parent.exists()) {
        Some(parent) => {
            let reason = format!("{}: No such file or directory; create it first", parent.display());
            Err(DestinationError { path: out.to_owned(), reason }.into())
        }
        None => Ok(()),
    }
}

impl Plan {
    /// Creates the data directories.
    ///
    /// # Errors
    /// If a directory can't be created.
    pub fn create(&self, out: &Path) -> Result<(), LogError> {
        let is_data = self.directories.iter().any(|directory| directory.path == out);
        if !is_data && !out.is_dir() {
            durable::create_directory(out)?;
        }
        for DataDirectory { around, path, .. } in &self.directories {
            // An existing directory keeps the permissions that its owner gave it.
            if !path.is_dir() {
                durable::create_directory(path)?;
                Access::below_all(around)
                    .and_then(|access| access.narrow(path))
                    .map_err(access::failed(path))?;
            }
            durable::create_directory(&path.join(UNFINISHED))?;
        }
        Ok(())
    }

    /// Writes the checkpoints and `meta.properties`, after all partitions were copied. The mark of an unfinished directory is removed
    /// last.
    ///
    /// # Errors
    /// If a file can't be read or written.
    pub fn finish(self, partitions: Vec<PartitionReport>, options: &Options) -> Result<Report, LogError> {
        let mut report = Report { partitions, left_out: self.left_out };
        let copied = Vec::from_iter(self.jobs.iter().map(|job| &*job.partition));
        report.left_out.extend(metadata::losses(&copied, &report.partitions));
        for directory in &self.directories {
            let here = |partition: &&PartitionReport| partition.directory.parent() == Some(&directory.path);
            let partitions: Vec<_> = report.partitions.iter().filter(here).collect();
            let meta =
                directory.source.as_deref().map(|source| read_meta(&source.join(names::META_PROPERTIES)));
            let meta = match meta {
                Some(Ok(bytes)) => bytes,
                Some(Err(left)) => {
                    report.left_out.push(left);
                    None
                }
                None => None,
            };
            if options.writing == Writing::Files {
                write_checkpoints(&directory.path, &partitions)?;
                if let Some(bytes) = meta {
                    durable::write(directory.path.join(names::META_PROPERTIES), &bytes)?;
                }
                if let Some(source) = &directory.source {
                    access::copy_to_files(source, &directory.path)?;
                }
                durable::sync_directory(&directory.path)?;
                // Everything is durable now, so the directory is complete for anyone who reads it.
                let mark = directory.path.join(UNFINISHED);
                std::fs::remove_dir(&mark).map_err(|error| disk::failed(&mark, "remove", error))?;
                durable::sync_directory(&directory.path)?;
            }
        }
        Ok(report)
    }
}

fn write_checkpoints(directory: &Path, partitions: &[&PartitionReport]) -> Result<(), LogError> {
    let starts = partitions.iter().filter(|partition| partition.has_checkpoint);
    let starts = starts.map(|partition| (partition.partition.clone(), partition.log_start)).collect();
    let marks = partitions
        .iter()
        .filter_map(|partition| Some((partition.partition.clone(), partition.high_watermark?)));
    write_checkpoint(directory, names::LOG_STARTS, &starts)?;
    write_checkpoint(directory, names::HIGH_WATERMARKS, &marks.collect())
}

fn write_checkpoint(
    directory: &Path,
    name: &str,
    offsets: &BTreeMap<TopicPartition, Offset>,
) -> Result<(), LogError> {
    if offsets.is_empty() {
        return Ok(());
    }
    durable::write(directory.join(name), checkpoint::format_offsets(offsets).as_bytes())
}

/// Reads `meta.properties`; `None` if there is none.
fn read_meta(path: &Path) -> Result<Option<Vec<u8>>, OmittedFile> {
    let left = |cause| OmittedFile { path: path.to_owned(), name: None, cause, weight: Weight::Loss };
    match files::read_small(path, MAX_META_BYTES) {
        Ok(bytes) => match MetaProperties::parse(&bytes) {
            Ok(_) => Ok(Some(bytes)),
            Err(error) => Err(left(error.to_string())),
        },
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(left(error.to_string())),
    }
}
