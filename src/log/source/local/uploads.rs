//! Chooses among the segments that several leaders have uploaded to a tiered store.
//!
//! Replicas roll at different offsets, so a new leader's segment may overlap or enclose the old leader's (KAFKA-15168). After an
//! unclean election, the old leader's segments also stay in the store. As among replicas, the newer leader epoch of the last batch
//! wins, and then the higher end. The winner counts from its base offset on.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;

use crate::format::batch::Limits;
use crate::log::batches::scan::{Scanner, Start, Step, Tail};
use crate::log::source::{Cost, SegmentId, SegmentInfo};
use crate::storage::files::tiered::UploadEnd;
use crate::storage::files::{self, OpenFile};
use crate::threads::side_by_side::Crew;
use crate::units::{Offset, Position};

/// The last batch is first searched in so many bytes. In a bucket, that costs less than the index.
const FIRST_TAIL_BYTES: u64 = 32 << 10;
/// How far the clock of a producer may be ahead of the store's.
pub(in crate::log) const CLOCK_SKEW: Duration = Duration::from_secs(3600);

/// The ends of the uploads that were examined. An upload never changes, but a local one may still be growing.
#[derive(Debug, Default)]
pub(super) struct Uploads {
    /// By id and length. `None` for an upload without a sound batch.
    ends: Mutex<HashMap<(SegmentId, u64), Option<UploadEnd>>>,
    /// The uploads whose rivals were examined.
    compared: Mutex<HashSet<SegmentId>>,
}

/// Reads the end of an upload. After an error it is tried again at the next occasion.
pub(super) type ReadEnd<'a> = &'a (dyn Fn(&SegmentInfo) -> io::Result<Option<UploadEnd>> + Sync);

impl Uploads {
    /// Removes the uploads that others supersede, and returns them. Only plain local files are read for this.
    pub(super) fn take_superseded(
        &self,
        uploads: &mut Vec<SegmentInfo>,
        read: ReadEnd<'_>,
    ) -> Vec<SegmentInfo> {
        uploads
            .iter()
            .filter(|upload| upload.cost == Cost::Local)
            .for_each(|upload| drop(self.examine(upload, read)));
        uploads.sort_by_cached_key(|upload| {
            (Reverse(self.end_of(upload).map(|end| (end.epoch, end.last_offset))), upload.base)
        });
        let mut winner = None;
        let is_superseded = |upload: &mut SegmentInfo| {
            let Some(own) = self.end_of(upload).map(|end| (end.epoch, upload.base)) else { return false };
            // The caller chooses among copies of the same segment.
            let has_lost = winner.is_some_and(|(epoch, base)| (epoch, base) != own && upload.base >= base);
            if !has_lost {
                winner = Some(own);
            }
            has_lost
        };
        uploads.extract_if(.., is_superseded).collect()
    }

    pub(super) fn is_compared(&self, upload: &SegmentInfo) -> bool {
        self.compared.lock().contains(&upload.id)
    }

    /// Examines the `wanted` uploads, and those among `all` that may supersede them.
    pub(super) fn compare(&self, all: &[SegmentInfo], wanted: &[&SegmentInfo], read: ReadEnd<'_>) {
        let examine =
            |upload: &&SegmentInfo| self.examine(upload, read).map_err(|error| (upload.path.clone(), error));
        // Their reader reports the errors of the wanted uploads.
        let Ok(()) = Crew::FOR_REQUESTS.each(wanted, examine, |_| Ok::<(), Infallible>(()));
        let own: HashSet<_> = wanted.iter().map(|upload| upload.id).collect();
        let last_base = wanted.last().map(|last| last.base);
        let since = wanted.iter().map(|upload| self.rivals_since(upload)).min().flatten();
        let is_rival = |upload: &&SegmentInfo| {
            Some(upload.base) <= last_base && !own.contains(&upload.id) && stored_at(upload) >= since
        };
        let rivals: Vec<_> = all.iter().filter(is_rival).collect();
        let mut failure = None;
        let Ok(()) = Crew::FOR_REQUESTS.each(&rivals, examine, |result| {
            failure = result.err().or_else(|| failure.take());
            Ok::<(), Infallible>(())
        });
        match failure {
            Some((path, error)) => tracing::warn!(
                "{}: it is not known whether it replaces later segments: {error}",
                path.display()
            ),
            None => self
                .compared
                .lock()
                .extend(wanted.iter().filter(|upload| self.knows(upload)).map(|upload| upload.id)),
        }
    }

    /// Returns the earliest time at which a better upload can have been stored: when the last record of this one was written.
    ///
    /// The order of the files' times would not do, since a copy of the store loses it.
    fn rivals_since(&self, upload: &SegmentInfo) -> Option<SystemTime> {
        let written =
            SystemTime::UNIX_EPOCH + Duration::from_millis(u64::try_from(self.end_of(upload)?.time.0).ok()?);
        written.checked_sub(CLOCK_SKEW).filter(|_| Some(written) <= stored_at(upload))
    }

    fn knows(&self, upload: &SegmentInfo) -> bool {
        self.ends.lock().contains_key(&(upload.id, upload.len))
    }

    fn examine(&self, upload: &SegmentInfo, read: ReadEnd<'_>) -> io::Result<()> {
        if !self.knows(upload) {
            let end = read(upload)?;
            self.ends.lock().insert((upload.id, upload.len), end);
        }
        Ok(())
    }

    pub(super) fn end_of(&self, upload: &SegmentInfo) -> Option<UploadEnd> {
        *self.ends.lock().get(&(upload.id, upload.len))?
    }
}

fn stored_at(upload: &SegmentInfo) -> Option<SystemTime> {
    files::stat(&upload.path).ok().map(|stat| stat.state.modified)
}

/// Finds the last batch of a log without an index. A scan that begins within a batch goes on at the next one, as after damage.
pub(super) fn read_end(
    log: &Arc<dyn OpenFile>,
    base: Offset,
    limits: Limits,
) -> io::Result<Option<UploadEnd>> {
    let len = log.state()?.len;
    let mut tail_bytes = FIRST_TAIL_BYTES;
    loop {
        let start = Start::new(Position(len.saturating_sub(tail_bytes)), base, Offset(i64::MAX));
        let mut scanner = Scanner::new(log.clone(), len, start, limits);
        let mut end = None;
        let tail = loop {
            match scanner.step()? {
                Step::Batch { batch, .. } => {
                    let header = batch.header;
                    end = Some(UploadEnd {
                        epoch: header.leader_epoch,
                        last_offset: header.last_offset,
                        time: header.max_timestamp,
                    });
                }
                Step::Damage(_) => {}
                Step::End(tail) => break tail,
            }
        };
        // A record's value may hold a batch, but that one never ends with the file.
        if tail == Tail::Clean || tail_bytes >= len {
            return Ok(end);
        }
        tail_bytes = tail_bytes.saturating_mul(8);
    }
}
