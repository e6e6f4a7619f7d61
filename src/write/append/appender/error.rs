//! The errors of appending, to a log or to a live cluster.

use std::path::PathBuf;

use crate::client::ClientError;
use crate::log::LogError;
use crate::units::{Offset, PartitionId, ProducerId};

/// Why a record can't be appended.
#[derive(Debug, thiserror::Error)]
pub enum AppendError {
    /// The record alone makes a batch above `max.message.bytes`.
    #[error("record too large: max.message.bytes is {limit}")]
    TooLarge {
        /// The largest batch in bytes.
        limit: usize,
    },
    /// The record alone makes a request above the client's `max.request.size`.
    #[error(
        "the record needs a request of {bytes} bytes, and the client's max.request.size is {limit}; -X max.request.size=BYTES raises it"
    )]
    RequestTooLarge {
        /// The size of that request.
        bytes: usize,
        /// The largest request in bytes.
        limit: usize,
    },
    /// The directory or its lock file was moved or replaced, so another writer may use the directory.
    #[error(
        "{}: moved, removed or replaced after it was locked, so another writer may use the data directory. Nothing more is written \
         here: unmount, and mount the right directory again", path.display()
    )]
    LockLost {
        /// The lock file or the data directory.
        path: PathBuf,
    },
    /// A write or sync failed before. The log has to be recovered first.
    #[error("{}: an earlier write or sync failed; unmount and mount again to recover the log", path.display())]
    Broken {
        /// The partition's directory.
        path: PathBuf,
    },
    /// A producer's transaction is open. Until it ends, `read_committed` consumers don't see records behind its first offset.
    #[error(
        "producer {} has a transaction open since offset {since}: consumers with read_committed see no later records until it ends; \
         -o append_to_open_transactions=true appends anyway", producer.0
    )]
    OpenTransaction {
        /// The producer that began the transaction.
        producer: ProducerId,
        /// The first offset of the transaction.
        since: Offset,
    },
    /// The topic is compacted, so each record needs a key.
    #[error("the record has no key, but the topic has cleanup.policy=compact, which requires one")]
    NoKey,
    /// The partition was removed, or another directory has its name.
    #[error("{}: the partition was removed or replaced", path.display())]
    Gone {
        /// The partition's directory.
        path: PathBuf,
    },
    /// The log was closed, for example by unmounting.
    #[error("{}: the log was closed", path.display())]
    Closed {
        /// The partition's directory.
        path: PathBuf,
    },
    /// A live cluster refuses the records, or couldn't be asked to take them.
    #[error(transparent)]
    Cluster(#[from] ClientError),
    /// A live cluster was asked to take the records, but didn't say in time whether it has them.
    #[error(
        "{error}. The records may have been stored anyway: read the end of the partition before you write them again"
    )]
    Unconfirmed {
        /// The last answer, or why there is none.
        error: ClientError,
    },
    /// The record's partition is in doubt.
    #[error("{doubt}")]
    NoPartition {
        /// Says why, and which option settles it.
        doubt: String,
    },
    /// A partition of a topic can't be opened for appending.
    #[error("{cause}")]
    Unopened {
        /// Names the partition and the cause.
        cause: String,
    },
    /// A partition of a topic has failed, and records behind its first one may be stored in others.
    #[error("{cause}")]
    Partly {
        /// The first error.
        cause: Box<Self>,
        /// The indexes of the records that are not stored.
        missing: Vec<u64>,
        /// The indexes of the records that were sent without a clear answer.
        in_doubt: Vec<u64>,
    },
    /// A partition of a live cluster has lost records that it had confirmed.
    #[error(
        "partition {partition} has lost records: its log end offset was {expected}, but the next batch got offset {got}"
    )]
    Truncated {
        /// The partition's number.
        partition: PartitionId,
        /// The offset after the confirmed records.
        expected: Offset,
        /// The offset of the next batch.
        got: Offset,
    },
    /// A file can't be read or written.
    #[error(transparent)]
    Log(#[from] LogError),
}
