//! Guesses from a broker's files whether a topic uses tiered storage (KIP-405). This is for directories without cluster metadata.

use std::path::Path;

use crate::log::derived::saved::read_epochs;
use crate::units::Offset;
use crate::write::upkeep::listing;

/// Whether some segments of a partition may be in tiered storage. `has_store` says whether the broker has tiered storage at all.
///
/// Two things show it. The broker writes a log start offset for each tiered partition, even if it isn't above the first local segment.
/// And it keeps leader epochs of segments that exist only in tiered storage.
pub fn looks_tiered(partition: &Path, log_start: Option<Offset>, has_store: bool) -> bool {
    let first = listing::segments(partition).ok().and_then(|all| all.first().map(|first| first.base));
    let (Some(start), Some(first)) = (log_start, first) else { return false };
    let epochs = read_epochs(partition);
    let has_older_epochs = epochs.entries().first().is_some_and(|epoch| epoch.start_offset < first);
    has_store && start <= first || start < first && has_older_epochs
}
