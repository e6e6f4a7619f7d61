//! Recognises programs that walk through directories.
//!
//! A program walks if it lists one directory after the other, as `find`, `du` and `ls -R` do. It sees the offsets from the
//! beginning of its walk, so the whole walk takes a few round trips. Other programs get current offsets meanwhile.

use std::collections::{HashMap, HashSet};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::caller::{Caller, ThreadId};
use crate::log::source::live::Visit;

/// A walk ends after a pause of this length.
const PAUSE: Duration = Duration::from_secs(1);
/// A walk that takes longer requests the offsets again.
const LONGEST_WALK: Duration = Duration::from_secs(60);

/// The walks that are going on, by caller.
#[derive(Debug, Default)]
pub(super) struct Walks(Mutex<HashMap<ThreadId, Progress>>);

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
    pub(super) reach: Reach,
    /// Whether the program descends into partitions, so that it will list their `by-time`.
    pub(super) is_deep: bool,
}

/// The partitions that a walk will probably visit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Reach {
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
        let old = walks.remove(&Caller::current().thread());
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
        walks.insert(Caller::current().thread(), Progress { walk, last: now, listed });
    }

    /// Returns the walk of the caller.
    pub(super) fn current(&self) -> Option<Walk> {
        self.0
            .lock()
            .get(&Caller::current().thread())
            .filter(|progress| progress.goes_on())
            .map(|progress| progress.walk.clone())
    }

    /// Notes that the caller has waited for a broker, which is no pause in its walk.
    pub(super) fn go_on(&self, walk: Option<&Walk>, waited_since: Instant) {
        if walk.is_some()
            && let Some(progress) = self.0.lock().get_mut(&Caller::current().thread())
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
