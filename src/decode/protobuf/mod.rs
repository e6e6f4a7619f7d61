//! Protobuf messages, to and from canonical proto3 JSON. `protox` parses the schemas, and `prost-reflect` checks them and writes the
//! bytes. The reader is our own, since it prints JSON without building a tree.
//!
//! | module | content |
//! |---|---|
//! | `compile`, `text`, `built_in` | `.proto` files to descriptors; drops options; the files that registries don't store |
//! | `messages` | finds the type that a record names, and encodes JSON |
//! | `types`, `wire` | the types of a schema as a table; the fields of a message |
//! | `print`, `scalar`, `well_known` | a message as JSON; its numbers and strings; Google's types |
//! | `describe`, `columns` | the shapes of a file; the type of a message in a table |
//! | `changes` | the differences between two versions of a message |
//! | `raw` | a message without a schema |

mod built_in;
mod changes;
mod columns;
mod compile;
mod describe;
mod messages;
mod print;
pub(super) mod raw;
mod scalar;
mod text;
pub(super) mod types;
mod well_known;
mod wire;

pub(super) use compile::{files_of_set, parse};
pub(super) use describe::shapes;
pub(super) use messages::{Messages, split_name};
pub(super) use print::Fields;
