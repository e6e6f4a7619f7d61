//! `follow`: a file that never ends. Its readers wait for new records.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::fs::error::FsError;
use crate::fs::metrics::topics::TopicCounts;
use crate::fs::mounted::Fs;
use crate::fs::names::grammar;
use crate::fs::names::node::{AllKey, Follow, FollowStart, PartitionKey};
use crate::fs::open_files::watches::Watches;
use crate::log::LogError;
use crate::log::partition::announce;
use crate::units::{Offset, Period};
use crate::view::following::{FollowResult, Following};
use crate::view::format::Format;
use crate::view::passing::Filter;
use crate::view::snapshot::{Isolation, Snapshot};

/// Reads of at least this length leave the last byte free. If a read were filled completely, the kernel could ask for
/// more on behalf of the same program, and hold back the records until more arrive.
const NEVER_FILLED: usize = 64 * 1024;
/// Where a partition is followed from if it was added after the file was opened.
const FROM_FIRST_RECORD: FollowStart = FollowStart::Offset(Offset(0));

/// Whether a path is that of a file that never ends.
pub fn is_follow(path: &Path) -> bool {
    let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    name.strip_prefix("follow").is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

/// A `follow` file that one program has open.
#[derive(Debug)]
pub struct FollowFile {
    following: Following,
    isolation: Isolation,
    watches: Watches,
    is_over: Arc<AtomicBool>,
    counts: Arc<TopicCounts>,
}

/// The result of a read.
#[derive(Debug)]
pub enum FollowRead {
    /// These bytes. No bytes mean the end of the file.
    Bytes(Vec<u8>),
    /// There are no new records yet.
    Nothing(SourceChanges),
}

/// A counter of changes to the source at the time of a read; `None` if the next read may find more in any case.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SourceChanges(Option<u64>);

impl FollowFile {
    /// `changes` is the state of the counter before anything was looked at.
    fn read(&self, len: usize, changes: SourceChanges) -> Result<FollowRead, FsError> {
        let len = if len >= NEVER_FILLED { len - 1 } else { len };
        let mut out = Vec::new();
        if self.is_over() {
            return Ok(FollowRead::Bytes(out));
        }
        Ok(match self.following.read(len, &mut out)? {
            FollowResult::Some => {
                self.counts.read_bytes.add(out.len() as u64);
                FollowRead::Bytes(out)
            }
            FollowResult::NotYet => FollowRead::Nothing(SourceChanges(None)),
            FollowResult::Nothing => FollowRead::Nothing(changes),
        })
    }

    /// Returns the current state of the counter.
    pub fn changes(&self) -> SourceChanges {
        SourceChanges(Some(self.watches.changes()))
    }

    /// Whether new records may have arrived since then.
    pub fn has_changed(&self, since: SourceChanges) -> bool {
        self.is_over() || since != self.changes()
    }

    /// Whether a read would return at once.
    pub fn is_ready(&self) -> bool {
        self.is_over() || self.following.is_ready()
    }

    fn is_over(&self) -> bool {
        self.is_over.load(Ordering::Acquire)
    }
}

impl Fs {
    /// Returns the format of `follow` or `follow.EXTENSION`.
    pub(in crate::fs) fn follow_format(&self, name: &str) -> Option<Format> {
        grammar::format_of(name, "follow", self.formats())
    }

    /// Opens a partition's `follow`.
    pub(in crate::fs) fn follow(&self, key: &PartitionKey, follow: Follow) -> Result<FollowFile, FsError> {
        let view = self.view(key)?;
        // The watch begins before the end is looked up, so that no record in between is missed.
        let file = self.follow_nothing(key.isolation, follow, &key.topic, Watches::of_partition(self, &view));
        let start = first_offset(&view.snapshot(key.isolation)?, follow.since)?;
        file.following.add(view, start);
        Ok(file)
    }

    /// Opens `follow` for all partitions of a topic.
    pub(in crate::fs) fn follow_topic(&self, key: &AllKey, follow: Follow) -> Result<FollowFile, FsError> {
        let file =
            self.follow_nothing(key.isolation, follow, &key.topic, Watches::of_topic(self, &key.topic));
        self.follow_new_partitions(&file, follow.since)?;
        Ok(file)
    }

    fn follow_nothing(
        &self,
        isolation: Isolation,
        Follow { format, since }: Follow,
        topic: &Arc<str>,
        watches: Watches,
    ) -> FollowFile {
        let filter = match since {
            FollowStart::Time(from) => Filter::Period(Period { from, ..Period::ALL }),
            FollowStart::Now | FollowStart::Offset(_) => Filter::Everything,
        };
        let following = Following::new(isolation, format, filter);
        let counts = self.topic_counts.of(Some(topic));
        FollowFile { following, isolation, watches, is_over: self.open_files.is_ending.clone(), counts }
    }

    /// If `file` shows a whole topic, adds the partitions that it doesn't follow yet.
    fn follow_new_partitions(&self, file: &FollowFile, since: FollowStart) -> Result<(), FsError> {
        let mut behind = Vec::new();
        file.watches.for_each_new_partition(self, |view, watched| {
            let snapshot = view.snapshot(file.isolation)?;
            let start = first_offset(&snapshot, since)?;
            if since != FollowStart::Now {
                behind.push((view.partition.clone(), start));
            }
            file.following.add_watched(view, start, watched);
            Ok(())
        })?;
        if !behind.is_empty() {
            announce(behind.iter().map(|(partition, start)| (&**partition, *start..Offset(i64::MAX))));
        }
        Ok(())
    }

    /// Like [`FollowFile::is_ready`], and also notices partitions that were added.
    pub(crate) fn is_follow_ready(&self, file: &FollowFile) -> bool {
        self.follow_new_partitions(file, FROM_FIRST_RECORD).is_err() || file.is_ready()
    }

    /// Reads up to `len` bytes without waiting.
    ///
    /// # Errors
    /// If the source can't be read. `ESTALE` if the log was cut or its front deleted, so that the records after the
    /// last read are missing.
    pub fn read_follow(&self, file: &FollowFile, len: usize) -> Result<FollowRead, FsError> {
        let changes = file.changes();
        self.follow_new_partitions(file, FROM_FIRST_RECORD)?;
        file.read(len, changes)
    }

    /// Reads up to `len` bytes, and waits until there are some.
    ///
    /// # Errors
    /// As for [`Self::read_follow`].
    pub(in crate::fs) fn wait_for(&self, file: &FollowFile, len: usize) -> Result<Vec<u8>, FsError> {
        loop {
            let count = self.signal.count();
            match self.read_follow(file, len)? {
                FollowRead::Bytes(bytes) => return Ok(bytes),
                FollowRead::Nothing(changes) if file.has_changed(changes) => {}
                FollowRead::Nothing(_) => self.signal.wait_beyond(count, None),
            }
        }
    }

    /// Ends all `follow` files, including those that are opened later. Otherwise their readers would keep the mount
    /// from being unmounted.
    pub fn end_follows(&self) {
        self.open_files.is_ending.store(true, Ordering::Release);
        self.signal.raise();
    }
}

fn first_offset(snapshot: &Snapshot, since: FollowStart) -> Result<Offset, LogError> {
    match since {
        FollowStart::Now => snapshot.end(),
        FollowStart::Offset(offset) => Ok(offset.max(snapshot.start()?)),
        FollowStart::Time(time) => match snapshot.first_at(time)? {
            Some(offset) => Ok(offset.max(snapshot.start()?)),
            None => snapshot.end(),
        },
    }
}
