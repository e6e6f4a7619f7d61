//! Finds a place near the end of a sealed segment that has no index, as those of a backup.
//!
//! A scan that begins within a batch goes on at the next one, as after damage. From there, valid batches must lead to the file's last
//! byte without a break.

use crate::log::LogError;
use crate::log::batches::scan::{Start, Step, Tail};
use crate::log::segment::Segment;
use crate::units::{Offset, Position};

/// A record may hold a batch as its data. So no batch counts that could lie within the one in which the scan has begun, by the
/// brokers' default limit.
const UNTRUSTED_BYTES: u64 = 1088 << 10;
const FIRST_DISTANCE: u64 = UNTRUSTED_BYTES + (256 << 10);

impl Segment {
    /// Returns a place from which a scan finds the batch with the offset `target`. `None` if the segment has an index, or if a scan
    /// has to begin at its start.
    pub(crate) fn start_from_end(&self, target: Offset) -> Result<Option<Start>, LogError> {
        if self.is_active() || target <= self.min_offset() || self.has_listed_index() {
            return Ok(None);
        }
        let (_, len) = self.open()?;
        let mut distance = FIRST_DISTANCE;
        while distance < len / 2 {
            if let Some(start) = self.last_start_after(Position(len - distance), target)? {
                return Ok(Some(start));
            }
            distance *= 2;
        }
        Ok(None)
    }

    fn last_start_after(&self, from: Position, target: Offset) -> Result<Option<Start>, LogError> {
        let trusted = from.plus(UNTRUSTED_BYTES);
        let mut scanner = self.scan(Start { position: from, ..self.start() })?;
        let mut found = None;
        loop {
            match scanner.step().map_err(|error| self.error(error))? {
                Step::Batch { .. } => {}
                Step::Damage(damage) if damage.position < trusted => continue,
                Step::End(Tail::Clean) => return Ok(found),
                Step::Damage(_) | Step::End(_) => return Ok(None),
            }
            let next = scanner.at();
            if next.position >= trusted && next.expected <= target {
                found = Some(next);
            }
        }
    }
}
