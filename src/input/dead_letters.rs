//! Warns of dead letters that a replay should probably leave out.

use crate::decode::headers::names_origin;
use crate::decode::{Concern, Part, Warnings};
use crate::input::error::quote;
use crate::input::record::LineRecord;

/// Checks a record that goes to `topic`.
pub(super) fn check(record: &LineRecord<'_>, topic: &str, warnings: &Warnings) {
    let origins = || record.headers.iter().filter(|(name, _)| names_origin(name));
    // A topic of dead letters that is restored is no replay.
    let Some((name, origin)) = origins().next().filter(|_| record.topic.as_deref() != Some(topic.as_bytes()))
    else {
        return;
    };
    // Each retry topic adds a header of its own.
    if origins().all(|(_, origin)| origin.as_deref() != Some(topic.as_bytes())) {
        warnings.add(Part::Value, Concern::OtherOrigin, || {
            let origin = quote(origin.as_deref().unwrap_or_default());
            format!(
                "dead letters of another topic are appended to {topic}: the header {} is `{origin}`",
                quote(name)
            )
        });
    }
    if record.value.as_deref().is_none_or(<[u8]>::is_empty) {
        warnings.add(Part::Value, Concern::OnlyHeaders, || {
            "a dead letter has only headers, and no value to replay. As a tombstone it deletes its key from a compacted topic"
                .to_owned()
        });
    }
}
