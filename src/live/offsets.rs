//! Asks brokers for the offsets of partitions.
//!
//! A question about one partition is put to others too if the caller will probably come to them: see `walks`. All questions
//! for one broker take one round trip.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use parking_lot::MutexGuard;

use crate::caller::{Caller, Freshness};
use crate::client::{At, BrokerId, ClientError};
use crate::live::answers::{Age, KEPT_TIMES, Need, Question};
use crate::live::failures::Failure;
use crate::live::log_end::time_of_batch;
use crate::live::outages::CHECK_INTERVAL;
use crate::live::partition::{Bounds, ClusterPartition, State, Term};
use crate::live::queues::Work;
use crate::live::shared::Shared;
use crate::live::walks::{Reach, Walk};
use crate::log::source::TimeAnswer;
use crate::log::source::live::Detail;
use crate::net::retry;
use crate::units::{Offset, Timestamp};

/// The time limit of [`Patience::Short`].
pub(super) const SHORT_TIMEOUT: Duration = Duration::from_secs(5);
/// See [`Freshness::Recent`].
pub(super) const RECENT: Duration = Duration::from_millis(100);
/// An answer that takes this long is no longer recent when the next program needs it.
const TOO_SLOW_TO_SHARE: Duration = Duration::from_millis(80);
/// The largest number of times that brokers search in one round trip. Each search reads their disk.
const MAX_SEARCHES: usize = 20_000;
const HOUR_MS: i64 = 3600 * 1000;
/// The question whose answer is the first record.
const FIRST_RECORD: Question = Question::Time(Timestamp(0));
const UNCONFIRMED_TIME: &str = "the broker has found no record for a time, and reports no largest timestamp to confirm that. \
    If timestamps are out of order and records were removed, the period may lack records";

/// How long a caller waits for a broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Patience {
    /// Until the broker has been silent for a few seconds, since the caller can do without an answer.
    Short,
    /// Until the broker has been silent for the user's time limit, but only a few seconds if it is known to be down. A walk must neither
    /// fail at a slow answer, nor wait that long for each partition.
    Walking,
    /// The user's time limit, which outlasts a change of leader.
    Full,
}

/// A place in a partition, and its offset or the broker's refusal.
type PlaceAnswer = (At, Result<TimeAnswer, Failure>);

/// The questions about one partition in a request.
pub(super) struct Asked {
    pub(super) partition: Arc<ClusterPartition>,
    pub(super) term: Term,
    questions: Vec<Question>,
    /// The end that was known before the request.
    known_end: Offset,
    /// The answers, or an error that may pass.
    pub(super) answers: Result<Vec<PlaceAnswer>, Failure>,
}

impl Asked {
    fn places(&self) -> impl Iterator<Item = At> {
        let others = self.questions.iter().filter_map(|question| match question {
            Question::Bounds | Question::Stable => None,
            Question::Largest => Some(At::MaxTimestamp),
            Question::Time(time) => Some(At::Time(*time)),
        });
        // Most readers need the last stable offset, which would take another round trip later.
        [At::Start, At::End, At::Committed].into_iter().chain(others)
    }

    /// Returns the start or the end; `None` if the request has failed.
    pub(super) fn offset(&self, at: At) -> Option<Offset> {
        let (_, answer) = self.answers.as_ref().ok()?.iter().find(|(place, _)| *place == at)?;
        Some(answer.as_ref().ok()?.map_or(Offset(0), |(offset, _)| offset))
    }

    /// Whether the broker has reported an end below the known one.
    pub(super) fn has_shrunk(&self) -> bool {
        self.offset(At::End).is_some_and(|end| end < self.known_end)
    }
}

impl Shared {
    /// Returns what a caller that begins now accepts.
    pub(super) fn need_now(&self) -> Need {
        Need { since: Instant::now(), produced: self.cluster.produced(), not_before: None }
    }

    /// Like [`Self::need_now`], with the freshness that the current request demands.
    fn need_of_request(&self, partition: &ClusterPartition) -> Need {
        let demanding = Some(Caller::current()).filter(|caller| caller.freshness() != Freshness::Loose);
        let asker =
            demanding.and_then(|caller| partition.topic.askers.note(&caller, partition.info.name.partition));
        Need { not_before: asker.and_then(|asker| asker.since.checked_sub(RECENT)), ..self.need_now() }
    }

    /// Returns the patience of a program that walks through the directories of partitions, or else `usual`.
    pub(super) fn walking_or(&self, usual: Patience) -> Patience {
        if self.walks.current().is_some_and(|walk| walk.lists_partitions()) {
            Patience::Walking
        } else {
            usual
        }
    }

    /// Renews a partition's offsets for a listing. During an outage the last known ones have to do, unless the request demands
    /// current ones.
    pub(super) fn look(
        self: &Arc<Self>,
        partition: &Arc<ClusterPartition>,
        patience: Patience,
    ) -> Result<(), Failure> {
        let is_known = {
            let state = partition.state.lock();
            state.bounds.is_some() && !state.is_suspect
        };
        // A scan comes back to each partition after a pause, and would lose a round trip each time.
        if is_known && (self.is_scan.load(Ordering::Relaxed) || self.reads_once.load(Ordering::Relaxed)) {
            return self.term_of(partition).map(drop).ok_or_else(Failure::gone);
        }
        let may_be_old = is_known && Caller::current().freshness() != Freshness::Current;
        match self.ask(partition, Question::Bounds, if may_be_old { Patience::Short } else { patience }) {
            Err(failure) if may_be_old && failure.kind == std::io::ErrorKind::TimedOut => Ok(()),
            answer => answer.map(drop),
        }
    }

    /// Returns the answer to a question, from the broker unless a recent one is known.
    pub(super) fn ask(
        self: &Arc<Self>,
        partition: &Arc<ClusterPartition>,
        question: Question,
        patience: Patience,
    ) -> Result<TimeAnswer, Failure> {
        self.term_of(partition).ok_or_else(Failure::gone)?;
        let now = self.need_of_request(partition);
        if let Some(answer) = partition.state.lock().answer(question, now) {
            return Ok(answer);
        }
        let walk = self.walks.current();
        let need = Need { since: walk.as_ref().map_or(now.since, |walk| walk.began), ..now };
        let patience = if patience == Patience::Full { self.walking_or(patience) } else { patience };
        let answer = self.wait_for_answer(partition, question, (need, walk.as_ref()), patience);
        self.walks.go_on(walk.as_ref(), now.since);
        answer
    }

    /// Checks a broker's answer that no record is as new as a time. The outer `None` means that only the records can tell.
    ///
    /// A broker searches only its first segment with such a timestamp. That may be the timestamp of a record below the log start, or of
    /// a batch that the cleaner has emptied.
    pub(super) fn confirm_no_record(
        self: &Arc<Self>,
        partition: &Arc<ClusterPartition>,
        question: Question,
    ) -> Result<Option<TimeAnswer>, ClientError> {
        let Question::Time(time) = question else { return Ok(Some(None)) };
        let mut state = partition.state.lock();
        if !may_hide_times(&state) {
            return Ok(Some(None));
        }
        let end = state.offsets().end;
        state.answers.forget_largest_before(end);
        drop(state);
        let is_contradicted = match self.ask(partition, Question::Largest, Patience::Full) {
            Ok(Some((_, largest))) => largest >= time,
            // Brokers tell no largest timestamp before Kafka 3.0, or while its record is not replicated.
            _ => self.has_sign_of_record(partition, time),
        };
        // A record may also have arrived between the two answers.
        if is_contradicted {
            Ok(self.cluster.offset(&partition.info.name, At::Time(time))?.map(Some))
        } else {
            Ok(Some(None))
        }
    }

    /// Whether the first or the last batch of a log suggests a record that is as new as `time`. Warns if they prove nothing.
    fn has_sign_of_record(self: &Arc<Self>, partition: &Arc<ClusterPartition>, time: Timestamp) -> bool {
        let Ok(Some((first, first_time))) = self.ask(partition, FIRST_RECORD, Patience::Full) else {
            return true;
        };
        let (offsets, has_gap) = {
            let state = partition.state.lock();
            (state.offsets(), state.compaction.sighting.is_some())
        };
        if first_time >= time || first != offsets.start || has_gap {
            return true;
        }
        let (name, may_compact) = (&partition.info.name, partition.topic.may_compact(&self.cluster));
        let last_time = || time_of_batch(&self.cluster, name, offsets.end.plus(-1));
        if may_compact && last_time().is_none_or(|last_time| last_time >= time) {
            return true;
        }
        if may_compact || offsets.start > Offset(0) {
            partition
                .topic
                .unconfirmed_time
                .call_once(|| tracing::warn!("{}: {UNCONFIRMED_TIME}", name.topic));
        }
        false
    }

    fn wait_for_answer(
        self: &Arc<Self>,
        partition: &Arc<ClusterPartition>,
        question: Question,
        (need, walk): (Need, Option<&Walk>),
        patience: Patience,
    ) -> Result<TimeAnswer, Failure> {
        let (began, timeout) = (Instant::now(), self.cluster.settings().timeout);
        let mut state = partition.state.lock();
        loop {
            if let Some(answer) = state.answer(question, need) {
                return Ok(answer);
            }
            state.answers.refusal(question, need).map_or(Ok(()), |refusal| Err(refusal.clone()))?;
            let left = timeout.saturating_sub(began.elapsed());
            if !state.questions.open.contains(&question) && !left.is_zero() {
                // A caller that fails at once asks too, so that the next one knows when the broker is back.
                let verdict = self.outages.check_worth_waiting(partition, &state);
                MutexGuard::unlocked(&mut state, || self.ask_around(partition, question, need, walk));
                verdict?;
                continue;
            }
            self.outages.check_worth_waiting(partition, &state)?;
            state.questions.keep_for(left);
            let is_down =
                state.questions.failure.is_some() || self.cluster.broker_of(&partition.info.name).is_none();
            let longest_silence = match patience {
                Patience::Walking if !is_down => timeout,
                Patience::Walking | Patience::Short => SHORT_TIMEOUT.min(timeout),
                Patience::Full => Duration::MAX,
            };
            let left = left.min(longest_silence.saturating_sub(self.silence(partition, &state)));
            if left.is_zero() {
                return Err(self.stop_waiting(partition, &mut state, began));
            }
            state.questions.failure.as_ref().inspect(|failure| retry::notice(began, &failure.cause));
            partition.changed.wait_for(&mut state, left.min(CHECK_INTERVAL));
        }
    }

    /// See [`LiveSource::look_at_all`](crate::log::source::live::LiveSource::look_at_all).
    pub(super) fn look_at_all(self: &Arc<Self>, partitions: &[Arc<ClusterPartition>], detail: Detail) {
        let Some(first) = partitions.first() else { return };
        first.topic.note_question(None);
        first.topic.askers.note(&Caller::current(), first.info.name.partition);
        let now = self.need_of_request(first);
        let need = Need { since: self.walks.current().map_or(now.since, |walk| walk.began), ..now };
        self.ask_all(partitions.to_vec(), need, None, |state| {
            let mut questions = vec![Question::Bounds];
            let checks_time = matches!(detail, Detail::Time(_)) && may_hide_times(state);
            questions.extend(
                (detail == Detail::Summary || checks_time || needs_file_time(state))
                    .then_some(Question::Largest),
            );
            questions.extend((detail == Detail::Stable).then_some(Question::Stable));
            if let Detail::Time(time) = detail {
                questions.push(Question::Time(time.max(Timestamp(0))));
            }
            questions
        });
        // After the offsets, the requests for sizes can use the same connections. A new one would take two more round trips.
        if detail == Detail::Summary && self.look(first, Patience::Short).is_ok() {
            self.sizes.request_all(now.since);
        }
    }

    /// Asks a question about a partition, and about the others that the caller will probably come to.
    fn ask_around(
        self: &Arc<Self>,
        partition: &Arc<ClusterPartition>,
        question: Question,
        need: Need,
        walk: Option<&Walk>,
    ) {
        let name = &partition.info.name;
        let asker = partition.topic.askers.note(&Caller::current(), name.partition);
        let age = partition.state.lock().bounds.map(|old| old.age);
        // Fetches renew the offsets of some partitions at a time. Each such group would take a round trip whenever it expires.
        let has_expired = age.is_some_and(|age| age.fresh_until <= Instant::now());
        // In a shell's loop, each program comes to one partition, and the next one would have to ask again.
        let is_alone = !has_expired
            && asker
                .is_some_and(|asker| asker.first_partition == name.partition && need.not_before.is_some())
            && age.is_some_and(|age| age.answered.duration_since(age.requested) >= TOO_SLOW_TO_SHARE);
        let is_asked_widely = partition.topic.note_question(Some(name.partition)) && !is_alone;
        let mut partitions = match walk.map(|walk| &walk.reach) {
            Some(Reach::Cluster) => self.partitions_of(None),
            Some(Reach::Topic(topic)) if *topic == name.topic => self.partitions_of(Some(topic)),
            _ if is_asked_widely => self.partitions_of(Some(&name.topic)),
            _ => Vec::new(),
        };
        if !partitions.iter().any(|other| Arc::ptr_eq(other, partition)) {
            partitions.push(partition.clone());
        }
        let (count, is_deep) = (partitions.len(), walk.is_some_and(|walk| walk.is_deep));
        let renewed =
            self.broker_for(Work::Offsets, partition).filter(|_| has_expired && question == Question::Bounds);
        self.ask_all(partitions, need, renewed, |state| {
            let mut questions = vec![question];
            match question {
                Question::Bounds if is_deep => questions.extend([Question::Largest, FIRST_RECORD]),
                Question::Bounds if walk.is_some() || needs_file_time(state) => {
                    questions.push(Question::Largest);
                }
                Question::Time(time) if is_deep => {
                    let open = hours(state, time, need).filter(|hour| state.answer(*hour, need).is_none());
                    questions.extend(open.take(MAX_SEARCHES / count));
                }
                _ => {}
            }
            questions
        });
    }

    /// Returns how long a partition or its broker has been asked in vain.
    fn silence(&self, partition: &ClusterPartition, state: &State) -> Duration {
        let of_broker =
            self.cluster.broker_of(&partition.info.name).and_then(|broker| self.outages.silent_since(broker));
        let since = state.questions.times.map(|(since, _)| since).into_iter().chain(of_broker).min();
        since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    fn stop_waiting(&self, partition: &ClusterPartition, state: &mut State, began: Instant) -> Failure {
        let mut failure = self.outages.time_out(partition, state.questions.failure.as_ref());
        if began.elapsed() >= self.cluster.settings().timeout {
            failure = failure.with_timeout_advice(self.cluster.settings().timeout);
            self.outages.give_up(partition, state, &failure);
        }
        failure
    }

    /// Puts to each partition those of its `questions` whose answer isn't known, without waiting.
    /// The broker `renewed` is asked for the bounds of its partitions in any case.
    fn ask_all(
        self: &Arc<Self>,
        partitions: Vec<Arc<ClusterPartition>>,
        need: Need,
        renewed: Option<BrokerId>,
        questions: impl Fn(&State) -> Vec<Question>,
    ) {
        let timeout = self.cluster.settings().timeout;
        let has_new = |partition: &Arc<ClusterPartition>| {
            let is_renewed = renewed.is_some() && renewed == self.broker_for(Work::Offsets, partition);
            let mut state = partition.state.lock();
            let mut open = questions(&state);
            open.retain(|open| {
                state.answer(*open, need).is_none() && state.answers.refusal(*open, need).is_none()
            });
            open.extend(is_renewed.then_some(Question::Bounds));
            open.into_iter().fold(false, |has_new, question| state.questions.add(question, timeout) | has_new)
        };
        self.queue(Work::Offsets, partitions.into_iter().filter(has_new));
    }

    /// Requests the offsets of these partitions even if they are fresh, which validates their runs. Doesn't wait.
    pub(super) fn renew_bounds(self: &Arc<Self>, partitions: impl Iterator<Item = Arc<ClusterPartition>>) {
        let timeout = self.cluster.settings().timeout;
        let is_new = |partition: &Arc<ClusterPartition>| {
            partition.state.lock().questions.add(Question::Bounds, timeout)
        };
        self.queue(Work::Offsets, partitions.filter(is_new));
    }

    /// Sends the open questions of these partitions to their broker, and wakes the callers.
    pub(super) fn request_offsets(
        self: &Arc<Self>,
        broker: BrokerId,
        partitions: Vec<Arc<ClusterPartition>>,
    ) {
        self.outages.note_request(broker);
        // Requests name topics, so only recent metadata shows that one was created again.
        let metadata = self.cluster.metadata().unwrap_or_else(|_| self.cluster.last_metadata());
        let prepare = |partition: Arc<ClusterPartition>| {
            let term = partition.term_or_abandon(&metadata)?;
            let (questions, known_end) = {
                let state = partition.state.lock();
                (state.questions.open.clone(), state.offsets().end)
            };
            (!questions.is_empty()).then(|| Asked {
                partition,
                term,
                questions,
                known_end,
                answers: Ok(Vec::new()),
            })
        };
        let mut asked: Vec<Asked> = partitions.into_iter().filter_map(prepare).collect();
        let request = self.need_now();
        if self.send_questions(broker, &mut asked) {
            self.outages.note_answer(broker);
        }
        self.validate(broker, &mut asked);
        let age = Age::new(request, asked.len());
        asked.retain(|asked| !take_answers(asked, age));
        self.park(Work::Offsets, asked.into_iter().map(|asked| asked.partition).collect());
    }

    /// Fills in the answers. Returns false if the broker was silent.
    fn send_questions(&self, broker: BrokerId, asked: &mut [Asked]) -> bool {
        let places = asked.iter().flat_map(|one| one.places().map(|at| (one.partition.target(one.term), at)));
        let places: Vec<_> = places.collect();
        let answers = self.cluster.offsets_from(broker, &places);
        let has_answered = !answers.as_ref().is_err_and(ClientError::is_passing);
        let mut answers = answers.unwrap_or_else(|error| vec![Err(error); places.len()]).into_iter();
        for one in asked {
            let own: Vec<_> = one.places().zip(answers.by_ref()).collect();
            let sort = |(at, answer): (At, Result<TimeAnswer, ClientError>)| match answer {
                Err(error) if error.is_passing() => Err(Failure::from(&error)),
                answer => Ok((at, answer.map_err(|error| Failure::from(&error)))),
            };
            one.answers = own.into_iter().map(sort).collect();
        }
        has_answered
    }
}

/// Stores the answers about a partition, and wakes its callers. Returns false if the request has to be repeated.
fn take_answers(asked: &Asked, age: Age) -> bool {
    let mut state = asked.partition.state.lock();
    let answers = match &asked.answers {
        Ok(answers) => answers,
        Err(failure) => {
            state.questions.failure = Some(failure.clone());
            return false;
        }
    };
    if state.questions.failure.is_some() {
        state.gave_up = None;
    }
    state.questions.close(&asked.questions);
    asked.partition.changed.notify_all();
    let (Some(start), Some(end)) = (asked.offset(At::Start), asked.offset(At::End)) else {
        // Without the start and the end, no answer is of use.
        if let Some(refusal) = answers.iter().find_map(|(_, answer)| answer.as_ref().err()) {
            asked.questions.iter().for_each(|question| state.answers.refuse(*question, age, refusal.clone()));
        }
        return true;
    };
    state.is_suspect = false;
    let mut bounds = Bounds { start, end, term: asked.term, age };
    for (at, answer) in answers {
        let question = match at {
            At::Start | At::End => continue,
            At::Committed => Question::Stable,
            At::MaxTimestamp => Question::Largest,
            At::Time(time) => Question::Time(*time),
        };
        match (question, answer) {
            (_, Err(refusal)) => state.answers.refuse(question, age, refusal.clone()),
            (Question::Stable, Ok(found)) => {
                let stable = found.map_or(Offset(0), |(stable, _)| stable);
                state.answers.add_stable(stable, start, age);
                bounds.end = bounds.end.max(stable);
            }
            (_, Ok(found)) => state.answers.add_time(question, *found, end, age),
        }
    }
    state.set_bounds(bounds);
    true
}

/// Whether the log may have records that a search by time misses, see [`Shared::confirm_no_record`].
fn may_hide_times(state: &State) -> bool {
    state.bounds.as_ref().is_none_or(|bounds| bounds.start < bounds.end)
}

/// Whether the largest timestamp will be needed too: each look-up in a mount returns it as the time of a file.
fn needs_file_time(state: &State) -> bool {
    state.bounds.is_none() && Caller::current().thread().is_known()
}

/// Returns the questions that a listing of `by-time` may ask: each full hour between the first and the newest record. `time` is
/// a full hour in the user's time zone. Longer logs are searched one listed hour after the other.
fn hours(state: &State, time: Timestamp, need: Need) -> impl Iterator<Item = Question> {
    let time_of = |question| Some(state.answer(question, need)??.1.0);
    let span = time_of(FIRST_RECORD).zip(time_of(Question::Largest));
    let hours = span.map_or(0..0, |(first, newest)| {
        let hour = |ms: i64| ms.saturating_sub(time.0).div_euclid(HOUR_MS) + 1;
        hour(first)..hour(newest)
    });
    let is_short = hours.end - hours.start < KEPT_TIMES as i64 - 2;
    hours.take_while(move |_| is_short).map(move |hour| Question::Time(Timestamp(time.0 + hour * HOUR_MS)))
}
