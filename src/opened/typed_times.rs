//! Turns the times that people paste into a command into the names of [`time_names`](super::time_names).
//!
//! | from | example |
//! |---|---|
//! | `--pretty`, `.csv`, `ls -l` | `2026-11-28 10:05:07.123 CET` |
//! | SQL, Python, Java's logs | `2026-11-28 10:05:07.123456+01`, `2026-11-28 10:05:07,123`, `1795391861.25` |
//! | `date` | `Sat Nov 28 10:05:07 UTC 2026`, `Sat, 28 Nov 2026 10:05:07 +0100`, `@1795391861`, `2 hours ago` |
//!
//! A part of a millisecond is rounded up, since a record of that millisecond lies before the time.

use jiff::civil::DateTime;
use jiff::tz::{Offset, TimeZone};
use jiff::{SignedDuration, Span};

use crate::opened::time_names::{Clock, instant};
use crate::units::Timestamp;

/// The forms of `date` in English locales, without their timezones.
const WORDY_FORMATS: [&str; 5] = [
    "%a %b %d %H:%M:%S %Y",
    "%a %b %d %I:%M:%S %p %Y",
    "%a %d %b %Y %I:%M:%S %p",
    "%a %d %b %H:%M:%S %Y",
    "%a, %d %b %Y %H:%M:%S",
];
const SECOND_DIGITS: usize = 10;
const ALMOST_A_MILLISECOND: SignedDuration = SignedDuration::from_nanos(999_999);

/// Parses a time on the command line or in an option.
pub(crate) fn argument(text: &str, clock: &Clock) -> Option<Timestamp> {
    instant(&as_name(text, clock)?, clock)
}

/// The name has an offset from UTC only if the text has a timezone.
pub(crate) fn as_name(text: &str, clock: &Clock) -> Option<String> {
    let text = text.trim();
    let name = text.strip_prefix('@').unwrap_or(text).replacen(' ', "T", 1);
    if instant(&name, clock).is_some() {
        return Some(name);
    }
    match since_1970(text).or_else(|| ago(text, clock)) {
        Some(time) => Some(format!("{:.3}", time.checked_add(ALMOST_A_MILLISECOND).ok()?)),
        None => of_date_and_time(text, clock),
    }
}

fn since_1970(text: &str) -> Option<jiff::Timestamp> {
    let seconds =
        text.strip_prefix('@').or_else(|| (text.find('.') == Some(SECOND_DIGITS)).then_some(text))?;
    // A longer number may be milliseconds that have lost a digit.
    if seconds.find('.').unwrap_or(seconds.len()) > SECOND_DIGITS {
        return None;
    }
    jiff::Timestamp::from_duration(format!("PT{seconds}S").parse().ok()?).ok()
}

fn ago(text: &str, clock: &Clock) -> Option<jiff::Timestamp> {
    let length: Span = text.strip_suffix(" ago")?.parse().ok()?;
    Some(clock.now.checked_sub(length).ok()?.timestamp())
}

fn of_date_and_time(text: &str, clock: &Clock) -> Option<String> {
    let mut words = Vec::from_iter(text.split_whitespace());
    let zones = Vec::from_iter(words.extract_if(.., |word| is_zone(word)));
    let rest = words.join(" ");
    let (time, attached) =
        match WORDY_FORMATS.iter().find_map(|format| DateTime::strptime(format, &rest).ok()) {
            Some(time) => (time, ""),
            None => {
                let date_len = "2026-11-28".len();
                let end =
                    rest.get(date_len..)?.find(['Z', '+', '-', '[']).map_or(rest.len(), |at| date_len + at);
                (rest[..end].parse().ok()?, &rest[end..])
            }
        };
    // Go and Java print both an offset and a name. The offset is exact.
    let zones = attached.split(['[', ']']).chain(zones).filter(|zone| !zone.is_empty());
    let suffix = match zones.min_by_key(|zone| !zone.starts_with(['+', '-', 'Z'])) {
        None => String::new(),
        Some(offset) if offset.starts_with(['+', '-']) => offset.to_owned(),
        Some(name) => offset_of(name, time, clock)?.to_string(),
    };
    Some(format!("{:.3}{suffix}", time.checked_add(ALMOST_A_MILLISECOND).ok()?))
}

fn is_zone(word: &str) -> bool {
    let is_abbreviation = word.bytes().all(|byte| byte.is_ascii_uppercase()) && !["AM", "PM"].contains(&word);
    is_abbreviation
        || word.starts_with(['+', '-'])
        || word.starts_with(char::is_alphabetic) && word.contains('/')
}

/// Many zones share an abbreviation such as CST, so it counts only if the topic's zone or the user's has it at that time.
fn offset_of(name: &str, time: DateTime, clock: &Clock) -> Option<Offset> {
    if ["Z", "UTC", "GMT"].contains(&name) {
        return Some(Offset::UTC);
    }
    if name.contains('/') {
        return Some(time.to_zoned_datetime(TimeZone::get(name).ok()?).ok()?.offset());
    }
    [clock.now.time_zone().clone(), TimeZone::system()].iter().find_map(|zone| {
        // An hour is repeated when summer time ends, and only the abbreviation tells which one is meant.
        let both = [zone.to_ambiguous_timestamp(time).earlier(), zone.to_ambiguous_timestamp(time).later()];
        both.into_iter()
            .flatten()
            .map(|one| zone.to_offset_info(one))
            .find(|info| info.abbreviation() == name)
            .map(|info| info.offset())
    })
}
