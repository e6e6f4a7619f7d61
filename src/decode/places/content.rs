//! Finds schemas by what they contain: the type in an `Any`, or the fingerprint of Avro's single-object encoding.
//!
//! No place has an index for that, so each reads all its schemas once.

use crate::decode::ids::{IdKind, SchemaId};
use crate::decode::places::miss::Miss;
use crate::decode::places::version::Version;
use crate::decode::schema::{Definition, Language};

/// Returns the numbers of this kind under which a version is found. `resolve` adds its references.
pub(super) fn numbers_of(
    kind: IdKind,
    version: &Version,
    resolve: impl FnOnce() -> Result<Definition, Miss>,
) -> Vec<u128> {
    match (kind, version.schema_type.unwrap_or_default()) {
        (IdKind::TypeName, Language::Protobuf) => {
            Language::Protobuf.shapes(&version.schema).names().map(SchemaId::number_of_type).collect()
        }
        (IdKind::Fingerprint, Language::Avro) => {
            let schema = resolve().ok().and_then(|definition| definition.parse_avro().ok());
            let whole = schema.and_then(|schema| Some(schema.fingerprints().first()?.0));
            whole.map(u128::from).into_iter().collect()
        }
        _ => Vec::new(),
    }
}
