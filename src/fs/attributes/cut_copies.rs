//! Fails a copy that stops at an estimate, although the file goes on.
//!
//! Python's `tarfile` and some upload tools take the size of a closed file, and copy that many bytes. Batches can be compressed so well
//! that any useful estimate is too small. Most programs that get an estimate read to the end anyway, so only their reads tell them apart:
//!
//! - Without a buffer, the last read is trimmed to end at the estimate. That read fails.
//! - With a buffer, the last read passes the estimate. Closing the file fails.
//! - If the command line has the estimate, the read that reaches it fails.

use std::collections::HashMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io;
use std::ops::Range;

use lru::LruCache;
use parking_lot::Mutex;

use crate::fs::attributes::callers::is_same_process;
use crate::fs::error::FsError;
use crate::fs::names::node::Node;
use crate::fs::open_files::handles::Handle;
use crate::storage::bounded;
use crate::view::scope::Effort;

/// A program may list many files before it opens the first one.
pub(super) const KEPT_FILES: usize = 32_768;
pub(super) const KEPT_ESTIMATES: usize = 16;

#[derive(Debug)]
pub(crate) struct CutCopies {
    /// For each file, the threads that got an estimate, each with that size.
    estimates: Mutex<LruCache<u64, Vec<(u32, u64)>>>,
    /// By the number of the handle.
    copies: Mutex<HashMap<u64, OpenCopy>>,
}

/// An open file of a program that has had estimates of its size.
#[derive(Debug)]
struct OpenCopy {
    directory: String,
    estimates: Vec<u64>,
    /// The estimate in its command line.
    limit: Option<u64>,
    /// The bytes of the read that began furthest on, and how many it has asked for.
    furthest: Range<u64>,
    requested_len: usize,
}

impl Default for CutCopies {
    fn default() -> Self {
        Self { estimates: Mutex::new(bounded::lru(KEPT_FILES)), copies: Mutex::default() }
    }
}

impl CutCopies {
    pub(super) fn note_estimate(&self, caller: u32, node: &Node, size: u64) {
        let mut all = self.estimates.lock();
        let own = all.get_or_insert_mut(file_id(node), Vec::new);
        own.retain(|known| *known != (caller, size));
        own.insert(0, (caller, size));
        own.truncate(KEPT_ESTIMATES);
    }

    /// Returns whether the reads of this handle have to be watched. `limit` is an estimate in the caller's command line.
    pub(in crate::fs) fn opened(
        &self,
        caller: u32,
        number: u64,
        Handle { node, content, .. }: &Handle,
        limit: Option<u64>,
    ) -> bool {
        let given = self.estimates.lock().get(&file_id(node)).cloned().unwrap_or_default();
        if given.is_empty() && limit.is_none() {
            return false;
        }
        let size = content.size(Effort::Bytes(0)).ok().flatten().unwrap_or(u64::MAX);
        let risky = given
            .into_iter()
            .filter(|(thread, estimate)| *estimate < size && is_same_process(caller, *thread));
        let estimates = Vec::from_iter(risky.map(|(_, estimate)| estimate));
        let limit = limit.filter(|limit| *limit < size);
        if estimates.is_empty() && limit.is_none() {
            return false;
        }
        let directory = node.directory_in_messages();
        self.copies
            .lock()
            .insert(number, OpenCopy { directory, estimates, limit, furthest: 0..0, requested_len: 0 });
        true
    }

    pub(crate) fn watches(&self, number: u64) -> bool {
        self.copies.lock().contains_key(&number)
    }

    /// Notes a read that has asked for `requested_len` bytes, and returns those of `span`. `file_end` is set if they reach it.
    pub(in crate::fs) fn note_read(
        &self,
        number: u64,
        span: Range<u64>,
        requested_len: usize,
        file_end: Option<u64>,
    ) -> Result<(), FsError> {
        let mut copies = self.copies.lock();
        let Some(copy) = copies.get_mut(&number).filter(|copy| span.start >= copy.furthest.start) else {
            return Ok(());
        };
        if let Some(limit) = copy.limit.filter(|limit| span.start < *limit && *limit <= span.end) {
            return Err(copy.error(limit));
        }
        let is_trimmed = span.end - span.start == requested_len as u64 && requested_len != copy.requested_len;
        copy.furthest = match file_end {
            // The program goes by the exact size.
            Some(end) if is_trimmed => end..end,
            None if is_trimmed && copy.estimates.contains(&span.end) => return Err(copy.error(span.end)),
            _ => span,
        };
        copy.requested_len = requested_len;
        Ok(())
    }

    /// Fails if the program has stopped with the read that reached an estimate.
    pub(crate) fn check_closed(&self, number: u64) -> Result<(), FsError> {
        let copies = self.copies.lock();
        let Some(copy) = copies.get(&number) else { return Ok(()) };
        let reached = copy
            .estimates
            .iter()
            .find(|estimate| copy.furthest.start < **estimate && **estimate <= copy.furthest.end);
        reached.map_or(Ok(()), |estimate| Err(copy.error(*estimate)))
    }

    pub(in crate::fs) fn released(&self, number: u64) {
        self.copies.lock().remove(&number);
    }
}

impl OpenCopy {
    fn error(&self, estimate: u64) -> FsError {
        let cause = format!(
            "a program stops reading at {estimate} bytes, but that size was an estimate, and the file is longer. Run `wc -c FILE` before that program"
        );
        FsError::Source { path: self.directory.clone(), source: io::Error::other(cause) }
    }
}

/// Retention may give a log another node between `stat` and `open`.
pub(super) fn file_id(node: &Node) -> u64 {
    match node.is_log() {
        true => BuildHasherDefault::<DefaultHasher>::new().hash_one((
            node.topic(),
            node.partition(),
            node.format(),
        )),
        false => node.ino(0),
    }
}
