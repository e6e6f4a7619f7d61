//! Finds lines in small text files.

use crate::units::{Position, TopicPartition};

/// Returns the position and length of a line, without its line feed. Lines count from 1. For a missing line, returns the end of the
/// file.
pub(crate) fn position_of_line(bytes: &[u8], line: usize) -> (Position, u64) {
    let mut position = 0;
    for (number, text) in (1..).zip(bytes.split_inclusive(|byte| *byte == b'\n')) {
        if number == line {
            let len = text.strip_suffix(b"\n").unwrap_or(text).len();
            return (Position(position), len as u64);
        }
        position += text.len() as u64;
    }
    (Position(position), 0)
}

/// The position and length of a partition's line in an offset checkpoint.
pub(crate) fn place_of_partition(bytes: &[u8], partition: &TopicPartition) -> (Position, u64) {
    let TopicPartition { topic, partition } = partition;
    let number = partition.to_string();
    let is_match = |text: &[u8]| {
        let text = String::from_utf8_lossy(text);
        let mut words = text.split_whitespace();
        words.next() == Some(topic) && words.next() == Some(&number)
    };
    let lines = bytes.split(|byte| *byte == b'\n');
    // If a partition has several lines, the last one counts.
    let number = (1..).zip(lines).filter(|(_, text)| is_match(text)).map(|(number, _)| number).last();
    position_of_line(bytes, number.unwrap_or(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_found_by_number() {
        let text = b"0\n12\nlast";
        let places: Vec<_> = (1..=4).map(|line| position_of_line(text, line)).collect();
        assert_eq!(places, [(Position(0), 1), (Position(2), 2), (Position(5), 4), (Position(9), 0)]);
    }
}
