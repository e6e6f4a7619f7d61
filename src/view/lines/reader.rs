//! Reads the lines of one input as records, applies the user's additions, and notes probable mistakes.

use std::borrow::Cow;
use std::mem::discriminant;

use crate::units::{PartitionId, Timestamp};
use crate::view::lines::csv::{CsvOptions, Table};
use crate::view::lines::error::LineError;
use crate::view::lines::input::{self, LineWarning};
use crate::view::lines::jsonl::{self, LineSchemas};
use crate::view::lines::record::LineRecord;
use crate::view::lines::{LineFormat, parse_with};

/// The settings of an input, besides its format.
#[derive(Debug, Clone, Default)]
pub(crate) struct LineOptions {
    pub(crate) csv: CsvOptions,
    /// The age at which the topic deletes records, in milliseconds.
    pub(crate) retention_ms: Option<u64>,
    /// The key of all records.
    pub(crate) key: Option<Vec<u8>>,
    /// Follow the record's own headers.
    pub(crate) headers: Vec<(String, String)>,
    /// Whether records get the time of appending, whatever their lines say.
    pub(crate) ignores_times: bool,
}

/// The state that lasts from line to line.
#[derive(Debug)]
pub(super) struct LineReader {
    pub(super) format: LineFormat,
    pub(super) options: LineOptions,
    pub(super) schemas: LineSchemas,
    pub(super) table: Table,
    /// Whether all records go into one partition.
    is_for_partition: bool,
    /// Whether a record was taken. The encoding is checked until then.
    has_record: bool,
    /// The partition that the first line names.
    origin: Option<PartitionId>,
    /// At most one of each kind.
    pub(super) warnings: Vec<LineWarning>,
}

impl LineReader {
    pub(super) fn new(format: LineFormat, is_for_partition: bool) -> Self {
        let (options, schemas, table, warnings) = Default::default();
        Self { format, options, schemas, table, is_for_partition, has_record: false, origin: None, warnings }
    }

    /// Reads the next line. `None` if it is no record.
    #[inline]
    pub(super) fn read<'a>(&mut self, line: &'a [u8]) -> Result<Option<LineRecord<'a>>, LineError> {
        if !self.has_record {
            input::check_first(self.format, line)?;
        }
        let mut record = match self.format {
            LineFormat::Csv => self.table.read(line)?,
            _ if input::is_blank(self.format, line) => None,
            _ => Some(parse_with(self.format, line, &mut self.schemas)?),
        };
        record.as_mut().map_or(Ok(()), |record| self.add_to(record))?;
        Ok(record)
    }

    #[inline]
    fn add_to(&self, record: &mut LineRecord<'_>) -> Result<(), LineError> {
        let LineOptions { key, headers, ignores_times, .. } = &self.options;
        if let Some(key) = key
            && *record.key.get_or_insert_with(|| Cow::Owned(key.clone())) != key.as_slice()
        {
            return Err(LineError::OtherKey);
        }
        for (name, value) in headers {
            record.headers.push((name.clone().into_bytes().into(), Some(value.clone().into_bytes().into())));
        }
        record.timestamp.take_if(|_| *ignores_times);
        Ok(())
    }

    /// Notes that a record was taken, and adds warnings about probable mistakes in it.
    #[inline]
    pub(super) fn note_taken(&mut self, record: &LineRecord<'_>, now: Timestamp) {
        if self.format == LineFormat::Text {
            let value = record.value.as_deref().unwrap_or_default();
            if value.ends_with(b"\r") {
                self.warn(LineWarning::CarriageReturns);
            }
            if !self.has_record
                && jsonl::parse(value).is_ok_and(|line| line.key.is_some() || line.value.is_some())
            {
                self.warn(LineWarning::LooksLikeJsonl);
            }
        }
        self.has_record = true;
        if let Some(time) = record.timestamp {
            if input::looks_like_seconds(time) {
                self.warn(LineWarning::Seconds(time));
            }
            if let Some(retention_ms) =
                self.options.retention_ms.filter(|ms| time.0 < now.0.saturating_sub_unsigned(*ms))
            {
                self.warn(LineWarning::Expired { retention_ms });
            }
        }
        if let Some(partition) = record.partition.filter(|_| self.is_for_partition)
            && *self.origin.get_or_insert(partition) != partition
        {
            self.warn(LineWarning::SeveralPartitions);
        }
        if self.schemas.is_unchecked {
            self.warn(LineWarning::Unchecked);
        }
    }

    fn warn(&mut self, warning: LineWarning) {
        if !self.warnings.iter().any(|known| discriminant(known) == discriminant(&warning)) {
            self.warnings.push(warning);
        }
    }
}
