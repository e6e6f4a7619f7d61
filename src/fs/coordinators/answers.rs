//! Makes the content of the files about groups and transactions.

use std::cell::OnceCell;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use crate::fs::coordinators::look_ups::LookUps;
use crate::fs::coordinators::{CoordinatorNode, GroupFile};
use crate::fs::error::FsError;
use crate::fs::mounted::Fs;
use crate::fs::names::key_names::NamedKey;
use crate::log::append::now;
use crate::log::catalog::Tree;
use crate::log::cluster::{Cluster, ClusterConfigs};
use crate::log::coordinators::open_transactions::OpenTransactions;
use crate::log::coordinators::spread::Spread;
use crate::log::coordinators::state_topic::copies;
use crate::log::coordinators::transactional_ids::TransactionalId;
use crate::log::coordinators::{CoordinatorEntries, OFFSETS_TOPIC};
use crate::log::transactions::OpenTxn;
use crate::units::{Offset, PartitionId, ProducerId, TopicPartition};
use crate::view::coordinators::lag::{GroupContext, GroupLag};
use crate::view::coordinators::transactions::Orphan;
use crate::view::coordinators::{files, transactions};
use crate::view::partition_view::CHEAP_BYTES;

/// How long a file waits for the cluster's metadata on a remote file system.
const TIMEOUT: Duration = Duration::from_millis(600);
/// In a source with more partitions, `stat` doesn't make these files to learn their size.
const CHEAP_PARTITIONS: usize = 64;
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
enum GroupFilter<'a> {
    All,
    One(&'a [u8]),
    /// The groups that have committed an offset for this topic, or have a member that reads it.
    OfTopic(&'a str),
}

impl Fs {
    /// Returns the content of a file.
    pub(in crate::fs) fn coordinator_file(&self, node: &CoordinatorNode) -> Result<Vec<u8>, FsError> {
        Ok(match node {
            CoordinatorNode::GroupsTsv => {
                let now = self.groups_now(GroupFilter::All)?;
                files::groups_tsv(&now.groups, &now.spread)
            }
            CoordinatorNode::GroupsJsonl => {
                let now = self.groups_now(GroupFilter::All)?;
                files::groups_jsonl(&now.groups, &now.spread)
            }
            CoordinatorNode::OfTopic(topic) => {
                let now = self.groups_now(GroupFilter::OfTopic(topic))?;
                files::topic_groups_tsv(topic, &now.groups, &now.spread)
            }
            CoordinatorNode::OfGroup(name, file) => {
                let now = self.groups_now(GroupFilter::One(name))?;
                let group = now.groups.first().ok_or(FsError::NotFound)?;
                match file {
                    GroupFile::Offsets => files::offsets_tsv(group),
                    GroupFile::Members => files::members_tsv(group),
                    GroupFile::Info => files::info_json(group),
                }
            }
            CoordinatorNode::Transactions => self.transactions_tsv()?,
            CoordinatorNode::Groups | CoordinatorNode::Group(_) => return Err(FsError::IsADirectory),
        })
    }

    /// Returns the size of a file if making it is cheap.
    pub(in crate::fs) fn coordinator_file_size(
        &self,
        node: &CoordinatorNode,
    ) -> Result<Option<u64>, FsError> {
        let tree = self.source.tree();
        let partitions: usize = tree.topics.values().map(Vec::len).sum();
        // The ages of transactions change every second.
        let is_cheap = *node != CoordinatorNode::Transactions
            && partitions <= CHEAP_PARTITIONS
            && !tree.may_hang()
            && self.coordinators.are_groups_near(&tree, CHEAP_BYTES);
        if is_cheap {
            self.coordinator_file(node).map(|content| Some(content.len() as u64))
        } else {
            Ok(None)
        }
    }

    /// Returns all groups as they are now.
    ///
    /// # Errors
    /// If `__consumer_offsets` is not in the source, or can't be read.
    pub fn groups(&self) -> Result<GroupsNow, FsError> {
        self.groups_now(GroupFilter::All)
    }

    /// Returns the group with this name as it is now, or no group.
    pub(crate) fn group(&self, name: &str) -> Result<GroupsNow, FsError> {
        self.groups_now(GroupFilter::One(name.as_bytes()))
    }

    /// Returns the names of all groups, sorted.
    pub(super) fn group_names(&self) -> Result<Vec<Arc<[u8]>>, FsError> {
        let mut names = self.known_names()?.found;
        names.sort_unstable();
        names.dedup();
        Ok(names)
    }

    /// Finds the group for a name in `groups/`.
    pub(super) fn group_named(&self, named: &NamedKey) -> Result<Arc<[u8]>, FsError> {
        if let NamedKey::Whole(name) = named
            && self.coordinators.confirms_group(name)
        {
            return Ok(name.as_slice().into());
        }
        let CoordinatorEntries { found, spread } = self.known_names()?;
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

    fn known_names(&self) -> Result<CoordinatorEntries<Arc<[u8]>>, FsError> {
        let names = self.coordinators.group_names(&self.source.tree(), &self.partition_count())?;
        names.ok_or(FsError::NotFound)
    }

    fn groups_now(&self, wanted: GroupFilter<'_>) -> Result<GroupsNow, FsError> {
        let tree = self.source.tree();
        let cluster = self.cluster_now();
        let only = if let GroupFilter::One(name) = wanted { Some(name) } else { None };
        let count = |topic: &str| cluster.as_ref()?.partitions(topic);
        let known = self.coordinators.groups(&tree, only, &count)?;
        let CoordinatorEntries { found: mut groups, spread } = known.ok_or(FsError::NotFound)?;
        groups.sort_by(|a, b| a.name.cmp(&b.name));
        let retention_ms = cluster.as_ref().and_then(|cluster| cluster.offsets_retention_ms);
        let look_ups = LookUps::new(self, &tree, cluster).with_ends(self.coordinators.log_ends(&groups));
        let context = GroupContext {
            ends: &|topic, partition| look_ups.ends(topic, partition),
            topic_name: &|id| look_ups.topic_name(id),
            retention_ms: retention_ms.unwrap_or(OFFSETS_RETENTION_MS),
            now: now().0,
        };
        let mut groups: Vec<GroupLag> =
            groups.into_iter().map(|group| GroupLag::new(group, &context)).collect();
        if let GroupFilter::OfTopic(topic) = wanted {
            groups.retain(|lag| lag.of_topic(topic).is_some());
        }
        Ok(GroupsNow { groups, spread })
    }

    /// Returns a function that finds the number of partitions of a topic in the cluster's metadata.
    fn partition_count(&self) -> impl Fn(&str) -> Option<PartitionId> {
        |topic| self.cluster_now()?.partitions(topic)
    }

    /// Returns the topics and configs of the cluster; `None` if its files don't answer in time.
    fn cluster_now(&self) -> Option<Arc<ClusterConfigs>> {
        self.ask_cluster(TIMEOUT, Cluster::now)
    }

    /// Returns all transactions that the coordinators know, sorted by transactional id.
    fn known_transactions(&self, tree: &Tree) -> Result<CoordinatorEntries<TransactionalId>, FsError> {
        let known = self.coordinators.transactions(tree, &self.partition_count())?;
        let mut known = known.ok_or(FsError::NotFound)?;
        known.found.sort_by(|a, b| a.id.cmp(&b.id));
        Ok(known)
    }

    /// Returns a function that finds the transactional id of a producer. It finds none if `__transaction_state` is
    /// large.
    pub(in crate::fs) fn transactional_ids(&self) -> impl Fn(ProducerId) -> Option<String> {
        let ids = OnceCell::new();
        move |producer| {
            let known: &HashMap<ProducerId, String> = ids.get_or_init(|| self.known_ids());
            known.get(&producer).cloned()
        }
    }

    fn known_ids(&self) -> HashMap<ProducerId, String> {
        let tree = self.source.tree();
        let coordinators = &self.coordinators;
        if !coordinators.have_transactions(&tree) || !coordinators.are_transactions_near(&tree, NAME_BYTES) {
            return HashMap::new();
        }
        let known = self.known_transactions(&tree).map(|known| known.found).unwrap_or_default();
        known.into_iter().map(|transaction| (transaction.producer, transaction.id)).collect()
    }

    /// Returns the text of `transactions.tsv`.
    fn transactions_tsv(&self) -> Result<Vec<u8>, FsError> {
        let tree = self.source.tree();
        // Open transactions are searched before and after the coordinators' records are read. A broker writes a marker
        // before it records that the transaction has ended, and records a partition before it writes there. So only a
        // hanging transaction is open both times.
        let all: Vec<_> = tree.topics.keys().flat_map(|topic| copies(&tree, topic).into_values()).collect();
        let OpenTransactions { found: mut open, not_searched } = self.coordinators.open_transactions(&all);
        let CoordinatorEntries { found: known, spread } = self.known_transactions(&tree)?;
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
                let found = self.coordinators.open_transactions(&again).found.into_iter();
                found.map(|(partition, txn)| (partition, txn.producer, txn.first)).collect()
            }
        };
        open.retain(|(partition, txn)| still_open.contains(&(partition.clone(), txn.producer, txn.first)));
        // A running transaction whose id is hidden from the user looks like a hanging one.
        let is_whole = spread.count.is_some()
            && spread.missing.is_empty()
            && (open.is_empty() || self.coordinators.sees_all_transactions());
        let orphan = |(partition, open): (TopicPartition, OpenTxn)| {
            let id = known.iter().find(|known| known.producer == open.producer).map(|known| known.id.clone());
            Orphan { partition, open, hangs: id.is_some() || is_whole, id }
        };
        let mut orphans: Vec<Orphan> = open.into_iter().map(orphan).collect();
        orphans.sort_by(|a, b| (&a.partition, a.open.first).cmp(&(&b.partition, b.open.first)));
        Ok(transactions::render(&known, &orphans, &spread, &not_searched, now().0))
    }
}
