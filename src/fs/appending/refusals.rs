//! Remembers input that was not stored, for `.topicfs/problems`, `sync` and `topicfs umount`.
//!
//! A refusal is a loss if the writer may not know of it. An error of `close` doesn't count as known, since shells ignore it.

use std::collections::VecDeque;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;

use crate::fs::call::Call;
use crate::fs::names::node::PartitionKey;
use crate::input::LineFormat;
use crate::input::writer::{LineWriter, WriteError};
use crate::log::problem::{Kind, Problem};

/// How many refusals `.topicfs/problems` shows.
const KEPT_REFUSALS: usize = 100;

/// The topic that a file appends to, and the partition if it is only one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Destination {
    pub(super) topic: Arc<str>,
    pub(super) partition: Option<PartitionKey>,
}

impl Destination {
    /// Names the destination in messages.
    pub(super) fn path(&self, call: &Call<'_>) -> PathBuf {
        let Self { topic, partition } = self;
        match partition.as_ref().and_then(|key| call.view(key).ok()) {
            Some(view) => view.partition.origin.path().to_owned(),
            None => Path::new(&**topic).join(partition.as_ref().map_or("", |key| &key.label)),
        }
    }
}

/// The calls that fail because of a loss. `topicfs umount` always does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Audience {
    /// Also the next sync of the destination.
    AnySync,
    /// Also the next sync by a program that hasn't written through the file, such as `sync FILE`.
    SyncWithoutWrites,
    Unmount,
}

/// The refusals of a mount.
#[derive(Debug, Default)]
pub(crate) struct Refusals(Mutex<RefusalList>);

#[derive(Debug, Default)]
struct RefusalList {
    recent: VecDeque<Problem>,
    count: u64,
    has_losses: bool,
    /// Topics and partitions with losses since their last sync.
    unsynced: Vec<(Destination, Audience)>,
}

impl Refusals {
    /// Reports in the mount's log and in `.topicfs/problems` why a record isn't appended. Only the latter quotes the line, since the
    /// log may be syslog.
    pub(super) fn report(&self, writer: &LineWriter, error: &WriteError) {
        let earlier = match writer.records() {
            _ if matches!(error, WriteError::Partly { .. } | WriteError::Ended) => String::new(),
            0 => String::new(),
            1 => ". 1 earlier record of the same file was appended".to_owned(),
            records => format!(". {records} earlier records of the same file were appended"),
        };
        let partition = writer.sink().path();
        tracing::warn!(partition = %partition.display(), "not appended: {}{earlier}", error.without_quotes());
        self.remember(partition, &format!("{error}{earlier}"));
    }

    /// Like [`Self::report`], with a text as the cause. It must not quote a record.
    pub(super) fn add(&self, partition: &Path, cause: &str) {
        tracing::warn!(partition = %partition.display(), "not appended: {cause}");
        self.remember(partition, cause);
    }

    fn remember(&self, partition: &Path, cause: &str) {
        let RefusalList { recent, count, .. } = &mut *self.0.lock();
        *count += 1;
        if recent.len() == KEPT_REFUSALS {
            recent.pop_front();
        }
        recent.push_back(Problem::of_file(partition, Kind::Refused, cause.to_owned()));
    }

    /// Returns the number of refusals since mounting.
    pub(crate) fn count(&self) -> u64 {
        self.0.lock().count
    }

    /// Returns the most recent refusals.
    pub(crate) fn problems(&self) -> Vec<Problem> {
        self.0.lock().recent.iter().cloned().collect()
    }

    /// Notes that a writer may take refused input for stored.
    pub(super) fn note_loss(&self, key: &Destination, audience: Audience) {
        let mut list = self.0.lock();
        list.has_losses = true;
        let loss = (key.clone(), audience);
        if audience != Audience::Unmount && !list.unsynced.contains(&loss) {
            list.unsynced.push(loss);
        }
    }

    /// Whether there was any loss since mounting.
    pub(crate) fn has_losses(&self) -> bool {
        self.0.lock().has_losses
    }

    /// Whether a sync of the partitions that `is_synced` accepts has to fail. Each loss makes one sync fail.
    pub(super) fn take_unsynced(&self, is_synced: impl Fn(&Destination) -> bool, has_written: bool) -> bool {
        let is_told = |audience| audience == Audience::AnySync || !has_written;
        self.0.lock().unsynced.extract_if(.., |(key, audience)| is_synced(key) && is_told(*audience)).count()
            > 0
    }
}

/// Recognises a write that begins with the same line as a refused one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Fingerprint {
    len: usize,
    hash: u64,
}

impl Fingerprint {
    /// Makes the fingerprint of the first line in `bytes`.
    pub(super) fn of(format: LineFormat, bytes: &[u8]) -> Self {
        let end = format.terminator().and_then(|terminator| memchr::memchr(terminator, bytes));
        let line = end.and_then(|end| bytes.get(..=end)).unwrap_or(bytes);
        Self { len: line.len(), hash: hash(line) }
    }

    pub(super) fn begins(self, bytes: &[u8]) -> bool {
        bytes.get(..self.len).is_some_and(|line| hash(line) == self.hash)
    }
}

fn hash(bytes: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    bytes.hash(&mut hasher);
    hasher.finish()
}
