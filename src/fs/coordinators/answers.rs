//! Makes the content of the files about groups and transactions.

use std::cell::OnceCell;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use crate::fs::call::Call;
use crate::fs::coordinators::look_ups::LookUps;
use crate::fs::error::FsError;
use crate::fs::metadata::{self, CHEAP_PARTITIONS, TIMEOUT};
use crate::fs::names::key_names::NamedKey;
use crate::fs::names::node::{CoordinatorNode, GroupFile};
use crate::log::append::now;
use crate::log::catalog::Tree;
use crate::log::coordinators::open_transactions::OpenTransactions;
use crate::log::coordinators::spread::Spread;
use crate::log::coordinators::state_topic::copies;
use crate::log::coordinators::transactional_ids::TransactionalId;
use crate::log::coordinators::{CoordinatorEntries, OFFSETS_TOPIC};
use crate::log::metadata::{Cluster, ClusterConfigs};
use crate::log::transactions::OpenTxn;
use crate::units::{Offset, PartitionId, ProducerId, TopicPartition};
use crate::view::reports::coordinators::lag::{GroupContext, GroupLag};
use crate::view::reports::coordinators::transactions::Orphan;
use crate::view::reports::coordinators::{files, transactions};
use crate::view::scope::CHEAP_BYTES;

/// How many bytes of `__transaction_state` are read to name the transactions in a partition's `info`.
const NAME_BYTES: u64 = 16 * CHEAP_BYTES;

/// Kafka's default for `offsets.retention.minutes`: 7 days.
const OFFSETS_RETENTION_MS: i64 = 7 * 24 * 60 * 60 * 1000;

/// The state of groups at one moment.
#[derive(Debug)]
pub struct GroupsNow {
    /// The requested groups, sorted by name.
    pub groups: Vec<GroupLag>,
    /// The partitions of `__consumer_offsets`, and which are missing.
    pub spread: Spread,
}

/// Which groups a file shows.
#[derive(Clone, Copy)]
pub(crate) enum GroupFilter<'a> {
    All,
    One(&'a [u8]),
    /// The groups that have committed an offset for this topic, or have a member that reads it.
    OfTopic(&'a str),
}

/// Returns the content of a file.
pub(crate) fn file(call: &Call<'_>, node: &CoordinatorNode) -> Result<Vec<u8>, FsError> {
    Ok(match node {
        CoordinatorNode::GroupsTsv => {
            let now = groups_now(call, GroupFilter::All)?;
            files::groups_tsv(&now.groups, &now.spread)
        }
        CoordinatorNode::GroupsJsonl => {
            let now = groups_now(call, GroupFilter::All)?;
            files::groups_jsonl(&now.groups, &now.spread)
        }
        CoordinatorNode::OfTopic(topic) => {
            let now = groups_now(call, GroupFilter::OfTopic(topic))?;
            files::topic_groups_tsv(topic, &now.groups, &now.spread)
        }
        CoordinatorNode::OfGroup(name, file) => {
            let now = groups_now(call, GroupFilter::One(name))?;
            let group = now.groups.first().ok_or(FsError::NotFound)?;
            match file {
                GroupFile::Offsets => files::offsets_tsv(group),
                GroupFile::Members => files::members_tsv(group),
                GroupFile::Info => files::info_json(group),
            }
        }
        CoordinatorNode::Transactions => transactions_tsv(call)?,
        CoordinatorNode::Groups | CoordinatorNode::Group(_) => return Err(FsError::IsADirectory),
    })
}

/// Returns the size of a file if making it is cheap.
pub(crate) fn file_size(call: &Call<'_>, node: &CoordinatorNode) -> Result<Option<u64>, FsError> {
    let tree = call.source.tree();
    let partitions: usize = tree.topics.values().map(Vec::len).sum();
    // The ages of transactions change every second.
    let is_cheap = *node != CoordinatorNode::Transactions
        && partitions <= CHEAP_PARTITIONS
        && !tree.may_hang()
        && call.coordinators.are_groups_near(&tree, CHEAP_BYTES);
    if is_cheap { file(call, node).map(|content| Some(content.len() as u64)) } else { Ok(None) }
}

/// Returns the names of all groups, sorted.
pub(super) fn group_names(call: &Call<'_>) -> Result<Vec<Arc<[u8]>>, FsError> {
    let mut names = known_names(call)?.found;
    names.sort_unstable();
    names.dedup();
    Ok(names)
}

/// Finds the group for a name in `groups/`.
pub(super) fn group_named(call: &Call<'_>, named: &NamedKey) -> Result<Arc<[u8]>, FsError> {
    if let NamedKey::Whole(name) = named
        && call.coordinators.confirms_group(name)
    {
        return Ok(name.as_slice().into());
    }
    let CoordinatorEntries { found, spread } = known_names(call)?;
    if let Some(name) = found.into_iter().find(|name| named.is(name)) {
        return Ok(name);
    }
    let NamedKey::Whole(name) = named else { return Err(FsError::NotFound) };
    match spread.missing_for(&String::from_utf8_lossy(name)) {
        Some(partition) => Err(FsError::Unknown {
            reason: format!("{OFFSETS_TOPIC}-{partition} would know this group, but can't be read here"),
        }),
        None => Err(FsError::NotFound),
    }
}

fn known_names(call: &Call<'_>) -> Result<CoordinatorEntries<Arc<[u8]>>, FsError> {
    let names = call.coordinators.group_names(&call.source.tree(), &partition_count(call))?;
    names.ok_or(FsError::NotFound)
}

pub(crate) fn groups_now(call: &Call<'_>, wanted: GroupFilter<'_>) -> Result<GroupsNow, FsError> {
    let tree = call.source.tree();
    let cluster = cluster_now(call);
    let only = if let GroupFilter::One(name) = wanted { Some(name) } else { None };
    let count = |topic: &str| cluster.as_ref()?.partitions(topic);
    let known = call.coordinators.groups(&tree, only, &count)?;
    let CoordinatorEntries { found: mut groups, spread } = known.ok_or(FsError::NotFound)?;
    groups.sort_by(|a, b| a.name.cmp(&b.name));
    let retention_ms = cluster.as_ref().and_then(|cluster| cluster.offsets_retention_ms);
    let look_ups = LookUps::new(call, &tree, cluster).with_ends(call.coordinators.log_ends(&groups));
    let context = GroupContext {
        ends: &|topic, partition| look_ups.ends(topic, partition),
        topic_name: &|id| look_ups.topic_name(id),
        retention_ms: retention_ms.unwrap_or(OFFSETS_RETENTION_MS),
        now: now().0,
    };
    let mut groups: Vec<GroupLag> = groups.into_iter().map(|group| GroupLag::new(group, &context)).collect();
    if let GroupFilter::OfTopic(topic) = wanted {
        groups.retain(|lag| lag.of_topic(topic).is_some());
    }
    Ok(GroupsNow { groups, spread })
}

/// Returns a function that finds the number of partitions of a topic in the cluster's metadata.
fn partition_count(call: &Call<'_>) -> impl Fn(&str) -> Option<PartitionId> {
    |topic| cluster_now(call)?.partitions(topic)
}

/// Returns the topics and configs of the cluster; `None` if its files don't answer in time.
fn cluster_now(call: &Call<'_>) -> Option<Arc<ClusterConfigs>> {
    metadata::ask(call, TIMEOUT, Cluster::now)
}

/// Returns all transactions that the coordinators know, sorted by transactional id.
fn known_transactions(call: &Call<'_>, tree: &Tree) -> Result<CoordinatorEntries<TransactionalId>, FsError> {
    let known = call.coordinators.transactions(tree, &partition_count(call))?;
    let mut known = known.ok_or(FsError::NotFound)?;
    known.found.sort_by(|a, b| a.id.cmp(&b.id));
    Ok(known)
}

/// Returns a function that finds the transactional id of a producer. It finds none if `__transaction_state` is
/// large.
pub(crate) fn transactional_ids(call: &Call<'_>) -> impl Fn(ProducerId) -> Option<String> {
    let ids = OnceCell::new();
    move |producer| {
        let known: &HashMap<ProducerId, String> = ids.get_or_init(|| known_ids(call));
        known.get(&producer).cloned()
    }
}

fn known_ids(call: &Call<'_>) -> HashMap<ProducerId, String> {
    let tree = call.source.tree();
    let coordinators = &call.coordinators;
    if !coordinators.have_transactions(&tree) || !coordinators.are_transactions_near(&tree, NAME_BYTES) {
        return HashMap::new();
    }
    let known = known_transactions(call, &tree).map(|known| known.found).unwrap_or_default();
    known.into_iter().map(|transaction| (transaction.producer, transaction.id)).collect()
}

/// Returns the text of `transactions.tsv`.
fn transactions_tsv(call: &Call<'_>) -> Result<Vec<u8>, FsError> {
    let tree = call.source.tree();
    // Open transactions are searched before and after the coordinators' records are read. A broker writes a marker
    // before it records that the transaction has ended, and records a partition before it writes there. So only a
    // hanging transaction is open both times.
    let all: Vec<_> = tree.topics.keys().flat_map(|topic| copies(&tree, topic).into_values()).collect();
    let OpenTransactions { found: mut open, not_searched } = call.coordinators.open_transactions(&all);
    let CoordinatorEntries { found: known, spread } = known_transactions(call, &tree)?;
    let waiting: HashSet<(ProducerId, TopicPartition)> = known
        .iter()
        .flat_map(|transaction| {
            let partition = |(topic, partition): &(String, PartitionId)| TopicPartition {
                topic: topic.clone(),
                partition: *partition,
            };
            transaction.partitions.iter().map(move |place| (transaction.producer, partition(place)))
        })
        .collect();
    open.retain(|(partition, txn)| !waiting.contains(&(txn.producer, partition.clone())));
    let again: Vec<_> =
        all.into_iter().filter(|one| open.iter().any(|(partition, _)| *partition == one.name)).collect();
    let still_open: HashSet<(TopicPartition, ProducerId, Offset)> = match again.is_empty() {
        true => HashSet::new(),
        false => {
            let found = call.coordinators.open_transactions(&again).found.into_iter();
            found.map(|(partition, txn)| (partition, txn.producer, txn.first)).collect()
        }
    };
    open.retain(|(partition, txn)| still_open.contains(&(partition.clone(), txn.producer, txn.first)));
    // A running transaction whose id is hidden from the user looks like a hanging one.
    let is_whole = spread.count.is_some()
        && spread.missing.is_empty()
        && (open.is_empty() || call.coordinators.sees_all_transactions());
    let orphan = |(partition, open): (TopicPartition, OpenTxn)| {
        let id = known.iter().find(|known| known.producer == open.producer).map(|known| known.id.clone());
        Orphan { partition, open, hangs: id.is_some() || is_whole, id }
    };
    let mut orphans: Vec<Orphan> = open.into_iter().map(orphan).collect();
    orphans.sort_by(|a, b| (&a.partition, a.open.first).cmp(&(&b.partition, b.open.first)));
    Ok(transactions::render(&known, &orphans, &spread, &not_searched, now().0))
}
