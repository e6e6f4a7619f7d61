//! Files and directories that programs have open.
//!
//! | module | content |
//! |---|---|
//! | [`handles`] | the open files by handle number |
//! | `opener` | the program that has opened a file |
//! | `name_followers` | how far each `tail -F` has read |
//! | [`waiting`], [`measuring`] | requests that wait for sizes and indexes; finding these in the background |
//! | [`follow`] | files whose readers wait for new records |
//! | [`growing`] | tells programs that watch a file of its growth |
//! | `locks` | the locks that programs hold in a mount for appending |
//! | `watches` | counts the changes of the partitions that a file shows |

pub mod follow;
pub mod growing;
pub mod handles;
pub(crate) mod locks;
pub mod measuring;
pub(super) mod name_followers;
pub(super) mod opener;
pub mod waiting;
pub(crate) mod watches;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::caller::ThreadId;
use crate::fs::attributes::cut_copies::Estimates;
use crate::fs::attributes::size_waits::SizeWaits;
use crate::fs::attributes::sizes::ReportedSizes;
use crate::fs::error::FsError;
use crate::fs::log_ends::readers::EndReaders;
use crate::fs::open_files::follow::FollowFile;
use crate::fs::open_files::growing::Growing;
use crate::fs::open_files::handles::{Content, Handles};
use crate::fs::open_files::measuring::Measuring;
use crate::fs::open_files::name_followers::NameFollowers;
use crate::storage::files::SourceFile;
use crate::threads::signal::Signal;

/// The files that programs have open, and the background work for them.
#[derive(Debug)]
pub struct OpenFiles {
    pub(super) handles: Handles,
    pub(crate) reported_sizes: ReportedSizes,
    pub(super) name_followers: NameFollowers,
    pub(super) size_waits: SizeWaits,
    pub(super) measuring: Measuring,
    pub(super) end_readers: EndReaders,
    pub(super) estimates: Estimates,
    /// The open files whose growth is reported to the kernel.
    pub growing: Growing,
    /// Set before unmounting, so that `follow` files end.
    pub(super) is_ending: Arc<AtomicBool>,
}

impl OpenFiles {
    /// `signal` is raised whenever a measurement ends.
    pub(super) fn new(signal: Arc<Signal>) -> Self {
        Self {
            handles: Handles::default(),
            reported_sizes: ReportedSizes::default(),
            name_followers: NameFollowers::default(),
            size_waits: SizeWaits::default(),
            measuring: Measuring::new(signal),
            end_readers: EndReaders::default(),
            estimates: Estimates::default(),
            growing: Growing::default(),
            is_ending: Arc::default(),
        }
    }

    /// Whether the mount is about to end, so that no request may wait any more.
    pub fn is_ending(&self) -> bool {
        self.is_ending.load(Ordering::Acquire)
    }

    /// Renders ahead of a program that reads sequentially. `len` bytes at `at` were just read.
    pub fn read_ahead(&self, handle: u64, at: u64, len: usize) {
        let Ok(handle) = self.handles.get(handle) else { return };
        if let Content::RecordFile(record_file, _) = &handle.content {
            record_file.read_ahead(&handle.reader, at, len);
        }
    }

    /// Whether the kernel has to report each `close` of a handle that is no append file.
    pub(crate) fn needs_close(&self, handle: u64) -> bool {
        self.handles.get(handle).is_ok_and(|handle| handle.opener.needs_close())
    }

    /// Notes such a `close`. Fails if the program has stopped reading at an estimate.
    pub(crate) fn close(&self, thread: ThreadId, handle: u64) -> Result<(), FsError> {
        self.handles.get(handle).map_or(Ok(()), |handle| handle.opener.close(thread))
    }

    /// Returns the source file that a handle has open.
    pub fn source_file(&self, handle: u64) -> Option<Arc<SourceFile>> {
        match &self.handles.get(handle).ok()?.content {
            Content::Source(file) => Some(file.clone()),
            _ => None,
        }
    }

    /// Returns the `follow` file that a handle has open.
    pub fn follow_file(&self, handle: u64) -> Option<Arc<FollowFile>> {
        match &self.handles.get(handle).ok()?.content {
            Content::Follow(file) => Some(file.clone()),
            _ => None,
        }
    }

    /// Returns the paths of growing files that have to be touched now, and how long to wait for the next one.
    pub fn take_grown(&self) -> (Vec<Arc<str>>, Option<Duration>) {
        self.growing.take_grown_unless(|ino| self.reported_sizes.may_be_raised(ino))
    }
}
