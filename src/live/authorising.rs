//! Asks the brokers whether this process may read a topic, before it shows records from the cache.
//!
//! The question is a fetch at the end of one partition, which needs the ACL READ and brings no records. Requests for offsets would
//! not do, since they need only DESCRIBE. Records that are not cached need no question: their own fetch is one.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::caller::Caller;
use crate::client::{BrokerId, Isolation};
use crate::live::answers::Question;
use crate::live::failures::Failure;
use crate::live::intake::Position;
use crate::live::offsets::{Patience, RECENT, SHORT_TIMEOUT};
use crate::live::partition::ClusterPartition;
use crate::live::shared::Shared;
use crate::log::source::PartitionInfo;

/// A program that keeps opening files gets a verdict of at most this age.
const MAX_AGE: Duration = Duration::from_secs(1);

impl Shared {
    /// See [`LiveSource::check_permission`](crate::log::source::live::LiveSource::check_permission).
    pub(super) fn check_permission(self: &Arc<Self>, partitions: &[&PartitionInfo]) -> Result<(), Failure> {
        let is_lasting = self.cache.is_lasting();
        let may_be_cached = |partition: &Arc<ClusterPartition>| {
            is_lasting && partition.topic.permission.is_granted() || partition.state.lock().has_had_records()
        };
        let Some(partition) = partitions.iter().map(|info| self.partition(info)).find(may_be_cached) else {
            return Ok(());
        };
        let (permission, name, now) = (&partition.topic.permission, &partition.info.name, Instant::now());
        let since =
            permission.openers.note(&Caller::current(), name.partition).map_or(now, |opener| opener.since);
        let is_current = || {
            permission.last().is_some_and(|last| last.time + RECENT >= since && last.time + MAX_AGE >= now)
        };
        // In an outage, the last verdict has to do. The request for offsets knows how long a silent broker is worth waiting for.
        if !is_current()
            && self.ask(&partition, Question::Bounds, Patience::Short).is_ok()
            && let Some(broker) = self.cluster.broker_of(name)
        {
            let turn = permission.turn_at(broker);
            let _my_turn = turn.lock();
            if !is_current() {
                self.ask_permissions(broker, &[&partition]);
                permission.prolong();
            }
        }
        permission.last().and_then(|last| last.refusal).map_or(Ok(()), Err)
    }

    /// Asks in one request about those topics of these partitions that this process has not been allowed to read.
    pub(super) fn ask_first_permissions<'a>(
        &self,
        broker: BrokerId,
        partitions: impl Iterator<Item = &'a Arc<ClusterPartition>>,
    ) {
        let mut topics = HashSet::new();
        let unknown = partitions.filter(|partition| !partition.topic.permission.is_granted());
        let unknown = Vec::from_iter(unknown.filter(|&partition| topics.insert(&partition.info.name.topic)));
        if !unknown.is_empty() {
            self.ask_permissions(broker, &unknown);
        }
    }

    /// The answers also renew the partitions' ends, so opening a growing file takes no second round trip.
    fn ask_permissions(&self, broker: BrokerId, partitions: &[&Arc<ClusterPartition>]) {
        let at_end = |partition: &&Arc<ClusterPartition>| {
            let (term, state) = (self.term_of(partition)?, partition.state.lock());
            Some(Position::new(Arc::clone(partition), &state, term, state.offsets().end))
        };
        let ends = Vec::from_iter(partitions.iter().filter_map(at_end));
        let positions = ends.iter().map(|at| at.to_fetch(1)).collect();
        let cluster = self.cluster.with_timeout(SHORT_TIMEOUT.min(self.cluster.settings().timeout));
        let request = self.need_now();
        let answers = cluster.fetch_all(broker, &[positions], Isolation::ReadUncommitted);
        let answers = answers.unwrap_or_else(|error| vec![Err(error); ends.len()]);
        for (at, answer) in ends.iter().zip(&answers) {
            at.partition.topic.permission.note(answer);
            let mut state = at.partition.state.lock();
            if let Ok(Some(fetched)) = answer
                && let Some(bounds) = at.bounds_in(&state)
                && !at.partition.needs_validation(&state, at.term)
            {
                self.take_offsets(&at.partition, &mut state, bounds, fetched, (broker, request));
            }
        }
    }
}
