//! Gets the groups that the user has asked for, and says why some may be missing.

use anyhow::{bail, ensure};

use crate::catalog::coordinators::OFFSETS_TOPIC;
use crate::catalog::coordinators::groups::{Group, GroupType};
use crate::catalog::coordinators::vacancies::may_be_new_cluster;
use crate::cli::args::GroupsArgs;
use crate::cli::named::Named;
use crate::fs::coordinators::GroupsNow;
use crate::fs::coordinators::answers::Depth;
use crate::fs::error::FsError;
use crate::fs::mounted::Fs;
use crate::fs::names::node::{CoordinatorNode, Node};
use crate::opened::groups::why_unknown;
use crate::opened::hints;
use crate::view::reports::coordinators::gaps;
use crate::view::reports::coordinators::lag::GroupLag;

/// If the result lacks the one group that the user has named, that group doesn't exist.
pub(super) fn look(fs: &Fs, args: &GroupsArgs, depth: Depth) -> anyhow::Result<GroupsNow> {
    let mut groups = match fs.groups_named(args.group.as_deref(), depth) {
        Err(FsError::NotFound) => {
            if let Some(advice) = fs.source.rescue_advice(OFFSETS_TOPIC) {
                bail!("{}: {advice}", args.source);
            }
            bail!("{} has no topic {OFFSETS_TOPIC}, in which Kafka keeps its groups", args.source)
        }
        groups => groups?,
    };
    if !args.reset.is_wanted() && !args.reset.topics.is_empty() {
        keep_topics(fs, args, &mut groups.groups)?;
    }
    // If the cluster seems to have no coordinator yet, the first commit creates one.
    let is_first = args.reset.create && may_be_new_cluster(&groups.spread);
    let missing = args.group.as_ref().filter(|_| groups.groups.is_empty() && !is_first);
    missing.and_then(|name| why_unknown(name, &groups.spread)).map_or(Ok(groups), |error| Err(error.into()))
}

/// Obeys `--topic` in a listing. A group that the user has named stays, even if it has none of these topics.
fn keep_topics(fs: &Fs, args: &GroupsArgs, groups: &mut Vec<GroupLag>) -> anyhow::Result<()> {
    for text in &args.reset.topics {
        let named = Named::new(std::slice::from_ref(text))?;
        // A broker's directory may have the commits of a topic, but none of its partitions.
        let is_read = groups.iter().flat_map(GroupLag::with_pending).any(|one| named.has(&one.name()));
        ensure!(
            is_read || !named.partitions(&fs.source).is_empty(),
            hints::absence(&fs.opened, text, "no such topic or partition")
        );
    }
    let named = Named::new(&args.reset.topics)?;
    for lag in groups.iter_mut() {
        lag.retain(|one| named.has(&one.name()));
    }
    groups.retain(|lag| args.group.is_some() || lag.with_pending().next().is_some());
    Ok(())
}

/// Returns a group without members and offsets.
pub(super) fn new_group(name: &str) -> GroupLag {
    GroupLag::without_partitions(Group::without_records(name.to_owned(), GroupType::Classic))
}

/// Says why groups are missing, or may be outdated.
pub(super) fn print_gaps(fs: &Fs, args: &GroupsArgs, groups: &GroupsNow) {
    let mut notes = gaps("Groups", OFFSETS_TOPIC, &groups.spread);
    if let Some(name) = &args.group {
        let own = groups
            .groups
            .iter()
            .filter_map(|lag| lag.group.partition)
            .filter(|own| groups.spread.damaged.contains(own));
        notes =
            own.map(|own| format!("corrupt data in {OFFSETS_TOPIC}-{own} may hide newer commits")).collect();
        let advice = match args.reset.is_wanted() {
            true => "; --create creates it".to_owned(),
            false if fs.source.tree().topics.contains_key(name) => {
                format!("; --topic {name} lists the groups of that topic")
            }
            false => "; without a name, the command lists all groups".to_owned(),
        };
        notes.extend(groups.groups.is_empty().then(|| format!("there is no group {name}{advice}")));
    } else if groups.groups.is_empty() && notes.is_empty() {
        let cause = fs.why_empty(&Node::Coordinator(CoordinatorNode::Groups));
        notes.extend(cause.filter(|_| args.reset.topics.is_empty()));
    }
    let has_rows = groups.groups.iter().any(|lag| lag.with_pending().next().is_some());
    if !has_rows && !args.reset.is_wanted() && !args.reset.topics.is_empty() {
        let topics = args.reset.topics.join(", ");
        // Brokers leave out the groups and topics that the user may not describe.
        let hidden = fs.source.brokers().as_ref().map_or("", |_| " that this user may see");
        notes.push(format!("found no committed offset and no assignment for {topics}{hidden}"));
    }
    notes.iter().for_each(|note| eprintln!("topicfs: {note}"));
}
