//! Reports growth of open files to programs that watch them with inotify.
//!
//! The kernel tells such programs only of changes that are made through the mount. So a thread touches each open file
//! through the mount when it has grown.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::fs::call::Call;
use crate::fs::names::node::{AllItem, Item, Node};
use crate::fs::names::paths::path_of;
use crate::fs::open_files::watches::Watches;

/// The shortest time between two touches of a file.
const AT_MOST_EVERY: Duration = Duration::from_millis(200);
/// A touch of a merged file looks at each of its partitions. So its touches are at least this far apart for each watch.
const PAUSE_PER_WATCH: Duration = Duration::from_micros(500);

/// Open files that grow, by inode number.
#[derive(Debug, Default)]
pub struct Growing {
    files: Mutex<HashMap<u64, GrowingFile>>,
    /// Set if a thread reports the new sizes of growing files to the kernel.
    is_enabled: AtomicBool,
}

/// An open file that grows.
#[derive(Debug)]
struct GrowingFile {
    path: Arc<str>,
    watches: Arc<Watches>,
    /// The number of changes when the file was last touched.
    changes_at_touch: u64,
    touched: Option<Instant>,
    opens: u64,
}

impl Growing {
    /// Watches growing files that are opened from now on. The caller reports their growth to the kernel.
    pub fn enable(&self) {
        self.is_enabled.store(true, Ordering::Release);
    }

    /// Watches the partitions that were added to the topics of merged files.
    pub(crate) fn watch_new_partitions(&self, call: &Call<'_>) {
        // Watching may block, so it happens without the lock.
        let all: Vec<_> = self.files.lock().values().map(|open| open.watches.clone()).collect();
        all.iter().for_each(|watches| watches.watch_new_partitions(call));
    }

    /// Returns the paths of files that may have grown since they were last touched. Files that were touched just now
    /// come later: the second value says how long to wait for the next one.
    pub(in crate::fs) fn take_grown_unless(
        &self,
        must_wait: impl Fn(u64) -> bool,
    ) -> (Vec<Arc<str>>, Option<Duration>) {
        let (mut grown, mut wait) = (Vec::new(), None);
        for (ino, open) in self.files.lock().iter_mut() {
            let changes = open.watches.changes();
            if changes == open.changes_at_touch {
                continue;
            }
            let watches = u32::try_from(open.watches.count()).unwrap_or(u32::MAX);
            let pause = AT_MOST_EVERY.max(PAUSE_PER_WATCH * watches);
            let since = open.touched.map_or(pause, |touched| touched.elapsed());
            let since = if must_wait(*ino) { Duration::ZERO } else { since };
            if since < pause {
                let left = pause - since;
                wait = Some(wait.map_or(left, |wait: Duration| wait.min(left)));
                continue;
            }
            (open.changes_at_touch, open.touched) = (changes, Some(Instant::now()));
            grown.push(open.path.clone());
        }
        (grown, wait)
    }

    /// Counts a closed handle of a growing file.
    pub(crate) fn released(&self, ino: u64) {
        let mut files = self.files.lock();
        let Some(open) = files.get_mut(&ino) else { return };
        open.opens = open.opens.saturating_sub(1);
        let gone = if open.opens == 0 { files.remove(&ino) } else { None };
        // Dropping the entry ends watches, which must not happen under the lock.
        drop(files);
        drop(gone);
    }

    /// Watches a file that was opened, if it grows.
    pub(crate) fn opened(&self, call: &Call<'_>, ino: u64, node: &Node) {
        if !self.is_enabled.load(Ordering::Acquire) {
            return;
        }
        let grows = match node {
            Node::Of(_, Item::Records(records)) => records.end.is_none(),
            Node::OfAll(_, AllItem::Records(records)) => records.ends.is_none(),
            _ => false,
        };
        let Some(path) = grows.then(|| path_of(call, node)).flatten() else { return };
        let Some(watches) = Watches::of(call, node).map(Arc::new) else { return };
        let mut files = self.files.lock();
        let open = files.entry(ino).or_insert_with(|| {
            let changes_at_touch = watches.changes();
            GrowingFile { path: path.into(), watches, changes_at_touch, touched: None, opens: 0 }
        });
        open.opens += 1;
    }
}
