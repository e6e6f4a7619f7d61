//! Checks one partition: its directory, and what only shows when all segments are seen together.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::client::Cluster;
use crate::format::batch::Limits;
use crate::format::names::{self, FileType, METADATA_TOPIC, METADATA_TOPIC_2_8, PartitionDir};
use crate::inspect::verify::data_directory::{Compaction, DataDirectory};
use crate::inspect::verify::directory::Listing;
use crate::inspect::verify::epochs::{self, EpochRun};
use crate::inspect::verify::index_file::{are_optional, wrong_txn};
use crate::inspect::verify::report::{Counts, ProblemList, Progress, Report};
use crate::inspect::verify::segment::{self, Gap, SegmentContext, SegmentReport};
use crate::inspect::verify::txn_index::OpenTxns;
use crate::inspect::verify::{kraft, live, small};
use crate::log::LogError;
use crate::log::gap::{self, Cause};
use crate::log::partition::{ALL_OFFSETS, Partition};
use crate::log::problem::{Kind, Problem};
use crate::log::segment::Segment;
use crate::log::segment::beside::beside;
use crate::storage::files;
use crate::storage::files::name_of;
use crate::units::{Offset, Position};

/// A partition with more gaps was compacted. A missing segment makes one gap.
const MAX_GAPS: usize = 16;

/// A partition to check.
pub(super) struct Job {
    pub(super) partition: Arc<Partition>,
    pub(super) segments: Arc<[Arc<Segment>]>,
    pub(super) context: SegmentContext,
    data_directory: Arc<DataDirectory>,
    limits: Limits,
    listing: Listing,
    /// Whether the checkpoints apply to this directory. They don't if it is a `-future`, `-delete` or `-stray` one.
    is_current: bool,
    unlisted: Option<Problem>,
}

impl Job {
    /// Lists the partition's files.
    pub(super) fn new(partition: Arc<Partition>, data_directory: Arc<DataDirectory>, limits: Limits) -> Self {
        let directory = partition.origin.directory();
        let listing = directory.map(Listing::of).unwrap_or_default();
        let real = directory.and_then(|path| files::canonical(path).ok());
        let dir = real.and_then(|real| PartitionDir::parse(name_of(&real)));
        let is_current = dir.is_some_and(|dir| dir.kind == names::Kind::Current);
        let (segments, unlisted) =
            match partition.compare_uploads(ALL_OFFSETS).and_then(|_| partition.segments()) {
                Ok(segments) => (segments, None),
                // If a broker has deleted the partition since it was listed, that is no problem.
                Err(LogError::Stale { .. }) => (Arc::from([]), None),
                Err(error) => {
                    let problem = Problem::unreadable(partition.origin.path(), &error);
                    (Arc::from([]), Some(problem))
                }
            };
        let context = SegmentContext {
            is_clean: data_directory.is_clean && is_current,
            has_time_indexes: listing.has_time_indexes,
        };
        Self { partition, segments, context, data_directory, limits, listing, is_current, unlisted }
    }

    /// Checks a partition of a live cluster, each segment as soon as it has arrived.
    pub(super) fn fetch_and_check(
        &self,
        cluster: Option<&Cluster>,
        unchecked: &live::Unchecked,
        progress: Progress<'_>,
    ) -> Report {
        if self.unlisted.is_some() {
            return self.conclude(Vec::new());
        }
        let mut check = live::Check::new(&self.partition, cluster, unchecked, self.limits);
        let (segments, reports) =
            check.fetch(&self.segments, |segment| segment::check(segment, self.context, progress));
        let (partition, data_directory) = (self.partition.clone(), self.data_directory.clone());
        let (segments, listing) = (segments.into(), Listing::default());
        check.complete(
            Self { partition, segments, data_directory, listing, unlisted: None, ..*self }.conclude(reports),
        )
    }

    /// Combines the segments' reports, and adds the checks of the whole partition.
    pub(super) fn conclude(&self, segments: Vec<SegmentReport>) -> Report {
        let mut counts = Counts { partitions: 1, ..Counts::default() };
        let mut found = ProblemList::default();
        if let Some(unlisted) = &self.unlisted {
            found.add(unlisted.clone());
            return Report { problems: found.finish(&mut counts), counts };
        }
        found.extend(self.listing.problems.iter().cloned());
        found.extend(self.partition.notes());
        self.names(&segments, &mut found);
        self.sequence(&segments, &mut found);
        let end = self.log_end(&segments);
        if self.is_current {
            self.ends(&segments, end, &mut found);
        }
        self.small_files(&mut found);
        self.epochs(&segments, end, &mut found);
        let mut open = OpenTxns::default();
        for (segment, report) in self.segments.iter().zip(segments) {
            let SegmentReport { found: own, counts: of, carried, .. } = report;
            counts.add(&of);
            found.merge(own);
            let path = beside(&segment.path, FileType::TxnIndex);
            let len = files::stat(&path).map_or(0, |meta| meta.len());
            let wrong = open.pass(carried);
            if !are_optional(segment) {
                found.extend(wrong.into_iter().map(|wrong| wrong_txn(&path, len, wrong)));
            }
        }
        Report { problems: found.finish(&mut counts), counts }
    }

    /// Reports records that are lost before the first segment, or behind the last one.
    fn ends(&self, segments: &[SegmentReport], end: Offset, found: &mut ProblemList) {
        // The check of a segment reports it if it can't be read.
        let problem = |loss: Result<Option<gap::Gap>, LogError>| Some(loss.ok()??.problem);
        found.extend(problem(self.partition.lost_start()));
        let beyond = self.data_directory.behind(&self.partition.name, end);
        let is_reported = |last: &SegmentReport| !beyond.is_empty() || last.has_lost_end;
        if !segments.last().is_some_and(is_reported) {
            let lost = if segments.is_empty() {
                self.partition.lost_end()
            } else {
                self.partition.lost_end_without_epochs()
            };
            found.extend(problem(lost));
        }
        found.extend(beyond);
    }

    fn log_end(&self, segments: &[SegmentReport]) -> Offset {
        let base = self.segments.last().map_or(Offset(0), |segment| segment.base);
        segments.iter().filter_map(|segment| segment.next).fold(base, Offset::max)
    }

    /// Reports file names with an offset above the segment's first one.
    fn names(&self, segments: &[SegmentReport], found: &mut ProblemList) {
        for (segment, report) in self.segments.iter().zip(segments) {
            let is_too_high = segment.is_renamed();
            if let Some(first) = report.first.filter(|first| is_too_high && *first < segment.base) {
                let cause =
                    format!("the name says that offsets begin at {}, the first is {first}", segment.base);
                found.add(Problem::of_file(&segment.path, Kind::Name, cause).about(first));
            }
        }
    }

    /// Reports missing offsets within segments and between them.
    fn sequence(&self, segments: &[SegmentReport], found: &mut ProblemList) {
        let gaps = self.gaps(segments);
        let compaction = match self.is_current {
            true => self.data_directory.compaction(&self.partition.name),
            false => Compaction::Unknown,
        };
        let is_compacted = gaps.len() > MAX_GAPS || segments.iter().any(|segment| segment.is_compacted);
        let kind = match compaction {
            Compaction::Done => None,
            _ if is_compacted => None,
            Compaction::Never => Some(Kind::Hole),
            Compaction::Unknown => Some(Kind::Gap),
        };
        for (segment, Gap { position, from, to }) in gaps {
            let is_lost = position == Position(0) && self.is_lost(from);
            let Some(kind) = is_lost.then_some(Kind::Hole).or(kind) else { continue };
            let cause = format!("offsets {from} to {} are missing", Offset(to.0 - 1));
            found.add(Problem::of_file(&segment.path, kind, cause).at(position, 0).about(from));
        }
    }

    /// Whether readers take the offsets from `from` to the next segment for lost.
    fn is_lost(&self, from: Offset) -> bool {
        let before = self.segments.get(Partition::floor(&self.segments, from));
        let hole = before.and_then(|before| self.partition.hole_behind(before).ok()?);
        hole.is_some_and(|hole| hole.cause() == Cause::Lost && hole.problem.offset == Some(from))
    }

    fn gaps(&self, segments: &[SegmentReport]) -> Vec<(&Segment, Gap)> {
        let mut gaps = Vec::new();
        // The next offset is unknown after damage.
        let mut next: Option<Offset> = None;
        for (segment, report) in self.segments.iter().zip(segments) {
            // An empty segment begins where the previous one ended.
            let first = report.first.unwrap_or_else(|| segment.base.max(segment.min_offset()));
            if let Some(from) = next.filter(|next| first > *next && !report.begins_damaged) {
                gaps.push((&**segment, Gap { position: Position(0), from, to: first }));
            }
            gaps.extend(report.gaps.iter().map(|gap| (&**segment, *gap)));
            next = if report.ends_damaged { None } else { report.next.or(Some(first)) };
        }
        gaps
    }

    /// Checks the small files beside the segments.
    fn small_files(&self, found: &mut ProblemList) {
        for (path, name) in &self.listing.small {
            if *name != names::LEADER_EPOCHS {
                found.extend(small::by_name(path, name));
            }
        }
        let has_id = self.listing.small.iter().any(|(_, name)| *name == names::PARTITION_METADATA);
        if self.is_current && !has_id && self.data_directory.needs_topic_id(&self.partition.name) {
            let path = self.partition.origin.path().join(names::PARTITION_METADATA);
            let cause = "there is no such file, so a broker doesn't know the partition's topic id";
            if self.partition.origin.directory().is_some() {
                found.add(Problem::of_file(&path, Kind::Missing, cause));
            }
        }
        for path in &self.listing.snapshots {
            found.extend(small::by_name(path, ""));
        }
        let snapshots = &self.listing.kraft_snapshots;
        snapshots.iter().for_each(|path| found.extend(kraft::check(path, self.limits)));
        let is_metadata = [METADATA_TOPIC, METADATA_TOPIC_2_8].contains(&self.partition.name.topic.as_str());
        if let (Some(directory), true) = (self.partition.origin.directory(), is_metadata && self.is_current) {
            let start = self.partition.log_start().unwrap_or(Offset(0));
            found.extend(kraft::missing_beginning(directory, start, snapshots));
        }
    }

    /// Checks leader epochs of batches, and their checkpoint.
    fn epochs(&self, segments: &[SegmentReport], end: Offset, found: &mut ProblemList) {
        let runs: Vec<(&Path, EpochRun)> = self
            .segments
            .iter()
            .zip(segments)
            .flat_map(|(segment, report)| {
                // The next upload to a tiered store replaces the batches that overlap it.
                let shown = report.epochs.iter().filter(|run| run.first < segment.next_segment_offset());
                shown.map(|run| (segment.path.as_path(), *run))
            })
            .collect();
        let plain: Vec<EpochRun> = runs.iter().map(|(_, run)| *run).collect();
        let wrong = epochs::going_back(&plain);
        for (number, cause) in &wrong {
            let (path, run) = &runs[*number];
            let problem = Problem::of_file(path, Kind::Epochs, cause.clone());
            found.add(problem.at(run.position, run.len).about(run.first));
        }
        let Some((path, _)) = self.listing.small.iter().find(|(_, name)| *name == names::LEADER_EPOCHS)
        else {
            return;
        };
        let trusted =
            plain.iter().enumerate().filter(|(number, _)| !wrong.iter().any(|(bad, _)| bad == number));
        match small::read(path) {
            Ok(Some(bytes)) => self.epoch_checkpoint(path, &bytes, trusted.map(|(_, run)| run), end, found),
            Ok(None) => {}
            Err(problem) => found.add(problem),
        }
    }

    fn epoch_checkpoint<'a>(
        &self,
        path: &Path,
        bytes: &[u8],
        mut runs: impl Iterator<Item = &'a EpochRun>,
        end: Offset,
        found: &mut ProblemList,
    ) {
        let (entries, problems) = small::leader_epochs(path, bytes);
        found.extend(problems);
        // A broker empties the checkpoint of a deleted partition.
        let Some(entries) = entries.filter(|_| self.is_current) else { return };
        if entries.is_empty() {
            // Batches below the log start need no entry.
            let start = self.partition.log_start().unwrap_or(Offset(0));
            if let Some(run) = runs.find(|run| run.last >= start).filter(|_| self.context.is_clean) {
                let cause = format!(
                    "there are no entries, but batches from offset {} on have epoch {}",
                    run.first, run.epoch.0
                );
                found.add(Problem::of_file(path, Kind::Epochs, cause).about(run.first));
            }
            return;
        }
        let is_clean = self.context.is_clean;
        if let Some((number, last)) =
            (0..).zip(&entries).last().filter(|(_, last)| is_clean && last.start_offset > end)
        {
            let cause = format!(
                "epoch {} starts at offset {}, but the log ends at {end}",
                last.epoch.0, last.start_offset
            );
            found.add(small::epoch_entry(path, bytes, &entries, number, cause));
        }
        for run in runs {
            match epochs::contradiction(&entries, run) {
                Some((Some(number), cause)) => {
                    found.add(small::epoch_entry(path, bytes, &entries, number, cause));
                }
                // The last entries may be missing after a crash.
                Some((None, cause)) if is_clean => {
                    found.add(small::epoch_entry(path, bytes, &entries, entries.len() - 1, cause));
                }
                _ => {}
            }
        }
    }
}

/// Checks file names, small files and the newest producer snapshot. This is cheap enough to repeat for each reader of `problems`.
pub(super) fn cheap(directory: &Path) -> Vec<Problem> {
    let listing = Listing::of(directory);
    let mut problems = listing.problems;
    for (path, name) in &listing.small {
        problems.extend(small::by_name(path, name));
    }
    let newest: Option<&PathBuf> = listing.snapshots.last();
    problems.extend(newest.into_iter().flat_map(|path| small::by_name(path, "")));
    problems
}
