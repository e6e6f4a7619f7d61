//! Avro's binary encoding, to and from JSON (specification 1.12).
//!
//! | module | content |
//! |---|---|
//! | `schema` | parses schemas into a table of types |
//! | `read`, `write` | bytes to JSON, and back |
//! | `loose` | invalid defaults that Java reads |
//! | `canonical` | the fingerprint and the shapes of a schema |
//! | `resolution`, `convert` | the steps from a writer's schema to a reader's; their result for one value |
//! | `columns`, `cells` | the type of a schema in a table; a value for such a column |
//! | `container` | a file with its own schema, as the value of a record |

mod canonical;
mod cells;
mod columns;
pub(super) mod container;
mod convert;
mod loose;
mod read;
mod resolution;
mod schema;
mod write;

pub(super) use resolution::Resolution;
pub(super) use schema::{Schema, SchemaError};
