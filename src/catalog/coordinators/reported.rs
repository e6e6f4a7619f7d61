//! Groups and transactions as the coordinators of a live cluster report them.
//!
//! Every broker lists what it coordinates. So nothing here looks for the coordinator of a group: that would create the internal topics in
//! a cluster without groups.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::convert::Infallible;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Once};
use std::time::{Duration, Instant};

use crate::catalog::coordinators::entries::{CoordinatorEntries, LogEnds, OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use crate::catalog::coordinators::groups::{Committed, Group, GroupType, SharedTopic};
use crate::catalog::coordinators::members::{AssignedTopic, Member};
use crate::catalog::coordinators::open_transactions::{OpenTransactions, SEARCH};
use crate::catalog::coordinators::share_state::ShareProgress;
use crate::catalog::coordinators::spread::{Spread, Undescribed, partition_of};
use crate::catalog::coordinators::transactional_ids::TransactionalId;
use crate::catalog::coordinators::vacancies::{self, NO_COORDINATOR, VACANCY};
use crate::client::{self, At, Broker, BrokerId, ClientError, ErrorCode, FetchOptions, Partial};
use crate::format::batch::Header;
use crate::format::uuid::Uuid;
use crate::live::failure;
use crate::log::LogError;
use crate::log::partition::Partition;
use crate::log::transactions::OpenTxn;
use crate::net::retry::Pauses;
use crate::threads::side_by_side::Crew;
use crate::units::{Offset, PartitionId, Timestamp, TopicPartition};

/// How many brokers or partitions are queried at the same time.
const SIDE_BY_SIDE: usize = 8;
/// How long a coordinator is waited for. It may have lost the group to another broker since it has listed it.
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the offsets of partitions are waited for. Those of a partition without a leader stay unknown.
const ENDS_TIMEOUT: Duration = Duration::from_secs(5);
const HIDDEN_GROUPS: &str = "the user lacks the DESCRIBE ACL on some groups. So the list may lack those groups, \
    and any that their coordinator can't load";
const HIDDEN_TRANSACTIONS: &str = "the user lacks the DESCRIBE ACL on some transactional ids or on __transaction_state. \
    So the list may lack those ids, and any whose broker is down";

/// The coordinators of a live cluster.
#[derive(Debug)]
pub(super) struct Reporters {
    cluster: client::Cluster,
    /// Names the cluster in messages.
    path: Arc<Path>,
    /// Whether the last listing of all groups has lacked a coordinator. An outage gets one warning.
    had_vacancy: AtomicBool,
    /// The user's rights get one warning for each kind of listing.
    group_rights: Once,
    transaction_rights: Once,
}

impl Reporters {
    pub(super) const fn new(cluster: client::Cluster, path: Arc<Path>) -> Self {
        Self {
            cluster,
            path,
            had_vacancy: AtomicBool::new(false),
            group_rights: Once::new(),
            transaction_rights: Once::new(),
        }
    }

    pub(super) fn warn_of_hidden_groups(&self) {
        self.group_rights.call_once(|| {
            if self.cluster.with_timeout(DESCRIBE_TIMEOUT).may_hide_groups() {
                tracing::warn!("{HIDDEN_GROUPS}");
            }
        });
    }

    pub(super) fn warn_of_hidden_transactions(&self) {
        self.transaction_rights.call_once(|| {
            let cluster = self.cluster.with_timeout(DESCRIBE_TIMEOUT);
            let hides_topic =
                self.partition_count(TRANSACTIONS_TOPIC).is_none() && cluster.hides_topic(TRANSACTIONS_TOPIC);
            if hides_topic || cluster.sees_all_transactions().is_ok_and(|sees_all| !sees_all) {
                tracing::warn!("{HIDDEN_TRANSACTIONS}");
            }
        });
    }

    /// With `only`, the result says if the user may not see that group, and there is no warning about others.
    pub(super) fn group_names(&self, only: Option<&[u8]>) -> Result<CoordinatorEntries<Arc<[u8]>>, LogError> {
        let (groups, spread) = self.listed_groups(only)?;
        let found = groups.into_iter().map(|group| Arc::from(group.name.into_bytes())).collect();
        Ok(CoordinatorEntries { found, spread })
    }

    pub(super) const fn cluster(&self) -> &client::Cluster {
        &self.cluster
    }

    /// Returns the broker that Kafka makes the coordinator of a group, if the user may see the internal topic.
    fn home_of(&self, name: &str) -> Option<BrokerId> {
        let partition = partition_of(name, self.partition_count(OFFSETS_TOPIC)?);
        self.cluster
            .last_metadata()
            .partition(&TopicPartition { topic: OFFSETS_TOPIC.to_owned(), partition })?
            .leader
    }

    /// Finds a group with one request, at the broker that Kafka makes its coordinator. `None` proves nothing: the user may
    /// not see the internal topic, and other implementations place groups differently.
    pub(super) fn group_at_home(&self, name: &[u8]) -> Option<client::Group> {
        let (name, _) = (str::from_utf8(name).ok()?, self.cluster.metadata().ok()?);
        let groups = self.cluster.with_timeout(DESCRIBE_TIMEOUT).groups_of(self.home_of(name)?).ok()?;
        groups.into_iter().find(|group| group.name == name)
    }

    pub(super) fn groups(&self, only: Option<&[u8]>) -> Result<CoordinatorEntries<Group>, LogError> {
        let (mut listed, mut spread) = match only.and_then(|name| self.group_at_home(name)) {
            Some(group) => {
                self.listed(OFFSETS_TOPIC, Ok(Partial { found: vec![group], errors: Vec::new() }))?
            }
            None => self.listed_groups(only)?,
        };
        listed.retain(|group| only.is_none_or(|only| group.name.as_bytes() == only));
        // While a coordinator hands its groups over, both brokers list them.
        let is_at_home = |group: &client::Group| self.home_of(&group.name) == Some(group.coordinator);
        let at_home: BTreeSet<_> =
            listed.iter().filter(|group| is_at_home(group)).map(|group| group.name.clone()).collect();
        listed.retain(|group| is_at_home(group) || !at_home.contains(&group.name));
        let (mut found, mut errors) = (BTreeMap::new(), BTreeMap::new());
        for (name, described) in
            at_coordinators(&listed, |coordinator, groups| self.groups_of(coordinator, groups))
        {
            match described {
                Ok(mut group) => {
                    group.partition = spread.partition_of(name);
                    found.insert(name, group);
                }
                Err(error) if error.code() == Some(ErrorCode::GROUP_ID_NOT_FOUND) => {}
                Err(error) => drop(errors.insert(name, error)),
            }
        }
        let undescribed = errors.into_iter().filter(|(name, _)| !found.contains_key(name));
        spread
            .undescribed
            .extend(undescribed.map(|(name, error)| Undescribed { name: name.to_owned(), error }));
        Ok(CoordinatorEntries { found: found.into_values().collect(), spread })
    }

    /// Asks the coordinators which commits wait in transactions. An error leaves that unknown.
    pub(super) fn add_pending(&self, groups: &mut [Group]) {
        let listed = |group: &Group| {
            let coordinator = group.coordinator.filter(|_| group.kind != GroupType::Share)?;
            Some(client::Group {
                name: group.name.clone(),
                kind: String::new(),
                state: String::new(),
                coordinator,
            })
        };
        let (listed, cluster): (Vec<_>, _) =
            (groups.iter().filter_map(listed).collect(), self.cluster.with_timeout(DESCRIBE_TIMEOUT));
        let mut pending: HashMap<_, _> =
            at_coordinators(&listed, |coordinator, groups| cluster.pending_commits(coordinator, groups))
                .collect();
        for group in groups {
            let partitions = pending.remove(group.name.as_str()).and_then(Result::ok);
            group.pending =
                partitions.map(|all| all.into_iter().map(|one| ((one.topic, one.partition), None)).collect());
        }
    }

    /// Asks a coordinator for the members and offsets of its groups. The results have the order of the groups.
    fn groups_of(&self, coordinator: BrokerId, groups: &[&client::Group]) -> Vec<Result<Group, ClientError>> {
        let cluster = self.cluster.with_timeout(DESCRIBE_TIMEOUT);
        let descriptions = cluster.describe_all(coordinator, groups).into_iter().map(|one| match one {
            // The client can't describe all types of groups.
            Err(error) if error.kind() == client::ErrorKind::Unsupported => Ok(None),
            description => description.map(Some),
        });
        let described: Vec<_> = groups.iter().copied().zip(descriptions).collect();
        let has_offsets = |group: &client::Group| GroupType::of(&group.kind) != Some(GroupType::Share);
        let committing =
            described.iter().filter(|(group, description)| description.is_ok() && has_offsets(group));
        let committing: Vec<_> = committing.map(|(group, _)| *group).collect();
        let names = committing.iter().map(|group| &group.name);
        let mut committed: HashMap<_, _> =
            names.zip(cluster.committed_of_all(coordinator, &committing)).collect();
        let groups = described.into_iter().map(|(group, description)| {
            let offsets = committed.remove(&group.name).transpose()?.unwrap_or_default();
            Ok(reported_group(group, description?, offsets))
        });
        groups.collect()
    }

    /// Adds the offsets of share groups. `offsets` has them by the groups' names.
    pub(super) fn add_share_offsets(
        &self,
        groups: &mut [Group],
        mut offsets: HashMap<String, ShareProgress>,
    ) {
        let Ok(metadata) = self.cluster.metadata() else { return };
        for group in groups {
            (group.shared_offsets, group.finished) = offsets.remove(&group.name).unwrap_or_default();
            let mut topics: BTreeMap<Uuid, Vec<i32>> = BTreeMap::new();
            for (id, partition) in group.shared_offsets.keys() {
                topics.entry(*id).or_default().push(*partition);
            }
            let shared = topics.into_iter().filter_map(|(id, partitions)| {
                let topic = metadata.topics.iter().find(|topic| topic.id == Some(id))?;
                Some(SharedTopic { id, name: topic.name.clone(), partitions })
            });
            group.shared = shared.collect();
        }
    }

    /// Lists the groups again while a coordinator is missing, since that is normal for a moment after an election.
    fn listed_groups(&self, only: Option<&[u8]>) -> Result<(Vec<client::Group>, Spread), LogError> {
        let patience = DESCRIBE_TIMEOUT.min(self.cluster.settings().timeout);
        let deadline = Instant::now() + patience;
        let mut pauses = Pauses::new();
        loop {
            let answer = self.cluster.groups();
            if only.is_none() {
                warn_of_silence(&answer);
            }
            // A silent broker has had its time already.
            let cluster = match &answer {
                Ok(partial) if partial.errors.is_empty() => self.cluster.clone(),
                _ => self.cluster.with_timeout(patience),
            };
            let (groups, mut spread) = self.listed(OFFSETS_TOPIC, answer)?;
            let has_vacancy = match only {
                None => vacancies::add_all(&cluster, &groups, &mut spread),
                Some(name) if groups.iter().any(|group| group.name.as_bytes() == name) => Ok(false),
                Some(name) => {
                    vacancies::add_one(&cluster, &String::from_utf8_lossy(name), &groups, &mut spread)
                }
            };
            let has_vacancy =
                has_vacancy.map_err(|error| failure(&self.path, "ask the coordinators", &error))?;
            if has_vacancy && pauses.sleep_before(deadline, &VACANCY) {
                continue;
            }
            if only.is_none() {
                let is_in_doubt = has_vacancy || vacancies::may_all_be_vacant(&cluster, &groups, &spread);
                if !self.had_vacancy.swap(is_in_doubt, Ordering::Relaxed) && is_in_doubt {
                    tracing::warn!("{}", if has_vacancy { VACANCY } else { NO_COORDINATOR });
                }
            }
            return Ok((groups, spread));
        }
    }

    /// The first offset of each partition that the groups read, and the offset after the last one. `None` if no broker
    /// reports them.
    pub(super) fn ends(&self, groups: &[Group]) -> LogEnds {
        let mut places = BTreeSet::new();
        for group in groups {
            places.extend(group.offsets.keys().cloned());
            for (topic, partitions) in group.members.values().flat_map(|member| group.assignment(member)) {
                if let AssignedTopic::Name(topic) = topic {
                    places.extend(partitions.iter().map(|partition| (topic.clone(), *partition)));
                }
            }
            for SharedTopic { name, partitions, .. } in &group.shared {
                places.extend(partitions.iter().map(|partition| (name.clone(), *partition)));
            }
        }
        let named = |(topic, partition): &(String, PartitionId)| TopicPartition {
            topic: topic.clone(),
            partition: *partition,
        };
        let partitions: Vec<TopicPartition> = places.iter().map(named).collect();
        let cluster = self.cluster.with_timeout(ENDS_TIMEOUT);
        let (starts, ends) = (cluster.offsets(&partitions, At::Start), cluster.offsets(&partitions, At::End));
        let offset = |found: Result<Option<(Offset, Timestamp)>, ClientError>| Some(found.ok()??.0);
        let range = |start, end| Some(offset(start)?..offset(end)?);
        let ends = places.into_iter().zip(starts).zip(ends);
        ends.map(|((place, start), end)| (place, range(start, end))).collect()
    }

    /// Returns `None` if the brokers can't list transactions, as before Kafka 3.0.
    pub(super) fn transactions(&self) -> Result<Option<CoordinatorEntries<TransactionalId>>, LogError> {
        let answer = self.cluster.transactions();
        let mut errors = answer.iter().flat_map(|partial| &partial.errors);
        if errors.any(|error| error.kind() == client::ErrorKind::Unsupported) {
            return Ok(None);
        }
        warn_of_silence(&answer);
        let (transactions, spread) = self.listed(TRANSACTIONS_TOPIC, answer)?;
        let known = |one: client::Transaction| TransactionalId {
            id: one.id,
            producer: one.producer,
            epoch: one.producer_epoch,
            state: one.state,
            started: one.started.map(|time| time.0),
            timeout_ms: one.is_described.then_some(one.timeout_ms.into()),
            partitions: one.partitions.into_iter().map(|one| (one.topic, one.partition)).collect(),
        };
        Ok(Some(CoordinatorEntries { found: transactions.into_iter().map(known).collect(), spread }))
    }

    pub(super) fn sees_all_transactions(&self) -> bool {
        self.cluster.sees_all_transactions().unwrap_or(false)
    }

    pub(super) fn partition_count(&self, topic: &str) -> Option<PartitionId> {
        self.cluster.last_metadata().topic(topic)?.partitions.len().try_into().ok()
    }

    /// Collects the brokers' answers. Partitions of `topic` whose leaders have not answered count as missing.
    fn listed<T>(
        &self,
        topic: &str,
        answer: Result<Partial<T>, ClientError>,
    ) -> Result<(Vec<T>, Spread), LogError> {
        let failure = |error: &ClientError| failure(&self.path, "ask the coordinators", error);
        let Partial { found, errors } = answer.map_err(|error| failure(&error))?;
        let metadata = self.cluster.metadata().map_err(|error| failure(&error))?;
        if let Some(error) = errors.first().filter(|_| errors.len() >= metadata.brokers.len()) {
            return Err(failure(error));
        }
        let Some(topic) = metadata.topic(topic) else {
            // The cluster has nothing to coordinate yet, or the user may not see the topic.
            let count = errors.is_empty().then_some(0);
            return Ok((found, Spread { count, ..Spread::default() }));
        };
        let has_answered = |leader| {
            let address = metadata.broker(leader).map(Broker::address);
            address.is_some_and(|address| errors.iter().all(|error| error.broker() != Some(&address)))
        };
        let missing = topic.partitions.iter().filter(|one| !one.leader.is_some_and(has_answered));
        let missing = missing.map(|one| one.id).collect();
        let count = i32::try_from(topic.partitions.len()).ok();
        Ok((found, Spread { count, missing, ..Spread::default() }))
    }

    /// The open transactions of `partitions`, as their leaders report them.
    pub(super) fn open_transactions(&self, partitions: &[Arc<Partition>]) -> OpenTransactions {
        let mut names: Vec<_> = partitions.iter().map(|partition| &partition.name).collect();
        let decided = self.cluster.with_timeout(DESCRIBE_TIMEOUT).without_transactions(&names);
        names.retain(|name| !decided.contains(name));
        let begun = Instant::now();
        let ask = |name: &&TopicPartition| {
            ((*name).clone(), (begun.elapsed() < SEARCH).then(|| self.producers(name)))
        };
        let mut open = OpenTransactions::default();
        let Ok(()) = Crew::of(SIDE_BY_SIDE).each(&names, ask, |(name, found)| {
            match found {
                Some(Ok(found)) => open.found.extend(found.into_iter().map(|txn| (name.clone(), txn))),
                Some(Err(error)) => {
                    tracing::warn!(%error, "open transactions are not known");
                    open.not_searched.push(name);
                }
                None => open.not_searched.push(name),
            }
            Ok::<_, Infallible>(())
        });
        open
    }

    /// The transactions that a partition's leader says are open.
    fn producers(&self, partition: &TopicPartition) -> Result<Vec<OpenTxn>, ClientError> {
        let producers = self.cluster.producers(partition)?;
        let open = producers.into_iter().filter_map(|producer| {
            let first = producer.transaction_start?;
            // The leader knows only the time of the last batch. Retention may have deleted the first one.
            let options = FetchOptions { max_bytes: 1, ..FetchOptions::default() };
            let fetched = self.cluster.fetch(partition, first, options).ok();
            let since = fetched.and_then(|fetched| Some(Header::peek(&fetched.records).ok()?.max_timestamp));
            Some(OpenTxn {
                producer: producer.id,
                epoch: i16::try_from(producer.epoch).unwrap_or(-1),
                first,
                since: since.unwrap_or(producer.last_timestamp),
            })
        });
        Ok(open.collect())
    }
}

/// Calls `ask` with the groups of each coordinator, side by side. Returns the result for each group.
fn at_coordinators<T: Send>(
    groups: &[client::Group],
    ask: impl Fn(BrokerId, &[&client::Group]) -> Vec<T> + Sync,
) -> impl Iterator<Item = (&str, T)> {
    let mut by_coordinator: BTreeMap<BrokerId, Vec<_>> = BTreeMap::new();
    groups.iter().for_each(|group| by_coordinator.entry(group.coordinator).or_default().push(group));
    let (by_coordinator, mut results) = (Vec::from_iter(by_coordinator), Vec::new());
    let Ok(()) = Crew::of(SIDE_BY_SIDE).each(
        &by_coordinator,
        |(coordinator, groups)| ask(*coordinator, groups),
        |some| {
            results.extend(some);
            Ok::<_, Infallible>(())
        },
    );
    by_coordinator.into_iter().flat_map(|(_, groups)| groups).map(|group| group.name.as_str()).zip(results)
}

fn warn_of_silence<T>(answer: &Result<Partial<T>, ClientError>) {
    for error in answer.iter().flat_map(|partial| &partial.errors) {
        tracing::warn!(%error, "a coordinator has not answered");
    }
}

/// Joins what a coordinator has said about a group.
fn reported_group(
    group: &client::Group,
    description: Option<client::Description>,
    committed: Vec<client::Committed>,
) -> Group {
    let kind = GroupType::of(&group.kind);
    let state = if group.state.is_empty() { "Unknown" } else { &group.state };
    let mut described = Group::without_records(group.name.clone(), kind.unwrap_or(GroupType::Classic));
    described.coordinator = Some(group.coordinator);
    described.has_unknown = kind.is_none();
    described.has_members = description.is_some() || state == "Empty";
    described.reported_state = Some(state.to_owned());
    if let Some(client::Description { epoch, assignor, members }) = description {
        described.epoch = epoch.map(i64::from);
        described.assignor = assignor;
        let members = members.into_iter().map(|member| (member.id.clone(), Member::reported(member)));
        described.members = members.collect();
    }
    described.offsets = committed
        .into_iter()
        .map(|one| ((one.partition.topic.clone(), one.partition.partition), Committed::reported(one)))
        .collect();
    described
}
