//! Makes the content of the files about groups.

use std::sync::Arc;

use crate::catalog::coordinators::CoordinatorEntries;
use crate::catalog::coordinators::spread::Spread;
use crate::fs::call::Call;
use crate::fs::coordinators::look_ups::LookUps;
use crate::fs::coordinators::{positions, transactions};
use crate::fs::error::FsError;
use crate::fs::names::node::{CoordinatorNode, GroupFile};
use crate::opened::metadata::CHEAP_PARTITIONS;
use crate::opened::{groups, metadata};
use crate::units::TopicPartition;
use crate::view::reports::coordinators::files;
use crate::view::reports::coordinators::lag::{GroupContext, GroupLag};
use crate::view::scope::CHEAP_BYTES;
use crate::write::append::now;

/// The name of a group's history.
pub(crate) const COMMITS: &str = "commits.jsonl";

/// Kafka's default for `offsets.retention.minutes`: 7 days.
const OFFSETS_RETENTION_MS: i64 = 7 * 24 * 60 * 60 * 1000;

/// The state of groups at one moment.
#[derive(Debug)]
pub struct GroupsNow {
    /// The requested groups, sorted by name.
    pub groups: Vec<GroupLag>,
    /// The partitions of `__consumer_offsets`, and which are missing.
    pub spread: Spread,
}

/// Which groups a file shows.
#[derive(Clone, Copy)]
pub(crate) enum GroupFilter<'a> {
    All,
    One(&'a [u8]),
    /// The groups that have committed an offset for this topic, or have a member that reads it.
    OfTopic(&'a str),
}

/// How much a live cluster is asked about its groups.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Depth {
    Commits,
    /// Also the commits that wait in transactions, which takes another round trip.
    PendingCommits,
}

/// Returns the content of a file.
pub(crate) fn file(call: &Call<'_>, node: &CoordinatorNode) -> Result<Vec<u8>, FsError> {
    Ok(match node {
        CoordinatorNode::GroupsTsv => {
            let now = groups_now(call, GroupFilter::All, Depth::Commits)?;
            files::groups_tsv(&now.groups, &now.spread)
        }
        CoordinatorNode::GroupsJsonl => {
            let now = groups_now(call, GroupFilter::All, Depth::Commits)?;
            files::groups_jsonl(&now.groups, &now.spread)
        }
        CoordinatorNode::OfTopic(topic) => {
            let now = groups_now(call, GroupFilter::OfTopic(topic), Depth::Commits)?;
            files::topic_groups_tsv(topic, &now.groups, &now.spread)
        }
        CoordinatorNode::OfGroup(name, file) => {
            let depth = if matches!(file, GroupFile::Standing | GroupFile::Info) {
                Depth::PendingCommits
            } else {
                Depth::Commits
            };
            let GroupsNow { groups: found, spread } = groups_now(call, GroupFilter::One(name), depth)?;
            let group = &groups::only_one(CoordinatorEntries { found, spread }, name)?;
            match file {
                GroupFile::Offsets => files::offsets_tsv(group),
                GroupFile::Members => files::members_tsv(group),
                GroupFile::Info => files::info_json(group),
                GroupFile::Standing => positions::offsets_jsonl(call, group),
                GroupFile::Next => positions::next_jsonl(call, group)?,
                GroupFile::Commits => positions::commits_jsonl(call, name, group)?,
            }
        }
        CoordinatorNode::Transactions => transactions::file(call)?,
        CoordinatorNode::Groups | CoordinatorNode::Group(_) => return Err(FsError::IsADirectory),
    })
}

/// Returns the size of a file if making it is cheap.
pub(crate) fn file_size(call: &Call<'_>, node: &CoordinatorNode) -> Result<Option<u64>, FsError> {
    let tree = call.source.tree();
    let partitions: usize = tree.topics.values().map(Vec::len).sum();
    // These files read logs, and the ages in them change every second.
    let reads_logs = matches!(
        node,
        CoordinatorNode::Transactions
            | CoordinatorNode::OfGroup(_, GroupFile::Standing | GroupFile::Next | GroupFile::Commits)
    );
    let is_cheap = !reads_logs
        && partitions <= CHEAP_PARTITIONS
        && !tree.may_hang()
        && call.coordinators.are_groups_near(&tree, CHEAP_BYTES);
    if is_cheap { file(call, node).map(|content| Some(content.len() as u64)) } else { Ok(None) }
}

/// Returns the names of all groups, sorted.
pub(super) fn group_names(call: &Call<'_>) -> Result<Vec<Arc<[u8]>>, FsError> {
    let mut names = groups::names(call.opened, None)?.found;
    call.coordinators.warn_of_hidden_groups();
    names.sort_unstable();
    names.dedup();
    Ok(names)
}

/// Returns the offset that the group with this escaped name has committed for a partition.
pub(crate) fn committed_offset(
    call: &Call<'_>,
    escaped: &str,
    partition: &TopicPartition,
) -> Result<i64, FsError> {
    let name = groups::unescaped(call.opened, escaped)?;
    let group = call.coordinators.recent_group(&name, || groups::checked(call.opened, escaped))?;
    group.offset_in(partition).filter(|offset| *offset >= 0).ok_or(FsError::NotFound)
}

pub(crate) fn groups_now(
    call: &Call<'_>,
    wanted: GroupFilter<'_>,
    depth: Depth,
) -> Result<GroupsNow, FsError> {
    let only = if let GroupFilter::One(name) = wanted { Some(name) } else { None };
    let CoordinatorEntries { found: mut groups, spread } = groups::read(call.opened, only)?;
    let (tree, cluster) = (call.source.tree(), metadata::cluster_now(call.opened));
    if only.is_none() {
        call.coordinators.warn_of_hidden_groups();
    }
    groups.sort_by(|a, b| a.name.cmp(&b.name));
    if depth == Depth::PendingCommits {
        call.coordinators.add_pending(&mut groups);
    }
    let retention_ms = cluster.as_ref().and_then(|cluster| cluster.offsets_retention_ms);
    let look_ups = LookUps::new(call, &tree, cluster).with_ends(call.coordinators.log_ends(&groups));
    let context = GroupContext {
        ends: &|topic, partition| look_ups.ends(topic, partition),
        topic_name: &|id| look_ups.topic_name(id),
        retention_ms: retention_ms.unwrap_or(OFFSETS_RETENTION_MS),
        now: now().0,
    };
    let mut groups: Vec<GroupLag> = groups.into_iter().map(|group| GroupLag::new(group, &context)).collect();
    if let GroupFilter::OfTopic(topic) = wanted {
        groups.retain(|lag| lag.of_topic(topic).is_some());
    }
    look_ups.check_gaps()?;
    Ok(GroupsNow { groups, spread })
}
