//! Sends the records of several writers in shared batches, and tells each writer what became of its own.
//!
//! A broker refuses a whole batch for one bad record. Then each writer's remaining records are sent apart, so that only one writer fails.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::mpsc;

use crate::format::batch_builder::BatchBuilder;
use crate::storage::files::disk;
use crate::units::{PartitionId, Timestamp};
use crate::write::append::appender::AppendError;
use crate::write::append::backlog::Queued;
use crate::write::append::load::{Load, Packer, Stored, StoredPart};
use crate::write::append::repetition::SentBatch;
use crate::write::append::topic_producer::{TopicProducer, is_content_refused};

/// Records of one writer.
#[derive(Debug)]
pub(super) struct Parcel {
    pub(super) records: Packer,
    /// The size of the records before compression.
    pub(super) bytes: usize,
    pub(super) receipt: Receipt,
}

/// Says who gets the outcome of a parcel.
#[derive(Debug)]
pub(super) enum Receipt {
    /// A writer that waits. The time is that of a single batch which the writer may repeat.
    Awaited(mpsc::Sender<Stored>, Option<Timestamp>),
    /// The backlog of a writer that has gone on.
    Queued(Queued),
}

/// The sole use of a producer, for the parcels that were waiting.
pub(super) struct Round<'a> {
    pub(super) producer: &'a mut TopicProducer,
    pub(super) path: &'a Path,
}

impl Parcel {
    /// Returns the parcel's only batch, with its partition and time, if the writer may repeat it.
    pub(super) fn repeatable(&self) -> Option<(PartitionId, &BatchBuilder, Timestamp)> {
        let Receipt::Awaited(_, Some(made)) = self.receipt else { return None };
        self.records.only_batch().map(|(partition, builder)| (partition, builder, made))
    }

    fn has_failed_writer(&self) -> bool {
        matches!(&self.receipt, Receipt::Queued(queued) if queued.backlog.failure().is_some())
    }

    fn deliver(self, stored: Stored) {
        match self.receipt {
            Receipt::Awaited(writer, _) => drop(writer.send(stored)),
            Receipt::Queued(queued) => queued.settle(stored),
        }
    }
}

impl Round<'_> {
    /// Stores the parcels in their order. Returns a batch that is wholly in doubt, if its writer may repeat it.
    pub(super) fn send(mut self, mut parcels: Vec<Parcel>, is_repeated: bool) -> Option<SentBatch> {
        parcels.retain(|parcel| !parcel.has_failed_writer());
        if parcels.iter().any(|parcel| matches!(parcel.receipt, Receipt::Queued(_))) {
            self.producer.keep_prefixes();
        }
        if parcels.len() > 1 {
            self.send_together(parcels);
            return None;
        }
        let mut parcel = parcels.pop()?;
        let load = match parcel.repeatable() {
            Some(_) => copy_of(std::slice::from_mut(&mut parcel), |_| 0),
            None => parcel.records.take(),
        };
        let stored = self.store(load, is_repeated);
        let unconfirmed = parcel.repeatable().and_then(|(partition, builder, made)| {
            let in_doubt = stored.partitions.get(&partition)?.in_doubt;
            (in_doubt == u64::from(builder.len().unsigned_abs())).then(|| SentBatch::new(builder, made))
        });
        parcel.deliver(stored);
        unconfirmed
    }

    fn send_together(&mut self, mut parcels: Vec<Parcel>) {
        let mut all = self.store(copy_of(&mut parcels, |_| 0), false);
        for mut parcel in parcels {
            let mut own = take_share(&mut all, &parcel.records.counts());
            let is_certain = own.partitions.values().all(|part| part.in_doubt == 0);
            if own.error.as_ref().is_some_and(is_fault_of_records)
                && is_certain
                && !parcel.has_failed_writer()
            {
                own = self.send_rest(&mut parcel, &own.partitions);
            }
            parcel.deliver(own);
        }
    }

    /// Sends the records of a parcel that are not stored yet. Returns the outcome of the whole parcel.
    fn send_rest(&mut self, parcel: &mut Parcel, earlier: &BTreeMap<PartitionId, StoredPart>) -> Stored {
        let stored_in = |partition| earlier.get(&partition).map_or(0, |part| part.records);
        let mut stored = self.store(copy_of(std::slice::from_mut(parcel), stored_in), false);
        for (partition, part) in earlier {
            stored.partitions.entry(*partition).or_default().records += part.records;
        }
        stored
    }

    fn store(&mut self, load: io::Result<Load>, is_repeated: bool) -> Stored {
        match load {
            Ok(load) if is_repeated => self.producer.store_again(load),
            Ok(load) => self.producer.store(load),
            Err(error) => Stored::failed(disk::failed(self.path, "compress", error).into()),
        }
    }
}

/// Packs the records of parcels into shared batches. `skipped` says how many of a partition's first records are left out.
fn copy_of(parcels: &mut [Parcel], skipped: impl Fn(PartitionId) -> u64) -> io::Result<Load> {
    let Some(mut packer) = parcels.first().map(|first| first.records.empty_copy()) else {
        return Ok(Load::new());
    };
    parcels.iter_mut().try_for_each(|parcel| packer.copy_from(&mut parcel.records, &skipped))?;
    packer.take()
}

/// Takes the outcome of the next parcel from that of a whole round. `counts` has the parcel's records in each partition.
fn take_share(all: &mut Stored, counts: &BTreeMap<PartitionId, u64>) -> Stored {
    let mut own = Stored::default();
    for (partition, count) in counts {
        let rest = all.partitions.entry(*partition).or_default();
        let records = rest.records.min(*count);
        let in_doubt = rest.in_doubt.min(count - records);
        (rest.records, rest.in_doubt) = (rest.records - records, rest.in_doubt - in_doubt);
        own.partitions.insert(*partition, StoredPart { records, in_doubt, ..*rest });
        if records < *count {
            own.error = all.error.as_ref().map(duplicate);
            own.failed_partition = all.failed_partition.and(Some(*partition));
        }
    }
    own
}

fn is_fault_of_records(error: &AppendError) -> bool {
    match error {
        AppendError::Cluster(error) => is_content_refused(error),
        error => matches!(error, AppendError::TooLarge { .. } | AppendError::RequestTooLarge { .. }),
    }
}

/// Copies an error for another writer. Errors that don't come from a producer keep only their text.
fn duplicate(error: &AppendError) -> AppendError {
    match error {
        AppendError::Cluster(error) => AppendError::Cluster(error.clone()),
        AppendError::Unconfirmed { error } => AppendError::Unconfirmed { error: error.clone() },
        &AppendError::TooLarge { limit } => AppendError::TooLarge { limit },
        &AppendError::RequestTooLarge { bytes, limit } => AppendError::RequestTooLarge { bytes, limit },
        other => AppendError::Unopened { cause: other.to_string() },
    }
}
