//! The texts of Google's well-known types. A function returns `None` for a value that has no text, and then appends nothing.

use prost_reflect::prost_types::{Duration, Timestamp};

use crate::decode::json::push_text;
use crate::decode::time;

/// The years 1 to 9999.
const TIMESTAMP_SECONDS: std::ops::RangeInclusive<i64> = -62_135_596_800..=253_402_300_799;
/// 10,000 years.
const MAX_DURATION_SECONDS: u64 = 315_576_000_000;
const NANOS_PER_SECOND: u32 = 1_000_000_000;

pub(super) fn push_timestamp(seconds: i64, nanos: i32, out: &mut Vec<u8>) -> Option<()> {
    if !TIMESTAMP_SECONDS.contains(&seconds) {
        return None;
    }
    match u32::try_from(nanos) {
        Ok(nanos @ ..NANOS_PER_SECOND) => time::push_instant(seconds, nanos, out)?,
        _ => push_text(&Timestamp { seconds, nanos }.to_string(), out),
    }
    Some(())
}

pub(super) fn push_duration(seconds: i64, nanos: i32, out: &mut Vec<u8>) -> Option<()> {
    let is_valid = seconds.unsigned_abs() <= MAX_DURATION_SECONDS && nanos.unsigned_abs() < NANOS_PER_SECOND;
    is_valid.then(|| push_text(&Duration { seconds, nanos }.to_string(), out))
}

/// Adds a path to the text of a `FieldMask`, in lowerCamelCase. `None` if the text would not give the same path back.
pub(super) fn add_path(path: &str, mask: &mut String) -> Option<()> {
    if !mask.is_empty() {
        mask.push(',');
    }
    let mut follows_underscore = false;
    for letter in path.chars() {
        match letter {
            'A'..='Z' => return None,
            'a'..='z' if follows_underscore => mask.push(letter.to_ascii_uppercase()),
            '.' => mask.push('.'),
            _ if follows_underscore => return None,
            '_' => {}
            _ => mask.push(letter),
        }
        follows_underscore = letter == '_';
    }
    Some(())
}
