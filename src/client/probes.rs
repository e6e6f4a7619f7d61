//! Asks which brokers coordinate groups that need not exist. No request here creates `__consumer_offsets`.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{DescribeGroupsRequest, ListOffsetsRequest};
use kafka_protocol::protocol::StrBytes;

use super::cluster::Cluster;
use super::error::{ClientError, ErrorKind, check};
use super::metadata::BrokerId;
use super::rights::is_denied;

/// A user who may describe this group may describe any.
const ANY_GROUP: &str = "topicfs.any-group";
/// A hidden `__consumer_offsets` is taken to have at most so many partitions. Kafka's default is 50.
pub(crate) const HIDDEN_PARTITIONS: usize = 248;
/// Brokers log each name that they deny, so their answer about [`ANY_GROUP`] is kept this long.
const RIGHT_AGE: Duration = Duration::from_secs(60);

/// Each group's coordinator, or else the error of a broker.
pub(crate) type Owners = BTreeMap<String, Result<BrokerId, ClientError>>;

/// Returns made-up groups whose hash codes in Java are consecutive, so that each of `count` partitions has one.
pub(crate) fn probe_names(count: usize) -> Vec<String> {
    let digit = |value: usize| char::from(b'A' + (value % 31) as u8);
    let name =
        |number| format!("{ANY_GROUP}.{}", String::from_iter([number / 961, number / 31, number].map(digit)));
    (0..count).map(name).collect()
}

impl Cluster {
    /// Whether the user lacks DESCRIBE on some groups. False if no broker tells.
    pub(crate) fn may_hide_groups(&self) -> bool {
        let known = *self.hides_groups().lock();
        if let Some((_, hides)) = known.filter(|(asked, _)| asked.elapsed() < RIGHT_AGE) {
            return hides;
        }
        let hides = match self.check_group_right(ANY_GROUP) {
            Err(error) if error.kind() != ErrorKind::NotAuthorized => return false,
            answer => answer.is_err(),
        };
        *self.hides_groups().lock() = Some((Instant::now(), hides));
        hides
    }

    /// Whether the user lacks DESCRIBE on a topic, which need not exist. Asked for its metadata, old brokers create an internal topic.
    pub(crate) fn hides_topic(&self, name: &'static str) -> bool {
        let topic = ListOffsetsTopic::default()
            .with_name(StrBytes::from_static_str(name).into())
            .with_partitions(vec![ListOffsetsPartition::default().with_timestamp(-1)]);
        let request = ListOffsetsRequest::default().with_replica_id((-1).into()).with_topics(vec![topic]);
        self.ask_any(&request, &self.limit(), Ok).is_ok_and(|answer| {
            answer.topics.iter().flat_map(|topic| &topic.partitions).any(|one| is_denied(one.error_code))
        })
    }

    /// Asks each broker which of these groups it coordinates. The result is empty if the brokers don't support that.
    pub(crate) fn coordinators_of(&self, names: &[String]) -> Result<Owners, ClientError> {
        let ids = names.iter().map(|name| StrBytes::from_string(name.clone()).into());
        let request = DescribeGroupsRequest::default().with_groups(ids.collect());
        let mut answers = self.each_broker("DescribeGroups", |attempt, broker| {
            let owners = self.ask(attempt, broker, &request)?.groups.into_iter().map(|group| {
                let refusal = check(group.error_code).err().filter(ClientError::is_passing);
                (group.group_id.to_string(), refusal.map_or(Ok(broker), Err))
            });
            Ok(owners.collect())
        })?;
        // The last answer for a name counts. In some services each broker answers for all groups, and metadata lists the brokers in
        // any order.
        answers.found.sort_by_key(|(_, owner)| owner.as_ref().ok().copied());
        let silence = answers.errors.iter().find(|error| error.is_passing());
        let unanswered = names.iter().filter_map(|name| Some((name.clone(), Err(silence?.clone()))));
        Ok(unanswered.chain(answers.found).collect())
    }
}
