//! The traits that a decoder implements.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::io;

use prost_reflect::MessageDescriptor;

use crate::decode::ids::{Part, SchemaId, SchemaName};
use crate::format::record::Record;

/// Decodes the records of a partition. Its result for a record must never change, since an open file keeps its bytes.
pub trait RecordDecoder: Debug + Send + Sync {
    /// Appends a part of a record to `out`, as one line of JSON. If the decoder doesn't know these bytes, it appends nothing
    /// and returns `None`.
    fn decode(&self, record: &Record<'_>, part: Part, out: &mut Vec<u8>) -> Option<Decoded<'_>>;

    /// The schemas that must be prepared before [`Self::decode`]. `None` if the decoder needs none.
    fn schemas(&self) -> Option<&dyn Schemas> {
        None
    }

    /// Whether the decoder ignores all records that name no schema. A renderer then doesn't call it for them.
    fn needs_frames(&self) -> bool {
        false
    }

    /// Describes the settings on which the output depends, apart from the schemas. Saved measurements are kept under this text.
    fn settings(&self) -> String {
        String::new()
    }
}

/// Says how a key or value was decoded.
#[derive(Debug, Default)]
pub struct Decoded<'a> {
    pub(crate) schema: Option<SchemaName<'a>>,
    /// The type of a Protobuf message.
    pub(crate) message: Option<MessageDescriptor>,
}

/// The schemas of a decoder.
pub trait Schemas: Debug + Sync {
    /// Adds the schemas that a part of a record needs to `ids`, without any I/O. Once they are prepared, it may add more.
    fn add_needed(&self, record: &Record<'_>, part: Part, ids: &mut BTreeSet<SchemaId>);

    /// Returns a checksum of the schema, or of the answer that there is no such schema. `None` until it is prepared.
    fn fingerprint(&self, id: SchemaId) -> Option<u64>;

    /// Loads schemas, so that each has a fingerprint. A schema that doesn't exist is no error.
    ///
    /// # Errors
    /// If the place that has the schemas doesn't answer.
    fn prepare(&self, ids: &BTreeSet<SchemaId>) -> io::Result<()>;
}
