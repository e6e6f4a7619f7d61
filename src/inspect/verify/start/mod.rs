//! Predicts what a broker does at its next start, from its `server.properties` and its directories.
//!
//! | module | content | Kafka's counterpart |
//! |---|---|---|
//! | `node` | the configuration and the listed directories | |
//! | `evidence` | the problems that the check of all files has found | |
//! | `finding` | a cause with its effect and its remedy | |
//! | `settings` | the id, the roles and the quorum in the configuration | `KafkaConfig` |
//! | `identity` | the ids in each `meta.properties` | `MetaPropertiesEnsemble` |
//! | `layout` | the names at the top of the directories | `LogManager` |
//! | `logs`, `segments` | checkpoints and the small files of partitions; their segments | `LogLoader` |
//! | `quorum` | the metadata that survives the start | the log of KRaft |
//! | `replicas` | the partitions on the disks against that metadata | the search for stray replicas |
//! | `missing` | the partitions that are on no disk | |
//! | `system` | permissions, free space and memory maps | |
//!
//! The rules are those of Kafka 3.9 and 4.4. `tests/data/mishaps` has what these brokers did.

mod evidence;
mod finding;
mod identity;
mod layout;
mod logs;
mod missing;
mod node;
mod quorum;
mod replicas;
mod segments;
mod settings;
mod system;

use std::collections::{BTreeMap, HashSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::format::batch::Limits;
use crate::log::problem::{Kind, Problem};
use crate::units::Offset;
pub(crate) use evidence::Evidence;
pub(crate) use finding::{Effect, Finding, Prediction, Verdict};
pub(crate) use node::Config;
use node::{Disk, Node};
use quorum::Quorum;

/// The time that a running broker gets to bring its directories in line with its metadata.
const SETTLING: Duration = Duration::from_secs(2);

/// Predicts the start of a node whose files have been checked.
pub(crate) fn predict(config: &Config, evidence: &Evidence, limits: Limits) -> Prediction {
    let node = Node::list(config);
    let first = examine(&node, evidence, limits);
    if !node.is_running || first.findings.is_empty() {
        return first;
    }
    std::thread::sleep(SETTLING);
    let mut second = examine(&Node::list(config), evidence, limits);
    second.findings.retain(|finding| first.findings.iter().any(|earlier| finding.repeats(earlier)));
    second
}

/// Returns what stops a node and shows without a look into its segments; `None` if nothing does. A running node changes its files.
pub(crate) fn foresee(config: &Config, limits: Limits) -> Option<Prediction> {
    let node = Some(Node::list(config)).filter(|node| !node.is_running)?;
    let mut prediction = examine(&node, &Evidence::default(), limits);
    prediction.findings.retain(|finding| finding.effect == Effect::Refusal);
    (!prediction.findings.is_empty()).then_some(prediction)
}

fn examine(node: &Node<'_>, evidence: &Evidence, limits: Limits) -> Prediction {
    let mut prediction = Prediction::default();
    let quorum = Quorum::read(node, limits, &mut prediction);
    settings::check(node, &mut prediction);
    identity::check(node, quorum.as_ref(), &mut prediction);
    layout::check(node, &mut prediction);
    // With wrong ids or a misplaced metadata log, every partition would look stray.
    let settled = quorum.as_ref().filter(|_| identity::is_settled(node));
    let settled = settled.filter(|quorum| !identity::check_former_id(node, quorum, &mut prediction));
    if let Some(quorum) = settled {
        settings::check_topics(node, quorum, &mut prediction);
        replicas::check(node, quorum, &mut prediction);
    }
    missing::check(node, settled, &mut prediction);
    logs::check(node, quorum.as_ref(), evidence, &mut prediction);
    system::check(node, &mut prediction);
    if node.is_running {
        prediction.unknown(
            "A process has locked the directories. The verdict is for a start after its clean shutdown.",
        );
    }
    if !node.config.is_kraft() {
        prediction.unknown("ZooKeeper has the cluster's id and the assignment of partitions.");
        prediction.unknown("The broker's version. Kafka 4 doesn't start with ZooKeeper.");
    } else if !quorum.is_some_and(|quorum| quorum.is_alone) {
        prediction
            .unknown("Whether a majority of the controllers runs. They may also have another cluster id, or newer metadata, which may drop partitions or list some that these disks have lost.");
    }
    if node.current_logs().any(|log| log.segments.keys().next() > Some(&Offset(0))) {
        prediction
            .unknown("Whether the first segments of a log were deleted by hand. That looks like retention.");
    }
    prediction
        .unknown("Other settings, listeners and other voters, overrides on the command line, memory and the limit of open files.");
    prediction.conclude(node)
}

/// Returns a line of the report for each finding whose file has none yet. With `are_grouped`, a group of findings has one line.
pub(crate) fn problems(prediction: &Prediction, evidence: &Evidence, are_grouped: bool) -> Vec<Problem> {
    let groups = match are_grouped {
        true => prediction.groups(),
        false => prediction.findings.iter().map(|finding| vec![finding]).collect(),
    };
    let line = |group: Vec<&Finding>| {
        let kind = if group[0].effect == Effect::Risk { Kind::Remark } else { Kind::Metadata };
        Problem::of_file(&group[0].file, kind, cause_of(&group))
    };
    let lines = groups.into_iter().map(line);
    lines.chain(prediction.unread.clone()).filter(|line| evidence.of(&line.file).is_empty()).collect()
}

/// Returns the cause of a group's first finding, and the number of the others.
pub(crate) fn cause_of(group: &[&Finding]) -> String {
    match group.len() - 1 {
        0 => group[0].cause.clone(),
        more => format!("{} (and {more} more like it)", group[0].cause),
    }
}

/// Returns the nodes whose data directories these are, without their configurations.
pub(crate) fn guessed_nodes<'a>(directories: impl Iterator<Item = &'a Path>) -> Vec<Config> {
    let mut nodes: BTreeMap<_, Vec<PathBuf>> = BTreeMap::new();
    let mut seen = HashSet::new();
    for directory in directories.filter(|directory| directory.is_dir()) {
        let Ok(Some(meta)) = Disk::read_meta(directory) else { continue };
        // Two copies of one directory are not two disks. Before Kafka 3.7, only their partitions tell them apart.
        let partitions = meta.directory_id.is_none().then(|| Disk::directory_names(directory));
        if seen.insert((meta.cluster_id.clone(), meta.node_id, meta.directory_id, partitions)) {
            nodes.entry((meta.cluster_id, meta.node_id)).or_default().push(directory.to_owned());
        }
    }
    nodes.into_iter().map(|((_, id), directories)| Config::guessed(id, directories)).collect()
}

/// Returns the remedies for the corrupt segments of a guessed node.
pub(crate) fn repairs(config: &Config, evidence: &Evidence, limits: Limits) -> Prediction {
    let (node, mut prediction) = (Node::list(config), Prediction::default());
    let quorum = Quorum::read(&node, limits, &mut Prediction::default());
    node.current_logs()
        .for_each(|log| segments::stuck_consumers(log, quorum.as_ref(), evidence, &mut prediction));
    prediction
}

/// Compares the data directories of guessed nodes. They may be partial copies, so the findings are only notes.
pub(crate) fn notes(nodes: &[Config], limits: Limits) -> Vec<Problem> {
    let mut prediction = Prediction::default();
    for config in nodes {
        let node = Node::list(config);
        if node.is_running || node.current_logs().next().is_none() {
            continue;
        }
        layout::duplicates(&node, &mut prediction);
        if let Some(mut quorum) = Quorum::read(&node, limits, &mut Prediction::default()) {
            quorum.is_alone = true;
            replicas::unknown_topics(&node, &quorum, &mut prediction);
        }
    }
    let note = |finding: Finding| {
        let cause = format!("{}. Verify the broker's server.properties before you start it", finding.cause);
        Problem::of_file(&finding.file, Kind::Remark, cause)
    };
    prediction.findings.into_iter().map(note).collect()
}
