//! Warns in the mount's log when a file turns out to be longer than an estimate that a program got.
//!
//! [`cut_copies`](super::cut_copies) can't fail each copy that stops there. Another process may have asked for the size, or the
//! kernel may read ahead, as it does for `sendfile`. But each such copy reads up to the estimate.

use lru::LruCache;
use parking_lot::Mutex;

use crate::fs::attributes::Attributes;
use crate::fs::attributes::cut_copies::{KEPT_FILES, file_id};
use crate::fs::names::node::Node;
use crate::log::bounded;

/// The smallest estimate of each file since its last warning.
#[derive(Debug)]
pub(crate) struct LowEstimates(Mutex<LruCache<u64, u64>>);

impl Default for LowEstimates {
    fn default() -> Self {
        Self(Mutex::new(bounded::lru(KEPT_FILES)))
    }
}

impl LowEstimates {
    pub(super) fn note(&self, node: &Node, attributes: &Attributes) {
        if !attributes.is_sized && attributes.size > 0 {
            let mut all = self.0.lock();
            let smallest = all.get_or_insert_mut(file_id(node), || attributes.size);
            *smallest = attributes.size.min(*smallest);
        }
    }

    /// Warns if a read that has returned bytes up to `end` has reached an estimate.
    pub(in crate::fs) fn check_read(&self, node: &Node, end: u64) {
        let id = file_id(node);
        let mut all = self.0.lock();
        let Some(estimate) = all.peek(&id).copied().filter(|estimate| *estimate <= end) else { return };
        all.pop(&id);
        drop(all);
        tracing::warn!(
            "a file in {} is longer than its estimate of {estimate} bytes, so a copy of that size is incomplete. `wc -c FILE` tells the exact size",
            node.directory_in_messages()
        );
    }
}
