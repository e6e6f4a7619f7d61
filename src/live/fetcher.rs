//! Puts the wants of all partitions on one broker into one Fetch.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::client::{BrokerId, ClientError, FetchOptions, FetchPosition, Fetched, accept_buffers_up_to};
use crate::live::answers::Need;
use crate::live::check::Doubt;
use crate::live::failures::{Failure, is_out_of_range};
use crate::live::held;
use crate::live::intake::{Keep, Position};
use crate::live::log_end::SilentEnd;
use crate::live::partition::{ClusterPartition, State};
use crate::live::queues::Work;
use crate::live::shared::Shared;
use crate::live::wants::{Silence, Want};
use crate::units::Offset;

/// The largest size of an answer.
const MAX_ANSWER_BYTES: u64 = 16 << 20;
/// The memory for the answers of all brokers that are under way. Many brokers get smaller answers.
const ALL_ANSWERS_BYTES: u64 = 96 << 20;
const MIN_ANSWER_BYTES: u64 = 2 << 20;
const MIN_LIMITED_ANSWER_BYTES: u64 = 256 << 10;
/// The least size of a fetch while the size of the topic's batches is unknown.
const MIN_GUESSED_BYTES: u64 = 64 << 10;
/// How long the broker may wait for records that exist. It needs some time to read a tiered segment.
pub(super) const FETCH_WAIT: Duration = Duration::from_millis(500);
/// An empty answer proves nothing. So it takes this many in a row, and this long, until the broker is asked whether the log ends there.
const SILENT_ANSWERS: u32 = 4;
const SILENT_TIME: Duration = Duration::from_secs(2);
/// The time limit for each step of that.
const CONFIRMATION_TIME: Duration = Duration::from_secs(5);

/// The part of one partition in a request.
#[derive(Debug)]
pub(super) struct Job {
    pub(super) at: Position,
    max_bytes: u64,
    /// The probable size of the answer.
    expected_bytes: u64,
    doubted: Option<Doubt>,
}

/// What happens to a partition after a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Next {
    /// Its other wants are fetched at once.
    Continue,
    /// The request is repeated after a pause.
    Pause,
}

/// The space that earlier partitions have taken in a Fetch answer.
#[derive(Debug, Clone, Copy)]
struct Before {
    bytes: u64,
    /// The space that was left.
    room: u64,
}

impl Job {
    fn new(at: Position, want: &Want, state: &State) -> Self {
        let (trouble, end) = (&state.wants.trouble, state.offsets().end);
        let estimate = state.runs.estimate(&(want.offsets.start..want.offsets.end.min(end)));
        let max_bytes = match at.partition.topic.batch_bytes() {
            // The batch of a key must not cost a megabyte. A broker sends the first batch of an answer whole.
            0 if want.offsets.end < end => {
                want.fetch_bytes.min(estimate.saturating_mul(2).max(MIN_GUESSED_BYTES))
            }
            0 => want.fetch_bytes,
            batch => {
                let needed = if want.offsets.end < end {
                    estimate.saturating_add(estimate / 4 + batch)
                } else {
                    u64::MAX
                };
                // The rest of a batch that is cut off is wasted. A few bytes of it confirm the offsets before it.
                (want.fetch_bytes.min(needed) / batch).max(1) * batch + batch / 16 + 1024
            }
        };
        let max_bytes = max_bytes.max(trouble.least_bytes);
        let expected_bytes =
            if state.runs.last().is_some() { max_bytes.min(estimate) } else { max_bytes / 4 };
        Self { at, max_bytes, expected_bytes, doubted: trouble.doubted }
    }

    fn position(&self) -> FetchPosition<'_> {
        self.at.to_fetch(i32::try_from(self.max_bytes).unwrap_or(i32::MAX))
    }
}

impl Shared {
    /// Returns the largest size of one answer.
    pub(super) fn answer_bytes(&self) -> u64 {
        let brokers = self.cluster.last_metadata().brokers.len().max(1) as u64;
        let most = if self.reads_once_nearby() { held::ANSWER_BYTES } else { MAX_ANSWER_BYTES };
        let bytes = (ALL_ANSWERS_BYTES / (2 * brokers)).clamp(MIN_ANSWER_BYTES, most);
        // With a limited rate, the answers under way should arrive within a second. Other readers wait behind them.
        let rate = self.cluster.settings().route.max_rate;
        rate.map_or(bytes, |rate| (rate / (2 * brokers)).clamp(MIN_LIMITED_ANSWER_BYTES, bytes))
    }

    /// Returns the options of a fetch that waits for records.
    pub(super) fn fetch_options(&self, wait: Duration) -> FetchOptions {
        let max_bytes = i32::try_from(self.answer_bytes()).unwrap_or(i32::MAX);
        FetchOptions { max_bytes, wait, min_bytes: 1, ..FetchOptions::default() }
    }

    /// Fetches one want of each of these partitions, from the cache or from their broker, and wakes the readers.
    pub(super) fn request_records(
        self: &Arc<Self>,
        broker: BrokerId,
        partitions: Vec<Arc<ClusterPartition>>,
    ) {
        let max_bytes = self.answer_bytes();
        let copies_runs = self.skips_cache() || self.reads_once_nearby() && !self.cache.is_off();
        accept_buffers_up_to(if copies_runs { 2 * held::ANSWER_BYTES as usize } else { 0 });
        let (saved, jobs) = self.load_saved_runs(broker, self.plan(partitions, max_bytes));
        self.end_jobs(saved.into_iter().map(|job| (job, Next::Continue)));
        if jobs.is_empty() {
            return;
        }
        let positions: Vec<_> = jobs.iter().map(Job::position).collect();
        let options = self.fetch_options(FETCH_WAIT);
        let request = self.need_now();
        tracing::debug!(broker, partitions = jobs.len(), "fetching");
        let (answers, is_throttled) = match self.cluster.fetch_from(broker, &positions, options, None) {
            Ok(answer) => (answer.partitions, answer.is_throttled),
            Err(error) => (vec![Err(error); jobs.len()], false),
        };
        let mut before = Before { bytes: 0, room: max_bytes };
        let (_saving, mut new_runs) = (self.saving.read(), Vec::new());
        self.end_jobs(jobs.into_iter().zip(answers).map(|(job, answer)| {
            job.at.partition.topic.permission.note(&answer);
            let next = match answer {
                Ok(Some(fetched)) if !(is_throttled && fetched.records.is_empty()) => {
                    let next = self.take_answer(&job, &fetched, (broker, request), before);
                    let len = fetched.records.len() as u64;
                    before = Before { bytes: before.bytes + len, room: before.room.saturating_sub(len) };
                    next
                }
                // The client waits until the quota allows the next request.
                Ok(_) if is_throttled => Next::Continue,
                Ok(_) if self.broker_for(Work::Records, &job.at.partition) != Some(broker) => Next::Continue,
                Ok(_) => pause(&job, "the broker's answer lacks the partition"),
                Err(error) => take_error(&job, &error),
            };
            new_runs.extend(self.new_run(&job.at));
            (job, next)
        }));
        // Meanwhile the readers go on, and the second thread sends the next request.
        self.keep_new_runs(new_runs, before.bytes);
    }

    /// Chooses the wants for one answer, the urgent ones first. The others are left to the second thread.
    fn plan(self: &Arc<Self>, mut partitions: Vec<Arc<ClusterPartition>>, max_bytes: u64) -> Vec<Job> {
        partitions.sort_by_cached_key(|partition| !partition.state.lock().wants.is_urgent());
        let (metadata, mut partitions) = (self.cluster.last_metadata(), partitions.into_iter());
        let (mut jobs, mut unvalidated, mut planned_bytes) = (Vec::new(), Vec::new(), 0);
        while planned_bytes < max_bytes
            && let Some(partition) = partitions.next()
        {
            let Some(term) = partition.term_or_abandon(&metadata) else { continue };
            let mut state = partition.state.lock();
            if partition.needs_validation(&state, term) {
                unvalidated.extend(state.has_wants().then(|| partition.clone()));
            } else if state.has_wants()
                && let Some(want) = state.wants.begin_fetch()
            {
                let job = Job::new(
                    Position::new(partition.clone(), &state, term, want.offsets.start),
                    &want,
                    &state,
                );
                planned_bytes += job.expected_bytes;
                jobs.push(job);
            }
        }
        self.queue(Work::Records, partitions);
        self.renew_bounds(unvalidated.iter().cloned());
        self.park(Work::Records, unvalidated);
        jobs
    }

    fn end_jobs(self: &Arc<Self>, jobs: impl Iterator<Item = (Job, Next)>) {
        let (mut starved, mut served, mut paused) = (Vec::new(), Vec::new(), Vec::new());
        for (Job { at, .. }, next) in jobs {
            let mut state = at.partition.state.lock();
            let has_got_records = state.runs.holding(at.from).is_some();
            state.wants.sent = None;
            if state.has_wants() {
                let list = match next {
                    Next::Continue if has_got_records => &mut served,
                    Next::Continue => &mut starved,
                    Next::Pause => &mut paused,
                };
                list.push(at.partition.clone());
            }
            at.partition.changed.notify_all();
        }
        // A broker fills its answer in the order of the request, so the last partitions would never get their turn.
        self.queue(Work::Records, starved.into_iter().chain(served));
        self.park(Work::Records, paused);
    }

    fn take_answer(
        &self,
        job: &Job,
        fetched: &Fetched,
        (broker, request): (BrokerId, Need),
        before: Before,
    ) -> Next {
        let Some(checked) = self.take_in(&job.at, fetched, Keep::Apart, job.doubted, (broker, request))
        else {
            return Next::Continue;
        };
        let mut state = job.at.partition.state.lock();
        let trouble = &mut state.wants.trouble;
        let silence = trouble.silence.take();
        if !checked.offsets.is_empty() || checked.conflict.is_some() {
            return Next::Continue;
        }
        if checked.doubt.is_some() && std::mem::replace(&mut trouble.doubted, checked.doubt).is_none() {
            return Next::Continue;
        }
        // Only the first batch of an answer may exceed the limits.
        if before.bytes > 0 && checked.doubt.is_none() {
            if before.room >= job.max_bytes {
                trouble.least_bytes = (job.max_bytes * 4).min(MAX_ANSWER_BYTES);
            }
            trouble.silence = silence;
            return Next::Continue;
        }
        let is_silent = fetched.records.is_empty() && job.at.from < fetched.high_watermark;
        let first = Silence { since: Instant::now(), answers: 0, until: fetched.high_watermark };
        trouble.silence = is_silent
            .then(|| silence.unwrap_or(first))
            .map(|old| Silence { answers: old.answers + 1, ..old });
        let long = trouble
            .silence
            .filter(|long| long.answers >= SILENT_ANSWERS && long.since.elapsed() >= SILENT_TIME);
        drop(state);
        match long {
            Some(long) if self.add_end_without_batches(&job.at, long.until) => Next::Continue,
            _ if checked.doubt.is_some() => pause(job, "the batches are corrupted in transit"),
            _ => pause(job, "the broker has records, but doesn't send them"),
        }
    }

    /// Notes that the log's offsets up to `until` have no batch, if the broker confirms that.
    fn add_end_without_batches(&self, at: &Position, until: Offset) -> bool {
        let (cluster, partition) = (&self.cluster.with_timeout(CONFIRMATION_TIME), &at.partition.info.name);
        let log_start = at.partition.state.lock().offsets().start;
        let end = SilentEnd { cluster, partition, log_start, gap: at.from..until, wait: FETCH_WAIT };
        end.is_confirmed() && at.add_gap(until)
    }
}

fn pause(job: &Job, cause: &str) -> Next {
    let cause = format!("Fetch of {} at offset {}: {cause}", job.at.partition.info.name, job.at.from);
    job.at.partition.state.lock().wants.trouble.failure = Some(Failure::new(io::ErrorKind::TimedOut, &cause));
    Next::Pause
}

fn take_error(job: &Job, error: &ClientError) -> Next {
    let mut state = job.at.partition.state.lock();
    // Retention or a truncation has removed the offset. The partition's bounds will tell.
    state.is_suspect |= is_out_of_range(error);
    if error.is_passing() || is_out_of_range(error) {
        (state.wants.trouble.failure, state.wants.trouble.silence) = (Some(error.into()), None);
        return Next::Pause;
    }
    state.wants.refuse(error.into());
    Next::Continue
}
