//! Avro's binary encoding, to and from JSON (specification 1.12).
//!
//! | module | content |
//! |---|---|
//! | `schema` | parses schemas into a table of types |
//! | `read`, `write` | bytes to JSON, and back |
//! | `logical` | logical types as text |
//! | `container` | a file with its own schema, as the value of a record |

pub(super) mod container;
mod logical;
mod read;
mod schema;
mod write;

pub(super) use schema::{Schema, SchemaError};
