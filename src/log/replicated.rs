//! Finds the offset at which readers stop if they want only replicated records.
//!
//! The checkpoint of the high watermark lags by some seconds, and the cleaner doesn't wait for it. So the cleaner may remove a key's
//! records in favour of one above the checkpoint, and a reader that stopped there would get neither. The cleaner only works below the
//! real high watermark, so its own checkpoint is a safe end too.

use std::time::{Duration, SystemTime};

use crate::log::partition::Partition;
use crate::log::segment::Segment;
use crate::units::Offset;

/// How long after a compaction readers wait for a checkpoint. This is twice the default of
/// `replica.high.watermark.checkpoint.interval.ms`.
const CHECKPOINT_WAIT: Duration = Duration::from_secs(10);
const POLL_PAUSE: Duration = Duration::from_millis(10);

/// Returns the high watermark, or the end of the last compaction if that is higher. `None` without a checkpoint.
///
/// The cleaner writes its checkpoint after its work. Until then, this waits for either checkpoint.
pub(crate) fn replicated_below(partition: &Partition) -> Option<Offset> {
    loop {
        let high_watermark = partition.high_watermark()?;
        let segments = partition.segments().unwrap_or_default();
        let (Some(first), Some(active)) = (segments.first(), segments.last()) else {
            return Some(high_watermark);
        };
        if high_watermark >= active.base {
            return Some(high_watermark);
        }
        // The cleaner leaves the active segment alone, so a higher offset belongs to another log.
        let cleaned = partition.cleaned_below().filter(|cleaned| *cleaned <= active.base);
        if cleaned == Some(active.base) || !is_cleaned_since_checkpoint(partition, first) {
            // The broker may have written a new checkpoint since the one above was read.
            return partition.high_watermark().max(cleaned);
        }
        std::thread::sleep(POLL_PAUSE);
    }
}

/// Whether a running broker has just replaced the first segment, with which each compaction begins.
fn is_cleaned_since_checkpoint(partition: &Partition, first: &Segment) -> bool {
    let is_recent = |time: &SystemTime| time.elapsed().is_ok_and(|age| age < CHECKPOINT_WAIT);
    let Some(changed) = first.changed.filter(is_recent) else { return false };
    // The cleaner gives its segment the time of the old one, and renames it later. A segment that is gone was replaced again.
    partition.is_in_use()
        && first.modified().is_none_or(|modified| modified < changed)
        && partition.high_watermark_time().is_some_and(|written| written < changed)
}
