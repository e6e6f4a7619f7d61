//! Avro's binary encoding, to and from JSON (specification 1.12).
//!
//! | module | content |
//! |---|---|
//! | `schema` | parses schemas into a table of types |
//! | `read`, `write` | bytes to JSON, and back |
//! | `canonical` | the fingerprint and the shapes of a schema |
//! | `columns` | the type of a schema in a table |
//! | `container` | a file with its own schema, as the value of a record |

mod canonical;
mod columns;
pub(super) mod container;
mod read;
mod schema;
mod write;

pub(super) use schema::{Schema, SchemaError};
