//! Notifies the kernel of changes: names and cached pages that are no longer valid, and sizes of opened
//! files.

use std::sync::Arc;

use fuser::{INodeNo, Notifier};

use crate::fs::mounted::Fs;
use crate::fs::names::forgetting::Forget;

/// Starts the thread that invalidates the kernel's caches. A thread that serves requests must not do this:
/// the kernel waits for running reads of the same pages and look-ups in the same directory, which would be a
/// deadlock. Threads that serve requests do raise
/// sizes: [`crate::fs::attributes::sizes`] explains why no reader has locked those pages.
pub(crate) fn begin(fs: &Arc<Fs>, notifier: Notifier) {
    let sizes = notifier.clone();
    fs.raise_sizes_by(move |ino, at, bytes| {
        if let Err(error) = sizes.store(INodeNo(ino), at, bytes) {
            tracing::debug!(ino, %error, "can't update a file's size in the kernel");
        }
    });
    let what = fs.names.forgetting();
    let body = move || {
        for what in what {
            tell(&notifier, &what);
        }
    };
    if let Err(error) = std::thread::Builder::new().name("forget".into()).spawn(body) {
        tracing::warn!(%error, "can't start a thread, so the kernel may cache deleted files and records");
    }
}

fn tell(notifier: &Notifier, what: &Forget) {
    let result = match what {
        Forget::Pages(ino, span) => {
            let (at, end) = (i64::try_from(span.start), i64::try_from(span.end));
            let (Ok(at), Ok(end)) = (at, end) else { return };
            notifier.inval_inode(INodeNo(*ino), at, end.saturating_sub(at))
        }
        Forget::Name(parent, name) => notifier.inval_entry(INodeNo(*parent), name),
    };
    // The kernel returns an error if it has nothing cached, which is harmless.
    if let Err(error) = result {
        tracing::debug!(?what, %error, "can't invalidate the kernel's cache");
    }
}
