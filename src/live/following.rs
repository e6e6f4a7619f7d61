//! Waits for new records of the partitions that programs follow.
//!
//! All followed partitions on a broker share one Fetch, which the broker answers as soon as one of them has records. It always
//! begins at the partitions' ends. New records go to the cache at once, so readers that are woken find them there. Records that
//! didn't fit into the answer, or were damaged, are fetched like any others when a reader comes to them.
//!
//! An outage ends no follower: it waits until a leader answers again.

use std::collections::{HashMap, HashSet};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use crate::client::{BrokerId, ClientError, FetchSession, Fetched, Metadata};
use crate::live::answers::Need;
use crate::live::failures::is_out_of_range;
use crate::live::followed::{FollowedSet, WatchedPartition};
use crate::live::intake::{Keep, Position};
use crate::live::partition::ClusterPartition;
use crate::live::queues::Work;
use crate::live::shared::Shared;
use crate::net::retry::Pauses;
use crate::storage::watch::{Watch, Watched};
use crate::units::Offset;

/// How long a broker may hold back its answer. A partition that is followed later joins after at most this long.
const WAIT: Duration = Duration::from_millis(750);
/// The same, while partitions are about to join.
const SHORT_WAIT: Duration = Duration::from_millis(50);
/// A partition is followed once it has been watched for this long. Most files are closed before, and then cost no request.
const JOIN_TIME: Duration = Duration::from_millis(100);
/// For this long after an answer the next one is under way, so the partitions' offsets are current.
const CURRENT_FOR: Duration = WAIT.saturating_mul(2);
/// A broker that has died without closing its connections is noticed within this time.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The largest part of one partition in an answer.
const PARTITION_BYTES: i32 = 1 << 20;

/// The state of one broker's thread.
struct BrokerFollower {
    shared: Arc<Shared>,
    broker: Option<BrokerId>,
    members: Vec<Member>,
    session: FetchSession,
    /// The metadata and the number of added partitions for which the members were chosen, and when.
    chosen: Option<(Arc<Metadata>, u64, Instant)>,
}

/// A partition in a broker's Fetch.
struct Member {
    partition: Arc<ClusterPartition>,
    watched: Weak<Watched>,
    /// The last report to the partition's readers.
    reported: Option<Report>,
    /// After an error the partition is left out until then, since the broker would answer at once.
    paused: Option<(Instant, Pauses)>,
    /// The number of answers since the last one with records.
    idle_waits: u8,
    /// When the last answer with records came, or the partition joined.
    grown_at: Instant,
    /// The number of answers that have come after a reader had timed out.
    recoveries: u32,
}

/// All that makes a reader look again when it changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Report {
    end: Offset,
    /// Whether the last stable offset is at the end. A reader may have learned the end first, and wait for that.
    is_stable: bool,
    truncations: usize,
    is_refused: bool,
    recoveries: u32,
    /// The number of partitions in the topic; 0 if it is gone.
    siblings: usize,
    /// The last stable offset may move a moment after the end, without an answer that says so. So while a transaction is open,
    /// readers look again after the next idle wait.
    idle_waits: u8,
    /// Other partitions may end that wait at once, while readers still reuse the older offset. So they look again when it is outdated.
    is_stable_outdated: bool,
}

impl Shared {
    /// Counts changes of the partition as long as the result is kept. All readers of a partition share it.
    pub(super) fn watch(self: &Arc<Self>, partition: Arc<ClusterPartition>, watch: &Watch) -> Arc<Watched> {
        let mut all = self.followed.all.lock();
        if let Some(watched) = all.partitions.get(&partition.number).and_then(|known| known.watched.upgrade())
        {
            return watched;
        }
        let (watched, broker) = (watch.reported_by_source(), self.broker_for(Work::Records, &partition));
        let (number, since) = (partition.number, Instant::now());
        all.partitions
            .insert(number, WatchedPartition { partition, watched: Arc::downgrade(&watched), since });
        self.followed.added.fetch_add(1, Ordering::AcqRel);
        self.start_follower(&mut all.threads, broker);
        watched
    }

    fn start_follower(self: &Arc<Self>, threads: &mut HashSet<Option<BrokerId>>, broker: Option<BrokerId>) {
        if !threads.insert(broker) {
            return;
        }
        let (shared, session) = (self.clone(), FetchSession::default());
        let follower = BrokerFollower { shared, broker, members: Vec::new(), session, chosen: None };
        if let Err(error) = std::thread::Builder::new().name("follow-broker".into()).spawn(|| follower.run())
        {
            tracing::warn!(%error, "new records will not be noticed");
            threads.remove(&broker);
        }
    }
}

impl BrokerFollower {
    fn run(mut self) {
        loop {
            // This renews the metadata in the background.
            self.shared.topics.partitions();
            let joining = self.choose_members();
            if self.members.is_empty() && joining == 0 {
                return;
            }
            let (indexes, positions): (Vec<usize>, Vec<Position>) = self.positions().into_iter().unzip();
            self.report();
            let is_settling = joining > 0 || positions.len() < self.members.len();
            match self.broker.filter(|_| !positions.is_empty()) {
                Some(broker) => self.fetch(
                    broker,
                    &indexes,
                    &positions,
                    if is_settling { self.short_wait() } else { WAIT },
                ),
                None => std::thread::sleep(self.short_wait()),
            }
        }
    }

    /// Returns the time until the next pause ends. Without one, partitions are about to join.
    fn short_wait(&self) -> Duration {
        let next =
            self.members.iter().filter_map(|member| member.paused.as_ref()).map(|(until, _)| *until).min();
        next.map_or(SHORT_WAIT, |next| next.saturating_duration_since(Instant::now()).clamp(SHORT_WAIT, WAIT))
    }

    /// Takes the followed partitions of this broker, and starts the threads of other brokers. Returns how many are about to join.
    fn choose_members(&mut self) -> usize {
        let shared = &self.shared;
        let (metadata, added) =
            (shared.cluster.last_metadata(), shared.followed.added.load(Ordering::Acquire));
        let is_current = |(old, old_added, at): &(Arc<Metadata>, u64, Instant)| {
            Arc::ptr_eq(old, &metadata) && *old_added == added && at.elapsed() < WAIT / 2
        };
        if self.chosen.as_ref().is_some_and(is_current) {
            return 0;
        }
        let mut old: HashMap<_, _> =
            self.members.drain(..).map(|member| (member.partition.number, member)).collect();
        let mut joining = 0;
        let mut all = shared.followed.all.lock();
        let FollowedSet { partitions, threads } = &mut *all;
        partitions.retain(|_, known| known.watched.strong_count() > 0);
        for WatchedPartition { partition, watched, since } in partitions.values() {
            let broker = shared.broker_for(Work::Records, partition);
            if broker != self.broker {
                shared.start_follower(threads, broker);
                continue;
            }
            if since.elapsed() < JOIN_TIME {
                joining += 1;
                continue;
            }
            let kept = old.remove(&partition.number).filter(|member| member.watched.ptr_eq(watched));
            let (partition, watched) = (partition.clone(), watched.clone());
            self.members.push(kept.unwrap_or(Member {
                partition,
                watched,
                reported: None,
                paused: None,
                idle_waits: 0,
                grown_at: Instant::now(),
                recoveries: 0,
            }));
        }
        if self.members.is_empty() && joining == 0 {
            threads.remove(&self.broker);
        }
        drop(all);
        old.values().for_each(Member::leave);
        // A request groups neighbours by topic.
        self.members.sort_unstable_by(|one, other| one.partition.info.name.cmp(&other.partition.info.name));
        self.chosen = (joining == 0).then(|| (metadata, added, Instant::now()));
        joining
    }

    /// Returns the ends of the members that can be fetched, with their indexes. The others pause while their offsets are requested.
    fn positions(&mut self) -> Vec<(usize, Position)> {
        let (metadata, now) = (self.shared.cluster.last_metadata(), Instant::now());
        let (mut positions, mut unknown) = (Vec::new(), Vec::new());
        for (index, member) in self.members.iter_mut().enumerate() {
            if member.paused.as_ref().is_some_and(|(until, _)| now < *until) {
                continue;
            }
            let (partition, term) = (&member.partition, member.partition.term_in(&metadata));
            let state = partition.state.lock();
            let term =
                term.filter(|term| self.broker.is_some() && !partition.needs_validation(&state, *term));
            let position = term
                .zip(state.bounds)
                .map(|(term, bounds)| Position::new(partition.clone(), &state, term, bounds.end));
            drop(state);
            match position {
                Some(position) => positions.push((index, position)),
                None => unknown.push(member.pause()),
            }
        }
        self.shared.renew_bounds(unknown.into_iter());
        positions
    }

    fn fetch(&mut self, broker: BrokerId, indexes: &[usize], positions: &[Position], wait: Duration) {
        let shared = self.shared.clone();
        let wanted: Vec<_> = positions.iter().map(|position| position.to_fetch(PARTITION_BYTES)).collect();
        let options = shared.fetch_options(wait);
        let (cluster, request) = (shared.cluster.with_timeout(TIMEOUT), shared.need_now());
        let (answers, is_throttled) =
            match cluster.fetch_from(broker, &wanted, options, Some(&mut self.session)) {
                Ok(answer) => (answer.partitions, answer.is_throttled),
                Err(error) => (vec![Err(error); wanted.len()], false),
            };
        let (mut failed, mut has_news) = (Vec::new(), is_throttled);
        for ((index, at), answer) in indexes.iter().zip(positions).zip(answers) {
            let member = &mut self.members[*index];
            match answer {
                Ok(None) if is_throttled => {}
                Ok(fetched) => {
                    has_news |= fetched.as_ref().is_some_and(|fetched| fetched.high_watermark > at.from);
                    member.take(&shared, at, fetched.as_ref(), (broker, request));
                }
                Err(error) => failed.push(member.fail(&error)),
            }
        }
        self.report();
        shared.renew_bounds(failed.into_iter());
        if !has_news {
            // A broker that answers at once without records must not be asked in a tight loop.
            std::thread::sleep((SHORT_WAIT / 2).saturating_sub(request.since.elapsed()));
        }
    }

    /// Wakes the readers of the partitions that have changed.
    fn report(&mut self) {
        let metadata = self.shared.cluster.last_metadata();
        self.members.iter_mut().for_each(|member| member.report(&metadata));
    }
}

impl Member {
    fn take(
        &mut self,
        shared: &Shared,
        at: &Position,
        fetched: Option<&Fetched>,
        (broker, request): (BrokerId, Need),
    ) {
        fetched.and_then(|fetched| shared.take_in(at, fetched, Keep::Growing, None, (broker, request)));
        let has_grown = fetched.is_some_and(|fetched| fetched.high_watermark > at.from);
        (self.paused, self.idle_waits) =
            (None, if has_grown { 0 } else { self.idle_waits.saturating_add(1) });
        if has_grown {
            self.grown_at = Instant::now();
        }
        let mut state = self.partition.state.lock();
        state.follow_refusal = None;
        self.recoveries = self.recoveries.wrapping_add(u32::from(std::mem::take(&mut state.has_timed_out)));
        if let Some(mut bounds) = at.bounds_in(&state) {
            bounds.age = bounds.age.renewed(request);
            bounds.age.fresh_until = bounds.age.answered + CURRENT_FOR;
            state.bounds = Some(bounds);
        }
    }

    fn fail(&mut self, error: &ClientError) -> Arc<ClusterPartition> {
        tracing::debug!(%error, "following resumes after a pause");
        let partition = self.pause();
        let mut state = partition.state.lock();
        state.is_suspect |= is_out_of_range(error);
        state.follow_refusal = (!error.is_passing() && !is_out_of_range(error)).then(|| error.into());
        drop(state);
        partition
    }

    fn pause(&mut self) -> Arc<ClusterPartition> {
        let mut pauses = self.paused.take().map_or_else(Pauses::new, |(_, pauses)| pauses);
        self.paused = Some((Instant::now() + pauses.take(), pauses));
        self.leave();
        self.partition.clone()
    }

    /// Notes that no Fetch keeps the partition's offsets current any more.
    fn leave(&self) {
        let mut state = self.partition.state.lock();
        state.follow_refusal = None;
        if let Some(bounds) = &mut state.bounds {
            bounds.age.fresh_until = bounds.age.fresh_until.min(bounds.age.requested + bounds.age.lasts);
        }
    }

    fn report(&mut self, metadata: &Metadata) {
        let topic =
            self.partition.term_in(metadata).and_then(|_| metadata.topic(&self.partition.info.name.topic));
        let state = self.partition.state.lock();
        let end = state.offsets().end;
        let is_stable = state.answers.stable.is_some_and(|(stable, _)| stable == end);
        let new = Report {
            end,
            is_stable,
            truncations: state.truncations.len(),
            is_refused: state.follow_refusal.is_some(),
            recoveries: self.recoveries,
            siblings: topic.map_or(0, |topic| topic.partitions.len()),
            idle_waits: if is_stable { 0 } else { self.idle_waits.min(1) },
            is_stable_outdated: !is_stable
                && state.answers.stable.is_some()
                && self.grown_at.elapsed() > CURRENT_FOR,
        };
        drop(state);
        if self.reported.replace(new) != Some(new) {
            self.watched.upgrade().inspect(|watched| watched.raise());
        }
    }
}
