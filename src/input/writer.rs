//! Appends written lines to a partition or a topic. When a write returns, its complete lines are records in the log.
//!
//! An unfinished line is kept in memory. [`LineWriter::end_record`] appends it at the last close or at an
//! fsync. The program may not see an error at a close. So while the line is written, [`Sink::reserve`] already
//! reserves disk space and checks everything else that could fail.
//!
//! A record is appended completely or not at all, even if its beginning was accepted by an earlier write.

pub use crate::input::refusal::WriteError;

use crate::decode::Encoder;
use crate::format::batch::Codec;
use crate::format::batch_builder::BatchBuilder;
use crate::input::LineFormat;
use crate::input::assembler::{LineAssembler, LineEnd, PendingWrite};
use crate::input::csv::Table;
use crate::input::error::LineError;
use crate::input::reader::{LineOptions, LineReader};
use crate::input::saved_text::{self, LineWarning};
use crate::units::Timestamp;
use crate::write::append::appender::AppendError;
use crate::write::append::config::{fits_alone, largest_record};
use crate::write::append::routing::Origin;
use crate::write::append::sink::{Sink, SinkAppending};

/// A line of `.tsv`, `.csv` or `.jsonl` may be this many times as long as the largest batch, because an escape can
/// have six bytes for one.
const LINE_FACTOR: usize = 8;
/// An upper limit of the bytes that a batch with one record needs in addition to its line.
const BATCH_OVERHEAD: usize = 256;

/// Appends the lines that are written through one file handle.
#[derive(Debug)]
pub struct LineWriter {
    assembler: LineAssembler,
    to: Target,
    /// Disk space that is reserved for the unfinished record, in bytes.
    reserved: u64,
    unfinished: Unfinished,
}

/// The partition, and the state that lasts from line to line.
#[derive(Debug)]
struct Target {
    sink: Sink,
    records: u64,
    /// The number of lines that were accepted, with or without a record.
    lines: u64,
    reader: LineReader,
    /// How many warnings [`LineWriter::take_warnings`] has returned.
    taken_warnings: usize,
}

/// The state of the unfinished record.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Unfinished {
    /// The record can be appended.
    Good,
    /// The record's continuation was refused, for example because the disk was full. The program may write it again.
    /// Until then, the beginning isn't appended.
    Refused,
    /// The record is too long. Since its end is unknown, the next record can't be found, and all further writes fail.
    TooLong(LineError),
    /// Records were stored behind a missing one. All further writes fail.
    Ended,
}

/// The result of a write.
#[derive(Debug)]
pub struct Written {
    /// The number of accepted bytes. Either all, or up to the end of the last appended line.
    pub bytes: usize,
    /// Why the remaining bytes were refused.
    pub refused: Option<WriteError>,
}

/// The limit for a line that may be longer than its record.
fn longest_line(sink: &Sink) -> usize {
    largest_record(sink.compression().codec, sink.max_batch_bytes().saturating_mul(LINE_FACTOR))
}

impl LineWriter {
    /// Creates a writer for lines of this format.
    pub fn new(format: LineFormat, sink: impl Into<Sink>) -> Self {
        let sink = sink.into();
        let most = match format {
            LineFormat::Tsv | LineFormat::Csv | LineFormat::Jsonl | LineFormat::Json | LineFormat::Keyed => {
                longest_line(&sink)
            }
            // The unfinished value must fit into a batch when the file is closed. With a codec, only the whole value tells that.
            LineFormat::Text | LineFormat::Nul | LineFormat::Blob => {
                BatchBuilder::longest_value(largest_record(sink.compression().codec, sink.max_batch_bytes()))
            }
        };
        let mut reader = LineReader::new(format, !matches!(sink, Sink::Topic(_)));
        reader.table.is_compacted = sink.needs_keys();
        let to = Target { sink, records: 0, lines: 0, reader, taken_warnings: 0 };
        Self { assembler: LineAssembler::new(format, most), to, reserved: 0, unfinished: Unfinished::Good }
    }

    /// Encodes keys and values with the schemas that lines and options name.
    #[must_use]
    pub(crate) fn with_encoder(mut self, encoder: Encoder) -> Self {
        self.to.reader.types.encoder = encoder;
        self
    }

    #[must_use]
    pub(crate) fn with_options(mut self, options: LineOptions) -> Self {
        let reader = &mut self.to.reader;
        reader.types.encodings = options.csv.encodings;
        reader.types.may_have_rules = options.may_have_rules;
        if reader.types.may_change_values() {
            self.assembler = LineAssembler::new(reader.format, longest_line(&self.to.sink));
        }
        (reader.table.options, reader.options) = (options.csv.clone(), options);
        self
    }

    /// Begins another file, after [`Self::end_record`]. Its lines are counted from 1.
    pub(crate) fn begin_file(&mut self) {
        self.to.lines = 0;
        self.to.reader.restart();
    }

    /// The number of the next line, from 1.
    pub(crate) const fn next_line(&self) -> u64 {
        self.to.lines + 1
    }

    /// The partition that the records are appended to.
    pub const fn sink(&self) -> &Sink {
        &self.to.sink
    }

    /// The number of records that this writer has appended.
    pub const fn records(&self) -> u64 {
        self.to.records
    }

    /// Whether there is an unfinished record, or a table whose header is still missing.
    pub fn has_unfinished(&self) -> bool {
        !self.assembler.rest().is_empty() || self.to.reader.table.check_end().is_err()
    }

    pub(crate) fn unfinished_len(&self) -> usize {
        self.assembler.rest().len()
    }

    /// Returns warnings about the lines since the last call. Each kind of warning is only returned once.
    pub fn take_warnings(&mut self) -> Vec<LineWarning> {
        let (warnings, taken) = (&self.to.reader.warnings, &mut self.to.taken_warnings);
        let new = warnings.get(*taken..).unwrap_or_default().to_vec();
        *taken = warnings.len();
        new
    }

    /// Like [`Self::take_warnings`], for those about types, schemas and dead letters.
    pub(crate) fn take_remarks(&self) -> Vec<String> {
        self.to.reader.types.encoder.warnings.take()
    }

    /// Appends the complete lines of a write, and keeps the unfinished line after them. If a line is refused,
    /// the lines before it are in the log, and the next write has to begin with it.
    pub fn write(&mut self, bytes: &[u8], now: Timestamp) -> Written {
        match &self.unfinished {
            Unfinished::TooLong(error) => {
                return Written { bytes: 0, refused: Some(WriteError::of_line(bytes, error.clone())) };
            }
            Unfinished::Ended => return Written { bytes: 0, refused: Some(WriteError::Ended) },
            Unfinished::Good | Unfinished::Refused => {}
        }
        let is_continued = !self.assembler.rest().is_empty();
        let (format, max_bytes) = (self.assembler.format(), self.assembler.max_bytes());
        let pending = self.assembler.begin(bytes);
        let (done, mut refused) = match pending.has_line() {
            true => self.to.append_lines(&pending, &mut self.reserved, now),
            false => (LineEnd::NONE, None),
        };
        let rest = pending.rest_after(done);
        if refused.is_none() && (1..=max_bytes).contains(&rest) {
            refused = self.to.reserve(rest, &mut self.reserved).err();
        }
        if refused.is_none() && rest > max_bytes {
            let error = LineError::TooLong { len: rest, most: self.to.sink.max_batch_bytes() };
            refused = Some(WriteError::of_line(pending.after(done), error));
        }
        let taken = if refused.is_some() { Ok(pending.commit_lines(done)) } else { pending.commit(done) };
        let taken = taken.unwrap_or_else(|error| {
            refused = Some(WriteError::of_line(bytes, error));
            0
        });
        match &refused {
            None => self.unfinished = Unfinished::Good,
            Some(WriteError::Partly { .. }) => self.unfinished = Unfinished::Ended,
            Some(error) if taken == 0 => self.refuse(error, is_continued || format == LineFormat::Blob),
            Some(_) => {}
        }
        Written { bytes: taken, refused }
    }

    /// Handles a refused record. `is_begun` says whether earlier writes may have brought its beginning.
    fn refuse(&mut self, error: &WriteError, is_begun: bool) {
        match error.too_long() {
            Some(error) if is_begun => {
                self.drop_unfinished();
                self.unfinished = Unfinished::TooLong(error);
            }
            _ => self.unfinished = Unfinished::Refused,
        }
    }

    /// Appends the unfinished record, if there is one. With [`LineFormat::Blob`], that is everything that was
    /// written. Does nothing if the record's continuation was refused.
    ///
    /// # Errors
    /// If the record is invalid or can't be appended. It is kept, so that a later write can complete it.
    pub fn end_record(&mut self, now: Timestamp) -> Result<(), WriteError> {
        if self.unfinished != Unfinished::Good {
            return Ok(());
        }
        let rest = self.assembler.rest();
        if !rest.is_empty() {
            let table = self.to.reader.table.clone();
            let appended = self.to.append_one(rest, &mut self.reserved, now);
            match &appended {
                Ok(()) => self.drop_unfinished(),
                Err(WriteError::Partly { .. }) => self.unfinished = Unfinished::Ended,
                Err(_) => self.to.reader.table = table,
            }
            appended?;
        }
        self.to.reader.table.check_end().map_err(|error| WriteError::of_line(b"", error))
    }

    /// Checks whether [`Self::end_record`] would refuse the unfinished record, as far as that is known without appending it.
    pub(crate) fn check_unfinished(&mut self) -> Result<(), WriteError> {
        let (reader, rest) = (&mut self.to.reader, self.assembler.rest());
        let compression = self.to.sink.compression();
        let is_size_known = !reader.types.may_change_values() && compression.codec == Codec::None;
        // Other formats are checked while they are written.
        if !reader.format.has_keys() && (rest.is_empty() || is_size_known) {
            return Ok(());
        }
        let before = (reader.table.clone(), reader.types.encoder.warnings.clone(), reader.types.is_settled);
        let record = reader.read(rest).and_then(|record| reader.table.check_end().map(|()| record));
        (reader.table, reader.types.encoder.warnings, reader.types.is_settled) = before;
        let Some(record) = record.map_err(|error| WriteError::of_line(rest, error))? else { return Ok(()) };
        let limit = self.to.sink.max_batch_bytes();
        if !fits_alone(&record.as_new(&record.headers(), Timestamp(0)), compression, limit) {
            return Err(AppendError::TooLarge { limit }.into());
        }
        Ok(self.to.sink.reserve(self.reserved, self.reserved, record.key.is_some())?)
    }

    /// Drops the unfinished record, and releases its disk space.
    pub fn drop_unfinished(&mut self) {
        self.assembler.take_rest();
        self.to.sink.give_back(std::mem::take(&mut self.reserved));
    }
}

impl Target {
    /// Appends the complete lines of a write. Returns the end of the last line that is in the log, and why
    /// the next one isn't.
    fn append_lines(
        &mut self,
        pending: &PendingWrite<'_>,
        reserved: &mut u64,
        now: Timestamp,
    ) -> (LineEnd, Option<WriteError>) {
        let (sink, table) = (self.sink.clone(), self.reader.table.clone());
        let mut appending = sink.begin(now);
        appending.use_reserved(std::mem::take(reserved));
        let (mut done, mut pushed, mut refused) = (LineEnd::NONE, 0, None);
        for line in pending.lines() {
            match self.push(line.bytes, &mut appending, now) {
                Ok(records) => pushed += records,
                Err(error) => {
                    refused = Some(error);
                    break;
                }
            }
            done = line.end;
        }
        let (in_log, mut finished) = appending.finish();
        self.records += in_log;
        // A batch that can't be appended is dropped, also when a line is added. Then finishing succeeds without it.
        if in_log == pushed {
            self.lines += pending.count_lines(LineEnd::NONE..done);
            return (done, finished.err().map(WriteError::from).or(refused));
        }
        let (numbers, ends) = self.records_in(pending, table.clone(), pushed + 1);
        if let (Some(WriteError::Append(AppendError::NoPartition { doubt })), Some(number)) =
            (&refused, numbers.last())
        {
            finished = Err(AppendError::NoPartition {
                doubt: format!("not appended because of line {number}: {doubt}"),
            });
        }
        done = usize::try_from(in_log)
            .ok()
            .filter(|count| *count > 0)
            .and_then(|count| ends.get(count))
            .copied()
            .unwrap_or(LineEnd::NONE);
        if done == LineEnd::NONE {
            self.reader.table = table;
        }
        self.lines += pending.count_lines(LineEnd::NONE..done);
        let sent = numbers.get(..usize::try_from(pushed).unwrap_or(0)).unwrap_or_default();
        (done, finished.err().map(|error| WriteError::of_records(error, sent)).or(refused))
    }

    /// Returns the line numbers of the first `count` records of a write, and the end of the line before each.
    fn records_in(
        &self,
        pending: &PendingWrite<'_>,
        mut table: Table,
        count: u64,
    ) -> (Vec<u64>, Vec<LineEnd>) {
        let (mut number, mut before) = (self.lines + 1, LineEnd::NONE);
        let records = pending.lines().filter_map(|line| {
            let is_record = match self.reader.format {
                LineFormat::Csv => !matches!(table.read(line.bytes), Ok(None)),
                format => !saved_text::is_blank(format, line.bytes),
            };
            let record = is_record.then_some((number, before));
            (number, before) = (number + pending.count_lines(before..line.end), line.end);
            record
        });
        records.take(usize::try_from(count).unwrap_or(usize::MAX)).unzip()
    }

    /// Appends a single line.
    fn append_one(&mut self, line: &[u8], reserved: &mut u64, now: Timestamp) -> Result<(), WriteError> {
        let sink = self.sink.clone();
        let mut appending = sink.begin(now);
        self.push(line, &mut appending, now)?;
        appending.use_reserved(std::mem::take(reserved));
        let (in_log, finished) = appending.finish();
        self.records += in_log;
        finished.map_err(|error| WriteError::of_records(error, &[self.lines + 1]))
    }

    /// Reads a line, and adds its record to the batch. Returns the number of records, which is 0 for a blank line.
    fn push(&mut self, line: &[u8], to: &mut SinkAppending<'_>, now: Timestamp) -> Result<u64, WriteError> {
        let record = self.reader.read(line).map_err(|error| WriteError::of_line(line, error))?;
        let Some(record) = &record else { return Ok(0) };
        if self.reader.options.is_strict {
            self.reader
                .check_strictly(line, record, now)
                .map_err(|error| WriteError::of_line(line, error))?;
        }
        let origin = Origin { topic: record.topic.as_deref(), partition: record.partition };
        to.push_from(&record.as_new(&record.headers(), now), origin)?;
        self.reader.note_taken(line, record, now);
        Ok(1)
    }

    /// Reserves disk space for an unfinished record of this length, and checks that the log will accept it.
    fn reserve(&self, len: usize, reserved: &mut u64) -> Result<(), WriteError> {
        // White space after a JSON document is no record, so it needs no key.
        let has_key = self.reader.format.has_keys()
            || self.reader.format == LineFormat::Json
            || self.reader.options.key.is_some();
        let wanted = (len + len / 64 + BATCH_OVERHEAD) as u64;
        self.sink.reserve(*reserved, wanted, has_key)?;
        *reserved = wanted;
        Ok(())
    }
}
