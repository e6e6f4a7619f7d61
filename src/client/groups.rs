//! Consumer groups and share groups, and the offsets that they have committed.
//!
//! Every broker lists the groups that it coordinates, so `FindCoordinator` is not needed. That request would
//! create `__consumer_offsets` in a cluster without groups.

use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use kafka_protocol::messages::{GroupId, ListGroupsRequest, OffsetFetchRequest};
use kafka_protocol::protocol::StrBytes;

use super::cluster::{Attempt, Cluster};
use super::error::{ClientError, ErrorKind, check, unanswered};
use super::metadata::BrokerId;
use super::named::ByName;
use super::partial::Partial;
use crate::units::{LeaderEpoch, Offset, TopicPartition};

/// Keeps the answers small if groups read many partitions.
const GROUPS_PER_REQUEST: usize = 250;

/// A coordinator's result for each group, by group name.
pub(super) type ByGroup<T> = ByName<T>;

/// A group as its coordinator lists it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Group {
    /// `group.id`.
    pub name: String,
    /// `classic`, `consumer`, `share` or `streams`. Brokers before 3.8 have only classic groups.
    pub kind: String,
    /// For example `Stable` or `Empty`. Brokers before 2.6 don't report it.
    pub state: String,
    /// The broker that coordinates the group.
    pub coordinator: BrokerId,
}

/// The members and the state of one group, as its coordinator describes them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Description {
    /// Changes with the members and their subscriptions. `None` for classic groups.
    pub epoch: Option<i32>,
    /// The assignor that the members of a classic group have agreed on.
    pub assignor: Option<String>,
    /// In no order.
    pub members: Vec<Member>,
}

/// A member of a group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// Chosen by the coordinator or the client when it joined.
    pub id: String,
    /// `group.instance.id`, if the member is static.
    pub instance_id: Option<String>,
    /// The client's name for itself.
    pub client_id: String,
    /// The address that it connects from.
    pub host: String,
    /// The partitions that it reads.
    pub assignment: Vec<TopicPartition>,
}

/// An offset that a group has committed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Committed {
    /// The partition.
    pub partition: TopicPartition,
    /// The offset of the next record that the group will read.
    pub offset: Offset,
    /// The leader epoch of the last record that was read, if the consumer has reported it.
    pub leader_epoch: Option<LeaderEpoch>,
    /// A text of the consumer.
    pub metadata: String,
}

/// Reads the offsets of a group in an answer to `OffsetFetch`. Its two forms have the same fields in different types.
macro_rules! committed_in {
    ($group:expr) => {
        check($group.error_code).and_then(|()| {
            let mut committed = Vec::new();
            for topic in $group.topics {
                for one in topic.partitions {
                    check(one.error_code)?;
                    let partition =
                        TopicPartition { topic: topic.name.to_string(), partition: one.partition_index };
                    let epoch = one.committed_leader_epoch;
                    // -1 means that there is no offset.
                    committed.extend((one.committed_offset >= 0).then(|| Committed {
                        partition,
                        offset: Offset(one.committed_offset),
                        leader_epoch: (epoch >= 0).then_some(LeaderEpoch(epoch)),
                        metadata: one.metadata.unwrap_or_default().to_string(),
                    }));
                }
            }
            Ok(committed)
        })
    };
}

impl Cluster {
    /// The groups of all brokers that are running.
    ///
    /// # Errors
    /// If no metadata can be read. Errors of single brokers are in the result.
    pub fn groups(&self) -> Result<Partial<Group>, ClientError> {
        self.each_broker("ListGroups", |attempt, broker| self.list_groups(attempt, broker))
    }

    /// The groups of one broker. The request is not repeated.
    pub(crate) fn groups_of(&self, broker: BrokerId) -> Result<Vec<Group>, ClientError> {
        self.once(None, |attempt| self.list_groups(attempt, broker))
    }

    fn list_groups(&self, attempt: &Attempt, broker: BrokerId) -> Result<Vec<Group>, ClientError> {
        let answer = self.ask(attempt, broker, &ListGroupsRequest::default())?;
        check(answer.error_code)?;
        let groups = answer.groups.into_iter().map(|group| Group {
            name: group.group_id.to_string(),
            kind: match group.group_type.as_str() {
                "" => "classic".to_owned(),
                kind => kind.to_ascii_lowercase(),
            },
            state: group.group_state.to_string(),
            coordinator: broker,
        });
        Ok(groups.collect())
    }

    /// The offsets that a group has committed. Share groups have none.
    ///
    /// # Errors
    /// If the coordinator has changed since [`Cluster::groups`].
    pub fn committed(&self, group: &Group) -> Result<Vec<Committed>, ClientError> {
        self.committed_of_all(group.coordinator, &[group]).pop().unwrap_or_else(|| Err(unanswered()))
    }

    /// The committed offsets of groups of one coordinator. The results have the order of the groups.
    pub(crate) fn committed_of_all(
        &self,
        coordinator: BrokerId,
        groups: &[&Group],
    ) -> Vec<Result<Vec<Committed>, ClientError>> {
        self.about_groups("OffsetFetch", groups, |attempt, groups| {
            let whole = |id| OffsetFetchRequestGroup::default().with_group_id(id).with_topics(None);
            let request =
                |ids: Vec<_>| OffsetFetchRequest::default().with_groups(ids.into_iter().map(whole).collect());
            let requests: Vec<_> = id_lists(groups).map(request).collect();
            let answers = match self.ask_all(attempt, coordinator, &requests) {
                Err(error) if error.kind() == ErrorKind::Unsupported => {
                    return self.committed_of_each(attempt, coordinator, groups);
                }
                answers => answers?,
            };
            let groups = answers.into_iter().flat_map(|answer| answer.groups);
            Ok(groups.map(|group| (group.group_id.to_string(), committed_in!(group))).collect())
        })
    }

    /// Brokers before 3.0 need a request for each group.
    fn committed_of_each(
        &self,
        attempt: &Attempt,
        coordinator: BrokerId,
        groups: &[&Group],
    ) -> Result<ByGroup<Vec<Committed>>, ClientError> {
        let request = |id| OffsetFetchRequest::default().with_group_id(id).with_topics(None);
        let requests: Vec<_> = id_lists(groups).flatten().map(request).collect();
        let answers = groups.iter().zip(self.ask_all(attempt, coordinator, &requests)?);
        Ok(answers.map(|(group, answer)| (group.name.clone(), committed_in!(answer))).collect())
    }

    /// Calls `ask` for all groups, and again for those with an error that passes. The results have their order.
    pub(super) fn about_groups<T>(
        &self,
        api: &str,
        groups: &[&Group],
        ask: impl Fn(&Attempt, &[&Group]) -> Result<ByGroup<T>, ClientError>,
    ) -> Vec<Result<T, ClientError>> {
        self.about_each(api, groups, |group| &group.name, ask)
    }
}

/// Returns the ids of the groups, in a list for each request.
pub(super) fn id_lists(groups: &[&Group]) -> impl Iterator<Item = Vec<GroupId>> {
    let id = |group: &&Group| StrBytes::from_string(group.name.clone()).into();
    groups.chunks(GROUPS_PER_REQUEST).map(move |groups| groups.iter().map(id).collect())
}
