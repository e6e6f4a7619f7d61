//! Searches the keys, values and headers of records for a pattern.
//!
//! | module | content |
//! |---|---|
//! | `pattern` | ripgrep's matcher, and a looser one that rules out whole batches |
//! | `query` | decides whether a record is a hit |
//! | `line` | a hit as a line for people |
//! | `findings` | the hits of a part of a log, and the records around them |

pub(crate) mod findings;
pub(crate) mod line;
pub(crate) mod pattern;
pub(crate) mod query;
