//! `by-key`: looks up records by their keys.
//!
//! The latest value of a key is the same file as that record in `by-offset`. With `by_key.listed` the directory lists
//! each key that has a value. Files with an extension are not listed, since they show the same records again.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::sync::Arc;

use crate::fs::call::Call;
use crate::fs::content::content_cache::ContentCache;
use crate::fs::content::record::RecordContent;
use crate::fs::error::FsError;
use crate::fs::names::grammar::{README, RecordForm};
use crate::fs::names::key_names;
use crate::fs::names::node::{Item, KeyRecords, Node, PartitionKey};
use crate::view::find::keys::SearchedKey;

#[doc(hidden)]
pub use crate::fs::names::key_listing::KeyListing;

/// Returns the node for a name in `by-key`.
pub(super) fn child(
    call: &Call<'_>,
    contents: &ContentCache,
    key: &PartitionKey,
    name: &OsStr,
) -> Result<Node, FsError> {
    let of = |item| Node::Of(key.clone(), item);
    if name == README {
        return Ok(of(Item::ByKeyReadme));
    }
    let (named, form) = key_names::parse(name.as_bytes(), call.formats()).ok_or(FsError::NotFound)?;
    let is_match = |key: &[u8]| named.is(key);
    let wanted = SearchedKey::new(named.hash(), &is_match);
    match form {
        // A batch may contain records with other keys, too.
        RecordForm::Rendered(format) if format.is_of_batches() => Err(FsError::NotFound),
        RecordForm::Rendered(format) => {
            let snapshot = call.snapshot(key)?;
            let found = snapshot.range_of_key(wanted)?.ok_or(FsError::NotFound)?;
            let (start, end) = (found.offsets.start, found.offsets.end);
            let generation = snapshot.generation()?;
            Ok(of(Item::KeyRecords(KeyRecords { key: found.key, format, start, end, generation })))
        }
        RecordForm::Value | RecordForm::Key | RecordForm::Json => latest(call, contents, key, wanted, form),
    }
}

/// Returns the file of a key's latest record. If that is a tombstone, the file of its value doesn't exist.
fn latest(
    call: &Call<'_>,
    contents: &ContentCache,
    key: &PartitionKey,
    wanted: SearchedKey<'_>,
    form: RecordForm,
) -> Result<Node, FsError> {
    let snapshot = call.snapshot(key)?;
    let generation = snapshot.generation()?;
    let found = snapshot.latest_of_key(
        wanted.for_format(form.format().map(|format| key.shown(format))),
        |record, place| {
            let has_content = record.value.is_some() || form != RecordForm::Value;
            let content = || RecordContent::new(&snapshot, key, form, record, place);
            has_content.then(|| (record.offset, content()))
        },
    )?;
    let (offset, content) = found.flatten().ok_or(FsError::NotFound)?;
    let node = Node::Of(key.clone(), Item::Record(offset, form, generation));
    contents.keep_record(node.clone(), Arc::new(content?));
    Ok(node)
}
