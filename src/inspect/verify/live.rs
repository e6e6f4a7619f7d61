//! Fetches a partition of a live cluster for its check, and says where consumers can go on behind damage.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::catalog::past_damage::first_served;
use crate::client::Cluster;
use crate::format::batch::Limits;
use crate::format::uuid::Uuid;
use crate::inspect::verify::report::Report;
use crate::inspect::verify::segment::SegmentReport;
use crate::log::LogError;
use crate::log::gap::Deletions;
use crate::log::partition::Partition;
use crate::log::problem::{Kind, Problem, Severity};
use crate::log::segment::Segment;
use crate::threads::progress;
use crate::units::Offset;

/// So many damaged places of a partition get advice. Each costs some round trips.
const MAX_ADVISED: usize = 16;

/// The records that the cluster has deleted before their turn, in all partitions.
#[derive(Default)]
pub(super) struct Unchecked {
    offsets: Mutex<Deletions>,
    topics: Mutex<BTreeSet<String>>,
}

impl Unchecked {
    /// Returns one note for retention, and one for each topic that is gone.
    pub(super) fn into_report(self, cluster: &Path) -> Report {
        let of_retention = self.offsets.into_inner().message("checked");
        let of_topics = self.topics.into_inner().into_iter().map(|topic| {
            format!("the topic {topic} was deleted or hidden during the check, so some of it is not checked")
        });
        let causes = of_retention.into_iter().chain(of_topics);
        Report::of(causes.map(|cause| Problem::of_file(cluster, Kind::Unread, cause)))
    }
}

/// The check of one partition.
pub(super) struct Check<'a> {
    partition: &'a Partition,
    cluster: Option<&'a Cluster>,
    unchecked: &'a Unchecked,
    limits: Limits,
    /// The end of the log when the check began.
    end: Option<Offset>,
    /// The first offset of the damage with which the last fetched segment ends.
    last_damage: Option<Offset>,
    failed_fetches: Vec<Problem>,
}

impl<'a> Check<'a> {
    pub(super) const fn new(
        partition: &'a Partition,
        cluster: Option<&'a Cluster>,
        unchecked: &'a Unchecked,
        limits: Limits,
    ) -> Self {
        Self {
            partition,
            cluster,
            unchecked,
            limits,
            end: None,
            last_damage: None,
            failed_fetches: Vec::new(),
        }
    }

    /// Checks each segment as soon as it has arrived. Continues behind records that retention deletes meanwhile, and behind
    /// those that the broker can't send.
    pub(super) fn fetch(
        &mut self,
        listed: &Arc<[Arc<Segment>]>,
        check: impl Fn(&Arc<Segment>) -> SegmentReport,
    ) -> (Vec<Arc<Segment>>, Vec<SegmentReport>) {
        let (mut segments, mut reports) = (Vec::new(), Vec::new());
        let mut next = listed.first().map_or(Offset(0), |first| first.base);
        loop {
            let mut check_rest = || {
                let end = *self.end.get_or_insert(self.partition.log_end_of(listed)?);
                for segment in self.partition.segments_in(listed.clone(), next.min(end)..end)? {
                    let segment = segment?;
                    let segment_end = segment.next_segment_offset();
                    let report = check(&segment);
                    if report.is_gone && self.partition.log_start()? > next {
                        return Err(segment.stale());
                    }
                    next = segment_end;
                    self.last_damage = report.ends_damaged.then(|| report.next.unwrap_or(segment.base));
                    progress::count_batches(0, next.min(end).0.abs_diff(segment.base.0));
                    reports.push(report);
                    segments.push(segment);
                }
                Ok(())
            };
            let Some(later) = check_rest().err().and_then(|error| self.behind_failure(next, &error)) else {
                return (segments, reports);
            };
            next = later;
            // The skipped offsets are no gap in the log.
            if let Some(last) = reports.last_mut() {
                last.ends_damaged = true;
            }
        }
    }

    /// Notes why the fetch at `offset` has failed. Returns the offset to continue at.
    fn behind_failure(&mut self, offset: Offset, error: &LogError) -> Option<Offset> {
        if matches!(error, LogError::Stale { .. }) {
            let start = self.partition.renew_end().and_then(|()| self.partition.log_start());
            if let Some(start) = start.ok().filter(|start| *start > offset) {
                let end = self.end.map_or(start, |end| end.min(start));
                self.unchecked.offsets.lock().add(&self.partition.name, offset..end);
                self.last_damage = None;
                return Some(start);
            }
            if self.is_topic_gone() {
                self.unchecked.topics.lock().insert(self.partition.name.topic.clone());
                return None;
            }
        }
        let damage = self.last_damage.take().unwrap_or(offset);
        let later = self.behind_damage(damage).filter(|later| *later > offset);
        let problem = Problem::unreadable(self.partition.origin.path(), error);
        self.failed_fetches.push(Problem { offset: later.map(|_| offset), ..problem });
        later
    }

    /// Whether the cluster no longer lists the topic, or has another one of its name.
    fn is_topic_gone(&self) -> bool {
        let Some(Ok(metadata)) = self.cluster.map(Cluster::metadata) else { return false };
        let own_id = self.partition.id.map(|id| Uuid(id.0));
        metadata
            .topic(&self.partition.name.topic)
            .is_none_or(|topic| topic.error.is_none() && topic.id != own_id)
    }

    fn behind_damage(&self, offset: Offset) -> Option<Offset> {
        first_served(self.cluster?, &self.partition.name, offset..self.end?, self.limits)
    }

    /// Adds the failed fetches to the report, and advice to the first problem of each damaged place.
    pub(super) fn complete(mut self, mut report: Report) -> Report {
        let failures = Report::of(std::mem::take(&mut self.failed_fetches));
        report.counts.add(&failures.counts);
        report.problems.extend(failures.problems);
        let name = &self.partition.name;
        let mut advised: Vec<Range<Offset>> = Vec::new();
        for problem in report.problems.iter_mut().filter(|one| one.kind.severity() == Severity::Problem) {
            let is_new = |offset: &Offset| !advised.iter().any(|place| place.contains(offset));
            let Some(offset) = problem.offset.filter(is_new).filter(|_| advised.len() < MAX_ADVISED) else {
                continue;
            };
            let later = self.behind_damage(offset);
            advised.push(offset..later.unwrap_or(offset));
            if let Some(later) = later {
                let _ = write!(
                    problem.cause,
                    "; consumers can continue at offset {later}, though the broker's files may have valid records \
                     before it. If no other replica is intact, move each group that is stuck here: topicfs groups \
                     SOURCE GROUP --topic {}/{} --to {later}",
                    name.topic, name.partition
                );
            }
        }
        report
    }
}
