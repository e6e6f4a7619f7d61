//! The grammar of names below a partition.
//!
//! | name | is |
//! |---|---|
//! | `12`, `00000000000000000012` | the value of record 12, its exact bytes |
//! | `12.key`, `12.txt`, `12.jsonl`, `12.tsv`, `12.json`, `12.log`, `12.dump` | its key; rendered; pretty with all of its batch; its batch, as bytes and as text |
//! | `last-1`, `-1` | the last record |
//! | `12~7`, `12+7` | the seventh record before, after offset 12: records that exist |
//! | `group-NAME` | the offset that a group has committed. The look-up replaces it by that number |
//! | `100..200`, `100..`, `..200`, `100..+50` | a directory of the records of a range; the end is exclusive |
//! | `100..200.jsonl`, `100...txt`, `last-10...tsv`, `..200.log` | the range as one file |
//!
//! The last `.ext` is the format if there is a format with that name, either built in or configured. Names of formats
//! begin with a letter and offsets have only digits, so the end of a range is never taken for a format. The ends of a
//! range may also be `last-N`, `-N`, `A~N` or `A+N`.

use std::borrow::Cow;
use std::fmt;

use crate::input::LineFormat;
use crate::opened::groups::GROUP_PREFIX;
use crate::units::Offset;
use crate::view::formats::format::{Format, Formats};
use crate::view::scope::Isolation;

/// The largest number of records that the directory of a range lists. A longer range lists shorter ranges.
pub(crate) const MAX_NAMES: i64 = 10_000;

/// The file that explains the names of its directory.
pub(crate) const README: &str = "README.txt";

/// The suffix that shows a partition as a `read_committed` consumer sees it.
const COMMITTED: &str = "@committed";
/// The suffix that also shows the records of aborted and open transactions.
const UNCOMMITTED: &str = "@uncommitted";
/// The suffix that shows keys and values decoded.
const DECODED: &str = "@decoded";
/// The suffix that shows every valid record, and fails at no fault.
const SALVAGED: &str = "@salvaged";

/// The name of a partition or of `all`, with its suffixes. They may come in any order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct ViewName<'a> {
    pub(crate) label: &'a str,
    pub(crate) isolation: Option<Isolation>,
    pub(crate) is_decoded: bool,
    pub(crate) is_salvaged: bool,
}

impl<'a> ViewName<'a> {
    pub(crate) fn parse(name: &'a str) -> Self {
        let mut view = Self { label: name, ..Self::default() };
        while let Some(start) = view.label.rfind('@') {
            let (label, suffix) = view.label.split_at(start);
            match suffix {
                COMMITTED if view.isolation.is_none() => view.isolation = Some(Isolation::ReadCommitted),
                UNCOMMITTED if view.isolation.is_none() => view.isolation = Some(Isolation::ReadUncommitted),
                DECODED if !view.is_decoded => view.is_decoded = true,
                SALVAGED if !view.is_salvaged => view.is_salvaged = true,
                _ => break,
            }
            view.label = label;
        }
        view
    }

    /// Returns the name under which a topic or a partition shows its valid records.
    pub(crate) fn salvaged(label: &'a str) -> Self {
        Self { label, is_salvaged: true, ..Self::default() }
    }

    /// Returns a label with each set of suffixes, in their usual order.
    pub(crate) fn with_all_suffixes(label: &str) -> Vec<String> {
        let mut names = Vec::from(["", COMMITTED, UNCOMMITTED].map(|suffix| format!("{label}{suffix}")));
        for suffix in [DECODED, SALVAGED] {
            names.extend(Vec::from_iter(names.iter().map(|name| format!("{name}{suffix}"))));
        }
        names
    }
}

impl fmt::Display for ViewName<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let suffixes = [
            (self.isolation == Some(Isolation::ReadCommitted), COMMITTED),
            (self.isolation == Some(Isolation::ReadUncommitted), UNCOMMITTED),
            (self.is_decoded, DECODED),
            (self.is_salvaged, SALVAGED),
        ];
        f.write_str(self.label)?;
        suffixes.iter().filter(|(is_set, _)| *is_set).try_for_each(|(_, suffix)| f.write_str(suffix))
    }
}

/// How the file of a single record shows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RecordForm {
    /// No extension: the value's exact bytes.
    Value,
    /// `.key`: the key's exact bytes.
    Key,
    /// `.json`: everything about the record and its batch.
    Json,
    /// A format that files of several records have, too.
    Rendered(Format),
}

impl RecordForm {
    /// Returns the form for an extension.
    pub fn of_extension(extension: &str, formats: &Formats) -> Option<Self> {
        match extension {
            "key" => Some(Self::Key),
            "json" => Some(Self::Json),
            _ => formats.of_extension(extension).map(Self::Rendered),
        }
    }

    /// The format whose schemas the file needs.
    pub(in crate::fs) const fn format(self) -> Option<Format> {
        match self {
            Self::Rendered(format) => Some(format),
            Self::Json => Some(Format::Jsonl),
            Self::Value | Self::Key => None,
        }
    }
}

/// An offset as it is written in a name. Relative ones become absolute when the name is looked up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OffsetExpr {
    /// The offset itself.
    At(Offset),
    /// The N-th record from the end, 1 being the last.
    FromEnd(u64),
    /// The N-th record before an offset.
    Before(Offset, u64),
    /// The N-th record after an offset.
    After(Offset, u64),
}

impl OffsetExpr {
    /// Parses `12345`, `last-7`, `12345~7` or `12345+7`.
    pub fn parse(text: &str) -> Option<Self> {
        let offset = |text| i64::try_from(digits(text)?).ok().map(Offset);
        let count = |text| digits(text).filter(|count| *count > 0);
        if let Some(text) = text.strip_prefix("last-").or_else(|| text.strip_prefix('-')) {
            return count(text).map(Self::FromEnd);
        }
        if let Some((from, steps)) = text.split_once('~') {
            return Some(Self::Before(offset(from)?, count(steps)?));
        }
        match text.split_once('+') {
            Some((from, steps)) => Some(Self::After(offset(from)?, count(steps)?)),
            None => offset(text).map(Self::At),
        }
    }
}

/// The first or the last records of a partition or topic: `head-10.jsonl`, `tail-10`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HeadOrTail {
    /// Whether these are the last records.
    pub is_tail: bool,
    /// The number of records, at least 1.
    pub count: u64,
    /// The format of the file.
    pub format: Format,
}

impl HeadOrTail {
    /// Returns `None` for any other name.
    pub fn parse(name: &str, formats: &Formats) -> Option<Self> {
        let (stem, format) = match name.split_once('.') {
            Some((stem, extension)) => (stem, formats.of_extension(extension)?),
            None => (name, Format::Text),
        };
        let (is_tail, count) = match stem.strip_prefix("tail-") {
            Some(count) => (true, count),
            None => (false, stem.strip_prefix("head-")?),
        };
        Some(Self { is_tail, count: digits(count).filter(|count| *count > 0)?, format })
    }
}

/// The end of a range.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RangeEnd {
    /// Before this offset.
    Before(OffsetExpr),
    /// After this many records.
    Count(u64),
    /// At the current end of the log.
    Open,
}

/// A name in `by-offset/`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ByOffset {
    /// A single record.
    Record(OffsetExpr, RecordForm),
    /// A directory (no format), or a file with the records of a range.
    Range {
        /// The first record; `None` for the start of the log.
        from: Option<OffsetExpr>,
        /// Where the range ends.
        to: RangeEnd,
        /// The format of the file.
        format: Option<Format>,
    },
}

impl ByOffset {
    /// Returns `None` if `name` has no meaning in `by-offset/`.
    pub fn parse(name: &str, formats: &Formats) -> Option<Self> {
        let (stem, extension) = match name.rsplit_once('.') {
            Some((stem, extension)) if RecordForm::of_extension(extension, formats).is_some() => {
                (stem, Some(extension))
            }
            _ => (name, None),
        };
        let Some((from, to)) = stem.split_once("..") else {
            let form = match extension {
                Some(extension) => RecordForm::of_extension(extension, formats)?,
                None => RecordForm::Value,
            };
            return Some(Self::Record(OffsetExpr::parse(stem)?, form));
        };
        let format = match extension {
            Some(extension) => Some(formats.of_extension(extension)?),
            None => None,
        };
        let from = if from.is_empty() { None } else { Some(OffsetExpr::parse(from)?) };
        let to = match (to, to.strip_prefix('+')) {
            ("", _) => RangeEnd::Open,
            (_, Some(count)) => RangeEnd::Count(digits(count)?),
            (place, None) => RangeEnd::Before(OffsetExpr::parse(place)?),
        };
        if from.is_none() && to == RangeEnd::Open {
            return None;
        }
        Some(Self::Range { from, to, format })
    }
}

/// Replaces each `group-NAME` in a name of offsets by the number that `offset_of` returns for the escaped NAME.
pub(crate) fn with_groups_replaced<'a, E>(
    name: &'a str,
    mut offset_of: impl FnMut(&str) -> Result<i64, E>,
) -> Result<Cow<'a, str>, E> {
    if !name.contains(GROUP_PREFIX) {
        return Ok(Cow::Borrowed(name));
    }
    let mut replace = |end: &str| {
        let Some(rest) = end.strip_prefix(GROUP_PREFIX) else { return Ok(end.to_owned()) };
        // `%~` belongs to a shortened name.
        let is_operator = |(at, sign): &(usize, &str)| *sign != "~" || !rest[..*at].ends_with('%');
        let (group, tail) = rest
            .split_at(rest.match_indices(['+', '~', '.']).find(is_operator).map_or(rest.len(), |(at, _)| at));
        Ok(format!("{}{tail}", offset_of(group)?))
    };
    Ok(Cow::Owned(match name.split_once("..") {
        Some((from, to)) => format!("{}..{}", replace(from)?, replace(to)?),
        None => replace(name)?,
    }))
}

/// Parses a decimal number without a sign. Leading zeros are allowed.
fn digits(text: &str) -> Option<u64> {
    let plain = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    if plain { text.parse().ok() } else { None }
}

/// Appends a byte to a name that is made from data. Bytes other than printable ASCII, `%` and `/` become two hex
/// digits.
pub fn push_escaped(byte: u8, name: &mut String) {
    match byte {
        b'%' | b'/' => push_hex(byte, name),
        b' '..=b'~' => name.push(char::from(byte)),
        _ => push_hex(byte, name),
    }
}

/// Appends `%` and two hex digits.
pub fn push_hex(byte: u8, name: &mut String) {
    name.push_str(&format!("%{byte:02X}"));
}

/// Returns an offset with 20 digits, so that names sort by offset.
pub fn padded(offset: Offset) -> String {
    format!("{:020}", offset.0)
}

/// Returns the format of a name such as `log` or `log.jsonl`, where `log` is the `stem`.
pub fn format_of(name: &str, stem: &str, formats: &Formats) -> Option<Format> {
    match name.strip_prefix(stem)? {
        "" => Some(Format::Text),
        rest => formats.of_extension(rest.strip_prefix('.')?),
    }
}

/// Returns the name of a file in a listing. Files in the text format have no extension.
pub fn listed_name(stem: &str, format: Format, formats: &Formats) -> String {
    match format {
        Format::Text => stem.to_owned(),
        _ => format!("{stem}.{}", formats.extension(format)),
    }
}

pub(crate) fn name_of_part((first, last): (Offset, Offset)) -> String {
    format!("{}..{}", padded(first), padded(last))
}

/// Divides a long range into at most 10,000 parts with round offsets.
pub(crate) fn parts(start: Offset, end: Offset) -> impl Iterator<Item = (Offset, Offset)> {
    let length = end.0.saturating_sub(start.0);
    let mut width = MAX_NAMES;
    while length / width >= MAX_NAMES {
        width = width.saturating_mul(10);
    }
    let mut from = start.0;
    std::iter::from_fn(move || {
        let first = Some(from).filter(|first| *first < end.0)?;
        from = (first / width).saturating_add(1).saturating_mul(width).min(end.0);
        Some((Offset(first), Offset(from)))
    })
}

pub(crate) fn append_name(format: LineFormat) -> String {
    format.extension().map_or_else(|| "append".to_owned(), |extension| format!("append.{extension}"))
}

/// Returns the format of the append file `name`.
pub(crate) fn append_format(name: &str) -> Option<LineFormat> {
    LineFormat::ALL.into_iter().find(|format| append_name(*format) == name)
}

/// Returns the value that a table of names has for `name`.
pub(crate) fn find_name<T>(table: impl IntoIterator<Item = (&'static str, T)>, name: &str) -> Option<T> {
    table.into_iter().find(|(known, _)| *known == name).map(|(_, value)| value)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view::formats::template::Template;

    /// The built-in formats and a configured one.
    fn formats() -> Formats {
        let mut formats = Formats::default();
        formats.add("row", Template::parse("%o,%s\\n").unwrap()).unwrap();
        formats
    }

    fn at(offset: i64) -> OffsetExpr {
        OffsetExpr::At(Offset(offset))
    }

    fn range(from: Option<OffsetExpr>, to: RangeEnd, format: Option<Format>) -> ByOffset {
        ByOffset::Range { from, to, format }
    }

    #[test]
    fn the_table_at_the_top() {
        use RangeEnd::{Before, Count, Open};
        let formats = formats();
        let row = formats.of_extension("row").unwrap();
        let cases = [
            ("12", ByOffset::Record(at(12), RecordForm::Value)),
            ("00000000000000000012", ByOffset::Record(at(12), RecordForm::Value)),
            ("12.key", ByOffset::Record(at(12), RecordForm::Key)),
            ("12.json", ByOffset::Record(at(12), RecordForm::Json)),
            ("12.txt", ByOffset::Record(at(12), RecordForm::Rendered(Format::Text))),
            ("12.dump", ByOffset::Record(at(12), RecordForm::Rendered(Format::Dump))),
            ("12.log", ByOffset::Record(at(12), RecordForm::Rendered(Format::Log))),
            ("last-1", ByOffset::Record(OffsetExpr::FromEnd(1), RecordForm::Value)),
            ("-7.jsonl", ByOffset::Record(OffsetExpr::FromEnd(7), RecordForm::Rendered(Format::Jsonl))),
            ("100..200", range(Some(at(100)), Before(at(200)), None)),
            ("100..200.jsonl", range(Some(at(100)), Before(at(200)), Some(Format::Jsonl))),
            ("100...jsonl", range(Some(at(100)), Open, Some(Format::Jsonl))),
            ("..200.txt", range(None, Before(at(200)), Some(Format::Text))),
            ("last-10...txt", range(Some(OffsetExpr::FromEnd(10)), Open, Some(Format::Text))),
            ("-10..", range(Some(OffsetExpr::FromEnd(10)), Open, None)),
            ("100..+50.log", range(Some(at(100)), Count(50), Some(Format::Log))),
            (
                "last-9..last-3.tsv",
                range(Some(OffsetExpr::FromEnd(9)), Before(OffsetExpr::FromEnd(3)), Some(Format::Tsv)),
            ),
            ("12.row", ByOffset::Record(at(12), RecordForm::Rendered(row))),
            ("1..9.row", range(Some(at(1)), Before(at(9)), Some(row))),
            ("last-9...row", range(Some(OffsetExpr::FromEnd(9)), Open, Some(row))),
            ("..-3", range(None, Before(OffsetExpr::FromEnd(3)), None)),
            ("12345~7", ByOffset::Record(OffsetExpr::Before(Offset(12345), 7), RecordForm::Value)),
            ("12345+7.json", ByOffset::Record(OffsetExpr::After(Offset(12345), 7), RecordForm::Json)),
            (
                "12345~3..+7.jsonl",
                range(Some(OffsetExpr::Before(Offset(12345), 3)), Count(7), Some(Format::Jsonl)),
            ),
            (
                "5~1..9+2",
                range(Some(OffsetExpr::Before(Offset(5), 1)), Before(OffsetExpr::After(Offset(9), 2)), None),
            ),
            ("5+1...txt", range(Some(OffsetExpr::After(Offset(5), 1)), Open, Some(Format::Text))),
        ];
        for (name, meaning) in cases {
            assert_eq!(ByOffset::parse(name, &formats), Some(meaning), "{name}");
        }
    }

    #[test]
    fn invalid_names_are_refused() {
        for name in [
            "",
            ".",
            "..",
            "...",
            "....",
            "-",
            "last-",
            "last-0",
            "-0",
            "+5",
            "1.",
            ".1",
            "1.2",
            "x",
            "1.xml",
            "1..2.json",
            "1.ROW",
            "1..2.row2",
            "1..2.key",
            "0x1",
            "1e3",
            " 1",
            "1 ",
            "9223372036854775808",
            "99999999999999999999",
            "1..+",
            "1..+-2",
            "--1",
            "1..2..3",
            "..",
            "...txt",
            "1.TXT",
            "12~",
            "~7",
            "12~0",
            "12+0",
            "12~7~1",
            "12+7~1",
            "12~-1",
            "last-1~2",
            "last-1+2",
            "12++7",
            "１",
        ] {
            assert_eq!(ByOffset::parse(name, &formats()), None, "{name}");
        }
    }

    #[test]
    fn heads_and_tails_have_a_number_and_a_format() {
        let formats = formats();
        for (name, is_tail, count, format) in [
            ("tail-10.jsonl", true, 10, Format::Jsonl),
            ("head-1", false, 1, Format::Text),
            ("tail-007.txt", true, 7, Format::Text),
            ("head-5.log", false, 5, Format::Log),
        ] {
            assert_eq!(
                HeadOrTail::parse(name, &formats),
                Some(HeadOrTail { is_tail, count, format }),
                "{name}"
            );
        }
        for name in [
            "tail",
            "tail-",
            "tail-0",
            "head-x",
            "tail--1",
            "tail-1.xml",
            "tail-1.",
            "head-+1",
            "Tail-1",
            "tail-1.json",
        ] {
            assert_eq!(HeadOrTail::parse(name, &formats), None, "{name}");
        }
    }

    #[test]
    fn listed_names_are_found_again() {
        let formats = formats();
        for format in formats.iter() {
            assert_eq!(format_of(&listed_name("log", format, &formats), "log", &formats), Some(format));
        }
        assert_eq!(format_of("log.txt", "log", &formats), Some(Format::Text));
        for name in ["logs", "log.", "lo", "log.ROW", "log.row.row"] {
            assert_eq!(format_of(name, "log", &formats), None, "{name}");
        }
    }
}
