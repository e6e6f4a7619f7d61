//! Makes the content of the files about groups.

use std::io;
use std::sync::Arc;

use crate::catalog::coordinators::groups::Group;
use crate::catalog::coordinators::spread::Spread;
use crate::catalog::coordinators::{CoordinatorEntries, OFFSETS_TOPIC};
use crate::client::ErrorKind;
use crate::fs::call::Call;
use crate::fs::coordinators::look_ups::{LookUps, cluster_now, partition_count};
use crate::fs::coordinators::{positions, transactions};
use crate::fs::error::FsError;
use crate::fs::gaps;
use crate::fs::metadata::CHEAP_PARTITIONS;
use crate::fs::names::key_names::{self, NamedKey};
use crate::fs::names::node::{CoordinatorNode, GroupFile};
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
            let group = &only_group(CoordinatorEntries { found, spread }, name)?;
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
    let mut names = known_names(call, None)?.found;
    call.coordinators.warn_of_hidden_groups();
    names.sort_unstable();
    names.dedup();
    Ok(names)
}

/// Finds the group for a name in `groups/`.
pub(super) fn group_named(call: &Call<'_>, named: &NamedKey) -> Result<Arc<[u8]>, FsError> {
    if let NamedKey::Whole(name) = named
        && call.coordinators.confirms_group(name)
    {
        return Ok(name.as_slice().into());
    }
    let whole = if let NamedKey::Whole(name) = named { Some(name.as_slice()) } else { None };
    let CoordinatorEntries { mut found, spread } = known_names(call, whole)?;
    found.retain(|name| named.is(name));
    match whole {
        Some(name) => only_group(CoordinatorEntries { found, spread }, name),
        None => found.pop().ok_or(FsError::NotFound),
    }
}

/// Returns the offset that the group with this escaped name has committed for a partition.
pub(crate) fn committed_offset(
    call: &Call<'_>,
    escaped: &str,
    partition: &TopicPartition,
) -> Result<i64, FsError> {
    let name = unescaped(call, escaped)?;
    let group = call.coordinators.recent_group(&name, || checked_group(call, escaped))?;
    group.offset_in(partition).filter(|offset| *offset >= 0).ok_or(FsError::NotFound)
}

/// Returns the group with this escaped name, and obeys `on_damage`.
pub(crate) fn checked_group(call: &Call<'_>, escaped: &str) -> Result<Group, FsError> {
    let name = unescaped(call, escaped)?;
    let known = groups_of(call, GroupFilter::One(&name))?;
    gaps::check_state_topic(
        call,
        OFFSETS_TOPIC,
        known.found.first().and_then(|group| group.partition),
        &known.spread,
    )?;
    only_group(known, &name)
}

fn unescaped(call: &Call<'_>, escaped: &str) -> Result<Arc<[u8]>, FsError> {
    match key_names::parse_whole(escaped.as_bytes()).ok_or(FsError::NotFound)? {
        NamedKey::Whole(name) => Ok(name.into()),
        shortened => group_named(call, &shortened),
    }
}

/// Returns the group that was asked for, or the error that says whether it may exist.
fn only_group<T>(
    CoordinatorEntries { mut found, spread }: CoordinatorEntries<T>,
    name: &[u8],
) -> Result<T, FsError> {
    found
        .pop()
        .ok_or_else(|| why_unknown(&String::from_utf8_lossy(name), &spread).unwrap_or(FsError::NotFound))
}

/// Returns the reason why a group that wasn't found may exist all the same.
pub(crate) fn why_unknown(name: &str, spread: &Spread) -> Option<FsError> {
    let cause = match (spread.undescribed.iter().find(|one| one.name == name), spread.missing_for(name)) {
        (Some(refused), _) if refused.error.kind() == ErrorKind::NotAuthorized => {
            let source = io::Error::new(
                io::ErrorKind::PermissionDenied,
                "not authorized: the user needs the DESCRIBE ACL on this group",
            );
            return Some(FsError::Source { path: format!("group {name}"), source });
        }
        (Some(failed), _) => failed.error.to_string(),
        (None, Some(partition)) => {
            format!("it belongs to partition {partition} of {OFFSETS_TOPIC}, which can't be read here")
        }
        _ if spread.count.is_none() => {
            format!("a part of {OFFSETS_TOPIC} can't be read here, and may hold this group")
        }
        _ => format!("corrupt data in {OFFSETS_TOPIC}-{} may hide it", spread.damaged_for(name)?),
    };
    Some(FsError::Unknown { reason: format!("group {name} is not known: {cause}") })
}

fn known_names(call: &Call<'_>, only: Option<&[u8]>) -> Result<CoordinatorEntries<Arc<[u8]>>, FsError> {
    let names = call.coordinators.group_names_for(&call.source.tree(), only, &partition_count(call))?;
    names.ok_or(FsError::NotFound)
}

/// Returns groups without the ends of their logs.
fn groups_of(call: &Call<'_>, wanted: GroupFilter<'_>) -> Result<CoordinatorEntries<Group>, FsError> {
    let only = if let GroupFilter::One(name) = wanted { Some(name) } else { None };
    call.coordinators.groups(&call.source.tree(), only, &partition_count(call))?.ok_or(FsError::NotFound)
}

/// Returns all groups without the ends of their logs, and obeys `on_damage`.
pub(crate) fn all_groups(call: &Call<'_>) -> Result<CoordinatorEntries<Group>, FsError> {
    let groups = groups_of(call, GroupFilter::All)?;
    gaps::check_state_topic(call, OFFSETS_TOPIC, None, &groups.spread).map(|()| groups)
}

pub(crate) fn groups_now(
    call: &Call<'_>,
    wanted: GroupFilter<'_>,
    depth: Depth,
) -> Result<GroupsNow, FsError> {
    let CoordinatorEntries { found: mut groups, spread } = groups_of(call, wanted)?;
    let (tree, cluster) = (call.source.tree(), cluster_now(call));
    let only =
        groups.first().filter(|_| matches!(wanted, GroupFilter::One(_))).and_then(|group| group.partition);
    gaps::check_state_topic(call, OFFSETS_TOPIC, only, &spread)?;
    if !matches!(wanted, GroupFilter::One(_)) {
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
