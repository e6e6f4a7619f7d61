//! topicfs shows Kafka topics as plain files, from a live cluster, a data directory, a tar file or a bucket.
//!
//! The layers. Each imports only from the layers to its right, which `tests/tidy.rs` checks:
//!
//! ```text
//! main -> cli -> config, mount -> fuse -> fs -> view -> decode -> log -> client -> net -> format -> units
//! ```

pub mod cli;
pub mod client;
pub mod config;
#[doc(hidden)]
pub mod decode;
pub mod format;
pub mod fs;
pub mod fuse;
pub mod log;
pub mod mount;
mod net;
#[cfg(test)]
#[expect(dead_code, reason = "the integration tests use more of it")]
#[path = "../tests/common/skipping.rs"]
mod skipping;
pub mod units;
pub mod view;
