//! A topic's configurations for retention and compaction, named as in Kafka.

use std::fmt;
use std::str::FromStr;

use crate::write::append::config::NEVER;

/// The retention and compaction settings of one topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Policy {
    /// `cleanup.policy` contains `delete`: old segments are removed.
    pub delete: bool,
    /// `cleanup.policy` contains `compact`: only the last record of each key is kept.
    pub compact: bool,
    /// `retention.ms`: segments are removed when all their records are older. `None` is "never".
    pub retention_ms: Option<u64>,
    /// `retention.bytes`: the oldest segments are removed while the log is larger. `None` is "unlimited".
    pub retention_bytes: Option<u64>,
    /// `file.delete.delay.ms`: how long the files of a removed segment stay on disk, renamed to `.deleted`.
    pub file_delete_delay_ms: u64,
    /// `delete.retention.ms`: how long tombstones and transaction markers stay after the first compaction that reads them.
    pub delete_retention_ms: u64,
    /// `min.compaction.lag.ms`: the minimum age of records that compaction may remove.
    pub min_compaction_lag_ms: u64,
    /// `max.compaction.lag.ms`: the age of an uncompacted record at which the log is compacted in any case.
    pub max_compaction_lag_ms: u64,
    /// `min.cleanable.dirty.ratio`: the log is compacted when a larger part of it is new since the last compaction.
    pub min_cleanable_dirty_ratio: Ratio,
}

impl Policy {
    /// Kafka's defaults, except that nothing is deleted or compacted.
    pub const NONE: Self = Self {
        delete: false,
        compact: false,
        retention_ms: Some(7 * 24 * 60 * 60 * 1000),
        retention_bytes: None,
        file_delete_delay_ms: 60_000,
        delete_retention_ms: 24 * 60 * 60 * 1000,
        min_compaction_lag_ms: 0,
        max_compaction_lag_ms: NEVER,
        min_cleanable_dirty_ratio: Ratio::from_millionths(500_000),
    };
}

/// A number from 0 to 1, in steps of a millionth.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ratio(u32);

const WHOLE: u32 = 1_000_000;

impl Ratio {
    /// Values above 1,000,000 count as 1,000,000.
    pub const fn from_millionths(millionths: u32) -> Self {
        Self(if millionths > WHOLE { WHOLE } else { millionths })
    }

    /// Whether `part` is a larger share of `whole` than this ratio.
    pub fn is_below(self, part: u64, whole: u64) -> bool {
        u128::from(part) * u128::from(WHOLE) > u128::from(whole) * u128::from(self.0)
    }
}

impl FromStr for Ratio {
    type Err = ();

    /// Parses a decimal number from 0 to 1.
    fn from_str(text: &str) -> Result<Self, ()> {
        let number: f64 = text.parse().map_err(|_| ())?;
        // The product is at most `WHOLE`, so the cast is exact.
        (0.0..=1.0).contains(&number).then(|| Self((number * f64::from(WHOLE)).round() as u32)).ok_or(())
    }
}

impl fmt::Display for Ratio {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", f64::from(self.0) / f64::from(WHOLE))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ratios_are_decimal_numbers_from_0_to_1() {
        for text in ["0", "0.5", "0.01", "1", "0.000001"] {
            assert_eq!(text.parse::<Ratio>().unwrap().to_string(), text);
        }
        for text in ["", "1.1", "-0.1", "NaN", "inf", "half"] {
            assert_eq!(text.parse::<Ratio>(), Err(()), "{text}");
        }
    }

    #[test]
    fn a_log_is_dirty_when_its_dirty_share_exceeds_the_ratio() {
        let half: Ratio = "0.5".parse().unwrap();
        assert!(!half.is_below(50, 100));
        assert!(half.is_below(51, 100));
        assert!(!"1".parse::<Ratio>().unwrap().is_below(100, 100));
        assert!("0".parse::<Ratio>().unwrap().is_below(1, u64::MAX));
    }
}
