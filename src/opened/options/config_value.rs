//! Parses and writes values of Kafka's configs in Kafka's form: numbers have no units, and lists have commas.

use crate::opened::options::choices::{CleanupPolicy, CompressionType, TimestampType};
use crate::write::upkeep::policy::Ratio;

/// The value is not valid for this config.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NoValue;

pub(crate) trait ConfigValue: Sized {
    /// Returns `None` if the value is not valid.
    fn parse(text: &str) -> Option<Self>;

    /// Returns the value in the form that Kafka writes.
    fn text(&self) -> String;
}

/// Implements the trait for types whose own text is Kafka's form.
macro_rules! numbers {
    ($($type:ty),+) => {
        $(impl ConfigValue for $type {
            fn parse(text: &str) -> Option<Self> {
                text.parse().ok()
            }

            fn text(&self) -> String {
                self.to_string()
            }
        })+
    };
}

numbers!(u64, i64);

impl ConfigValue for Ratio {
    /// Java's `Double.parseDouble` allows the suffixes of its literals.
    fn parse(text: &str) -> Option<Self> {
        text.strip_suffix(['d', 'D', 'f', 'F']).unwrap_or(text).parse().ok()
    }

    fn text(&self) -> String {
        self.to_string()
    }
}

/// Implements the trait for enums with named variants.
macro_rules! words {
    ($($type:ty = $parse:path),+) => {
        $(impl ConfigValue for $type {
            fn parse(text: &str) -> Option<Self> {
                $parse(text)
            }

            fn text(&self) -> String {
                self.name().to_owned()
            }
        })+
    };
}

words!(CompressionType = CompressionType::from_name, TimestampType = TimestampType::from_name);

impl ConfigValue for CleanupPolicy {
    /// Like Kafka, ignores repeated words: `compact,compact` is `compact`.
    fn parse(text: &str) -> Option<Self> {
        let mut words: Vec<&str> = text.split(',').map(str::trim).collect();
        words.sort_unstable();
        words.dedup();
        Self::from_list(&words.join(","))
    }

    fn text(&self) -> String {
        self.name().to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_that_kafkas_log_config_accepts_are_parsed() {
        for (text, expected) in [
            ("compact", Some(CleanupPolicy::Compact)),
            ("compact,compact", Some(CleanupPolicy::Compact)),
            ("delete , delete", Some(CleanupPolicy::Delete)),
            ("delete,compact,delete", Some(CleanupPolicy::CompactAndDelete)),
            ("", Some(CleanupPolicy::None)),
            ("${env:POLICY}", None),
            ("compact,shrink", None),
        ] {
            assert_eq!(<CleanupPolicy as ConfigValue>::parse(text), expected, "{text:?}");
        }
        for (text, expected) in
            [("0.5", Some("0.5")), ("5e-1", Some("0.5")), (".25f", Some("0.25")), ("half", None)]
        {
            let parsed = <Ratio as ConfigValue>::parse(text);
            assert_eq!(parsed.map(|ratio| ratio.to_string()).as_deref(), expected, "{text}");
        }
        assert_eq!(<i64 as ConfigValue>::parse("+604800000"), Some(604_800_000));
    }
}
