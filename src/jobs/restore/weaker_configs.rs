//! Names the topics that will protect their records less than the source did, whatever the reason is.

use super::configs::{MAX_MESSAGE_BYTES, TIMESTAMP_TYPE, Target};
use super::plan::{Restore, TopicPlan};
use crate::client::Config;
use crate::jobs::cleanup::Cleanup;
use crate::jobs::selection::some_of;
use crate::log::notes::{MIN_INSYNC_REPLICAS, UNCLEAN_ELECTION};
use crate::opened::options::topic_configs::{RETENTION_BYTES, RETENTION_MS};

/// The settings for which a lower value is weaker.
const MINIMUMS: [&str; 4] =
    ["delete.retention.ms", "min.compaction.lag.ms", MAX_MESSAGE_BYTES, MIN_INSYNC_REPLICAS];

impl Restore<'_> {
    /// Returns the step that refers to the warnings.
    pub(super) fn warn_of_weaker_configs(&self, topics: &[TopicPlan]) -> Option<String> {
        for (is_new, effect) in [
            (true, "a new topic gets no retention and no compaction"),
            (false, "an existing topic keeps its configuration"),
        ] {
            let unknown = topics.iter().filter(|topic| topic.description.configs.is_none());
            let alike = unknown.filter(|topic| topic.target.present_partitions.is_none() == is_new);
            let names = Vec::from_iter(alike.map(|topic| topic.name.as_str()));
            if !names.is_empty() {
                self.observer.warn(format!(
                    "the source doesn't know the configuration of {}; unless -o sets it, {effect}",
                    names.join(", ")
                ));
            }
        }
        let mut weaker = Vec::new();
        for topic in topics.iter().filter(|topic| !topic.is_refused) {
            let losses = [of_replicas(topic), of_cleanup(topic), of_minimums(topic)].concat();
            losses.iter().for_each(|loss| self.observer.warn(format!("{} {loss}", topic.name)));
            weaker.extend(
                (!losses.is_empty() || topic.description.configs.is_none()).then_some(topic.name.as_str()),
            );
        }
        (!weaker.is_empty())
            .then(|| format!("Review the settings that the warnings report for {}", some_of(&weaker)))
    }
}

/// Names the settings that a broker applies in another way than planned. A service may ignore one, or tell its defaults only for a
/// topic that exists.
pub(super) fn unplanned(target: &Target, topic: &str, reported: &[Config]) -> Vec<String> {
    let warning = |Config { name, value, .. }: &Config| {
        let value = value.as_deref()?;
        let planned = target.while_loading(name);
        let is_surprise = match name.as_str() {
            RETENTION_MS | RETENTION_BYTES => value != "-1" && planned != Some(value),
            TIMESTAMP_TYPE => value == "LogAppendTime" && planned != Some(value),
            name => {
                (MINIMUMS.contains(&name) || name == UNCLEAN_ELECTION)
                    && planned.is_some_and(|planned| planned != value)
            }
        };
        is_surprise.then(|| {
            format!(
                "{topic} has {name}={value}, which the destination had not reported when the plan was made"
            )
        })
    };
    reported.iter().filter_map(warning).collect()
}

fn of_replicas(topic: &TopicPlan) -> Vec<String> {
    let fewer = topic
        .description
        .replicas
        .zip(topic.target.replicas)
        .filter(|(old, new)| *old > new.unsigned_abs().into());
    let mut losses = Vec::from_iter(fewer.map(|(old, new)| format!("had {old} replicas, and gets {new}")));
    if topic.source_config(UNCLEAN_ELECTION) == Some("false")
        && topic.target.get(UNCLEAN_ELECTION) == Some("true")
    {
        losses.push(format!("gets {UNCLEAN_ELECTION}=true, so an election may lose records"));
    }
    losses
}

fn of_cleanup(topic: &TopicPlan) -> Vec<String> {
    let Some(old) = Cleanup::of(&topic.description) else { return Vec::new() };
    let new = topic.target.cleanup();
    let mut losses = Vec::new();
    match (old.compacts, new.compacts) {
        (true, false) => {
            losses.push("was compacted, and gets a cleanup.policy without compaction".to_owned());
        }
        (false, true) => losses.push(
            "gets a cleanup.policy with compaction, which removes the older records of each key".to_owned(),
        ),
        _ => {}
    }
    for (name, old, new) in [
        (RETENTION_MS, old.retention_ms, new.retention_ms),
        (RETENTION_BYTES, old.retention_bytes, new.retention_bytes),
    ] {
        if let Some(new) = new.filter(|new| old.is_none_or(|old| old > *new)) {
            let old = old.map_or_else(|| "no such limit".to_owned(), |old| old.to_string());
            losses.push(format!("gets {name}={new}, and the source had {old}"));
        }
    }
    losses
}

fn of_minimums(topic: &TopicPlan) -> Vec<String> {
    let loss = |name: &str| {
        let old: u64 = topic.source_config(name)?.trim().parse().ok()?;
        let new: u64 = topic.target.get(name)?.trim().parse().ok()?;
        (new < old).then(|| format!("gets {name}={new}, and the source had {old}"))
    };
    MINIMUMS.into_iter().filter_map(loss).collect()
}

#[cfg(test)]
mod tests {
    use super::super::configs::owned;
    use super::*;
    use crate::client::ConfigSource;

    #[test]
    fn an_ignored_setting_and_an_untold_retention_are_named() {
        let target = Target { configs: owned([(MIN_INSYNC_REPLICAS, "2")]), ..Target::default() };
        for (name, value, count) in [
            (MIN_INSYNC_REPLICAS, "2", 0),
            (MIN_INSYNC_REPLICAS, "1", 1),
            (RETENTION_MS, "-1", 0),
            (RETENTION_MS, "9", 1),
            (TIMESTAMP_TYPE, "CreateTime", 0),
            (TIMESTAMP_TYPE, "LogAppendTime", 1),
        ] {
            let config = Config {
                name: name.to_owned(),
                value: Some(value.to_owned()),
                source: ConfigSource::Default,
            };
            assert_eq!(unplanned(&target, "t", &[config]).len(), count, "{name}={value}");
        }
    }
}
