//! The file system without FUSE: names, attributes and contents. It can be tested without a mount, and `topicfs ls`,
//! `cat` and `tail` use it that way.
//!
//! | directory | content |
//! |---|---|
//! | [`names`] | turns names into nodes |
//! | [`content`] | makes the content of a node |
//! | [`open_files`] | open files, and requests that wait for them |
//! | [`attributes`] | `stat`: type, size, times and access of a node |
//! | `log_ends` | gives `tail` the end of a log that was never measured |
//! | [`appending`] | turns written lines into records, and deletes old records |
//! | [`coordinators`] | consumer groups and transactions as files |
//! | [`metrics`] | statistics of the mount |
//!
//! Each module imports only from those after it in this list:
//!
//! 1. `operations` and `look_ups` have one method of `Fs` for each call of the kernel. `idle` closes unused files. `renewal` renews the cached
//!    records of a cluster for a new reader.
//! 2. Functions that need most parts take an `Fs`: they open a node, find its attributes, or report on the mount.
//! 3. [`mounted`] has the type `Fs`, which holds the parts.
//! 4. The parts own their methods: `Names`, `OpenFiles`, `ContentCache`, `Rights` and `Writing`. `silence` records
//!    which data directories do not answer.
//! 5. `call` keeps the topics and partitions that one call has listed, and `schemas` finds their schemas. `gaps` finds the
//!    records that a file lacks, and `narrowing` the size of a scan.
//! 6. Nodes, the grammar of names, and errors.
//!
//! Each part of `Fs` takes what it needs from the others as arguments.
//!
//! | part | where | holds |
//! |---|---|---|
//! | `Names` | `names` | the inodes that the kernel knows, and where each `tail` begins |
//! | `ContentCache` | `content` | the files of records, which all their readers share, and the logs that `dump/` reads |
//! | `OpenFiles` | `open_files` | handles, growing files, and measurements in the background |
//! | `Rights` | `attributes::rights` | the permissions of the source's files |
//! | `Writing` | `appending` | the directories or the cluster that a mount appends to, and refused lines |

pub(crate) mod appending;
pub mod attributes;
mod call;
pub(crate) mod content;
pub(crate) mod coordinators;
pub mod error;
pub(crate) mod gaps;
mod idle;
mod log_ends;
mod look_ups;
pub(crate) mod metrics;
pub mod mounted;
pub mod names;
pub(crate) mod narrowing;
pub mod open_files;
mod operations;
mod renewal;
mod schemas;
mod silence;
