//! The one grammar of durations: `90s`, `1h30m`, `2w`. Larger units come first, and each occurs once.

use std::time::Duration;

use jiff::fmt::friendly::SpanParser;
use jiff::{Span, SpanRelativeTo};

/// jiff also reads signs, fractions, `ago` and `10:05:00`. In a name such as `10:00..+1h.txt`, those have other meanings.
const UNITS: [&str; 7] = ["w", "d", "h", "m", "min", "s", "ms"];

/// A day has 24 hours here.
pub(crate) fn fixed(text: &str) -> Option<Duration> {
    on_calendar(text)?.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?.try_into().ok()
}

/// Days and weeks follow the calendar here.
pub(crate) fn on_calendar(text: &str) -> Option<Span> {
    let mut words = text.split(|letter: char| letter.is_ascii_digit() || letter.is_whitespace());
    let has_only_units = words.all(|word| word.is_empty() || UNITS.contains(&word));
    SpanParser::new().parse_span(text).ok().filter(|_| has_only_units)
}
