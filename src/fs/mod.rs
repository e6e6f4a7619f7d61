//! The file system without FUSE: names, attributes and contents. It can be tested without a mount, and `topicfs ls`,
//! `cat` and `tail` use it that way.
//!
//! | directory | content |
//! |---|---|
//! | [`names`] | turns names into nodes |
//! | [`content`] | makes the content of a node |
//! | [`open_files`] | open files, and requests that wait for them |
//! | [`attributes`] | `stat`: type, size, times and access of a node |
//! | [`appending`] | turns written lines into records, and deletes old records |
//! | [`options`] | the options of a mount, and of single topics |
//! | [`coordinators`] | consumer groups and transactions as files |
//! | [`metrics`] | statistics of the mount |
//!
//! [`mounted`] has the type `Fs` with one method for each call of the kernel. [`request`] keeps the topics and
//! partitions that one such call has listed. `views` keeps the state of topics and partitions between calls. `idle`
//! closes unused files and forgets deleted partitions. `silence` records which data directories do not answer.

pub mod appending;
pub mod attributes;
mod call;
pub mod content;
pub mod coordinators;
pub mod error;
mod idle;
mod metadata;
pub mod metrics;
pub mod mounted;
pub mod names;
pub mod open_files;
mod operations;
pub mod options;
pub mod request;
mod silence;
mod views;

#[doc(hidden)]
pub use {error::FsError, mounted::Fs, names::node::Node};
