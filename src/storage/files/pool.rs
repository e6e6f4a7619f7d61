//! Keeps files of the source open between reads.

use std::num::NonZeroUsize;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use lru::LruCache;
use parking_lot::Mutex;

use crate::storage::bounded;
use crate::storage::error::LogError;
use crate::storage::files::remote;
use crate::storage::files::unpacked::UnpackedFiles;
use crate::storage::files::{SegmentId, SourceFile, open_with_stat};
use crate::threads::side_threads::SideThread;

/// A bounded number of open files. Idle ones are closed, since an open file keeps the disk space of a segment that a broker has
/// deleted.
#[derive(Debug)]
pub struct FilePool {
    /// Open files with their last use.
    open: Mutex<LruCache<SegmentId, (Arc<SourceFile>, Instant)>>,
    /// Unpacked copies of compressed segments.
    pub unpacked: Arc<UnpackedFiles>,
}

impl FilePool {
    /// Creates a pool of at most `capacity` open files.
    pub fn new(capacity: NonZeroUsize) -> Self {
        Self { open: Mutex::new(bounded::lru(capacity.get())), unpacked: Arc::default() }
    }

    /// Returns the file at `path`, which must have the identity `id`.
    ///
    /// # Errors
    /// [`LogError::Stale`] if `path` is gone, or names another file now.
    pub fn get(&self, path: &Path, id: SegmentId) -> Result<Arc<SourceFile>, LogError> {
        if let Some(open) = self.find(id) {
            return Ok(open);
        }
        let file = open_same(path, id)?;
        let file = Arc::new(file);
        let unused = self.open.lock().push(id, (file.clone(), Instant::now()));
        unused.into_iter().for_each(|(_, (file, _))| close(file));
        Ok(file)
    }

    /// Returns the file `id` if it is open.
    pub(crate) fn find(&self, id: SegmentId) -> Option<Arc<SourceFile>> {
        let mut open = self.open.lock();
        let (file, used) = open.get_mut(&id)?;
        *used = Instant::now();
        Some(file.clone())
    }

    /// Whether the file `id` is open, or has an unpacked copy.
    pub(crate) fn has(&self, id: SegmentId) -> bool {
        self.open.lock().contains(&id) || self.unpacked.find(id).is_some() || self.unpacked.tiered.is_open(id)
    }

    /// Closes a file, for example after it was deleted.
    pub fn forget(&self, id: SegmentId) {
        let unused = self.open.lock().pop(&id);
        unused.into_iter().for_each(|(file, _)| close(file));
        self.unpacked.forget(id);
    }

    /// Closes files that were not used for `idle`.
    pub fn expire(&self, idle: Duration) {
        let is_idle = |(_, (_, used)): (&SegmentId, &(_, Instant))| used.elapsed() >= idle;
        let pop = || {
            let mut open = self.open.lock();
            if open.peek_lru().is_some_and(is_idle) { open.pop_lru() } else { None }
        };
        std::iter::from_fn(pop).for_each(|(_, (file, _))| close(file));
        self.unpacked.expire();
    }
}

/// Closes a file, unless it is in use. On a file system that may stop answering another thread does this, since closing may hang.
fn close(file: Arc<SourceFile>) {
    if let Some(device) = file.device().filter(|device| remote::is_remote(*device)) {
        SideThread::Close(device).run(move || drop(file));
    }
}

fn open_same(path: &Path, id: SegmentId) -> Result<SourceFile, LogError> {
    let (file, stat) = open_with_stat(path).map_err(|error| LogError::io(path, "open", error))?;
    if SegmentId::from(stat.id) != id {
        return Err(LogError::Stale { path: path.to_owned() });
    }
    Ok(file)
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;
    use crate::storage::files::FileId;
    use crate::storage::files::{open, read_full};

    #[test]
    fn a_fifo_named_like_a_segment_is_refused_at_once() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("00000000000000000000.log");
        assert!(std::process::Command::new("mkfifo").arg(&path).status().unwrap().success());
        assert_eq!(open(&path).unwrap_err().kind(), io::ErrorKind::InvalidInput);
    }

    #[test]
    fn a_replaced_file_is_stale_and_never_read_in_place_of_the_old() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a");
        std::fs::write(&path, "old").unwrap();
        let id = FileId::of(&std::fs::metadata(&path).unwrap()).into();
        let pool = FilePool::new(NonZeroUsize::new(2).unwrap());
        let held = pool.get(&path, id).unwrap();
        std::fs::write(dir.path().join("b"), "new").unwrap();
        std::fs::rename(dir.path().join("b"), &path).unwrap();
        pool.forget(id);
        assert!(matches!(pool.get(&path, id), Err(LogError::Stale { .. })));
        let mut bytes = [0; 3];
        assert_eq!(read_full(&held, &mut bytes, 0).unwrap(), 3);
        assert_eq!(&bytes, b"old");
    }

    #[test]
    fn idle_descriptors_are_closed() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a");
        std::fs::write(&path, "x").unwrap();
        let id = FileId::of(&std::fs::metadata(&path).unwrap()).into();
        let pool = FilePool::new(NonZeroUsize::new(2).unwrap());
        pool.get(&path, id).unwrap();
        pool.expire(Duration::from_secs(60));
        assert_eq!(pool.open.lock().len(), 1);
        pool.expire(Duration::ZERO);
        assert_eq!(pool.open.lock().len(), 0);
    }
}
