//! Shows a range of records as the bytes of a file. Measuring remembers where each rendered block begins, so that a read in the
//! middle of a file is cheap.
//!
//! | module | content |
//! |---|---|
//! | [`record_file`] | the records between two offsets as one file |
//! | [`measuring`], `frontier`, `saved` | measures a segment; one step of that; saves and loads the result |
//! | [`render`] | reads the blocks of a segment: renders them, or visits their records |
//! | [`ahead`], `early_output` | renders blocks ahead of sequential readers: in other threads, or while measuring |
//! | `place` | the offset that a reader of a file has reached, and whether its log has changed since |
//! | `progress`, `profile` | how far a file is measured; predicts the rest from samples |
//!
//! A block is a few batches, about 144 KiB together, or one larger batch. Its bounds depend on the source alone, so all formats
//! share them. A segment is measured only as far as a reader needs it, and complete measurements are saved in the cache.
//!
//! The saved measurements of decoded formats name their schemas. So a new schema renews only the segments that use it.

pub mod ahead;
mod early_output;
mod frontier;
pub mod measuring;
pub(crate) mod place;
pub(crate) mod profile;
pub(crate) mod progress;
pub mod record_file;
pub mod render;
mod saved;
