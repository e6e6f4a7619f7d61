//! Plans `--keep-offsets`: so many fillers come before the records that each partition ends where it did in the source.
//!
//! Gaps within a log are not filled, since consumers would see those fillers. So a record's offset is the old one or higher.

use anyhow::{Context as _, ensure};

use super::fillers::{Fillers, are_fillers};
use super::findings::Scans;
use super::offsets::Loaded;
use super::plan::{CREW, Candidate, Filling, Remarks, Restore, TopicPlan};
use crate::format::batch::Codec;
use crate::jobs::backup::streams::is_repartition_topic;
use crate::jobs::cleanup::Cleanup;
use crate::jobs::selection::some_of;
use crate::units::{Offset, TopicPartition};

const MAX_LAG: &str = "max.compaction.lag.ms";
const DIRTY_RATIO: &str = "min.cleanable.dirty.ratio";
const REMEDY: &str = "without --keep-offsets, --offsets-file FILE maps the old offsets to new ones";

impl Restore<'_> {
    /// Checks the requests that filling needs, and finds the fillers of an earlier attempt. These count as deleted from now on.
    pub(super) fn find_fillers(
        &self,
        mut topics: Vec<Candidate>,
        remarks: &mut Remarks,
    ) -> anyhow::Result<Vec<Candidate>> {
        if !self.request.keeps_offsets {
            return Ok(topics);
        }
        let cluster = &self.remote.cluster;
        if let Err(error) = cluster.check_deleting() {
            remarks
                .obstacles
                .push(format!("--keep-offsets needs the request DeleteRecords: {error}; {REMEDY}"));
        }
        if !cluster.settings().is_idempotent {
            remarks.obstacles.push(
                "--keep-offsets needs enable.idempotence, since a duplicated filler record can't be undone"
                    .to_owned(),
            );
        }
        let mut doubtful = Vec::new();
        for (index, topic) in topics.iter().enumerate().filter(|_| self.request.resume) {
            let is_loaded = |id| {
                topic
                    .progress
                    .saved
                    .iter()
                    .filter_map(|saved| saved.partitions.get(id))
                    .any(|place| place.records > 0)
            };
            let own =
                topic.progress.present.iter().filter(|(id, offsets)| !offsets.is_empty() && !is_loaded(*id));
            let name = |partition| TopicPartition { topic: topic.name.clone(), partition };
            doubtful.extend(own.map(|(id, offsets)| (index, name(*id), offsets.clone())));
        }
        CREW.each(
            &doubtful,
            |(index, name, offsets)| {
                (are_fillers(cluster, name, offsets.clone()), *index, name.partition, offsets.end)
            },
            |(are_fillers, index, partition, end)| {
                let topic = &mut topics[index];
                if are_fillers? {
                    topic.progress.present.insert(partition, end..end);
                    topic.progress.filled.insert(partition, end);
                }
                anyhow::Ok(())
            },
        )?;
        Ok(topics)
    }

    pub(super) fn plan_fillers(&self, topic: &mut TopicPlan, scans: &Scans) -> anyhow::Result<()> {
        if !self.request.keeps_offsets {
            return Ok(());
        }
        let TopicPlan { progress, extent, filling, .. } = topic;
        for (partition, scan) in scans {
            let old_end = extent.ranges[partition].end;
            let needed = Offset(old_end.0.saturating_sub_unsigned(scan.records()));
            let present = progress.present.get(partition).cloned().unwrap_or_default();
            let place = progress.state.partitions.entry(*partition).or_default();
            if place.records == 0 && place.end < needed.0 {
                filling.count += needed.0.abs_diff(place.end);
                filling.starts.insert(*partition, needed);
                place.start = needed.0;
                place.end = needed.0;
            } else if progress.state.restore.is_none() {
                // Without a saved state, the deleted fillers were counted as records.
                place.start = place.start.max(present.start.0);
                place.records = place.end.abs_diff(place.start);
            }
            ensure!(
                place.end == needed.0,
                "partition {partition} would have to continue at offset {needed} to end at {old_end}, but it \
                 is at {}, and fillers can only come before the first record. Delete the topic in the \
                 destination, and repeat the restore; or {REMEDY}",
                place.end
            );
            if place.first < place.start && place.records + scan.records() > 0 {
                filling.exact_from.insert(*partition, scan.gapless_before(old_end));
            }
        }
        topic.filling.expects_gaps = expects_gaps(topic, scans);
        self.make_fillers(topic)
            .with_context(|| format!("--keep-offsets can't write its filler records ({REMEDY})"))
    }

    /// Names the effects of `--keep-offsets` that would only show after this attempt.
    pub(super) fn warn_of_fillers(&self, topics: &[TopicPlan]) {
        if let Some(names) = with_later_gaps(topics) {
            self.observer.warn(format!(
                "with --keep-offsets, a later --resume is refused if transactions, compaction or purging leave gaps in the new \
                 offsets of {names}. Unless this is the last attempt, leave these topics out with --exclude until the last one"
            ));
        }
        for TopicPlan { name, .. } in topics.iter().filter(|topic| delays_compaction(topic)) {
            self.observer.warn(format!(
                "{name}: after fillers, the cleaner ignores {MAX_LAG} for the first segment, so old values stay until a second \
                 one is closed; -o {name}:{DIRTY_RATIO}=0.4 avoids that"
            ));
        }
    }

    fn make_fillers(&self, topic: &mut TopicPlan) -> anyhow::Result<()> {
        if topic.filling.starts.is_empty() {
            return Ok(());
        }
        self.suspend_compaction(topic, "a compacted topic can't delete fillers")?;
        let configs = self.loading_configs(topic);
        let config = configs.log_config();
        // A broker would compress any other codec than the topic's again.
        let codec = if configs.keeps_codec() { Codec::Zstd } else { config.compression.codec };
        let max_bytes = config.max_batch_bytes().min(self.remote.cluster.max_batch_bytes(&topic.name));
        let Filling { count, bytes, fillers, .. } = &mut topic.filling;
        let fillers = fillers.insert(Fillers::new(*count, codec, max_bytes)?);
        *bytes = count.div_ceil(fillers.per_batch()).saturating_mul(fillers.batch_bytes());
        Ok(())
    }
}

/// Names the topics that a later attempt may be unable to continue.
pub(super) fn with_later_gaps(topics: &[TopicPlan]) -> Option<String> {
    let affected = topics.iter().filter(|topic| topic.filling.expects_gaps);
    let names = Vec::from_iter(affected.map(|topic| topic.source.topic.as_str()));
    (!names.is_empty()).then(|| some_of(&names))
}

fn expects_gaps(topic: &TopicPlan, scans: &Scans) -> bool {
    let may_grow = !topic.source.planned_ends.is_empty();
    let skips_offsets = !topic.filling.exact_from.is_empty()
        || topic.extent.awaits_transaction
        || scans.values().any(|scan| scan.has_transactions)
        || Cleanup::of(&topic.description).is_some_and(|cleanup| cleanup.compacts)
        || is_repartition_topic(&topic.source.topic);
    may_grow && skips_offsets && scans.values().any(|scan| scan.records() > 0)
}

/// Kafka takes a segment's age from its first batch, and a filler has no timestamp. It also counts the segment with the log start
/// as both clean and dirty, which gives a ratio of 0.5.
fn delays_compaction(TopicPlan { target, filling, .. }: &TopicPlan) -> bool {
    let has_deadline = target.get(MAX_LAG).is_some_and(|ms| ms.parse() != Ok(i64::MAX));
    let ratio = target.get(DIRTY_RATIO).and_then(|ratio| ratio.parse::<f64>().ok());
    filling.fillers.is_some()
        && target.cleanup().compacts
        && has_deadline
        && ratio.is_none_or(|ratio| ratio >= 0.5)
}

impl Loaded<'_> {
    /// Returns a fault if a partition has not reached its old end, as when a running source has removed records since the plan.
    pub(super) fn check_ends(&self) -> Option<String> {
        let new_end = |partition| self.state.partitions.get(partition).map(|place| Offset(place.end));
        let (partition, old) =
            self.plan.extent.ranges.iter().find(|(partition, old)| new_end(*partition) != Some(old.end))?;
        Some(format!(
            "the old offsets of {}/{partition}: it doesn't end at {}, so a stored offset may skip records. --offsets-file has the true map",
            self.plan.name, old.end
        ))
    }
}
