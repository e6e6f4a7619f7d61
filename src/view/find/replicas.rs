//! Warns when the latest values of keys come from replicas that were compacted differently.

use crate::log::gap::{Cause, Gap};
use crate::view::records::partition_view::PartitionView;

const MIXED: &str = "the leader of a compacted partition has changed since some of its records were fetched. Each replica compacts \
    independently, so a deleted key may still show a value. Close the topic's files, and read again";

impl PartitionView {
    /// Gives one warning for the topic. One replica may have removed the tombstone of a value that the other still has.
    pub(super) fn warn_of_mixed_replicas(&self) {
        if self.partition.known_compaction().is_mixed {
            let gap = Gap::at(self.partition.name.topic.as_ref(), Cause::Unexplained, MIXED);
            self.problems.keep(&gap.problem);
            self.shared.warnings.add(&gap);
        }
    }
}
