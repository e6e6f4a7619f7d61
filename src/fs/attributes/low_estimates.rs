//! Warns in the mount's log when a file was longer than an estimate that a program got. Records that came later don't count.
//!
//! The estimate may have gone to a listing, or to another process than the reader. [`cut_copies`](super::cut_copies) fails such a
//! reader only if its command line has the estimate, as in `head -c $(stat -c %s log) log`.

use lru::LruCache;
use parking_lot::Mutex;

use crate::fs::attributes::Attributes;
use crate::fs::attributes::callers::numbers_in_command;
use crate::fs::attributes::cut_copies::{KEPT_ESTIMATES, KEPT_FILES, file_id};
use crate::fs::attributes::growth::EarlierEnds;
use crate::fs::call::Call;
use crate::fs::content::content_cache::ContentCache;
use crate::fs::names::node::Node;
use crate::storage::bounded;

/// The latest estimates of each file since its last warning.
#[derive(Debug)]
pub(crate) struct LowEstimates(Mutex<LruCache<u64, Vec<Estimate>>>);

#[derive(Debug)]
struct Estimate {
    size: u64,
    ends: Option<EarlierEnds>,
}

impl Default for LowEstimates {
    fn default() -> Self {
        Self(Mutex::new(bounded::lru(KEPT_FILES)))
    }
}

impl LowEstimates {
    pub(super) fn note(&self, call: &Call<'_>, node: &Node, attributes: &Attributes) {
        if !attributes.is_sized && attributes.size > 0 {
            let estimate = Estimate { size: attributes.size, ends: EarlierEnds::of(call, node) };
            let mut all = self.0.lock();
            let own = all.get_or_insert_mut(file_id(node), Vec::new);
            own.retain(|known| known.size != estimate.size);
            own.insert(0, estimate);
            own.truncate(KEPT_ESTIMATES);
        }
    }

    /// Returns the estimate of a file that the command line of the thread `caller` has.
    pub(in crate::fs) fn in_command_of(&self, caller: u32, node: &Node) -> Option<u64> {
        let estimates = Vec::from_iter(
            self.0.lock().peek(&file_id(node)).filter(|own| !own.is_empty())?.iter().map(|known| known.size),
        );
        numbers_in_command(caller)?.into_iter().find(|number| estimates.contains(number))
    }

    /// Warns if a read that has returned bytes up to `end` has reached an estimate, unless the file has only outgrown it.
    pub(in crate::fs) fn check_read(&self, call: &Call<'_>, contents: &ContentCache, node: &Node, end: u64) {
        let id = file_id(node);
        let take_reached =
            |own: &mut Vec<Estimate>| Vec::from_iter(own.extract_if(.., |known| known.size <= end));
        let mut reached = self.0.lock().peek_mut(&id).map(take_reached).unwrap_or_default();
        reached.sort_unstable_by_key(|estimate| estimate.size);
        let was_low = |estimate: &Estimate| {
            let earlier_size = estimate.ends.as_ref().and_then(|ends| ends.size(call, contents, node));
            earlier_size.is_none_or(|size| size > estimate.size)
        };
        let Some(Estimate { size: estimate, .. }) = reached.into_iter().find(was_low) else { return };
        self.0.lock().pop(&id);
        tracing::warn!(
            "a file in {} is longer than its estimate of {estimate} bytes, so a copy of that size is incomplete. `wc -c FILE` prints the exact size",
            node.directory_in_messages()
        );
    }
}
