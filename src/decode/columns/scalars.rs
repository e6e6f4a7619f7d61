//! Turns the text of a number, a time or bytes into the form that Arrow stores.

use std::ops::Range;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::decode::columns::types::ColumnType;
use crate::decode::decimal::Decimal;
use crate::decode::logical::Logical;
use crate::decode::time::{self, Digits};

/// Smaller numbers such as 0 and -1 often stand for no time at all.
const LEAST_JUDGED_NUMBER: u64 = 1_000_000;
/// Today's time in too large a unit lies within weeks of 1970. In too small a unit, it lies beyond the year 9999.
const LIKELY_SECONDS: Range<u64> = 10_000_000..253_402_300_800;

/// Says whether a column has all digits of a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fit {
    Exact,
    Rounded,
}

impl ColumnType {
    /// Appends the bytes of a value, whose text has no quotes. `None` if it is not of this type.
    #[inline]
    pub(crate) fn push_scalar(&self, text: &str, out: &mut Vec<u8>) -> Option<Fit> {
        match *self {
            Self::Text | Self::Json => out.extend_from_slice(text.as_bytes()),
            Self::Binary => STANDARD.decode_vec(text, out).ok()?,
            Self::Int8 => out.extend(i8::try_from(integer(text)?).ok()?.to_le_bytes()),
            Self::Int16 => out.extend(i16::try_from(integer(text)?).ok()?.to_le_bytes()),
            Self::Int32 => out.extend(i32::try_from(integer(text)?).ok()?.to_le_bytes()),
            Self::Int64 => out.extend(integer(text)?.to_le_bytes()),
            Self::Uint8 => out.push(u8::try_from(integer(text)?).ok()?),
            Self::Uint16 => out.extend(u16::try_from(integer(text)?).ok()?.to_le_bytes()),
            Self::Uint32 => out.extend(u32::try_from(integer(text)?).ok()?.to_le_bytes()),
            Self::Uint64 => {
                out.extend(text.parse().ok().or_else(|| u64::try_from(integer(text)?).ok())?.to_le_bytes());
            }
            Self::Float32 => {
                let number: f32 = text.parse().ok()?;
                out.extend(number.to_le_bytes());
                return fit_of_float(number.into(), text);
            }
            Self::Float64 => {
                let number: f64 = text.parse().ok()?;
                out.extend(number.to_le_bytes());
                return fit_of_float(number, text);
            }
            Self::Decimal { precision, scale } => {
                if let Some(unscaled) =
                    usual_decimal(text, precision, scale).filter(|_| self.width() == Some(size_of::<i128>()))
                {
                    out.extend(unscaled.to_le_bytes());
                    return Some(Fit::Exact);
                }
                let logical = Logical::Decimal { precision: precision.into(), scale: scale.into() };
                out.extend(logical.parse_bytes(text, self.width())?.iter().rev());
            }
            Self::Date => {
                let days = time::parse_date(text).or_else(|| text.parse().ok())?;
                out.extend(i32::try_from(days).ok()?.to_le_bytes());
            }
            Self::Time(digits) => return self.push_time(text, digits, time_of_day, out),
            Self::Timestamp(digits) => return self.push_time(text, digits, timestamp, out),
            Self::LocalTimestamp(digits) => return self.push_time(text, digits, local_timestamp, out),
            Self::Duration(digits) => return self.push_time(text, digits, duration, out),
            Self::Null | Self::Boolean | Self::List(_) | Self::Map(..) | Self::Struct(_) | Self::Union(_) => {
                return None;
            }
        }
        Some(Fit::Exact)
    }

    /// Returns the end of a message that names a type for a time which this one has refused.
    pub(crate) fn advice_for(&self, text: &str) -> &'static str {
        let fits = |other: Self| other.push_scalar(text, &mut Vec::new()).is_some();
        match *self {
            Self::LocalTimestamp(_) | Self::Date
                if fits(Self::Timestamp(Digits::Micros)) && text.contains(':') =>
            {
                r#"; it has a zone, so it needs the type timestamp, which is pa.timestamp("us", "UTC") in Python"#
            }
            Self::Timestamp(_) | Self::Date
                if fits(Self::LocalTimestamp(Digits::Micros)) && text.contains(':') =>
            {
                r#"; it has no zone, so it needs the type local_timestamp, which is pa.timestamp("us") in Python and timestamp_ntz in Spark"#
            }
            Self::Timestamp(_) | Self::LocalTimestamp(_) if fits(Self::Date) => {
                "; it needs the type date, which is pa.date32() in Python"
            }
            _ => "",
        }
    }

    /// Whether a bare number gives a likely date in the unit of this type. `None` if the value doesn't tell.
    pub(crate) fn is_likely_time(&self, text: &str) -> Option<bool> {
        let number = || Some(text.parse::<i64>().ok()?.unsigned_abs()).filter(|n| *n >= LEAST_JUDGED_NUMBER);
        let seconds = match self {
            Self::Date => number()?.saturating_mul(time::DAY_S.unsigned_abs()),
            Self::Timestamp(digits) | Self::LocalTimestamp(digits) => {
                number()? / digits.per_second().unsigned_abs()
            }
            _ => return None,
        };
        Some(LIKELY_SECONDS.contains(&seconds))
    }

    /// Drops the digits behind the point that the unit has no room for.
    fn push_time(
        &self,
        text: &str,
        digits: Digits,
        parse: fn(&str, Digits) -> Option<i64>,
        out: &mut Vec<u8>,
    ) -> Option<Fit> {
        let rounded = || {
            let (whole, rest) = text.split_once('.')?;
            let zone = rest.trim_start_matches(|digit: char| digit.is_ascii_digit());
            let kept = rest.strip_suffix(zone)?.get(..digits as usize)?;
            let point = if kept.is_empty() { "" } else { "." };
            Some((parse(&format!("{whole}{point}{kept}{zone}"), digits)?, Fit::Rounded))
        };
        let (count, fit) = parse(text, digits).map(|count| (count, Fit::Exact)).or_else(rounded)?;
        out.extend_from_slice(&count.to_le_bytes()[..self.width()?]);
        Some(fit)
    }
}

/// Plain JSON may write an integer as `12.0` or `1e3`.
#[inline]
fn integer(text: &str) -> Option<i64> {
    text.parse().ok().or_else(|| Decimal::parse(text)?.with_scale(0)?.to_integer())
}

/// Reads a decimal that has the scale of its column. Any other takes a big integer, which is far slower.
fn usual_decimal(text: &str, precision: u8, scale: u8) -> Option<i128> {
    let unsigned = text.strip_prefix('-').unwrap_or(text);
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    if whole.is_empty()
        || fraction.len() != usize::from(scale)
        || whole.len() + fraction.len() > usize::from(precision)
    {
        return None;
    }
    let add_digit =
        |number: i128, digit: char| number.checked_mul(10)?.checked_add(digit.to_digit(10)?.into());
    let magnitude = whole.chars().chain(fraction.chars()).try_fold(0, add_digit)?;
    Some(if unsigned.len() < text.len() { -magnitude } else { magnitude })
}

fn fit_of_float(number: f64, text: &str) -> Option<Fit> {
    if !number.is_finite() {
        return ["NaN", "Infinity", "-Infinity"].contains(&text).then_some(Fit::Exact);
    }
    let is_rounded = text.parse::<i128>().is_ok_and(|integer| integer != number as i128);
    Some(if is_rounded { Fit::Rounded } else { Fit::Exact })
}

/// In each kind of time, a bare number has the unit of the column.
fn timestamp(text: &str, digits: Digits) -> Option<i64> {
    text.parse().ok().or_else(|| time::parse_timestamp(text, digits))
}

fn local_timestamp(text: &str, digits: Digits) -> Option<i64> {
    text.parse().ok().or_else(|| time::parse_local_timestamp(text, digits))
}

fn time_of_day(text: &str, digits: Digits) -> Option<i64> {
    let count = text.parse().ok().or_else(|| time::parse_time(text, digits))?;
    (0..time::DAY_S * digits.per_second()).contains(&count).then_some(count)
}

/// Protobuf writes `1.5s`.
fn duration(text: &str, digits: Digits) -> Option<i64> {
    let seconds = || Decimal::parse(&format!("{}e{}", text.strip_suffix('s')?, digits as u8));
    text.parse().ok().or_else(|| seconds()?.with_scale(0)?.to_integer())
}
