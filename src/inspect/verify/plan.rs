//! Lists the checks of a source, and runs them on several threads.

use std::collections::HashMap;
use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;

use crate::archive::backup::check::{self, Wanted};
use crate::archive::backup::names::RunNumber;
use crate::archive::backup::opening::OpenRun;
use crate::catalog::Catalog;
use crate::client::Cluster;
use crate::format::names::PartitionDir;
use crate::inspect::verify::data_directory::{self, DataDirectory};
use crate::inspect::verify::live::Unchecked;
use crate::inspect::verify::partition::Job;
use crate::inspect::verify::report::{Progress, Report};
use crate::inspect::verify::segment::{self, SegmentReport};
use crate::inspect::verify::{kraft, sources, topic_ids};
use crate::log::LogError;
use crate::log::partition::Places;
use crate::log::problem::{Kind, Problem};
use crate::storage::files;
use crate::storage::files::real;
use crate::threads::progress::{Step, Total, count_batches};
use crate::threads::side_by_side::Crew;

/// How many results may wait for a segment before them that takes longer.
const WAITING: usize = 1024;

/// The partitions and files of a source that have to be checked.
pub struct Plan {
    top: Vec<Problem>,
    jobs: Vec<Job>,
    /// Numbers of jobs and their segments. A partition without segments, or of a live cluster, has one item.
    work: Vec<(usize, Option<usize>)>,
    /// Each with the runs whose files are compared with their checksums.
    backups: Vec<(Arc<OpenRun>, Vec<RunNumber>)>,
    cluster: Option<Cluster>,
    unchecked: Unchecked,
}

impl Plan {
    /// Lists a source, and reads its checkpoints. They must be read before the logs: a running broker writes to the log first.
    pub fn new(source: &Catalog) -> Self {
        Self::of_partitions(source, &|_| true)
    }

    /// Like [`Self::new`], for some partitions. A problem that belongs to no partition is still reported.
    pub(crate) fn of_partitions(source: &Catalog, is_wanted: Wanted<'_>) -> Self {
        let tree = source.tree();
        let mut top = tree.notes.clone();
        let mut directories: HashMap<PathBuf, Arc<DataDirectory>> = HashMap::new();
        for path in source.data_directories() {
            let (directory, problems) = DataDirectory::read(path);
            top.extend(problems);
            top.extend(directory.lost_partitions(&tree));
            top.extend(directory.lost_copies(&tree));
            top.extend(bootstrap(path, source));
            directories.insert(real(path), Arc::new(directory));
        }
        let mut partitions = sources::partitions(&tree);
        partitions.retain(|partition| is_wanted(&partition.name));
        top.extend(topic_ids::check(source, &partitions));
        top.extend(partitions.iter().flat_map(|partition| partition.noted_gaps()).map(|gap| gap.problem));
        for abandoned in source.abandoned() {
            top.push(Problem::of_file(
                abandoned.copies[0].origin.path(),
                Kind::Leftover,
                abandoned.to_string(),
            ));
        }
        top.dedup();
        top.retain(|problem| {
            let name = problem.file.file_name().and_then(|name| PartitionDir::parse(name.to_str()?));
            let is_root = source.data_directories().any(|directory| directory == problem.file);
            is_root || name.is_none_or(|name| is_wanted(&name.partition))
        });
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
            match if job.partition.is_live() { 0 } else { job.segments.len() } {
                0 => work.push((number, None)),
                count => work.extend((0..count).map(|segment| (number, Some(segment)))),
            }
        }
        let cluster = source.brokers().cloned();
        Self {
            top,
            jobs,
            work,
            backups: source
                .archives
                .backups
                .iter()
                .map(|run| (run.clone(), run.runs.numbers().collect()))
                .collect(),
            cluster,
            unchecked: Unchecked::default(),
        }
    }

    /// Obeys `last_runs` and `runs_since`. Returns a sentence for each backup whose other runs are left out.
    pub(crate) fn limit_runs(&mut self) -> Result<Vec<String>, LogError> {
        let mut limits = Vec::new();
        for (run, numbers) in &mut self.backups {
            let all = std::mem::replace(numbers, run.scope.select(&run.runs, run.stamp.number)?);
            if let Some((first, last)) = numbers.first().zip(numbers.last()).filter(|_| *numbers != all) {
                let root = run.runs.store.root.display();
                limits.push(format!("{root}: only the files of the runs {first} to {last} are checked"));
            }
        }
        Ok(limits)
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
        self.run_for(&|_| true, threads, progress, emit);
    }

    /// Like [`Self::run`]. Of a backup's segments, it compares only those of the wanted partitions with their checksums.
    pub(crate) fn run_for(
        self,
        is_wanted: Wanted<'_>,
        threads: usize,
        progress: Progress<'_>,
        emit: &mut (dyn FnMut(Report) + Send),
    ) {
        for (run, numbers) in &self.backups {
            check::check(&run.runs, numbers, is_wanted)
                .into_iter()
                .for_each(|problem| emit(Report::of([problem])));
        }
        emit(Report::of(self.top.iter().cloned()));
        let _step = Step::begin("verifying", self.total());
        let progress = &|bytes| {
            count_batches(bytes, 0);
            progress(bytes);
        };
        let slots: Vec<PendingReports> =
            self.jobs.iter().map(|job| PendingReports::new(job.segments.len())).collect();
        let check =
            |&(job, segment): &(usize, Option<usize>)| self.step(job, segment, slots.get(job)?, progress);
        let crew = Crew { threads, waiting: WAITING };
        let Ok(()) = crew.each(&self.work, check, |report| -> Result<(), Infallible> {
            report.into_iter().for_each(&mut *emit);
            Ok(())
        });
        if let Some(job) = self.jobs.iter().find(|job| job.partition.is_live()) {
            emit(self.unchecked.into_report(job.partition.source_name()));
        }
    }

    /// The size of a live cluster's logs is only known in offsets.
    fn total(&self) -> Total {
        if !self.jobs.iter().any(|job| job.partition.is_live()) {
            return Total::ScannedBytes(self.bytes().unwrap_or(0));
        }
        let places = self.jobs.iter().flat_map(|job| Places::new(&job.partition, &job.segments));
        Total::ScannedOffsets(places.map(|places| places.count()).fold(0, u64::saturating_add))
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
        if job.partition.is_live() {
            return Some(job.fetch_and_check(self.cluster.as_ref(), &self.unchecked, progress));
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
    if files::is_file(&path) { kraft::check(&path, source.limits()) } else { Vec::new() }
}
