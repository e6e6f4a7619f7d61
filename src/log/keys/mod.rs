//! The index for `by-key`: says which batches of a partition have a key. One scan builds it; later scans continue where the last one
//! ended.
//!
//! An entry has 20 bytes: 64 bits of the key's hash, the offset of the key's last record in a batch, and the position of that batch.
//! There is one entry per key and batch. For a topic of many small records, that is about a fifth of the memory of a hash map with all
//! keys. Keys aren't stored. A look-up reads the batch and compares the real key. So hash collisions, compacted batches and aborted
//! transactions only cost time, and never give a wrong answer.
//!
//! Entries are sorted in runs. Each run belongs to neighbouring segments. New runs are in memory, and are merged when there are many.
//! They move to files when all indexes of the mount take more than `by_key.max_memory`. The entries of sealed segments are saved in
//! the cache, where the next mount finds them. A saved file names its segments by device, inode, size, ctime and checksums of their
//! first and last bytes. A cluster's log is indexed by ranges of offsets instead, see `stretches`.
//!
//! We don't use a store such as RocksDB or redb. It would add a log, transactions and recovery for data that is written once, in
//! order, and can be rebuilt.
//!
//! | module | content |
//! |---|---|
//! | `hash` | the 64-bit hash of a key |
//! | `entry` | an entry of the index |
//! | `index`, `entries` | the index of a partition; its entries at one time |
//! | `keying` | whether keys are indexed as stored or as shown |
//! | `collector` | makes the entries of batches |
//! | `space` | the limits for memory and for the cache |
//! | `batch` | reads the batch of an entry |
//! | `run` | sorted entries in memory or in a file, and merging them |
//! | `sorted_file` | the format of files with entries |
//! | `saved` | saves runs in the cache, and loads them |
//! | `latest` | finds the latest record of all keys at once, for tables |
//! | `run_set` | updates the runs of a partition in files |
//! | `stretch`, `stretches` | the entries for some offsets of a cluster's log; all of them, and when they are saved |
//! | `fetched` | adds the records of a cluster's log to its stretches |
//! | `ranges`, `skips` | sets of offsets; those that `--key` needn't read |
//!
//! A second index has the hashes of decoded keys. `view::find::shown_key` uses it.

mod batch;
mod collector;
mod entries;
mod entry;
mod fetched;
pub(crate) mod hash;
mod index;
mod keying;
pub(crate) mod latest;
mod ranges;
mod run;
mod run_set;
mod saved;
mod skips;
mod sorted_file;
mod space;
mod stretch;
mod stretches;

pub(crate) use batch::batch;
pub(crate) use batch::batches;
pub(crate) use entries::{Entries, index_error};
pub(crate) use entry::Entry;
pub(crate) use entry::{ENVELOPED, FIRST_KEY_HASH, FRAMED, MISFITS};
pub(crate) use fetched::confirm_all;
pub(crate) use index::{BuildOptions, KeyIndex};
pub(crate) use keying::{Keying, Misfits};
pub(crate) use ranges::Ranges;
pub(crate) use space::KeySpace;
pub(crate) use stretch::Collector;
