//! Lets `tail` read the end of a partition's `log` without measuring the records before it.
//!
//! `tail` needs the size of a file to find its end, and only rendering all records gives that size. But it prints the same bytes for
//! any end of the file that has enough lines. So it gets a file that begins shortly before them.
//!
//! No other reader may get that file:
//!
//! - The kernel has one size for each inode. So `tail` gets a provisional inode, which is given out once, under a name that the
//!   kernel doesn't cache. The inode can't be opened a second time.
//! - The program and all its options must be known.
//! - `tail -F` prints a file from its start if it has appeared later. It doesn't seek to the end first, and then gets the whole log.
//!
//! | module | content |
//! |---|---|
//! | `program`, `options` | recognises a real `tail`; finds out how much it prints |
//! | `search` | finds an end that is long enough |
//! | `readers` | the inodes that `tail` has open |
//! | `operations` | the part of this module in look-ups, `open`, `stat` and `read` |

mod operations;
mod options;
pub(super) mod program;
pub(super) mod readers;
mod search;
