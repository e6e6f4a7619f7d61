//! Partitions that the user names on the command line.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::anyhow;

use crate::format::names::PartitionDir;
pub(super) use crate::jobs::observer::path_of as text;
use crate::log::catalog::Catalog;
use crate::log::partition::Partition;
use crate::units::TopicPartition;

/// Partitions by name, as in `orders/0`.
pub(super) type Partitions = BTreeMap<String, Arc<Partition>>;

/// Parses `TOPIC/PARTITION`.
///
/// # Errors
/// If the text has another form.
pub(super) fn parse(text: &str) -> anyhow::Result<TopicPartition> {
    let parsed =
        text.rsplit_once('/').and_then(|(topic, number)| PartitionDir::parse(&format!("{topic}-{number}")));
    Ok(parsed.ok_or_else(|| anyhow!("{text:?}: expected TOPIC/PARTITION"))?.partition)
}

/// Returns the partitions of `source` that `selection` names, or all if it is empty. Leftovers such as
/// `0.delete` are never included.
pub(super) fn partitions(source: &Catalog, selection: &[String]) -> Partitions {
    let tree = source.tree();
    let all = tree.topics.values().flatten();
    let in_use = all.filter(|partition| partition.label == partition.name.partition.to_string());
    let named = in_use.map(|partition| (text(&partition.name), partition.clone()));
    named.filter(|(name, _)| is_selected(name, selection)).collect()
}

/// Whether `selection` names a partition or its topic, or is empty.
pub(super) fn is_selected(partition: &str, selection: &[String]) -> bool {
    selection.is_empty() || selection.iter().any(|selection| is_named(partition, selection))
}

/// Checks that each name in `selection` has a partition.
///
/// # Errors
/// If a name matches no partition. The first such name is reported.
pub(super) fn check<'a>(
    selection: &[String],
    found: &(impl Iterator<Item = &'a String> + Clone),
) -> anyhow::Result<()> {
    let is_missing = |selection: &&String| !found.clone().any(|found| is_named(found, selection));
    match selection.iter().find(is_missing) {
        Some(missing) => Err(anyhow!("{missing}: there is no such partition")),
        None => Ok(()),
    }
}

/// Whether `selection` is the name of a partition or of its topic.
fn is_named(partition: &str, selection: &str) -> bool {
    let selection = selection.trim_end_matches('/');
    partition.strip_prefix(selection).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}
