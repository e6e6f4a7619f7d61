//! Renders the new records of one partition, each exactly once. The cost depends only on the number of new records.

use std::io;
use std::sync::Arc;

use crate::format::batch::Batch;
use crate::log::LogError;
use crate::log::partition::Partition;
use crate::log::retry::Attempts;
use crate::units::{Offset, Position};
use crate::view::caches::rendered::Rendered;
use crate::view::error::ViewError;
use crate::view::find::cursor::{Cursor, Stop, Taken};
use crate::view::find::passing::Filter;
use crate::view::formats::format::Format;
use crate::view::records::partition_view::PartitionView;
use crate::view::records::visible::{BatchReader, Visited};
use crate::view::scope::Isolation;

/// How many bytes are rendered at once, roughly.
const FOUND_BYTES: usize = 128 * 1024;

/// The position of a reader in a partition.
#[derive(Debug)]
pub(super) struct Follower {
    cursor: Cursor,
    isolation: Isolation,
    format: Format,
    filter: Filter,
}

/// The result of looking for new records.
#[derive(Debug)]
pub(super) enum NewRecords {
    /// New records.
    Records(Rendered),
    /// None so far, but the search isn't finished.
    NotYet,
    /// There are no new records yet.
    Nothing,
}

impl Follower {
    /// Returns the records of `view` that pass `filter`, beginning with the offset `next`.
    pub(super) fn new(
        view: Arc<PartitionView>,
        isolation: Isolation,
        format: Format,
        filter: Filter,
        next: Offset,
    ) -> Self {
        Self { cursor: Cursor::new(view, next..Offset(i64::MAX)), isolation, format, filter }
    }

    /// Looks for the next records.
    ///
    /// # Errors
    /// [`LogError::Stale`] if the log was replaced since the last record. [`ViewError::Damaged`] at damage, with `on_damage=error`. Also if the log can't be read.
    pub(super) fn find_next(&mut self) -> Result<NewRecords, ViewError> {
        let Self { cursor, isolation, format, filter } = self;
        let mut found = cursor.view.shared.queue();
        let mut attempts = Attempts::default();
        loop {
            // Each segment needs a new snapshot, since there may be more records now.
            let reached = cursor.view.snapshot(*isolation).map_err(ViewError::from).and_then(|now| {
                cursor.read_segment(&now.following(), Some(*format), &mut |reader, batch, position| {
                    render(reader, (batch, position), (*format, filter), &mut found)
                })
            });
            match reached {
                Ok(Stop::NextSegment) => {}
                // Records that were found before an error are returned first. The next call fails.
                _ if !found.is_empty() => return Ok(NewRecords::Records(found)),
                Ok(Stop::Enough) => return Ok(NewRecords::NotYet),
                Ok(Stop::End | Stop::Limit) => return Ok(NewRecords::Nothing),
                // The cleaner may have replaced the segment after the listing.
                Err(error) => {
                    attempts.retry(error)?;
                    cursor.find_again();
                }
            }
        }
    }

    pub(super) fn partition(&self) -> &Partition {
        &self.cursor.view.partition
    }

    /// Adds the partition's path to an error of reading rendered records.
    pub(super) fn error(&self, error: io::Error) -> LogError {
        LogError::io(self.cursor.view.partition.origin.path(), "read", error)
    }
}

/// Renders the records of a batch that pass the filter, and adds them to `found`.
fn render(
    reader: &BatchReader<'_>,
    (batch, position): (&Batch<'_>, Position),
    (format, filter): (Format, &Filter),
    found: &mut Rendered,
) -> Result<Taken, LogError> {
    let PartitionView { shared, renderer, scope, .. } = reader.view;
    let mut rendered = shared.queue();
    let Visited { result, damage } = shared.with_workspace(|workspace| {
        if format.is_of_batches() {
            let result = Some(rendered.push_batch(batch, reader.batch_output(batch, position, workspace)?));
            return Ok(Visited { result, damage: None });
        }
        reader.optimistically(|reader| {
            rendered = shared.queue();
            reader.visit(batch, &mut workspace.decoder, |records| {
                let mut passing = records.filter(|record| filter.passes(renderer, record));
                passing.try_for_each(|record| rendered.push_record(renderer, format, &record))
            })
        })
    })?;
    // A read that fails at this batch fails again, so it must not return the batch's records.
    if let Some(pushed) = result.filter(|_| damage.is_none() || !scope.stops_at_faults()) {
        shared.counts.rendered_bytes.add(rendered.len() as u64);
        pushed.and_then(|()| found.append(rendered)).map_err(|error| reader.error(error))?;
    }
    Ok(Taken { damage, is_enough: found.len() >= FOUND_BYTES })
}
