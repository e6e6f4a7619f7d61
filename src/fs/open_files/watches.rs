//! Counts the changes of the partitions that a file shows. For a whole topic, that includes partitions that are added.

use std::sync::Arc;

use parking_lot::Mutex;

use crate::catalog::known_partitions::KnownPartitions;
use crate::fs::call::Call;
use crate::fs::error::FsError;
use crate::fs::names::node::Node;
use crate::storage::watch::Watched;
use crate::view::records::partition_view::PartitionView;

/// The watches for one file. They end when this is dropped.
#[derive(Debug)]
pub(crate) struct Watches {
    watched: Mutex<Vec<Arc<Watched>>>,
    /// For a whole topic: the partitions that are watched already.
    known: Option<KnownPartitions>,
}

impl Watches {
    /// Watches the partition or the topic whose records `node` shows. `None` if there is none.
    pub(crate) fn of(call: &Call<'_>, node: &Node) -> Option<Self> {
        let Node::OfAll(key, _) = node else {
            return Some(Self::of_partition(call, &*call.view(node.partition()?).ok()?));
        };
        let watches = Self::of_topic(call, &key.topic);
        watches.watch_new_partitions(call);
        Some(watches)
    }

    /// Watches one partition.
    pub(crate) fn of_partition(call: &Call<'_>, view: &PartitionView) -> Self {
        Self { watched: Mutex::new(call.watch_partition(view)), known: None }
    }

    /// Watches the directories in which partitions may be created. So far all partitions of the topic count as new. A
    /// cluster reports a new partition as a change of the others.
    pub(crate) fn of_topic(call: &Call<'_>, topic: &str) -> Self {
        let watched = Mutex::new(call.source.watch_data_directories(&call.watch));
        Self { watched, known: Some(KnownPartitions::new(topic, [])) }
    }

    /// The number of changes so far. A new watch counts as one, since its partition may have records already.
    pub(crate) fn changes(&self) -> u64 {
        let watched = self.watched.lock();
        Watched::changes_of(&watched).wrapping_add(watched.len() as u64)
    }

    pub(crate) fn all(&self) -> Vec<Arc<Watched>> {
        self.watched.lock().clone()
    }

    /// The number of watches.
    pub(crate) fn count(&self) -> usize {
        self.watched.lock().len()
    }

    /// Watches the topic's new partitions.
    pub(crate) fn watch_new_partitions(&self, call: &Call<'_>) {
        // This fails only if a partition is gone, which the next read reports.
        let _ = self.for_each_new_partition(call, |_, _| Ok(()));
    }

    /// Watches the topic's new partitions, and then calls `add` with each one and its watches.
    ///
    /// # Errors
    /// The first error of `add`. That partition stays new.
    pub(crate) fn for_each_new_partition(
        &self,
        call: &Call<'_>,
        mut add: impl FnMut(Arc<PartitionView>, Vec<Arc<Watched>>) -> Result<(), FsError>,
    ) -> Result<(), FsError> {
        let Some(known) = &self.known else { return Ok(()) };
        let call = &call.anew();
        known.add_new(&call.tree(), |partition| {
            let view = call.view_of(partition)?;
            let watched = call.watch_partition(&view);
            add(view, watched.clone())?;
            self.watched.lock().extend(watched);
            Ok(())
        })
    }
}
