//! Renders records with templates that users define under `formats:` in the configuration. They are format
//! strings of kcat (`kcat -C -f`).
//!
//! | field | meaning |
//! |---|---|
//! | `%t` `%p` `%o` | topic, partition, offset |
//! | `%k` `%s` | the bytes of the key, of the value; nothing for null |
//! | `%K` `%S` | the length of the key, of the value; -1 for null |
//! | `%R` | the length of the value as four bytes, big-endian; -1 for null |
//! | `%T` | the timestamp in milliseconds; -1 if the record has none |
//! | `%h` | the headers: `name=value,name=value`; null is `NULL` |
//! | `%%` | a percent sign |
//! | `%{T:iso}` | the timestamp as ISO 8601 in the topic's timezone; like `%T` if it is missing or outside the range of the calendar. kcat doesn't have this field |
//!
//! | escape | meaning |
//! |---|---|
//! | `\n` `\t` `\r` | newline, tab, carriage return |
//! | `\x41` | a byte in hexadecimal. All hexadecimal digits that follow belong to it. The first one must be from 0 to 9, so write `\x0ff` |
//! | `\65` `\012` `\0x41` | a byte in decimal, octal or hexadecimal, with the same prefixes as in C |
//! | `\` and any other character | that character. A backslash before a field or at the end stands for itself |
//!
//! The output is the same as that of kcat 1.7, with three exceptions:
//!
//! - kcat ends a text between fields at a NUL byte.
//! - kcat ends the value of a header at a NUL byte.
//! - Messages of magic 0 have no timestamp. kcat prints 0 for it.
//!
//! Escapes that kcat reads in an unexpected way are errors here. For example, kcat takes `\xff` for the text
//! `ff`, and `\300` for another byte.

/// The largest length of a template in bytes. Its text is repeated for each record, even for very short ones.
pub const MAX_LEN: usize = 1024;
/// The largest number of fields in a template.
pub const MAX_FIELDS: usize = 32;
/// The largest number of the fields `%k`, `%s` and `%h` in a template. Their length depends on the record, so
/// this limits how much larger than the record its output can get.
pub const MAX_PAYLOADS: usize = 8;

/// The list of fields for error messages.
const FIELDS: &str = "%t %p %o %k %s %K %S %R %T %h %% and %{T:iso}";

/// A parsed format string.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Template {
    text: String,
    pub(super) tokens: Vec<Token>,
}

/// A text or a field of a template.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Token {
    Literal(Vec<u8>),
    Topic,
    Partition,
    Offset,
    Key,
    Value,
    KeyLen,
    ValueLen,
    ValueLenBinary,
    Timestamp,
    Iso,
    Headers,
}

/// The reason why a format string is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TemplateError {
    /// The template is empty.
    #[error("the format string is empty")]
    Empty,
    /// The template is longer than [`MAX_LEN`].
    #[error("the format string has {len} bytes; the limit is {MAX_LEN}")]
    TooLong {
        /// The length in bytes.
        len: usize,
    },
    /// The template has more than [`MAX_FIELDS`] fields.
    #[error("the format string has more than {MAX_FIELDS} fields")]
    TooManyFields,
    /// The template has more than [`MAX_PAYLOADS`] of the fields `%k`, `%s` and `%h`.
    #[error("the format string has more than {MAX_PAYLOADS} of %k, %s and %h")]
    TooManyPayloads,
    /// The template ends in the middle of a field.
    #[error("the format string ends with a lone `%`; write `%%` for a percent sign")]
    CutField,
    /// There is no field with this name.
    #[error("`%{0}` is not a field; the fields are {FIELDS}")]
    UnknownField(String),
    /// `\x` isn't followed by a digit from 0 to 9.
    #[error(
        "`\\x` must be followed by a digit from 0 to 9, as in `\\x0ff`; otherwise kcat would not read it as a byte"
    )]
    NoDigit,
    /// The number in an escape is larger than 255.
    #[error("`\\{0}` is too large for a byte; the escape includes all the digits that follow it")]
    NoByte(String),
}

impl Template {
    /// Parses a format string.
    ///
    /// # Errors
    /// If the format string is empty or too long, has too many fields, or has an invalid field or escape.
    pub fn parse(text: &str) -> Result<Self, TemplateError> {
        if text.is_empty() {
            return Err(TemplateError::Empty);
        }
        if text.len() > MAX_LEN {
            return Err(TemplateError::TooLong { len: text.len() });
        }
        let mut tokens = Vec::new();
        let mut rest = text;
        while let Some((before, after)) = rest.split_once('%') {
            push_literal(before, &mut tokens)?;
            let (token, after) = field(after)?;
            tokens.push(token);
            rest = after;
        }
        push_literal(rest, &mut tokens)?;
        let fields = tokens.iter().filter(|token| !matches!(token, Token::Literal(_))).count();
        if fields > MAX_FIELDS {
            return Err(TemplateError::TooManyFields);
        }
        let payloads =
            tokens.iter().filter(|token| matches!(token, Token::Key | Token::Value | Token::Headers));
        if payloads.count() > MAX_PAYLOADS {
            return Err(TemplateError::TooManyPayloads);
        }
        Ok(Self { text: text.to_owned(), tokens })
    }

    /// The format string as it was written.
    pub fn text(&self) -> &str {
        &self.text
    }
}

/// Parses a field. `text` begins after the `%`. Returns the field and the text after it.
fn field(text: &str) -> Result<(Token, &str), TemplateError> {
    let mut chars = text.chars();
    let token = match chars.next().ok_or(TemplateError::CutField)? {
        't' => Token::Topic,
        'p' => Token::Partition,
        'o' => Token::Offset,
        'k' => Token::Key,
        's' => Token::Value,
        'K' => Token::KeyLen,
        'S' => Token::ValueLen,
        'R' => Token::ValueLenBinary,
        'T' => Token::Timestamp,
        'h' => Token::Headers,
        '%' => Token::Literal(b"%".to_vec()),
        '{' => {
            let (name, after) = chars.as_str().split_once('}').ok_or(TemplateError::CutField)?;
            return match name {
                "T:iso" => Ok((Token::Iso, after)),
                _ => Err(TemplateError::UnknownField(format!("{{{}}}", name.escape_debug()))),
            };
        }
        other => return Err(TemplateError::UnknownField(other.escape_debug().to_string())),
    };
    Ok((token, chars.as_str()))
}

/// Adds the text between two fields, with its escapes replaced. Adds nothing if it is empty.
fn push_literal(text: &str, tokens: &mut Vec<Token>) -> Result<(), TemplateError> {
    let mut out = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    while let Some((byte, after)) = rest.split_first() {
        rest = match (byte, after) {
            (b'\\', [escaped, behind @ ..]) => unescape(*escaped, after, behind, &mut out)?,
            _ => {
                out.push(*byte);
                after
            }
        };
    }
    if !out.is_empty() {
        tokens.push(Token::Literal(out));
    }
    Ok(())
}

/// Appends the byte that an escape stands for. Returns the text after the escape. `first` is the character
/// after the backslash, `text` begins with it, and `behind` is the text after it.
fn unescape<'a>(
    first: u8,
    text: &'a [u8],
    behind: &'a [u8],
    out: &mut Vec<u8>,
) -> Result<&'a [u8], TemplateError> {
    let (digits, base) = match first {
        b'x' if behind.first().is_some_and(u8::is_ascii_digit) => (behind, Base::Sixteen),
        b'x' => return Err(TemplateError::NoDigit),
        b'0'..=b'9' => (text, Base::AsWritten),
        _ => {
            out.push(match first {
                b'n' => b'\n',
                b't' => b'\t',
                b'r' => b'\r',
                other => other,
            });
            return Ok(behind);
        }
    };
    let (byte, len) = number(digits, base);
    let written = text.len() - digits.len() + len;
    let written = || String::from_utf8_lossy(text.get(..written).unwrap_or_default()).into_owned();
    out.push(byte.ok_or_else(|| TemplateError::NoByte(written()))?);
    Ok(digits.get(len..).unwrap_or_default())
}

/// The base of a number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Base {
    /// Hexadecimal.
    Sixteen,
    /// Hexadecimal after `0x`, octal after `0`, else decimal.
    AsWritten,
}

/// Reads a number like `strtoul` in C. Returns its value, or `None` if it is larger than 255, and the length
/// of the number in `text`.
fn number(text: &[u8], base: Base) -> (Option<u8>, usize) {
    let has_prefix = matches!(text, [b'0', b'x' | b'X', digit, ..] if digit.is_ascii_hexdigit());
    let radix = match base {
        _ if has_prefix => 16,
        Base::Sixteen => 16,
        Base::AsWritten if text.first() == Some(&b'0') => 8,
        Base::AsWritten => 10,
    };
    let prefix = if has_prefix { 2 } else { 0 };
    let mut value: Option<u8> = Some(0);
    let mut len = prefix;
    for byte in text.iter().skip(prefix) {
        let Some(digit) = char::from(*byte).to_digit(radix).and_then(|digit| u8::try_from(digit).ok()) else {
            break;
        };
        let shifted = value.map(|value| u32::from(value) * radix + u32::from(digit));
        value = shifted.and_then(|value| u8::try_from(value).ok());
        len += 1;
    }
    (value, len)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::record::Headers;
    use crate::format::record::Record;
    use crate::units::{Offset, Timestamp, TopicPartition};
    use crate::view::formats::renderer::Renderer;
    use crate::view::formats::renderer::Rendering;

    fn record<'a>(key: Option<&'a [u8]>, value: Option<&'a [u8]>, timestamp: i64) -> Record<'a> {
        let (offset, timestamp) = (Offset(12), Timestamp(timestamp));
        Record { offset, timestamp, key, value, headers: Headers::default() }
    }

    fn rendered_in(zone: &str, text: &str, record: &Record<'_>) -> Vec<u8> {
        let name = TopicPartition { topic: "tea".into(), partition: 3 };
        let timezone = jiff::tz::TimeZoneDatabase::bundled().get(zone).unwrap();
        let renderer = Renderer::new(&name, Rendering { timezone, ..Rendering::default() });
        let template = Template::parse(text).unwrap();
        let mut out = Vec::new();
        template.render(&renderer, record, &mut out);
        assert_eq!(template.len(&renderer, record), out.len() as u64, "{text}");
        out
    }

    fn rendered(text: &str, record: &Record<'_>) -> String {
        String::from_utf8(rendered_in("UTC", text, record)).unwrap()
    }

    #[test]
    fn fields_of_full_empty_and_null_records() {
        let full = record(Some(b"k"), Some(b"value"), 1_700_000_000_123);
        let (empty, null) = (record(Some(b""), Some(b""), 0), record(None, None, -1));
        for (text, of_full, of_empty, of_null) in [
            ("%t", "tea", "tea", "tea"),
            ("%p", "3", "3", "3"),
            ("%o", "12", "12", "12"),
            ("%k|", "k|", "|", "|"),
            ("%s|", "value|", "|", "|"),
            ("%K", "1", "0", "-1"),
            ("%S", "5", "0", "-1"),
            ("%T", "1700000000123", "0", "-1"),
            ("%h|", "|", "|", "|"),
            ("%%", "%", "%", "%"),
            ("%{T:iso}", "2023-11-14T22:13:20.123Z", "1970-01-01T00:00:00.000Z", "-1"),
            ("%%s%s%%", "%svalue%", "%s%", "%s%"),
        ] {
            assert_eq!(rendered(text, &full), of_full, "{text}");
            assert_eq!(rendered(text, &empty), of_empty, "{text}");
            assert_eq!(rendered(text, &null), of_null, "{text}");
        }
        let binary = |record| rendered_in("UTC", "%R", &record);
        assert_eq!((binary(full), binary(empty)), (vec![0, 0, 0, 5], vec![0; 4]));
        assert_eq!(binary(null), [0xff; 4]);
    }

    #[test]
    fn times_use_the_timezone_or_are_numbers() {
        let iso =
            |zone, ms| String::from_utf8(rendered_in(zone, "%{T:iso}", &record(None, None, ms))).unwrap();
        assert_eq!(iso("Europe/Berlin", 1_700_000_000_123), "2023-11-14T23:13:20.123+01:00");
        assert_eq!(iso("Europe/Berlin", 1_690_000_000_000), "2023-07-22T06:26:40.000+02:00");
        assert_eq!(iso("Asia/Kathmandu", 0), "1970-01-01T05:30:00.000+05:30");
        assert_eq!(iso("UTC", -1000), "1969-12-31T23:59:59.000Z");
        for ms in [i64::MIN, -1, i64::MAX] {
            assert_eq!(iso("Europe/Berlin", ms), ms.to_string());
        }
    }

    #[test]
    fn escapes_are_the_same_as_in_kcat() {
        for (text, expected) in [
            (r"a\nb\tc\rd", "a\nb\tc\rd"),
            (r"\\n", "\\n"),
            (r"\q\'\ä", "q'ä"),
            (r"\x41", "A"),
            (r"\x0041", "A"),
            (r"\x4", "\x04"),
            (r"\x41,\x42", "A,B"),
            (r"\x0x41", "A"),
            (r"\65\066\0x43", "A6C"),
            (r"\033[m", "\x1b[m"),
            (r"\10", "\n"),
            (r"\0", "\0"),
            (r"a\x00-b", "a\0-b"),
            (r"\x00b", "\x0b"),
            (r"\08", "\u{0}8"),
            (r"a\", "a\\"),
            (r"\%s", "\\v"),
            (r"\%%", "\\%"),
            (r"\x4%%1", "\x04%1"),
            ("\n", "\n"),
        ] {
            assert_eq!(rendered(text, &record(None, Some(b"v"), 0)), expected, "{text}");
        }
        assert_eq!(rendered_in("UTC", r"\x0ff\255", &record(None, None, 0)), [0xff, 0xff]);
    }

    #[test]
    fn escapes_that_kcat_misreads_are_errors() {
        use TemplateError::{CutField, Empty, NoByte, NoDigit, UnknownField};
        let field = |name: &str| UnknownField(name.to_owned());
        for (text, expected) in [
            ("", Empty),
            ("%", CutField),
            ("%s%", CutField),
            ("%%%", CutField),
            ("%x", field("x")),
            ("% s", field(" ")),
            ("%ä", field("ä")),
            ("%-5s", field("-")),
            ("%\n", field("\\n")),
            ("%{\r}", field("{\\r}")),
            ("%{T:iso", CutField),
            ("%{T}", field("{T}")),
            ("%{T:iso8601}", field("{T:iso8601}")),
            (r"\x", NoDigit),
            (r"\x%s", NoDigit),
            (r"\xff", NoDigit),
            (r"\xg", NoDigit),
            (r"\x100", NoByte("x100".into())),
            (r"\x41bc", NoByte("x41bc".into())),
            (r"\300", NoByte("300".into())),
            (r"\0777", NoByte("0777".into())),
            (r"\99999999999999999999999", NoByte("99999999999999999999999".into())),
        ] {
            assert_eq!(Template::parse(text), Err(expected), "{text}");
        }
    }

    #[test]
    fn templates_have_limits() {
        assert_eq!(
            Template::parse(&"x".repeat(MAX_LEN + 1)),
            Err(TemplateError::TooLong { len: MAX_LEN + 1 })
        );
        assert_eq!(Template::parse(&"%o".repeat(MAX_FIELDS + 1)), Err(TemplateError::TooManyFields));
        assert_eq!(Template::parse(&"%s".repeat(MAX_PAYLOADS + 1)), Err(TemplateError::TooManyPayloads));
        assert!(Template::parse(&"x".repeat(MAX_LEN)).is_ok());
        assert!(Template::parse(&"%s%h%k%s%o%p%t".repeat(2)).is_ok());
    }
}
