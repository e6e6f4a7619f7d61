//! Tells from a segment's records whether compaction has worked on it.
//!
//! The cleaner's checkpoint doesn't always tell: a new follower fetches a compacted log without ever cleaning it.

use crate::format::batch::Decoder;
use crate::format::occupancy::Occupancy;
use crate::log::LogError;
use crate::log::batches::scan::Step;
use crate::log::segment::Segment;
use crate::log::segment::facts::Density;
use crate::units::Offset;

/// Compaction removes most from the start of a segment, where the records are oldest.
const SAMPLE_BYTES: u64 = 4 << 20;

impl Segment {
    /// Reads the start of the segment. The result for a sealed one is kept.
    pub(in crate::log) fn density(&self) -> Result<Density, LogError> {
        let kept = self.facts().map(|facts| &facts.density);
        if let Some(known) = kept.and_then(|kept| kept.get()) {
            return Ok(*known);
        }
        let density = self.sample_density()?;
        Ok(kept.map_or(density, |kept| *kept.get_or_init(|| density)))
    }

    /// Whether any offset of a sealed segment has no record. This reads the segment up to the first one, and keeps the result.
    pub(crate) fn lacks_offsets(&self) -> Result<bool, LogError> {
        let Some(kept) = self.facts().map(|facts| &facts.lacks_offsets) else { return Ok(false) };
        if let Some(known) = kept.get() {
            return Ok(*known);
        }
        let lacks_offsets = self.first_missing_offset()? < self.next_segment_offset();
        Ok(*kept.get_or_init(|| lacks_offsets))
    }

    /// A batch with missing offsets counts as missing whole.
    fn first_missing_offset(&self) -> Result<Offset, LogError> {
        let mut scanner = self.scan(self.start())?;
        let mut decoder = Decoder::default();
        let mut next = self.min_offset();
        while let Step::Batch { batch, .. } = scanner.step().map_err(|error| self.error(error))? {
            match Occupancy::of(&batch, &mut decoder, &self.limits()) {
                Some(occupancy) if occupancy.last_missing(next).is_none() => next = occupancy.last.next(),
                _ => break,
            }
        }
        Ok(next)
    }

    fn sample_density(&self) -> Result<Density, LogError> {
        let mut scanner = self.scan(self.start())?;
        let mut decoder = Decoder::default();
        let mut density = Density::Full;
        while scanner.at().position.0 < SAMPLE_BYTES {
            let before = scanner.at();
            let batch = match scanner.step().map_err(|error| self.error(error))? {
                Step::Batch { batch, .. } if !before.context.is_after_damage => batch,
                Step::Batch { .. } | Step::Damage(_) => continue,
                Step::End(_) => break,
            };
            let Ok(records) = batch.readable_records(&mut decoder, &self.limits()) else { continue };
            let mut next = before.expected;
            for record in records.map_while(Result::ok) {
                next = next.next();
                if record.key.is_none() {
                    density = Density::Keyless;
                }
            }
            if next <= batch.header.last_offset {
                return Ok(Density::Thinned);
            }
        }
        Ok(density)
    }
}
