//! Answers `stat` with the size that its caller needs: an estimate at once, or the exact size after measuring the file.

use std::time::Instant;

use crate::fs::attributes::Attributes;
use crate::fs::attributes::caching::Validity;
use crate::fs::attributes::callers::SizeNeed;
use crate::fs::attributes::sizes::PAGE;
use crate::fs::error::{FsError, retry_if_transactions_changed};
use crate::fs::metrics::requests::{Requests, WaitsFor};
use crate::fs::mounted::{Fs, IsWanted};
use crate::fs::names::node::{AllItem, Item, Node};
use crate::fs::open_files::handles::Content;
use crate::fs::open_files::measuring::Measurable;
use crate::fs::request::Request;
use crate::view::record_file::Effort;

/// How much more of a file is downloaded after its caller has gone, at most.
const DOWNLOAD_STEP: u64 = 16 * 1024 * 1024;

impl Fs {
    /// Answers `stat`. Waits while the size of an open file is measured.
    ///
    /// # Errors
    /// If the source can't be read.
    pub fn stat_measured(&self, ino: u64, is_wanted: IsWanted<'_>) -> Result<Attributes, FsError> {
        self.stat_for(0, ino, is_wanted)
    }

    /// Like [`Self::stat_measured`], for the thread `caller`. A program that follows a tail sees the inode number with
    /// which it has opened the tail.
    pub(crate) fn stat_for(
        &self,
        caller: u32,
        ino: u64,
        is_wanted: IsWanted<'_>,
    ) -> Result<Attributes, FsError> {
        let followed = self.request().followed_tails(caller, ino);
        let stat = |ino| self.stat_or_last(&Stat { caller, ino, followed: &followed, is_wanted });
        let attributes = match (stat(ino), followed.first()) {
            // See `open_for`.
            (Err(error), Some(own)) if error.errno() == libc::ESTALE => stat(*own)?,
            (attributes, _) => attributes?,
        };
        Ok(Attributes {
            ino: self.names.shown_number(followed.first().copied().unwrap_or(ino)),
            ..attributes
        })
    }

    /// Returns the size from which `lseek` finds data and holes. `None` for a program that reads as a stream: `grep`
    /// takes a file for binary if it has a hole before the estimate that `grep` was given.
    pub(crate) fn size_for_holes(
        &self,
        caller: u32,
        ino: u64,
        is_wanted: IsWanted<'_>,
    ) -> Result<Option<u64>, FsError> {
        if SizeNeed::of(caller) == SizeNeed::Streams {
            return Ok(None);
        }
        Ok(Some(self.stat_for(caller, ino, is_wanted)?.size))
    }

    /// If the source is too slow, a program that has had an exact size of the open file gets that again. An error would
    /// end `tail -f`, and a smaller size would make it print the file anew.
    fn stat_or_last(&self, stat: &Stat<'_>) -> Result<Attributes, FsError> {
        let sizes = &self.open_files.reported_sizes;
        match self.request().stat_as_needed(stat) {
            Ok(attributes) => Ok(sizes.answer_stat(stat.caller, attributes)),
            Err(error) if error.errno() == libc::ETIMEDOUT => {
                sizes.last_exact(stat.caller, stat.ino).ok_or(error)
            }
            Err(error) => Err(error),
        }
    }

    /// Measures a file of a data directory in the background.
    fn measure(&self, stat: &Stat<'_>, content: &Content) -> Result<(), FsError> {
        let (measurable, directory) = (Measurable::File(content.clone()), self.data_directory_of(stat.ino));
        let measurement = self.open_files.measuring.begin(stat.ino, &directory, measurable);
        let wait =
            |deadline| self.wait_for_measurement(&measurement, WaitsFor::Size, deadline, stat.is_wanted);
        if wait(Some(Instant::now() + self.options.measure_wait)) {
            return Ok(());
        }
        if self.open_files.reported_sizes.last_exact(stat.caller, stat.ino).is_none() && (stat.is_wanted)() {
            tracing::warn!(
                ino = stat.ino,
                "measuring takes longer than measure_wait, and a program waits for the size; `topicfs index` avoids that"
            );
            if wait(None) {
                return Ok(());
            }
        }
        Err(given_up())
    }

    /// Downloads a file in steps from position `from` on, as long as the caller waits.
    fn download(&self, stat: &Stat<'_>, content: &Content, from: u64) -> Result<(), FsError> {
        let _wait = Requests::of_process().waits(WaitsFor::Size);
        let mut at = from + DOWNLOAD_STEP;
        while !self.read_reply(content, at, 1)?.is_empty() {
            if !(stat.is_wanted)() {
                return Err(given_up());
            }
            at += DOWNLOAD_STEP;
        }
        Ok(())
    }
}

/// A `stat` that is being answered.
struct Stat<'a> {
    caller: u32,
    ino: u64,
    /// The inodes of tails that the caller can read on.
    followed: &'a [u64],
    is_wanted: IsWanted<'a>,
}

impl Request<'_> {
    fn stat_as_needed(&self, stat: &Stat<'_>) -> Result<Attributes, FsError> {
        let node = self.names.inodes.get(stat.ino)?;
        let is_open = self.names.inodes.opens(stat.ino) > 0;
        let mut attributes = self.stat(stat.ino, stat.followed).map_err(|error| {
            // The kernel looks the name up again, and then gets its stand-in.
            if !is_open && error.is_unreadable() { FsError::UnknownHandle } else { error }
        })?;
        if attributes.is_sized && node.unreadable().is_none() && self.stands_for_partition(&node).is_none() {
            return Ok(attributes);
        }
        match SizeNeed::of(stat.caller) {
            SizeNeed::Streams | SizeNeed::Checks => {
                if !attributes.is_sized && !self.is_known_empty(&node) {
                    attributes.size = PAGE;
                }
                Ok(attributes)
            }
            SizeNeed::Lists => Ok(self.estimated(&node, attributes)),
            SizeNeed::ExactWhenOpen if !is_open => Ok(self.estimated(&node, attributes)),
            SizeNeed::ExactWhenOpen | SizeNeed::Exact => {
                // The partition may be back before the file is opened, and the program would copy a single byte.
                if let Some(unreadable) = node.unreadable() {
                    return Err(self.error_of(unreadable));
                }
                if attributes.is_sized {
                    return Ok(attributes);
                }
                attributes.set_size(self.exact_size(stat, &node)?);
                attributes.lasting = Validity::Changing;
                Ok(attributes)
            }
        }
    }

    /// Finds the size of a file, however long that takes.
    fn exact_size(&self, stat: &Stat<'_>, node: &Node) -> Result<Option<u64>, FsError> {
        let content = match node {
            _ if self.names.inodes.opens(stat.ino) == 0 => self.content(stat.ino, node)?,
            Node::Of(key, Item::Records(records)) => {
                Content::RecordFile(self.record_file(key, records)?, Vec::new())
            }
            Node::OfAll(key, AllItem::Records(records)) => Content::Merged(self.merged(key, records)?),
            Node::Of(key, Item::Dump(dump)) => Content::Dump(self.dump(key, dump)?),
            _ => match self.open_files.handles.content_of(|handle| handle.ino == stat.ino) {
                Some(content) => content,
                None => self.content(stat.ino, node)?,
            },
        };
        match &content {
            Content::Bytes(text) => {
                return Ok(Some(self.open_files.reported_sizes.promise(stat.caller, stat.ino, text)));
            }
            Content::Manifest(_) => return self.manifest_size(stat, &content).map(Some),
            _ if self.source.live_cluster().is_none() => self.measure(stat, &content)?,
            // A download runs in the request's own thread, so that it ends with its caller.
            _ => {
                let last = self.open_files.reported_sizes.last_exact(stat.caller, stat.ino);
                self.download(stat, &content, last.map_or(0, |last| last.size))?;
            }
        }
        // This adds the records that came meanwhile, or meets the error at which the measurement has ended.
        retry_if_transactions_changed(|| Ok(content.size(Effort::All)?))
    }

    /// Generates a manifest to its end, as long as the caller waits.
    fn manifest_size(&self, stat: &Stat<'_>, manifest: &Content) -> Result<u64, FsError> {
        let mut size = 0;
        while (stat.is_wanted)() {
            match self.read_reply(manifest, size, usize::MAX)?.len() {
                0 => return Ok(size),
                len => size += len as u64,
            }
        }
        Err(given_up())
    }
}

fn given_up() -> FsError {
    FsError::Source { path: "measuring a file".to_owned(), source: std::io::ErrorKind::TimedOut.into() }
}
