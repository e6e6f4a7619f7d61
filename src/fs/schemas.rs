//! `TOPIC/schemas/`, and the hint that a topic's values can be decoded.
//!
//! The directory isn't listed in its topic, since listing it reads records.

use std::ffi::OsString;
use std::ops::Range;
use std::sync::Arc;

use crate::decode::NamedIds;
use crate::decode::places::without_waiting;
use crate::fs::call::Call;
use crate::fs::error::FsError;
use crate::fs::names::grammar::README;
use crate::fs::names::node::{AllKey, Node, PartitionKey};
use crate::log::partition::announce;
use crate::units::Offset;
use crate::view::files::record_file::RecordFile;
use crate::view::formats::format::Format;
use crate::view::records::snapshot::Snapshot;
use crate::view::scope::{CHEAP_BYTES, Effort, Isolation};

/// The name of the directory.
pub(super) const SCHEMAS: &str = "schemas";

/// A local topic of at most this size is read completely.
const WHOLE_BYTES: u64 = 1 << 30;
/// Of other topics, this many partitions are sampled, each with this many offsets at its start and at its end.
const SAMPLED_PARTITIONS: usize = 8;
const SAMPLED_OFFSETS: i64 = 2000;
/// The number of offsets in which a value with a schema is searched for the hint.
const HINT_OFFSETS: i64 = 20;

const SAMPLED: &str = "This topic is large or remote, so only the first and last records of some partitions were read.\nOther schemas appear \
    here once a mount has decoded their records.\n";

pub(super) fn names(call: &Call<'_>, topic: &Arc<str>) -> Result<Vec<(OsString, Node)>, FsError> {
    let readme = (!search(call, topic)?).then(|| README.to_owned());
    let names = readme.into_iter().chain(call.schemas_of(topic).file_names());
    Ok(names.map(|name| (OsString::from(&name), Node::Schema(topic.clone(), name.into()))).collect())
}

pub(super) fn child(call: &Call<'_>, topic: &Arc<str>, name: &str) -> Result<Node, FsError> {
    let schemas = call.schemas_of(topic);
    let is_sampled = !schemas.is_used(name) && !search(call, topic)?;
    let exists = match name {
        README => is_sampled,
        // A listing has names without an extension, and its look-ups must not ask a registry.
        _ if !name.contains('.') => {
            schemas.is_used(name) && !matches!(without_waiting(|| schemas.file(name)), Some(Ok(None)))
        }
        _ => text(call, topic, name).map(|_| true)?,
    };
    exists.then(|| Node::Schema(topic.clone(), name.into())).ok_or(FsError::NotFound)
}

pub(super) fn text(call: &Call<'_>, topic: &str, name: &str) -> Result<Vec<u8>, FsError> {
    if name == README {
        return Ok(SAMPLED.into());
    }
    let found = call.schemas_of(topic).file(name);
    let found =
        found.map_err(|source| FsError::Source { path: format!("{topic}/{SCHEMAS}/{name}"), source })?;
    found.map(String::into_bytes).ok_or(FsError::NotFound)
}

/// Notes the ids that the topic's records name. Returns whether all records were read.
fn search(call: &Call<'_>, topic: &Arc<str>) -> Result<bool, FsError> {
    let partitions = call.partitions(&AllKey {
        topic: topic.clone(),
        isolation: Isolation::ReadUncommitted,
        is_decoded: false,
        is_salvaged: false,
    })?;
    let mut bytes = if call.source.read_cost().is_far() { u64::MAX } else { 0 };
    let mut filled = Vec::new();
    for partition in &partitions {
        bytes = bytes.saturating_add(partition.segments()?.iter().map(|segment| segment.len_now()).sum());
        filled.extend(
            Some((&**partition, partition.start()?..partition.end()?)).filter(|(_, all)| !all.is_empty()),
        );
    }
    let (ranges, is_whole) = if bytes <= WHOLE_BYTES { (filled, true) } else { samples(&filled) };
    announce(ranges.iter().map(|(partition, offsets)| (&*partition.partition, offsets.clone())));
    let (schemas, mut ids) = (call.schemas_of(topic), NamedIds::default());
    for (partition, offsets) in ranges {
        partition.for_each_record(offsets, |record| schemas.collect(record, &mut ids))?;
    }
    schemas.note_named(ids);
    Ok(is_whole)
}

type Offsets<'a> = (&'a Snapshot, Range<Offset>);

/// Returns the ranges to read, and whether they cover all records.
fn samples<'a>(all: &[Offsets<'a>]) -> (Vec<Offsets<'a>>, bool) {
    let (mut ranges, mut is_whole) = (Vec::new(), all.len() <= SAMPLED_PARTITIONS);
    for (partition, Range { start, end }) in all.iter().step_by(all.len().div_ceil(SAMPLED_PARTITIONS).max(1))
    {
        let (head_end, tail_start) = (start.plus(SAMPLED_OFFSETS), end.plus(-SAMPLED_OFFSETS));
        is_whole &= head_end >= tail_start;
        match head_end >= tail_start {
            true => ranges.push((*partition, *start..*end)),
            false => ranges.extend([(*partition, *start..head_end), (*partition, tail_start..*end)]),
        }
    }
    (ranges, is_whole)
}

/// Decodes a small local partition, so that its `problems` tell of records that can't be decoded. This is only done if the user has
/// schemas or reads `@decoded`.
pub(super) fn try_decoding(call: &Call<'_>, key: &PartitionKey) -> Result<(), FsError> {
    let view = call.view(key)?;
    if (key.is_decoded || !call.views.schema_places.is_empty()) && !view.partition.read_cost().is_far() {
        let log =
            RecordFile::new(view, Isolation::ReadUncommitted, key.shown(Format::Jsonl), Offset(0), None);
        // The report itself names a partition that can't be read.
        without_waiting(|| log.size(Effort::Bytes(CHEAP_BYTES)));
    }
    Ok(())
}

/// Returns the language of the first values in these offsets, or an error that tells why their schema is unknown.
pub(super) fn language_at(
    call: &Call<'_>,
    key: &PartitionKey,
    offsets: Range<Offset>,
) -> Option<Result<&'static str, String>> {
    let (schemas, snapshot) = (call.schemas_of(&key.topic), call.snapshot(key).ok()?);
    let start = offsets.start.max(snapshot.start().ok()?);
    let mut found = None;
    let first = start..start.plus(HINT_OFFSETS).min(offsets.end);
    snapshot
        .for_each_record(first, |record| found = found.take().or_else(|| schemas.language_of(record)))
        .ok()?;
    found
}
