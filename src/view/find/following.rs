//! The content of `follow`: new records of one partition, or of several, merged by time as far as they have arrived.
//!
//! A read looks only at partitions that have changed, so idle ones cost almost nothing.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::io;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::log::LogError;
use crate::storage::files::memory;
use crate::storage::watch::Watched;
use crate::units::{Offset, Timestamp};
use crate::view::caches::rendered::Rendered;
use crate::view::error::ViewError;
use crate::view::find::follower::{Follower, NewRecords};
use crate::view::find::passing::Filter;
use crate::view::formats::format::Format;
use crate::view::records::partition_view::PartitionView;
use crate::view::scope::Isolation;

/// The state of one reader.
#[derive(Debug)]
pub(crate) struct Following {
    isolation: Isolation,
    format: Format,
    filter: Filter,
    streams: Mutex<Streams>,
}

#[derive(Debug, Default)]
struct Streams {
    sources: Vec<Source>,
    /// The rest of a record that didn't fit into the last read.
    left: Vec<u8>,
    /// The timestamp of the next record of each source that has found some, and the source's index.
    heads: BinaryHeap<Reverse<(Timestamp, usize)>>,
    /// A time-out that the reader gets after the records that were found before it. No source is asked until then.
    timeout: Option<ViewError>,
}

/// A partition that is followed.
#[derive(Debug)]
struct Source {
    follower: Follower,
    /// Records that were found but not returned yet.
    found: Option<Rendered>,
    /// Count the changes of the partition. If there are none, each read looks at it.
    watched: Vec<Arc<Watched>>,
    /// The number of changes before the last look, if that found nothing.
    idle_since: Option<u64>,
}

/// The result of a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FollowResult {
    /// Records were returned.
    Some,
    /// None so far, but the search isn't finished.
    NotYet,
    /// There are no new records yet.
    Nothing,
}

impl Following {
    /// Follows records that pass `filter`. Partitions are added later.
    pub(crate) fn new(isolation: Isolation, format: Format, filter: Filter) -> Self {
        Self { isolation, format, filter, streams: Mutex::default() }
    }

    /// Adds a partition. Its records are returned from the offset `next` on. It has new ones only if `watched` counts a change.
    pub(crate) fn add_watched(&self, view: Arc<PartitionView>, next: Offset, watched: Vec<Arc<Watched>>) {
        let follower = Follower::new(view, self.isolation, self.format, self.filter.clone(), next);
        self.streams.lock().sources.push(Source { follower, found: None, watched, idle_since: None });
    }

    /// Appends up to `len` bytes to `out`. A record is divided only if it is longer than that.
    ///
    /// # Errors
    /// As for [`Follower::find_next`]. Records that were found before the error are returned first.
    pub(crate) fn read(&self, len: usize, out: &mut Vec<u8>) -> Result<FollowResult, ViewError> {
        let mut streams = self.streams.lock();
        let goal = out.len().saturating_add(len);
        let begun = out.len();
        let now = streams.left.len().min(len);
        out.extend(streams.left.drain(..now));
        if streams.left.is_empty() {
            streams.left = Vec::new();
        }
        if streams.left.is_empty() && out.len() < goal {
            match streams.find() {
                Ok(FollowResult::Some) => {}
                _ if out.len() > begun => return Ok(FollowResult::Some),
                Ok(FollowResult::NotYet) => {
                    return streams.timeout.take().map_or(Ok(FollowResult::NotYet), Err);
                }
                other => return other,
            }
        }
        while streams.left.is_empty() && out.len() < goal {
            match streams.push_earliest(goal, out, begun) {
                Ok(true) => {}
                Err(error) if out.len() == begun => return Err(error),
                Ok(false) | Err(_) => break,
            }
        }
        // A template may render records as nothing, and a read without bytes would end the file.
        Ok(if out.len() == begun && len > 0 { FollowResult::NotYet } else { FollowResult::Some })
    }

    /// Whether a read would return records or an error at once.
    pub(crate) fn is_ready(&self) -> bool {
        let mut streams = self.streams.lock();
        !streams.left.is_empty() || !matches!(streams.find(), Ok(FollowResult::Nothing))
    }
}

impl Streams {
    /// Looks for new records in each partition that may have some, and has none waiting. After a time-out, the search
    /// counts as not finished.
    fn find(&mut self) -> Result<FollowResult, ViewError> {
        let (mut found, mut failed) = (FollowResult::Nothing, None);
        for index in 0..self.sources.len() {
            match self.look(index) {
                Ok(FollowResult::NotYet) => found = FollowResult::NotYet,
                Ok(FollowResult::Some | FollowResult::Nothing) => {}
                Err(error) => failed = Some(error),
            }
        }
        // Records that were found are returned before an error is.
        if self.heads.is_empty() { failed.map_or(Ok(found), Err) } else { Ok(FollowResult::Some) }
    }

    /// Looks for new records in one partition, unless that is needless.
    fn look(&mut self, index: usize) -> Result<FollowResult, ViewError> {
        if self.timeout.is_some() {
            return Ok(FollowResult::NotYet);
        }
        let source = &mut self.sources[index];
        if source.found.is_some() {
            return Ok(FollowResult::Some);
        }
        let changes = (!source.watched.is_empty()).then(|| Watched::changes_of(&source.watched));
        if changes.is_some() && source.idle_since == changes {
            return Ok(FollowResult::Nothing);
        }
        match source.follower.find_next() {
            Ok(NewRecords::Records(records)) => {
                self.heads.extend(records.head().map(|head| Reverse((head.timestamp, index))));
                source.found = Some(records);
                Ok(FollowResult::Some)
            }
            Ok(NewRecords::NotYet) => Ok(FollowResult::NotYet),
            Ok(NewRecords::Nothing) => {
                source.idle_since = changes;
                Ok(FollowResult::Nothing)
            }
            // A cluster counts a change when it answers again, so its follower waits without a limit.
            Err(error)
                if is_timeout(&error) && changes.is_some() && source.follower.partition().is_live() =>
            {
                tracing::warn!(%error, "a follower waits for the cluster");
                source.idle_since = changes;
                Ok(FollowResult::Nothing)
            }
            Err(error) if is_timeout(&error) => {
                self.timeout = Some(error);
                Ok(FollowResult::NotYet)
            }
            Err(error) => Err(error),
        }
    }

    /// Returns the earliest of the waiting records, if it fits or is the first one. Returns whether it did.
    fn push_earliest(&mut self, goal: usize, out: &mut Vec<u8>, begun: usize) -> Result<bool, ViewError> {
        let Some(&Reverse((_, index))) = self.heads.peek() else { return Ok(false) };
        let Source { follower, found: Some(found), .. } = &mut self.sources[index] else { return Ok(false) };
        let room = goal.saturating_sub(out.len());
        if found.head_len() > room && out.len() > begun {
            return Ok(false);
        }
        let failed = |error| follower.error(error);
        memory::reserve(&mut self.left, found.head_len().saturating_sub(room)).map_err(failed)?;
        let Some((_, bytes)) = found.take().map_err(failed)? else { return Ok(false) };
        let (now, later) = bytes.split_at(bytes.len().min(room));
        out.extend_from_slice(now);
        self.left.extend_from_slice(later);
        self.heads.pop();
        if let Some(head) = found.head() {
            self.heads.push(Reverse((head.timestamp, index)));
            return Ok(true);
        }
        self.sources[index].found = None;
        // This partition may have more records that are earlier than those of the others. The next read repeats an error.
        if out.len() < goal {
            let _ = self.look(index);
        }
        Ok(true)
    }
}

fn is_timeout(error: &ViewError) -> bool {
    matches!(error, ViewError::Log(LogError::Io { source, .. }) if source.kind() == io::ErrorKind::TimedOut)
}
