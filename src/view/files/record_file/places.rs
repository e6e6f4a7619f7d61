//! Turns a position in a [`RecordFile`] back into an offset, so that its reader can go on in another file.

use std::sync::Arc;

use super::RecordFile;
use super::parts::{NextPart, Part};
use crate::log::LogError;
use crate::units::Offset;
use crate::view::caches::layout::to_index;
use crate::view::files::place::PlaceInLog;
use crate::view::files::render::Edge;
use crate::view::records::snapshot::Snapshot;

impl RecordFile {
    pub(crate) fn first_place(&self) -> PlaceInLog {
        PlaceInLog { partition: self.view.partition.clone(), generation: self.generation, offset: self.start }
    }

    /// Returns the place of a reader that has read up to the position `at`. `None` within a record.
    ///
    /// # Errors
    /// If the segment with that position can't be read.
    pub(crate) fn place_at(&self, at: u64) -> Result<Option<PlaceInLog>, LogError> {
        let at = at.saturating_sub(self.format.header().len() as u64);
        let offset = if at == 0 { Some(self.start) } else { self.offset_at(at)? };
        Ok(offset.map(|offset| PlaceInLog { offset, ..self.first_place() }))
    }

    /// Returns the number of bytes from the position `at` to the end of its block, where the place is known without a read.
    ///
    /// # Errors
    /// If the segment with that position can't be read.
    pub(crate) fn len_to_place(&self, at: u64) -> Result<usize, LogError> {
        let found = self.part_at(&self.snapshot()?, at.saturating_sub(self.format.header().len() as u64))?;
        let rest = |(part, output): (Arc<Part>, u64)| {
            Some(part.map.at_output(self.format, output.checked_sub(1)?)?.end - output)
        };
        Ok(found.and_then(rest).map_or(0, to_index))
    }

    fn offset_at(&self, at: u64) -> Result<Option<Offset>, LogError> {
        let snapshot = &self.snapshot()?;
        let Some((part, output)) = self.part_at(snapshot, at)? else { return Ok(None) };
        self.offset_in_part(snapshot, &part, output)
    }

    /// Returns the part in which a reader stands at the position `at`, and the position in its segment's output.
    fn part_at(&self, snapshot: &Snapshot, at: u64) -> Result<Option<(Arc<Part>, u64)>, LogError> {
        let (mut index, mut part_start) = self.part_before(at);
        while let NextPart::Listed(part) = self.listed_part(snapshot, index)? {
            let part_end = part_start + self.part_len(snapshot, &part)?;
            if at <= part_end {
                let output = at - part_start + self.skip(snapshot, &part)?;
                return Ok(Some((part, output)));
            }
            index += 1;
            part_start = part_end;
        }
        Ok(None)
    }

    /// Returns the first offset before which the part's segment has `output` bytes of output.
    fn offset_in_part(
        &self,
        snapshot: &Snapshot,
        part: &Part,
        output: u64,
    ) -> Result<Option<Offset>, LogError> {
        let Some(in_file) = part.map.at_output(self.format, output.saturating_sub(1)) else {
            return Ok(None);
        };
        let mut too_low = in_file.block.base();
        let mut found = (in_file.block.last().next(), in_file.end);
        while found.1 > output && too_low.next() < found.0 {
            let middle = Offset(too_low.0.midpoint(found.0.0));
            match part.map.output_before(snapshot, self.format, middle, Edge::Start)? {
                before if before < output => too_low = middle,
                before => found = (middle, before),
            }
        }
        Ok((found.1 == output).then_some(found.0))
    }
}
