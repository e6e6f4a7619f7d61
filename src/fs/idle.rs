//! Closes unused files and forgets deleted partitions, so that deleted segments keep neither disk space nor memory.

use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use crate::catalog::Tree;
use crate::fs::mounted::Fs;
use crate::fs::names::node::Node;
use crate::storage::files::sys::return_free_memory;

/// How long a file may be unused before it is closed.
const IDLE: Duration = Duration::from_secs(2);
/// Groups and transactions stay in memory longer, since finding them again means reading whole topics.
const IDLE_COORDINATORS: Duration = Duration::from_secs(600);
/// The longest time between two looks for old records in the cache.
const EXPIRY_INTERVAL: Duration = Duration::from_secs(600);
/// Each thread's heap keeps its largest size, unless the allocator is told to return free pages.
const TRIM_INTERVAL: Duration = Duration::from_secs(20);

impl Fs {
    /// Starts a thread that closes unused files and forgets deleted partitions. It ends with the file system.
    pub fn close_idle_files(self: &Arc<Self>) {
        let fs = Arc::downgrade(self);
        let work = move || {
            let (mut known, mut gone) = (Arc::default(), Vec::new());
            let (mut expired, mut trimmed) = (SystemTime::now(), Instant::now());
            while let Some(fs) = fs.upgrade() {
                if !expired
                    .elapsed()
                    .is_ok_and(|time| time < EXPIRY_INTERVAL.min(fs.options.cache.max_age / 4))
                {
                    fs.options.cache.expire();
                    expired = SystemTime::now();
                }
                fs.source.close_idle(IDLE);
                fs.contents.close_idle(IDLE);
                fs.open_files.handles.expire_readers(IDLE);
                fs.open_files.name_followers.forget_ended();
                fs.names.copiers.forget_ended();
                fs.views.shared.give_up_idle();
                fs.coordinators.expire(IDLE_COORDINATORS);
                fs.names.forgetting.forget_oldest(&fs.names.inodes, Instant::now());
                fs.names.deferred.drop_forgotten_directories(&fs.names.inodes);
                let tree = fs.source.tree();
                if !Arc::ptr_eq(&tree, &known) {
                    fs.forget_gone(&tree);
                    known = tree;
                }
                gone.extend(fs.source.take_gone());
                fs.views.shared.forget_segments(&mut gone);
                if trimmed.elapsed() >= TRIM_INTERVAL {
                    // A shared mount is never idle, and its spare buffers grow to the largest size that any reader has needed.
                    fs.views.shared.buffers.give_up();
                    return_free_memory();
                    trimmed = Instant::now();
                }
                drop(fs);
                std::thread::sleep(IDLE);
            }
        };
        if let Err(error) = std::thread::Builder::new().name("idle-files".into()).spawn(work) {
            tracing::warn!(%error, "can't start a thread, so idle files stay open");
        }
    }

    /// Drops the cached state of deleted partitions. Open files keep what they need.
    fn forget_gone(&self, tree: &Tree) {
        let gone = self.views.forget_gone(tree);
        if gone.is_empty() {
            return;
        }
        self.names.forget_gone(&gone, tree);
        self.contents.forget(|node| match node {
            Node::Of(key, _) => tree.partition(&key.topic, &key.label).is_none(),
            Node::OfAll(key, _) => !tree.topics.contains_key(&*key.topic),
            _ => false,
        });
    }
}
