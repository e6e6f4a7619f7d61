//! Finds consumer groups and their commits, and says why a group that is not found may still exist.

use std::sync::Arc;

use crate::catalog::coordinators::groups::Group;
use crate::catalog::coordinators::spread::Spread;
use crate::catalog::coordinators::{CoordinatorEntries, OFFSETS_TOPIC};
use crate::client::ErrorKind;
use crate::opened::error::LookUpError;
use crate::opened::escaped_names::{NamedKey, parse_whole};
use crate::opened::metadata::stated_partitions;
use crate::opened::source::Opened;
use crate::opened::topic_gaps;

/// Precedes the name of a group in the place of an offset.
pub(crate) const GROUP_PREFIX: &str = "group-";

/// Returns all groups, or `only` one, without the ends of their logs. Obeys `on_damage`.
pub(crate) fn read(opened: &Opened, only: Option<&[u8]>) -> Result<CoordinatorEntries<Group>, LookUpError> {
    let tree = opened.source.tree();
    let groups = opened.coordinators.groups(&tree, only, &stated_partitions(opened))?;
    let groups = groups.ok_or(LookUpError::NoGroups)?;
    let partition = only.and(groups.found.first()).and_then(|group| group.partition);
    topic_gaps::check_state_topic(opened, &tree, OFFSETS_TOPIC, partition, &groups.spread)?;
    Ok(groups)
}

/// Returns the group with this escaped name, and obeys `on_damage`.
pub(crate) fn checked(opened: &Opened, escaped: &str) -> Result<Group, LookUpError> {
    let name = unescaped(opened, escaped)?;
    only_one(read(opened, Some(&name))?, &name)
}

pub(crate) fn names(
    opened: &Opened,
    only: Option<&[u8]>,
) -> Result<CoordinatorEntries<Arc<[u8]>>, LookUpError> {
    let names = opened.coordinators.group_names(&opened.source.tree(), only, &stated_partitions(opened))?;
    names.ok_or(LookUpError::NoGroups)
}

/// Finds the group for a name in `groups/`.
pub(crate) fn named(opened: &Opened, named: &NamedKey) -> Result<Arc<[u8]>, LookUpError> {
    let whole = if let NamedKey::Whole(name) = named { Some(name.as_slice()) } else { None };
    if let Some(name) = whole.filter(|name| opened.coordinators.confirms_group(name)) {
        return Ok(name.into());
    }
    let CoordinatorEntries { mut found, spread } = names(opened, whole)?;
    found.retain(|name| named.is(name));
    match whole {
        Some(name) => only_one(CoordinatorEntries { found, spread }, name),
        None => found.pop().ok_or(LookUpError::NoSuchGroup),
    }
}

pub(crate) fn unescaped(opened: &Opened, escaped: &str) -> Result<Arc<[u8]>, LookUpError> {
    match parse_whole(escaped.as_bytes()).ok_or(LookUpError::NoSuchGroup)? {
        NamedKey::Whole(name) => Ok(name.into()),
        shortened => named(opened, &shortened),
    }
}

/// Returns the group that was asked for, or the error that says whether it may exist.
pub(crate) fn only_one<T>(mut groups: CoordinatorEntries<T>, name: &[u8]) -> Result<T, LookUpError> {
    let doubt = || why_unknown(&String::from_utf8_lossy(name), &groups.spread);
    groups.found.pop().ok_or_else(|| doubt().unwrap_or(LookUpError::NoSuchGroup))
}

/// Returns the reason why a group that wasn't found may exist all the same.
pub(crate) fn why_unknown(name: &str, spread: &Spread) -> Option<LookUpError> {
    let cause = match (spread.undescribed.iter().find(|one| one.name == name), spread.missing_for(name)) {
        (Some(refused), _) if refused.error.kind() == ErrorKind::NotAuthorized => {
            return Some(LookUpError::GroupDenied { name: name.to_owned() });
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
    Some(LookUpError::GroupUnknown { name: name.to_owned(), cause })
}
