//! Says how large the scan for a file is.

use std::ops::Range;
use std::rc::Rc;

use crate::fs::attributes::estimates;
use crate::fs::call::Call;
use crate::fs::names::node::{Item, Node, RecordsKind};
use crate::log::LogError;
use crate::log::partition::look_at_all;
use crate::log::source::live::Detail;
use crate::opened::hints::{OF_DECODED_KEY, OF_KEY};
use crate::threads::progress::{self, Step, Total};
use crate::units::Offset;
use crate::view::find::key_search;
use crate::view::records::snapshot::Snapshot;

/// Prepares a look-up by key, which may have to index these logs, and begins its step. A mount shows no steps, so it gets none.
pub(super) fn begin_indexing(call: &Call<'_>, logs: &[Rc<Snapshot>]) -> Result<Option<Step>, LogError> {
    let unindexed = key_search::prepare_look_ups(&Vec::from_iter(logs.iter().map(|log| &**log)))?;
    if progress::current().is_none() {
        return Ok(None);
    }
    let step = Step::begin("indexing keys", extent(&unindexed));
    if logs.iter().any(|log| log.has_met_decodable_keys()) {
        return Ok(Some(step.advising(OF_DECODED_KEY)));
    }
    let can_narrow = logs.len() > 1 && call.options.reading.key_partitioner.is_none();
    Ok(Some(if can_narrow { step.advising(OF_KEY) } else { step }))
}

/// Returns the size of some offsets in logs, without reading them. A cluster's user may not learn any size, so there it counts offsets.
fn extent(logs: &[(&Snapshot, Range<Offset>)]) -> Total {
    if !logs.iter().any(|(log, _)| log.partition.is_live()) {
        let bytes =
            logs.iter().flat_map(|(log, offsets)| estimates::stored(log, offsets)).map(|(bytes, _)| bytes);
        return Total::ScannedBytes(bytes.fold(0, u64::saturating_add));
    }
    look_at_all(logs.iter().map(|(log, _)| &*log.partition), Detail::Offsets);
    let known = |log: &Snapshot| Some(log.partition.stored_log_start()?..log.partition.known_end()?);
    let counts = logs.iter().filter_map(|(log, offsets)| Some(estimates::common(&known(log)?, offsets)));
    Total::ScannedOffsets(counts.fold(0, u64::saturating_add))
}

/// Returns the size of the ranges of offsets among these files. Only a search would find the size of other files.
pub(super) fn extent_of_files<'a>(call: &Call<'_>, nodes: impl Iterator<Item = &'a Node>) -> Total {
    let is_range =
        |node: &&Node| matches!(node, Node::Of(_, Item::Records(of)) if of.kind != RecordsKind::Tail);
    let selections = nodes.filter(is_range).flat_map(|node| estimates::selections(call, node)).flatten();
    let logs =
        Vec::from_iter(selections.filter_map(|(key, offsets)| Some((call.partition(&key).ok()?, offsets))));
    extent(&Vec::from_iter(logs.iter().map(|(log, offsets)| (&**log, offsets.clone()))))
}
