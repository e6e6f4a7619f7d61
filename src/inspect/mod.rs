//! Examines a source as a whole, without changing it: checks, compares, lists and copies its files.
//!
//! Only `salvage` writes, and only into new directories.
//!
//! | module | content |
//! |---|---|
//! | [`verify`] | checks batches, indexes, snapshots, checkpoints and file names |
//! | [`manifest`] | lists files with checksums, times and the contents of segments |
//! | [`diff`] | compares two copies of a partition |
//! | [`salvage`] | copies everything sound into new data directories |

pub(crate) mod diff;
pub(crate) mod manifest;
pub mod salvage;
pub mod verify;
