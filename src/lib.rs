//! topicfs shows Kafka topics as plain files, from a live cluster, a data directory, a tar file or a bucket.
//!
//! Programs read records through [`Topics`]:
//!
//! ```no_run
//! use std::ops::ControlFlow;
//!
//! let topics = topicfs::Topics::open("backup.tar", &["isolation=read_committed"])?;
//! topics.select("orders").since("last-1h")?.for_each(|record| {
//!     println!("{} {:?}", record.offset(), record.value());
//!     ControlFlow::Continue(())
//! })?;
//! # Ok::<(), topicfs::Error>(())
//! ```
//!
//! Missing records are an [`Error`], unless the program asks for [`Selection::skip_gaps`].
//!
//! The modules are the internal layers, so this documentation hides them. Their released items keep working.
//! Each layer imports only from those after it, which `tests/tidy.rs` checks:
//!
//! ```text
//! commands   cli > jobs > reader > config
//! mount      mount > fuse > fs
//! source     opened
//! records    query > input > view > decode
//! Kafka      inspect > write > catalog > live > log
//! access     storage > client > net
//! basics     format > threads > units
//! ```

mod catalog;
#[doc(hidden)]
pub mod cli;
#[doc(hidden)]
pub mod client;
#[doc(hidden)]
pub mod config;
#[doc(hidden)]
pub mod decode;
#[doc(hidden)]
pub mod format;
#[doc(hidden)]
pub mod fs;
#[doc(hidden)]
pub mod fuse;
mod input;
mod inspect;
mod jobs;
mod live;
#[doc(hidden)]
pub mod log;
#[doc(hidden)]
pub mod mount;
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
#[doc(hidden)]
pub mod units;
#[doc(hidden)]
pub mod view;
mod write;

#[doc(inline)]
pub use crate::log::gap::{Cause, Gap};
pub use reader::error::Error;
pub use reader::record::Record;
pub use reader::topics::{Outcome, Selection, Topics};
