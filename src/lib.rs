//! topicfs shows Kafka topics as plain files, from a live cluster, a data directory, a tar file or a bucket.
//!
//! Programs read records through [`Topics`]:
//!
//! ```no_run
//! use std::ops::ControlFlow;
//!
//! let topics = topicfs::Topics::open("backup.tar", &["up_to=high-watermark"])?;
//! topics.select("orders").since("last-1h")?.for_each(|record| {
//!     println!("{} {:?}", record.offset(), record.value());
//!     ControlFlow::Continue(())
//! })?;
//! # Ok::<(), topicfs::Error>(())
//! ```
//!
//! Missing records are an [`Error`], unless the program asks for [`Selection::skip_gaps`].
//!
//! The modules are the internal layers, and are private.
//! Each layer imports only from those after it, which `tests/tidy.rs` checks:
//!
//! ```text
//! commands   cli > jobs > reader > config
//! mount      mount > fuse > fs
//! source     opened
//! records    query > input > view > decode
//! Kafka      inspect > write > catalog > live > archive > log
//! access     storage > client > net
//! basics     format > threads > caller > units
//! ```

// Without the door for tests, most `pub` items are unreachable. That build is made to find unused code.
#![cfg_attr(not(feature = "internals"), expect(unreachable_pub, reason = "`internals` reaches these items"))]

mod archive;
mod caller;
mod catalog;
mod cli;
mod client;
mod config;
mod decode;
mod format;
mod fs;
mod fuse;
mod input;
mod inspect;
#[cfg(feature = "internals")]
#[doc(hidden)]
pub mod internals;
mod jobs;
mod live;
mod log;
mod mount;
mod net;
mod opened;
mod query;
mod reader;
#[cfg(test)]
#[expect(dead_code, reason = "the integration tests use more of it")]
#[path = "../tests/common/size.rs"]
mod size;
#[cfg(test)]
#[expect(dead_code, reason = "the integration tests use more of it")]
#[path = "../tests/common/skipping.rs"]
mod skipping;
mod storage;
mod threads;
mod units;
mod view;
mod write;

// `src/main.rs` is a crate of its own, so it needs this one export.
#[doc(hidden)]
pub use cli::main;
pub use log::gap::{Cause, Gap};
pub use reader::error::Error;
pub use reader::record::Record;
pub use reader::topics::{Outcome, Selection, Topics};
