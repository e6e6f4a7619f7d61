//! The topics of the coordinators, and the answers that they give.

use std::collections::HashMap;
use std::ops::Range;

use crate::catalog::coordinators::spread::Spread;
use crate::units::{Offset, PartitionId};

/// The topic with groups and committed offsets.
pub const OFFSETS_TOPIC: &str = "__consumer_offsets";
/// The topic with transactions.
pub const TRANSACTIONS_TOPIC: &str = "__transaction_state";
/// The topic with the progress of share groups.
pub(super) const SHARE_TOPIC: &str = "__share_group_state";

/// Returns the number of partitions of a topic, if the cluster's metadata has it.
pub type PartitionCount<'a> = &'a dyn Fn(&str) -> Option<PartitionId>;

/// The first offset of partitions, and the offset after their last record. `None` if a partition's leader doesn't
/// report them.
pub type LogEnds = HashMap<(String, PartitionId), Option<Range<Offset>>>;

/// The groups or transactions that the coordinators know.
#[derive(Debug)]
pub struct CoordinatorEntries<T> {
    /// The entries, in no particular order.
    pub found: Vec<T>,
    /// The partitions of the internal topic. If one is missing, so are its entries.
    pub spread: Spread,
}
