//! Finds the records of aborted and open transactions from one offset on, for people who look at records.
//!
//! The search begins at that offset, and ends at the markers. So its cost doesn't depend on the size of the log.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;

use crate::format::batch::Decoder;
use crate::log::LogError;
use crate::log::batches::scan::{Step, Tail};
use crate::log::gap::Gap;
use crate::log::partition::Partition;
use crate::log::transactions::events::{TxnEvent, TxnEventKind};
use crate::units::{Offset, ProducerId};

/// The search for a marker gives up after so many bytes.
const MAX_SEARCH_BYTES: usize = 64 << 20;

/// The labels of a stretch of offsets. A record has none if its marker is too far away, or may be lost.
#[derive(Debug, Default)]
pub(crate) struct Labels {
    pub(crate) offsets: Range<Offset>,
    /// The end offset and the label of each batch that has one, by its first offset.
    batches: BTreeMap<Offset, (Offset, &'static str)>,
}

impl Labels {
    /// Finds the labels of the batch with the offset `from`, and of those in the next `bytes`. Reads only local files.
    pub(crate) fn find(partition: &Partition, from: Offset, bytes: usize) -> Result<Self, LogError> {
        let mut found = Self { offsets: from..from.next(), batches: BTreeMap::new() };
        if partition.read_cost().is_far() {
            return Ok(found);
        }
        let mut undecided = HashMap::<ProducerId, Vec<Range<Offset>>>::new();
        let (segments, mut decoder, mut read) = (partition.segments()?, Decoder::default(), 0);
        for segment in segments.iter().skip(Partition::floor(&segments, from)) {
            let mut scanner = segment.scan_near(from.max(segment.base))?;
            loop {
                let batch = match scanner.step().map_err(|error| segment.error(error))? {
                    Step::Batch { batch, .. } if batch.header.last_offset >= from => batch,
                    Step::Batch { .. } | Step::Damage(_) if read == 0 => continue,
                    Step::End(Tail::Clean)
                        if !partition.hole_behind(segment)?.as_ref().is_some_and(Gap::is_fault) =>
                    {
                        break;
                    }
                    Step::End(Tail::Torn(_) | Tail::Zero(_)) if segment.is_active() => break,
                    _ => return Ok(found),
                };
                let offsets = batch.header.first_known()..batch.header.last_offset.next();
                let Ok(event) = TxnEvent::of(&batch, &mut decoder, &segment.limits()) else {
                    return Ok(found);
                };
                match event.map(|event| (event.kind, event.producer)) {
                    Some((TxnEventKind::Data, producer)) => {
                        undecided.entry(producer).or_default().push(offsets.clone());
                    }
                    Some((TxnEventKind::Commit, producer)) => drop(undecided.remove(&producer)),
                    Some((TxnEventKind::Abort, producer)) => {
                        found.add(undecided.remove(&producer), "aborted");
                    }
                    None => {}
                }
                if read <= bytes {
                    found.offsets.end = offsets.end;
                }
                read += batch.bytes.len();
                let first_undecided =
                    || undecided.values().map(|batches| batches[0].start).min().unwrap_or(offsets.end);
                if read > bytes && (first_undecided() >= found.offsets.end || read > bytes + MAX_SEARCH_BYTES)
                {
                    found.offsets.end = found.offsets.end.max(first_undecided());
                    return Ok(found);
                }
            }
        }
        found.add(undecided.into_values(), "open");
        Ok(found)
    }

    /// Returns "aborted" or "open".
    pub(crate) fn of(&self, offset: Offset) -> Option<&'static str> {
        let (_, (end, label)) = self.batches.range(..=offset).next_back()?;
        (offset < *end).then_some(*label)
    }

    fn add(&mut self, transactions: impl IntoIterator<Item = Vec<Range<Offset>>>, label: &'static str) {
        self.batches
            .extend(transactions.into_iter().flatten().map(|batch| (batch.start, (batch.end, label))));
    }
}
