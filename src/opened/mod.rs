//! An open source with its options: all that a mount and a job both need. It knows no path, inode or process.
//!
//! | module | content |
//! |---|---|
//! | `source` | the parts of an open source |
//! | [`options`] | the user's options, and those of single topics |
//! | `views` | the state of each topic and partition that was used |
//! | `topic_gaps` | the gaps that are known before reading, and those of a whole topic |
//! | `selected` | the records of a file, for a command that reads them as a stream |
//! | `groups`, `metadata` | consumer groups; the configs of topics |
//! | `transaction_labels` | whether a printed record belongs to an aborted or open transaction |
//! | `hanging` | proves that a transaction hangs |
//! | `key_partitions` | the partitions that can't have a key |
//! | [`due`], `writers`, `sampling` | which records may be deleted; what a writer has to know of a topic |
//! | [`time_names`], `typed_times`, `escaped_names` | the grammar of times, keys and groups |
//! | `hints`, `remarks`, `error` | advice, warnings and errors |

pub(crate) mod due;
pub(crate) mod error;
pub(crate) mod escaped_names;
pub(crate) mod groups;
mod hanging;
pub(crate) mod hints;
pub(crate) mod key_partitions;
pub(crate) mod metadata;
pub mod options;
pub(crate) mod remarks;
pub(crate) mod sampling;
pub(crate) mod selected;
pub(crate) mod source;
pub(crate) mod time_names;
pub(crate) mod topic_gaps;
pub(crate) mod transaction_labels;
pub(crate) mod typed_times;
pub(crate) mod views;
pub(crate) mod writers;
