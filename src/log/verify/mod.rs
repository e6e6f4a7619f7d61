//! Checks all files of a source: batches and records, index entries against their log, snapshots, checkpoints and names.
//!
//! Leaders, followers, the log cleaner, recovery and killed brokers all leave different files. So files are judged by what a look-up needs,
//! not by what one release writes. Several threads read segments; the problems come out in the order of partitions.
//!
//! | module | checks |
//! |---|---|
//! | `segment` | a log: batches, records and its end; passes them to the next three |
//! | [`offset_index`], [`time_index`], [`txn_index`] | index entries against batches, without I/O |
//! | [`epochs`] | the order of leader epochs, and their checkpoint, without I/O |
//! | `order` | the order of index entries |
//! | `partition` | problems that only show when all segments are seen together |
//! | `directory`, `small`, `kraft` | file names; text files and producer snapshots; KRaft snapshots |
//! | `data_directory` | the files at the top of a data directory |
//! | `topic_ids` | the ids of a topic's partitions |
//! | `sources` | the things that the arguments name, each once |
//! | `file` | a single file that was named as SOURCE |
//! | `indexes`, `index_file` | read index files, and report about them |
//! | `text`, `problem_list` | positions in text files; a bounded list of problems |

use std::collections::HashMap;
use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;

use crate::log::LogError;
use crate::log::catalog::Catalog;
use crate::log::partition::Partition;
use crate::log::problem::{Problem, Severity};
use crate::log::segment::beside::real;
use crate::log::side_by_side::Crew;
use crate::log::verify::data_directory::DataDirectory;
use crate::log::verify::partition::Job;
use crate::log::verify::problem_list::ProblemList;
use crate::log::verify::segment::SegmentReport;

mod data_directory;
mod directory;
pub mod epochs;
mod file;
mod index_file;
mod indexes;
mod kraft;
pub mod offset_index;
mod order;
mod partition;
mod problem_list;
mod segment;
pub(in crate::log) mod small;
pub(crate) mod sources;
mod text;
pub mod time_index;
mod topic_ids;
pub mod txn_index;

pub use file::{is_single_file, single_file};

/// How many results may wait for a segment before them that takes longer.
const WAITING: usize = 1024;

/// Called with the number of bytes that were just read, by any thread.
pub type Progress<'a> = &'a (dyn Fn(u64) + Sync);

/// How much was checked, and how many problems were found.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Counts {
    /// The number of checked partitions.
    pub partitions: u64,
    /// The number of checked segments.
    pub segments: u64,
    /// Sound batches.
    pub batches: u64,
    /// Records, including control records.
    pub records: u64,
    /// Bytes of logs.
    pub bytes: u64,
    /// The number of problems, without notes.
    pub problems: u64,
    /// The number of notes.
    pub notes: u64,
}

impl Counts {
    /// Adds other counts.
    pub fn add(&mut self, other: &Self) {
        self.partitions += other.partitions;
        self.segments += other.segments;
        self.batches += other.batches;
        self.records += other.records;
        self.bytes += other.bytes;
        self.problems += other.problems;
        self.notes += other.notes;
    }

    /// The count for a severity.
    pub(crate) const fn of(&mut self, severity: Severity) -> &mut u64 {
        match severity {
            Severity::Problem => &mut self.problems,
            Severity::Note => &mut self.notes,
        }
    }
}

/// The result for a partition, the top of a data directory, or a single file.
#[derive(Debug, Default)]
pub struct Report {
    /// The problems and notes, sorted by file and position.
    pub problems: Vec<Problem>,
    /// How much was checked.
    pub counts: Counts,
}

impl Report {
    fn of(problems: impl IntoIterator<Item = Problem>) -> Self {
        let (mut found, mut counts) = (ProblemList::default(), Counts::default());
        found.extend(problems);
        Self { problems: found.finish(&mut counts), counts }
    }
}

/// The partitions and files of a source that have to be checked.
pub struct Plan {
    top: Vec<Problem>,
    jobs: Vec<Job>,
    /// Numbers of jobs and their segments. A partition without segments, or of a live cluster, has one item.
    work: Vec<(usize, Option<usize>)>,
}

impl Plan {
    /// Lists a source, and reads its checkpoints. They must be read before the logs: a running broker writes to the log first.
    pub fn new(source: &Catalog) -> Self {
        let tree = source.tree();
        let mut top = tree.notes.clone();
        let mut directories: HashMap<PathBuf, Arc<DataDirectory>> = HashMap::new();
        for path in source.data_directories() {
            let (directory, problems) = DataDirectory::read(path);
            top.extend(problems);
            top.extend(bootstrap(path, source));
            directories.insert(real(path), Arc::new(directory));
        }
        let partitions = sources::partitions(&tree);
        top.extend(topic_ids::check(source, &partitions));
        let mut jobs = Vec::new();
        for partition in partitions {
            let around = sources::data_directory_of(&partition);
            // A partition that was named as SOURCE may lie in a data directory that was not.
            let directory = directories.entry(real(&around)).or_insert_with(|| {
                top.extend(data_directory::unfinished(&around));
                Arc::new(DataDirectory::read(&around).0)
            });
            jobs.push(Job::new(partition, directory.clone(), source.limits()));
        }
        let mut work = Vec::new();
        for (number, job) in jobs.iter().enumerate() {
            // The segments of a live cluster come about while it is read.
            match if job.partition.makes_segments() { 0 } else { job.segments.len() } {
                0 => work.push((number, None)),
                count => work.extend((0..count).map(|segment| (number, Some(segment)))),
            }
        }
        Self { top, jobs, work }
    }

    /// Bytes of logs to read.
    ///
    /// # Errors
    /// If a log can't be opened.
    pub fn bytes(&self) -> Result<u64, LogError> {
        let segments = self.jobs.iter().flat_map(|job| job.segments.iter());
        segments.map(|segment| segment.estimated_len()).sum()
    }

    /// Checks everything with `threads` threads, and calls `emit` with each partition's report in order.
    pub fn run(self, threads: usize, progress: Progress<'_>, emit: &mut (dyn FnMut(Report) + Send)) {
        emit(Report::of(self.top.iter().cloned()));
        let slots: Vec<PendingReports> =
            self.jobs.iter().map(|job| PendingReports::new(job.segments.len())).collect();
        let check =
            |&(job, segment): &(usize, Option<usize>)| self.step(job, segment, slots.get(job)?, progress);
        let crew = Crew { threads, waiting: WAITING };
        let Ok(()) = crew.each(&self.work, check, |report| -> Result<(), Infallible> {
            report.into_iter().for_each(&mut *emit);
            Ok(())
        });
    }

    /// Checks one segment. Returns the partition's report once all of its segments are done.
    fn step(
        &self,
        job: usize,
        segment: Option<usize>,
        slot: &PendingReports,
        progress: Progress<'_>,
    ) -> Option<Report> {
        let job = &self.jobs[job];
        if job.partition.makes_segments() {
            return Some(job.fetch_and_check(progress));
        }
        if let Some(number) = segment {
            let report = segment::check(&job.segments[number], job.context, progress);
            let mut reports = slot.reports.lock();
            reports[number] = report;
            drop(reports);
            if slot.left.fetch_sub(1, Ordering::AcqRel) > 1 {
                return None;
            }
        }
        let reports = std::mem::take(&mut *slot.reports.lock());
        Some(job.conclude(reports))
    }
}

/// Collects the reports of a partition's segments.
struct PendingReports {
    reports: Mutex<Vec<SegmentReport>>,
    left: AtomicUsize,
}

impl PendingReports {
    fn new(segments: usize) -> Self {
        let reports = std::iter::repeat_with(SegmentReport::default).take(segments).collect();
        Self { reports: Mutex::new(reports), left: AtomicUsize::new(segments) }
    }
}

/// Checks the initial metadata of a KRaft cluster.
fn bootstrap(directory: &Path, source: &Catalog) -> Vec<Problem> {
    let path = directory.join(crate::format::names::BOOTSTRAP_CHECKPOINT);
    if path.is_file() { kraft::check(&path, source.limits()) } else { Vec::new() }
}

/// Problems of a partition directory that show without reading its logs. Notes are left out, because a running broker always has some
/// leftovers.
pub fn cheap_checks(partition: &Path) -> Vec<Problem> {
    without_notes(partition::cheap(partition))
}

/// Reports a partition that has no segments, although other files say that it had records.
pub(crate) fn lost_segments(partition: &Partition) -> Option<Problem> {
    partition.segments().ok().filter(|segments| segments.is_empty())?;
    partition::lost_segments(partition)
}

/// Problems of the files at the top of a data directory.
pub fn top_checks(directory: &Path) -> Vec<Problem> {
    without_notes(DataDirectory::read(directory).1)
}

fn without_notes(mut problems: Vec<Problem>) -> Vec<Problem> {
    problems.retain(|problem| problem.kind.severity() == Severity::Problem);
    problems
}
