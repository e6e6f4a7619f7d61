//! Which broker gets a request, and when a request is repeated.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicI32, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use kafka_protocol::messages::{FetchRequest, MetadataRequest, MetadataResponse};
use parking_lot::Mutex;

use super::api::Api;
use super::context::Context;
use super::error::{ClientError, ErrorCode, ErrorKind, unanswered};
use super::metadata::{Broker, BrokerId, Metadata, Partition};
use super::mismatch;
use super::node::Node;
use super::produce_queue::{Answers, ProduceQueue, TopicBatches};
use super::reach::Reach;
use super::settings::Settings;
use super::time_limit::{Excused, TimeLimit};
use super::traffic::Traffic;
use crate::net::retry::Pauses;
use crate::units::TopicPartition;

/// How old the result of [`Cluster::metadata`] may be.
const LISTING_AGE: Duration = Duration::from_secs(5);

/// How old the metadata may be that says where a partition's leader is. A wrong leader answers with an error,
/// so age does no harm. It is the default of Java's `metadata.max.age.ms`.
const ROUTING_AGE: Duration = Duration::from_secs(300);

/// How long the first contact is repeated while its connections are closed. A load balancer drops single ones, but a tunnel to a
/// wrong address drops all.
const DROPPING_TIME: Duration = Duration::from_secs(2);

/// A Kafka cluster. Clones share connections and metadata, and can be used from any number of threads.
#[derive(Debug, Clone)]
pub struct Cluster {
    shared: Arc<Shared>,
    timeout: Duration,
    /// See [`Self::with_unreplicated_records`].
    counts_unreplicated: bool,
}

#[derive(Debug)]
struct Shared {
    context: Arc<Context>,
    /// By address.
    nodes: Mutex<HashMap<String, Arc<Node>>>,
    cached: Mutex<Option<Cached>>,
    /// Replicas near to this machine that a leader has named, and when.
    near: Mutex<HashMap<TopicPartition, (BrokerId, Instant)>>,
    /// Locked by the thread that asks for metadata, so that others wait for its result.
    refreshing: Mutex<()>,
    /// Moves the time limits of all threads that wait for metadata.
    refresh_excused: Arc<Excused>,
    /// The address that has answered the last request to any broker.
    preferred: Mutex<Option<String>>,
    reach: Reach,
    produced: AtomicU64,
    produce_queue: ProduceQueue,
    /// The last result of [`Cluster::may_hide_groups`], and its time.
    hides_groups: Mutex<Option<(Instant, bool)>>,
}

#[derive(Debug, Clone)]
struct Cached {
    metadata: Arc<Metadata>,
    requested: Instant,
}

/// The metadata and the time limit of one attempt.
#[derive(Debug)]
pub(super) struct Attempt {
    pub(super) metadata: Arc<Metadata>,
    /// Earlier than the time limit of the call, if there is time for another attempt.
    pub(super) deadline: Instant,
    /// Begins at `deadline`.
    pub(super) limit: TimeLimit,
    /// Whether the metadata was requested during this call.
    is_fresh: bool,
    /// The number of the broker that was asked last, for messages; -1 before the first request.
    asked: AtomicI32,
}

impl Cluster {
    /// Connects with the first request, not before.
    pub fn new(settings: Settings) -> Self {
        let timeout = settings.timeout;
        let shared = Shared {
            context: Arc::new(Context::new(settings)),
            nodes: Mutex::default(),
            cached: Mutex::default(),
            near: Mutex::default(),
            refreshing: Mutex::default(),
            refresh_excused: Arc::default(),
            preferred: Mutex::default(),
            reach: Reach::default(),
            produced: AtomicU64::new(0),
            produce_queue: ProduceQueue::default(),
            hides_groups: Mutex::default(),
        };
        Self { shared: Arc::new(shared), timeout, counts_unreplicated: false }
    }

    /// The same cluster with another time limit for each call.
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        Self { timeout, ..self.clone() }
    }

    /// The same cluster, in which a partition's end is the leader's log end offset instead of the high watermark.
    pub(crate) fn with_unreplicated_records(&self) -> Self {
        Self { counts_unreplicated: true, ..self.clone() }
    }

    /// The settings that the cluster was made with.
    pub fn settings(&self) -> &Settings {
        &self.shared.context.settings
    }

    /// Brokers, topics and partitions, as they were a few seconds ago at most. Never creates a topic.
    ///
    /// # Errors
    /// If no broker answers in time. If no broker was ever reached, the call doesn't wait for one that refuses
    /// connections, so a wrong address is reported at once.
    pub fn metadata(&self) -> Result<Arc<Metadata>, ClientError> {
        let oldest = Instant::now().checked_sub(LISTING_AGE);
        let cached = self.metadata_since(oldest, &self.limit());
        Ok(cached.map_err(|error| self.advise_on_timeout(error))?.metadata)
    }

    /// Returns the newest metadata that the client has, without a request. It is empty before the first answer.
    pub fn last_metadata(&self) -> Arc<Metadata> {
        self.shared.cached.lock().as_ref().map(|cached| cached.metadata.clone()).unwrap_or_default()
    }

    /// Counts the calls of [`Self::produce`] that have ended. Known offsets are outdated when the number changes.
    pub fn produced(&self) -> u64 {
        self.shared.produced.load(Ordering::Acquire)
    }

    /// Returns the counts of all requests so far.
    pub fn traffic(&self) -> Traffic {
        *self.shared.context.traffic.lock()
    }

    /// Whether round trips are as short as within a data centre.
    pub(crate) fn is_near(&self) -> bool {
        self.shared.context.is_near.load(Ordering::Relaxed)
    }

    /// Whether a broker before Kafka 3.1 has answered. Its cleaner may remove a tombstone in the pass after its values (KAFKA-4545).
    pub(crate) fn has_old_cleaner(&self) -> bool {
        self.shared.context.has_old_cleaner.load(Ordering::Relaxed)
    }

    pub(super) fn hides_groups(&self) -> &Mutex<Option<(Instant, bool)>> {
        &self.shared.hides_groups
    }

    pub(super) fn count_produced(&self) {
        self.shared.produced.fetch_add(1, Ordering::AcqRel);
    }

    /// Returns the broker that serves reads of a partition, and the leader epoch to send to it.
    pub(super) fn broker_to_read(
        &self,
        attempt: &Attempt,
        partition: &TopicPartition,
    ) -> Result<(BrokerId, i32), ClientError> {
        if let Some(replica) = self.settings().replica {
            return Ok((replica, -1));
        }
        let (found, leader) = attempt.leader(partition)?;
        Ok((leader, found.leader_epoch.map_or(-1, |epoch| epoch.0)))
    }

    /// Returns the `replica_id` of reading requests: -1 for a consumer, or -2 for a tool, which followers answer too. Numbers
    /// from 0 on belong to brokers, which also see records above the high watermark.
    pub(super) fn replica_id(&self) -> i32 {
        if self.settings().replica.is_some() || self.counts_unreplicated { -2 } else { -1 }
    }

    pub(super) const fn timeout(&self) -> Duration {
        self.timeout
    }

    pub(super) fn deadline(&self) -> Instant {
        let now = Instant::now();
        now.checked_add(self.timeout).unwrap_or(now)
    }

    pub(super) fn limit(&self) -> TimeLimit {
        TimeLimit::new(self.deadline())
    }

    /// Repeats `attempt` after errors that pass, until it succeeds or the time is over. The time in which answers arrive
    /// doesn't count, nor do the pauses that brokers demand.
    pub(super) fn repeat<T>(
        &self,
        deadline: Instant,
        mut attempt: impl FnMut(&Attempt) -> Result<T, ClientError>,
    ) -> Result<T, ClientError> {
        let began = Instant::now();
        let mut oldest = oldest_for_routing();
        let (limit, mut pauses) = (TimeLimit::new(deadline), Pauses::new());
        loop {
            let result = self
                .metadata_since(oldest, &limit)
                .and_then(|cached| Attempt::new(cached, began, &limit).run(&mut attempt));
            let error = match result {
                Err(error) if error.is_passing() => error,
                result => return result,
            };
            oldest = Some(Instant::now());
            if !pauses.sleep_before(limit.end(), &error) {
                return Err(self.advise_on_timeout(error));
            }
        }
    }

    /// Names the option that raises the time limit, unless the caller has set its own limit.
    fn advise_on_timeout(&self, error: ClientError) -> ClientError {
        if self.timeout == self.settings().timeout { error.with_timeout_advice(self.timeout) } else { error }
    }

    /// Like [`Self::repeat`], for a caller that chooses its brokers by [`Self::broker_of`].
    pub(crate) fn keep_trying(
        &self,
        mut attempt: impl FnMut() -> Result<(), ClientError>,
    ) -> Result<(), ClientError> {
        self.repeat(self.deadline(), |_| attempt())
    }

    /// Makes one attempt, for callers that repeat it on their own. Its metadata was requested at `newer_than` or
    /// later. With `None`, the newest metadata that the client has will do.
    pub(super) fn once<T>(
        &self,
        newer_than: Option<Instant>,
        attempt: impl FnOnce(&Attempt) -> Result<T, ClientError>,
    ) -> Result<T, ClientError> {
        let (began, limit) = (newer_than.unwrap_or_else(Instant::now), self.limit());
        Attempt::new(self.metadata_since(newer_than, &limit)?, began, &limit).run(attempt)
    }

    /// Returns metadata that was requested at `newer_than` or later. Callers that wait at the same time share one
    /// request.
    pub(crate) fn renew_metadata(&self, newer_than: Instant) -> Result<Arc<Metadata>, ClientError> {
        Ok(self.metadata_since(Some(newer_than), &self.limit())?.metadata)
    }

    /// Sends a request to the broker with this number.
    pub(super) fn ask<R: Api>(
        &self,
        attempt: &Attempt,
        broker: BrokerId,
        request: &R,
    ) -> Result<R::Answer, ClientError> {
        self.ask_all(attempt, broker, std::slice::from_ref(request))?.pop().ok_or_else(unanswered)
    }

    /// Sends requests to a broker on one connection, without waiting for each answer. The answers have the order of
    /// the requests.
    pub(super) fn ask_all<R: Api>(
        &self,
        attempt: &Attempt,
        broker: BrokerId,
        requests: &[R],
    ) -> Result<Vec<R::Answer>, ClientError> {
        if requests.is_empty() {
            return Ok(Vec::new());
        }
        let found = attempt.metadata.broker(broker);
        let found = found.ok_or_else(|| ClientError::of_code(ErrorCode::BROKER_NOT_AVAILABLE))?;
        attempt.asked.store(broker, Ordering::Relaxed);
        let (address, began) = (found.address(), Instant::now());
        let probe = |addresses, patience| self.probe(addresses, patience);
        self.shared.reach.check(&address, &attempt.metadata, &self.shared.context, &probe)?;
        attempt.limit.excuse(began, Instant::now());
        let node = self.node(&address);
        node.ask_all(requests, &attempt.limit).map_err(|error| node.advise(error))
    }

    /// See [`ProduceQueue::share`].
    pub(super) fn share_requests(
        &self,
        attempt: &Attempt,
        (broker, batches): (BrokerId, TopicBatches),
        send: impl FnOnce(&[TopicBatches]) -> Vec<Answers>,
    ) -> Answers {
        attempt.asked.store(broker, Ordering::Relaxed);
        self.shared.produce_queue.share((broker, batches), (&self.shared.context, &attempt.limit), send)
    }

    /// Succeeds if a broker of this cluster answers at one of the addresses.
    fn probe(&self, addresses: Vec<String>, patience: Duration) -> Result<(), ClientError> {
        let request =
            MetadataRequest::default().with_topics(Some(Vec::new())).with_allow_auto_topic_creation(false);
        self.ask_any_of(addresses, &request, &TimeLimit::new(Instant::now() + patience), |_| Ok(()))
    }

    /// Sends a request to `host:port`.
    pub(super) fn ask_at<R: Api>(
        &self,
        address: &str,
        request: &R,
        limit: &TimeLimit,
    ) -> Result<R::Answer, ClientError> {
        self.node(address).ask_all(std::slice::from_ref(request), limit)?.pop().ok_or_else(unanswered)
    }

    /// Returns the addresses of all known brokers. The preferred one comes first.
    pub(super) fn addresses(&self) -> Vec<String> {
        let metadata = self.last_metadata();
        let preferred = self.shared.preferred.lock().clone();
        let running = metadata.brokers.iter().map(Broker::address);
        let mut seen = HashSet::new();
        let all = preferred.into_iter().chain(running).chain(self.settings().bootstrap.iter().cloned());
        all.filter(|address| seen.insert(address.clone())).collect()
    }

    pub(super) fn prefer(&self, address: String) {
        *self.shared.preferred.lock() = Some(address);
    }

    /// Returns the broker that serves reads of a partition, according to the newest metadata.
    pub fn broker_of(&self, partition: &TopicPartition) -> Option<BrokerId> {
        self.settings().replica.or_else(|| self.last_metadata().partition(partition)?.leader)
    }

    /// Whether the last request to a broker got no answer.
    #[cfg(feature = "internals")]
    pub fn is_silent(&self, broker: &Broker) -> bool {
        self.node(&broker.address()).is_silent()
    }

    /// Returns when the last byte of an answer to `Fetch` arrived from a broker. If the broker throttles fetches beyond
    /// that, it is the end of the pause, which may be in the future.
    pub(crate) fn last_heard(&self, broker: BrokerId) -> Option<Instant> {
        self.node(&self.last_metadata().broker(broker)?.address()).last_heard(FetchRequest::KEY)
    }

    /// The replica that the partition's leader has named for this machine (KIP-392).
    pub(super) fn near_replica(&self, partition: &TopicPartition) -> Option<BrokerId> {
        let near = self.shared.near.lock().get(partition).copied();
        near.filter(|(_, named)| named.elapsed() < ROUTING_AGE).map(|(broker, _)| broker)
    }

    pub(super) fn set_near_replica(&self, partition: &TopicPartition, replica: Option<BrokerId>) {
        let mut near = self.shared.near.lock();
        match replica {
            Some(replica) => near.insert(partition.clone(), (replica, Instant::now())),
            None => near.remove(partition),
        };
    }

    fn node(&self, address: &str) -> Arc<Node> {
        let address = self.shared.reach.address(address);
        let mut nodes = self.shared.nodes.lock();
        let node = nodes
            .entry(address)
            .or_insert_with_key(|address| Arc::new(Node::new(address.clone(), self.shared.context.clone())));
        Arc::clone(node)
    }

    /// Metadata that was requested at `oldest` or later.
    fn metadata_since(&self, oldest: Option<Instant>, limit: &TimeLimit) -> Result<Cached, ClientError> {
        let cached = || {
            let cached = self.shared.cached.lock().clone();
            cached.filter(|cached| oldest.is_none_or(|oldest| cached.requested >= oldest))
        };
        if let Some(cached) = cached() {
            return Ok(cached);
        }
        let (began, shared) =
            (Instant::now(), TimeLimit::moving_with(limit.end(), self.shared.refresh_excused.clone()));
        let refreshed = self.refresh(cached, &shared);
        limit.excuse(began, began + shared.gained());
        refreshed
    }

    /// Asks for metadata, unless `cached` returns some once it is this thread's turn.
    fn refresh(&self, cached: impl Fn() -> Option<Cached>, limit: &TimeLimit) -> Result<Cached, ClientError> {
        let _guard = loop {
            match self.shared.refreshing.try_lock_until(limit.end()) {
                Some(guard) => break guard,
                None if limit.remaining().is_zero() => {
                    return Err(ClientError::unanswered("no broker has answered in time"));
                }
                None => {}
            }
        };
        // Another thread may have asked while this one waited.
        if let Some(cached) = cached() {
            return Ok(cached);
        }
        let requested = Instant::now();
        let was_reached = self.shared.cached.lock().is_some();
        let metadata =
            if was_reached { self.request_metadata(limit, |_| true) } else { self.first_metadata(limit) };
        let metadata = Arc::new(metadata?);
        let cached = Cached { metadata, requested };
        *self.shared.cached.lock() = Some(cached.clone());
        Ok(cached)
    }

    /// Makes the first contact. It doesn't wait for a broker that refuses connections, since the address may be wrong.
    fn first_metadata(&self, limit: &TimeLimit) -> Result<Metadata, ClientError> {
        let asked = Instant::now();
        self.settings().route.log_in().map_err(|error| ClientError::of_io(&error))?;
        let began = Instant::now();
        limit.excuse(asked, began);
        let metadata = self.request_metadata(limit, |error| error.kind() != ErrorKind::Unreachable);
        let metadata = metadata.or_else(|error| match mismatch::explain(&error, &self.shared.context) {
            Some(mismatch) => Err(mismatch),
            None if self.was_dropped(&error) => {
                let until = Instant::now() + DROPPING_TIME;
                self.request_metadata(limit, |error| {
                    error.kind() != ErrorKind::Unreachable || Instant::now() < until
                })
            }
            None => Err(error),
        })?;
        self.shared.reach.begin(self.shared.preferred.lock().clone().unwrap_or_default(), began.elapsed());
        Ok(metadata)
    }

    /// Whether a broker has accepted the connection, and then closed it.
    fn was_dropped(&self, error: &ClientError) -> bool {
        error.kind() == ErrorKind::Unreachable
            && error.broker().is_some_and(|address| self.shared.context.has_connected(address))
    }

    /// Repeats the request until a broker answers it, or until `is_worth_repeating` refuses a passing error.
    fn request_metadata(
        &self,
        limit: &TimeLimit,
        is_worth_repeating: impl Fn(&ClientError) -> bool,
    ) -> Result<Metadata, ClientError> {
        let request = MetadataRequest::default().with_topics(None).with_allow_auto_topic_creation(false);
        // A broker that has just started may not know the others yet.
        let accept = |answer: MetadataResponse| match answer.brokers.is_empty() {
            true => Err(ClientError::of_code(ErrorCode::BROKER_NOT_AVAILABLE)),
            false => Ok(Metadata::of(answer)),
        };
        let mut pauses = Pauses::new();
        loop {
            let error = match self.ask_any(&request, &limit.of_attempt(), accept) {
                Err(error) if error.is_passing() => error,
                result => return result,
            };
            if !is_worth_repeating(&error) || !pauses.sleep_before(limit.end(), &error) {
                return Err(error.in_request(MetadataRequest::NAME, None));
            }
        }
    }
}

/// Returns the time from which metadata is new enough to find a leader.
pub(super) fn oldest_for_routing() -> Option<Instant> {
    Instant::now().checked_sub(ROUTING_AGE)
}

impl Attempt {
    /// `began` and `limit` are those of the whole call.
    fn new(cached: Cached, began: Instant, limit: &TimeLimit) -> Self {
        let limit = limit.of_attempt();
        Self {
            metadata: cached.metadata,
            deadline: limit.end(),
            limit,
            is_fresh: cached.requested >= began,
            asked: AtomicI32::new(-1),
        }
    }

    fn run<T>(&self, attempt: impl FnOnce(&Self) -> Result<T, ClientError>) -> Result<T, ClientError> {
        attempt(self).map_err(|error| self.name_broker(error))
    }

    /// Adds the address of the broker that has answered with an error code.
    pub(super) fn name_broker(&self, error: ClientError) -> ClientError {
        match self.metadata.broker(self.asked.load(Ordering::Relaxed)) {
            Some(broker) => error.at_broker(&broker.address()),
            None => error,
        }
    }

    /// The partition and its leader.
    pub(super) fn leader(&self, partition: &TopicPartition) -> Result<(&Partition, BrokerId), ClientError> {
        let Some(found) = self.metadata.partition(partition) else {
            let error = ClientError::of_code(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
            return Err(if self.is_fresh { error.lasting() } else { error });
        };
        let leader = found.leader.ok_or_else(|| ClientError::of_code(ErrorCode::LEADER_NOT_AVAILABLE))?;
        Ok((found, leader))
    }
}
