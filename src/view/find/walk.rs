//! Goes through the records in a range of offsets, without measuring or rendering them.

use std::ops::Range;

use crate::format::batch::Decoder;
use crate::format::record::Record;
use crate::log::LogError;
use crate::log::batches::scan::Step;
use crate::units::Offset;
use crate::view::records::snapshot::Snapshot;

impl Snapshot {
    /// Calls `visit` with each visible record in `offsets`. Damage is passed over.
    pub(crate) fn for_each_record(
        &self,
        offsets: Range<Offset>,
        mut visit: impl FnMut(&Record<'_>),
    ) -> Result<(), LogError> {
        let mut decoder = Decoder::default();
        for segment in self.segments_in(offsets.clone())? {
            let segment = &segment?;
            let reader = self.reader(segment, None, offsets.clone())?;
            let mut scanner = segment.scan_near(offsets.start.max(segment.min_offset()))?;
            loop {
                match scanner.step().map_err(|error| reader.error(error))? {
                    Step::Batch { batch, .. } => {
                        reader.visit(&batch, &mut decoder, |records| {
                            records.for_each(|record| visit(&record));
                        })?;
                        if batch.header.last_offset.next() >= offsets.end {
                            return Ok(());
                        }
                    }
                    Step::Damage(_) => {}
                    Step::End(_) => break,
                }
            }
        }
        Ok(())
    }
}
