//! The traits that a decoder implements.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::io;

use crate::format::record::Record;

/// A part of a record that can be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Part {
    /// The key.
    Key,
    /// The value.
    Value,
}

/// Identifies a schema among those of one decoder.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct SchemaId(pub u128);

/// Decodes the records of a topic. Its result for a record must never change, since an open file keeps its bytes.
pub trait RecordDecoder: Debug + Send + Sync {
    /// Returns a part of a record as one line of JSON. `None` if the decoder doesn't know these bytes.
    fn decode(&self, record: &Record<'_>, part: Part) -> Option<Vec<u8>>;

    /// The schemas that must be prepared before [`Self::decode`]. `None` if the decoder needs none.
    fn schemas(&self) -> Option<&dyn Schemas> {
        None
    }
}

/// The schemas of a decoder.
pub trait Schemas: Debug + Sync {
    /// Returns the schema that a part of a record names, without any I/O.
    fn named_by(&self, record: &Record<'_>, part: Part) -> Option<SchemaId>;

    /// Returns a checksum of the schema, or of the answer that there is no such schema. `None` until it is prepared.
    fn fingerprint(&self, id: SchemaId) -> Option<u64>;

    /// Loads schemas, so that each has a fingerprint. A schema that doesn't exist is no error.
    ///
    /// # Errors
    /// If the place that has the schemas doesn't answer.
    fn prepare(&self, ids: &BTreeSet<SchemaId>) -> io::Result<()>;
}
