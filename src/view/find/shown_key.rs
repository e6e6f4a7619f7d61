//! Finds keys by their decoded text, with an index of its own.
//!
//! The same text may have several stored forms: one for each version of its schema, and others if serializers differ. Encoding a name
//! would find only some of them. The index depends on the schemas, so it is not saved in the cache.
//!
//! A key in Kafka Connect's JSON envelope is also found by its payload, whatever the option `readable` says.

use crate::decode::{KeyTexts, Part, PlainType, Way, payload_of_envelope};
use crate::format::record::Record;
use crate::log::keys::hash::hash;
use crate::view::error::ViewError;
use crate::view::formats::encoding::Encoding;
use crate::view::formats::renderer::Renderer;
use crate::view::records::partition_view::PartitionView;
use crate::view::records::snapshot::Snapshot;

/// The texts that the records of one key show.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct ShownKey(pub(crate) KeyTexts);

impl ShownKey {
    pub(super) fn hashes(&self) -> Vec<u64> {
        self.0.iter().map(|text| hash(payload_of_envelope(text).as_deref().unwrap_or(text))).collect()
    }

    /// The index has prepared the record's schemas.
    pub(super) fn is_of(&self, renderer: &Renderer, record: &Record<'_>) -> bool {
        let mut text = Vec::new();
        let is_own = |text: &[u8]| self.0.iter().any(|own| **own == *text);
        renderer.push_key_text(record, &mut text) && is_own(&text)
            || record.key.and_then(payload_of_envelope).is_some_and(|payload| is_own(&payload))
    }
}

impl Renderer {
    /// Fills the empty `out` with the text under which the index has a record's key. Returns false if there is none.
    pub(in crate::view) fn push_indexed_key(&self, record: &Record<'_>, out: &mut Vec<u8>) -> bool {
        let is_shown = self.push_key_text(record, out);
        let payload = payload_of_envelope(if is_shown { out } else { record.key.unwrap_or_default() });
        payload.map(|payload| *out = payload).is_some() || is_shown
    }

    /// Whether a name may stand for the payload of an envelope. A whole envelope doesn't, so it keeps the index of stored keys.
    pub(crate) fn may_name_payload(&self, name: &[u8]) -> bool {
        let key = self.encodings.key;
        !key.is_plain() && !matches!(key.way(), Way::As(_)) && payload_of_envelope(name).is_none()
    }

    /// Returns the stored keys that a name stands for by the option `key`. Without one, a number may be a `long` or an `int`.
    pub(crate) fn stored_keys(&self, name: &[u8]) -> Vec<Vec<u8>> {
        let types = match self.encodings.key.way() {
            _ if self.encodings.key.is_plain() => return Vec::from_iter(self.encodings.key.parse(name)),
            Way::As(PlainType::Uuid) => vec![PlainType::BinaryUuid],
            Way::As(plain) => vec![plain],
            _ if self.schemas.as_ref().is_some_and(|schemas| schemas.has_rule(Part::Key)) => Vec::new(),
            Way::IfPossible | Way::WithSchema => vec![PlainType::Long, PlainType::Int],
        };
        let text = std::str::from_utf8(name).unwrap_or_default();
        types.into_iter().filter_map(|plain| plain.encode_text(text).ok()).collect()
    }
}

impl Snapshot {
    /// Whether keys may show a text that [`Renderer::stored_keys`] doesn't find. Without any schemas, only a name that looks like a record
    /// is worth the search, which then tells what is missing.
    pub(crate) fn may_show_key(&self, name: &[u8]) -> Result<bool, ViewError> {
        Ok(self.may_show_key_if(name, || self.has_framed_keys())?
            || self.renderer.may_name_payload(name) && self.has_enveloped_keys()?)
    }
}

impl PartitionView {
    /// Like [`Snapshot::may_show_key`], for a caller that can tell without the index whether keys may name a schema.
    pub(crate) fn may_show_key_if(
        &self,
        name: &[u8],
        has_framed_keys: impl FnOnce() -> Result<bool, ViewError>,
    ) -> Result<bool, ViewError> {
        let Some(schemas) = &self.renderer.schemas else { return Ok(false) };
        match self.renderer.encodings.key {
            _ if schemas.style.is_readable => Ok(true),
            Encoding::Json | Encoding::Double | Encoding::ProtobufRaw | Encoding::Gzip => Ok(true),
            Encoding::Int | Encoding::Long | Encoding::Uuid | Encoding::UuidBinary => Ok(false),
            _ if schemas.has_rule(Part::Key) => Ok(true),
            _ => Ok((schemas.has_places() || name.starts_with(b"{")) && has_framed_keys()?),
        }
    }
}
