//! Runs as the open files of segments.

use std::hash::Hash;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use bytes::Bytes;
use siphasher::sip128::{Hasher128, SipHasher13};

use crate::caller::Caller;
use crate::client::FetchOptions;
use crate::live::check::{Expected, check, fingerprint};
use crate::live::failures::Failure;
use crate::live::fetcher::FETCH_WAIT;
use crate::live::partition::ClusterPartition;
use crate::live::runs::{Extent, Run, Stored, copy_from};
use crate::live::shared::Shared;
use crate::log::source::{FileState, OpenFile, SegmentId};
use crate::net::retry::Pauses;
use crate::storage::files::ReadAt;
use crate::units::{Offset, Timestamp};

/// Returns the state of a file whose newest record has this time.
pub(super) fn file_state(len: u64, newest: Option<Timestamp>) -> FileState {
    let milliseconds = newest.and_then(|newest| u64::try_from(newest.0).ok()).unwrap_or(0);
    let time = SystemTime::UNIX_EPOCH + Duration::from_millis(milliseconds);
    FileState { len, changed: time, modified: time }
}

/// A run that a reader has open. If the cache evicts its batches, they are fetched again.
#[derive(Debug)]
pub(super) struct OpenRun {
    pub(super) shared: Arc<Shared>,
    pub(super) partition: Arc<ClusterPartition>,
    pub(super) run: Arc<Run>,
}

impl OpenRun {
    /// Fetches the batches again, saves them, and reads from them.
    pub(super) fn restore(&self, buffer: &mut [u8], position: u64) -> io::Result<()> {
        let _one_at_a_time = self.run.restoring.lock();
        if self.run.read(&self.shared.cache, buffer, position)? {
            return Ok(());
        }
        Caller::current().count_download(self.run.extent().len)?;
        let bytes =
            self.same_batches(self.run.extent()).inspect_err(|failure| self.partition.note_failure(failure));
        let bytes = Bytes::from(bytes?);
        self.shared.put_back(&self.partition, &self.run, &bytes);
        self.shared.restore_ahead(&self.partition, &self.run);
        copy_from(&bytes, buffer, position)
    }

    /// Fetches the run's batches again. If the cluster has others now, the run is dropped, and its readers get `ESTALE`.
    fn same_batches(&self, extent: Extent) -> Result<Vec<u8>, Failure> {
        // A wrong base offset may have come about on the way, so one difference proves nothing.
        let mut others = Vec::new();
        for _ in 0..2 {
            match self.fetch_again(extent) {
                Ok(bytes) if fingerprint(0, &bytes) == extent.fingerprint => return Ok(bytes),
                Err(failure) if failure.kind != io::ErrorKind::NotFound => return Err(failure),
                fetched => others = fetched.unwrap_or_default(),
            }
        }
        self.shared.note_other_batches(&others, &self.run);
        self.partition.drop_runs(std::slice::from_ref(&self.run));
        Err(Failure::gone())
    }

    /// Returns the batches that the cluster has at the run's offsets.
    fn fetch_again(&self, extent: Extent) -> Result<Vec<u8>, Failure> {
        const SILENT: &str = "the broker has records, but doesn't send them";
        let log_start = self.partition.state.lock().offsets().start;
        let mut expected = Expected::within(self.run.from.max(log_start)..extent.next, self.shared.limits);
        let (mut bytes, mut pauses, mut progressed) = (Vec::new(), Pauses::new(), Instant::now());
        while expected.from < extent.next && (bytes.len() as u64) < extent.len {
            let max_bytes = i32::try_from(extent.len - bytes.len() as u64).unwrap_or(i32::MAX);
            let options = FetchOptions { max_bytes, ..self.shared.fetch_options(FETCH_WAIT) };
            let fetched = self.shared.cluster.fetch(&self.partition.info.name, expected.from, options);
            let fetched = fetched.map_err(|error| Failure::from(&error))?;
            // The run may have been cut like this. The caller compares the result.
            let from = if bytes.is_empty() { self.run.from } else { expected.from };
            let records = self
                .shared
                .cut_to(&fetched.records, &(from..extent.next), |_, _| true)
                .unwrap_or(fetched.records);
            let checked = check(&records, &expected);
            bytes.extend_from_slice(records.get(checked.bytes).unwrap_or_default());
            (expected.from, expected.doubted) = (checked.offsets.end, checked.doubt);
            if checked.conflict.is_some() {
                break;
            } else if !checked.offsets.is_empty() {
                progressed = Instant::now();
            } else if !pauses.sleep_before(progressed + self.shared.cluster.settings().timeout, &SILENT) {
                return Err(Failure::new(io::ErrorKind::TimedOut, SILENT));
            }
        }
        Ok(bytes)
    }
}

impl ReadAt for OpenRun {
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        let left = self.run.extent().len.saturating_sub(position);
        let len = usize::try_from(left).unwrap_or(usize::MAX).min(buffer.len());
        if len > 0 && !self.run.read(&self.shared.cache, &mut buffer[..len], position)? {
            self.restore(&mut buffer[..len], position)?;
        }
        Ok(len)
    }
}

impl OpenFile for OpenRun {
    fn state(&self) -> io::Result<FileState> {
        let extent = self.run.extent();
        Ok(file_state(extent.len, extent.last.map(|last| last.max_timestamp)))
    }

    fn id(&self) -> Option<SegmentId> {
        // Later processes don't get a run that grows or has damage.
        let extent = self.run.extent();
        if extent.is_damaged || matches!(self.run.stored(), Stored::Cached(entry, _) if entry.may_grow()) {
            return None;
        }
        // The fingerprint covers the offsets, epoch and checksum of each batch. So a log that was truncated, compacted or created
        // again gives other ids, and so does a run that is cut elsewhere. Some formats show the name of the partition.
        let mut hasher = SipHasher13::new();
        (self.partition.topic.store.folder.as_ref()?, &self.partition.info.name).hash(&mut hasher);
        (self.run.from.0, extent.len, extent.fingerprint).hash(&mut hasher);
        Some(SegmentId(hasher.finish128().as_bytes()))
    }

    fn offsets(&self) -> Option<Range<Offset>> {
        Some(self.run.from..self.run.extent().next)
    }
}

/// A missing range that a caller has opened as a whole: its runs, one after the other.
#[derive(Debug)]
pub(super) struct JoinedRuns {
    /// Each with the position at which it ends.
    runs: Vec<(OpenRun, u64)>,
    offsets: Range<Offset>,
}

impl JoinedRuns {
    /// Fetches all of these offsets.
    pub(super) fn fetch(
        shared: &Arc<Shared>,
        partition: &Arc<ClusterPartition>,
        wanted: Range<Offset>,
    ) -> Result<Self, Failure> {
        let mut joined = Self { runs: Vec::new(), offsets: wanted.start..wanted.start };
        while joined.offsets.end < wanted.end {
            shared.fetch(partition, &(joined.offsets.end..wanted.end))?;
            let run =
                partition.state.lock().runs.holding(joined.offsets.end).cloned().ok_or_else(Failure::gone)?;
            let extent = run.extent();
            joined.offsets = joined.offsets.start.min(run.from)..extent.next;
            let end = joined.len() + extent.len;
            joined.runs.push((OpenRun { shared: shared.clone(), partition: partition.clone(), run }, end));
        }
        Ok(joined)
    }

    fn len(&self) -> u64 {
        self.runs.last().map_or(0, |(_, end)| *end)
    }
}

impl ReadAt for JoinedRuns {
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        let index = self.runs.partition_point(|(_, end)| *end <= position);
        let Some((run, end)) = self.runs.get(index) else { return Ok(0) };
        let start = index.checked_sub(1).map_or(0, |before| self.runs[before].1);
        let len = usize::try_from(end - position).unwrap_or(usize::MAX).min(buffer.len());
        run.read_at(&mut buffer[..len], position - start)
    }
}

impl OpenFile for JoinedRuns {
    fn state(&self) -> io::Result<FileState> {
        Ok(file_state(self.len(), None))
    }

    fn id(&self) -> Option<SegmentId> {
        None
    }

    fn offsets(&self) -> Option<Range<Offset>> {
        Some(self.offsets.clone())
    }
}
