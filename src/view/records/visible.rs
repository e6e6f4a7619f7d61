//! Turns a batch into its visible records. All files and commands that show records get them here.
//!
//! A `BatchReader` hides markers and aborted transactions, leaves out records outside its range, bounds the memory for
//! decompression, prepares the schemas that the records name, and says whether the batch is damaged.

use std::collections::BTreeSet;
use std::io;
use std::ops::Range;

use parking_lot::Mutex;

use crate::decode::{Part, SchemaId};
use crate::format::batch::{BadMessages, Batch, BatchError, Decoder, Records};
use crate::format::occupancy::Occupancy;
use crate::format::record::Record;
use crate::log::LogError;
use crate::log::problem::Problem;
use crate::log::segment::Segment;
use crate::log::transactions::Outcome;
use crate::log::transactions::events::TxnEvent;
use crate::storage::files::memory;
use crate::units::{Offset, Period, Position};
use crate::view::caches::shared::Workspace;
use crate::view::dump::{self, entry::Tools};
use crate::view::formats::format::Format;
use crate::view::records::damage;
use crate::view::records::isolation::{TransactionState, Visibility};
use crate::view::records::partition_view::PartitionView;

/// Reads the batches of one segment. Threads can share it.
#[derive(Debug, Clone)]
pub(crate) struct BatchReader<'a> {
    pub(crate) view: &'a PartitionView,
    pub(crate) segment: &'a Segment,
    /// The format in which the caller renders the records.
    pub(crate) format: Option<Format>,
    /// Records outside this range are left out.
    pub(crate) offsets: Range<Offset>,
    /// So are those outside this period.
    pub(crate) period: Option<Period>,
    pub(super) visibility: Visibility,
    pub(super) named_schemas: Option<&'a Mutex<BTreeSet<SchemaId>>>,
    /// Whether each batch is searched for schemas before its records are rendered.
    pub(super) checks_schemas: bool,
}

/// The visible records of a batch. They end before the first unreadable one.
#[derive(Debug, Clone)]
pub(crate) struct Visible<'a> {
    records: Records<'a>,
    offsets: Range<Offset>,
    period: Option<Period>,
    error: Option<BatchError>,
}

/// The result of working with the records of a batch.
#[derive(Debug)]
pub(crate) struct Visited<T> {
    /// `None` if the batch shows no records: it is hidden, or one of its records is unreadable.
    pub(crate) result: Option<T>,
    pub(crate) damage: Option<BatchDamage>,
}

/// Damage in a batch whose checksum is right.
#[derive(Debug, Clone, Copy)]
pub(crate) enum BatchDamage {
    /// The records can't be read, so none of them is shown.
    Records(BatchError),
    /// Some messages of a compressed set can't be read. The others are shown.
    Messages(BadMessages),
    /// The marker of its transaction may be lost, so none of its records is shown.
    LostMarker,
}

/// The schemas that have to be prepared before a batch can be rendered.
pub(crate) type Unprepared = BTreeSet<SchemaId>;

impl<'a> BatchReader<'a> {
    /// Creates a reader that shows the records of all transactions.
    pub(crate) const fn new(view: &'a PartitionView, segment: &'a Segment, format: Option<Format>) -> Self {
        let offsets = Offset(i64::MIN)..Offset(i64::MAX);
        Self {
            view,
            segment,
            format,
            offsets,
            period: None,
            visibility: Visibility::new(TransactionState::Ignored),
            named_schemas: None,
            checks_schemas: true,
        }
    }

    /// Leaves out the records outside `offsets`.
    pub(crate) fn within(self, offsets: Range<Offset>) -> Self {
        Self { offsets, ..self }
    }

    /// Leaves out the records outside `period`.
    pub(crate) fn during(self, period: Option<Period>) -> Self {
        Self { period, ..self }
    }

    /// Prepares for batches up to the offset `last`, which an earlier reader has found stable.
    pub(in crate::view) fn of_stable_batches(mut self, last: Offset) -> Result<Self, LogError> {
        self.visibility.reach(self.view, self.segment, last)?;
        Ok(self)
    }

    /// Whether reading ends before a batch.
    pub(super) fn ends_before(&self, batch: &Batch<'_>) -> Result<bool, LogError> {
        let last = batch.header.last_offset;
        Ok(last >= self.offsets.end
            || last >= self.offsets.start
                && self.visibility.ends_before(self.view, self.segment, &batch.header)?)
    }

    /// Prepares the schemas of another format.
    pub(crate) fn for_format(&self, format: Format) -> Self {
        Self { format: Some(format), ..self.clone() }
    }

    /// Adds the schemas that the records name to `all`.
    pub(crate) fn noting_schemas(self, all: &'a Mutex<BTreeSet<SchemaId>>) -> Self {
        Self { named_schemas: Some(all), ..self }
    }

    /// Says that the batches were measured in this format, so their schemas are prepared.
    pub(crate) fn of_measured(self) -> Self {
        Self { checks_schemas: false, ..self }
    }

    /// Calls `render` without the search for schemas, which would slow `.jsonl` of other topics down by a tenth. If a record turns
    /// out to name one, the result is dropped, and `render` is called again. From then on the partition is always searched.
    pub(crate) fn optimistically<T>(&self, mut render: impl FnMut(&Self) -> T) -> T {
        let has_decoded = || self.format.is_some_and(|format| self.view.renderer.has_decoded(format));
        let unchecked = (!has_decoded()).then(|| render(&Self { checks_schemas: false, ..self.clone() }));
        unchecked.filter(|_| !has_decoded()).unwrap_or_else(|| render(self))
    }

    /// Calls `work` with the visible records of a batch, unless the batch is hidden. Damage is found as far as `work` iterates.
    ///
    /// # Errors
    /// If there is no memory for the batch, or if a schema can't be loaded.
    pub(crate) fn visit<T>(
        &self,
        batch: &Batch<'_>,
        decoder: &mut Decoder,
        mut work: impl FnMut(&mut Visible<'_>) -> T,
    ) -> Result<Visited<T>, LogError> {
        loop {
            match self.visit_if_prepared(batch, decoder, &mut work)? {
                Ok(visited) => return Ok(visited),
                Err(unprepared) => self.view.prepare(self.format, &unprepared)?,
            }
        }
    }

    /// Like [`Self::visit`], but never waits for a schema. This is for a caller that holds a lock.
    pub(crate) fn visit_if_prepared<T>(
        &self,
        batch: &Batch<'_>,
        decoder: &mut Decoder,
        work: impl FnOnce(&mut Visible<'_>) -> T,
    ) -> Result<Result<Visited<T>, Unprepared>, LogError> {
        let hidden = |damage| Ok(Ok(Visited { result: None, damage }));
        if batch.header.last_offset < self.offsets.start {
            return hidden(None);
        }
        if batch.header.is_control {
            return hidden(self.event(batch, decoder)?.err());
        }
        match self.visibility.of_batch(self.view, self.segment, &batch.header)? {
            Outcome::Committed => {}
            Outcome::Aborted | Outcome::Open => return hidden(None),
            Outcome::Unknown => return hidden(Some(BatchDamage::LostMarker)),
        }
        let unreadable = |error| Visited { result: None, damage: Some(BatchDamage::Records(error)) };
        self.with_memory(batch, decoder, |decoder| {
            let mut visible = match batch.readable_records(decoder, &self.segment.limits()) {
                Ok(records) => {
                    Visible { records, offsets: self.offsets.clone(), period: self.period, error: None }
                }
                Err(error) => return Ok(unreadable(error)),
            };
            self.check_schemas(&visible)?;
            let result = Some(work(&mut visible));
            let damage = visible.records.bad_messages().map(BatchDamage::Messages);
            Ok(visible.error.map_or(Visited { result, damage }, unreadable))
        })
    }

    /// Fails with the schemas that the records name, and that are not prepared. Only decompression tells them.
    fn check_schemas(&self, records: &Visible<'_>) -> Result<(), Unprepared> {
        let renderer = &self.view.renderer;
        let Some((format, schemas)) = self
            .format
            .filter(|_| self.checks_schemas)
            .and_then(|format| Some((format, renderer.schemas_for(format)?)))
        else {
            return Ok(());
        };
        let (renderer, format) = renderer.of_format(format);
        let parts = Part::BOTH.map(|part| renderer.decoder_for(format, part).map(|_| part));
        let mut named = BTreeSet::new();
        for record in records.clone().filter(|record| renderer.may_decode(record)) {
            parts.iter().flatten().for_each(|part| schemas.add_needed(&record, *part, &mut named));
        }
        self.named_schemas.inspect(|all| all.lock().extend(&named));
        named.retain(|id| schemas.fingerprint(*id).is_none());
        if named.is_empty() { Ok(()) } else { Err(named) }
    }

    /// Calls `work` when there is memory to decompress the batch.
    pub(crate) fn with_memory<T>(
        &self,
        batch: &Batch<'_>,
        decoder: &mut Decoder,
        work: impl FnOnce(&mut Decoder) -> T,
    ) -> Result<T, LogError> {
        let _permit = self.view.shared.permit(batch, &self.segment.limits());
        let result = work(decoder);
        decoder.shrink();
        memory::check(decoder).map(|()| result).map_err(|error| self.error(error))
    }

    /// See [`TxnEvent::of`]. A visit of the batch finds the same damage.
    pub(crate) fn event(
        &self,
        batch: &Batch<'_>,
        decoder: &mut Decoder,
    ) -> Result<Result<Option<TxnEvent>, BatchDamage>, LogError> {
        let find = |decoder: &mut Decoder| {
            TxnEvent::of(batch, decoder, &self.segment.limits()).map_err(BatchDamage::Records)
        };
        // Only a marker is decompressed for its event.
        if batch.header.is_control { self.with_memory(batch, decoder, find) } else { Ok(find(decoder)) }
    }

    /// See [`Occupancy::of`].
    pub(crate) fn occupancy(
        &self,
        batch: &Batch<'_>,
        decoder: &mut Decoder,
    ) -> Result<Option<Occupancy>, LogError> {
        match Occupancy::of_header(&batch.header) {
            None => self
                .with_memory(batch, decoder, |decoder| Occupancy::of(batch, decoder, &self.segment.limits())),
            known => Ok(known),
        }
    }

    /// Returns the output of a batch in a format that shows whole batches. It is empty in other formats.
    pub(crate) fn batch_output<'b>(
        &self,
        batch: &Batch<'b>,
        position: Position,
        Workspace { decoder, scratch, .. }: &'b mut Workspace,
    ) -> Result<&'b [u8], LogError> {
        match self.format {
            Some(Format::Log) => Ok(batch.bytes),
            Some(Format::Dump) => {
                scratch.clear();
                let limits = &self.segment.limits();
                self.with_memory(batch, decoder, |decoder| {
                    dump::push_sound(batch, position, &mut Tools { decoder, limits }, scratch);
                })?;
                Ok(scratch)
            }
            _ => Ok(&[]),
        }
    }

    /// Adds the damage of the batch at `span` to the partition's problems, and returns it. `first` is its first offset.
    pub(crate) fn note(&self, damage: BatchDamage, span: (Position, Position), first: Offset) -> Problem {
        let len = span.1.since(span.0);
        let problem = match damage {
            BatchDamage::Records(error) => damage::of_records(self.segment, span.0, len, first, error),
            BatchDamage::Messages(bad) => damage::of_messages(self.segment, span.0, len, &bad),
            BatchDamage::LostMarker => damage::of_lost_marker(self.segment, span.0, len, first),
        };
        self.view.problems.note(&problem);
        problem
    }

    /// Adds the segment's path to an error.
    pub(crate) fn error(&self, error: io::Error) -> LogError {
        self.segment.error(error)
    }
}

impl<'a> Visible<'a> {
    /// The bytes of the remaining records, without compression. They include records that are not visible.
    pub(crate) fn stored(&self) -> &'a [u8] {
        self.records.stored()
    }

    /// Leaves out the records from `end` on.
    pub(crate) fn below(mut self, end: Offset) -> Self {
        self.offsets.end = self.offsets.end.min(end);
        self
    }

    /// Reads the remaining records. Returns whether none of them is damaged.
    pub(crate) fn is_readable_to_end(&mut self) -> bool {
        self.for_each(drop);
        self.error.is_none()
    }

    /// The size of the batch without compression. Only valid before the first record is read.
    pub(crate) fn uncompressed_len(&self) -> usize {
        self.records.uncompressed_len()
    }
}

impl<'a> Iterator for Visible<'a> {
    type Item = Record<'a>;

    #[inline]
    fn next(&mut self) -> Option<Record<'a>> {
        loop {
            match self.records.next()? {
                Ok(record)
                    if self.offsets.contains(&record.offset)
                        && self.period.is_none_or(|period| period.contains(record.timestamp)) =>
                {
                    return Some(record);
                }
                Ok(_) => {}
                Err(error) => self.error = Some(error),
            }
        }
    }
}
