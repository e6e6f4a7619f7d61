//! Counts the requests to a cluster, for a mount's metrics.

use std::time::Duration;

/// The requests to all brokers since the client was made.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Traffic {
    /// Repetitions count too.
    pub requests: u64,
    /// Requests that got no answer. An answer with an error code doesn't count.
    pub unanswered: u64,
    /// The size of the answers.
    pub received_bytes: u64,
    /// The pauses that brokers have demanded, because the client exceeded a quota (KIP-219).
    pub throttled: Duration,
}
