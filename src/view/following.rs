//! The content of `follow`: new records of one partition, or of several, merged by time as far as they have arrived.

use std::sync::Arc;

use parking_lot::Mutex;

use crate::log::files::memory;
use crate::units::Offset;
use crate::view::follower::{Follower, NewRecords};
use crate::view::format::Format;
use crate::view::partition_view::{PartitionView, ViewError};
use crate::view::passing::Filter;
use crate::view::rendered::Rendered;
use crate::view::snapshot::Isolation;

/// The state of one reader.
#[derive(Debug)]
pub struct Following {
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
}

/// A partition that is followed.
#[derive(Debug)]
struct Source {
    follower: Follower,
    /// Records that were found but not returned yet.
    found: Option<Rendered>,
}

/// The result of a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FollowResult {
    /// Records were returned.
    Some,
    /// None so far, but the search isn't finished.
    NotYet,
    /// There are no new records yet.
    Nothing,
}

impl Following {
    /// Follows records that pass `filter`. Partitions are added later.
    pub fn new(isolation: Isolation, format: Format, filter: Filter) -> Self {
        Self { isolation, format, filter, streams: Mutex::default() }
    }

    /// Adds a partition. Its records are returned from the offset `next` on.
    pub fn add(&self, view: Arc<PartitionView>, next: Offset) {
        let follower = Follower::new(view, self.isolation, self.format, self.filter.clone(), next);
        self.streams.lock().sources.push(Source { follower, found: None });
    }

    /// Appends up to `len` bytes to `out`. A record is divided only if it is longer than that.
    ///
    /// # Errors
    /// As for [`Follower::find_next`]. Records that were found before the error are returned first.
    pub fn read(&self, len: usize, out: &mut Vec<u8>) -> Result<FollowResult, ViewError> {
        let mut streams = self.streams.lock();
        let goal = out.len().saturating_add(len);
        let begun = out.len();
        let now = streams.left.len().min(len);
        out.extend(streams.left.drain(..now));
        if streams.left.is_empty() {
            streams.left = Vec::new();
        }
        while streams.left.is_empty() && out.len() < goal {
            match streams.find() {
                Ok(FollowResult::Some) => {}
                _ if out.len() > begun => break,
                other => return other,
            }
            match streams.push_earliest(goal, out, begun) {
                Ok(true) => {}
                Err(error) if out.len() == begun => return Err(error),
                Ok(false) | Err(_) => break,
            }
        }
        Ok(FollowResult::Some)
    }

    /// Whether a read would return records or an error at once.
    pub fn is_ready(&self) -> bool {
        let mut streams = self.streams.lock();
        !streams.left.is_empty() || !matches!(streams.find(), Ok(FollowResult::Nothing))
    }
}

impl Streams {
    /// Looks for new records in each partition that has none waiting.
    fn find(&mut self) -> Result<FollowResult, ViewError> {
        let (mut found, mut failed) = (FollowResult::Nothing, None);
        for source in &mut self.sources {
            if source.found.as_ref().is_some_and(|found| found.head().is_some()) {
                found = FollowResult::Some;
                continue;
            }
            match source.follower.find_next() {
                Ok(NewRecords::Records(records)) => {
                    source.found = Some(records);
                    found = FollowResult::Some;
                }
                Ok(NewRecords::NotYet) if found == FollowResult::Nothing => found = FollowResult::NotYet,
                Ok(NewRecords::NotYet | NewRecords::Nothing) => source.found = None,
                Err(error) => failed = Some(error),
            }
        }
        // Records that were found are returned before an error is.
        match (found, failed) {
            (FollowResult::Some, _) => Ok(FollowResult::Some),
            (_, Some(error)) => Err(error),
            (found, None) => Ok(found),
        }
    }

    /// Returns the earliest of the waiting records, if it fits or is the first one. Returns whether it did.
    fn push_earliest(&mut self, goal: usize, out: &mut Vec<u8>, begun: usize) -> Result<bool, ViewError> {
        let head =
            |source: &Source| source.found.as_ref().and_then(Rendered::head).map(|head| head.timestamp);
        let heads = self.sources.iter().enumerate();
        let earliest = heads.filter_map(|(number, source)| Some((head(source)?, number))).min();
        let source = earliest.and_then(|(_, number)| self.sources.get_mut(number));
        let Some(Source { follower, found: Some(found) }) = source else { return Ok(false) };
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
        Ok(true)
    }
}
