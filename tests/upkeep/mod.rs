//! Retention and compaction by topicfs.

mod compact;
mod crash;
mod deleting;
mod mount;
