//! Finds the end for `up_to=high-watermark`, and says whether keys may be missing before it.
//!
//! That end is always the checkpoint of the high watermark. It lags by some seconds, and the cleaner doesn't wait for it. So the cleaner
//! may remove a key's records in favour of one after the checkpoint, and a reader gets neither. No file tells how far an unfinished
//! compaction has looked ahead. So a checkpoint is *in doubt* unless one of these holds:
//!
//! - It lies in the active segment, which the cleaner leaves alone.
//! - A running broker has written it after the last compaction began. The cleaner only works below the real high watermark.
//!
//! Readers wait for the next checkpoint of a running broker. Otherwise they report the doubt, if the log is compacted.

use std::ops::Range;
use std::time::Duration;

use crate::log::LogError;
use crate::log::gap::{Cause, Gap};
use crate::log::partition::Partition;
use crate::units::Offset;
use crate::view::error::ViewError;
use crate::view::records::partition_view::PartitionView;

/// Readers don't wait for the successor of a checkpoint that is older than this. It is twice the default of
/// `replica.high.watermark.checkpoint.interval.ms`. All partitions of a directory share one checkpoint, so their waits don't add up.
const OVERDUE_AGE: Duration = Duration::from_secs(10);
const POLL_PAUSE: Duration = Duration::from_millis(10);

/// Whether the cleaner may have passed a checkpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Standing {
    Safe,
    /// It may have, but the broker is about to write the next one.
    Pending,
    InDoubt,
}

impl PartitionView {
    /// Returns the checkpoint of the high watermark, and notes whether it is in doubt. That verdict also holds for segments that were
    /// listed before this call.
    pub(super) fn settled_high_watermark(&self) -> Option<Offset> {
        let mut is_waiting = false;
        loop {
            // An older verdict must not overwrite a newer one.
            let mut doubted = self.doubted_end.lock();
            let (checkpoint, standing) = judge_checkpoint(&self.partition)?;
            match standing {
                Standing::Safe => *doubted = doubted.filter(|earlier| *earlier < checkpoint),
                Standing::InDoubt => *doubted = Some(checkpoint),
                Standing::Pending => {}
            }
            drop(doubted);
            if standing != Standing::Pending {
                return Some(checkpoint);
            }
            if !std::mem::replace(&mut is_waiting, true) {
                tracing::debug!(partition = %self.partition.name, "waiting for the next checkpoint of the high watermark");
            }
            std::thread::sleep(POLL_PAUSE);
        }
    }

    /// Obeys `on_damage` for a table or a key that the records before `end` decide. If that end is in doubt, this reads the log up to
    /// its first hole.
    pub(in crate::view) fn check_keys_before(&self, end: Offset) -> Result<(), ViewError> {
        let Some(gap) = self.doubt_about(end, Cause::Deleted) else { return Ok(()) };
        for segment in self.partition.segments()?.iter().take_while(|segment| segment.base < end) {
            if segment.lacks_offsets()? {
                self.problems.keep(&gap.problem);
                return self.obey(vec![gap]);
            }
        }
        Ok(())
    }

    /// Warns a reader of records who has stopped at `end`. It has all records up to there, but a copy of them may lack keys. Such a
    /// reader may want only the last few records, so this doesn't search the log for holes.
    pub(super) fn doubt_about_end(
        &self,
        wanted: &Range<Offset>,
        end: Offset,
    ) -> Result<Option<Gap>, LogError> {
        let is_cut_short = wanted.start < end && end < wanted.end;
        match self.doubt_about(end, Cause::Unexplained) {
            Some(gap) if is_cut_short && self.partition.shows_compaction()? => Ok(Some(gap)),
            _ => Ok(None),
        }
    }

    /// The doubt belongs to the offset. A file keeps its end when the broker writes a later checkpoint.
    fn doubt_about(&self, end: Offset, cause: Cause) -> Option<Gap> {
        let checkpoint = self.doubted_end.lock().filter(|doubted| end <= *doubted)?;
        let text = format!(
            "keys may be missing, since the cleaner may have replaced their records by ones after the checkpoint of the high watermark, \
             offset {checkpoint}. -o up_to=log-end shows those too, whether they are replicated or not"
        );
        Some(Gap::at(self.partition.origin.path(), cause, text))
    }
}

/// Returns the checkpoint of the high watermark; `None` if there is none.
fn judge_checkpoint(partition: &Partition) -> Option<(Offset, Standing)> {
    // The broker may be at work, so the checkpoint is read after all that it is compared with.
    let cleaned = partition.cleaned_below();
    let segments = partition.segments().unwrap_or_default();
    let written = partition.high_watermark_time();
    let checkpoint = partition.high_watermark()?;

    let is_in_active = segments.last().is_none_or(|active| active.base <= checkpoint);
    let Some(first) = segments.first().filter(|_| !is_in_active) else {
        return Some((checkpoint, Standing::Safe));
    };
    // Each compaction begins by replacing the first segment.
    let is_replaced_since = |time| first.last_change().is_none_or(|changed| changed >= time);
    // The times of files prove nothing without a broker, since the directory may be a copy.
    let standing = match written.filter(|_| partition.is_in_use()) {
        Some(written) if is_replaced_since(written) => {
            let is_next_due = written.elapsed().is_ok_and(|age| age < OVERDUE_AGE);
            if is_next_due { Standing::Pending } else { Standing::InDoubt }
        }
        // After a crash, a broker writes its old checkpoint again until it has caught up.
        Some(_) if cleaned <= Some(checkpoint) => Standing::Safe,
        Some(_) | None => Standing::InDoubt,
    };
    Some((checkpoint, standing))
}
