//! Reads the lines of one input as records, applies the user's additions, and notes probable mistakes.

use std::borrow::Cow;
use std::mem::discriminant;

use crate::decode::{Concern, Notation, Part, Provenance};
use crate::input::csv::{CsvOptions, Table};
use crate::input::error::{LineError, quote};
use crate::input::record::{LineRecord, Parsed};
use crate::input::saved_text::{self, LineWarning};
use crate::input::types::LineTypes;
use crate::input::{LineFormat, dead_letters, exports, jsonl, lookalikes, parse_with, values};
use crate::units::{PartitionId, Timestamp};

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
    /// Ends the key in [`LineFormat::Keyed`].
    pub(crate) key_separator: Vec<u8>,
    /// Whether a line that would get a warning is refused.
    pub(crate) is_strict: bool,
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
    /// For `key` and `value`: what the first object in that field stood for.
    objects: [Option<Notation>; 2],
    /// The warning that strict mode has refused. Each warning is given once, so a repeated line would pass without this.
    refused_warning: Option<String>,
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
            objects: [None; 2],
            refused_warning: None,
            warnings,
        }
    }

    /// Prepares for the next file. Warnings that were given are not repeated.
    pub(super) fn restart(&mut self) {
        self.table.restart();
        self.types.encoder.warnings.begin_file();
        self.has_record = false;
    }

    /// Reads the next line. `None` if it is no record.
    #[inline]
    pub(super) fn read<'a>(&mut self, line: &'a [u8]) -> Result<Option<LineRecord<'a>>, LineError> {
        if !self.has_record {
            saved_text::check_first(self.format, line)?;
        }
        let mut parsed = match self.format {
            LineFormat::Csv => match self.table.read(line)? {
                Some(record) => Parsed::of_texts(record, self.table.provenance()),
                None => return Ok(None),
            },
            _ if saved_text::is_blank(self.format, line) => return Ok(None),
            LineFormat::Keyed => values::with_key(line, &self.options.key_separator),
            LineFormat::Jsonl if !line.starts_with(b"{\"") && line.contains(&b'\n') => {
                self.read_object(&values::on_one_line(line)?)?.into_owned()
            }
            LineFormat::Jsonl => self.read_object(saved_text::bare(line))?,
            _ => parse_with(self.format, line, &self.types.encoder)?,
        };
        for (name, value) in &self.options.headers {
            parsed
                .record
                .headers
                .push((name.clone().into_bytes().into(), Some(value.clone().into_bytes().into())));
        }
        parsed.record.timestamp.take_if(|_| self.options.ignores_times);
        self.warn_of_ambiguity(line, &parsed);
        self.types.apply(&mut parsed)?;
        if self.options.key.is_some() {
            self.add_key(&mut parsed.record)?;
        }
        self.is_unchecked = parsed.is_unchecked;
        Ok(Some(parsed.into_record()))
    }

    /// Warns if a line may mean another record than the one that is stored.
    #[inline]
    fn warn_of_ambiguity(&mut self, line: &[u8], parsed: &Parsed<'_>) {
        let warnings = &self.types.encoder.warnings;
        if parsed.record.timestamp == Some(Timestamp::NONE) {
            warnings.add(Part::Value, Concern::Undated, || {
                "a record has no timestamp (-1 or null), so it gets the current time; `topicfs append --timestamp now` gives \
                 all records that time, and `topicfs copy` keeps a missing timestamp"
                    .to_owned()
            });
        }
        if self.format == LineFormat::Keyed
            && let Some(key) = parsed.record.key.as_deref().filter(|key| lookalikes::cuts_json(line, key))
        {
            warnings.add(Part::Key, Concern::CutKey, || {
                format!(
                    "the separator of -K is inside the JSON that a line begins with, so the key is only `{}`; \
                     use a separator that no key contains, such as -K '\\t'",
                    quote(key)
                )
            });
        }
        for part in Part::BOTH {
            if let Some(meaning) = part.choose(parsed.objects)
                && *part.choose_mut(&mut self.objects).get_or_insert(meaning) != meaning
            {
                warnings.add(part, Concern::MixedObjects, || {
                    format!(
                        "some objects in `{0}` are stored as JSON, but those like {{\"hex\":\"..\"}} or {{\"long\":1}} as the bytes \
                         that they encode; put JSON into `{0}_json`",
                        part.name()
                    )
                });
            }
        }
    }

    #[inline]
    fn read_object<'a>(&self, line: &'a [u8]) -> Result<Parsed<'a>, LineError> {
        jsonl::parse_with(line, &self.types.encoder)
            .or_else(|error| exports::parse(line, &self.types).unwrap_or(Err(error)))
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

    /// Fails if this record or an earlier one would get a warning. Call it before the record is sent.
    pub(super) fn check_strictly(
        &mut self,
        line: &[u8],
        record: &LineRecord<'_>,
        now: Timestamp,
    ) -> Result<(), LineError> {
        self.note_taken(line, record, now);
        let mut all = self
            .warnings
            .drain(..)
            .map(|warning| warning.to_string())
            .chain(self.types.encoder.warnings.take());
        self.refused_warning = self.refused_warning.take().or(all.next());
        self.refused_warning.clone().map_or(Ok(()), |warning| Err(LineError::Strict { warning }))
    }

    /// Notes that a record was taken, and adds warnings about probable mistakes in it.
    #[inline]
    pub(super) fn note_taken(&mut self, line: &[u8], record: &LineRecord<'_>, now: Timestamp) {
        let value = record.value.as_deref().unwrap_or_default();
        if self.format == LineFormat::Text && value.ends_with(b"\r") {
            self.warn(LineWarning::CarriageReturns);
        }
        let lookalike = match self.format {
            LineFormat::Text if !self.has_record || matches!(line, b"{" | b"{\r") => {
                lookalikes::of_text(line)
            }
            LineFormat::Json if !self.has_record => lookalikes::of_document(value),
            LineFormat::Keyed if record.key.is_none() => Some(LineWarning::NoSeparator),
            LineFormat::Keyed if !self.has_record && value.contains(&b'\r') => {
                Some(LineWarning::LoneCarriageReturn)
            }
            LineFormat::Tsv if matches!(record.value, Some(Cow::Owned(_))) => {
                lookalikes::of_escaped_row(line)
            }
            _ => None,
        };
        if let Some(warning) = lookalike {
            self.warn(warning);
        }
        if !self.has_record
            && matches!(self.format, LineFormat::Tsv | LineFormat::Keyed)
            && lookalikes::is_header_row(record.key.as_deref().unwrap_or_default(), value)
        {
            self.types.encoder.warnings.add(Part::Key, Concern::HeaderRow, || {
                "the first line looks like a header row, but it becomes a record; `tail -n +2` removes it, and --input csv \
                 reads columns by their names"
                    .to_owned()
            });
        }
        self.has_record = true;
        if let Some(time) = record.timestamp {
            if saved_text::looks_like_seconds(time) {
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
