//! The user's choices for a restore, and all that it will do.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use crate::decode::places::Places;
use crate::decode::{Conflict, UsedIds};
use crate::fs::mounted::Fs;
use crate::jobs::copy::source::Source;
use crate::jobs::copy::state::StateFile;
use crate::jobs::destination::Destination;
use crate::jobs::observer::Observer;
use crate::jobs::selection::Selection;
use crate::log::append::remote::RemoteCluster;
use crate::log::backup::topics::Commits;
use crate::log::notes::Description;
use crate::units::{PartitionId, Timestamp};

pub(super) type Configs = BTreeMap<String, String>;

#[derive(Debug)]
pub(crate) struct Request {
    pub(crate) selection: Selection,
    /// New names by old ones.
    pub(crate) renames: BTreeMap<String, String>,
    pub(crate) to: Option<Timestamp>,
    pub(crate) replicas: Option<i16>,
    pub(crate) resume: bool,
    pub(crate) restores_groups: bool,
    pub(crate) registers_schemas: bool,
    pub(crate) allows_expired: bool,
    pub(crate) offsets_file: Option<PathBuf>,
}

/// The two sides of a restore.
pub(crate) struct Restore<'a> {
    pub(super) source: Arc<Fs>,
    pub(super) destination: &'a Destination<'a>,
    pub(super) remote: &'a RemoteCluster,
    /// The destination as a source, for its groups and its schemas.
    pub(super) present: Arc<Fs>,
    pub(super) source_places: Arc<Places>,
    pub(super) present_places: Arc<Places>,
    pub(super) request: &'a Request,
    pub(super) observer: Observer<'a>,
}

#[derive(Default)]
pub(crate) struct Plan {
    pub(crate) topics: Vec<TopicPlan>,
    /// The reasons why the restore is refused.
    pub(crate) obstacles: Vec<String>,
    /// The records and groups that the source is known to lack.
    pub(crate) faults: Vec<String>,
}

pub(crate) struct TopicPlan {
    pub(crate) source: Source,
    /// The name in the destination.
    pub(crate) name: String,
    pub(crate) description: Description,
    pub(crate) target: Target,
    pub(crate) extent: Extent,
    pub(crate) commits: Commits,
    pub(super) ids: Option<UsedIds>,
    /// The ids of values whose schemas will be registered.
    pub(crate) conflicts: Vec<Conflict>,
}

/// A topic in the destination.
#[derive(Debug, Default)]
pub(crate) struct Target {
    /// `None` if it has to be created.
    pub(crate) present_partitions: Option<PartitionId>,
    pub(crate) replicas: Option<i16>,
    /// Its own configuration after the restore.
    pub(crate) configs: Configs,
    /// The values that it has without these, as far as they are known.
    pub(super) defaults: Configs,
}

/// The records of a topic that are restored.
#[derive(Debug, Default)]
pub(crate) struct Extent {
    /// Markers and compacted offsets count too.
    pub(crate) offsets: u64,
    /// The records that are older than `--to`, but lie behind a newer one.
    pub(crate) older_left_out: u64,
    /// The size of the largest partition, if the source tells it.
    pub(super) largest_bytes: Option<u64>,
    /// The oldest timestamp among the first records of the partitions. Retention deletes from there.
    pub(super) oldest: Option<Timestamp>,
    /// The partition and the first offset of each transaction that has no end.
    pub(super) open_transactions: Vec<String>,
}

impl Restore<'_> {
    /// Keeps other processes from restoring into this topic.
    pub(super) fn lock_state(&self, topic: &str) -> anyhow::Result<StateFile> {
        StateFile::lock(["", "restore", self.destination.spec, topic])
    }
}

impl Plan {
    /// Returns the groups, each with the number of its offsets.
    pub(crate) fn groups(&self) -> BTreeMap<&str, usize> {
        let mut groups = BTreeMap::new();
        for (group, commits) in self.topics.iter().flat_map(|topic| &topic.commits) {
            *groups.entry(group.as_str()).or_default() += commits.len();
        }
        groups
    }
}
