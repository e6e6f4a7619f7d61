//! Searches one batch, and renders its hits.
//!
//! Parts of a log are searched side by side, so the records next to a hit may lie in another part. Therefore the first and the last
//! records of each batch count as neighbours too. Whoever joins the parts drops those that are not near a hit.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;

use crate::format::batch::Batch;
use crate::format::record::Record;
use crate::log::LogError;
use crate::query::search::line::Lines;
use crate::query::search::query::Query;
use crate::units::{Offset, Position, Timestamp};
use crate::view::caches::shared::Workspace;
use crate::view::formats::format::Format;
use crate::view::records::partition_view::PartitionView;
use crate::view::records::visible::{BatchDamage, BatchReader, Visible};

/// A query, and the form of its results.
#[derive(Debug)]
pub(crate) struct Search {
    pub(crate) query: Query,
    pub(crate) output: Output,
    /// The numbers of records that are shown before and after each hit.
    pub(crate) context: [usize; 2],
    /// After this many hits a turn ends, since the caller may need no more.
    pub(crate) enough_hits: u64,
}

/// How hits are rendered.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Output {
    /// They are only counted.
    Nothing,
    Lines(Lines),
    /// In a format of whole batches, the first hit of a batch has the batch as its text.
    Format(Format),
}

/// The results for consecutive batches.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    pub(crate) hits: u64,
    /// In the order of the log. Empty with [`Output::Nothing`].
    pub(crate) entries: Vec<Entry<Range<usize>>>,
    /// The texts of all entries.
    pub(crate) text: Vec<u8>,
    /// The time of the first record that was searched.
    pub(crate) first_time: Option<Timestamp>,
}

/// A record that may be shown.
#[derive(Debug, Clone)]
pub(crate) struct Entry<T> {
    pub(crate) role: Role,
    /// For the text of a whole batch, its last offset.
    pub(crate) offset: Offset,
    pub(crate) time: Timestamp,
    pub(crate) text: T,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    Hit,
    Neighbour,
    /// The first of some records that are left out between neighbours. It has no text.
    Gap,
}

impl<T> Entry<T> {
    pub(crate) fn with_text<U>(&self, text: U) -> Entry<U> {
        Entry { role: self.role, offset: self.offset, time: self.time, text }
    }
}

impl Findings {
    /// Returns the entries with their texts.
    pub(crate) fn iter(&self) -> impl Iterator<Item = Entry<&[u8]>> {
        self.entries.iter().map(|entry| entry.with_text(&self.text[entry.text.clone()]))
    }

    pub(crate) const fn memory_bytes(&self) -> usize {
        self.text.len() + self.entries.len() * size_of::<Entry<Range<usize>>>()
    }
}

impl Search {
    /// Adds the results for the records of a batch that lie before `end`.
    pub(crate) fn in_batch(
        &self,
        reader: &BatchReader<'_>,
        (batch, position): (&Batch<'_>, Position),
        end: Offset,
        workspace: &mut Workspace,
        found: &mut Findings,
    ) -> Result<Option<BatchDamage>, LogError> {
        let (hits, entries, text) = (found.hits, found.entries.len(), found.text.len());
        let undo = |found: &mut Findings| {
            found.hits = hits;
            found.entries.truncate(entries);
            found.text.truncate(text);
        };
        // The renderer of `@decoded` insists on its schemas, and the pattern's renderer doesn't.
        if let Output::Format(format @ Format::Decoded(_)) = self.output {
            reader.for_format(format).visit(batch, &mut workspace.decoder, |_| ())?;
        }
        let visited = reader.optimistically(|reader| {
            undo(found);
            reader.visit(batch, &mut workspace.decoder, |records| {
                self.in_records(reader.view, records, end, found)
            })
        });
        let visited = visited.inspect_err(|_| undo(found))?;
        // A batch shows no record unless all of its records can be read.
        visited
            .result
            .unwrap_or_else(|| {
                undo(found);
                Ok(())
            })
            .map_err(|error| reader.error(error))?;
        if let (Output::Format(format), Some(first)) = (self.output, found.entries.get_mut(entries))
            && format.is_of_batches()
        {
            let reader = BatchReader::new(reader.view, reader.segment, Some(format));
            found.text.extend_from_slice(reader.batch_output(batch, position, workspace)?);
            (first.offset, first.text) = (batch.header.last_offset, text..found.text.len());
        }
        Ok(visited.damage)
    }

    fn in_records(
        &self,
        view: &PartitionView,
        records: &mut Visible<'_>,
        end: Offset,
        found: &mut Findings,
    ) -> io::Result<()> {
        let mut query = self.query.for_batch(&view.renderer, records.stored());
        let [before, after] = self.context;
        let (mut waiting, mut still_after) = (VecDeque::new(), after);
        for record in records.filter(|record| record.offset < end) {
            found.first_time.get_or_insert(record.timestamp);
            if query.is_hit(&record) {
                waiting.drain(..).try_for_each(|record| self.add(Role::Neighbour, view, &record, found))?;
                self.add(Role::Hit, view, &record, found)?;
                still_after = after;
            } else if still_after > 0 {
                self.add(Role::Neighbour, view, &record, found)?;
                still_after -= 1;
            } else if before + after > 0 {
                waiting.push_back(record);
                if waiting.len() > before
                    && let Some(left_out) = waiting.pop_front()
                    && found.entries.last().is_none_or(|last| last.role != Role::Gap)
                {
                    self.add(Role::Gap, view, &left_out, found)?;
                }
            }
        }
        waiting.iter().try_for_each(|record| self.add(Role::Neighbour, view, record, found))
    }

    fn add(
        &self,
        role: Role,
        view: &PartitionView,
        record: &Record<'_>,
        found: &mut Findings,
    ) -> io::Result<()> {
        found.hits += u64::from(role == Role::Hit);
        let (start, out) = (found.text.len(), &mut found.text);
        match (self.output, role) {
            (Output::Nothing, _) => return Ok(()),
            (_, Role::Gap) => {}
            (Output::Lines(lines), Role::Hit) => lines.push_hit(&self.query, view, record, out),
            (Output::Lines(lines), Role::Neighbour) => lines.push_neighbour(view, record, out),
            (Output::Format(format), _) => view.renderer.try_render(format, record, out)?,
        }
        found.entries.push(Entry {
            role,
            offset: record.offset,
            time: record.timestamp,
            text: start..out.len(),
        });
        Ok(())
    }
}
