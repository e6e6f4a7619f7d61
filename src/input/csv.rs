//! Reads the rows of `append.csv`: a `.csv` of a mount, or a table as a spreadsheet saves it.
//!
//! The header names the columns, in any order and letter case. It needs `key` and `value`, and decides whether commas,
//! semicolons or tabs separate the cells. Empty rows are ignored, and so is a title above the header. An empty cell is null,
//! and `""` is an empty text.

use std::borrow::Cow;

use csv_core::{ReadFieldResult, Reader, ReaderBuilder};
use jiff::civil::DateTime;
use jiff::tz::TimeZone;

use crate::decode::Provenance;
use crate::input::error::{LineError, quote};
use crate::input::record::LineRecord;
use crate::input::saved_text::bare;
use crate::units::Timestamp;
use crate::view::formats::csv::{Guard, is_formula};
use crate::view::formats::encoding::{Encoding, Encodings};

const SEPARATORS: [u8; 3] = *b",;\t";
const COLUMNS: [&str; 6] = ["topic", "partition", "offset", "timestamp", "key", "value"];
/// The header of a mount's `.csv`.
const OWN_HEADER: &[u8] = b"partition,offset,timestamp,key,value";
/// The most rows with text above the header.
const MAX_TITLE_ROWS: usize = 10;

/// The options with which a topic's `.csv` is written.
#[derive(Debug, Clone)]
pub(crate) struct CsvOptions {
    pub(crate) timezone: TimeZone,
    pub(crate) encodings: Encodings,
    pub(crate) guard: Guard,
}

/// The state of a table after its rows so far.
#[derive(Debug, Clone, Default)]
pub(super) struct Table {
    pub(super) options: CsvOptions,
    /// Whether a null value deletes its key.
    pub(super) is_compacted: bool,
    header: Option<Box<Header>>,
    title_rows: usize,
    /// For each separator, whether it divides a row above the header into several texts.
    has_data_above: [bool; SEPARATORS.len()],
}

#[derive(Debug, Clone)]
struct Header {
    line: Vec<u8>,
    splitter: Splitter,
    /// For each cell its index in [`COLUMNS`]; `None` if it has no name.
    columns: Vec<Option<usize>>,
    /// Whether the table has the columns of a mount's `.csv`.
    is_export: bool,
    /// Whether its bytes are still those of the mount, as far as the header shows.
    is_untouched: bool,
}

/// Splits rows at one separator.
#[derive(Debug)]
struct Splitter {
    separator: u8,
    reader: Reader,
}

/// `None` is an empty cell without quotes.
type Cell<'a> = Option<Cow<'a, [u8]>>;

impl Default for CsvOptions {
    fn default() -> Self {
        Self { timezone: TimeZone::UTC, encodings: Encodings::default(), guard: Guard::default() }
    }
}

/// Reads a row of a mount's `.csv`.
pub(super) fn parse(line: &[u8]) -> Result<LineRecord<'_>, LineError> {
    let mut table = Table::default();
    table.read(OWN_HEADER)?;
    table.read(line)?.ok_or_else(|| refused("the row is not a record"))
}

impl Table {
    /// Reads the next row. `None` if it is no record.
    pub(super) fn read<'a>(&mut self, line: &'a [u8]) -> Result<Option<LineRecord<'a>>, LineError> {
        let row = bare(line);
        let Some(header) = &mut self.header else { return self.read_above(line).map(|()| None) };
        if row == header.line {
            let ambiguous =
                || refused("the row repeats the header; if it is a record, put its key in quotes");
            return if header.is_export { Ok(None) } else { Err(ambiguous()) };
        }
        if row.iter().all(|byte| [header.splitter.separator, b' '].contains(byte)) {
            return Ok(None);
        }
        if !header.is_untouched
            && let Err(error) = std::str::from_utf8(row)
        {
            let at = error.valid_up_to() + 1;
            return Err(refused(format!(
                "byte {at} is not UTF-8; save the table as \"CSV UTF-8\", or convert it with iconv"
            )));
        }
        let mut cells = header.splitter.cells(row)?;
        if header.line.starts_with(b"\"") && header.drop_quoted_blanks(&mut cells) {
            return Ok(None);
        }
        let is_spaced = |row: &[u8]| row.windows(2).any(|pair| pair == [header.splitter.separator, b' ']);
        if is_spaced(&header.line) && cells.iter().skip(1).flatten().any(|text| text.starts_with(b" ")) {
            return Err(refused(
                "a space follows the separator, here and in the header; remove it, or it would become part of the text",
            ));
        }
        let (named, is_export) = (header.by_name(cells)?, header.is_export);
        let is_guarded = is_export && header.is_guarded(row, self.options.guard);
        self.record(named, is_export, is_guarded).map(Some)
    }

    pub(super) fn provenance(&self) -> Provenance {
        if self.header.as_ref().is_some_and(|header| header.is_export) {
            Provenance::Export
        } else {
            Provenance::New
        }
    }

    /// Forgets the header, since the next file has its own.
    pub(super) fn restart(&mut self) {
        *self = Self { options: self.options.clone(), is_compacted: self.is_compacted, ..Self::default() };
    }

    /// Checks that the input may end here.
    pub(super) fn check_end(&self) -> Result<(), LineError> {
        if self.header.is_none() && self.title_rows > 0 { Err(no_header()) } else { Ok(()) }
    }

    /// Reads a row before the header is known.
    fn read_above(&mut self, line: &[u8]) -> Result<(), LineError> {
        let row = bare(line);
        if row.iter().all(|byte| SEPARATORS.contains(byte) || *byte == b' ') {
            return Ok(());
        }
        if memchr::memchr(b'\r', row).is_some_and(|at| row.get(at + 1) != Some(&b'\n')) {
            return Err(refused(
                "rows end with a carriage return alone; convert the input with `tr '\\r' '\\n'`",
            ));
        }
        let mut has_data = self.has_data_above;
        for (separator, has_data) in SEPARATORS.into_iter().zip(&mut has_data) {
            let mut splitter = Splitter::new(separator);
            let cells = splitter.cells(row).unwrap_or_default();
            let names: Vec<_> =
                cells.iter().map(|cell| cell.as_deref().unwrap_or_default().trim_ascii()).collect();
            let has = |column: &str| names.iter().any(|name| name.eq_ignore_ascii_case(column.as_bytes()));
            if has("key") && has("value") {
                if *has_data {
                    return Err(refused(
                        "a row above this header has several cells, so it may be a record; remove it",
                    ));
                }
                let (columns, is_export) =
                    (columns(&names)?, has("partition") && has("offset") && has("timestamp"));
                let is_untouched = line == OWN_HEADER;
                self.header =
                    Some(Box::new(Header { line: row.to_vec(), splitter, columns, is_export, is_untouched }));
                return Ok(());
            }
            *has_data |= names.iter().filter(|name| !name.is_empty()).count() > 1;
        }
        if self.title_rows == MAX_TITLE_ROWS {
            return Err(no_header());
        }
        (self.title_rows, self.has_data_above) = (self.title_rows + 1, has_data);
        Ok(())
    }

    fn record<'a>(
        &self,
        cells: [Cell<'a>; COLUMNS.len()],
        is_export: bool,
        is_guarded: bool,
    ) -> Result<LineRecord<'a>, LineError> {
        let [topic, partition, offset, timestamp, key, value] = cells;
        if value.is_none() && self.is_compacted && !is_export {
            return Err(refused(
                "the value is empty, and a null value would delete the key from this compacted topic; write \"\" for an empty text, \
                 or \\N in append.tsv for a tombstone",
            ));
        }
        let Encodings { key: of_key, value: of_value, .. } = self.options.encodings;
        let text = |encoding, cell: Cell<'a>| {
            cell.map(|text| if is_guarded { unguarded(encoding, text) } else { text })
        };
        let timestamp = timestamp.map(|text| self.time(&text)).transpose()?.flatten();
        Ok(LineRecord {
            timestamp: timestamp.or(offset.filter(|_| is_export).map(|_| Timestamp::NONE)),
            key: text(of_key, key),
            value: text(of_value, value),
            headers: Vec::new(),
            topic,
            partition: partition.and_then(|text| std::str::from_utf8(&text).ok()?.trim().parse().ok()),
        })
    }

    fn time(&self, cell: &[u8]) -> Result<Option<Timestamp>, LineError> {
        let text = std::str::from_utf8(cell).unwrap_or("?").trim();
        let wrong = |cause: &str| refused(format!("timestamp: `{}` {cause}", quote(cell)));
        if text.is_empty() || text.parse::<i64>().is_ok() {
            return Ok(text.parse().ok().map(Timestamp));
        }
        if let Ok(time) = text.parse::<jiff::Timestamp>() {
            return Ok(Some(Timestamp(time.as_millisecond())));
        }
        let local = text.parse::<DateTime>().map_err(|_| {
            wrong("is neither a time like 2026-11-28 23:37:24.158 nor milliseconds since 1970")
        })?;
        let time = self.options.timezone.to_ambiguous_timestamp(local).unambiguous();
        let time = time.map_err(|_| {
            wrong("occurs twice or never in this time zone; add its UTC offset, such as +01:00")
        })?;
        Ok(Some(Timestamp(time.as_millisecond())))
    }
}

/// Removes the apostrophe that a [`Guard`] has added.
fn unguarded(encoding: Encoding, mut text: Cow<'_, [u8]>) -> Cow<'_, [u8]> {
    if text.strip_prefix(b"'").is_some_and(|rest| encoding.is_plain() || is_formula(rest)) {
        text.to_mut().remove(0);
    }
    text
}

impl Header {
    /// Whether the formulas in a row of an export have got an apostrophe. The quotes around its partition say so, unless another program
    /// has saved the table.
    fn is_guarded(&self, row: &[u8], guard: Guard) -> bool {
        match guard {
            _ if self.is_untouched && row.starts_with(b"\"") => true,
            Guard::Harmful => !self.is_untouched,
            Guard::All => true,
            Guard::Off => false,
        }
    }

    /// For a program that quotes all cells, `""` is an empty cell. Only a value stays an empty text, so that it deletes nothing.
    /// Returns whether the whole row is empty.
    fn drop_quoted_blanks(&self, cells: &mut [Cell<'_>]) -> bool {
        for (cell, column) in cells.iter_mut().zip(&self.columns) {
            cell.take_if(|text| {
                text.is_empty() && column.and_then(|index| COLUMNS.get(index)) != Some(&"value")
            });
        }
        cells.iter().flatten().all(|text| text.is_empty())
    }

    /// Orders the cells of a row like [`COLUMNS`].
    fn by_name<'a>(&self, cells: Vec<Cell<'a>>) -> Result<[Cell<'a>; COLUMNS.len()], LineError> {
        let (got, needed) =
            (cells.len(), self.columns.iter().rposition(Option::is_some).map_or(0, |last| last + 1));
        let separator = char::from(self.splitter.separator).escape_debug();
        if got < needed {
            return Err(refused(format!(
                "the header has {needed} cells, and this row has {got}; `{separator}` separates them"
            )));
        }
        let mut named = [const { None }; COLUMNS.len()];
        for (index, cell) in cells.into_iter().enumerate() {
            match self.columns.get(index).copied().flatten().and_then(|column| named.get_mut(column)) {
                Some(place) => *place = cell,
                None if cell.is_none_or(|text| text.is_empty()) => {}
                None => {
                    let count = index + 1;
                    return Err(refused(format!(
                        "cell {count} has no name in the header; a text with `{separator}` needs quotes"
                    )));
                }
            }
        }
        Ok(named)
    }
}

fn columns(names: &[&[u8]]) -> Result<Vec<Option<usize>>, LineError> {
    let mut columns = Vec::new();
    for name in names {
        let column = COLUMNS.iter().position(|column| name.eq_ignore_ascii_case(column.as_bytes()));
        match column {
            None if name.eq_ignore_ascii_case(b"headers") => {
                return Err(refused(
                    "CSV input can't have record headers; remove that column, or export the records as JSON and use append.jsonl",
                ));
            }
            None if !name.is_empty() => {
                return Err(refused(format!(
                    "unknown column `{}`; expected {}",
                    quote(name),
                    COLUMNS.join(", ")
                )));
            }
            Some(_) if columns.contains(&column) => {
                return Err(refused(format!("the column `{}` occurs twice", quote(name))));
            }
            _ => columns.push(column),
        }
    }
    Ok(columns)
}

/// A clone of the library's reader doesn't know its separator.
impl Clone for Splitter {
    fn clone(&self) -> Self {
        Self::new(self.separator)
    }
}

impl Splitter {
    fn new(separator: u8) -> Self {
        Self { separator, reader: ReaderBuilder::new().delimiter(separator).build() }
    }

    /// Splits a row. The library accepts any input, so each cell is compared with the text that it was read from.
    fn cells<'a>(&mut self, mut row: &'a [u8]) -> Result<Vec<Cell<'a>>, LineError> {
        let Self { separator, reader } = self;
        let (mut cells, mut buffer) = (Vec::new(), vec![0; row.len() + 1]);
        reader.reset();
        loop {
            let (result, read, len) = reader.read_field(row, &mut buffer);
            let (raw, rest) = row.split_at(read);
            let text = buffer.get(..len).unwrap_or_default();
            let is_last = !matches!(result, ReadFieldResult::Field { record_end: false });
            let raw = if is_last { raw } else { raw.strip_suffix(&[*separator]).unwrap_or(raw) };
            let quotes = memchr::memchr_iter(b'"', text).count();
            cells.push(match raw {
            [] => None,
            [b'"', .., b'"'] if raw.len() == len + quotes + 2 => Some(Cow::Owned(text.to_vec())),
            [first, ..] if *first != b'"' && raw == text && quotes.is_multiple_of(2) => Some(Cow::Borrowed(raw)),
            _ => {
                let count = cells.len() + 1;
                return Err(refused(format!(
                    "cell {count}: a quote or a line break is out of place; put the cell in quotes, and double each quote in it"
                )));
            }
        });
            if is_last {
                return Ok(cells);
            }
            row = rest;
        }
    }
}

fn no_header() -> LineError {
    refused("the table has no header with the columns `key` and `value`")
}

fn refused(cause: impl Into<String>) -> LineError {
    LineError::Table { cause: cause.into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns `key=value` for each record, with `-` for null, or the first error.
    fn read(text: &str) -> Result<Vec<String>, String> {
        let mut table = Table::default();
        let shown =
            |cell: Cell<'_>| cell.map_or("-".to_owned(), |text| String::from_utf8_lossy(&text).into_owned());
        let rows = text.split('|').filter_map(|row| table.read(row.as_bytes()).transpose());
        let records: Result<Vec<_>, _> =
            rows.map(|row| row.map(|row| format!("{}={}", shown(row.key), shown(row.value)))).collect();
        records.and_then(|records| table.check_end().map(|()| records)).map_err(|error| error.to_string())
    }

    #[test]
    fn tables_of_spreadsheets_are_read() {
        for text in [
            "key,value|a,\"x;\"\"y\"\"\"|,b|c,\"\"",
            "\u{feff}Value;KEY\r|\"x;\"\"y\"\"\";a\r|;\r|b;\r|\"\";c\r",
            "Orders, December;;|;;|; key ;value|;a;\"x;\"\"y\"\"\"||;;b|;c;\"\"",
            "\"key\",\"value\"|\"a\",\"x;\"\"y\"\"\"|\"\",\"\"|\"\",\"b\"|\"c\",\"\"",
            "sep=\t|\"key\"\t\"value\"\t|a\tx;\"y\"|\tb\t|c\t\"\"",
        ] {
            assert_eq!(read(text).unwrap(), ["a=x;\"y\"", "-=b", "c="], "{text}");
        }
    }

    #[test]
    fn ambiguous_tables_are_refused_with_the_cause() {
        for (text, cause) in [
            ("a,b|c,d", "no header"),
            ("a,b|key,value|c,d", "may be a record"),
            ("key,value,colour", "unknown column `colour`"),
            ("key,value,Key", "`Key` occurs twice"),
            ("key,value|a,b,c", "cell 3 has no name"),
            ("key,value|a;b", "this row has 1"),
            ("key,value|a,\"b\"c", "cell 2: a quote"),
            ("key,value|a,\"b", "cell 2: a quote"),
            ("key,value|a,5\" disk\nb,3\" disk", "cell 2: a quote"),
            ("key, value|a, b", "a space follows"),
            ("key,value\ra,\"b\nc\"\r", "carriage return alone"),
            ("key,value|key,value", "repeats the header"),
            ("key,value\ra,b\r", "carriage return alone"),
            ("timestamp,key,value|28.11.2026 23:37,a,b", "neither a time like"),
        ] {
            assert!(read(text).is_err_and(|error| error.contains(cause)), "{text}: {:?}", read(text));
        }
    }

    #[test]
    fn a_time_that_exists_twice_is_refused() {
        let options =
            CsvOptions { timezone: TimeZone::get("Europe/Berlin").unwrap(), ..CsvOptions::default() };
        let table = Table { options, ..Table::default() };
        assert_eq!(table.time(b"2023-11-14 23:13:20.123"), Ok(Some(Timestamp(1_700_000_000_123))));
        assert!(table.time(b"2026-10-25 02:30:00.000").unwrap_err().to_string().contains("twice"));
        assert_eq!(table.time(b"2026-10-25 02:30:00+01:00"), table.time(b"2026-10-25T01:30:00Z"));
    }
}
