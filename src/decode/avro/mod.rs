//! Avro's binary encoding, to and from JSON (specification 1.12).
//!
//! | module | content |
//! |---|---|
//! | `schema` | parses schemas into a table of types |
//! | `read`, `write` | bytes to JSON, and back |
//! | `canonical` | the fingerprint and the shapes of a schema |
//! | `container` | a file with its own schema, as the value of a record |

mod canonical;
pub(super) mod container;
mod read;
mod schema;
mod write;

pub(super) use schema::{Schema, SchemaError};
