//! Gives keys and values the types of a table's columns.
//!
//! The values are taken from the JSON that files and filters have too. So a type means the same everywhere, and one version of a
//! schema needs no knowledge of the others.
//!
//! | module | content |
//! |---|---|
//! | `types` | the type of a column, and the merging of versions |
//! | `scalars` | the text of a value as the bytes of its column |
//! | `cells` | a shorter way than JSON, for Avro's usual types |
//!
//! Avro's usual types skip JSON: `decode::avro::cells` writes them as their columns store them. It leaves all conversions and
//! faults to the way through JSON.

pub(crate) mod cells;
mod scalars;
mod types;

pub(crate) use scalars::Fit;
pub(super) use types::Nesting;
pub(crate) use types::{ColumnType, TYPE_MEMBER};
