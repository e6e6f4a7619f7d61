//! Rebuilds a log's producer state and leader epochs from its batches.

use std::path::Path;
use std::sync::Arc;

use crate::format::batch::{Batch, Decoder, Limits};
use crate::format::index::AbortedTxn;
use crate::log::LogError;
use crate::log::batches::scan::Step;
use crate::log::derived::epochs::{EpochRecovery, Epochs};
use crate::log::derived::producers::{Contents, Producers};
use crate::log::derived::saved::{read_epochs, read_snapshot, snapshots};
use crate::log::segment::Segment;
use crate::units::Offset;

/// Producer state and leader epochs after the batches that were read so far.
#[derive(Debug)]
pub(in crate::write) struct Replay {
    /// The producers, with their open transactions.
    pub(in crate::write) producers: Producers,
    epochs: EpochRecovery,
    decoder: Decoder,
    limits: Limits,
}

impl Replay {
    /// Begins with the state before the first batch that will be read.
    pub(in crate::write) fn new(producers: Producers, epochs: Epochs, limits: Limits) -> Self {
        Self { producers, epochs: EpochRecovery::new(epochs), decoder: Decoder::default(), limits }
    }

    /// Updates the state with `batch`. If the batch is an abort marker, returns the transaction that it aborted. Invalid producer data
    /// is ignored.
    pub(in crate::write) fn append(&mut self, batch: &Batch<'_>) -> Option<AbortedTxn> {
        let header = &batch.header;
        if let Some(epoch) = header.leader_epoch {
            self.epochs.append(epoch, header.first_known());
        }
        header.producer_id?;
        let contents = if header.is_control {
            Contents::of(batch, &mut self.decoder, &self.limits).ok()?
        } else {
            Contents { records: 0, first_offset: header.first_known(), marker: None }
        };
        self.producers.append(header, &contents).ok()?
    }

    /// Returns the producers and leader epochs, for a log that begins at `start` and ends at `end`.
    pub(in crate::write) fn finish(self, start: Offset, end: Offset) -> (Producers, Epochs) {
        (self.producers, self.epochs.finish(start, end))
    }
}

/// Returns the producers and leader epochs of an undamaged log at offset `end`. Reads the newest producer snapshot, then the batches
/// after it.
///
/// A log without any snapshot has no producers, as for Kafka after a clean stop.
///
/// # Errors
/// If a segment can't be read.
pub(in crate::write) fn state_at(
    directory: &Path,
    segments: &[Arc<Segment>],
    end: Offset,
    limits: Limits,
) -> Result<(Producers, Epochs), LogError> {
    let epochs = read_epochs(directory);
    let snapshots = snapshots(directory);
    if snapshots.is_empty() {
        return Ok((Producers::default(), epochs));
    }
    let newest = snapshots.into_iter().rev().filter(|at| *at <= end);
    let newest = { newest }.find_map(|at| Some((at, read_snapshot(directory, at)?)));
    let (at, producers) = newest.unwrap_or((Offset(i64::MIN), Producers::default()));
    let mut replay = Replay::new(producers, epochs, limits);
    let first = segments.partition_point(|segment| segment.next_segment_offset() <= at);
    let is_needed = |segment: &&Arc<Segment>| at < end && segment.base < end;
    for segment in segments.get(first..).unwrap_or_default().iter().filter(is_needed) {
        let mut scanner = segment.scan(segment.start())?;
        loop {
            match scanner.step_within_limit().map_err(|error| segment.error(error))? {
                Step::Batch { batch, .. } if batch.header.last_offset >= end => break,
                Step::Batch { batch, .. } if batch.header.last_offset >= at => {
                    replay.append(&batch);
                }
                Step::Batch { .. } | Step::Damage(_) => {}
                Step::End(_) => break,
            }
        }
    }
    let start = segments.first().map_or(end, |segment| segment.base);
    Ok(replay.finish(start, end))
}
