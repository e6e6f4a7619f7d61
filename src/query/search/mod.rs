//! Searches the keys, values and headers of records for a pattern.
//!
//! | module | content |
//! |---|---|
//! | `pattern` | ripgrep's matcher, and a looser one that rules out whole batches |
//! | `query` | decides whether a record is a hit |
//! | `escapes` | the escapes of JSON |
//! | `line` | a hit as a line for people |
//! | `findings` | the hits of a part of a log, and the records around them |

mod escapes;
pub(crate) mod findings;
pub(crate) mod line;
pub(crate) mod pattern;
pub(crate) mod query;
