//! The simulated brokers' answers to `Fetch`: limits (KIP-74), sessions (KIP-227) and diverging epochs (KIP-595).

use std::collections::HashMap;
use std::ops::Range;
use std::time::{Duration, Instant};

use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::fetch_request::FetchPartition;
use kafka_protocol::messages::fetch_response::{EpochEndOffset, FetchableTopicResponse, PartitionData};
use kafka_protocol::messages::{ApiKey, FetchRequest, FetchResponse};
use kafka_protocol::records::Compression;
use parking_lot::{Condvar, MutexGuard};

use super::answers::topic;
use super::log::Batch;
use super::{Damage, Fault, Log, State};
use crate::common::batches::Plan;

/// The session epochs of a full request that wants a session, and of one that doesn't.
const NEW_SESSION: i32 = 0;
const NO_SESSION: i32 = -1;

#[derive(Default)]
pub(super) struct Sessions {
    by_broker_and_id: HashMap<(usize, i32), Session>,
    last_id: i32,
}

/// The partitions of a fetch, in the order in which they are filled.
#[derive(Default)]
struct Session {
    /// 0 if the broker doesn't keep the session.
    id: i32,
    next_epoch: i32,
    partitions: Vec<SessionPartition>,
}

struct SessionPartition {
    requested: FetchPartition,
    /// The log start offset and the high watermark that the client was told last.
    reported: Option<(i64, i64)>,
}

/// One partition's result for a Fetch request.
enum Outcome {
    /// The indexes of batches.
    Batches(Range<usize>),
    Diverged(i32, i64),
    OutOfRange,
}

/// The room that is left in an answer.
struct Room {
    bytes: usize,
    /// The first batch of an answer comes whole, whatever the limits are.
    is_empty: bool,
}

pub(super) fn answer(
    state: &mut MutexGuard<'_, State>,
    changed: &Condvar,
    broker: usize,
    request: &FetchRequest,
) -> FetchResponse {
    let mut session = match state.take_session(broker, request) {
        Ok(session) => session,
        Err(error) => return FetchResponse::default().with_error_code(error.code()),
    };
    session.update(request);
    let until = Instant::now() + Duration::from_millis(request.max_wait_ms.try_into().unwrap());
    while request.min_bytes > 0 && !state.has_news(broker, &session) && Instant::now() < until {
        changed.wait_until(state, until);
    }
    let mut answer = FetchResponse::default().with_throttle_time_ms(state.throttle(ApiKey::Fetch));
    if answer.throttle_time_ms == 0 {
        let partitions = state.fill(broker, &mut session, request.max_bytes.try_into().unwrap());
        let topic = FetchableTopicResponse::default().with_topic(topic()).with_partitions(partitions);
        answer.responses.extend(Some(topic).filter(|topic| !topic.partitions.is_empty()));
    } else if request.session_epoch == NEW_SESSION {
        session.id = 0;
    }
    answer.session_id = session.id;
    if session.id != 0 {
        state.sessions.by_broker_and_id.insert((broker, session.id), session);
    }
    answer
}

impl Session {
    fn update(&mut self, request: &FetchRequest) {
        self.next_epoch += 1;
        for requested in request.topics.iter().flat_map(|topic| &topic.partitions).cloned() {
            match self.partitions.iter_mut().find(|one| one.requested.partition == requested.partition) {
                Some(known) => known.requested = requested,
                None => self.partitions.push(SessionPartition { requested, reported: None }),
            }
        }
        for forgotten in &request.forgotten_topics_data {
            self.partitions.retain(|one| !forgotten.partitions.contains(&one.requested.partition));
        }
    }
}

impl State {
    fn take_session(&mut self, broker: usize, request: &FetchRequest) -> Result<Session, ResponseError> {
        let known = self.sessions.by_broker_and_id.remove(&(broker, request.session_id));
        let mut commits = |wanted| self.take_fault(|fault| (fault == wanted).then_some(())).is_some();
        match request.session_epoch {
            NO_SESSION => Ok(Session::default()),
            NEW_SESSION if commits(Fault::RefusedSession) => Ok(Session::default()),
            NEW_SESSION => {
                self.sessions.last_id += 1;
                Ok(Session { id: self.sessions.last_id, ..Session::default() })
            }
            epoch => match known.filter(|_| !commits(Fault::EvictedSession)) {
                Some(session) if session.next_epoch == epoch => Ok(session),
                Some(_) => Err(ResponseError::InvalidFetchSessionEpoch),
                None => Err(ResponseError::FetchSessionIdNotFound),
            },
        }
    }

    /// Whether a waiting fetch is answered now.
    fn has_news(&self, broker: usize, session: &Session) -> bool {
        let has_news = |requested: &FetchPartition| {
            let log = &self.logs[requested.partition as usize];
            log.refusal(broker, requested.current_leader_epoch).is_some()
                || log.is_lagging()
                || self.is_computed && requested.fetch_offset < log.end
                || !matches!(outcome(log, requested), Outcome::Batches(batches) if batches.is_empty())
        };
        session.partitions.is_empty() || session.partitions.iter().any(|one| has_news(&one.requested))
    }

    /// Returns the partitions about which the client learns something. Those with batches move to the session's end.
    fn fill(&mut self, broker: usize, session: &mut Session, max_bytes: usize) -> Vec<PartitionData> {
        let mut room = Room { bytes: max_bytes.min(self.fetch_max_bytes), is_empty: true };
        let (mut answers, mut served) = (Vec::new(), Vec::new());
        for mut one in std::mem::take(&mut session.partitions) {
            let data = self.read(broker, &one.requested, &mut room).unwrap_or_else(|code| {
                PartitionData::default().with_error_code(code).with_high_watermark(-1)
            });
            let has_batches = data.records.as_ref().is_some_and(|bytes| !bytes.is_empty());
            let offsets = Some((data.log_start_offset, data.high_watermark));
            let has_failed = data.error_code != 0 || data.diverging_epoch.epoch >= 0;
            if std::mem::replace(&mut one.reported, offsets) != offsets || has_batches || has_failed {
                answers.push(data.with_partition_index(one.requested.partition));
            }
            if has_batches { &mut served } else { &mut session.partitions }.push(one);
        }
        session.partitions.append(&mut served);
        answers
    }

    fn read(
        &mut self,
        broker: usize,
        requested: &FetchPartition,
        room: &mut Room,
    ) -> Result<PartitionData, i16> {
        if self.denies_reading {
            return Err(ResponseError::TopicAuthorizationFailed.code());
        }
        let broker = match self.follower {
            Some(follower) if follower == broker => self.logs[requested.partition as usize].leader,
            Some(follower) => {
                return Ok(PartitionData::default().with_preferred_read_replica((follower as i32).into()));
            }
            None => broker,
        };
        let log = self.log_for(ApiKey::Fetch, broker, requested.partition, requested.current_leader_epoch)?;
        let data = PartitionData::default()
            .with_log_start_offset(log.start)
            .with_high_watermark(log.high_watermark())
            .with_last_stable_offset(log.last_stable());
        let outcome = outcome(log, requested);
        log.count_answer();
        match outcome {
            Outcome::OutOfRange => Err(ResponseError::OffsetOutOfRange.code()),
            Outcome::Diverged(epoch, end) => {
                Ok(data
                    .with_diverging_epoch(EpochEndOffset::default().with_epoch(epoch).with_end_offset(end)))
            }
            Outcome::Batches(_) if self.is_computed => {
                let bytes = self.compute(requested, room.bytes, room.is_empty.into());
                room.bytes = room.bytes.saturating_sub(bytes.len());
                room.is_empty &= bytes.is_empty();
                Ok(data.with_records(Some(bytes.into())))
            }
            Outcome::Batches(batches) if self.cuts_anew && !batches.is_empty() => {
                Ok(data.with_records(Some(self.cut_anew(requested).into())))
            }
            Outcome::Batches(batches) => {
                Ok(data.with_records(Some(self.send(requested, batches, room).into())))
            }
        }
    }

    /// Returns the bytes of as many batches as fit. The last one may be cut.
    fn send(&mut self, requested: &FetchPartition, batches: Range<usize>, room: &mut Room) -> Vec<u8> {
        let partition = requested.partition as usize;
        let Some(first) = self.logs[partition].batches[batches.clone()].first() else { return Vec::new() };
        let first_len = first.bytes.len();
        let limit = room.bytes.min(requested.partition_max_bytes.try_into().unwrap());
        let limit = if room.is_empty { limit.max(first_len) } else { limit };
        if first_len > limit || self.take_fault(|fault| (fault == Fault::EmptyAnswer).then_some(())).is_some()
        {
            return Vec::new();
        }
        let (mut bytes, mut whole) = (Vec::new(), Vec::new());
        for index in batches {
            let begin = bytes.len();
            bytes.extend_from_slice(&self.logs[partition].batches[index].bytes);
            if bytes.len() > limit {
                bytes.truncate(limit);
                break;
            }
            whole.push((index, begin..bytes.len()));
        }
        let chosen = self.numbers.below(whole.len());
        let (index, positions) = whole.swap_remove(chosen);
        if let Some(damage) = self.take_damage(partition, index) {
            damage.apply(&mut bytes[positions], chosen, &mut self.numbers);
        }
        *room = Room { bytes: room.bytes.saturating_sub(bytes.len()), is_empty: false };
        self.traffic.batch_bytes += bytes.len();
        bytes
    }

    /// Returns a few batches of any length and codec. The first one may begin before the requested offset.
    fn cut_anew(&mut self, requested: &FetchPartition) -> Vec<u8> {
        let log = &self.logs[requested.partition as usize];
        let first = requested.fetch_offset - [0, 0, 3][self.numbers.below(3)];
        let mut records = log.records().filter(|record| record.offset >= first).cloned().peekable();
        let mut bytes = Vec::new();
        for _ in 0..=self.numbers.below(3) {
            if records.peek().is_some() {
                let own = records.by_ref().take(4 + self.numbers.below(30)).collect();
                let plan = Plan::of(own, [Compression::None, Compression::Lz4][self.numbers.below(2)]);
                bytes.extend(Batch::new(plan, if self.hides_history { -1 } else { 0 }).bytes);
            }
        }
        self.traffic.batch_bytes += bytes.len();
        bytes
    }

    fn take_damage(&mut self, partition: usize, index: usize) -> Option<Damage> {
        let (has_gaps, was_damaged) =
            (self.logs[partition].has_gaps, self.logs[partition].batches[index].was_damaged);
        let damage = self.take_fault(|fault| match fault {
            Fault::Damage(Damage::BaseOffset) if has_gaps => None,
            Fault::Damage(damage) if !was_damaged => Some(damage),
            _ => None,
        })?;
        self.logs[partition].batches[index].was_damaged = true;
        Some(damage)
    }
}

/// Follows Kafka's `Partition.readRecords`.
fn outcome(log: &Log, requested: &FetchPartition) -> Outcome {
    let (offset, last_epoch) = (requested.fetch_offset, requested.last_fetched_epoch);
    if offset < log.start {
        return Outcome::OutOfRange;
    }
    match log.end_of_epoch(last_epoch) {
        Some((epoch, end)) if epoch < last_epoch || end < offset => Outcome::Diverged(epoch, end),
        None if last_epoch >= 0 => Outcome::OutOfRange,
        _ if offset > log.end => Outcome::OutOfRange,
        _ => {
            let below = |offset| log.batches.partition_point(|batch| batch.plan.last < offset);
            Outcome::Batches(below(offset)..below(offset.max(log.high_watermark())))
        }
    }
}
