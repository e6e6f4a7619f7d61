//! Dates, times and durations as text of ISO 8601, for the years 0 to 9999.
//!
//! This uses civil times only. `jiff::Timestamp` ends a day before 9999-12-31, which many tables use for "never".

use jiff::SignedDuration;
use jiff::civil::{Date, DateTime, Time, date};
use jiff::fmt::temporal::Pieces;

const EPOCH: Date = date(1970, 1, 1);
pub(super) const DAY_S: i64 = 86_400;

/// The unit of a time, as the number of digits after the point.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Digits {
    /// Only columns have this unit.
    Seconds = 0,
    Millis = 3,
    Micros = 6,
    Nanos = 9,
}

impl Digits {
    pub(super) const fn per_second(self) -> i64 {
        match self {
            Self::Seconds => 1,
            Self::Millis => 1_000,
            Self::Micros => 1_000_000,
            Self::Nanos => 1_000_000_000,
        }
    }

    /// Converts a duration to this unit. `None` if it would have to be rounded.
    fn count(self, duration: SignedDuration) -> Option<i64> {
        let (nanos, unit) = (duration.as_nanos(), i128::from(1_000_000_000 / self.per_second()));
        i64::try_from(nanos / unit).ok().filter(|_| nanos % unit == 0)
    }
}

pub(super) fn push_date(days: i64, out: &mut Vec<u8>) -> Option<()> {
    let day = day_of(days)?;
    out.push(b'"');
    push_day(day, out);
    out.push(b'"');
    Some(())
}

pub(super) fn push_time(count: i64, digits: Digits, out: &mut Vec<u8>) -> Option<()> {
    (0..DAY_S * digits.per_second()).contains(&count).then(|| {
        out.push(b'"');
        push_clock(count, digits, out);
        out.push(b'"');
    })
}

pub(super) fn push_timestamp(count: i64, digits: Digits, zone: &[u8], out: &mut Vec<u8>) -> Option<()> {
    let per_day = DAY_S * digits.per_second();
    let day = day_of(count.div_euclid(per_day))?;
    out.push(b'"');
    push_day(day, out);
    out.push(b'T');
    push_clock(count.rem_euclid(per_day), digits, out);
    out.extend_from_slice(zone);
    out.push(b'"');
    Some(())
}

/// Appends a time as Protobuf's JSON has it: with no, three, six or nine digits after the point.
pub(super) fn push_instant(seconds: i64, nanos: u32, out: &mut Vec<u8>) -> Option<()> {
    let day = day_of(seconds.div_euclid(DAY_S))?;
    out.push(b'"');
    push_day(day, out);
    out.push(b'T');
    push_clock(seconds.rem_euclid(DAY_S) * Digits::Nanos.per_second() + i64::from(nanos), Digits::Nanos, out);
    while out.ends_with(b"000") {
        out.truncate(out.len() - 3);
    }
    out.pop_if(|last| *last == b'.');
    out.extend_from_slice(b"Z\"");
    Some(())
}

fn day_of(days: i64) -> Option<Date> {
    let day = EPOCH.checked_add(SignedDuration::from_secs(days.checked_mul(DAY_S)?));
    day.ok().filter(|day| day.year() >= 0)
}

fn push_day(day: Date, out: &mut Vec<u8>) {
    let mut text = *b"0000-00-00";
    fill(&mut text[..4], day.year().into());
    fill(&mut text[5..7], day.month().into());
    fill(&mut text[8..], day.day().into());
    out.extend_from_slice(&text);
}

fn push_clock(count: i64, digits: Digits, out: &mut Vec<u8>) {
    let (seconds, mut text) = (count / digits.per_second(), *b"00:00:00.000000000");
    let text = &mut text[..9 + digits as usize];
    fill(&mut text[..2], seconds / 3600);
    fill(&mut text[3..5], seconds / 60 % 60);
    fill(&mut text[6..8], seconds % 60);
    fill(&mut text[9..], count % digits.per_second());
    out.extend_from_slice(text);
}

/// Writes a number with leading zeros.
#[inline]
fn fill(places: &mut [u8], number: i64) {
    let mut rest = number.unsigned_abs();
    for place in places.iter_mut().rev() {
        *place = b'0' + (rest % 10) as u8;
        rest /= 10;
    }
}

pub(super) fn parse_date(text: &str) -> Option<i64> {
    let pieces = Pieces::parse(text).ok().filter(|pieces| pieces.time().is_none())?;
    Some(pieces.date().duration_since(EPOCH).as_secs() / DAY_S)
}

pub(super) fn parse_time(text: &str, digits: Digits) -> Option<i64> {
    // The library would drop a date and an offset.
    let is_bare = text.bytes().all(|byte| byte.is_ascii_digit() || b":.".contains(&byte));
    digits.count(text.parse::<Time>().ok().filter(|_| is_bare)?.duration_since(Time::midnight()))
}

pub(super) fn parse_timestamp(text: &str, digits: Digits) -> Option<i64> {
    let pieces = Pieces::parse(text).ok()?;
    digits.count(
        since_epoch(&pieces)? - SignedDuration::from_secs(pieces.to_numeric_offset()?.seconds().into()),
    )
}

pub(super) fn parse_local_timestamp(text: &str, digits: Digits) -> Option<i64> {
    digits.count(since_epoch(&Pieces::parse(text).ok().filter(|pieces| pieces.offset().is_none())?)?)
}

fn since_epoch(pieces: &Pieces<'_>) -> Option<SignedDuration> {
    Some(pieces.date().to_datetime(pieces.time()?).duration_since(DateTime::from(EPOCH)))
}

/// A duration has months, days and milliseconds, each in four bytes.
pub(super) fn duration_text(bytes: &[u8]) -> Option<String> {
    let ([months, days, ms], []) = bytes.as_chunks() else { return None };
    let [months, days, ms] = [*months, *days, *ms].map(u32::from_le_bytes);
    Some(format!("P{months}M{days}DT{}.{:03}S", ms / 1000, ms % 1000))
}

pub(super) fn parse_duration(text: &str) -> Option<Vec<u8>> {
    let (months, rest) = text.strip_prefix('P')?.strip_suffix('S')?.split_once('M')?;
    let (days, seconds) = rest.split_once("DT")?;
    let ms = Digits::Millis.count(format!("PT{seconds}S").parse().ok()?)?;
    let numbers = [months.parse().ok()?, days.parse().ok()?, u32::try_from(ms).ok()?];
    Some(numbers.map(u32::to_le_bytes).concat())
}
