//! Warns in the mount's log when a file turns out to be longer than an estimate that a program got.
//!
//! The estimate may have gone to a listing, or to another process than the reader. [`cut_copies`](super::cut_copies) fails such a
//! reader only if its command line has the estimate, as in `head -c $(stat -c %s log) log`.

use lru::LruCache;
use parking_lot::Mutex;

use crate::fs::attributes::Attributes;
use crate::fs::attributes::callers::numbers_in_command;
use crate::fs::attributes::cut_copies::{KEPT_ESTIMATES, KEPT_FILES, file_id};
use crate::fs::names::node::Node;
use crate::storage::bounded;

/// The latest estimates of each file since its last warning.
#[derive(Debug)]
pub(crate) struct LowEstimates(Mutex<LruCache<u64, Vec<u64>>>);

impl Default for LowEstimates {
    fn default() -> Self {
        Self(Mutex::new(bounded::lru(KEPT_FILES)))
    }
}

impl LowEstimates {
    pub(super) fn note(&self, node: &Node, attributes: &Attributes) {
        if !attributes.is_sized && attributes.size > 0 {
            let mut all = self.0.lock();
            let own = all.get_or_insert_mut(file_id(node), Vec::new);
            own.retain(|known| *known != attributes.size);
            own.insert(0, attributes.size);
            own.truncate(KEPT_ESTIMATES);
        }
    }

    /// Returns the estimate of a file that the command line of the thread `caller` has.
    pub(in crate::fs) fn in_command_of(&self, caller: u32, node: &Node) -> Option<u64> {
        let estimates = self.0.lock().peek(&file_id(node))?.clone();
        numbers_in_command(caller)?.into_iter().find(|number| estimates.contains(number))
    }

    /// Warns if a read that has returned bytes up to `end` has reached an estimate.
    pub(in crate::fs) fn check_read(&self, node: &Node, end: u64) {
        let id = file_id(node);
        let mut all = self.0.lock();
        let smallest = all.peek(&id).and_then(|own| own.iter().copied().min());
        let Some(estimate) = smallest.filter(|estimate| *estimate <= end) else { return };
        all.pop(&id);
        drop(all);
        tracing::warn!(
            "a file in {} is longer than its estimate of {estimate} bytes, so a copy of that size is incomplete. `wc -c FILE` prints the exact size",
            node.directory_in_messages()
        );
    }
}
