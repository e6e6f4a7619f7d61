//! The cut of dead brokers' disks. Their logs end in any order, so a marker may be newer than all records of its coordinator.
//!
//! Only transactions from shortly before the first disk's end on are checked. A record's own timestamp may be anything, so the
//! topics with transactions are read whole for their markers.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use anyhow::{anyhow, ensure};

use super::evidence::{Doubt, Evidence, MAX_SKEW_MS};
use super::lookback::Lookback;
use super::reading::{self, Reading};
use super::rules::{Cut, Groups};
use super::trail::{Earlier, Positions};
use crate::archive::backup::manifest::Verdict;
use crate::archive::backup::topics::{Commit, CommitChanges};
use crate::catalog::coordinators::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use crate::format::names::INTERNAL_TOPICS;
use crate::jobs::backup::streams::{is_owner, is_repartition_topic, own_commit};
use crate::jobs::commits;
use crate::log::LogError;
use crate::log::partition::Partition;
use crate::opened::source::Opened;
use crate::opened::topic_gaps;
use crate::reader::piece::NO_END;
use crate::reader::plan::Plan;
use crate::units::{Offset, Timestamp};
use crate::view::records::snapshot::Snapshot;

/// A disk may lack what was written so long before its end: a follower lags, and the page cache is lost with the power.
const UNSAFE_MS: i64 = 3 * 60 * 1000;

/// The conditions of a verdict that disks can't prove.
pub(super) const ASSUMPTION: &str = "the brokers' clocks ran steadily within 30 s of each other, and no replica lagged by more than 2 minutes";

/// Whether a source is made of data directories that no broker uses.
pub(super) fn are_dead(opened: &Opened) -> bool {
    let tree = opened.source.tree();
    opened.source.has_local_files()
        && opened.source.backup().is_none()
        && !tree.topics.values().flatten().any(|one| one.is_in_use())
}

/// Makes committed readers of these topics obey their cut. Returns the changes of the groups' offsets, by topic.
pub(crate) fn apply(opened: &Opened, topics: &[&str]) -> anyhow::Result<BTreeMap<String, CommitChanges>> {
    ensure!(are_dead(opened), "--cut needs the disks of stopped brokers. A backup has its own cut");
    ensure!(
        !topics.iter().any(|topic| INTERNAL_TOPICS.contains(topic)),
        "--cut doesn't apply to Kafka's internal topics"
    );
    let Cut { mut firsts, commits, .. } = find(opened, topics, &|_| true)
        .map_err(|doubt| anyhow!("--cut: no consistent cut was found: {doubt}"))?;
    for topic in topics {
        for view in opened.views_of(topic)? {
            view.set_cut(firsts.remove(&view.partition.name).unwrap_or_default());
        }
    }
    Ok(commits)
}

/// Returns the verdict on the topics and their groups without a cut.
pub(super) fn verdict(opened: &Opened, topics: &[&str], has_transactions: &dyn Fn(&str) -> bool) -> Verdict {
    match find(opened, topics, has_transactions) {
        Ok(cut) if cut.hidden.is_empty() && cut.commits.is_empty() => Verdict::consistent(Some(ASSUMPTION)),
        Ok(_) => Verdict::unknown(
            "the disks have only parts of the last transactions. --cut leaves these out, with all that depends on them",
        ),
        Err(doubt) => Verdict::unknown(doubt.to_string()),
    }
}

fn find(opened: &Opened, topics: &[&str], has_transactions: &dyn Fn(&str) -> bool) -> Result<Cut, Doubt> {
    let disks = Disks::open(opened, topics)?;
    let groups = commits::read(opened);
    if let Some(fault) = groups.faults.first() {
        return Err(Doubt::Unreadable(fault.clone()));
    }
    let groups = groups.by_topic.iter().map(|(topic, commits)| (topic.as_str(), commits)).collect();
    let logs = disks.read_logs(has_transactions)?;
    let read = |margin, lookback: &Lookback| disks.read_internal_topics(&logs, margin, lookback);
    let cut = reading::until_cut(opened, &disks.journals, &groups, read, |_, _| true)?;
    for plan in &disks.logs {
        if is_cleaned_for_hidden(plan, &logs, &cut)? || lacks_input(plan, &groups, &cut) {
            return Err(Doubt::Removed(plan.snapshot.partition.name.clone()));
        }
    }
    Ok(cut)
}

/// Whether the cleaner may have dropped a value for one that is left out. It goes only by sealed segments.
fn is_cleaned_for_hidden(
    Plan { snapshot, offsets, .. }: &Plan,
    logs: &Evidence<'_>,
    cut: &Cut,
) -> Result<bool, LogError> {
    let name = &snapshot.partition.name;
    let active = snapshot.segments()?.last().map_or(offsets.end, |last| last.base);
    Ok(logs.trails[name].is_cleaned && cut.hidden.get(name).is_some_and(|first| *first < active))
}

/// Whether a group would have to read deleted records again.
fn lacks_input(plan: &Plan, groups: &Groups<'_>, cut: &Cut) -> bool {
    let name = &plan.snapshot.partition.name;
    let is_deleted =
        |commit: Option<&Commit>| commit.map_or(Offset(0), |commit| commit.offset) < plan.offsets.start;
    let changes = cut.commits.get(&name.topic).into_iter().flat_map(BTreeMap::values);
    // Kafka Streams may have purged its input after a commit that its coordinator's disk lacks.
    let has_owner =
        || groups.values().flat_map(|commits| commits.keys()).any(|group| is_owner(group, &name.topic));
    let own = groups.get(name.topic.as_str()).and_then(|commits| own_commit(name, commits));
    let is_purged_later = is_repartition_topic(&name.topic)
        && is_deleted(own.as_ref().map(|(_, commit)| commit))
        && has_owner();
    is_purged_later
        || changes.filter_map(|own| own.get(&name.partition)).any(|commit| is_deleted(commit.as_ref()))
}

struct Disks<'a> {
    opened: &'a Opened,
    horizon: Timestamp,
    settled: Positions,
    journals: Vec<Plan>,
    commit_logs: Vec<Plan>,
    logs: Vec<Plan>,
}

impl<'a> Disks<'a> {
    fn open(opened: &'a Opened, topics: &[&str]) -> Result<Self, Doubt> {
        let journals = reading::plans(opened, &[TRANSACTIONS_TOPIC])?;
        if journals.is_empty() {
            return Err(Doubt::Unreadable(format!("the source has no {TRANSACTIONS_TOPIC}")));
        }
        let tree = opened.source.tree();
        if let Some(gap) = topics
            .iter()
            .chain(&[TRANSACTIONS_TOPIC])
            .find_map(|topic| topic_gaps::absent_partitions(opened, &tree, topic))
        {
            return Err(Doubt::Unreadable(gap.to_string()));
        }
        let commit_logs = reading::plans(opened, &[OFFSETS_TOPIC])?;
        let logs = reading::plans(opened, topics)?;
        let horizon =
            Timestamp(first_end(opened, journals.iter().chain(&commit_logs).chain(&logs)).0 - UNSAFE_MS);
        let settled = journals
            .iter()
            .map(|plan| Ok((plan.snapshot.partition.name.partition, offset_at(plan, horizon)?)));
        let settled = Positions::new(settled.collect::<Result<_, Doubt>>()?);
        Ok(Self { opened, horizon, settled, journals, commit_logs, logs })
    }

    /// Returns a time that lies before the horizon by all clocks.
    const fn long_ago(&self) -> Timestamp {
        Timestamp(self.horizon.0 - 2 * MAX_SKEW_MS)
    }

    /// Records before a log's start are read too, since Kafka Streams purges recent markers long before their segment is deleted.
    fn read_logs(&self, has_transactions: &dyn Fn(&str) -> bool) -> Result<Evidence<'static>, Doubt> {
        let mut reading = Reading::new(Evidence::default());
        reading.long_ago = Some((self.long_ago(), self.settled.clone()));
        for plan in &self.logs {
            let topic = &plan.snapshot.partition.name.topic;
            let Range { start, end } = plan.offsets;
            let trail = if has_transactions(topic) || is_repartition_topic(topic) {
                let snapshot = Snapshot::new(Arc::new(plan.snapshot.with_deleted_records()));
                let offsets = snapshot.start()?..end;
                let stored = Plan::of(snapshot, offsets, end);
                reading.add_trail(&stored, stored.offsets.clone(), Earlier::Finished)
            } else {
                let unread = reading.add_trail(plan, start..start, Earlier::Finished);
                unread.add(start..end, None, None);
                unread
            };
            trail.add_anchor_at(Offset(0), &self.settled);
        }
        reading.run(self.opened)
    }

    fn read_internal_topics<'b>(
        &self,
        logs: &'b Evidence<'_>,
        margin: i64,
        lookback: &Lookback,
    ) -> Result<Evidence<'b>, Doubt> {
        let trails =
            logs.trails.iter().map(|(name, trail)| (name.clone(), Cow::Borrowed(&**trail))).collect();
        let mut reading =
            Reading::new(Evidence { trails, horizon: Some(self.horizon), ..Evidence::default() });
        reading.long_ago = Some((self.long_ago(), self.settled.clone()));
        for plan in &self.journals {
            let partition = plan.snapshot.partition.name.partition;
            let recent = offset_at(plan, self.long_ago())?;
            let needed = lookback.first_prepare(partition).unwrap_or(recent);
            reading.add_journal(plan, needed.plus(-margin)..plan.offsets.end, self.settled[&partition]);
        }
        for plan in &self.commit_logs {
            let recent = offset_at(plan, self.long_ago())?;
            let trail =
                reading.add_commit_log(plan, recent.plus(-margin)..plan.offsets.end, NO_END, Earlier::Unread);
            trail.add_anchor_at(Offset(0), &self.settled);
        }
        let evidence = reading.run(self.opened)?;
        for (plan, journal) in self.journals.iter().zip(evidence.journals.values()) {
            if journal.offsets.start > offset_at(plan, self.long_ago())? {
                return Err(Doubt::Overtaken);
            }
        }
        Ok(evidence)
    }
}

impl From<LogError> for Doubt {
    fn from(error: LogError) -> Self {
        Self::Unreadable(error.to_string())
    }
}

fn offset_at(plan: &Plan, time: Timestamp) -> Result<Offset, LogError> {
    Ok(plan.snapshot.first_at(time.max(Timestamp(0)))?.unwrap_or(plan.offsets.end))
}

/// Returns a time at which the data directories of all these logs were still written to.
fn first_end<'a>(opened: &Opened, plans: impl Iterator<Item = &'a Plan>) -> Timestamp {
    let mut ends: BTreeMap<_, _> = plans
        .map(|plan| (plan.snapshot.partition.origin.path().parent().map(ToOwned::to_owned), Timestamp(0)))
        .collect();
    for partition in opened.source.tree().topics.values().flatten() {
        if let Some(end) = ends.get_mut(&partition.origin.path().parent().map(ToOwned::to_owned)) {
            *end = last_time_of_broker(partition).map_or(*end, |time| time.max(*end));
        }
    }
    ends.into_values().min().unwrap_or(Timestamp(0))
}

fn last_time_of_broker(partition: &Partition) -> Option<Timestamp> {
    let header = partition.find(partition.log_end().ok()?.plus(-1)).ok()??.header;
    (header.is_control || INTERNAL_TOPICS.contains(&partition.name.topic.as_str()))
        .then_some(header.max_timestamp)
}
