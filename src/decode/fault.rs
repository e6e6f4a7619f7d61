//! The limits of decoding, and the reasons why bytes or JSON don't fit a schema.

use std::fmt;

/// The deepest nesting of Avro's records, arrays and maps. Protobuf has a limit of its own.
pub(super) const MAX_DEPTH: usize = 500;
/// The largest payload after decompression, and the largest Protobuf message.
pub(super) const MAX_PAYLOAD_BYTES: usize = 16 << 20;

/// Returns the longest JSON for a payload of `len` bytes. A few bytes can claim billions of nulls.
pub(super) fn max_json_bytes(len: usize) -> usize {
    len.saturating_mul(256).saturating_add(256 << 10).min(256 << 20)
}

/// The reason why a key or value can't be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub(crate) enum Fault {
    #[error("the bytes end too early")]
    Cut,
    #[error("bytes are left over")]
    LeftOver,
    #[error("a number, length or index is out of range")]
    Range,
    #[error("a string is not UTF-8")]
    NotUtf8,
    #[error("it is nested too deeply")]
    Depth,
    #[error("its JSON would be over 256 times as large, or over 256 MiB")]
    TooMuchJson,
    #[error("it is larger than 16 MiB")]
    TooLarge,
    #[error("it is not a valid Protobuf message of this type")]
    NotProtobuf,
    #[error("the schema has no such message")]
    NoMessage,
    #[error("the schema has none of its fields")]
    ForeignFields,
    #[error("it is not JSON")]
    NotJson,
    #[error("its length or form doesn't fit this type")]
    NotOfType,
    #[error("it can't be decompressed")]
    Compression,
    #[error("its schema is not valid")]
    Schema,
}

/// A place in JSON that doesn't fit a schema.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Misfit {
    /// As `jq` writes it: `.items[2].price`.
    pub(super) path: String,
    pub(super) cause: String,
    /// Whether the JSON fits in several ways. Otherwise it doesn't fit at all.
    pub(super) is_ambiguous: bool,
}

impl From<Fault> for Misfit {
    #[cold]
    fn from(fault: Fault) -> Self {
        Self::new(fault)
    }
}

impl Misfit {
    pub(crate) fn new(cause: impl fmt::Display) -> Self {
        Self { path: String::new(), cause: cause.to_string(), is_ambiguous: false }
    }

    pub(super) fn ambiguous(cause: impl fmt::Display) -> Self {
        Self { is_ambiguous: true, ..Self::new(cause) }
    }

    /// Makes the path begin at the enclosing object.
    pub(crate) fn in_member(mut self, name: &str) -> Self {
        self.path.insert_str(0, &format!(".{name}"));
        self
    }

    /// Returns the message for a place below `root`.
    pub(crate) fn below(&self, root: &str) -> String {
        format!("{root}{}: {}", self.path, self.cause)
    }

    /// Makes the path begin at the enclosing array.
    pub(crate) fn in_item(mut self, index: usize) -> Self {
        self.path.insert_str(0, &format!("[{index}]"));
        self
    }
}
