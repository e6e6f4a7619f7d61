//! `follow`: a file that never ends. Its readers wait for new records.

use std::collections::HashMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::{Mutex, MutexGuard};

use crate::fs::call::Call;
use crate::fs::error::FsError;
use crate::fs::metrics::topics::TopicCounts;
use crate::fs::names::node::{Follow, FollowStart, Node};
use crate::fs::open_files::watches::Watches;
use crate::log::LogError;
use crate::log::partition::announce;
use crate::units::{Offset, Period};
use crate::view::caches::reply_bytes::ReplyBytes;
use crate::view::files::place::PlaceInLog;
use crate::view::find::following::{FollowResult, Following};
use crate::view::find::passing::Filter;
use crate::view::records::partition_view::PartitionView;
use crate::view::records::snapshot::Snapshot;
use crate::view::scope::Isolation;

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
    /// The bytes of reads that a signal has ended before their reply. The next read begins with them.
    undelivered: Mutex<Vec<u8>>,
    turn: Mutex<()>,
}

/// Keeps other reads of a [`FollowFile`] waiting until the bytes of this one are delivered or given back.
///
/// A program repeats an interrupted read at once, and that must not overtake the first one.
#[derive(Debug)]
pub(crate) struct ReadTurn<'a> {
    file: &'a FollowFile,
    _others_wait: MutexGuard<'a, ()>,
}

impl ReadTurn<'_> {
    /// Takes back the bytes of this read, since its caller has not got them.
    pub(crate) fn give_back(self, bytes: &ReplyBytes) {
        self.file.undelivered.lock().splice(..0, bytes.iter().flatten().copied());
    }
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
    /// Opens `node`, the `follow` of a partition or a topic. The file ends once `is_over` is set.
    pub(crate) fn open(
        call: &Call<'_>,
        node: &Node,
        follow: Follow,
        counts: Arc<TopicCounts>,
        is_over: Arc<AtomicBool>,
    ) -> Result<Self, FsError> {
        Self::open_at(call, node, follow, &[], counts, is_over)
    }

    /// Like [`Self::open`], but the partitions that have a place begin there.
    pub(crate) fn open_at(
        call: &Call<'_>,
        node: &Node,
        Follow { format, since }: Follow,
        places: &[PlaceInLog],
        counts: Arc<TopicCounts>,
        is_over: Arc<AtomicBool>,
    ) -> Result<Self, FsError> {
        let offsets = HashMap::<_, _>::from_iter(
            places.iter().map(|place| (place.partition.name.partition, place.offset)),
        );
        let start_of = |view: &PartitionView| {
            offsets.get(&view.partition.name.partition).map_or(since, |next| FollowStart::Offset(*next))
        };
        let filter = match since {
            FollowStart::Time(from) => Filter::Period(Period { from, ..Period::ALL }),
            FollowStart::Now | FollowStart::Offset(_) => Filter::Everything,
        };
        let new = |isolation, watches| Self {
            following: Following::new(isolation, node.shown(format), filter),
            isolation,
            watches,
            is_over,
            counts,
            undelivered: Mutex::default(),
            turn: Mutex::default(),
        };
        if let Node::OfAll(key, _) = node {
            let file = new(key.isolation, Watches::of_topic(call, &key.topic));
            return file.follow_new_partitions(call, &start_of).map(|()| file);
        }
        let key = node.partition().ok_or(FsError::NotFound)?;
        let view = call.view(key)?;
        // The watch begins before the end is looked up, so that no record in between is missed.
        let file = new(key.isolation, Watches::of_partition(call, &view));
        let start = first_offset(&view.snapshot(key.isolation)?, start_of(&view))?;
        // In an outage, a cluster's follower waits for the watch. A directory's watch may be later than a reader.
        let watched = if view.partition.is_live() { file.watches.all() } else { Vec::new() };
        file.following.add_watched(view, start, watched);
        Ok(file)
    }

    /// Begins a read that a signal may end.
    pub(crate) fn take_turn(&self) -> ReadTurn<'_> {
        ReadTurn { file: self, _others_wait: self.turn.lock() }
    }

    /// Reads up to `len` bytes without waiting.
    pub(crate) fn read(&self, call: &Call<'_>, len: usize) -> Result<FollowRead, FsError> {
        // The counter is read first, so that no change during this read is missed.
        let changes = self.changes();
        self.follow_new_partitions(call, &|_| FROM_FIRST_RECORD)?;
        let len = if len >= NEVER_FILLED { len - 1 } else { len };
        let mut out = self.take_undelivered(len);
        if self.is_over() || !out.is_empty() {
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
        self.has_answer_at_hand() || since != self.changes()
    }

    /// Whether a read would return at once.
    pub fn is_ready(&self) -> bool {
        self.has_answer_at_hand() || self.following.is_ready()
    }

    /// If the file shows a whole topic, adds the partitions that it doesn't follow yet.
    fn follow_new_partitions(
        &self,
        call: &Call<'_>,
        start_of: &dyn Fn(&PartitionView) -> FollowStart,
    ) -> Result<(), FsError> {
        let mut behind = Vec::new();
        self.watches.for_each_new_partition(call, |view, watched| {
            let snapshot = view.snapshot(self.isolation)?;
            let since = start_of(&view);
            let start = first_offset(&snapshot, since)?;
            if since != FollowStart::Now {
                behind.push((view.partition.clone(), start));
            }
            self.following.add_watched(view, start, watched);
            Ok(())
        })?;
        if !behind.is_empty() {
            announce(behind.iter().map(|(partition, start)| (&**partition, *start..Offset(i64::MAX))));
        }
        Ok(())
    }

    /// Like [`Self::is_ready`], and also notices partitions that were added.
    pub(crate) fn is_ready_or_new(&self, call: &Call<'_>) -> bool {
        self.follow_new_partitions(call, &|_| FROM_FIRST_RECORD).is_err() || self.is_ready()
    }

    /// Reads up to `len` bytes, and waits until there are some.
    pub(crate) fn wait_for(&self, call: &Call<'_>, len: usize) -> Result<Vec<u8>, FsError> {
        loop {
            let count = call.signal.count();
            match self.read(call, len)? {
                FollowRead::Bytes(bytes) => return Ok(bytes),
                FollowRead::Nothing(changes) if self.has_changed(changes) => {}
                FollowRead::Nothing(_) => call.signal.wait_beyond(count, None),
            }
        }
    }

    fn take_undelivered(&self, len: usize) -> Vec<u8> {
        let mut undelivered = self.undelivered.lock();
        let len = len.min(undelivered.len());
        undelivered.drain(..len).collect()
    }

    /// Whether a read would return without a look at the source.
    fn has_answer_at_hand(&self) -> bool {
        self.is_over() || !self.undelivered.lock().is_empty()
    }

    fn is_over(&self) -> bool {
        self.is_over.load(Ordering::Acquire)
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
