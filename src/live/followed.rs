//! The partitions that programs follow.

use std::collections::{HashMap, HashSet};
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Weak};
use std::time::Instant;

use parking_lot::Mutex;

use crate::client::BrokerId;
use crate::live::partition::ClusterPartition;
use crate::storage::watch::Watched;

#[derive(Debug, Default)]
pub(super) struct Followed {
    pub(super) all: Mutex<FollowedSet>,
    /// Counts the partitions that were added.
    pub(super) added: AtomicU64,
}

#[derive(Debug, Default)]
pub(super) struct FollowedSet {
    pub(super) partitions: HashMap<u64, WatchedPartition>,
    /// The brokers that have a thread. `None` stands for partitions without a leader.
    pub(super) threads: HashSet<Option<BrokerId>>,
}

#[derive(Debug)]
pub(super) struct WatchedPartition {
    pub(super) partition: Arc<ClusterPartition>,
    pub(super) watched: Weak<Watched>,
    pub(super) since: Instant,
}
