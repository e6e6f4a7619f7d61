//! Renders the files about consumer groups.
//!
//! | file | columns |
//! |---|---|
//! | `groups.tsv` | group, type, state, members, topics, lag, last commit |
//! | `TOPIC/groups.tsv` | group, type, state, members, partitions, lag, last commit. All numbers are for this topic |
//! | `groups/NAME/offsets.tsv` | topic, partition, committed offset, log start, log end, lag, time of the commit, metadata, `kept` or `expired` |
//! | `groups/NAME/members.tsv` | member, client id, host, assignment, instance id |

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::catalog::coordinators::OFFSETS_TOPIC;
use crate::catalog::coordinators::spread::Spread;
use crate::units::PartitionId;
use crate::units::printable::escape_json;
use crate::view::reports::coordinators::lag::{GroupLag, GroupPartition, last_commit, total_lag};
use crate::view::reports::coordinators::{push_gaps, push_number, push_text, push_time};
use crate::view::reports::info::pretty_json;

/// A line of `groups.jsonl`.
#[derive(Serialize)]
struct GroupLine<'a> {
    group: Option<&'a str>,
    r#type: Option<&'a str>,
    state: Option<&'a str>,
    members: Option<usize>,
    topics: Option<usize>,
    lag: Option<i64>,
    last_commit: Option<i64>,
    /// The number of committed offsets in the log.
    commits: Option<u64>,
    /// The partition of `__consumer_offsets` that has the group.
    partition: Option<PartitionId>,
    #[serde(skip_serializing_if = "Option::is_none")]
    unknown_partitions: Option<&'a [PartitionId]>,
    #[serde(skip_serializing_if = "Option::is_none")]
    damaged_partitions: Option<&'a [PartitionId]>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    undescribed_groups: Vec<&'a str>,
}

/// `info.json` of a group.
#[derive(Serialize)]
struct GroupInfo<'a> {
    group: &'a str,
    r#type: &'a str,
    state: &'a str,
    epoch: Option<i64>,
    assignor: Option<&'a str>,
    members: Option<usize>,
    topics: usize,
    partitions: usize,
    lag: Option<i64>,
    last_commit: Option<i64>,
    commits: Option<u64>,
    partition: Option<PartitionId>,
    /// The number of partitions for which a commit waits in an open transaction.
    pending_commits: Option<usize>,
    /// Whether the group has records in a format that only later releases know.
    has_unknown_records: bool,
}

/// Renders `groups.tsv`.
pub(crate) fn groups_tsv(groups: &[GroupLag], spread: &Spread) -> Vec<u8> {
    let mut out = Vec::new();
    for lag in groups {
        let counts = (lag.group.member_count(), lag.topics());
        push_group(lag, counts, lag.total_lag(), lag.last_commit(), &mut out);
    }
    push_gaps("Groups", OFFSETS_TOPIC, spread, &mut out);
    out
}

/// Renders the `groups.tsv` of a topic.
pub(crate) fn topic_groups_tsv(topic: &str, groups: &[GroupLag], spread: &Spread) -> Vec<u8> {
    let mut out = Vec::new();
    for lag in groups {
        let Some(own) = lag.of_topic(topic) else { continue };
        let members: BTreeSet<&String> =
            own.iter().filter_map(|partition| partition.member.as_ref()).collect();
        let partitions = || own.iter().copied();
        push_group(
            lag,
            (lag.group.member_count().map(|_| members.len()), own.len()),
            total_lag(partitions()),
            last_commit(partitions()),
            &mut out,
        );
    }
    push_gaps("Groups", OFFSETS_TOPIC, spread, &mut out);
    out
}

fn push_group(
    lag: &GroupLag,
    (members, parts): (Option<usize>, usize),
    total: Option<i64>,
    last_commit: Option<i64>,
    out: &mut Vec<u8>,
) {
    push_text(&lag.group.name, out);
    let (kind, state) = (lag.group.kind.name(), lag.group.state());
    out.extend_from_slice(format!("\t{kind}\t{state}").as_bytes());
    for count in [members, Some(parts)] {
        push_number(count.and_then(|count| i64::try_from(count).ok()), out);
    }
    push_number(total, out);
    push_time(last_commit, out);
    out.push(b'\n');
}

/// Renders `groups.jsonl`.
pub(crate) fn groups_jsonl(groups: &[GroupLag], spread: &Spread) -> Vec<u8> {
    let mut out = Vec::new();
    for lag in groups {
        let line = GroupLine {
            group: Some(&lag.group.name),
            r#type: Some(lag.group.kind.name()),
            state: Some(lag.group.state()),
            members: lag.group.member_count(),
            topics: Some(lag.topics()),
            lag: lag.total_lag(),
            last_commit: lag.last_commit(),
            commits: lag.group.commits,
            partition: lag.group.partition,
            unknown_partitions: None,
            damaged_partitions: None,
            undescribed_groups: Vec::new(),
        };
        push_json_line(&line, &mut out);
    }
    if spread.count.is_none()
        || !spread.missing.is_empty()
        || !spread.damaged.is_empty()
        || !spread.undescribed.is_empty()
    {
        let line = GroupLine {
            group: None,
            r#type: None,
            state: None,
            members: None,
            topics: None,
            lag: None,
            last_commit: None,
            commits: None,
            partition: None,
            unknown_partitions: Some(&spread.missing),
            damaged_partitions: Some(&spread.damaged),
            undescribed_groups: spread.undescribed.iter().map(|one| one.name.as_str()).collect(),
        };
        push_json_line(&line, &mut out);
    }
    out
}

pub(crate) fn push_json_line(line: &impl Serialize, out: &mut Vec<u8>) {
    out.extend_from_slice(escape_json(&serde_json::to_string(line).unwrap_or_default()).as_bytes());
    out.push(b'\n');
}

/// Renders the `offsets.tsv` of a group.
pub(crate) fn offsets_tsv(lag: &GroupLag) -> Vec<u8> {
    let mut partitions: Vec<&GroupPartition> = lag.partitions.iter().collect();
    partitions.sort_by_key(|partition| (&partition.topic, partition.partition));
    let mut out = Vec::new();
    for GroupPartition { topic, partition, offset, ends, lag, committed, is_expired, .. } in partitions {
        push_text(topic, &mut out);
        for number in [Some(i64::from(*partition)), *offset, ends.start, ends.end, *lag] {
            push_number(number, &mut out);
        }
        push_time(committed.as_ref().and_then(|committed| committed.time), &mut out);
        out.push(b'\t');
        match committed {
            Some(committed) => push_text(&committed.metadata, &mut out),
            None => out.push(b'-'),
        }
        let state = match committed {
            Some(_) if *is_expired => "expired",
            Some(_) => "kept",
            None => "-",
        };
        out.extend_from_slice(format!("\t{state}\n").as_bytes());
    }
    out
}

/// Renders the `members.tsv` of a group.
pub(crate) fn members_tsv(lag: &GroupLag) -> Vec<u8> {
    let mut assigned: BTreeMap<&String, BTreeMap<&str, BTreeSet<PartitionId>>> = BTreeMap::new();
    for partition in &lag.partitions {
        if let Some(member) = &partition.member {
            let topics = assigned.entry(member).or_default();
            topics.entry(&partition.topic).or_default().insert(partition.partition);
        }
    }
    let mut out = Vec::new();
    for (id, member) in &lag.group.members {
        let topics = assigned.get(id).into_iter().flatten().map(|(topic, partitions)| {
            let numbers: Vec<String> = partitions.iter().map(PartitionId::to_string).collect();
            format!("{topic}:{}", numbers.join(","))
        });
        let assignment = topics.collect::<Vec<_>>().join(";");
        for (index, text) in [id, &member.client_id, &member.host, &assignment].into_iter().enumerate() {
            if index > 0 {
                out.push(b'\t');
            }
            push_text(if text.is_empty() { "-" } else { text }, &mut out);
        }
        out.push(b'\t');
        push_text(member.instance_id.as_deref().unwrap_or("-"), &mut out);
        out.push(b'\n');
    }
    out
}

/// Renders the `info.json` of a group.
pub(crate) fn info_json(lag: &GroupLag) -> Vec<u8> {
    let group = &lag.group;
    let info = GroupInfo {
        group: &group.name,
        r#type: group.kind.name(),
        state: group.state(),
        epoch: group.epoch,
        assignor: group.assignor.as_deref(),
        members: group.member_count(),
        topics: lag.topics(),
        partitions: lag.partitions.len(),
        lag: lag.total_lag(),
        last_commit: lag.last_commit(),
        commits: group.commits,
        partition: group.partition,
        pending_commits: group.pending.as_ref().map(BTreeMap::len),
        has_unknown_records: group.has_unknown,
    };
    pretty_json(&info)
}
