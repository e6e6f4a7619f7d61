//! Searches partitions for transactions without an end marker.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::log::partition::Partition;
use crate::log::transactions::{OpenTxn, Transactions, open_at_end};
use crate::units::TopicPartition;

/// How many bytes of a partition are read to find its open transactions.
const OPEN_BYTES: u64 = 64 * 1024 * 1024;
/// How long partitions are searched.
pub(super) const SEARCH: Duration = Duration::from_secs(10);

/// The result of a search for open transactions.
#[derive(Debug, Default)]
pub struct OpenTransactions {
    /// Transactions that are open, with their partitions.
    pub found: Vec<(TopicPartition, OpenTxn)>,
    /// Partitions that were skipped because searching them would take long. They may have open transactions, too.
    pub not_searched: Vec<TopicPartition>,
}

/// Searches the logs of `partitions`.
pub(super) fn in_logs(partitions: &[Arc<Partition>]) -> OpenTransactions {
    let (mut open, begun) = (OpenTransactions::default(), Instant::now());
    for partition in partitions {
        match if begun.elapsed() < SEARCH { at_end(partition) } else { None } {
            Some(found) => open.found.extend(found.into_iter().map(|txn| (partition.name.clone(), txn))),
            None => open.not_searched.push(partition.name.clone()),
        }
    }
    open
}

/// The transactions without an end marker in a partition; `None` if too much would have to be read.
fn at_end(partition: &Partition) -> Option<Vec<OpenTxn>> {
    if let Ok(Some(decided)) = open_at_end(partition, OPEN_BYTES) {
        return Some(decided.open());
    }
    let segments = partition.segments().ok()?;
    let bytes: u64 =
        segments.iter().map(|segment| segment.stored_len().unwrap_or(u64::MAX)).fold(0, u64::saturating_add);
    let all = (bytes <= OPEN_BYTES).then(|| Transactions::default().outcomes(partition, None).ok())??;
    Some(all.open())
}
