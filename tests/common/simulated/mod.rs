//! A cluster of three brokers in this process, with the topic `t`. It follows Kafka's rules for fetching, and
//! commits the faults that a test orders. Its user may neither describe configurations nor log directories.

mod answers;
pub mod computed;
mod faults;
mod fetch;
mod groups;
mod log;
mod produce;

use std::collections::HashMap;
use std::sync::Arc;
use std::thread::ThreadId;
use std::time::{Duration, Instant};

use kafka_protocol::messages::{ApiKey, FetchRequest, InitProducerIdResponse};
use parking_lot::{Condvar, Mutex, MutexGuard};

pub use self::faults::{Damage, Fault};
pub use self::log::Log;
pub use self::produce::{Stage, Writes};
use super::fake_broker::{FakeBroker, Received, Reply};
use super::model::Numbers;
use super::shown::ShownRecord;

/// The brokers have the ids 0, 1 and 2.
pub const BROKERS: usize = 3;
/// 2023-11-14T22:13:20Z, in milliseconds.
pub const FIRST_TIME: i64 = 1_700_000_000_000;

type Change = Box<dyn FnOnce(&mut [Log]) + Send>;

pub struct SimulatedCluster {
    shared: Arc<Shared>,
}

struct Shared {
    state: Mutex<State>,
    /// Wakes the fetches that wait for records.
    changed: Condvar,
}

/// All that the brokers know.
pub struct State {
    /// By partition.
    pub logs: Vec<Log>,
    /// The topic's own settings, which the brokers only report. Without any, the user has READ alone.
    pub configs: Vec<(&'static str, String)>,
    /// Each fault is committed once, in the next answer that it fits.
    pub faults: Vec<Fault>,
    /// The brokers' `fetch.max.bytes`.
    pub fetch_max_bytes: usize,
    /// The brokers accept connections, but answer nothing.
    pub is_silent: bool,
    /// The user lacks the ACL READ, but still has DESCRIBE.
    pub denies_reading: bool,
    pub writes: Writes,
    /// The brokers make other batches for each fetch, as some services do.
    pub cuts_anew: bool,
    /// The topic has no id, and new batches have no leader epoch. So a client can only compare records.
    pub hides_history: bool,
    /// Once the traffic has reached so many requests and bytes, retention moves the start of partition 0 to this offset.
    pub retention: Option<(Traffic, i64)>,
    /// Once the brokers have sent so many bytes of batches, this changes the logs.
    pub change: Option<(usize, Change)>,
    /// This changes the logs before the next fetch is answered.
    pub change_at_fetch: Option<Change>,
    /// Before each of the next so many fetches, retention deletes the first record of each partition.
    pub expiring_fetches: usize,
    /// With a value, the cluster has a group, which so many more listings miss.
    pub handover: Option<usize>,
    /// The leaders name this broker for all fetches, as they do for a client with `client.rack`.
    pub follower: Option<usize>,
    /// The newest version of `Fetch` that the brokers offer. 13 came with Kafka 3.1.
    pub newest_fetch: i16,
    /// Each answer takes so long.
    pub round_trip: Duration,
    is_computed: bool,
    traffic: Traffic,
    ports: Vec<i32>,
    sessions: fetch::Sessions,
    /// Each connection has a thread. After a throttled answer, the broker ignores it until this time.
    muted_until: HashMap<ThreadId, Instant>,
    numbers: Numbers,
}

/// Traffic counters, summed over all brokers.
#[derive(Debug, Clone, Copy, Default)]
pub struct Traffic {
    pub requests: usize,
    /// The requests for records.
    pub fetches: usize,
    /// The fetches with `min_bytes` 0, which a broker answers at once.
    pub probes: usize,
    /// The bytes of batches, whole or cut.
    pub batch_bytes: usize,
    pub new_connections: usize,
}

impl SimulatedCluster {
    /// Starts a cluster with empty partitions. The brokers lead them in turns.
    pub fn start(partitions: usize, seed: u64) -> Self {
        let state = State {
            logs: (0..partitions).map(|partition| Log::led_by(partition % BROKERS)).collect(),
            configs: Vec::new(),
            faults: Vec::new(),
            fetch_max_bytes: 55 << 20,
            is_silent: false,
            denies_reading: false,
            cuts_anew: false,
            hides_history: false,
            retention: None,
            change: None,
            change_at_fetch: None,
            expiring_fetches: 0,
            handover: None,
            follower: None,
            newest_fetch: 13,
            round_trip: Duration::ZERO,
            is_computed: false,
            writes: Writes::default(),
            traffic: Traffic::default(),
            ports: Vec::new(),
            sessions: fetch::Sessions::default(),
            muted_until: HashMap::new(),
            numbers: Numbers::new(seed),
        };
        let shared = Arc::new(Shared { state: Mutex::new(state), changed: Condvar::new() });
        for broker in 0..BROKERS {
            let serving = shared.clone();
            let port = FakeBroker::start(move |request| serving.answer(broker, request)).port();
            shared.state.lock().ports.push(port);
        }
        Self { shared }
    }

    pub fn spec(&self) -> String {
        format!("kafka://127.0.0.1:{}", self.shared.state.lock().ports[0])
    }

    /// Reads or changes the cluster. No answer shows half of a change.
    pub fn with<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let result = change(&mut self.shared.state.lock());
        self.shared.changed.notify_all();
        result
    }

    /// Appends a batch with one [`record`] for each offset. Returns the records as `.tsv`.
    pub fn fill(&self, partition: usize, offsets: impl Iterator<Item = i64>, padding: usize) -> String {
        let records: Vec<_> = offsets.map(|offset| record(partition, offset, padding)).collect();
        self.with(|state| {
            records.iter().for_each(|record| state.logs[partition].append(vec![record.clone()]));
        });
        records.iter().map(line).collect()
    }

    /// Returns the traffic since the last call.
    pub fn take_traffic(&self) -> Traffic {
        std::mem::take(&mut self.shared.state.lock().traffic)
    }
}

/// A record whose value names its place, and has `padding` more bytes. Times grow with the offset.
pub fn record(partition: usize, offset: i64, padding: usize) -> ShownRecord {
    let value = format!("{partition} {offset} {}", "x".repeat(padding)).into_bytes();
    ShownRecord::new(offset, FIRST_TIME + offset, value)
}

/// The line of a record in `.tsv`.
pub fn line(record: &ShownRecord) -> String {
    let value = std::str::from_utf8(record.value.as_ref().unwrap()).unwrap();
    format!("{}\t{}\t\\N\t{value}\n", record.offset, record.timestamp)
}

impl Shared {
    fn answer(&self, broker: usize, request: &Received) -> Reply {
        let mut state = self.state.lock();
        // A command that has ended leaves its read-ahead behind. That must not count as traffic of the next command.
        let is_left_behind = || request.api != ApiKey::Produce && request.is_abandoned();
        if is_left_behind() {
            return Reply::Silence;
        }
        let muted_until = state.count_request();
        let delay = state.take_fault(|fault| match fault {
            Fault::Delay(api, ms) if api == request.api => Some(Duration::from_millis(ms.into())),
            _ => None,
        });
        let delay = delay.unwrap_or(state.round_trip);
        MutexGuard::unlocked(&mut state, || {
            std::thread::sleep(delay + muted_until.saturating_duration_since(Instant::now()));
        });
        while request.api == ApiKey::Produce && state.writes.is_held_up {
            self.changed.wait(&mut state);
        }
        if state.is_silent || is_left_behind() {
            return Reply::Silence;
        }
        let Traffic { requests, batch_bytes, .. } = state.traffic;
        if let Some((_, start)) =
            state.retention.take_if(|(due, _)| due.requests <= requests && due.batch_bytes <= batch_bytes)
        {
            state.logs[0].delete_before(start);
        }
        if let Some((_, change)) = state.change.take_if(|(due, _)| *due <= batch_bytes) {
            change(&mut state.logs);
        }
        let body = match request.api {
            ApiKey::ApiVersions => request.encode(&answers::api_versions(state.newest_fetch)),
            ApiKey::Metadata => request.encode(&state.metadata(&request.decode())),
            ApiKey::Fetch => {
                let fetch: FetchRequest = request.decode();
                state.traffic.fetches += 1;
                state.traffic.probes += usize::from(fetch.min_bytes == 0);
                if let Some(change) = state.change_at_fetch.take() {
                    change(&mut state.logs);
                }
                if state.expiring_fetches > 0 {
                    state.expiring_fetches -= 1;
                    state.logs.iter_mut().for_each(|log| log.delete_before(log.start + 1));
                }
                request.encode(&fetch::answer(&mut state, &self.changed, broker, &fetch))
            }
            ApiKey::ListOffsets => request.encode(&state.list_offsets(broker, &request.decode())),
            ApiKey::OffsetForLeaderEpoch => request.encode(&state.ends_of_epochs(broker, &request.decode())),
            ApiKey::DescribeConfigs => request.encode(&answers::configs(&request.decode(), &state.configs)),
            ApiKey::DescribeLogDirs => request.encode(&answers::refused_log_dirs()),
            ApiKey::ListGroups => request.encode(&state.list_groups(broker)),
            ApiKey::DescribeGroups => request.encode(&state.describe_groups(broker, request.decode())),
            ApiKey::OffsetFetch => request.encode(&groups::offsets()),
            ApiKey::InitProducerId => {
                state.writes.producer_ids += 1;
                request.encode(&InitProducerIdResponse::default().with_producer_id(7.into()))
            }
            ApiKey::Produce => match state.produce(&request.decode()) {
                Some(answer) => request.encode(&answer),
                None => return Reply::Raw(b""),
            },
            other => panic!("the broker has not offered {other:?}"),
        };
        match state.take_fault(|fault| (fault == Fault::CutConnection(request.api)).then_some(())) {
            Some(()) => {
                let sent = state.numbers.below(body.len());
                Reply::Cut(body, sent)
            }
            None => Reply::Answer(body),
        }
    }
}

impl State {
    /// Returns the time until which the request's connection is muted.
    fn count_request(&mut self) -> Instant {
        self.traffic.requests += 1;
        *self.muted_until.entry(std::thread::current().id()).or_insert_with(|| {
            self.traffic.new_connections += 1;
            Instant::now()
        })
    }

    /// Removes the first fault for which `select` returns something.
    fn take_fault<T>(&mut self, select: impl Fn(Fault) -> Option<T>) -> Option<T> {
        let index = self.faults.iter().position(|fault| select(*fault).is_some())?;
        select(self.faults.remove(index))
    }

    /// Returns the `throttle_time_ms` of an answer, and mutes its connection for so long.
    fn throttle(&mut self, api: ApiKey) -> i32 {
        let ms = self.take_fault(|fault| match fault {
            Fault::Throttle(of, ms) if of == api => Some(ms),
            _ => None,
        });
        let Some(ms) = ms else { return 0 };
        self.muted_until
            .insert(std::thread::current().id(), Instant::now() + Duration::from_millis(ms.into()));
        ms.into()
    }

    /// Returns the log that a request names, or Kafka's error code.
    fn log_for(&mut self, api: ApiKey, broker: usize, partition: i32, epoch: i32) -> Result<&mut Log, i16> {
        let error = self.take_fault(|fault| match fault {
            Fault::Error(of, error) if of == api => Some(error),
            _ => None,
        });
        let log = &mut self.logs[usize::try_from(partition).unwrap()];
        error.or_else(|| log.refusal(broker, epoch)).map_or(Ok(log), |error| Err(error.code()))
    }
}
