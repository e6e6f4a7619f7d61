//! Reads the lines of one input as records, applies the user's additions, and notes probable mistakes.

use std::borrow::Cow;
use std::mem::discriminant;

use crate::decode::{Notation, Part, Provenance};
use crate::units::{PartitionId, Timestamp};
use crate::view::lines::csv::{CsvOptions, Table};
use crate::view::lines::error::LineError;
use crate::view::lines::input::{self, LineWarning};
use crate::view::lines::record::{LineRecord, Parsed};
use crate::view::lines::types::LineTypes;
use crate::view::lines::{LineFormat, dead_letters, jsonl, parse_with};

/// The settings of an input, besides its format.
#[derive(Debug, Clone, Default)]
pub(crate) struct LineOptions {
    pub(crate) topic: String,
    pub(crate) csv: CsvOptions,
    /// Whether an option or a file in the folder of schemas may name a schema for the topic.
    pub(crate) may_have_rules: bool,
    /// The age at which the topic deletes records, in milliseconds.
    pub(crate) retention_ms: Option<u64>,
    /// The key of all records, as text.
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
    pub(super) types: LineTypes,
    /// A record with just the key of the options, once it is encoded.
    key: Option<LineRecord<'static>>,
    /// Whether the JSON of the last line could not be compared with its bytes.
    is_unchecked: bool,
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
        let (options, table, warnings) = Default::default();
        Self {
            format,
            options,
            types: LineTypes::new(format),
            key: None,
            is_unchecked: false,
            table,
            is_for_partition,
            has_record: false,
            origin: None,
            warnings,
        }
    }

    /// Reads the next line. `None` if it is no record.
    #[inline]
    pub(super) fn read<'a>(&mut self, line: &'a [u8]) -> Result<Option<LineRecord<'a>>, LineError> {
        if !self.has_record {
            input::check_first(self.format, line)?;
        }
        let mut parsed = match self.format {
            LineFormat::Csv => match self.table.read(line)? {
                Some(record) => Parsed::of_texts(record, self.table.provenance()),
                None => return Ok(None),
            },
            _ if input::is_blank(self.format, line) => return Ok(None),
            _ => parse_with(self.format, line, &self.types.encoder)?,
        };
        for (name, value) in &self.options.headers {
            parsed
                .record
                .headers
                .push((name.clone().into_bytes().into(), Some(value.clone().into_bytes().into())));
        }
        self.types.apply(&mut parsed)?;
        if self.options.key.is_some() {
            self.add_key(&mut parsed.record)?;
        }
        parsed.record.timestamp.take_if(|_| self.options.ignores_times);
        self.is_unchecked = parsed.is_unchecked;
        Ok(Some(parsed.record))
    }

    fn add_key(&mut self, record: &mut LineRecord<'_>) -> Result<(), LineError> {
        let given = match &mut self.key {
            Some(given) => given,
            none => {
                let mut given =
                    LineRecord { key: self.options.key.clone().map(Cow::Owned), ..LineRecord::default() };
                self.types.apply_to(Part::Key, Notation::Text, Provenance::New, &mut given)?;
                none.insert(given)
            }
        };
        if record.key.is_none() {
            record.key.clone_from(&given.key);
            record.headers.extend_from_slice(&given.headers);
        }
        if record.key == given.key { Ok(()) } else { Err(LineError::OtherKey) }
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
        if self.is_unchecked {
            self.warn(LineWarning::Unchecked);
        }
        if !record.headers.is_empty() {
            dead_letters::check(record, &self.options.topic, &self.types.encoder.warnings);
        }
    }

    fn warn(&mut self, warning: LineWarning) {
        if !self.warnings.iter().any(|known| discriminant(known) == discriminant(&warning)) {
            self.warnings.push(warning);
        }
    }
}
