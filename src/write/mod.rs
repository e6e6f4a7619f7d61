//! Changes logs as a broker does, and sends records to live clusters.
//!
//! No layer below this one appends, compacts or truncates. So code that reads a source can't change it by mistake.
//!
//! | module | content |
//! |---|---|
//! | [`append`] | locks, writes and recovers data directories |
//! | [`upkeep`] | retention, compaction, truncation and rebuilding of indexes |

pub mod append;
pub mod upkeep;
