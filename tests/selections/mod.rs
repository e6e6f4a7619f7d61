//! Files that select or merge records: by time, by key, by transaction, and across partitions.

mod aborted;
mod all;
mod by_key;
mod head_tail;
mod time_indexes;
mod times;
mod transactions;
mod ways;
mod wide;
