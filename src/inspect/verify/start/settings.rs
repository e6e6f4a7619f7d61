//! Checks the settings that give a KRaft node its id, its roles and its quorum, and one setting of topics.

use std::collections::BTreeMap;

use crate::inspect::verify::start::finding::{Effect, Prediction};
use crate::inspect::verify::start::identity::own_id;
use crate::inspect::verify::start::node::{Config, Node};
use crate::inspect::verify::start::quorum::Quorum;
use crate::log::source::spec;

const VOTERS: &str = "controller.quorum.voters";
/// The least `segment.bytes` that Kafka 4 accepts.
const MIN_SEGMENT_BYTES: u64 = 1 << 20;

pub(super) fn check(node: &Node<'_>, prediction: &mut Prediction) {
    let config = node.config;
    if !config.is_kraft() {
        return;
    }
    let is_provided = |key: &&str| config.get(key).is_some_and(spec::is_provided);
    if let Some(key) = ["process.roles", "metadata.log.dir"].into_iter().find(is_provided) {
        prediction.doubts_disks = true;
        let cause = format!("{key} comes from a config provider, which only the broker can ask");
        return prediction.unread(&config.path, &cause);
    }
    if let Some(key) = ["node.id", "broker.id", VOTERS].into_iter().find(is_provided) {
        return prediction.unknown(format!(
            "The value of {key}, which comes from a config provider. Only the broker can ask that."
        ));
    }
    check_port_of_voter(config, prediction);
    if let Some(cause) = fault_of_id(config) {
        let id = own_id(node).map_or_else(|| "NUMBER".to_owned(), |id| id.to_string());
        prediction
            .add(&config.path, Effect::Refusal, cause)
            .advise(format!("Set node.id={id}, and no broker.id."));
    } else if let Some((cause, remedy)) = fault_of_roles(config) {
        prediction.add(&config.path, Effect::Refusal, cause).advise(remedy);
    }
}

/// This is only a risk, since a port may be forwarded.
fn check_port_of_voter(config: &Config, prediction: &mut Prediction) -> Option<()> {
    let own =
        config.list(VOTERS).into_iter().find(|voter| id_of(voter) == config.id && config.is_controller)?;
    let port_of = |address: &str| address.rsplit_once(':')?.1.parse::<u16>().ok();
    let listeners = [config.list("listeners"), config.list("advertised.listeners")].concat();
    // A listener without a port has a config provider.
    let ports: Vec<_> = listeners.into_iter().map(port_of).collect::<Option<_>>()?;
    let port = port_of(own).filter(|port| !ports.is_empty() && !ports.contains(port))?;
    let listeners = config.get("listeners")?;
    let cause = format!("{VOTERS} has the port {port} for this node, but its listeners are {listeners}");
    prediction
        .add(&config.path, Effect::Risk, cause)
        .advise("Unless that port is forwarded, nobody reaches this controller, and brokers exit. Use one port in both settings.");
    Some(())
}

/// This is only a risk, since the files don't tell the broker's version.
pub(super) fn check_topics(node: &Node<'_>, quorum: &Quorum, prediction: &mut Prediction) {
    let mut topics = BTreeMap::new();
    for log in node.current_logs() {
        topics.entry(&log.name.topic).or_insert(&log.path);
    }
    for (topic, path) in topics {
        let bytes = quorum.config_of(topic, "segment.bytes").and_then(|bytes| bytes.parse::<u64>().ok());
        if let Some(bytes @ ..MIN_SEGMENT_BYTES) = bytes {
            let cause =
                format!("the topic {topic} has segment.bytes={bytes}, with which Kafka 4.4 doesn't start");
            prediction.add(path, Effect::Risk, cause).advise(format!(
                "Before an upgrade, raise it to {MIN_SEGMENT_BYTES} or more with kafka-configs.sh."
            ));
        }
    }
}

fn id_of(voter: &str) -> Option<i32> {
    voter.split_once('@')?.0.parse().ok()
}

fn fault_of_id(config: &Config) -> Option<String> {
    let Some(id) = config.id_text() else { return Some("node.id is not set".to_owned()) };
    if config.id.is_none() {
        return Some(format!("node.id is {id}, but must be a number of 0 or more"));
    }
    let other = config.get("broker.id").filter(|other| other.parse().ok() != config.id)?;
    Some(format!("node.id is {id}, but broker.id is {other}"))
}

/// Returns a cause and its remedy.
fn fault_of_roles(config: &Config) -> Option<(&'static str, &'static str)> {
    let voters = config.list(VOTERS);
    let is_voter = voters.iter().any(|voter| id_of(voter) == config.id);
    Some(if config.list("process.roles").iter().any(|role| !["broker", "controller"].contains(role)) {
        ("process.roles has an unknown role", "Set it to broker, controller or both.")
    } else if config.get("controller.listener.names").is_none() {
        ("controller.listener.names is not set", "Set it as on the controllers.")
    } else if voters.is_empty() && config.get("controller.quorum.bootstrap.servers").is_none() {
        (
            "neither controller.quorum.voters nor controller.quorum.bootstrap.servers is set",
            "Set the one with which the cluster was formatted.",
        )
    } else if config.is_controller && !voters.is_empty() && !is_voter {
        ("this controller's id is not in controller.quorum.voters", "Correct that list, or process.roles.")
    } else if !config.is_controller && is_voter {
        (
            "this node is not a controller, but its id is in controller.quorum.voters",
            "Correct that list, or process.roles.",
        )
    } else {
        return None;
    })
}
