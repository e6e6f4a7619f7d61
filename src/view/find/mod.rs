//! Finds records by offset, time and key, merges partitions, and follows new records.
//!
//! | module | content |
//! |---|---|
//! | `by_offset`, `counting`, `shown` | one record; the n-th record from any offset; the number of records of a segment |
//! | `walk`, `cursor` | all records in a range of offsets; the same in steps, while the log changes |
//! | `skipped` | the gaps in the offsets that a look-up has skipped |
//! | `newest` | a sample of the records that a topic got last |
//! | `times`, `epochs` | finds records by time, and the ends of leader epochs, like a broker |
//! | [`keys`], [`key_history`], [`key_list`] | finds records by key; all records of a key as one file; a list of keys |
//! | `key_search` | lets `--key` use the index of keys, and add to it |
//! | `shown_key` | keys by their decoded text |
//! | `table` | the latest record of each key |
//! | [`filtered`], [`passing`] | the records that pass a filter as one file; finds them |
//! | `period_end` | decides where to stop reading for the late records of a period |
//! | [`merged`] | records of several partitions, merged by time |
//! | [`following`], `follower` | new records for readers that wait |
//!
//! A search by time skips the parts of a segment whose batch headers rule the time out.
//!
//! For a reader of merged partitions that begins at the start of the log, other threads render the partitions ahead, and nothing is
//! measured. Positions in the merged file are found again from checkpoints. A partition is checked for changes only when its
//! records are rendered.

mod by_offset;
mod counting;
pub(crate) mod cursor;
mod epochs;
pub(crate) mod filtered;
mod follower;
pub(crate) mod following;
pub(crate) mod key_history;
pub(crate) mod key_list;
pub(crate) mod key_search;
pub(crate) mod keys;
pub(crate) mod merged;
pub(crate) mod newest;
pub(crate) mod passing;
pub(crate) mod period_end;
mod replicas;
mod shown;
pub(crate) mod shown_key;
mod skipped;
pub(crate) mod table;
mod times;
mod walk;
