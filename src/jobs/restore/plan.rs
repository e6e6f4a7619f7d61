//! The user's choices for a restore, and all that it will do.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use super::admin::Admin;
use super::configs::Target;
use super::fillers::Fillers;
use crate::archive::backup::manifest::Verdict;
use crate::archive::backup::topics::Commits;
use crate::client::Acl;
use crate::decode::places::Places;
use crate::decode::{Conflict, NewIds, UsedIds};
use crate::jobs::copy::offset_map::OffsetMap;
use crate::jobs::copy::source::Source;
use crate::jobs::copy::state::{State, StateFile};
use crate::jobs::destination::Destination;
use crate::jobs::observer::Observer;
use crate::jobs::renames::Renames;
use crate::jobs::selection::Selection;
use crate::jobs::shard::Shard;
use crate::log::notes::Description;
use crate::opened::source::Opened;
use crate::reader::plan::count;
use crate::threads::side_by_side::Crew;
use crate::units::{Offset, PartitionId, ProducerId, Timestamp, TopicPartition};
use crate::write::append::remote::RemoteCluster;

/// A client has as many connections to a broker. A large topic must not hold up those behind it.
pub(super) const CREW: Crew = Crew { threads: 8, waiting: usize::MAX };

/// A command with more topics is too long to read.
pub(crate) const MAX_LISTED_TOPICS: usize = 8;

#[derive(Debug)]
pub(crate) struct Request {
    pub(crate) selection: Selection,
    pub(crate) renames: Renames,
    pub(crate) from: Option<Timestamp>,
    pub(crate) to: Option<Timestamp>,
    pub(crate) replicas: Option<i16>,
    pub(crate) resume: bool,
    pub(crate) restores_groups: bool,
    pub(crate) registers_schemas: bool,
    pub(crate) restores_acls: bool,
    /// The topics whose expired records may be lost, by their new names.
    pub(crate) allows_expired: Option<Selection>,
    pub(crate) offsets_file: Option<PathBuf>,
    pub(crate) keeps_offsets: bool,
    pub(crate) cuts_disks: bool,
    /// Whether a later run will follow, so that no record may pass an open transaction.
    pub(crate) is_interim: bool,
    /// `None` unless the records come as files, or from shards.
    pub(crate) only: Option<Stage>,
    pub(crate) shard: Option<Shard>,
    /// Whether the plan also reads the segments that a backup describes.
    pub(crate) scans_all: bool,
    /// Whether an earlier run of the backup has records of these topics that an accident has taken.
    pub(crate) leaves_loss: bool,
}

/// The parts of a restore before and after the files are moved, and the part after the shards.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    Topics,
    Groups,
    Acls,
}

/// The two sides of a restore.
pub(crate) struct Restore<'a> {
    pub(super) source: Arc<Opened>,
    pub(super) destination: &'a Destination<'a>,
    pub(super) remote: &'a RemoteCluster,
    /// Changes nothing.
    pub(super) validator: Admin<'a>,
    /// The destination as a source, for its groups and its schemas.
    pub(super) present: Arc<Opened>,
    pub(super) source_places: Arc<Places>,
    pub(super) present_places: Arc<Places>,
    pub(super) request: &'a Request,
    pub(super) observer: Observer<'a>,
}

pub(crate) struct Plan {
    pub(crate) topics: Vec<TopicPlan>,
    pub(crate) verdict: Verdict,
    /// The ACLs to create.
    pub(crate) acls: Vec<Acl>,
    /// The steps for state outside Kafka, which no restore can mend.
    pub(crate) outside: Vec<Step>,
    /// All topics share one producer id.
    pub(super) producer: Option<(ProducerId, i16)>,
    pub(crate) remarks: Remarks,
}

/// The messages that any phase of the planning may add to.
#[derive(Default)]
pub(crate) struct Remarks {
    /// The reasons why the restore is refused.
    pub(crate) obstacles: Vec<String>,
    /// The records and groups that the source is known to lack.
    pub(crate) faults: Vec<String>,
    /// The records that the plan could not read. The load finds that out for itself.
    pub(crate) unread: Vec<String>,
    /// The keys of the segments that have to be thawed first.
    pub(crate) cold_keys: Vec<String>,
    /// The questions that the destination can't answer beforehand.
    pub(crate) unchecked: Vec<String>,
    /// The things that the operator has to do afterwards, apart from [`Plan::outside`].
    pub(super) steps: Vec<String>,
}

/// Something that is left for the operator.
#[derive(Debug, Clone)]
pub(crate) enum Step {
    Needed(String),
    /// Nothing in this restore shows that it applies.
    General(String),
    /// Compare both sides. It has the topics, unless the user's own TOPIC arguments select just those.
    Compare(Option<Vec<String>>),
}

/// A chosen topic as the two sides have it, before anything is decided.
pub(super) struct Candidate {
    pub(super) source: Source,
    /// The name in the destination.
    pub(super) name: String,
    pub(super) description: Description,
    pub(super) progress: Progress,
}

pub(crate) struct TopicPlan {
    pub(crate) source: Source,
    /// The name in the destination.
    pub(crate) name: String,
    pub(crate) description: Description,
    pub(crate) target: Target,
    pub(crate) extent: Extent,
    pub(crate) filling: Filling,
    pub(crate) commits: Commits,
    pub(super) progress: Progress,
    pub(super) ids: Option<UsedIds>,
    /// The ids of values whose schemas will be registered.
    pub(crate) conflicts: Vec<Conflict>,
    /// The ids that an earlier attempt has got for them.
    pub(super) new_ids: NewIds,
    /// Whether it has an obstacle, which makes further checks pointless.
    pub(super) is_refused: bool,
}

/// The records of a topic that are restored.
#[derive(Debug, Default)]
pub(crate) struct Extent {
    pub(super) ranges: BTreeMap<PartitionId, Range<Offset>>,
    /// The records that are older than `--to`, but lie behind a newer one.
    pub(crate) older_left_out: u64,
    /// The records that the destination may delete at once, and that the source could have deleted too.
    pub(crate) overdue: u64,
    /// The number of records that retention may delete at once, including the `overdue` ones.
    pub(super) expiring: u64,
    /// Whether some records get another offset.
    pub(crate) is_moved: bool,
    /// The records that only a consistent cut leaves out.
    pub(crate) cut_records: u64,
    /// The size of the segments that the plan knows only by their facts.
    pub(crate) unread_bytes: u64,
    /// The first offset of each transaction that has no end, and of a cut.
    pub(super) open_transactions: Vec<(PartitionId, Offset)>,
    /// Whether a partition ends before an open transaction, which a later attempt will load.
    pub(super) awaits_transaction: bool,
}

/// The fillers of `--keep-offsets`.
#[derive(Debug, Default)]
pub(crate) struct Filling {
    /// The offset of the first record in each partition that has or gets fillers.
    pub(super) starts: BTreeMap<PartitionId, Offset>,
    pub(crate) count: u64,
    /// Their size in each replica.
    pub(crate) bytes: u64,
    pub(super) fillers: Option<Fillers>,
    /// The partitions with gaps, each with the offset from which on its records keep theirs.
    pub(crate) exact_from: BTreeMap<PartitionId, Offset>,
    /// Whether a later attempt may find gaps behind the records of this one.
    pub(super) expects_gaps: bool,
}

/// The records that the destination has already.
#[derive(Default)]
pub(super) struct Progress {
    /// The offsets of its partitions.
    pub(super) present: BTreeMap<PartitionId, Range<Offset>>,
    /// The end of each partition that has only fillers. In `present`, these count as deleted.
    pub(super) filled: BTreeMap<PartitionId, Offset>,
    /// The state that an earlier attempt has saved for this very topic.
    pub(super) saved: Option<State>,
    /// The state from which the load goes on.
    pub(super) state: State,
    /// The map for the records behind the saved state.
    pub(super) found: Option<OffsetMap>,
}

impl Request {
    /// Whether the restore only puts these topics beside those of the applications.
    pub(crate) fn is_beside<'a>(&self, mut topics: impl Iterator<Item = &'a String>) -> bool {
        !self.restores_groups && topics.all(|topic| self.renames.new_name(topic) != *topic)
    }

    pub(super) fn allows_expired_in(&self, topic: &str) -> bool {
        self.allows_expired.as_ref().is_some_and(|topics| topics.has(topic))
    }
}

impl TopicPlan {
    pub(super) fn new(
        Candidate { source, name, description, progress }: Candidate,
        commits: Commits,
    ) -> Self {
        Self {
            source,
            name,
            description,
            target: Target::default(),
            extent: Extent::default(),
            filling: Filling { starts: progress.filled.clone(), ..Filling::default() },
            commits,
            progress,
            ids: None,
            conflicts: Vec::new(),
            new_ids: NewIds::NONE,
            is_refused: false,
        }
    }

    /// Returns the number of offsets that are still to be read. Markers and compacted offsets count too.
    pub(crate) fn offsets(&self) -> u64 {
        self.extent.ranges.keys().map(|partition| count(&self.rest(*partition))).sum()
    }

    /// Returns the source's offsets that the destination lacks.
    pub(super) fn rest(&self, partition: PartitionId) -> Range<Offset> {
        let Range { start, end } = self.extent.ranges[&partition];
        self.progress.state.partitions.get(&partition).map_or(start, |place| start.max(Offset(place.next)))
            ..end
    }

    pub(super) fn in_destination(&self, partition: PartitionId) -> TopicPartition {
        TopicPartition { topic: self.name.clone(), partition }
    }

    pub(super) fn source_config(&self, name: &str) -> Option<&str> {
        self.description.configs.as_ref()?.get(name).map(String::as_str)
    }

    /// Returns the remedy for an obstacle that no option removes.
    pub(super) fn exclusion(&self) -> String {
        format!("--exclude {} restores the other topics", self.source.topic)
    }
}

impl Progress {
    pub(super) fn has_records(&self) -> bool {
        self.present.values().any(|offsets| !offsets.is_empty())
    }
}

impl Restore<'_> {
    /// Keeps other processes from restoring into this topic.
    pub(super) fn lock_state(&self, topic: &str) -> anyhow::Result<StateFile> {
        StateFile::lock(["", "restore", self.destination.spec, topic])
    }
}

impl Remarks {
    /// Calls `check` for each topic that is not refused yet, with its index. An error becomes an obstacle.
    pub(super) fn check_topics(
        &mut self,
        topics: &mut [TopicPlan],
        crew: Crew,
        check: &(dyn Fn(usize, &mut TopicPlan) -> anyhow::Result<()> + Sync),
    ) {
        let crew = Crew { threads: crew.threads.min(topics.len()), ..crew };
        let mut open = topics.iter_mut().enumerate().filter(|(_, topic)| !topic.is_refused);
        let Ok(()) = crew.in_order(
            || (),
            |()| open.next(),
            |(), (index, topic)| {
                let error = check(index, topic).err()?;
                topic.is_refused = true;
                Some(format!("{}: {error:#}", topic.name))
            },
            |obstacle| {
                self.obstacles.extend(obstacle);
                Ok::<(), Infallible>(())
            },
        );
    }
}

impl Plan {
    /// Returns a plan that has looked at no records.
    pub(super) fn without_topics(remarks: Remarks, reason: &str) -> Self {
        let verdict = Verdict::unknown(reason);
        Self { topics: Vec::new(), verdict, acls: Vec::new(), outside: Vec::new(), producer: None, remarks }
    }

    pub(crate) fn refused(mut remarks: Remarks, obstacle: String) -> Self {
        remarks.obstacles.push(obstacle);
        Self::without_topics(remarks, "the restore is refused")
    }

    pub(crate) fn groups(&self) -> BTreeMap<&str, usize> {
        groups_of(&self.topics)
    }
}

/// Returns the groups, each with the number of its offsets.
pub(super) fn groups_of(topics: &[TopicPlan]) -> BTreeMap<&str, usize> {
    let mut groups = BTreeMap::new();
    for (group, commits) in topics.iter().flat_map(|topic| &topic.commits) {
        *groups.entry(group.as_str()).or_default() += commits.len();
    }
    groups
}
