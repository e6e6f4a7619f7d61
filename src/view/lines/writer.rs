//! Appends written lines to a partition. When a write returns, its complete lines are records in the log.
//!
//! An unfinished line is kept in memory. [`LineWriter::end_record`] appends it at the last close or at an
//! fsync. The program may not see an error at a close. So while the line is written, [`Sink::reserve`] already
//! reserves disk space and checks everything else that could fail.
//!
//! A record is appended completely or not at all, even if its beginning was accepted by an earlier write.

use std::mem::discriminant;

use crate::decode::Encoder;
use crate::format::batch_builder::BatchBuilder;
use crate::log::append::appender::AppendError;
use crate::log::append::sink::{Sink, SinkAppending};
use crate::units::Timestamp;
use crate::view::lines::assembler::{LineAssembler, LineEnd, PendingWrite};
use crate::view::lines::error::LineError;
use crate::view::lines::input::{self, LineWarning};
use crate::view::lines::jsonl::LineSchemas;
use crate::view::lines::record::LineRecord;
use crate::view::lines::{LineFormat, parse_with};

/// A line of `.tsv` or `.jsonl` may be this many times as long as the largest batch, because an escape can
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
    /// Whether the encoding was checked in the first line.
    is_encoding_checked: bool,
    /// At most one warning of each kind, and how many of them [`LineWriter::take_warnings`] has returned.
    warnings: (Vec<LineWarning>, usize),
    schemas: LineSchemas,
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
}

/// The result of a write.
#[derive(Debug)]
pub struct Written {
    /// The number of accepted bytes. Either all, or up to the end of the last appended line.
    pub bytes: usize,
    /// Why the remaining bytes were refused.
    pub refused: Option<WriteError>,
}

/// The reason why a line wasn't appended.
#[derive(Debug, thiserror::Error)]
pub enum WriteError {
    /// The line isn't a valid record.
    #[error("{}: {error}", shown(line))]
    Line {
        /// The beginning of the line.
        line: Vec<u8>,
        /// Why the line is refused.
        error: LineError,
    },
    /// The record can't be appended to the log.
    #[error(transparent)]
    Append(#[from] AppendError),
}

impl LineWriter {
    /// Creates a writer for lines of this format.
    pub fn new(format: LineFormat, sink: impl Into<Sink>) -> Self {
        let sink = sink.into();
        let most = sink.max_batch_bytes();
        let most = match format {
            LineFormat::Tsv | LineFormat::Jsonl => most.saturating_mul(LINE_FACTOR),
            // The unfinished value must fit into a batch when the file is closed.
            LineFormat::Text | LineFormat::Nul | LineFormat::Blob => BatchBuilder::longest_value(most),
        };
        let to = Target {
            sink,
            records: 0,
            is_encoding_checked: false,
            warnings: (Vec::new(), 0),
            schemas: LineSchemas::default(),
        };
        Self { assembler: LineAssembler::new(format, most), to, reserved: 0, unfinished: Unfinished::Good }
    }

    /// Encodes `key_json` and `value_json` with the schemas that lines name.
    #[must_use]
    pub(crate) fn with_encoder(mut self, encoder: Encoder) -> Self {
        self.to.schemas = encoder.into();
        self
    }

    /// The partition that the records are appended to.
    pub const fn sink(&self) -> &Sink {
        &self.to.sink
    }

    /// The number of records that this writer has appended.
    pub const fn records(&self) -> u64 {
        self.to.records
    }

    /// Whether there is an unfinished record.
    pub fn has_unfinished(&self) -> bool {
        !self.assembler.rest().is_empty()
    }

    /// Returns warnings about the lines since the last call. Each kind of warning is only returned once.
    pub fn take_warnings(&mut self) -> Vec<LineWarning> {
        let (warnings, taken) = &mut self.to.warnings;
        let new = warnings.get(*taken..).unwrap_or_default().to_vec();
        *taken = warnings.len();
        new
    }

    /// Appends the complete lines of a write, and keeps the unfinished line after them. If a line is refused,
    /// the lines before it are in the log, and the next write has to begin with it.
    pub fn write(&mut self, bytes: &[u8], now: Timestamp) -> Written {
        if let Unfinished::TooLong(error) = &self.unfinished {
            return Written { bytes: 0, refused: Some(WriteError::of_line(bytes, error.clone())) };
        }
        let is_continued = self.has_unfinished();
        let (format, max_bytes) = (self.assembler.format(), self.assembler.max_bytes());
        let pending = self.assembler.begin(bytes);
        let (done, mut refused) = match pending.has_line() {
            true => self.to.append_lines(format, &pending, &mut self.reserved, now),
            false => (LineEnd::NONE, None),
        };
        let rest = pending.rest_after(done);
        if refused.is_none() && (1..=max_bytes).contains(&rest) {
            refused = self.to.reserve(format, rest, &mut self.reserved).err();
        }
        if refused.is_none() && rest > max_bytes {
            let line = pending.after(done);
            refused = Some(WriteError::of_line(line, LineError::TooLong { len: rest, most: max_bytes }));
        }
        let taken = if refused.is_some() { Ok(pending.commit_lines(done)) } else { pending.commit(done) };
        let taken = taken.unwrap_or_else(|error| {
            refused = Some(WriteError::of_line(bytes, error));
            0
        });
        match &refused {
            None => self.unfinished = Unfinished::Good,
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
        let format = self.assembler.format();
        let rest = self.assembler.rest();
        if self.unfinished != Unfinished::Good || rest.is_empty() {
            return Ok(());
        }
        if !input::is_blank(format, rest) {
            self.to.append_one(format, rest, &mut self.reserved, now)?;
        }
        self.drop_unfinished();
        Ok(())
    }

    /// Checks whether [`Self::end_record`] would refuse the unfinished record, as far as that is known without appending it.
    pub(crate) fn check_unfinished(&mut self) -> Result<(), WriteError> {
        let (format, rest) = (self.assembler.format(), self.assembler.rest());
        // Other formats are checked while they are written.
        if !matches!(format, LineFormat::Tsv | LineFormat::Jsonl) || input::is_blank(format, rest) {
            return Ok(());
        }
        let record = parse_with(format, rest, &mut self.to.schemas)
            .map_err(|error| WriteError::of_line(rest, error))?;
        let len: usize = [&record.key, &record.value].into_iter().flatten().map(|bytes| bytes.len()).sum();
        let limit = self.to.sink.max_batch_bytes();
        if len > BatchBuilder::longest_value(limit) {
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
        format: LineFormat,
        pending: &PendingWrite<'_>,
        reserved: &mut u64,
        now: Timestamp,
    ) -> (LineEnd, Option<WriteError>) {
        let sink = self.sink.clone();
        let mut appending = sink.begin(now);
        appending.use_reserved(std::mem::take(reserved));
        let (mut last_pushed, mut refused) = (LineEnd::NONE, None);
        let mut pushed = 0;
        for line in pending.lines() {
            match self.push(format, line.bytes, &mut appending, now) {
                Ok(records) => pushed += records,
                Err(error) => {
                    refused = Some(error);
                    break;
                }
            }
            last_pushed = line.end;
        }
        let (in_log, finished) = appending.finish();
        // A batch that can't be appended is dropped, also when a line is added. Then finishing succeeds without it.
        let done = if in_log == pushed { last_pushed } else { end_of_records(format, pending, in_log) };
        self.records += in_log;
        (done, finished.err().map(WriteError::from).or(refused))
    }

    /// Appends a single record.
    fn append_one(
        &mut self,
        format: LineFormat,
        line: &[u8],
        reserved: &mut u64,
        now: Timestamp,
    ) -> Result<(), WriteError> {
        let sink = self.sink.clone();
        let mut appending = sink.begin(now);
        self.push(format, line, &mut appending, now)?;
        appending.use_reserved(std::mem::take(reserved));
        let (in_log, finished) = appending.finish();
        self.records += in_log;
        Ok(finished?)
    }

    /// Reads a line, and adds its record to the batch. Returns the number of records, which is 0 for a blank line.
    fn push(
        &mut self,
        format: LineFormat,
        line: &[u8],
        to: &mut SinkAppending<'_>,
        now: Timestamp,
    ) -> Result<u64, WriteError> {
        let of_line = |error| WriteError::of_line(line, error);
        if !self.is_encoding_checked {
            input::check_first(format, line).map_err(of_line)?;
        }
        if input::is_blank(format, line) {
            return Ok(0);
        }
        let record = parse_with(format, line, &mut self.schemas).map_err(of_line)?;
        to.push(&record.as_new(&record.headers(), now))?;
        self.is_encoding_checked = true;
        self.check_for_mistakes(format, &record);
        Ok(1)
    }

    /// Adds warnings about probable mistakes in a record.
    fn check_for_mistakes(&mut self, format: LineFormat, record: &LineRecord<'_>) {
        let ends_with_return = record.value.as_ref().is_some_and(|value| value.ends_with(b"\r"));
        if format == LineFormat::Text && ends_with_return {
            self.warn(LineWarning::CarriageReturns);
        }
        if let Some(time) = record.timestamp.filter(|time| input::looks_like_seconds(*time)) {
            self.warn(LineWarning::Seconds(time));
        }
        if self.schemas.is_unchecked {
            self.warn(LineWarning::Unchecked);
        }
    }

    fn warn(&mut self, warning: LineWarning) {
        let (warnings, _) = &mut self.warnings;
        if !warnings.iter().any(|known| discriminant(known) == discriminant(&warning)) {
            warnings.push(warning);
        }
    }

    /// Reserves disk space for an unfinished record of this length, and checks that the log will accept it.
    fn reserve(&self, format: LineFormat, len: usize, reserved: &mut u64) -> Result<(), WriteError> {
        let has_key = matches!(format, LineFormat::Tsv | LineFormat::Jsonl);
        let wanted = (len + len / 64 + BATCH_OVERHEAD) as u64;
        self.sink.reserve(*reserved, wanted, has_key)?;
        *reserved = wanted;
        Ok(())
    }
}

impl WriteError {
    /// Adds the beginning of the line to the error, so that users can find it.
    fn of_line(line: &[u8], error: LineError) -> Self {
        /// The number of bytes that are shown.
        const SHOWN: usize = 40;
        Self::Line { line: line.get(..SHOWN).unwrap_or(line).to_vec(), error }
    }

    /// Whether an unfinished line with this error stays invalid, whatever is written after it.
    pub(crate) fn is_final(&self, format: LineFormat) -> bool {
        /// The length of `\377`.
        const LONGEST_ESCAPE: usize = 4;
        match self {
            Self::Line { error: LineError::ColumnCount { got, .. }, .. } => *got > 4,
            Self::Line { error: LineError::UnknownEscape { got, .. }, .. } => got.len() >= LONGEST_ESCAPE,
            Self::Line {
                error: LineError::Syntax { .. } | LineError::NotUtf8 { .. } | LineError::CutEscape { .. },
                ..
            } => false,
            // Two more columns would make another one the key.
            Self::Append(AppendError::NoKey) => format == LineFormat::Jsonl,
            Self::Line { .. } | Self::Append(AppendError::TooLarge { .. }) => true,
            Self::Append(_) => false,
        }
    }

    /// Returns the error if the record is too long.
    fn too_long(&self) -> Option<LineError> {
        match self {
            Self::Line { error: error @ LineError::TooLong { .. }, .. } => Some(error.clone()),
            Self::Append(AppendError::TooLarge { limit }) => {
                Some(LineError::TooLong { len: limit.saturating_add(1), most: *limit })
            }
            _ => None,
        }
    }
}

/// Returns the end of the first `count` records of a write, with the blank lines after them.
fn end_of_records(format: LineFormat, pending: &PendingWrite<'_>, count: u64) -> LineEnd {
    let mut records = 0;
    let lines = pending.lines().take_while(|line| {
        records += u64::from(!input::is_blank(format, line.bytes));
        count > 0 && records <= count
    });
    lines.last().map_or(LineEnd::NONE, |line| line.end)
}

/// Formats the beginning of a line as text in quotes.
fn shown(line: &[u8]) -> String {
    format!("\"{}\"", String::from_utf8_lossy(line).escape_debug())
}
