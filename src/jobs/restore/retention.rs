//! Finds the records that the destination's retention will delete at once. It goes by their timestamps, not by their arrival.
//!
//! Kafka deletes whole segments, so a topic usually has records beyond its limit. Such records don't stop a restore.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use anyhow::bail;

use super::configs::{Configs, DAY_MS, joined, owned};
use super::findings::{Age, Scan, Scans};
use super::offsets::Loaded;
use super::plan::{Restore, TopicPlan};
use crate::client::{At, ClientError};
use crate::jobs::cleanup::Cleanup;
use crate::jobs::observer::counted;
use crate::jobs::selection::some_of;
use crate::opened::options::topic_configs::{RETENTION_BYTES, RETENTION_MS};
use crate::reader::plan::count;
use crate::units::{Offset, PartitionId};
use crate::write::append::now;

/// The longest retentions that services allow.
const LIMITS_IN_DAYS: [u64; 8] = [36_500, 3650, 365, 90, 30, 14, 7, 1];

/// The records of a partition that one limit deletes.
struct Expiry {
    /// The number of records that had expired in the source too.
    overdue: u64,
    /// The number of records that expire only in the destination, and their offsets.
    records: u64,
    offsets: Range<Offset>,
}

impl Restore<'_> {
    pub(super) fn check_retention(&self, topic: &mut TopicPlan, scans: &Scans) -> anyhow::Result<()> {
        let Cleanup { retention_ms, retention_bytes, .. } = topic.target.cleanup();
        let old_bytes = self.source_cleanup(topic).retention_bytes;
        if let Some(limit) = retention_ms {
            let all =
                scans.iter().map(|(id, scan)| (*id, by_time(scan, topic.extent.ranges[id].start))).collect();
            self.judge(topic, (RETENTION_MS, limit), &all, scans)?;
        }
        if let Some(limit) = retention_bytes {
            let scanned =
                |id| if topic.is_judged_anew() { topic.extent.ranges[&id].clone() } else { topic.rest(id) };
            let all = scans
                .iter()
                .map(|(id, scan)| (*id, by_size(scan, &scanned(*id), old_bytes, limit)))
                .collect();
            self.judge(topic, (RETENTION_BYTES, limit), &all, scans)?;
        }
        Ok(())
    }

    /// Returns the cleanup that the source's records were under. A history or a copy has them in order to outlive it.
    pub(super) fn source_cleanup(&self, topic: &TopicPlan) -> Cleanup {
        let tree = self.source.source.tree();
        let is_copy = tree
            .numbered(&topic.source.topic)
            .next()
            .and_then(|first| first.noted(|note| Some(!note.copies.is_empty())));
        let is_archive =
            is_copy == Some(true) || self.source.source.backup().is_some_and(|run| run.is_history());
        let cleanup = Cleanup::of(&topic.description).filter(|_| !is_archive).unwrap_or_default();
        // A guess must not excuse a deletion.
        Cleanup { retention_ms: cleanup.retention_ms.filter(|_| !cleanup.is_time_assumed), ..cleanup }
    }

    fn judge(
        &self,
        topic: &mut TopicPlan,
        (config, limit): (&str, u64),
        all: &BTreeMap<PartitionId, Expiry>,
        scans: &Scans,
    ) -> anyhow::Result<()> {
        topic.extent.overdue = topic.extent.overdue.max(all.values().map(|expiry| expiry.overdue).sum());
        let expired: u64 = all.values().map(|expiry| expiry.records).sum();
        topic.extent.expiring = topic.extent.expiring.max(topic.extent.overdue + expired);
        if expired == 0 {
            return Ok(());
        }
        let name = &topic.name;
        let unscanned = if topic.is_judged_anew() { 0 } else { topic.progress.state.records() };
        let total = scans.values().map(Scan::records).sum::<u64>() + unscanned;
        let about = if config == RETENTION_BYTES { "about " } else { "" };
        let mut fact =
            format!("{config}={limit} would delete {about}{expired} of {} at once", counted(total, "record"));
        let groups = Vec::from_iter(unserved_groups(topic, all));
        if !groups.is_empty() {
            fact += &format!(", before these groups have read them: {}", some_of(&groups));
        }
        if self.request.allows_expired_in(name) || groups.is_empty() && expired <= total / 4 {
            self.observer.warn(format!("{name}: {fact}. These expired records stay in the source"));
            return Ok(());
        }
        let keeping = self
            .keeping_value(topic, config, scans)?
            .map(|value| format!("-o {name}:{config}={value} keeps them, and "));
        bail!("{fact}; {}--allow-expired={name} accepts their loss", keeping.unwrap_or_default())
    }

    /// Records go on aging during a long load.
    pub(super) fn warn_of_later_expiry(&self, loaded: &[Loaded<'_>]) {
        let mut owners = Vec::new();
        let mut names = Vec::new();
        for (index, Loaded { plan, state, .. }) in loaded.iter().enumerate() {
            for (partition, place) in &state.partitions {
                let planned = plan
                    .progress
                    .present
                    .get(partition)
                    .map_or(place.start, |offsets| offsets.start.0.max(place.start));
                owners.push((index, Offset(planned)));
                names.push(plan.in_destination(*partition));
            }
        }
        let mut deleted = vec![0; loaded.len()];
        for ((index, planned), start) in
            owners.into_iter().zip(self.remote.cluster.offsets(&names, At::Start))
        {
            deleted[index] += start.ok().flatten().map_or(0, |(start, _)| count(&(planned..start)));
        }
        for (topic, deleted) in
            loaded.iter().zip(deleted).filter(|(topic, deleted)| *deleted > topic.plan.extent.expiring)
        {
            let records = counted(deleted, "record");
            self.observer.warn(format!(
                "{}: retention has deleted {records} during the restore, which is more than planned",
                topic.plan.name
            ));
        }
    }

    /// Returns a value of the limit that keeps all records, if the destination accepts one.
    fn keeping_value(
        &self,
        topic: &TopicPlan,
        config: &str,
        scans: &Scans,
    ) -> Result<Option<String>, ClientError> {
        if self.destination.omits(&topic.name, config) {
            return Ok(None);
        }
        if config == RETENTION_BYTES {
            let objection =
                self.objection(topic, &joined(&topic.target.configs, &owned([(config, "-1")])))?;
            return Ok(objection.is_none().then(|| "-1".to_owned()));
        }
        let age = scans
            .values()
            .filter_map(|scan| scan.oldest)
            .min()
            .map_or(0, |oldest| now().0.abs_diff(oldest.0));
        let longest = self.longest_retention(topic, &topic.target.configs)?;
        Ok(longest.filter(|value| value.parse::<u64>().ok().is_none_or(|ms| ms > age.saturating_add(DAY_MS))))
    }

    /// Returns the highest of the usual values of `retention.ms` that the destination accepts beside `configs`.
    pub(super) fn longest_retention(
        &self,
        topic: &TopicPlan,
        configs: &Configs,
    ) -> Result<Option<String>, ClientError> {
        for value in
            ["-1".to_owned()].into_iter().chain(LIMITS_IN_DAYS.map(|days| (days * DAY_MS).to_string()))
        {
            if self.objection(topic, &joined(configs, &owned([(RETENTION_MS, value.as_str())])))?.is_none() {
                return Ok(Some(value));
            }
        }
        Ok(None)
    }
}

impl TopicPlan {
    /// Whether the records of earlier attempts come under another cleanup, and so have to be counted again.
    pub(super) fn is_judged_anew(&self) -> bool {
        let Self { target, progress, .. } = self;
        let present = Cleanup::new(|name| {
            target.present.get(name).or_else(|| target.defaults.get(name)).map(String::as_str)
        });
        progress.has_records() && progress.state.records() > 0 && present != target.cleanup()
    }
}

fn by_time(scan: &Scan, start: Offset) -> Expiry {
    let mut overdue = scan.of_age(Age::Overdue);
    let mut expired = scan.of_age(Age::Expired);
    if let Some(first) = [&mut overdue, &mut expired].into_iter().find(|count| count.records > 0) {
        first.records += scan.of_age(Age::Undated).records;
    }
    Expiry {
        overdue: overdue.records,
        records: expired.records,
        offsets: start.max(overdue.end)..expired.end,
    }
}

/// Takes all records to be of one size.
fn by_size(scan: &Scan, offsets: &Range<Offset>, old_limit: Option<u64>, limit: u64) -> Expiry {
    let share_beyond = |bytes: u64, limit: u64| bytes.saturating_sub(limit) as f64 / bytes.max(1) as f64;
    let deleted = share_beyond(scan.new_bytes, limit);
    let overdue = old_limit.map_or(0.0, |limit| share_beyond(scan.old_bytes, limit)).min(deleted);
    let records = |share: f64| (scan.records() as f64 * share) as u64;
    let offset = |share: f64| offsets.start.plus((count(offsets) as f64 * share) as i64);
    Expiry {
        overdue: records(overdue),
        records: records(deleted) - records(overdue),
        offsets: offset(overdue)..offset(deleted),
    }
}

/// A group with an older commit had not kept up with the source's retention either.
fn unserved_groups<'a>(topic: &'a TopicPlan, all: &BTreeMap<PartitionId, Expiry>) -> BTreeSet<&'a str> {
    let mut groups = BTreeSet::new();
    for (group, commits) in &topic.commits {
        let is_unserved = commits
            .iter()
            .any(|(id, commit)| all.get(id).is_some_and(|expiry| expiry.offsets.contains(&commit.offset)));
        groups.extend(is_unserved.then_some(group.as_str()));
    }
    groups
}
