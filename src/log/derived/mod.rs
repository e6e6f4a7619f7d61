//! Data that is derived from batches, by the rules of Kafka's recovery. Only `saved` does I/O. Used by everything that writes segments.
//!
//! | module | content |
//! |---|---|
//! | [`indexing`] | entries of offset and time indexes |
//! | [`producers`] | producer state, and the aborted transactions for transaction indexes |
//! | [`epochs`] | leader epochs |
//! | `saved` | reads producer snapshots and leader epochs from a directory |

pub mod epochs;
pub mod indexing;
pub mod producers;
pub(crate) mod saved;
