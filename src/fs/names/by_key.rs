//! `by-key`: looks up records by their keys.
//!
//! The latest value of a key is the same file as that record in `by-offset`. With `by_key.listed` the directory lists
//! each key that has a value. Files with an extension are not listed, since they show the same records again.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::rc::Rc;
use std::sync::Arc;

use crate::fs::call::Call;
use crate::fs::content::content_cache::ContentCache;
use crate::fs::content::record::RecordContent;
use crate::fs::error::FsError;
use crate::fs::names::grammar::{README, RecordForm};
use crate::fs::names::key_names::{self, NamedKey};
use crate::fs::names::node::{Item, KeyRecords, Node, PartitionKey};
use crate::fs::narrowing;
use crate::view::find::keys::{KeyRange, SearchedKey, number};
use crate::view::find::shown_key::ShownKey;
use crate::view::formats::encoding::Encoding;
use crate::view::formats::format::Format;
use crate::view::records::snapshot::Snapshot;

/// A message has no more of a key than this many bytes.
const MAX_QUOTED_BYTES: usize = 200;

/// Returns the node for a name in `by-key`.
pub(super) fn child(
    call: &Call<'_>,
    contents: &ContentCache,
    key: &PartitionKey,
    name: &OsStr,
) -> Result<Node, FsError> {
    if name == README {
        return Ok(Node::Of(key.clone(), Item::ByKeyReadme));
    }
    let (named, form) = key_names::parse(name.as_bytes(), call.formats()).ok_or(FsError::NotFound)?;
    // A batch may contain records with other keys, too.
    if matches!(form, RecordForm::Rendered(format) if format.is_of_batches()) {
        return Err(FsError::NotFound);
    }
    let snapshots = [call.snapshot(key)?];
    let [snapshot] = &snapshots;
    let _step = narrowing::begin_indexing(call, &snapshots)?;
    first_meaning(&snapshots, &named, |wanted| match form {
        RecordForm::Rendered(format) => snapshot
            .range_of_key(wanted)?
            .map(|found| history(snapshot, key, wanted, found, format))
            .transpose(),
        _ => latest(call, contents, &snapshots, key, wanted, form),
    })
}

/// Tries the meanings of a name until `find` has a node: the key with these bytes, then keys of the topic's type, then decoded keys.
pub(super) fn first_meaning(
    snapshots: &[Rc<Snapshot>],
    named: &NamedKey,
    find: impl Fn(SearchedKey<'_>) -> Result<Option<Node>, FsError>,
) -> Result<Node, FsError> {
    if let Some(node) = find(SearchedKey::new(named.hash(), &|key| named.is(key)))? {
        return Ok(node);
    }
    let (NamedKey::Whole(name), Some(first)) = (named, snapshots.first()) else {
        return Err(FsError::NotFound);
    };
    for stored in first.renderer.stored_keys(name) {
        if let Some(node) = find(SearchedKey::new(number(&stored), &|key| key == stored))? {
            return Ok(node);
        }
    }
    let mut may_show = false;
    for snapshot in snapshots {
        may_show = may_show || snapshot.may_show_key(name)?;
    }
    let schemas = first.renderer.schemas.as_ref().filter(|_| may_show).ok_or(FsError::NotFound)?;
    // Indexing finds the schemas in which the name is spelled.
    snapshots.iter().try_for_each(|snapshot| snapshot.index_shown_keys())?;
    find(SearchedKey::shown(&ShownKey(schemas.key_texts(name))))?.ok_or(FsError::NotFound)
}

/// Returns the file with all records of a key in one partition.
pub(super) fn history(
    snapshot: &Snapshot,
    key: &PartitionKey,
    wanted: SearchedKey<'_>,
    found: KeyRange,
    format: Format,
) -> Result<Node, FsError> {
    let KeyRange { key: stored, offsets } = found;
    let (shown, generation) = (wanted.as_shown().cloned(), snapshot.generation()?);
    let records =
        KeyRecords { key: stored, shown, format, start: offsets.start, end: offsets.end, generation };
    Ok(Node::Of(key.clone(), Item::KeyRecords(records)))
}

/// Returns the file of a key's latest record in the partition `key`. If that is a tombstone, the file of its value doesn't exist, and
/// the `searched` partitions are checked for a value that it hasn't deleted.
pub(super) fn latest(
    call: &Call<'_>,
    contents: &ContentCache,
    searched: &[Rc<Snapshot>],
    key: &PartitionKey,
    wanted: SearchedKey<'_>,
    form: RecordForm,
) -> Result<Option<Node>, FsError> {
    let snapshot = call.snapshot(key)?;
    let generation = snapshot.generation()?;
    let found = snapshot.latest_of_key(
        wanted.for_format(form.format().map(|format| key.shown(format))),
        |record, place| {
            let is_tombstone = record.value.is_none();
            let content = (!is_tombstone || form != RecordForm::Value)
                .then(|| RecordContent::new(&snapshot, key, form, record, place));
            (record.offset, is_tombstone, content)
        },
    )?;
    let Some((offset, is_tombstone, content)) = found else { return Ok(None) };
    if is_tombstone {
        searched.iter().try_for_each(|other| name_survivor(call, other, wanted, &snapshot))?;
    }
    let node = Node::Of(key.clone(), Item::Record(offset, form, generation));
    contents.keep_record(node.clone(), Arc::new(content.ok_or(FsError::NotFound)??));
    Ok(Some(node))
}

/// Kafka compacts each partition by itself, and by the bytes of keys. So a value outlives a tombstone elsewhere, or with other bytes.
fn name_survivor(
    call: &Call<'_>,
    snapshot: &Snapshot,
    wanted: SearchedKey<'_>,
    deleted_in: &Snapshot,
) -> Result<(), FsError> {
    let Some((offset, stored)) = snapshot.surviving_value(wanted)? else { return Ok(()) };
    let path =
        |snapshot: &Snapshot| format!("{}/{}", snapshot.partition.name.topic, snapshot.partition.label);
    let own = path(snapshot);
    let mut text = format!(
        "a key has a tombstone in {}, but still has a value in {own}/by-offset/{offset}",
        path(deleted_in)
    );
    if stored.len() <= MAX_QUOTED_BYTES {
        let mut digits = Vec::new();
        Encoding::Hex.push(&stored, &mut digits);
        text += &format!(
            "; `topicfs append --tombstone -o key=hex --key={} SOURCE {own}` deletes it there",
            digits.escape_ascii()
        );
    }
    if call.views.remarks.add(snapshot.partition.origin.path(), &text) {
        tracing::warn!("{text}");
    }
    Ok(())
}
