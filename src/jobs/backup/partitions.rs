//! Prepares the partitions of a run, and adds them to it after they are read.

use std::collections::BTreeMap;

use super::draft::DraftRun;
use super::facts::Keys;
use super::lane::{Attempt, Lane, Precedence, Renewal, Shortfall, Step};
use super::leftovers::Leftovers;
use super::rounds::Watching;
use super::shrunk_logs::ShrunkLog;
use super::{compaction, streams};
use crate::archive::backup::names::link_of;
use crate::archive::backup::topics::{Log, Succession};
use crate::client::Cluster;
use crate::jobs::observer::path_of;
use crate::jobs::selection::some_of;
use crate::log::gap::Deletions;
use crate::opened::topic_gaps;

/// A segment has no offset index, so a look-up may read all of it.
const SEGMENT_BYTES: u64 = 16 << 20;
/// The recent markers that all partitions keep for the cut together, and the bounds for one. Each takes 56 bytes.
const MARKERS: usize = 500_000;
const MIN_MARKERS: usize = 120;
const MAX_MARKERS: usize = 4000;

impl<'a> DraftRun<'a> {
    /// Returns the partitions that lack records of the previous run.
    pub(super) fn take_partitions(
        &mut self,
        topics: &[String],
        watch: Watching<'a>,
        leftovers: &Leftovers,
    ) -> anyhow::Result<Vec<ShrunkLog>> {
        let mut lanes = self.lanes(topics)?;
        compaction::find_outdated(self, &mut lanes);
        self.read_in_rounds(topics, &mut lanes, watch, leftovers)?;
        self.report_renewals(&lanes);
        let mut all_deleted = Vec::new();
        let mut all_holes = Deletions::default();
        let mut shrunk = Vec::new();
        for mut lane in lanes {
            let saved = lane.saved.clone();
            let Shortfall { deleted, holes, losses } = lane.conclude();
            shrunk.extend(saved.and_then(|saved| ShrunkLog::of(&lane, saved)));
            all_deleted.extend(deleted.map(|offsets| (lane.name().clone(), offsets)));
            let has_new_loss = !losses.is_empty() || !holes.is_empty();
            if let Some(known) = lane.attempt.log.losses.first().filter(|_| !has_new_loss) {
                self.observer.warn(format!("{} still lacks records: {}", path_of(lane.name()), known.cause));
            }
            holes.into_iter().for_each(|offsets| all_holes.add(lane.name(), offsets));
            self.losses.extend(losses);
            self.faults.extend_from_slice(&lane.attempt.log.faults);
            let id = lane.id();
            lane.attempt.segments.drain(..).for_each(|segment| self.new_segments.add(&id, segment));
            let topic = self.topics.current.entry(lane.name().topic.clone()).or_default();
            topic.logs.insert(lane.name().partition, lane.attempt.log);
        }
        self.judge_deleted(all_deleted, all_holes);
        self.qualify_verdict(topics);
        Ok(shrunk)
    }

    pub(super) fn lanes(&mut self, topics: &[String]) -> anyhow::Result<Vec<Lane>> {
        let tree = self.opened.list();
        let cluster = Vec::from_iter(self.opened.source.cluster_ids()).concat();
        let metadata = self.opened.source.brokers().map(Cluster::last_metadata);
        let count: usize = topics.iter().map(|name| tree.numbered(name).count()).sum();
        let max_markers = (MARKERS / count.max(1)).clamp(MIN_MARKERS, MAX_MARKERS);
        let mut lanes = Vec::new();
        for name in topics {
            let gaps = [tree.mixed_topics(name), topic_gaps::absent_partitions(self.opened, &tree, name)];
            self.faults.extend(gaps.iter().flatten().map(ToString::to_string));
            let topic = self.topics.current.entry(name.clone()).or_default();
            let link = link_of(&format!("{cluster} {}", topic.id.as_deref().unwrap_or_default()));
            let segment_bytes = self.opened.options.chosen_for(name).segment_bytes.unwrap_or(SEGMENT_BYTES);
            for view in self.opened.views_in(&tree, name)? {
                let own = &view.partition.name;
                // Without an id, a topic that is created again can't be told by its epochs.
                let leader = metadata
                    .as_ref()
                    .filter(|_| topic.id.is_some())
                    .and_then(|all| all.partition(own)?.leader_epoch);
                let saved = topic.logs.remove(&own.partition);
                let empty = Log {
                    since_run: self.number,
                    link,
                    leader_epoch: leader.map(|epoch| epoch.0),
                    succession: saved.as_ref().map(|_| Succession::Same),
                    clean_run: topic.may_be_compacted().then_some(self.number),
                    ..Log::default()
                };
                let lost_files = saved.as_ref().filter(|saved| saved.lacks_files).map(|_| Renewal::LostFiles);
                lanes.push(Lane {
                    first_unsaved: saved.as_ref().map(|saved| saved.end),
                    saved,
                    attempt: Attempt::of(empty.clone()),
                    empty,
                    segment_bytes,
                    cleaner: self.cleaners.get(name).copied().unwrap_or_default(),
                    keys: if topic.is_compacted() { Keys::Checked } else { Keys::Ignored },
                    precedence: Precedence::of(name, topic),
                    max_markers,
                    is_purged: streams::is_repartition_topic(name),
                    renewal: self.anew.then_some(Renewal::Requested).or(lost_files),
                    step: Step::GoOn,
                    view,
                });
            }
            for (partition, log) in &mut topic.logs {
                log.faults = vec![format!("{name}/{partition}: the source no longer holds this partition")];
                log.readable_run.get_or_insert(self.number - 1);
                self.faults.extend_from_slice(&log.faults);
            }
        }
        Ok(lanes)
    }

    fn report_renewals(&self, lanes: &[Lane]) {
        let mut by_reason: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for lane in lanes.iter().filter(|lane| lane.saved.is_some() && lane.step == Step::Done) {
            let reason = match lane.renewal {
                None | Some(Renewal::Requested) => continue,
                Some(Renewal::LostFiles) => "because the backup has lost segments",
                Some(Renewal::Outdated) => {
                    "so that records removed by compaction are deleted together with the older runs"
                }
                Some(Renewal::Overtaken) => "because compaction has removed records that no run has seen",
            };
            by_reason.entry(reason).or_default().push(path_of(lane.name()));
        }
        for (reason, names) in by_reason {
            let names: Vec<_> = names.iter().map(String::as_str).collect();
            self.observer.warn(format!("{}: fetched again in full, {reason}", some_of(&names)));
        }
    }
}
