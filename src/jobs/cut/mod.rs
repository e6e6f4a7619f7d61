//! The consistent cut: the transactions to leave out of logs that end at different moments, and the groups' offsets without them.
//!
//! A coordinator writes a Prepare record with all partitions of a transaction, then a marker into each, and then a Complete record.
//! The producer's next transaction waits for that. So `__transaction_state` tells which markers a set of logs lacks.
//!
//! | module | content |
//! |---|---|
//! | `trail` | the recent markers of a partition |
//! | `journal`, `commit_log` | the recent records of `__transaction_state`, and of `__consumer_offsets` |
//! | `evidence` | all of these together, and the reasons why they may not be enough |
//! | `lookback` | the search for the last records of old open transactions |
//! | `matching`, `clocks` | finds the transactions that each marker may belong to; the differences of the brokers' clocks |
//! | `rules` | chooses the transactions that are left out |
//! | `reading` | reads the evidence |
//! | `live`, `disks` | the cut of a running cluster, and of dead brokers' disks |
//! | `verdict` | the verdict on any source of a restore |
//!
//! `docs/development/internals-cut.md` has a worked example, the terms, and the reasons why the rules suffice.
//!
//! The rules do no I/O, so a seeded model tests them.

mod clocks;
mod commit_log;
pub(crate) mod disks;
pub(super) mod evidence;
mod journal;
pub(super) mod live;
mod lookback;
mod matching;
#[cfg(test)]
mod model;
mod reading;
pub(super) mod rules;
#[cfg(test)]
mod tests;
pub(super) mod trail;
pub(super) mod verdict;
