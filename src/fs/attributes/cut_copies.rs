//! Fails a copy that stops at an estimate, although the file goes on.
//!
//! Python's `tarfile` and some upload tools take the size of a closed file, and copy that many bytes. Batches can be compressed so well
//! that any useful estimate is too small. Most programs that get an estimate read to the end anyway, so only their reads tell them apart:
//!
//! - Without a buffer, the last read is trimmed to end at the estimate. That read fails.
//! - With a buffer, the last read passes the estimate. Closing the file fails.
//! - If the command line has the estimate, the read that reaches it fails. That estimate may have gone to another process, as in
//!   `head -c $(stat -c %s log) log`.
//! - The reads of `sendfile` come from the page cache, and don't show where the program stops. They fail near a low estimate.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io;
use std::ops::Range;

use lru::LruCache;
use parking_lot::Mutex;

use crate::caller::{Caller, ThreadId};
use crate::fs::attributes::Attributes;
use crate::fs::attributes::callers::numbers_in_command;
use crate::fs::error::FsError;
use crate::fs::names::node::Node;
use crate::storage::bounded;

/// A program may list many files before it opens the first one.
const KEPT_FILES: usize = 32_768;
const KEPT_ESTIMATES: usize = 16;

/// The latest estimates of each file.
#[derive(Debug)]
pub(crate) struct Estimates(Mutex<LruCache<u64, FileEstimates>>);

/// Both lists begin with the newest estimate.
#[derive(Debug, Clone, Default)]
struct FileEstimates {
    /// The estimates that any program got, also in a listing.
    shown: Vec<u64>,
    /// The estimates of programs that may copy the file, each with its thread.
    for_copies: Vec<(ThreadId, u64)>,
}

/// An open file of a program that has had estimates of its size.
#[derive(Debug, Clone)]
pub(in crate::fs) struct OpenCopy {
    directory: String,
    estimates: Vec<u64>,
    /// The estimate in its command line.
    limit: Option<u64>,
    /// The bytes of the read that began furthest on, and how many it has asked for.
    furthest: Range<u64>,
    requested_len: usize,
}

impl Default for Estimates {
    fn default() -> Self {
        Self(Mutex::new(bounded::lru(KEPT_FILES)))
    }
}

impl Estimates {
    /// Notes the size that any program gets, if it is an estimate.
    pub(super) fn note_shown(&self, node: &Node, attributes: &Attributes) {
        if !attributes.is_sized && attributes.size > 0 {
            let mut all = self.0.lock();
            keep_newest(
                &mut all.get_or_insert_mut(file_id(node), FileEstimates::default).shown,
                attributes.size,
            );
        }
    }

    pub(super) fn note_for_copy(&self, thread: ThreadId, node: &Node, size: u64) {
        let mut all = self.0.lock();
        keep_newest(
            &mut all.get_or_insert_mut(file_id(node), FileEstimates::default).for_copies,
            (thread, size),
        );
    }

    /// Returns `None` unless the program that opens a file may stop at an estimate. `known_size` is called only if it may have had one.
    pub(in crate::fs) fn copy_by(
        &self,
        caller: &Caller,
        node: &Node,
        known_size: impl FnOnce() -> Option<u64>,
    ) -> Option<OpenCopy> {
        let FileEstimates { shown, for_copies } = self.0.lock().get(&file_id(node))?.clone();
        let limit = numbers_in_command(caller).into_iter().find(|number| shown.contains(number));
        if for_copies.is_empty() && limit.is_none() {
            return None;
        }
        let size = known_size().unwrap_or(u64::MAX);
        let risky = for_copies
            .into_iter()
            .filter(|(thread, estimate)| *estimate < size && caller.thread().is_same_process(*thread));
        let estimates = Vec::from_iter(risky.map(|(_, estimate)| estimate));
        let limit = limit.filter(|limit| *limit < size);
        if estimates.is_empty() && limit.is_none() {
            return None;
        }
        Some(OpenCopy {
            directory: node.directory_in_messages(),
            estimates,
            limit,
            furthest: 0..0,
            requested_len: 0,
        })
    }
}

fn keep_newest<T: PartialEq>(estimates: &mut Vec<T>, newest: T) {
    estimates.retain(|known| *known != newest);
    estimates.insert(0, newest);
    estimates.truncate(KEPT_ESTIMATES);
}

impl OpenCopy {
    /// Notes a read that has asked for `requested_len` bytes, and returns those of `span`. `file_end` is set if they reach it.
    pub(in crate::fs) fn note_read(
        &mut self,
        span: Range<u64>,
        requested_len: usize,
        file_end: Option<u64>,
    ) -> Result<(), FsError> {
        if span.start < self.furthest.start {
            return Ok(());
        }
        if let Some(limit) = self.limit.filter(|limit| span.start < *limit && *limit <= span.end) {
            return Err(self.error(limit));
        }
        let is_trimmed = span.end - span.start == requested_len as u64 && requested_len != self.requested_len;
        self.furthest = match file_end {
            // The program goes by the exact size.
            Some(end) if is_trimmed => end..end,
            None if is_trimmed && self.estimates.contains(&span.end) => return Err(self.error(span.end)),
            _ => span,
        };
        self.requested_len = requested_len;
        Ok(())
    }

    /// Fails if an estimate before `position` is too low. `has_byte` tells whether the file has a byte at a position.
    pub(in crate::fs) fn check_estimates_before(
        &self,
        position: u64,
        has_byte: impl FnOnce(u64) -> Result<bool, FsError>,
    ) -> Result<(), FsError> {
        match self.estimates.iter().copied().chain(self.limit).min() {
            Some(estimate) if estimate < position && has_byte(estimate)? => Err(self.error(estimate)),
            _ => Ok(()),
        }
    }

    /// Fails if the program has stopped with the read that reached an estimate.
    pub(in crate::fs) fn check_closed(&self) -> Result<(), FsError> {
        let reached = self
            .estimates
            .iter()
            .find(|estimate| self.furthest.start < **estimate && **estimate <= self.furthest.end);
        reached.map_or(Ok(()), |estimate| Err(self.error(*estimate)))
    }

    fn error(&self, estimate: u64) -> FsError {
        let cause = format!(
            "a program stops reading at {estimate} bytes, but that size was an estimate, and the file is longer. Run `wc -c FILE` before that program"
        );
        FsError::Source { path: self.directory.clone(), source: io::Error::other(cause) }
    }
}

/// Retention may give a log another node between `stat` and `open`.
fn file_id(node: &Node) -> u64 {
    match node.is_log() {
        true => BuildHasherDefault::<DefaultHasher>::new().hash_one((
            node.topic(),
            node.partition(),
            node.format(),
        )),
        false => node.ino(0),
    }
}
