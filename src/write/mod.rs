//! Changes logs as a broker does, and sends records to live clusters.
//!
//! No layer below this one appends to the logs of a data directory, compacts or truncates them. So code that reads a source can't
//! change it by mistake.
//!
//! | module | content |
//! |---|---|
//! | [`append`] | locks, writes and recovers data directories |
//! | [`upkeep`] | retention, compaction, truncation and rebuilding of indexes |
//!
//! Recovery, truncation and the rebuilding of indexes first make a plan that only reads. They then carry it out in an order that a
//! crash can't harm.

pub mod append;
pub mod upkeep;
