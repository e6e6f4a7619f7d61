//! `suspect.jsonl`: the records of damaged batches that can still be decoded. No other file shows them.
//!
//! ```json
//! {"topic":"t","partition":0,"offset":7,...,"headers":[],"suspect":{"file":"00000000000000000000.log","position":512,"cause":"..."}}
//! ```
//! Each line is like in `.jsonl`, with the position of the batch and the reason why it is suspect.
//! [`crate::log::batches::suspects`] describes which batches are searched. Only their positions stay in memory; a read
//! decodes them again.

use std::ops::Range;
use std::sync::Arc;

use crate::format::record::Record;
use crate::log::LogError;
use crate::log::batches::suspects::{self, Suspect};
use crate::log::segment::Segment;
use crate::storage::files::memory;
use crate::view::caches::layout::{Block, to_index};
use crate::view::caches::shared::Workspace;
use crate::view::caches::suspect_batches::{Group, Suspects};
use crate::view::error::ViewError;
use crate::view::files::measuring::Goal;
use crate::view::formats::format::Format;
use crate::view::formats::json::push_bytes;
use crate::view::records::partition_view::PartitionView;
use crate::view::records::snapshot::Snapshot;
use crate::view::records::visible::{BatchReader, Visible};
use crate::view::scope::Effort;

/// How many bytes of adjacent suspect batches are rendered at once.
const GROUP_BYTES: u64 = 64 * 1024;

impl PartitionView {
    /// Returns the current suspect batches; `None` if finding them needs more than `effort`.
    ///
    /// # Errors
    /// If the log can't be read.
    pub fn suspects(self: &Arc<Self>, effort: Effort) -> Result<Option<Arc<Suspects>>, ViewError> {
        let snapshot = &Snapshot::new(self.clone()).in_background(effort == Effort::Background);
        let is_far = |segment: &Arc<Segment>| segment.is_missing() && !segment.is_local();
        if matches!(effort, Effort::Bytes(_)) && snapshot.segments()?.iter().any(is_far) {
            return Ok(None);
        }
        let segments = self.partition.fetched_segments()?;
        let state = segments
            .iter()
            .map(|segment| Ok((segment.uid, segment.open()?.1)))
            .collect::<Result<Vec<_>, LogError>>()?;
        if let Some((of, known)) = &*self.lock_suspects()
            && *of == state
        {
            return Ok(Some(known.clone()));
        }
        let maps: Vec<_> = segments.iter().map(|segment| snapshot.segment_map(segment)).collect();
        let cost: u64 = maps.iter().map(|map| map.unmeasured(snapshot, None)).sum();
        if matches!(effort, Effort::Bytes(limit) if cost > limit) {
            return Ok(None);
        }
        let mut suspects = Suspects { groups: Vec::new() };
        for (map, (_, len)) in maps.iter().zip(&state) {
            map.measure_until(snapshot, None, Goal::End)?;
            let spans = map.blocks().iter().map(Block::span).collect();
            for region in gaps(spans, *len) {
                suspects.add(snapshot, &map.segment, region)?;
            }
        }
        let found = Arc::new(suspects);
        *self.lock_suspects() = Some((state, found.clone()));
        Ok(Some(found))
    }
}

impl Suspects {
    /// Returns the size of the output in bytes.
    pub fn size(&self) -> u64 {
        self.groups.last().map_or(0, |group| group.end)
    }

    /// Appends up to `len` bytes at position `at` to `out`.
    ///
    /// # Errors
    /// If the log can't be read.
    pub fn read(
        &self,
        view: &Arc<PartitionView>,
        at: u64,
        len: usize,
        out: &mut Vec<u8>,
    ) -> Result<(), ViewError> {
        let (mut at, wanted) = (at, out.len().saturating_add(len));
        let mut index = self.groups.partition_point(|group| group.end <= at);
        let snapshot = &Snapshot::new(view.clone());
        while let Some(group) = self.groups.get(index).filter(|_| out.len() < wanted) {
            let start = index.checked_sub(1).and_then(|before| self.groups.get(before)).map_or(0, |b| b.end);
            let mut rendered = Vec::new();
            render(snapshot, &group.segment, group.region.clone(), |_, lines| {
                rendered.extend_from_slice(lines);
            })?;
            let from = to_index(at - start).min(rendered.len());
            let to = rendered.len().min(from + (wanted - out.len()));
            out.extend_from_slice(rendered.get(from..to).unwrap_or_default());
            at = group.end;
            index += 1;
        }
        Ok(())
    }

    fn add(
        &mut self,
        snapshot: &Snapshot,
        segment: &Arc<Segment>,
        region: Range<u64>,
    ) -> Result<(), ViewError> {
        let mut end = self.size();
        let groups = &mut self.groups;
        render(snapshot, segment, region, |suspect, lines| {
            let (from, to) = (suspect.position.0, suspect.position.0 + suspect.len);
            end += lines.len() as u64;
            match groups.last_mut() {
                Some(last)
                    if last.segment.uid == segment.uid
                        && last.region.end == from
                        && to - last.region.start <= GROUP_BYTES =>
                {
                    last.region.end = to;
                    last.end = end;
                }
                _ => groups.push(Group { segment: segment.clone(), region: from..to, end }),
            }
        })
    }
}

/// Returns the ranges below `len` that are in none of the `spans`.
fn gaps(mut spans: Vec<(u64, u64)>, len: u64) -> Vec<Range<u64>> {
    spans.sort_unstable();
    let mut gaps = Vec::new();
    let mut at = 0;
    for (start, end) in spans.into_iter().chain([(len, len)]) {
        if at < start {
            gaps.push(at..start);
        }
        at = at.max(end);
    }
    gaps
}

/// Calls `visit` with each suspect batch of a region and its rendered lines. Control records have no lines.
fn render(
    snapshot: &Snapshot,
    segment: &Segment,
    region: Range<u64>,
    mut visit: impl FnMut(&Suspect<'_>, &[u8]),
) -> Result<(), ViewError> {
    let (file, _) = segment.open()?;
    let (reader, mut failure) = (BatchReader::new(snapshot, segment, Some(Format::Jsonl)), None);
    let searched = snapshot.shared.with_workspace(|Workspace { decoder, scratch, .. }| {
        suspects::for_each(&file, region, &segment.limits(), decoder, |suspect, decoder| {
            scratch.clear();
            let push_lines = |records: &mut Visible<'_>| {
                records.for_each(|record| push_line(&reader, suspect, &record, scratch));
            };
            match reader.visit(&suspect.batch, decoder, push_lines) {
                Ok(_) => visit(suspect, scratch),
                Err(error) => failure = Some(error),
            }
        })
        .and_then(|()| memory::check(decoder))
    });
    Ok(failure.map_or(searched.map_err(|error| segment.error(error)), Err)?)
}

fn push_line(reader: &BatchReader<'_>, suspect: &Suspect<'_>, record: &Record<'_>, out: &mut Vec<u8>) {
    reader.view.renderer.render(Format::Jsonl, record, out);
    // Removes the closing bracket and the newline, to add another member.
    out.truncate(out.len() - 2);
    out.extend_from_slice(b",\"suspect\":{\"file\":");
    push_bytes(reader.segment.file_name().as_bytes(), out);
    out.extend_from_slice(format!(",\"position\":{},\"cause\":", suspect.position).as_bytes());
    push_bytes(suspect.doubt.to_string().as_bytes(), out);
    out.extend_from_slice(b"}}\n");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gaps_are_the_ranges_that_no_span_covers() {
        assert_eq!(gaps(vec![(10, 20), (25, 30), (0, 10)], 40), [20..25, 30..40]);
        assert_eq!(gaps(vec![(0, 40)], 40), []);
        assert_eq!(gaps(vec![(3, 5)], 5), vec![0..3]);
    }
}
