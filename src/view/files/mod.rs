//! Shows a range of records as the bytes of a file. Measuring remembers where each rendered block begins, so that a read in the
//! middle of a file is cheap.
//!
//! | module | content |
//! |---|---|
//! | [`record_file`] | the records between two offsets as one file |
//! | [`measuring`], `frontier`, `saved` | measures a segment; one step of that; saves and loads the result |
//! | [`render`] | reads the blocks of a segment: renders them, or visits their records |
//! | [`ahead`], `early_output` | renders blocks ahead of sequential readers: in other threads, or while measuring |

pub mod ahead;
mod early_output;
mod frontier;
pub mod measuring;
pub mod record_file;
pub mod render;
mod saved;
