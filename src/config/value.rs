//! Parses and formats values as users write them.

use std::fmt;
use std::time::Duration;

use crate::write::upkeep::policy::Ratio;

/// A value whose kind is not known yet.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Value {
    /// An option without `=`.
    Bare,
    /// The text after the `=` of an `-o` option.
    Argument(String),
    /// `true` or `false` in YAML.
    Bool(bool),
    /// A whole number from 0 in YAML.
    Number(u64),
    /// A negative whole number in YAML.
    Negative(i64),
    /// A string in YAML.
    Text(String),
    /// A list of strings in YAML.
    List(Vec<String>),
    /// `null` in YAML, or nothing after the colon.
    Null,
    /// Anything else, described for error messages.
    Other(String),
}

impl Value {
    /// A boolean.
    pub(super) fn flag(&self) -> Option<bool> {
        match self {
            Self::Bare => Some(true),
            Self::Bool(flag) => Some(*flag),
            Self::Argument(word) | Self::Text(word) => word.parse().ok(),
            _ => None,
        }
    }

    /// A whole number from 0, with or without quotes.
    pub(super) fn count(&self) -> Option<u64> {
        match self {
            Self::Number(number) => Some(*number),
            Self::Argument(word) | Self::Text(word) => word.parse().ok(),
            _ => None,
        }
    }

    /// A whole number, which may be negative.
    pub(super) fn integer(&self) -> Option<i64> {
        match self {
            Self::Negative(number) => Some(*number),
            Self::Argument(word) | Self::Text(word) => word.parse().ok(),
            _ => self.count().and_then(|number| i64::try_from(number).ok()),
        }
    }

    /// A time span. A number without a unit means milliseconds, as the names of Kafka's options end in `ms`.
    pub(super) fn milliseconds(&self) -> Option<u64> {
        let span = || u64::try_from(self.duration()?.as_millis()).ok();
        self.count().or_else(span)
    }

    /// A number of bytes.
    pub(super) fn size(&self) -> Option<u64> {
        match self {
            Self::Number(bytes) => Some(*bytes),
            Self::Argument(text) | Self::Text(text) => parse_size(text),
            _ => None,
        }
    }

    /// A ratio. YAML numbers with a decimal point arrive as [`Self::Other`], with the text in backquotes.
    pub(super) fn ratio(&self) -> Option<Ratio> {
        match self {
            Self::Number(number) => number.to_string().parse().ok(),
            Self::Argument(text) | Self::Text(text) | Self::Other(text) => {
                text.trim_matches('`').parse().ok()
            }
            _ => None,
        }
    }

    /// A time span. It needs a unit, since the names of these options don't tell it.
    pub(super) fn duration(&self) -> Option<Duration> {
        match self {
            Self::Argument(text) | Self::Text(text) => parse_duration(text),
            _ => None,
        }
    }

    pub(super) fn text(&self) -> Option<&str> {
        match self {
            Self::Argument(text) | Self::Text(text) => Some(text),
            _ => None,
        }
    }

    /// A list of strings: a YAML list, or an `-o` value with colons.
    pub(super) fn list(&self) -> Option<Vec<String>> {
        match self {
            Self::List(items) => Some(items.clone()),
            Self::Argument(text) => Some(text.split(':').map(str::to_owned).collect()),
            _ => None,
        }
    }
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Bare | Self::Null => f.write_str("nothing"),
            Self::Bool(flag) => write!(f, "`{flag}`"),
            Self::Number(number) => write!(f, "`{number}`"),
            Self::Negative(number) => write!(f, "`{number}`"),
            Self::Argument(text) | Self::Text(text) => write!(f, "`{}`", text.escape_debug()),
            Self::List(items) => write!(f, "the list `{}`", items.join(", ").escape_debug()),
            Self::Other(what) => f.write_str(what),
        }
    }
}

/// The units of sizes. A single letter is a binary unit, as in dd and in mount options.
const SIZES: &[(&[&str], u64)] = &[
    (&["", "b"], 1),
    (&["kib", "k"], 1 << 10),
    (&["mib", "m"], 1 << 20),
    (&["gib", "g"], 1 << 30),
    (&["tib", "t"], 1 << 40),
    (&["kb"], 1_000),
    (&["mb"], 1_000_000),
    (&["gb"], 1_000_000_000),
    (&["tb"], 1_000_000_000_000),
];

/// Parses `64MiB`, `64M`, `64MB` or `67108864`.
pub(crate) fn parse_size(text: &str) -> Option<u64> {
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    let (number, unit) = text.split_at(digits);
    let unit = unit.trim_start().to_ascii_lowercase();
    let (_, factor) = SIZES.iter().find(|(names, _)| names.contains(&unit.as_str()))?;
    number.parse::<u64>().ok()?.checked_mul(*factor)
}

/// Parses `500ms`, `10S` or `1h30m`.
pub(crate) fn parse_duration(text: &str) -> Option<Duration> {
    crate::units::duration::fixed(&text.to_ascii_lowercase())
}

/// Formats a size with the largest unit that is exact.
pub(super) fn show_size(bytes: u64) -> String {
    let units = [(40, "TiB"), (30, "GiB"), (20, "MiB"), (10, "KiB")];
    let whole = |&(shift, _): &(u32, &str)| bytes != 0 && bytes.trailing_zeros() >= shift;
    match units.into_iter().find(whole) {
        Some((shift, unit)) => format!("{}{unit}", bytes >> shift),
        None => format!("{bytes}B"),
    }
}

/// Formats a duration, exact to the millisecond.
pub(super) fn show_duration(duration: Duration) -> String {
    match duration.subsec_millis() {
        0 => format!("{}s", duration.as_secs()),
        _ => format!("{}ms", duration.as_millis()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_have_units() {
        for (text, bytes) in [
            ("0", 0),
            ("17", 17),
            ("17B", 17),
            ("64KiB", 64 << 10),
            ("64 MiB", 64 << 20),
            ("64m", 64 << 20),
            ("2G", 2 << 30),
            ("1TiB", 1 << 40),
            ("5MB", 5_000_000),
        ] {
            assert_eq!(parse_size(text), Some(bytes), "{text}");
        }
        for text in ["", "MiB", "-1", "1.5GiB", "10 apples", "18446744073709551615KiB", "0x10"] {
            assert_eq!(parse_size(text), None, "{text}");
        }
    }

    #[test]
    fn durations_need_units() {
        for (text, ms) in [
            ("10s", 10_000),
            ("250ms", 250),
            ("2m", 120_000),
            ("2min", 120_000),
            ("1h", 3_600_000),
            ("1H 30 m", 5_400_000),
            ("2w1d", 15 * 86_400_000),
            ("0s", 0),
        ] {
            assert_eq!(parse_duration(text), Some(Duration::from_millis(ms)), "{text}");
        }
        for text in ["", "10", "s", "-1s", "1.5s", "10sec", "1s1m", "6mo", "1h ago", "10:05:00", "PT1S"] {
            assert_eq!(parse_duration(text), None, "{text}");
        }
    }

    #[test]
    fn formatted_values_are_parsed_back() {
        for bytes in [0, 1, 1023, 1024, 1 << 20, (1 << 30) + 1, 3 << 40, u64::MAX] {
            assert_eq!(parse_size(&show_size(bytes)), Some(bytes));
        }
        for ms in [0, 1, 999, 1000, 1001, 86_400_000] {
            let duration = Duration::from_millis(ms);
            assert_eq!(parse_duration(&show_duration(duration)), Some(duration));
        }
    }
}
