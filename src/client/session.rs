//! Fetch sessions (KIP-227): the broker remembers the partitions, so a request names only those that have changed.
//!
//! A broker may refuse a session or forget it. Requests then name all partitions again.

use std::collections::{HashMap, HashSet};

use kafka_protocol::messages::FetchRequest;
use kafka_protocol::messages::fetch_request::ForgottenTopic;

use super::targets::{FetchPosition, by_topic};
use crate::units::{Offset, TopicPartition};

/// A broker keeps only a thousand sessions, and a request for fewer partitions than this is small anyway.
const LEAST_PARTITIONS: usize = 10;

/// The state of one session with one broker.
#[derive(Debug, Default)]
pub(crate) struct FetchSession {
    /// 0 if the broker has given none.
    id: i32,
    /// The number of the next request. 0 asks for a new session.
    epoch: i32,
    /// The offset and the leader epoch that the broker has for each partition.
    sent: HashMap<TopicPartition, (Offset, i32)>,
}

impl FetchSession {
    /// Adds the session to a request. Returns the positions that the request has to name.
    pub(super) fn begin<'p, 'a>(
        &mut self,
        request: &mut FetchRequest,
        positions: &'p [FetchPosition<'a>],
    ) -> Vec<&'p FetchPosition<'a>> {
        if self.id == 0 && positions.len() < LEAST_PARTITIONS {
            return positions.iter().collect();
        }
        (request.session_id, request.session_epoch) = (self.id, self.epoch);
        if self.epoch == 0 {
            self.sent.clear();
        }
        let changed = positions.iter().filter(|position| self.update(position)).collect();
        if self.sent.len() > positions.len() {
            let kept: HashSet<_> = positions.iter().map(|position| position.target.partition).collect();
            let gone: Vec<_> = self.sent.extract_if(|partition, _| !kept.contains(partition)).collect();
            let topics = by_topic(gone.iter().map(|(partition, _)| (partition, partition.partition)));
            let forget = |(name, ids)| ForgottenTopic::default().with_topic(name).with_partitions(ids);
            request.forgotten_topics_data = topics.into_iter().map(forget).collect();
        }
        changed
    }

    /// Returns whether the broker doesn't have this position yet.
    fn update(&mut self, position: &FetchPosition<'_>) -> bool {
        let new = (position.from, position.target.epoch_number());
        let is_new = self.sent.get(position.target.partition) != Some(&new);
        if is_new {
            self.sent.insert(position.target.partition.clone(), new);
        }
        is_new
    }

    /// Notes the session id of an answer. `None` if the request has failed, so that the broker's state is unknown.
    pub(super) fn end(&mut self, answered: Option<i32>) {
        (self.id, self.epoch) = match answered {
            None => (self.id, 0),
            Some(0) => (0, 0),
            Some(id) => (id, self.epoch.checked_add(1).unwrap_or(1)),
        };
    }
}
