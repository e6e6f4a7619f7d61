//! Counts the changes of the partitions that a file shows. For a whole topic, that includes partitions that are added.

use std::sync::Arc;

use parking_lot::Mutex;

use crate::fs::error::FsError;
use crate::fs::mounted::Fs;
use crate::fs::names::node::Node;
use crate::log::known_partitions::KnownPartitions;
use crate::log::watch::Watched;
use crate::view::partition_view::PartitionView;

/// The watches for one file. They end when this is dropped.
#[derive(Debug)]
pub(crate) struct Watches {
    watched: Mutex<Vec<Arc<Watched>>>,
    /// For a whole topic: the partitions that are watched already.
    known: Option<KnownPartitions>,
}

impl Watches {
    /// Watches the partition or the topic whose records `node` shows. `None` if there is none.
    pub(crate) fn of(fs: &Fs, node: &Node) -> Option<Self> {
        let Node::OfAll(key, _) = node else {
            return Some(Self::of_partition(fs, &*fs.view(node.partition()?).ok()?));
        };
        let watches = Self::of_topic(fs, &key.topic);
        watches.watch_new_partitions(fs);
        Some(watches)
    }

    /// Watches one partition.
    pub(in crate::fs) fn of_partition(fs: &Fs, view: &PartitionView) -> Self {
        Self { watched: Mutex::new(watch(fs, view)), known: None }
    }

    /// Watches the directories in which partitions may be created. So far all partitions of the topic count as new. A
    /// cluster reports a new partition as a change of the others.
    pub(in crate::fs) fn of_topic(fs: &Fs, topic: &str) -> Self {
        let watched = Mutex::new(fs.source.watch_data_directories(&fs.watch));
        Self { watched, known: Some(KnownPartitions::new(topic, [])) }
    }

    /// The number of changes so far. A new watch counts as one, since its partition may have records already.
    pub(in crate::fs) fn changes(&self) -> u64 {
        let watched = self.watched.lock();
        Watched::changes_of(&watched).wrapping_add(watched.len() as u64)
    }

    /// The number of watches.
    pub(in crate::fs) fn count(&self) -> usize {
        self.watched.lock().len()
    }

    /// Watches the topic's new partitions.
    pub(crate) fn watch_new_partitions(&self, fs: &Fs) {
        // This fails only if a partition is gone, which the next read reports.
        let _ = self.for_each_new_partition(fs, |_, _| Ok(()));
    }

    /// Watches the topic's new partitions, and then calls `add` with each one and its watches.
    ///
    /// # Errors
    /// The first error of `add`. That partition stays new.
    pub(in crate::fs) fn for_each_new_partition(
        &self,
        fs: &Fs,
        mut add: impl FnMut(Arc<PartitionView>, Vec<Arc<Watched>>) -> Result<(), FsError>,
    ) -> Result<(), FsError> {
        let Some(known) = &self.known else { return Ok(()) };
        let request = fs.request();
        known.add_new(&request.tree(), |partition| {
            let view = request.view_of(partition)?;
            let watched = watch(fs, &view);
            add(view, watched.clone())?;
            self.watched.lock().extend(watched);
            Ok(())
        })
    }
}

/// Watches a partition's log, and its high watermark if readers stop there.
fn watch(fs: &Fs, view: &PartitionView) -> Vec<Arc<Watched>> {
    let mut watched = vec![view.partition.watch(&fs.watch)];
    if view.scope.up_to_high_watermark {
        watched.extend(view.partition.watch_high_watermark(&fs.watch));
    }
    watched
}
