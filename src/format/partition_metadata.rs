//! `partition.metadata`, which stores the id of a partition's topic (KIP-516) in two lines: `version: 0` and
//! `topic_id: <uuid>`.
//!
//! Brokers before 2.8 don't write this file. Brokers of 2.8 may not have written it yet.

use crate::format::uuid::Uuid;

/// The reason why a `partition.metadata` can't be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PartitionMetadataError {
    /// The file is empty.
    #[error("it is empty")]
    Empty,
    /// The file is not UTF-8.
    #[error("it is not text")]
    NotText,
    /// A line doesn't begin with the expected key.
    #[error("line {line}: {got:?} doesn't begin with \"{expected}: \"")]
    Line {
        /// Counted from 1.
        line: usize,
        /// The expected key.
        expected: &'static str,
        /// The text of the line.
        got: String,
    },
    /// The version is negative, or not a number.
    #[error("line 1: version is {got:?}, versions count from 0")]
    Version {
        /// The stored version.
        got: String,
    },
    /// The topic's id is not a valid UUID.
    #[error("line 2: topic id is {got:?}, which is not the base64 of 16 bytes")]
    TopicId {
        /// The stored id.
        got: String,
    },
    /// The topic's id is zero, which means "no id".
    #[error("line 2: topic id is zero")]
    ZeroTopicId,
}

/// Parses the file and returns the topic's id.
///
/// # Errors
/// If a line is malformed, or the id is invalid.
pub fn parse(bytes: &[u8]) -> Result<Uuid, PartitionMetadataError> {
    if bytes.is_empty() {
        return Err(PartitionMetadataError::Empty);
    }
    let text = std::str::from_utf8(bytes).map_err(|_| PartitionMetadataError::NotText)?;
    let mut lines = text.lines();
    let version = value(1, "version", lines.next())?;
    // Accept any later version: it must keep these two lines, so that users can go back to an older broker.
    if !version.parse::<i32>().is_ok_and(|version| version >= 0) {
        return Err(PartitionMetadataError::Version { got: version.to_owned() });
    }
    let id = value(2, "topic_id", lines.next())?;
    match id.parse() {
        Ok(Uuid::ZERO) => Err(PartitionMetadataError::ZeroTopicId),
        Ok(id) => Ok(id),
        Err(_) => Err(PartitionMetadataError::TopicId { got: id.to_owned() }),
    }
}

/// Formats the file. Like Kafka's, it doesn't end with a newline.
pub fn format(topic_id: Uuid) -> String {
    format!("version: 0\ntopic_id: {topic_id}")
}

fn value<'a>(
    line: usize,
    expected: &'static str,
    text: Option<&'a str>,
) -> Result<&'a str, PartitionMetadataError> {
    let text = text.unwrap_or_default();
    text.strip_prefix(expected)
        .and_then(|rest| rest.strip_prefix(':'))
        .filter(|rest| rest.starts_with(char::is_whitespace))
        .map(str::trim)
        .ok_or_else(|| PartitionMetadataError::Line { line, expected, got: text.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formatted_text_is_parsed_back() {
        let text = "version: 0\ntopic_id: k6DiXPXGQLmYwMCNt-_cyg";
        assert_eq!(format(parse(text.as_bytes()).unwrap()), text);
        assert!(parse(format!("{text}\n").as_bytes()).is_ok());
        assert!(parse(b"version: 5\r\ntopic_id:  k6DiXPXGQLmYwMCNt-_cyg\r\n").is_ok());
    }

    #[test]
    fn errors_name_the_line() {
        let fault = |text: &str| parse(text.as_bytes()).unwrap_err();
        let got = String::new;
        assert_eq!(fault(""), PartitionMetadataError::Empty);
        let expected = "topic_id";
        assert_eq!(fault("version: 0"), PartitionMetadataError::Line { line: 2, expected, got: got() });
        let got = "version:0".to_owned();
        let expected = "version";
        assert_eq!(fault("version:0\n"), PartitionMetadataError::Line { line: 1, expected, got });
        assert_eq!(fault("version: -1\n"), PartitionMetadataError::Version { got: "-1".to_owned() });
        let zero = "version: 0\ntopic_id: AAAAAAAAAAAAAAAAAAAAAA";
        assert_eq!(fault(zero), PartitionMetadataError::ZeroTopicId);
        assert_eq!(fault("version: 0\ntopic_id: ?"), PartitionMetadataError::TopicId { got: "?".to_owned() });
        assert_eq!(parse(&[0xff]), Err(PartitionMetadataError::NotText));
    }
}
