//! Reads groups and transactions from the internal topics in which their coordinators store them.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use crate::catalog::Tree;
use crate::catalog::coordinators::entries::{
    CoordinatorEntries, OFFSETS_TOPIC, PartitionCount, SHARE_TOPIC, TRANSACTIONS_TOPIC,
};
use crate::catalog::coordinators::groups::{Group, GroupType};
use crate::catalog::coordinators::last_records::Table;
use crate::catalog::coordinators::share_state::{self, ShareProgress};
use crate::catalog::coordinators::spread::KnownNames;
use crate::catalog::coordinators::state_topic::{StateTopic, Unreadable};
use crate::catalog::coordinators::transactional_ids::TransactionalId;
use crate::log::LogError;
use crate::units::PartitionId;

/// The internal topics of a source. They are read at the first request.
#[derive(Debug)]
pub(super) struct StateTopics {
    /// Groups and committed offsets.
    pub(super) offsets: StateTopic,
    pub(super) transactions: StateTopic,
    /// The progress of share groups.
    share: StateTopic,
}

impl Default for StateTopics {
    fn default() -> Self {
        Self {
            offsets: StateTopic::new(OFFSETS_TOPIC),
            transactions: StateTopic::new(TRANSACTIONS_TOPIC),
            share: StateTopic::new(SHARE_TOPIC),
        }
    }
}

impl StateTopics {
    pub(super) fn expire(&self, idle: Duration) {
        [&self.offsets, &self.transactions, &self.share].into_iter().for_each(|topic| topic.expire(idle));
    }

    pub(super) fn group_names(
        &self,
        tree: &Tree,
        only: Option<&[u8]>,
        count: PartitionCount<'_>,
    ) -> Result<Option<CoordinatorEntries<Arc<[u8]>>>, LogError> {
        entries(&self.offsets, tree, (only, count), |_, table, found| {
            found.extend(table.owners().map(|(name, _)| Arc::from(name)));
        })
    }

    pub(super) fn groups(
        &self,
        tree: &Tree,
        only: Option<&[u8]>,
        count: PartitionCount<'_>,
    ) -> Result<Option<CoordinatorEntries<Group>>, LogError> {
        let mut groups = entries(&self.offsets, tree, (only, count), |partition, table, found| {
            let owners = table.owners().filter(|(name, _)| only.is_none_or(|only| *name == only));
            let undecided = table.undecided();
            let group = |(name, owned)| {
                Group::new(name, partition, owned)
                    .with_undecided(undecided.get(name).map_or(&[], Vec::as_slice))
            };
            found.extend(owners.map(group));
        })?;
        if let Some(CoordinatorEntries { found, .. }) = &mut groups
            && found.iter().any(|group| group.kind == GroupType::Share)
        {
            let mut offsets = self.share_offsets(tree)?;
            for group in found {
                (group.shared_offsets, group.finished) = offsets.remove(&group.name).unwrap_or_default();
            }
        }
        Ok(groups)
    }

    /// The offsets of all share groups, by their names.
    pub(super) fn share_offsets(&self, tree: &Tree) -> Result<HashMap<String, ShareProgress>, LogError> {
        let mut all: HashMap<String, ShareProgress> = HashMap::new();
        let add = |_, table: &Table| {
            for (name, owned) in table.owners() {
                let (offsets, finished) = share_state::progress(owned);
                let known = all.entry(String::from_utf8_lossy(name).into_owned()).or_default();
                known.0.extend(offsets);
                // Damage may hide acknowledgements.
                known.1.extend(finished.into_iter().filter(|_| !table.is_damaged));
            }
        };
        read(&self.share, tree, add)?.iter().flatten().for_each(warn_of);
        Ok(all)
    }

    pub(super) fn transactions(
        &self,
        tree: &Tree,
        count: PartitionCount<'_>,
    ) -> Result<Option<CoordinatorEntries<TransactionalId>>, LogError> {
        entries(&self.transactions, tree, (None, count), |_, table, found| {
            found.extend(table.owners().filter_map(|(id, owned)| TransactionalId::new(id, owned)));
        })
    }
}

/// Collects the entries that `add` finds in each partition; `None` if the source has no partition of the topic. A caller that wants
/// `only` one name is not warned of other partitions.
fn entries<T>(
    topic: &StateTopic,
    tree: &Tree,
    (only, count): (Option<&[u8]>, PartitionCount<'_>),
    add: impl Fn(PartitionId, &Table, &mut Vec<T>),
) -> Result<Option<CoordinatorEntries<T>>, LogError> {
    let (mut found, mut known) = (Vec::new(), KnownNames::default());
    let unreadable = read(topic, tree, |partition, table| {
        known.add(partition, table);
        add(partition, table, &mut found);
    })?;
    let Some(unreadable) = unreadable else { return Ok(None) };
    unreadable.iter().for_each(|one| known.add_unreadable(one.partition));
    let spread = known.spread(count(topic.name));
    let is_wanted = |one: &&Unreadable| {
        only.is_none_or(|name| spread.missing_for(&String::from_utf8_lossy(name)) == Some(one.partition))
    };
    unreadable.iter().filter(is_wanted).for_each(warn_of);
    Ok(Some(CoordinatorEntries { found, spread }))
}

/// Reads an internal topic, and returns its unreadable partitions; `None` if the source has no partition of it. It is an error if none can
/// be read.
fn read(
    topic: &StateTopic,
    tree: &Tree,
    mut ask: impl FnMut(PartitionId, &Table),
) -> Result<Option<Vec<Unreadable>>, LogError> {
    let mut is_read = false;
    let unreadable = topic.read(tree, |partition, table| {
        is_read = true;
        ask(partition, table);
    });
    if is_read {
        Ok(Some(unreadable))
    } else {
        unreadable.into_iter().next().map_or(Ok(None), |first| Err(first.error))
    }
}

fn warn_of(Unreadable { partition, error }: &Unreadable) {
    tracing::warn!(partition, %error, "a partition of an internal topic can't be read");
}
