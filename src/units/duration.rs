//! The one grammar of durations: `90s`, `1h30m`, `2w`. Larger units come first, and each occurs once.

use std::time::Duration;

use jiff::Span;

/// The names of each unit, and its milliseconds.
const UNITS: [(&[&str], u64); 6] = [
    (&["w"], 604_800_000),
    (&["d"], 86_400_000),
    (&["h"], 3_600_000),
    (&["m", "min"], 60_000),
    (&["s"], 1000),
    (&["ms"], 1),
];

/// A day has 24 hours here.
pub(crate) fn fixed(text: &str) -> Option<Duration> {
    let add = |sum: u64, (count, (_, ms)): (u64, _)| sum.checked_add(count.checked_mul(ms)?);
    counts(text)?.into_iter().zip(UNITS).try_fold(0, add).map(Duration::from_millis)
}

/// Days and weeks follow the calendar here.
pub(crate) fn on_calendar(text: &str) -> Option<Span> {
    let [weeks, days, hours, minutes, seconds, ms] =
        counts(text)?.map(|count| i64::try_from(count).unwrap_or(i64::MAX));
    let span = || {
        Span::new()
            .try_weeks(weeks)?
            .try_days(days)?
            .try_hours(hours)?
            .try_minutes(minutes)?
            .try_seconds(seconds)?
            .try_milliseconds(ms)
    };
    span().ok()
}

fn counts(text: &str) -> Option<[u64; UNITS.len()]> {
    let mut counts = [0; UNITS.len()];
    let mut units = UNITS.iter().zip(&mut counts);
    let mut rest = text;
    loop {
        let (number, after) = rest.split_at(rest.bytes().take_while(u8::is_ascii_digit).count());
        let after = after.trim_start();
        let (unit, after) = after.split_at(after.bytes().take_while(u8::is_ascii_lowercase).count());
        let (_, count) = units.find(|((names, _), _)| names.contains(&unit))?;
        *count = number.parse().ok()?;
        if after.is_empty() {
            return Some(counts);
        }
        rest = after.trim_start();
    }
}
