//! Consumer groups and transactions as files.
//!
//! | name | is |
//! |---|---|
//! | `groups.tsv`, `groups.jsonl` | all groups |
//! | `groups/NAME/` | one group: `offsets.tsv`, `offsets.jsonl`, `members.tsv`, `info.json`, `next.jsonl`, and from a directory `commits.jsonl` |
//! | `TOPIC/groups.tsv` | the groups that read a topic |
//! | `transactions.tsv` | transactions, and the commands that end hanging ones |
//!
//! Each file exists if the source holds the internal topic that it is made from. A live cluster has all of them. If a topic has the same name, the root
//! shows the topic, and `.topicfs/` still has the file. `groups/` is not listed, since a recursive `find` would read
//! all of `__consumer_offsets`. In a mount for appending it exists only in `.topicfs/`, because `mkdir groups` in the
//! root creates a topic.

pub(crate) mod answers;
mod look_ups;
pub(super) mod positions;
pub(super) mod transactions;

use std::ffi::OsString;
use std::sync::Arc;

use crate::catalog::Tree;
use crate::fs::call::Call;
use crate::fs::error::FsError;
use crate::fs::names::grammar::find_name;
use crate::fs::names::key_names;
use crate::fs::names::node::Node;
use crate::fs::names::node::{CoordinatorNode, GroupFile};
use crate::opened::groups;

pub(crate) use answers::GroupsNow;

/// The files in the root and in `.topicfs` by name.
pub(super) const IN_ROOT: [(&str, CoordinatorNode); 3] = [
    ("groups.jsonl", CoordinatorNode::GroupsJsonl),
    ("groups.tsv", CoordinatorNode::GroupsTsv),
    ("transactions.tsv", CoordinatorNode::Transactions),
];

/// Returns the files of a group by name. A live cluster and a backup have no history of commits.
fn group_files(call: &Call<'_>) -> impl Iterator<Item = (&'static str, GroupFile)> {
    let has_history = call.source.brokers().is_none() && call.source.backup().is_none();
    let commits = has_history.then_some((answers::COMMITS, GroupFile::Commits));
    commits.into_iter().chain([
        ("info.json", GroupFile::Info),
        ("members.tsv", GroupFile::Members),
        ("next.jsonl", GroupFile::Next),
        ("offsets.jsonl", GroupFile::Standing),
        ("offsets.tsv", GroupFile::Offsets),
    ])
}

/// Returns the names that are listed in the root and in `.topicfs`.
pub(super) fn root_names(call: &Call<'_>, tree: &Tree) -> Vec<(&'static str, Node)> {
    let exists = |(_, node): &(_, CoordinatorNode)| match node {
        CoordinatorNode::Transactions => call.coordinators.have_transactions(tree),
        _ => call.coordinators.have_groups(tree),
    };
    IN_ROOT.into_iter().filter(exists).map(|(name, node)| (name, Node::Coordinator(node))).collect()
}

/// Returns the node for a name in the root or in `.topicfs`.
pub(super) fn root_child(call: &Call<'_>, name: &str) -> Option<Node> {
    let tree = call.source.tree();
    let listed = find_name(root_names(call, &tree), name);
    let directory = || name == "groups" && call.coordinators.have_groups(&tree);
    listed.or_else(|| directory().then_some(Node::Coordinator(CoordinatorNode::Groups)))
}

/// Returns the node of a topic's `groups.tsv`, if the source has groups.
pub(super) fn groups_of_topic(call: &Call<'_>, topic: &Arc<str>) -> Option<Node> {
    let has_groups = call.coordinators.have_groups(&call.source.tree());
    has_groups.then(|| Node::Coordinator(CoordinatorNode::OfTopic(topic.clone())))
}

/// Returns the node for a name in `groups/` or in a group's directory.
pub(super) fn child(call: &Call<'_>, parent: &CoordinatorNode, name: &[u8]) -> Result<Node, FsError> {
    let node = match parent {
        CoordinatorNode::Groups => {
            let named = key_names::parse_whole(name).ok_or(FsError::NotFound)?;
            CoordinatorNode::Group(groups::named(call.opened, &named)?)
        }
        CoordinatorNode::Group(group) => {
            let file = group_files(call).find(|(file, _)| file.as_bytes() == name);
            CoordinatorNode::OfGroup(group.clone(), file.ok_or(FsError::NotFound)?.1)
        }
        _ => return Err(FsError::NotADirectory),
    };
    Ok(Node::Coordinator(node))
}

/// Returns the names in `groups/` or in a group's directory.
pub(super) fn names(call: &Call<'_>, node: &CoordinatorNode) -> Result<Vec<(OsString, Node)>, FsError> {
    match node {
        CoordinatorNode::Groups => {
            let named = |name: Arc<[u8]>| {
                let escaped = key_names::build(&name, call.formats());
                (escaped.into(), Node::Coordinator(CoordinatorNode::Group(name)))
            };
            Ok(answers::group_names(call)?.into_iter().map(named).collect())
        }
        CoordinatorNode::Group(group) => {
            let of_group = |file| Node::Coordinator(CoordinatorNode::OfGroup(group.clone(), file));
            Ok(group_files(call).map(|(name, file)| (name.into(), of_group(file))).collect())
        }
        _ => Err(FsError::NotADirectory),
    }
}
