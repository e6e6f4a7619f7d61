//! Retention and compaction by topicfs.

mod compact;
mod crash;
mod deleting;
mod full_disk;
mod mount;
