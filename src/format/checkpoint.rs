//! The text checkpoints: offsets by partition in a data directory, and leader epochs in each partition.
//!
//! The first line is the version (0), the second the number of entries. Each further line is an entry, with
//! fields separated by blanks: topic, partition and offset, or epoch and start offset (KIP-101). An empty
//! file has no entries.

use std::collections::BTreeMap;
use std::str::FromStr;

use crate::units::{LeaderEpoch, Offset, TopicPartition};

/// A leader epoch and the offset at which it begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EpochEntry {
    /// The leader's epoch.
    pub epoch: LeaderEpoch,
    /// The first offset that was written in this epoch.
    pub start_offset: Offset,
}

/// The reason why a checkpoint can't be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {fault}")]
pub struct CheckpointError {
    /// Counted from 1.
    pub line: usize,
    /// The fault in this line.
    pub fault: CheckpointFault,
}

/// The fault in one line of a checkpoint.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CheckpointFault {
    /// The line is not UTF-8, or has NUL bytes.
    #[error("it is not text")]
    NotText,
    /// The version is not 0.
    #[error("version is {got}, only 0 is known")]
    Version {
        /// The stored version.
        got: String,
    },
    /// The second line isn't a number.
    #[error("count is {got:?}, which is no number")]
    Count {
        /// The second line.
        got: String,
    },
    /// The number of entries differs from the number in the second line.
    #[error("it says {expected} entries, found {got}")]
    Entries {
        /// The number in the second line.
        expected: usize,
        /// The number of entries in the file.
        got: usize,
    },
    /// A line has more or fewer fields than an entry.
    #[error("it has {got} fields, an entry has {expected}")]
    Fields {
        /// Fields of an entry.
        expected: usize,
        /// Fields of this line.
        got: usize,
    },
    /// A field is not a number, or too large.
    #[error("{got:?} is not a number that fits")]
    Number {
        /// The stored field.
        got: String,
    },
}

/// Parses an offset checkpoint, such as `replication-offset-checkpoint`. If a partition occurs more than
/// once, its last line counts.
///
/// # Errors
/// If a line is malformed, or the number of entries is wrong.
pub fn parse_offsets(bytes: &[u8]) -> Result<BTreeMap<TopicPartition, Offset>, CheckpointError> {
    let entries = parse(bytes, |[topic, partition, offset]| {
        let key = TopicPartition { topic: topic.to_owned(), partition: number(partition)? };
        Ok((key, Offset(number(offset)?)))
    })?;
    Ok(entries.into_iter().collect())
}

/// Parses a `leader-epoch-checkpoint`. The entries keep the order of their lines.
///
/// # Errors
/// If a line is malformed, or the number of entries is wrong.
pub fn parse_epochs(bytes: &[u8]) -> Result<Vec<EpochEntry>, CheckpointError> {
    parse(bytes, |[epoch, start]| {
        Ok(EpochEntry { epoch: LeaderEpoch(number(epoch)?), start_offset: Offset(number(start)?) })
    })
}

/// Formats an offset checkpoint.
pub fn format_offsets(offsets: &BTreeMap<TopicPartition, Offset>) -> String {
    let lines = offsets.iter().map(|(key, offset)| format!("{} {} {offset}\n", key.topic, key.partition));
    format!("0\n{}\n{}", offsets.len(), lines.collect::<String>())
}

/// Formats a leader epoch checkpoint.
pub fn format_epochs(epochs: &[EpochEntry]) -> String {
    let lines = epochs.iter().map(|entry| format!("{} {}\n", entry.epoch.0, entry.start_offset));
    format!("0\n{}\n{}", epochs.len(), lines.collect::<String>())
}

/// Parses the version, the count, and `N` fields from each of the other lines.
fn parse<T, const N: usize>(
    bytes: &[u8],
    entry: impl Fn([&str; N]) -> Result<T, CheckpointFault>,
) -> Result<Vec<T>, CheckpointError> {
    // A power failure leaves NUL bytes, which no message should quote.
    let at = |line: usize, fault| {
        let has_nul = bytes
            .split(|byte| *byte == b'\n')
            .nth(line.saturating_sub(1))
            .is_some_and(|text| text.contains(&0));
        CheckpointError { line, fault: if has_nul { CheckpointFault::NotText } else { fault } }
    };
    let text = std::str::from_utf8(bytes).map_err(|error| {
        let before = bytes.get(..error.valid_up_to()).unwrap_or_default();
        let newlines = before.iter().filter(|&&byte| byte == b'\n').count();
        at(newlines.saturating_add(1), CheckpointFault::NotText)
    })?;
    let mut lines = (1..).zip(text.lines());
    let Some((_, version)) = lines.next() else {
        return Ok(Vec::new());
    };
    if number(version) != Ok(0) {
        return Err(at(1, CheckpointFault::Version { got: version.to_owned() }));
    }
    let Some((_, count)) = lines.next() else {
        return Ok(Vec::new());
    };
    let expected = number(count).map_err(|_| at(2, CheckpointFault::Count { got: count.to_owned() }))?;
    let entries: Vec<T> = lines
        .map(|(line, text)| fields(text).and_then(&entry).map_err(|fault| at(line, fault)))
        .collect::<Result<_, _>>()?;
    match entries.len() {
        got if got == expected => Ok(entries),
        got => Err(at(2, CheckpointFault::Entries { expected, got })),
    }
}

fn fields<const N: usize>(line: &str) -> Result<[&str; N], CheckpointFault> {
    let fields: Vec<&str> = line.split_whitespace().collect();
    let got = fields.len();
    fields.try_into().map_err(|_| CheckpointFault::Fields { expected: N, got })
}

fn number<T: FromStr>(text: &str) -> Result<T, CheckpointFault> {
    text.trim().parse().map_err(|_| CheckpointFault::Number { got: text.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fault(text: &[u8]) -> (usize, CheckpointFault) {
        let error = parse_epochs(text).unwrap_err();
        (error.line, error.fault)
    }

    #[test]
    fn formatted_offsets_are_parsed_back() {
        let text = "0\n2\na-b 0 7\nc.d 11 9223372036854775807\n";
        let offsets = parse_offsets(text.as_bytes()).unwrap();
        assert_eq!(offsets[&TopicPartition { topic: "a-b".to_owned(), partition: 0 }], Offset(7));
        assert_eq!(format_offsets(&offsets), text);
    }

    #[test]
    fn formatted_epochs_are_parsed_back() {
        let text = "0\n2\n0 0\n4 17\n";
        let epochs = parse_epochs(text.as_bytes()).unwrap();
        assert_eq!(epochs[1], EpochEntry { epoch: LeaderEpoch(4), start_offset: Offset(17) });
        assert_eq!(format_epochs(&epochs), text);
        assert_eq!(parse_epochs(b"0\r\n1\r\n5  6\r\n").unwrap().len(), 1);
    }

    #[test]
    fn empty_files_have_no_entries() {
        for text in ["", "0", "0\n", "0\n0\n"] {
            assert_eq!(parse_epochs(text.as_bytes()), Ok(vec![]), "{text:?}");
        }
    }

    #[test]
    fn errors_name_the_line() {
        assert_eq!(fault(b"9\n0\n"), (1, CheckpointFault::Version { got: "9".to_owned() }));
        assert_eq!(fault(b"0\nx\n"), (2, CheckpointFault::Count { got: "x".to_owned() }));
        assert_eq!(fault(b"0\n-1\n"), (2, CheckpointFault::Count { got: "-1".to_owned() }));
        assert_eq!(fault(b"0\n3\n0 0\n"), (2, CheckpointFault::Entries { expected: 3, got: 1 }));
        assert_eq!(fault(b"0\n1\n0 0\n1 5\n"), (2, CheckpointFault::Entries { expected: 1, got: 2 }));
        assert_eq!(fault(b"0\n1\n0 0 0\n"), (3, CheckpointFault::Fields { expected: 2, got: 3 }));
        assert_eq!(fault(b"0\n1\n\n"), (3, CheckpointFault::Fields { expected: 2, got: 0 }));
        assert_eq!(fault(b"0\n1\n0 q\n"), (3, CheckpointFault::Number { got: "q".to_owned() }));
        assert_eq!(fault(b"0\n1\n\xff\n"), (3, CheckpointFault::NotText));
        let error = parse_epochs(b"0\n1\n0 q\n").unwrap_err();
        assert_eq!(error.to_string(), "line 3: \"q\" is not a number that fits");
    }
}
