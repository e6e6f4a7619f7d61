//! Reads the metadata that a node has after its start.
//!
//! Other readers in topicfs use all that they can get. A node uses only its newest snapshot. It also recovers its
//! whole metadata log at each start, which cuts it at the first invalid batch.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;

use crate::format::batch::{Batch, Decoder, Limits};
use crate::format::control::ControlType;
use crate::format::kraft_control::KraftVoters;
use crate::format::metadata_record::MetadataRecord;
use crate::format::names::{FileState, FileType, KraftSnapshot, METADATA_TOPIC_2_8};
use crate::format::schema::{InternalTopic, Value, decode_framed};
use crate::format::uuid::Uuid;
use crate::inspect::verify::kraft;
use crate::inspect::verify::start::finding::{Effect, Prediction};
use crate::inspect::verify::start::node::{Config, Log, Node};
use crate::log::batches::scan::{Fault, Scanner, Start, Step, Tail};
use crate::log::metadata::image::Replay;
use crate::log::problem::Kind;
use crate::storage::files::{self, name_of};
use crate::units::{Offset, Position, TopicPartition};

// The types of metadata records.
const PARTITION: u8 = 3;
const PARTITION_CHANGE: u8 = 5;

const RESTORE: &str = "Restore the metadata log from a backup of this node.";
pub(super) const FETCH_AGAIN: &str = "If a majority of the controllers is healthy without this node, move the whole metadata \
    log out of the data directory, and the node fetches it again. Otherwise restore it from a backup of this node.";

#[derive(Debug, Default)]
pub(super) struct Quorum {
    /// Whether this node is the only controller, so that no newer metadata exists.
    pub(super) is_alone: bool,
    /// The node ids and directory ids of a dynamic quorum (KIP-853).
    pub(super) voters: Vec<(i32, Uuid)>,
    topics: Replay,
    /// By topic id and partition number. The map keeps the partitions of deleted topics, so look a topic up in `topics` first.
    assignments: BTreeMap<(Uuid, i32), Assignment>,
}

#[derive(Debug, Default)]
pub(super) struct Assignment {
    pub(super) brokers: Vec<i32>,
    in_sync: Vec<i32>,
    /// The brokers that have left the in-sync replicas, but have all committed records (KIP-966).
    eligible: Vec<i32>,
    /// The data directory on each of the brokers (KIP-858).
    directories: Vec<Uuid>,
}

impl Assignment {
    pub(super) fn directory_on(&self, broker: i32) -> Option<Uuid> {
        let index = self.brokers.iter().position(|id| *id == broker)?;
        self.directories.get(index).copied().filter(|id| !is_reserved(*id))
    }

    /// Whether this broker is the only one that is known to have all committed records.
    pub(super) fn depends_on(&self, broker: i32) -> bool {
        let complete = BTreeSet::from_iter(self.in_sync.iter().chain(&self.eligible));
        self.brokers == [broker] || complete == BTreeSet::from([&broker])
    }
}

impl Quorum {
    /// Returns `None` if the node has no metadata to compare with.
    pub(super) fn read(node: &Node<'_>, limits: Limits, prediction: &mut Prediction) -> Option<Self> {
        let disk = node.metadata_disk()?;
        if disk.logs.iter().any(|log| log.name.topic == METADATA_TOPIC_2_8) {
            return None;
        }
        let mut quorum = Self::default();
        let Some(log) = node.metadata_log() else {
            return Some(Self { is_alone: quorum.has_only(node.config), ..quorum });
        };
        match quorum.load(log, node.config, limits, prediction) {
            Ok(is_usable) => is_usable.then_some(quorum),
            Err(error) => {
                prediction.unread(&log.path, &error.to_string());
                None
            }
        }
    }

    pub(super) fn topic_id(&self, name: &str) -> Option<Uuid> {
        Some(self.topics.metadata().topic(name)?.id)
    }

    pub(super) fn assignment(&self, log: &Log) -> Option<&Assignment> {
        let id = log.topic_id?;
        self.topics.metadata().topic_name(id)?;
        self.assignments.get(&(id, log.name.partition))
    }

    pub(super) fn assignment_by_name(&self, name: &TopicPartition) -> Option<&Assignment> {
        self.assignments.get(&(self.topic_id(&name.topic)?, name.partition))
    }

    pub(super) fn partitions_on(&self, broker: i32) -> impl Iterator<Item = (TopicPartition, &Assignment)> {
        let assigned = self.assignments.iter().filter(move |(_, one)| one.brokers.contains(&broker));
        assigned.filter_map(|(&(id, partition), assignment)| {
            let topic = self.topics.metadata().topic_name(id)?.to_owned();
            Some((TopicPartition { topic, partition }, assignment))
        })
    }

    /// Returns the broker to which the metadata assigns partitions in a data directory.
    pub(super) fn broker_with(&self, directory: Uuid) -> Option<i32> {
        let current =
            self.assignments.iter().filter(|((id, _), _)| self.topics.metadata().topic_name(*id).is_some());
        let mut replicas = current.flat_map(|(_, one)| one.brokers.iter().zip(&one.directories));
        replicas.find(|(_, id)| **id == directory && !is_reserved(directory)).map(|(broker, _)| *broker)
    }

    pub(super) fn config_of(&self, topic: &str, key: &str) -> Option<&str> {
        self.topics.metadata().topic(topic)?.configs.get(key).map(String::as_str)
    }

    fn has_only(&self, config: &Config) -> bool {
        let is_only = match (&self.voters[..], &config.list("controller.quorum.voters")[..]) {
            ([(id, _)], _) => Some(*id) == config.id,
            ([], [_]) => true,
            ([], []) => {
                matches!(config.list("controller.quorum.bootstrap.servers")[..], [one] if is_own(one, config))
            }
            _ => false,
        };
        config.is_controller && is_only
    }

    /// Returns whether the node goes on with this metadata.
    fn load(
        &mut self,
        log: &Log,
        config: &Config,
        limits: Limits,
        prediction: &mut Prediction,
    ) -> io::Result<bool> {
        files::read_dir(&log.path)?;
        let snapshots = log.files.iter().filter_map(|path| KraftSnapshot::parse(name_of(path)));
        let mut snapshots: Vec<_> = snapshots.filter(|name| name.state == FileState::Live).collect();
        let newest = snapshots.pop();
        let from = newest.map_or(Offset(0), |name| name.end_offset);
        let start = log.segments.keys().next().copied().unwrap_or(from);
        let replace = if self.has_only(config) { RESTORE } else { FETCH_AGAIN };
        if from < start {
            let cause =
                format!("the metadata log begins at offset {start}, and no snapshot reaches that far");
            prediction.add(&log.path, Effect::Refusal, cause).advise(replace);
            return Ok(false);
        }
        if let Some(path) = newest.map(|name| log.path.join(name.to_string())) {
            if let Some(problem) = kraft::check(&path, limits).into_iter().next() {
                if matches!(problem.kind, Kind::Unreadable | Kind::TooLarge) {
                    return Err(io::Error::other(problem.cause));
                }
                let cause = format!("the newest metadata snapshot is corrupt: {}", problem.cause);
                let finding = prediction.add(&path, Effect::Refusal, cause).advise(replace);
                let older = snapshots.last().map_or(Offset(0), |older| older.end_offset);
                if from > start && older >= start && valid_end(log, limits)? >= from {
                    finding
                        .advise("The metadata log still has these records. Move the snapshot away.")
                        .move_away();
                }
                return Ok(false);
            }
            scan(&path, limits, |batch, _| self.apply(batch, limits))?;
        }
        let (mut cut, mut lost) = (None, 0);
        for base in log.segments.keys() {
            let path = log.file(*base, FileType::Log);
            let damage = scan(&path, limits, |batch, follows_damage| {
                if batch.header.last_offset < from {
                    return Ok(());
                }
                if cut.is_some() || follows_damage {
                    lost += batch.bytes.len() as u64;
                    return Ok(());
                }
                self.apply(batch, limits)
            })?;
            cut = cut.or(damage.map(|position| (path, position)));
        }
        self.is_alone = self.has_only(config);
        if let Some((path, position)) = cut.filter(|_| lost > 0 && self.is_alone) {
            let cause = format!(
                "the only controller truncates its metadata log at position {position}, and loses all later changes"
            );
            let remedy = format!(
                "{RESTORE} Without one, start the node on a copy from `topicfs salvage`, which keeps what a controller \
                 can use, and reports the lost topics."
            );
            prediction.add(&path, Effect::Loss(vec![(log.name.clone(), Some(lost))]), cause).advise(remedy);
        }
        Ok(lost == 0 || self.is_alone)
    }

    fn apply(&mut self, batch: &Batch<'_>, limits: Limits) -> io::Result<()> {
        let mut decoder = Decoder::default();
        for record in batch.records(&mut decoder, &limits).map_err(io::Error::other)? {
            let record = record.map_err(io::Error::other)?;
            let value = record.value.unwrap_or_default();
            if batch.header.is_control {
                if matches!(ControlType::parse(record.key.unwrap_or_default()), Ok(ControlType::KraftVoters))
                {
                    let voters = KraftVoters::parse(value).map_err(io::Error::other)?.voters;
                    self.voters = voters.iter().map(|voter| (voter.id, voter.directory_id)).collect();
                }
            } else if let [_, PARTITION | PARTITION_CHANGE, ..] = *value {
                let decoded =
                    decode_framed(InternalTopic::ClusterMetadata, value).map_err(io::Error::other)?;
                self.assign(&decoded.data);
            } else {
                self.topics.apply(&MetadataRecord::parse(value).map_err(io::Error::other)?);
            }
        }
        Ok(())
    }

    /// Applies a `PartitionRecord`, or a `PartitionChangeRecord`, which has only the lists that have changed.
    fn assign(&mut self, record: &Value<'_>) -> Option<()> {
        let place = (record.uuid("topicId")?, record.number("partitionId")?.try_into().ok()?);
        let Assignment { brokers, in_sync, eligible, directories } =
            self.assignments.entry(place).or_default();
        for (field, list) in [("replicas", brokers), ("isr", in_sync), ("eligibleLeaderReplicas", eligible)] {
            if let Some(Value::List(ids)) = record.get(field) {
                let broker =
                    |id: &Value<'_>| if let Value::Number(id) = id { i32::try_from(*id).ok() } else { None };
                *list = ids.iter().filter_map(broker).collect();
            }
        }
        if let Some(Value::List(ids)) = record.get("directories") {
            let directory = |id: &Value<'_>| if let Value::Uuid(id) = id { Some(*id) } else { None };
            *directories = ids.iter().filter_map(directory).collect();
        }
        Some(())
    }
}

/// The lowest 100 ids of directories have meanings such as "unassigned".
pub(super) const fn is_reserved(id: Uuid) -> bool {
    u128::from_be_bytes(id.0) < 100
}

/// Returns the offset of the log's first missing or invalid batch.
fn valid_end(log: &Log, limits: Limits) -> io::Result<Offset> {
    let mut end = log.segments.keys().next().copied().unwrap_or_default();
    for base in log.segments.keys() {
        let damage = scan(&log.file(*base, FileType::Log), limits, |batch, follows_damage| {
            if !follows_damage && batch.header.first_known() == end {
                end = batch.header.last_offset.next();
            }
            Ok(())
        })?;
        if damage.is_some() {
            break;
        }
    }
    Ok(end)
}

/// Passes on each valid batch, and whether invalid bytes lie before it. Returns the position of the first such bytes.
fn scan(
    path: &Path,
    limits: Limits,
    mut each: impl FnMut(&Batch<'_>, bool) -> io::Result<()>,
) -> io::Result<Option<Position>> {
    let (file, stat) = files::open_with_stat(path)?;
    let mut scanner = Scanner::new(file, stat.len(), Start::ANY, limits);
    let mut first = None;
    loop {
        match scanner.step()? {
            Step::Batch { batch, .. } => each(&batch, first.is_some())?,
            Step::Damage(damage) | Step::End(Tail::Bad(damage))
                if matches!(damage.fault, Fault::TooLarge { .. }) =>
            {
                return Err(io::Error::other(damage.fault.to_string()));
            }
            Step::Damage(damage) => first = first.or(Some(damage.position)),
            Step::End(tail) => return Ok(first.or(tail.damage().map(|damage| damage.position))),
        }
    }
}

/// Whether `HOST:PORT` is one of the node's own listeners.
fn is_own(address: &str, config: &Config) -> bool {
    let port = address.strip_prefix("localhost:").or_else(|| address.strip_prefix("127.0.0.1:"));
    let end = port.map_or_else(|| format!("/{address}"), |port| format!(":{port}"));
    ["listeners", "advertised.listeners"]
        .iter()
        .flat_map(|key| config.list(key))
        .any(|own| own.ends_with(&end))
}
