//! One group, whose partition of the hidden `__consumer_offsets` is being handed over to broker 0.

use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::describe_groups_response::DescribedGroup;
use kafka_protocol::messages::list_groups_response::ListedGroup;
use kafka_protocol::messages::offset_fetch_response::{
    OffsetFetchResponsePartition, OffsetFetchResponseTopic,
};
use kafka_protocol::messages::{
    DescribeGroupsRequest, DescribeGroupsResponse, GroupId, ListGroupsResponse, OffsetFetchResponse,
};

use super::State;
use super::answers::topic;

const GROUP: &str = "new";

fn partition_of(group: &str) -> u32 {
    let hash = group.bytes().fold(0_i32, |hash, byte| hash.wrapping_mul(31).wrapping_add(byte.into()));
    hash.unsigned_abs() % 50
}

pub(super) fn offsets() -> OffsetFetchResponse {
    let partitions = vec![OffsetFetchResponsePartition::default()];
    OffsetFetchResponse::default()
        .with_topics(vec![OffsetFetchResponseTopic::default().with_name(topic()).with_partitions(partitions)])
}

impl State {
    pub(super) fn list_groups(&mut self, broker: usize) -> ListGroupsResponse {
        let mut answer = ListGroupsResponse::default();
        match self.handover.as_mut().filter(|_| broker == 0) {
            Some(0) => answer.groups.push(ListedGroup::default().with_group_id(GroupId(GROUP.into()))),
            Some(listings) => *listings -= 1,
            None => {}
        }
        answer
    }

    pub(super) fn describe_groups(
        &self,
        broker: usize,
        request: DescribeGroupsRequest,
    ) -> DescribeGroupsResponse {
        let describe = |id: GroupId| {
            let is_own = broker == 0 && (self.handover < Some(1) || partition_of(&id) != partition_of(GROUP));
            let code = if is_own { 0 } else { ResponseError::NotCoordinator.code() };
            DescribedGroup::default().with_group_id(id).with_error_code(code)
        };
        DescribeGroupsResponse::default().with_groups(request.groups.into_iter().map(describe).collect())
    }
}
