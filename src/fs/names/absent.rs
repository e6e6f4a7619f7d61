//! Says why a file about groups or records is missing or empty. A mount can only answer `ENOENT`, so this is for commands.

use crate::catalog::coordinators::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use crate::fs::coordinators::answers;
use crate::fs::mounted::Fs;
use crate::fs::names::grammar::{ByOffset, OffsetExpr, with_groups_replaced};
use crate::fs::names::node::{AllItem, CoordinatorNode, GroupFile, Item, Node};
use crate::fs::names::suggest::in_history;
use crate::fs::names::table;

impl Fs {
    /// Returns the reason why `path` doesn't exist, if there is more to say than that.
    pub(crate) fn why_missing(&self, path: &str) -> Option<String> {
        let names: Vec<_> = path.split('/').filter(|name| !name.is_empty()).collect();
        let (count, parent) = (0..names.len())
            .rev()
            .find_map(|count| Some((count, self.resolve(&names[..count].join("/")).ok()?)))?;
        let call = self.call();
        let lacks = |topic, what| {
            let advice = self.source.rescue_advice(topic);
            advice.unwrap_or_else(|| {
                format!("the source has no topic {topic}, in which Kafka keeps its {what}")
            })
        };
        Some(match (parent, names[count]) {
            (Node::Root | Node::Control, "transactions.tsv") => lacks(TRANSACTIONS_TOPIC, "transactions"),
            (Node::Root | Node::Control | Node::Topic(_), "groups" | "groups.tsv" | "groups.jsonl")
                if !call.coordinators.have_groups(&call.tree()) =>
            {
                lacks(OFFSETS_TOPIC, "groups")
            }
            (Node::Coordinator(CoordinatorNode::Group(_)), answers::COMMITS) => {
                "a live cluster reports only the latest commits, not their history".to_owned()
            }
            (Node::Root | Node::Control, "brokers.tsv" | "brokers.jsonl") => "brokers are listed only for a live cluster".to_owned(),
            (Node::Of(_, Item::Times(_)) | Node::OfAll(_, AllItem::ByTime | AllItem::Times { .. }), _)
                if table::format_of(&call, names.last()?).is_some() =>
            {
                "a table needs all earlier records, so its period has no start, as in by-time/..2026-11-28T10/table.jsonl".to_owned()
            }
            (Node::Of(key, Item::ByOffset | Item::Offsets), name) => {
                if let Err(group) = with_groups_replaced(name, |group| Err(group.to_owned())) {
                    let is_format = |text| ["json", "key"].contains(&text) || call.formats().of_extension(text).is_some();
                    let has_dot = name.split("..").any(|end| end.split_once('.').is_some_and(|(_, rest)| !is_format(rest)));
                    let advice = if has_dot { "; write a dot in a group's name as %2E" } else { "" };
                    return Some(format!(
                        "the group {group} has no commit for this partition, or no record is at that offset{advice}"
                    ));
                }
                let ByOffset::Record(OffsetExpr::At(offset), _) = ByOffset::parse(name, call.formats())?
                else {
                    return None;
                };
                let snapshot = call.snapshot(&key).ok()?;
                match (snapshot.start().ok()?, snapshot.end().ok()?) {
                    (start, _) if offset < start => {
                        let history = in_history(self, &key.topic).map(|advice| format!("; {advice}"));
                        format!("the log begins at offset {start}{}", history.unwrap_or_default())
                    }
                    (_, end) if offset >= end => format!("the log ends before offset {end}"),
                    _ => "this offset has no visible record: it is a transaction marker, or its record is compacted away, aborted or corrupt".to_owned(),
                }
            }
            _ => return None,
        })
    }

    /// Returns the reason why a table about groups or transactions has no lines.
    pub(crate) fn why_empty(&self, node: &Node) -> Option<String> {
        let Node::Coordinator(node) = node else { return None };
        let hidden = if self.source.brokers().is_some() { " that this user may see" } else { "" };
        Some(match node {
            CoordinatorNode::GroupsTsv | CoordinatorNode::GroupsJsonl | CoordinatorNode::Groups => {
                format!("there is no group{hidden}")
            }
            CoordinatorNode::OfTopic(_) => format!("no group{hidden} reads this topic"),
            CoordinatorNode::Transactions => {
                format!("there is no transactional id{hidden}, and no open transaction")
            }
            CoordinatorNode::OfGroup(_, GroupFile::Members) => "the group has no members".to_owned(),
            CoordinatorNode::OfGroup(_, GroupFile::Next) => "the group has no unread records".to_owned(),
            CoordinatorNode::OfGroup(_, GroupFile::Commits) => {
                "the log has no commit of the group".to_owned()
            }
            _ => format!("the group has no commit and no assignment for any topic{hidden}"),
        })
    }
}
