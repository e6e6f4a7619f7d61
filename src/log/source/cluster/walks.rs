//! Chooses the partitions that share a request for offsets.
//!
//! A program walks if it lists one directory after the other, as `find`, `du` and `ls -R` do. It sees the offsets from the
//! beginning of its walk, so the whole walk takes a few round trips. Other programs get current offsets meanwhile.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::log::source::cluster::Shared;
use crate::log::source::cluster::answers::{KEPT_TIMES, Need, Question};
use crate::log::source::cluster::offsets::Patience;
use crate::log::source::cluster::partition::{ClusterPartition, State};
use crate::log::source::on_demand::{Detail, Visit, caller};
use crate::units::Timestamp;

/// A walk ends after a pause of this length.
const PAUSE: Duration = Duration::from_secs(1);
/// A walk that takes longer requests the offsets again.
const LONGEST_WALK: Duration = Duration::from_secs(60);
/// The largest number of times that brokers search in one round trip. Each search reads their disk.
const MAX_SEARCHES: usize = 20_000;
const HOUR_MS: i64 = 3600 * 1000;
/// The question whose answer is the first record.
const FIRST_RECORD: Question = Question::Time(Timestamp(0));

/// The walks that are going on, by caller.
#[derive(Debug, Default)]
pub(super) struct Walks(Mutex<HashMap<u32, Progress>>);

#[derive(Debug)]
struct Progress {
    walk: Walk,
    last: Instant,
    /// A program that lists a directory again begins a new walk.
    listed: HashSet<u64>,
}

/// A directory walk in progress, such as that of `find` or `du`.
#[derive(Debug, Clone)]
pub(super) struct Walk {
    pub(super) began: Instant,
    reach: Reach,
    /// Whether the program descends into partitions, so that it will list their `by-time`.
    is_deep: bool,
}

/// The partitions that a walk will probably visit.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Reach {
    /// It began in a partition.
    Partition,
    /// It has listed the root, but no topic yet.
    Root,
    Topic(String),
    Cluster,
}

impl Walks {
    pub(super) fn note(&self, visit: Visit<'_>) {
        let (mut walks, now) = (self.0.lock(), Instant::now());
        walks.retain(|_, progress| progress.goes_on());
        let old = walks.remove(&caller());
        let (directory, first_reach) = match visit {
            Visit::File => return,
            Visit::Root => (None, Reach::Root),
            Visit::Topic(topic, directory) => (Some(directory), Reach::Topic(topic.to_owned())),
            Visit::Below(directory) => (Some(directory), Reach::Partition),
        };
        let old = old.filter(|old| directory.is_some_and(|directory| !old.listed.contains(&directory)));
        let (walk, mut listed) = match old {
            Some(Progress { walk, listed, .. }) => (walk.continued(first_reach), listed),
            None => (Walk { began: now, reach: first_reach, is_deep: false }, HashSet::new()),
        };
        listed.extend(directory);
        walks.insert(caller(), Progress { walk, last: now, listed });
    }

    /// Returns the walk of the caller.
    pub(super) fn current(&self) -> Option<Walk> {
        self.0
            .lock()
            .get(&caller())
            .filter(|progress| progress.goes_on())
            .map(|progress| progress.walk.clone())
    }

    /// Notes that the caller has waited for a broker, which is no pause in its walk.
    pub(super) fn go_on(&self, walk: Option<&Walk>, waited_since: Instant) {
        if walk.is_some()
            && let Some(progress) = self.0.lock().get_mut(&caller())
        {
            progress.last += waited_since.elapsed();
        }
    }
}

impl Progress {
    fn goes_on(&self) -> bool {
        self.last.elapsed() < PAUSE && self.walk.began.elapsed() < LONGEST_WALK
    }
}

impl Walk {
    /// `listed` is the reach of a walk that would begin with the next directory.
    fn continued(self, listed: Reach) -> Self {
        match (self.reach, listed) {
            (reach, Reach::Partition) => Self { reach, is_deep: true, ..self },
            (Reach::Partition, reach) => Self { reach, ..self },
            _ => Self { reach: Reach::Cluster, ..self },
        }
    }

    /// Whether the program lists the directories of partitions. Otherwise it may expand a pattern, and read the files afterwards.
    pub(super) fn lists_partitions(&self) -> bool {
        self.is_deep || self.reach == Reach::Partition
    }

    pub(super) fn is_wide(&self) -> bool {
        matches!(self.reach, Reach::Topic(_) | Reach::Cluster)
    }
}

impl Shared {
    /// See [`OnDemand::look_at_all`](crate::log::source::on_demand::OnDemand::look_at_all).
    pub(super) fn look_at_all(self: &Arc<Self>, partitions: &[Arc<ClusterPartition>], detail: Detail) {
        let Some(first) = partitions.first() else { return };
        first.topic.note_question(None);
        let now = self.need_now();
        let need = Need { since: self.walks.current().map_or(now.since, |walk| walk.began), ..now };
        self.ask_all(partitions.to_vec(), need, |state| {
            let mut questions = vec![Question::Bounds];
            questions
                .extend((detail == Detail::Summary || needs_file_time(state)).then_some(Question::Largest));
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
    pub(super) fn ask_around(
        self: &Arc<Self>,
        partition: &Arc<ClusterPartition>,
        question: Question,
        need: Need,
        walk: Option<&Walk>,
    ) {
        let name = &partition.info.name;
        let is_asked_widely = partition.topic.note_question(Some(name.partition));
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
        self.ask_all(partitions, need, |state| {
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
}

/// Whether the largest timestamp will be needed too: each look-up in a mount returns it as the time of a file.
fn needs_file_time(state: &State) -> bool {
    state.bounds.is_none() && caller() != 0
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
