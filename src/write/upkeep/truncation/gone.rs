//! Counts what is removed when a log is cut, and the transactions that become open again.

use std::io;
use std::sync::Arc;

use crate::format::batch::{Batch, Decoder, Limits};
use crate::format::control::ControlType;
use crate::log::LogError;
use crate::log::batches::scan::Step;
use crate::log::batches::scan::too_large::TooLarge;
use crate::log::derived::epochs::Epochs;
use crate::log::derived::producers::{Contents, Producers};
use crate::log::segment::Segment;
use crate::units::{Offset, Position, Timestamp};
use crate::write::append::replay::Replay;

/// The batches that are removed from a log.
#[derive(Debug, Default)]
pub struct RemovedBatches {
    /// The size of the batches in the log.
    pub bytes: u64,
    /// The number of batches.
    pub batches: u64,
    /// The number of records, without control records.
    pub records: u64,
    /// The first and the last offset.
    pub offsets: Option<(Offset, Offset)>,
    /// The smallest and the largest timestamp.
    pub times: Option<(Timestamp, Timestamp)>,
    /// Transaction markers that are removed although the transaction stays.
    pub markers: Markers,
    replay: Option<Replay>,
}

/// Numbers of transaction markers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Markers {
    /// Commit markers.
    pub commits: u64,
    /// Abort markers.
    pub aborts: u64,
}

impl RemovedBatches {
    /// The offset after the last removed batch.
    pub(super) fn end(&self) -> Option<Offset> {
        self.offsets.map(|(_, last)| last.next())
    }

    /// Sets the producer state before the next batch.
    pub(super) fn continue_from(&mut self, replay: Replay) {
        self.replay = Some(replay);
    }

    /// Adds all batches of a segment. Returns the offset after the last one, or the base offset if there is none.
    pub(super) fn read_all(&mut self, segment: &Arc<Segment>, limits: Limits) -> Result<Offset, LogError> {
        let none = || Replay::new(Producers::default(), Epochs::default(), limits);
        let mut replay = self.replay.take().unwrap_or_else(none);
        let mut scanner = segment.scan(segment.start())?;
        let mut end = segment.base;
        loop {
            match scanner.step_within_limit().map_err(|error| segment.error(error))? {
                Step::Batch { position, batch } => {
                    self.add(position, &batch, &mut replay, limits).map_err(|error| segment.error(error))?;
                    end = batch.header.last_offset.next();
                }
                Step::Damage(_) => {}
                Step::End(_) => break,
            }
        }
        self.replay = Some(replay);
        Ok(end)
    }

    /// Adds a batch. Returns its first offset.
    ///
    /// # Errors
    /// If it is a message set that is too large for its records to be counted.
    pub(super) fn add(
        &mut self,
        position: Position,
        batch: &Batch<'_>,
        replay: &mut Replay,
        limits: Limits,
    ) -> io::Result<Offset> {
        let header = &batch.header;
        let mut decoder = Decoder::default();
        let first = batch.first_offset(&mut decoder, &limits).unwrap_or_else(|| header.first_known());
        self.batches += 1;
        self.bytes += batch.bytes.len() as u64;
        self.offsets = Some((self.offsets.map_or(first, |(first, _)| first), header.last_offset));
        let is_time = |time: &Timestamp| time.0 >= 0;
        let base = (!header.has_delete_horizon).then_some(header.base_timestamp).filter(is_time);
        for time in base.into_iter().chain(Some(header.max_timestamp).filter(is_time)) {
            self.times = Some(self.times.map_or((time, time), |(from, to)| (from.min(time), to.max(time))));
        }
        if header.is_control {
            self.end_transaction(batch, replay, &mut decoder, limits);
        } else if let Some(count) = header.record_count {
            self.records += u64::from(count);
        } else {
            match Contents::of(batch, &mut decoder, &limits) {
                Ok(contents) => self.records += contents.records,
                Err(error) => TooLarge::check(position, &error)?,
            }
        }
        replay.append(batch);
        Ok(first)
    }

    fn end_transaction(&mut self, batch: &Batch<'_>, replay: &Replay, decoder: &mut Decoder, limits: Limits) {
        let is_open = replay.producers.open().any(|(_, producer)| Some(producer) == batch.header.producer_id);
        let marker = Contents::of(batch, decoder, &limits).ok().and_then(|contents| contents.marker);
        match marker.filter(|_| is_open).map(|marker| marker.control) {
            Some(ControlType::Commit) => self.markers.commits += 1,
            Some(ControlType::Abort) => self.markers.aborts += 1,
            _ => {}
        }
    }
}
