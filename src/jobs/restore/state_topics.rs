//! Names the topics of a schema registry and of Kafka Connect that would stay uncompacted because the source lacks their settings.
//!
//! These programs refuse such a topic. Their users choose the names, so the first key counts too.

use super::findings::Scans;
use super::plan::{Restore, TopicPlan};

const REGISTRY: &str = "a schema registry";
const CONNECT: &str = "Kafka Connect";
/// The beginnings of keys in Connect's topics for configurations and statuses.
const CONNECT_KEYS: [&str; 5] =
    ["session-key", "connector-", "status-connector-", "status-task-", "status-topic-"];

impl Restore<'_> {
    pub(super) fn warn_of_uncompacted(&self, topics: &[TopicPlan], scans: &[Scans]) {
        for (topic, scans) in topics.iter().zip(scans) {
            if topic.is_refused || topic.description.configs.is_some() || topic.target.cleanup().compacts {
                continue;
            }
            let by_key = || scans.values().find_map(|scan| owner_of_key(scan.first_key.as_ref()?));
            if let Some(owner) = self.owner_of_name(&topic.source.topic).or_else(by_key) {
                let name = &topic.name;
                self.observer.warn(format!(
                    "{name} seems to hold the state of {owner}, which may refuse to start unless the topic is compacted. \
                     Set that policy later, or restore with -o {name}:cleanup.policy=compact"
                ));
            }
        }
    }

    fn owner_of_name(&self, name: &str) -> Option<&'static str> {
        if name == self.source.options.schemas_topic {
            return Some(REGISTRY);
        }
        let has = |wanted: &[&str]| name.split(['-', '_', '.']).any(|word| wanted.contains(&word));
        let is_state = has(&["offset", "offsets", "config", "configs", "status", "statuses"]);
        (is_state && has(&["connect", "mm2"])).then_some(CONNECT)
    }
}

fn owner_of_key(key: &str) -> Option<&'static str> {
    let json: serde_json::Value = serde_json::from_str(key).unwrap_or_default();
    if json["keytype"].is_string() && json["magic"].is_number() {
        return Some(REGISTRY);
    }
    // The key of an offset has the connector's name, and a partition of its source.
    let is_offset = json[0].is_string() && json[1].is_object();
    (is_offset || CONNECT_KEYS.iter().any(|start| key.starts_with(start))).then_some(CONNECT)
}
