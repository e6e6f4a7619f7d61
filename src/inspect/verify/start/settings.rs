//! Checks the settings that give a KRaft node its id, its roles and its quorum.

use crate::inspect::verify::start::finding::{Effect, Prediction};
use crate::inspect::verify::start::identity::own_id;
use crate::inspect::verify::start::node::{Config, Node};

const VOTERS: &str = "controller.quorum.voters";

pub(super) fn check(node: &Node<'_>, prediction: &mut Prediction) {
    let config = node.config;
    if !config.is_kraft() {
        return;
    }
    // A config provider fills in such a value.
    let is_provided = |key: &&str| config.get(key).is_some_and(|value| value.contains("${"));
    if let Some(key) = ["node.id", "broker.id", "process.roles", VOTERS].into_iter().find(is_provided) {
        return prediction.unknown(format!("The value of {key}, which comes from a config provider."));
    }
    if let Some(cause) = fault_of_id(config) {
        let id = own_id(node).map_or_else(|| "NUMBER".to_owned(), |id| id.to_string());
        prediction
            .add(&config.path, Effect::Refusal, cause)
            .advise(format!("Set node.id={id}, and no broker.id."));
    } else if let Some((cause, remedy)) = fault_of_roles(config) {
        prediction.add(&config.path, Effect::Refusal, cause).advise(remedy);
    }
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
    let is_voter =
        voters.iter().any(|voter| voter.split_once('@').and_then(|(id, _)| id.parse().ok()) == config.id);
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
