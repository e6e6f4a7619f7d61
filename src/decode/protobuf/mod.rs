//! Protobuf messages, to and from canonical proto3 JSON. `protox` parses the schemas, and `prost-reflect` reads and writes the bytes.
//!
//! | module | content |
//! |---|---|
//! | `compile`, `built_in` | `.proto` files to descriptors; the files that registries don't store |
//! | `messages` | finds the type that a record names, and encodes JSON |
//! | `print` | a message as JSON |
//! | `raw` | a message without a schema |

mod built_in;
mod compile;
mod messages;
mod print;
pub(super) mod raw;

pub(super) use compile::{files_of_set, parse};
pub(super) use messages::Messages;
pub(super) use print::Fields;
