//! Lifts those settings during the load that would refuse or change a topic's records. Most topics need none.

use anyhow::{bail, ensure};

use super::configs::{
    AFTER_LIMIT, BEFORE_LIMIT, Configs, DAY_MS, DIFFERENCE_LIMIT, KEEPING, MAX_MESSAGE_BYTES, TIMESTAMP_TYPE,
    joined, listed, owned,
};
use super::findings::Scans;
use super::plan::{Restore, TopicPlan};
use crate::opened::options::topic_configs::CLEANUP_POLICY;
use crate::write::append::config::LogConfig;
use crate::write::append::now;

const NO_LIMIT: &str = "9223372036854775807";
/// A topic with one of these values may be in the middle of a load. The last is that of the first release with `restore`.
const LIFTED: [(&str, &str); 5] = [
    (TIMESTAMP_TYPE, "CreateTime"),
    (BEFORE_LIMIT, NO_LIMIT),
    (AFTER_LIMIT, NO_LIMIT),
    (DIFFERENCE_LIMIT, NO_LIMIT),
    (MAX_MESSAGE_BYTES, "1073741824"),
];
/// A broker's clock may be so far behind.
const CLOCK_MARGIN_MS: i64 = 5 * 60 * 1000;

impl Restore<'_> {
    pub(super) fn loosen(&self, topic: &mut TopicPlan, scans: &Scans) -> anyhow::Result<()> {
        if scans.values().all(|scan| scan.records() == 0) {
            return Ok(());
        }
        self.admit_sizes(topic, scans)?;
        self.admit_keyless(topic, scans)?;
        self.admit_timestamps(topic, scans)
    }

    fn admit_sizes(&self, topic: &mut TopicPlan, scans: &Scans) -> anyhow::Result<()> {
        let largest = scans.iter().filter_map(|(partition, scan)| Some((scan.largest?, partition))).max();
        let Some(((bytes, offset), partition)) = largest else { return Ok(()) };
        let need = format!("the record at offset {offset} of partition {partition} needs {bytes} bytes");
        ensure!(
            bytes <= self.request_room(topic),
            "{need}, which is more than the client's max.request.size"
        );
        for (name, default) in
            [(MAX_MESSAGE_BYTES, LogConfig::KAFKAS.max_message_bytes), ("segment.bytes", usize::MAX)]
        {
            if topic.target.limit(name).unwrap_or(default as u64) < bytes as u64 {
                self.lift(topic, &need, &[owned([(name, bytes.to_string().as_str())])], &topic.exclusion())?;
            }
        }
        let target = &mut topic.target;
        if target.is_size_refused {
            target.configs.extend(target.loading.remove_entry(MAX_MESSAGE_BYTES));
        }
        Ok(())
    }

    /// Returns the largest batch that the user's own limit for requests allows.
    pub(super) fn request_room(&self, topic: &TopicPlan) -> usize {
        let cluster = &self.remote.cluster;
        cluster.settings().max_request_bytes.map_or(usize::MAX, |_| cluster.max_batch_bytes(&topic.name))
    }

    fn admit_keyless(&self, topic: &mut TopicPlan, scans: &Scans) -> anyhow::Result<()> {
        let keyless = scans.iter().find_map(|(partition, scan)| Some((partition, scan.keyless?)));
        let Some((partition, offset)) = keyless.filter(|_| topic.target.cleanup().compacts) else {
            return Ok(());
        };
        let need = format!("the record at offset {offset} of partition {partition} has no key");
        self.observer.warn(format!("{}: {need}, so compaction will remove it", topic.name));
        self.suspend_compaction(topic, &need)
    }

    pub(super) fn suspend_compaction(&self, topic: &mut TopicPlan, need: &str) -> anyhow::Result<()> {
        if !topic.target.cleanup().compacts {
            return Ok(());
        }
        let mut ways = vec![owned(KEEPING)];
        if topic.target.get(CLEANUP_POLICY).is_some_and(|policy| policy.contains("delete")) {
            ways.push(owned([(CLEANUP_POLICY, "delete")]));
        }
        self.lift(topic, need, &ways, &topic.exclusion())
    }

    fn admit_timestamps(&self, topic: &mut TopicPlan, scans: &Scans) -> anyhow::Result<()> {
        if topic.target.while_loading(TIMESTAMP_TYPE) == Some("LogAppendTime") {
            let name = &topic.name;
            if self.destination.omits(name, TIMESTAMP_TYPE) {
                self.observer.warn(format!(
                    "{name} has {TIMESTAMP_TYPE}=LogAppendTime, so the records lose their timestamps"
                ));
                return Ok(());
            }
            let remedy = format!("-o {name}:omit_config={TIMESTAMP_TYPE} takes the destination's default");
            self.lift(
                topic,
                "the records must keep their timestamps",
                &[owned([(TIMESTAMP_TYPE, "CreateTime")])],
                &remedy,
            )?;
        }
        // The records go on aging during the load.
        let age = scans
            .values()
            .filter_map(|scan| scan.oldest)
            .min()
            .map(|oldest| (now().0 + DAY_MS as i64).saturating_sub(oldest.0));
        let lead = scans
            .values()
            .filter_map(|scan| scan.newest)
            .max()
            .map(|newest| newest.0.saturating_sub(now().0 - CLOCK_MARGIN_MS));
        for (name, needed) in [(BEFORE_LIMIT, age), (AFTER_LIMIT, lead), (DIFFERENCE_LIMIT, age.max(lead))] {
            let needed = needed.unwrap_or(0).max(0).unsigned_abs();
            if topic.target.limit(name).is_some_and(|limit| limit < needed) {
                let ways = [NO_LIMIT, &needed.to_string()].map(|value| owned([(name, value)]));
                self.lift(
                    topic,
                    &format!("some timestamps are outside the limit of {name}"),
                    &ways,
                    &topic.exclusion(),
                )?;
            }
        }
        Ok(())
    }

    /// Takes the first of the `ways` that the destination accepts.
    fn lift(&self, topic: &mut TopicPlan, need: &str, ways: &[Configs], remedy: &str) -> anyhow::Result<()> {
        let mut cause = String::new();
        for way in ways {
            let (omitted, mut way): (Configs, Configs) =
                way.clone().into_iter().partition(|(name, _)| self.destination.omits(&topic.name, name));
            if omitted
                .iter()
                .any(|(name, value)| topic.target.while_loading(name).is_some_and(|own| own != value))
            {
                cause = format!("omit_config forbids {}", listed(&omitted));
                continue;
            }
            let Some(error) = self.objection(topic, &joined(&topic.target.for_loading(), &way))? else {
                topic.target.loading.append(&mut way);
                return Ok(());
            };
            cause = format!("the destination refuses {}: {error}", listed(&way));
        }
        bail!("{need}, and {cause}; {remedy}")
    }

    /// Tells the values that an interrupted attempt has set for its load from the topic's real ones.
    pub(super) fn recognise_temporary_configs(&self, topic: &mut TopicPlan) {
        let saved = topic.progress.saved.as_ref().and_then(|state| state.restore.as_ref());
        let mut loading = match saved.and_then(|saved| saved.sequel.as_ref()) {
            Some(sequel) => sequel.loading.clone(),
            None if self.request.resume => self.probable_temporary_configs(topic),
            None => return,
        };
        let omits = |name: &str| self.destination.omits(&topic.name, name);
        // A topic that keeps the policy `delete` must not get the limits that have never applied.
        let stays = |name: &str| omits(name) || omits(CLEANUP_POLICY) && name.starts_with("retention.");
        loading.retain(|name, value| topic.target.present.get(name) == Some(value) && !stays(name));
        for (name, value) in &loading {
            let of_source = topic.source_config(name).map(str::to_owned);
            let real = match saved {
                Some(saved) => saved.configs.get(name).cloned(),
                // The default is hidden, and might delete the records.
                None => of_source.clone().or_else(|| name.starts_with("retention.").then(|| value.clone())),
            };
            topic.target.configs.remove(name);
            topic.target.configs.extend(real.map(|real| (name.clone(), real)));
            // The first attempt has left a value out only if the default was right.
            topic.target.defaults.insert(name.clone(), of_source.unwrap_or_else(|| value.clone()));
        }
        topic.target.loading = loading;
    }

    /// Without a saved state, only the values themselves tell.
    fn probable_temporary_configs(&self, topic: &TopicPlan) -> Configs {
        let mut keeping = owned(KEEPING);
        keeping.retain(|name, _| !self.destination.omits(&topic.name, name));
        if !keeping.is_empty()
            && keeping.iter().all(|(name, value)| topic.target.present.get(name) == Some(value))
        {
            return joined(&keeping, &owned(LIFTED));
        }
        owned(
            LIFTED
                .into_iter()
                .filter(|(name, value)| topic.source_config(name).is_some_and(|own| own != *value)),
        )
    }
}
