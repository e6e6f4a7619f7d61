//! Copies a topic from any source to a cluster or a stopped directory.
//!
//! | module | content |
//! |---|---|
//! | `source`, `request` | the partitions to copy; the user's choices |
//! | `topic` | checks or creates the topic in the destination |
//! | `state`, `saving` | how far a copy is; keeps that in its file, and in the notes of a directory |
//! | `offset_map` | the new offset of each record, for a restore |
//! | `plan` | where each partition begins and ends |
//! | `resume` | finds out which records behind the saved state are stored already |
//! | `continuity` | checks that the source goes on from the saved state |
//! | `compaction` | warns of missed tombstones |
//! | `packing`, `loading`, `writing` | make batches of the source's records; collect them into loads; store these |
//! | `refusal` | explains why the destination refuses a record |
//!
//! A record's sequence number is its number in the copy, and the producer id is part of the saved state. So a broker that remembers
//! the producer refuses a late request of a killed process, which would duplicate records.
//!
//! But brokers soon forget a producer of old records. So after any doubt, `resume` waits until the destination is at rest, and
//! compares its last records with the source.

mod compaction;
pub(super) mod continuity;
mod loading;
pub(super) mod offset_map;
pub(super) mod packing;
mod plan;
mod refusal;
pub(crate) mod request;
pub(super) mod resume;
mod saving;
pub(crate) mod source;
pub(crate) mod state;
pub(super) mod topic;
pub(super) mod writing;

use crate::jobs::destination::Destination;
use crate::jobs::observer::Observer;
use request::Request;
use source::Source;
use state::{State, StateFile};
use writing::Transfer;

/// Copies until the source ends or the user stops it. Returns the state of the whole copy, with its earlier runs.
pub(crate) fn run(
    source: &Source,
    destination: &Destination<'_>,
    topic: &str,
    request: &Request,
    observer: Observer<'_>,
) -> anyhow::Result<State> {
    let file = StateFile::lock([&source.opened.source.spec, &source.name(), destination.spec, topic])?;
    if let Some(warning) = file.warning().filter(|_| destination.cluster.is_some()) {
        observer.warn(warning);
    }
    source.remarks().into_iter().for_each(|remark| observer.warn(remark));
    let is_new_topic = destination.partitions(topic)?.is_empty();
    let configs = topic::prepare(source, destination, topic, request, observer)?;
    let transfer = Transfer {
        request,
        source,
        destination,
        topic,
        is_new_topic,
        configs,
        file: &file,
        observer,
        restoring: None,
    };
    let state = transfer.first_state()?;
    transfer.note_description(&state)?;
    transfer.run(state)
}
