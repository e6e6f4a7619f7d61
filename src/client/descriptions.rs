//! The members of groups. Each kind of group has its own request.

use bytes::{Buf, Bytes};
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, DescribeGroupsRequest, ShareGroupDescribeRequest,
    consumer_group_describe_response, describe_groups_response, share_group_describe_response,
};
use kafka_protocol::protocol::StrBytes;

use super::cluster::{Attempt, Cluster};
use super::error::{ClientError, ErrorKind, check, unanswered};
use super::groups::{ByGroup, Description, Group, Member, id_lists};
use super::metadata::BrokerId;
use super::streams::{StreamsGroupDescribeRequest, StreamsGroupDescribeResponse};
use super::targets::partitions;
use crate::units::TopicPartition;

impl Cluster {
    /// The members of a group with their partitions, and what they have agreed on.
    ///
    /// # Errors
    /// If the coordinator has changed since [`Cluster::groups`], or can't describe this kind of group.
    #[cfg(feature = "internals")]
    pub fn describe(&self, group: &Group) -> Result<Description, ClientError> {
        self.describe_all(group.coordinator, &[group]).pop().unwrap_or_else(|| Err(unanswered()))
    }

    /// Describes groups of one coordinator, in a few requests. The results have the order of the groups.
    pub(crate) fn describe_all(
        &self,
        coordinator: BrokerId,
        groups: &[&Group],
    ) -> Vec<Result<Description, ClientError>> {
        self.about_groups("DescribeGroups", groups, |attempt, groups| {
            let mut groups = groups.to_vec();
            groups.sort_by_key(|group| &group.kind);
            let mut described = ByGroup::new();
            for alike in groups.chunk_by(|one, other| one.kind == other.kind) {
                match self.describe_alike(attempt, coordinator, alike) {
                    Err(error) if error.kind() == ErrorKind::Unsupported => {
                        described.extend(alike.iter().map(|group| (group.name.clone(), Err(error.clone()))));
                    }
                    found => described.extend(found?),
                }
            }
            Ok(described)
        })
    }

    /// Fails if the user may not see a group of this name. Any broker checks that, before it looks for the group.
    pub(crate) fn check_group_right(&self, name: &str) -> Result<(), ClientError> {
        let request =
            DescribeGroupsRequest::default().with_groups(vec![StrBytes::from_string(name.to_owned()).into()]);
        let code = self.ask_any(&request, &self.limit(), |answer| {
            Ok(answer.groups.first().ok_or_else(unanswered)?.error_code)
        })?;
        check(code)
            .or_else(|error| if error.kind() == ErrorKind::NotAuthorized { Err(error) } else { Ok(()) })
    }

    /// Describes groups of the same kind.
    fn describe_alike(
        &self,
        attempt: &Attempt,
        coordinator: BrokerId,
        groups: &[&Group],
    ) -> Result<ByGroup<Description>, ClientError> {
        // The requests and answers of all kinds have the same shape, but no common trait.
        macro_rules! describe {
            ($request:expr, $convert:ident) => {{
                let requests: Vec<_> = id_lists(groups).map($request).collect();
                let groups =
                    self.ask_all(attempt, coordinator, &requests)?.into_iter().flat_map(|one| one.groups);
                Ok(groups.map(|group| (group.group_id.to_string(), $convert(group))).collect())
            }};
        }
        match groups.first().map_or("", |group| &group.kind) {
            "classic" => describe!(|ids| DescribeGroupsRequest::default().with_groups(ids), of_classic),
            "consumer" => {
                describe!(|ids| ConsumerGroupDescribeRequest::default().with_group_ids(ids), of_consumer)
            }
            "share" => describe!(|ids| ShareGroupDescribeRequest::default().with_group_ids(ids), of_share),
            "streams" => {
                let requests: Vec<_> = id_lists(groups).map(StreamsGroupDescribeRequest::new).collect();
                let answers = self.ask_all(attempt, coordinator, &requests)?;
                let all: Result<Vec<_>, _> =
                    answers.iter().map(StreamsGroupDescribeResponse::groups).collect();
                Ok(all?.into_iter().flatten().collect())
            }
            kind => {
                Err(ClientError::new(ErrorKind::Unsupported, format!("{kind} groups can't be described")))
            }
        }
    }
}

fn of_classic(described: describe_groups_response::DescribedGroup) -> Result<Description, ClientError> {
    check(described.error_code)?;
    let is_consumer = described.protocol_type.as_str() == "consumer";
    let members = described.members.into_iter().map(|member| Member {
        id: member.member_id.to_string(),
        instance_id: member.group_instance_id.map(|id| id.to_string()),
        client_id: member.client_id.to_string(),
        host: member.client_host.to_string(),
        assignment: if is_consumer { assignment(member.member_assignment) } else { Vec::new() },
    });
    let assignor = Some(described.protocol_data.to_string()).filter(|name| !name.is_empty());
    Ok(Description { epoch: None, assignor, members: members.collect() })
}

fn of_consumer(
    described: consumer_group_describe_response::DescribedGroup,
) -> Result<Description, ClientError> {
    check(described.error_code)?;
    let members = described.members.into_iter().map(|member| Member {
        id: member.member_id.to_string(),
        instance_id: member.instance_id.map(|id| id.to_string()),
        client_id: member.client_id.to_string(),
        host: member.client_host.to_string(),
        assignment: partitions(
            member.assignment.topic_partitions.iter().map(|one| (&*one.topic_name, &one.partitions)),
        ),
    });
    let members = members.collect();
    Ok(Description { epoch: Some(described.group_epoch), assignor: None, members })
}

fn of_share(described: share_group_describe_response::DescribedGroup) -> Result<Description, ClientError> {
    check(described.error_code)?;
    let members = described.members.into_iter().map(|member| Member {
        id: member.member_id.to_string(),
        instance_id: None,
        client_id: member.client_id.to_string(),
        host: member.client_host.to_string(),
        assignment: partitions(
            member.assignment.topic_partitions.iter().map(|one| (&*one.topic_name, &one.partitions)),
        ),
    });
    let members = members.collect();
    Ok(Description { epoch: Some(described.group_epoch), assignor: None, members })
}

/// Reads the assignment of a member of a classic group: a version, then topics with their partitions. Consumers
/// write it themselves, so it may be anything; what can't be read is left out.
fn assignment(mut bytes: Bytes) -> Vec<TopicPartition> {
    let mut found = Vec::new();
    let mut read = || {
        bytes.try_get_i16().ok()?;
        for _ in 0..bytes.try_get_i32().ok()? {
            let len = usize::try_from(bytes.try_get_i16().ok()?).ok()?;
            let name = (len <= bytes.len()).then(|| bytes.split_to(len))?;
            let topic = std::str::from_utf8(&name).ok()?;
            for _ in 0..bytes.try_get_i32().ok()? {
                let partition = bytes.try_get_i32().ok()?;
                found.push(TopicPartition { topic: topic.to_owned(), partition });
            }
        }
        Some(())
    };
    // The version doesn't matter: newer ones only add fields at the end.
    let _ = read();
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn assignments_are_read_as_far_as_they_are_sound() {
        let whole = b"\0\x01\0\0\0\x01\0\x06orders\0\0\0\x02\0\0\0\0\0\0\0\x03\xff\xff\xff\xff";
        let of = |bytes: &'static [u8]| -> Vec<_> {
            assignment(Bytes::from_static(bytes)).iter().map(ToString::to_string).collect()
        };
        assert_eq!(of(whole), ["orders-0", "orders-3"]);
        assert_eq!(of(&whole[..24]), ["orders-0"]);
        assert_eq!(of(b"\0\0\x7f\xff\xff\xff\0\x01"), [""; 0]);
        assert_eq!(of(b""), [""; 0]);
    }
}
