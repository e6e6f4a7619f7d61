//! Lets producers of different partitions share requests, when all connections for `Produce` to their broker are busy.
//!
//! A connection takes a round trip for each caller, so a thousand callers would wait longer than their time limit. Here they wait in
//! order, and the first one takes the batches of those behind it along. Retries are left to each caller, so they delay no other.

use std::collections::{HashMap, HashSet, VecDeque};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::{Condvar, Mutex};

use super::context::Context;
use super::error::{ClientError, unanswered};
use super::metadata::BrokerId;
use super::pool::{PRODUCE_CONNECTIONS, not_answered_in_time};
use super::time_limit::TimeLimit;
use crate::units::{Offset, PartitionId};

/// A broker works on one request of a connection at a time. So a large load is spread over several, each with about this share.
pub(super) const CONNECTION_BYTES: usize = 4 << 20;

/// See [`end_of_linger`].
const MAX_LINGER: Duration = Duration::from_millis(10);

/// For each partition, the offset of each batch, or why it may not be written.
pub(super) type Answers = Vec<(PartitionId, Vec<Result<Offset, ClientError>>)>;

/// The batches that one caller has for one broker.
#[derive(Debug)]
pub(super) struct TopicBatches {
    pub(super) topic: String,
    pub(super) partitions: Vec<(PartitionId, Vec<Bytes>)>,
}

/// The callers of all brokers.
#[derive(Debug, Default)]
pub(super) struct ProduceQueue {
    brokers: Mutex<HashMap<BrokerId, BrokerQueue>>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct BrokerQueue {
    waiting: VecDeque<Caller>,
    /// The number of callers so far.
    callers: u64,
    /// The number of those that send now.
    senders: usize,
    /// The number of callers that the next sender waits for, and the end of that wait.
    expected: Option<(usize, Instant)>,
}

#[derive(Debug)]
struct Caller {
    number: u64,
    batches: TopicBatches,
    answers: mpsc::Sender<Answers>,
}

/// Frees a connection when it is dropped, also after a panic.
struct Turn<'a> {
    all: &'a ProduceQueue,
    broker: BrokerId,
    callers: usize,
    began: Instant,
}

impl ProduceQueue {
    /// Sends batches by `send`, or lets an earlier caller send them. `send` gets one entry for each topic, and answers in that order.
    pub(super) fn share(
        &self,
        (broker, batches): (BrokerId, TopicBatches),
        (context, limit): (&Context, &TimeLimit),
        send: impl FnOnce(&[TopicBatches]) -> Vec<Answers>,
    ) -> Answers {
        let partitions = Vec::from_iter(batches.partitions.iter().map(|(partition, _)| *partition));
        let failed =
            |error: ClientError| partitions.iter().map(|id| (*id, vec![Err(error.clone())])).collect();
        let (sender, answers) = mpsc::channel();
        match self.wait_for_turn(broker, (batches, sender), context, limit) {
            // The turn ends before the callers get their answers, so that those who return find the next sender waiting.
            Ok(Some((turn, callers))) => send_together(callers, |topics| {
                let _turn = turn;
                send(topics)
            }),
            Ok(None) => {}
            Err(error) => return failed(error),
        }
        answers.recv().unwrap_or_else(|_| failed(unanswered().in_doubt()))
    }

    /// Returns the callers whose batches this one sends. `None` if another caller has taken its batches.
    fn wait_for_turn(
        &self,
        broker: BrokerId,
        (batches, answers): (TopicBatches, mpsc::Sender<Answers>),
        context: &Context,
        limit: &TimeLimit,
    ) -> Result<Option<(Turn<'_>, Vec<Caller>)>, ClientError> {
        let mut brokers = self.brokers.lock();
        let queue = brokers.entry(broker).or_default();
        queue.callers += 1;
        let number = queue.callers;
        queue.waiting.push_back(Caller { number, batches, answers });
        if queue.expected.is_some_and(|(count, _)| count == queue.waiting.len()) {
            self.changed.notify_all();
        }
        loop {
            let queue = brokers.entry(broker).or_default();
            let Ok(place) = queue.waiting.binary_search_by_key(&number, |caller| caller.number) else {
                return Ok(None);
            };
            let (count, until) = queue.expected.unwrap_or((0, limit.end()));
            let lingers = queue.waiting.len() < count && Instant::now() < until;
            if place == 0 && queue.senders < PRODUCE_CONNECTIONS && !lingers {
                (queue.senders, queue.expected) = (queue.senders + 1, None);
                self.changed.notify_all();
                let callers = queue.take_first();
                return Ok(Some((
                    Turn { all: self, broker, callers: callers.len(), began: Instant::now() },
                    callers,
                )));
            }
            if limit.remaining().is_zero() {
                queue.waiting.remove(place);
                self.changed.notify_all();
                return Err(not_answered_in_time());
            }
            let began = Instant::now();
            self.changed.wait_until(&mut brokers, if lingers { until } else { limit.end() });
            context.excuse_if_limited(limit, began);
        }
    }
}

impl BrokerQueue {
    /// Takes the callers for one connection. A partition must not come twice, since a request has only one batch of it.
    fn take_first(&mut self) -> Vec<Caller> {
        let (mut bytes, mut seen) = (0, HashSet::new());
        let fitting = self.waiting.iter().take_while(
            |Caller { batches: TopicBatches { topic, partitions }, .. }| {
                let has_room = bytes < CONNECTION_BYTES;
                bytes += partitions.iter().flat_map(|(_, batches)| batches).map(Bytes::len).sum::<usize>();
                has_room && partitions.iter().all(|(partition, _)| seen.insert((topic, *partition)))
            },
        );
        let count = fitting.count();
        self.waiting.drain(..count).collect()
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        self.all.brokers.lock().entry(self.broker).and_modify(|queue| {
            queue.senders -= 1;
            if self.callers > 1 {
                queue.expected = Some((self.callers + queue.waiting.len(), end_of_linger(self.began)));
            }
        });
        self.all.changed.notify_all();
    }
}

/// Returns the time until which a request waits for the writers of the one before it, which was sent at `began` and has just ended.
///
/// Those writers return one after the other. Without a wait the first one would go alone, and the others would lose a round trip.
pub(crate) fn end_of_linger(began: Instant) -> Instant {
    Instant::now() + MAX_LINGER.min(began.elapsed() / 4)
}

/// Joins the batches of each topic, sends them, and hands each caller its answers.
fn send_together(callers: Vec<Caller>, send: impl FnOnce(&[TopicBatches]) -> Vec<Answers>) {
    let (mut topics, mut receivers) = (Vec::<TopicBatches>::new(), Vec::new());
    for Caller { batches: TopicBatches { topic, partitions }, answers, .. } in callers {
        let index = topics.iter().position(|known| known.topic == topic).unwrap_or_else(|| {
            topics.push(TopicBatches { topic, partitions: Vec::new() });
            topics.len() - 1
        });
        receivers.push((index, Vec::from_iter(partitions.iter().map(|(partition, _)| *partition)), answers));
        topics[index].partitions.extend(partitions);
    }
    let mut all = Vec::from_iter(send(&topics).into_iter().map(HashMap::<_, _>::from_iter));
    for (index, partitions, answers) in receivers {
        let own = partitions.iter().filter_map(|partition| all.get_mut(index)?.remove_entry(partition));
        let _ = answers.send(own.collect());
    }
}
