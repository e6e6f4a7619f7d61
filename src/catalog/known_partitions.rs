//! Finds the partitions that were added to a topic while it is read.

use std::collections::HashSet;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use crate::catalog::Tree;
use crate::log::partition::{Partition, look_at_all};
use crate::log::source::live::Detail;
use crate::units::PartitionId;

/// The partitions of a topic that one reader has.
#[derive(Debug)]
pub(crate) struct KnownPartitions {
    topic: String,
    state: Mutex<KnownState>,
}

#[derive(Debug, Default)]
struct KnownState {
    numbers: HashSet<PartitionId>,
    first: Option<Arc<Partition>>,
    /// The last tree without unknown partitions. While it is current, a check costs nothing.
    checked: Weak<Tree>,
}

impl KnownPartitions {
    /// Begins with these partitions of `topic`.
    pub(crate) fn new<'a>(topic: &str, partitions: impl IntoIterator<Item = &'a Arc<Partition>>) -> Self {
        let mut state = KnownState::default();
        partitions.into_iter().for_each(|partition| state.insert(partition));
        Self { topic: topic.to_owned(), state: Mutex::new(state) }
    }

    /// Calls `add` once for each partition of `tree` that is not known yet, in the order of their numbers.
    ///
    /// # Errors
    /// The first error of `add`. The next call begins with that partition.
    pub(crate) fn add_new<E>(
        &self,
        tree: &Arc<Tree>,
        mut add: impl FnMut(&Partition) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut state = self.state.lock();
        if state.checked.as_ptr() == Arc::as_ptr(tree) {
            return Ok(());
        }
        // If the topic was deleted and created again, its partitions must not join those of the old one.
        let is_listed =
            |first: &Arc<Partition>| tree.numbered(&self.topic).any(|one| Arc::ptr_eq(one, first));
        if state.first.as_ref().is_none_or(is_listed) {
            let is_new = |partition: &&Arc<Partition>| !state.numbers.contains(&partition.name.partition);
            let new: Vec<_> = tree.numbered(&self.topic).filter(is_new).collect();
            look_at_all(new.iter().map(|partition| &***partition), Detail::Offsets);
            for partition in new {
                add(partition)?;
                state.insert(partition);
            }
        }
        state.checked = Arc::downgrade(tree);
        Ok(())
    }
}

impl KnownState {
    fn insert(&mut self, partition: &Arc<Partition>) {
        self.numbers.insert(partition.name.partition);
        self.first.get_or_insert_with(|| partition.clone());
    }
}
