//! Control records: transaction markers (KIP-98) and the control records of KRaft's metadata log (KIP-595,
//! KIP-630, KIP-853).
//!
//! The key is an i16 version and an i16 type. The value of a transaction marker is an i16 version and the i32
//! coordinator epoch. [`kraft_control`](crate::format::kraft_control) reads the values of KRaft's types. In
//! the early-access KRaft of Kafka 2.8, type 3 was the leader change, in another layout.

use std::fmt;

use crate::format::cursor::Cursor;

/// The type of a control record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ControlType {
    /// Ends an aborted transaction.
    Abort,
    /// Ends a committed transaction.
    Commit,
    /// A new leader of the metadata quorum.
    LeaderChange,
    /// Begins a KRaft snapshot.
    SnapshotHeader,
    /// Ends a KRaft snapshot.
    SnapshotFooter,
    /// The version of KRaft (the feature `kraft.version`).
    KraftVersion,
    /// The voters of the metadata quorum.
    KraftVoters,
    /// A type of a later Kafka release. Readers skip such records.
    Unknown(i16),
}

/// The reason why a control record can't be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ControlError {
    /// The key or value is too short.
    #[error("{got} bytes are too few for a control record's {part}, which takes {expected}")]
    Short {
        /// "key" or "value".
        part: &'static str,
        /// The smallest valid length in bytes.
        expected: usize,
        /// Bytes available.
        got: usize,
    },
    /// The version is negative.
    #[error("version {got} of a control record's {part} is negative")]
    Version {
        /// "key" or "value".
        part: &'static str,
        /// The stored version.
        got: i16,
    },
}

impl ControlType {
    /// Parses the key of a control record. Like Kafka, this reads later versions as version 0.
    ///
    /// # Errors
    /// If the key is too short, or its version is negative.
    pub fn parse(key: &[u8]) -> Result<Self, ControlError> {
        let mut rest = versioned("key", 4, key)?;
        let short = ControlError::Short { part: "key", expected: 4, got: key.len() };
        rest.i16().map(Self::of).map_err(|_| short)
    }

    const fn of(id: i16) -> Self {
        match id {
            0 => Self::Abort,
            1 => Self::Commit,
            2 => Self::LeaderChange,
            3 => Self::SnapshotHeader,
            4 => Self::SnapshotFooter,
            5 => Self::KraftVersion,
            6 => Self::KraftVoters,
            other => Self::Unknown(other),
        }
    }

    /// The type's number in the key.
    pub const fn id(self) -> i16 {
        match self {
            Self::Abort => 0,
            Self::Commit => 1,
            Self::LeaderChange => 2,
            Self::SnapshotHeader => 3,
            Self::SnapshotFooter => 4,
            Self::KraftVersion => 5,
            Self::KraftVoters => 6,
            Self::Unknown(id) => id,
        }
    }
}

impl fmt::Display for ControlType {
    /// The name that Kafka uses.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Abort => "ABORT",
            Self::Commit => "COMMIT",
            Self::LeaderChange => "LEADER_CHANGE",
            Self::SnapshotHeader => "SNAPSHOT_HEADER",
            Self::SnapshotFooter => "SNAPSHOT_FOOTER",
            Self::KraftVersion => "KRAFT_VERSION",
            Self::KraftVoters => "KRAFT_VOTERS",
            Self::Unknown(_) => "UNKNOWN",
        })
    }
}

/// The value of an ABORT or COMMIT record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EndTxnMarker {
    /// The epoch of the transaction coordinator that wrote it.
    pub coordinator_epoch: i32,
}

impl EndTxnMarker {
    /// Parses the value of a transaction marker. Fields that later versions add are ignored.
    ///
    /// # Errors
    /// If the value is too short, or its version is negative.
    pub fn parse(value: &[u8]) -> Result<Self, ControlError> {
        let mut rest = versioned("value", 6, value)?;
        let short = ControlError::Short { part: "value", expected: 6, got: value.len() };
        rest.i32().map(|coordinator_epoch| Self { coordinator_epoch }).map_err(|_| short)
    }
}

/// Checks the version at the start of `bytes` and returns a cursor behind it.
fn versioned<'a>(part: &'static str, expected: usize, bytes: &'a [u8]) -> Result<Cursor<'a>, ControlError> {
    let mut rest = Cursor::new(bytes);
    match rest.i16() {
        Ok(got) if got < 0 => Err(ControlError::Version { part, got }),
        Ok(_) => Ok(rest),
        Err(_) => Err(ControlError::Short { part, expected, got: bytes.len() }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_types_are_parsed() {
        for id in -1..8 {
            let key = [[0, 0], id_bytes(id)].concat();
            assert_eq!(ControlType::parse(&key).unwrap().id(), id);
        }
        assert_eq!(ControlType::parse(&[0, 9, 0, 1]), Ok(ControlType::Commit));
        assert_eq!(ControlType::parse(&[0, 0, 0, 9]), Ok(ControlType::Unknown(9)));
    }

    fn id_bytes(id: i16) -> [u8; 2] {
        id.to_be_bytes()
    }

    #[test]
    fn transaction_markers_are_parsed() {
        assert_eq!(EndTxnMarker::parse(&[0, 0, 0, 0, 0, 7, 9]), Ok(EndTxnMarker { coordinator_epoch: 7 }));
        let part = "value";
        assert_eq!(EndTxnMarker::parse(&[0; 5]), Err(ControlError::Short { part, expected: 6, got: 5 }));
        assert_eq!(EndTxnMarker::parse(&[0xff; 6]), Err(ControlError::Version { part, got: -1 }));
        assert_eq!(ControlType::parse(&[]), Err(ControlError::Short { part: "key", expected: 4, got: 0 }));
    }
}
