//! Classifies the bytes after the last sound batch of a segment: zeros, a torn batch, or damage.

use std::io;

use crate::format::batch::{PREFIX_LEN, Prefix};
use crate::log::batches::scan::{Damage, Fault, Scanner, Start, Tail};
use crate::log::batches::window::CHUNK;
use crate::storage::files::ReadAt;

impl Tail {
    /// Whether these bytes may have been records. Zeros are preallocated space, unless offsets are missing before the next segment.
    pub(crate) fn may_hide_records(&self, scan: Start) -> bool {
        match self {
            Self::Clean => false,
            Self::Zero(zeros) => scan.is_sealed() && zeros.expected < scan.next_segment_offset,
            Self::Torn(_) | Self::Bad(_) => true,
        }
    }

    /// The bytes after the last batch; `None` for [`Self::Clean`].
    pub const fn damage(&self) -> Option<&Damage> {
        match self {
            Self::Clean => None,
            Self::Torn(damage) | Self::Zero(damage) | Self::Bad(damage) => Some(damage),
        }
    }
}

impl<F: ReadAt> Scanner<F> {
    pub(super) fn classify_tail(&mut self, position: u64, damage: Damage) -> io::Result<Tail> {
        if self.is_zero_from(position)? {
            return Ok(Tail::Zero(damage));
        }
        let left = self.len - position;
        let wanted = PREFIX_LEN.min(usize::try_from(left).unwrap_or(PREFIX_LEN));
        self.window.need(&self.file, position, wanted)?;
        let begins_batch = match Prefix::read(self.window.get(position, wanted)) {
            None => true,
            Some(prefix) => (0..=2).contains(&prefix.magic) && prefix.offset >= self.at.expected,
        };
        if matches!(damage.fault, Fault::Torn { .. }) && begins_batch {
            return Ok(Tail::Torn(damage));
        }
        Ok(Tail::Bad(damage))
    }

    fn is_zero_from(&mut self, from: u64) -> io::Result<bool> {
        let mut position = from;
        while position < self.len {
            match self.file.next_data(position) {
                None => return Ok(true),
                Some(data) if data >= self.len => return Ok(true),
                Some(data) => position = data.max(position),
            }
            let wanted = CHUNK.min(usize::try_from(self.len - position).unwrap_or(CHUNK));
            self.window.need(&self.file, position, wanted)?;
            let bytes = self.window.get(position, wanted);
            if bytes.is_empty() || bytes.iter().any(|byte| *byte != 0) {
                return Ok(bytes.is_empty());
            }
            position += bytes.len() as u64;
        }
        Ok(true)
    }
}
