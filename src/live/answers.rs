//! The questions about a partition's offsets, the brokers' answers, and how long these can be believed.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::{Duration, Instant};

use crate::live::failures::Failure;
use crate::log::source::TimeAnswer;
use crate::units::{Offset, Timestamp};

/// Answers that are younger than this are not requested again.
const FRESH: Duration = Duration::from_millis(10);
/// On a slow network, an answer stays fresh for this many times the duration of its request.
const FRESH_REQUESTS: u32 = 10;
/// An answer about many partitions stays fresh this long for each, since the caller needs time to come to them.
const FRESH_PER_PARTITION: Duration = Duration::from_millis(2);
/// The limit for both, since a request may have waited for a broker's restart.
const LONGEST_FRESH: Duration = Duration::from_secs(1);
/// New records don't change which record is the first one after a time, but a compaction may.
const TIME_ANSWER_AGE: Duration = Duration::from_secs(60);
/// The number of answers about times that a partition keeps. It is enough for each hour of ten days.
pub(super) const KEPT_TIMES: usize = 260;

/// Something that a broker can say about a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Question {
    /// The start and the end.
    Bounds,
    /// The last stable offset.
    Stable,
    /// The record with the largest timestamp.
    Largest,
    /// The first record at or after a time.
    Time(Timestamp),
}

/// The questions about a partition that are queued or under way.
#[derive(Debug, Default)]
pub(super) struct Questions {
    pub(super) open: Vec<Question>,
    /// When the first one was asked, and until when failed requests are repeated.
    pub(super) times: Option<(Instant, Instant)>,
    /// The error of the last attempt.
    pub(super) failure: Option<Failure>,
}

impl Questions {
    /// Adds a question. Returns whether it is new.
    pub(super) fn add(&mut self, question: Question, timeout: Duration) -> bool {
        let is_new = !self.open.contains(&question);
        self.open.extend(is_new.then_some(question));
        self.keep_for(timeout);
        is_new
    }

    /// Has failed requests repeated for at least this long.
    pub(super) fn keep_for(&mut self, time: Duration) {
        let now = Instant::now();
        let (since, until) = self.times.unwrap_or((now, now));
        self.times =
            (!self.open.is_empty()).then(|| (since, until.max(now.checked_add(time).unwrap_or(now))));
    }

    /// Drops the questions if no caller waits for them any more. Returns whether there are any.
    pub(super) fn keep_if_wanted(&mut self) -> bool {
        if self.times.is_none_or(|(_, until)| until < Instant::now()) {
            *self = Self::default();
        }
        !self.open.is_empty()
    }

    pub(super) fn close(&mut self, answered: &[Question]) {
        self.open.retain(|question| !answered.contains(question));
        let times = self.times.filter(|_| !self.open.is_empty());
        (self.times, self.failure) = (times.map(|(_, until)| (Instant::now(), until)), None);
    }
}

/// When an answer was true.
#[derive(Debug, Clone, Copy)]
pub(super) struct Age {
    pub(super) requested: Instant,
    pub(super) answered: Instant,
    pub(super) fresh_until: Instant,
    /// How long an answer about offsets stays fresh on this network.
    pub(super) lasts: Duration,
    /// The number of batches that this process had produced before the request.
    pub(super) produced: u64,
}

/// Says which answers a caller accepts, apart from fresh ones.
#[derive(Debug, Clone, Copy)]
pub(super) struct Need {
    /// When the call or its walk began.
    pub(super) since: Instant,
    /// A program that has appended a record must be able to read it at once.
    pub(super) produced: u64,
    /// Answers to earlier requests don't count, however fresh they are.
    pub(super) not_before: Option<Instant>,
}

impl Age {
    /// Describes an answer about this many partitions that has just arrived. `request` was taken before it was requested.
    pub(super) fn new(request: Need, partitions: usize) -> Self {
        let (requested, answered) = (request.since, Instant::now());
        let took = answered.duration_since(requested);
        let for_partitions =
            FRESH_PER_PARTITION.saturating_mul(u32::try_from(partitions).unwrap_or(u32::MAX));
        let lasts =
            took.saturating_mul(FRESH_REQUESTS).max(for_partitions).clamp(FRESH, took + LONGEST_FRESH);
        Self { requested, answered, fresh_until: requested + lasts, lasts, produced: request.produced }
    }

    /// Describes the offsets in the answer to a later fetch. The time that records take says nothing about the network.
    pub(super) fn of_later(self, request: Need) -> Self {
        let (requested, answered) = (request.since, Instant::now());
        Self { requested, answered, fresh_until: requested + self.lasts, produced: request.produced, ..self }
    }

    /// Like [`Self::of_later`], but never older than before: answers may overtake each other.
    pub(super) fn renewed(self, request: Need) -> Self {
        let request = Need {
            since: request.since.max(self.requested),
            produced: request.produced.max(self.produced),
            ..request
        };
        let later = self.of_later(request);
        Self { fresh_until: later.fresh_until.max(self.fresh_until), ..later }
    }

    pub(super) fn meets(&self, need: Need) -> bool {
        self.produced >= need.produced
            && Some(self.requested) >= need.not_before
            && (self.requested >= need.since || Instant::now() < self.fresh_until)
    }
}

/// The answer to a question about times.
#[derive(Debug, Clone, Copy)]
struct TimeFound {
    found: TimeAnswer,
    /// The partition's end before the request.
    end: Offset,
    age: Age,
}

/// The answers to all questions but [`Question::Bounds`].
#[derive(Debug, Default)]
pub(super) struct Answers {
    /// All transactions below this offset have ended.
    pub(super) stable: Option<(Offset, Age)>,
    largest: Option<TimeFound>,
    times: VecDeque<(Timestamp, TimeFound)>,
    /// Errors that repeating doesn't help against.
    refusals: Vec<(Question, Age, Failure)>,
}

impl Answers {
    /// Notes the answer to [`Question::Largest`] or [`Question::Time`].
    pub(super) fn add_time(&mut self, question: Question, found: TimeAnswer, end: Offset, age: Age) {
        let found = TimeFound { found, end, age };
        let Question::Time(time) = question else {
            self.largest = Some(found);
            return;
        };
        self.times.retain(|(asked, _)| *asked != time);
        self.times.truncate(KEPT_TIMES - 1);
        self.times.push_front((time, found));
    }

    /// Drops the largest timestamp if the log has grown since.
    pub(super) fn forget_largest_before(&mut self, end: Offset) {
        self.largest.take_if(|known| known.end < end);
    }

    /// Notes a last stable offset. A broker never answers with less than the log start. Earlier records may be in the cache,
    /// and their transaction may still be open.
    pub(super) fn add_stable(&mut self, answer: Offset, start: Offset, age: Age) {
        let before = self.stable.map_or(Offset(0), |(stable, _)| stable);
        self.stable = Some((if answer > start { answer.max(before) } else { before }, age));
    }

    /// Notes a refusal. It is repeated to callers for a second, so that a program which retries doesn't flood the broker.
    pub(super) fn refuse(&mut self, question: Question, age: Age, failure: Failure) {
        self.refusals
            .retain(|(refused, age, _)| *refused != question && age.answered.elapsed() < TIME_ANSWER_AGE);
        self.refusals.push((question, Age { fresh_until: age.answered + LONGEST_FRESH, ..age }, failure));
    }

    pub(super) fn refusal(&self, question: Question, need: Need) -> Option<&Failure> {
        let need = Need { not_before: None, ..need };
        let found = self.refusals.iter().find(|(refused, age, _)| *refused == question && age.meets(need));
        found.map(|(.., failure)| failure)
    }

    /// Returns the time that was searched last, if the first record after it has this offset.
    pub(super) fn time_of(&self, offset: Offset) -> Option<Timestamp> {
        let (time, last) = self.times.front()?;
        last.found.filter(|(found, _)| *found == offset).map(|_| *time)
    }

    /// Returns the known answer to a question, for a partition with these offsets of this age.
    pub(super) fn get(
        &self,
        question: Question,
        need: Need,
        bounds: &Range<Offset>,
        age: Age,
    ) -> Option<TimeAnswer> {
        let end = |offset| Some((offset, Timestamp::NONE));
        let is_recent = |known: &TimeFound| known.age.answered.elapsed() < TIME_ANSWER_AGE;
        let is_current =
            |known: &TimeFound| known.age.meets(need) || (known.end == bounds.end && is_recent(known));
        // "No record" must hold up to the known end, however fresh it is. A file may reach that far.
        let covers_log = |known: &TimeFound| {
            is_current(known) && (known.end == bounds.end || known.age.requested >= need.since)
        };
        let largest = self.largest.filter(covers_log).and_then(|known| known.found);
        match question {
            Question::Bounds => age.meets(need).then(|| end(bounds.end)),
            Question::Stable => {
                let known = self.stable.filter(|(stable, age)| *stable == bounds.end || age.meets(need));
                known.map(|(stable, _)| end(stable))
            }
            Question::Largest => self.largest.filter(is_current).map(|known| known.found),
            Question::Time(time) if largest.is_some_and(|(_, largest)| largest < time) => Some(None),
            // The answer about an earlier time holds until the time of its record.
            Question::Time(time) => self.times.iter().find_map(|(asked, known)| {
                let holds = match known.found {
                    Some((offset, found)) => {
                        let exists = known.age.meets(need) || (bounds.start <= offset && is_recent(known));
                        exists && (time <= found || time == *asked)
                    }
                    None => covers_log(known),
                };
                (*asked <= time && holds).then_some(known.found)
            }),
        }
    }
}
