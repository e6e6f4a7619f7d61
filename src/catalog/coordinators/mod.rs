//! Consumer groups and transactions, as Kafka's coordinators know them.
//!
//! | module | content |
//! |---|---|
//! | `entries` | the names of the topics, and the form of the answers |
//! | `written` | reads the topics in which coordinators write everything down |
//! | `reported` | asks the coordinators of a live cluster |
//! | `vacancies` | finds the groups for which a live cluster has no coordinator |
//! | `saved` | the groups in a backup |
//! | [`last_records`] | the last record of each key in one partition |
//! | [`state_topic`] | all partitions of an internal topic in the source |
//! | [`spread`] | how many partitions the topic has, and which names belong to missing partitions |
//! | [`groups`], [`members`] | a group: its state, members and committed offsets |
//! | `next_records` | the records at which the groups of a live cluster stand |
//! | [`share_state`] | the progress of share groups |
//! | [`transactional_ids`] | transactions as their coordinator knows them |
//! | [`open_transactions`] | transactions that partitions wait for |
//!
//! For a directory, the last record of each key is kept in memory, and reading continues where the log ended last time.
//!
//! For a live cluster, the records at which groups stand may be hundreds of positions in the same partitions. So these fetches are
//! pipelined, and bypass the cache.

mod entries;
pub mod groups;
pub mod last_records;
pub mod members;
pub(crate) mod next_records;
pub mod open_transactions;
mod reported;
mod saved;
pub mod share_state;
pub mod spread;
pub mod state_topic;
pub mod transactional_ids;
pub(crate) mod vacancies;
mod written;

pub use entries::{CoordinatorEntries, LogEnds, OFFSETS_TOPIC, PartitionCount, TRANSACTIONS_TOPIC};

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::archive::backup::opening::OpenRun;
use crate::catalog::coordinators::groups::{Group, GroupType};
use crate::catalog::coordinators::next_records::{NextRecords, Positions};
use crate::catalog::coordinators::open_transactions::OpenTransactions;
use crate::catalog::coordinators::reported::Reporters;
use crate::catalog::coordinators::spread::Spread;
use crate::catalog::coordinators::transactional_ids::TransactionalId;
use crate::catalog::coordinators::written::StateTopics;
use crate::catalog::{Catalog, Tree};
use crate::format::batch::Limits;
use crate::log::LogError;
use crate::log::partition::Partition;

/// How long the offsets of a group in a live cluster are used for names.
const RECENT: Duration = Duration::from_secs(1);

/// The groups and transactions of a source.
#[derive(Debug, Default)]
pub struct Coordinators {
    written: StateTopics,
    /// The coordinators themselves, if the source is a live cluster.
    live: Option<Reporters>,
    backup: Option<Arc<OpenRun>>,
    /// See [`Self::recent_group`].
    recent: Mutex<Option<(Instant, Arc<Group>)>>,
}

impl Coordinators {
    /// Creates the coordinators of a source.
    pub fn of(source: &Catalog) -> Self {
        let live = source.coordinators().map(|(cluster, path)| Reporters::new(cluster.clone(), path.clone()));
        Self {
            written: StateTopics::default(),
            live,
            backup: source.backup().cloned(),
            recent: Mutex::default(),
        }
    }

    /// Whether the source has information about groups.
    pub fn have_groups(&self, tree: &Tree) -> bool {
        self.live.is_some() || self.backup.is_some() || self.written.offsets.is_in(tree)
    }

    /// Whether the source has information about transactions.
    pub fn have_transactions(&self, tree: &Tree) -> bool {
        self.live.is_some() || self.written.transactions.is_in(tree)
    }

    /// Whether finding the groups takes no more than reading `bytes`.
    pub fn are_groups_near(&self, tree: &Tree, bytes: u64) -> bool {
        self.live.is_some() || self.backup.is_some() || self.written.offsets.is_near(tree, bytes)
    }

    /// Whether finding the transactions takes no more than reading `bytes`.
    pub fn are_transactions_near(&self, tree: &Tree, bytes: u64) -> bool {
        self.live.is_some() || self.written.transactions.is_near(tree, bytes)
    }

    /// Returns the names of all groups, for a caller that may look for `only` one. `None` if the source has no information about groups.
    ///
    /// # Errors
    /// If the state of none of the coordinators can be read.
    pub(crate) fn group_names(
        &self,
        tree: &Tree,
        only: Option<&[u8]>,
        count: PartitionCount<'_>,
    ) -> Result<Option<CoordinatorEntries<Arc<[u8]>>>, LogError> {
        match (&self.live, &self.backup) {
            (Some(live), _) => live.group_names(only).map(Some),
            (None, Some(run)) => Ok(Some(saved::group_names(&run.topics))),
            (None, None) => self.written.group_names(tree, only, count),
        }
    }

    /// Returns the group that `read` returns. A live cluster is not asked for each partition that a pattern names.
    pub(crate) fn recent_group<E>(
        &self,
        name: &[u8],
        read: impl FnOnce() -> Result<Group, E>,
    ) -> Result<Arc<Group>, E> {
        let recent = self
            .recent
            .lock()
            .clone()
            .filter(|(at, group)| at.elapsed() < RECENT && group.name.as_bytes() == name);
        if let Some((_, group)) = recent {
            return Ok(group);
        }
        let group = Arc::new(read()?);
        *self.recent.lock() = self.live.is_some().then(|| (Instant::now(), group.clone()));
        Ok(group)
    }

    /// Adds the commits that wait in transactions. The groups of a directory have them already.
    pub(crate) fn add_pending(&self, groups: &mut [Group]) {
        self.live.as_ref().inspect(|live| live.add_pending(groups));
    }

    /// Returns the first visible record at each position; `None` unless the source is a live cluster.
    pub(crate) fn next_records(&self, wanted: &[Positions], limits: Limits) -> Option<NextRecords> {
        self.live.as_ref().map(|live| next_records::find(live.cluster(), limits, wanted))
    }

    /// Whether one request to a live cluster shows that a group exists. If not, [`Self::group_names`] may still have it.
    pub(crate) fn confirms_group(&self, name: &[u8]) -> bool {
        self.live.as_ref().is_some_and(|live| live.group_at_home(name).is_some())
    }

    /// Returns all groups, or the one called `only`; `None` if the source has no information about groups.
    ///
    /// # Errors
    /// If the state of none of the coordinators can be read.
    pub fn groups(
        &self,
        tree: &Tree,
        only: Option<&[u8]>,
        count: PartitionCount<'_>,
    ) -> Result<Option<CoordinatorEntries<Group>>, LogError> {
        if let Some(run) = &self.backup {
            return Ok(Some(saved::groups(&run.topics, only)));
        }
        let Some(live) = &self.live else { return self.written.groups(tree, only, count) };
        let mut known = live.groups(only)?;
        if known.found.iter().any(|group| group.kind == GroupType::Share) {
            // The client supports no request that returns the lag of a share group.
            match self.written.share_offsets(tree) {
                Ok(offsets) => live.add_share_offsets(&mut known.found, offsets),
                Err(error) => tracing::warn!(%error, "the offsets of share groups are not known"),
            }
        }
        Ok(Some(known))
    }

    /// Returns the start and end offsets of the partitions that the groups read. A live cluster reports all of them in
    /// a few requests. For other sources the result is empty.
    pub fn log_ends(&self, groups: &[Group]) -> LogEnds {
        self.live.as_ref().map(|live| live.ends(groups)).unwrap_or_default()
    }

    /// Returns the transactional ids, each with its last transaction; `None` if the source has no information about
    /// transactions.
    ///
    /// # Errors
    /// If the state of none of the coordinators can be read.
    pub fn transactions(
        &self,
        tree: &Tree,
        count: PartitionCount<'_>,
    ) -> Result<Option<CoordinatorEntries<TransactionalId>>, LogError> {
        let Some(live) = &self.live else { return self.written.transactions(tree, count) };
        if let Some(reported) = live.transactions()? {
            return Ok(Some(reported));
        }
        let written = self.written.transactions(tree, &|topic| live.partition_count(topic))?;
        // The first transaction creates the topic.
        let spread = Spread { count: Some(0), ..Spread::default() };
        Ok(written.or(Some(CoordinatorEntries { found: Vec::new(), spread })))
    }

    /// Warns once if the user's rights may shorten a list of groups. Brokers don't say so.
    pub(crate) fn warn_of_hidden_groups(&self) {
        self.live.iter().for_each(Reporters::warn_of_hidden_groups);
    }

    /// Like [`Self::warn_of_hidden_groups`], for a list of transactional ids.
    pub(crate) fn warn_of_hidden_transactions(&self) {
        self.live.iter().for_each(Reporters::warn_of_hidden_transactions);
    }

    /// False if a live cluster may hide transactional ids from the user.
    pub fn sees_all_transactions(&self) -> bool {
        self.live.as_ref().is_none_or(Reporters::sees_all_transactions)
    }

    /// The transactions in `partitions` that have no end marker.
    pub fn open_transactions(&self, partitions: &[Arc<Partition>]) -> OpenTransactions {
        match &self.live {
            Some(live) => live.open_transactions(partitions),
            None => open_transactions::in_logs(partitions),
        }
    }

    /// Drops the state of topics that were not used for this time.
    pub fn expire(&self, idle: Duration) {
        self.written.expire(idle);
    }
}
