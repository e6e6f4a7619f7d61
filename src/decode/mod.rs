//! The stage between records and formats: turns keys and values into JSON text, and back.
//!
//! A decoder that needs schemas works in two steps. [`Schemas::prepare`] may wait for a registry and fail, so a reader calls it while
//! it holds no memory permit. [`RecordDecoder::decode`] then can't fail.
//!
//! | module | content |
//! |---|---|
//! | `stage` | the traits of a decoder |
//! | `internal` | the decoder of Kafka's internal topics |
//! | `reading` | finds the type or schema that the bytes of a key or value fit |
//! | `decoder`, `field_decoder` | the decoder of all other topics; its form for filters and tables |
//! | `reader_option`, `reader_schema`, `compiled` | the option; chooses the reader's schema; decodes with the writer's and the reader's |
//! | `changes`, `field_use`, `old_versions` | the fields in which versions differ; those that are read; the warning if both meet |
//! | `key_versions` | keys with several ids |
//! | `encoder`, `typed` | the reverse, for append files: by the schema that a line names; by the topic's options |
//! | `usage`, `warnings` | how a topic's newest records are encoded; the warnings of a writer |
//! | `spelling`, `meanings` | a key in all versions of its schema; an id in two registries |
//! | `answers`, `notes`, `used` | the schemas of one topic; why records are not decoded; the files of `schemas/` |
//! | `places` | where schemas come from |
//! | `schema`, `shapes`, `rule` | one schema in any language; its types for comparing; the options that name one |
//! | `framing`, `ids` | how a record names its schema |
//! | `avro`, `protobuf`, `plain` | the encodings |
//! | `connect`, `window`, `headers` | the conventions of Connect, Streams and Spring, for the option `readable` |
//! | `columns`, `column_schemas` | the types of keys and values in a table; the schemas that count for a column |
//! | `style`, `numbers` | the settings of decoding and encoding; whether exact numbers are quoted |
//! | `logical`, `decimal`, `time` | decimals, dates and times as text |
//! | `fault`, `varint` | limits and errors; integers of variable length |
//! | `json`, `json_string`, `tree` | writes JSON's tokens; escapes strings; reads JSON without losing digits |
//! | `migration` | finds the ids that a restore has to register, and rewrites them |
//! | `trial` | one schema for the fuzz targets |
//! | [`java`], [`jackson`] | text as Java prints it; values as Kafka's JSON |
//!
//! A decoder's result for a record must not change while it is in use. So each topic keeps the first answer for each schema id, and
//! an open file keeps its bytes. Look-ups and listings run inside `without_waiting`: a schema that only a registry knows then gives
//! an estimated size.
//!
//! The readers of Avro and Protobuf are our own, because they write JSON without building a tree. `prost-reflect` is the oracle in
//! the tests of the Protobuf reader.
//!
//! With the option `reader_schema`, the answer for an id holds the reader's schema too, and `compiled` applies it. Avro's bytes are
//! first converted to the reader's schema, so no output format knows of versions.
//!
//! `reading` alone decides which type or schema some bytes have. Files, `grep`, `by-key` and append files all ask it. Each type has
//! its reverse beside it, and `typed` applies that to a line by the topic's options. The options don't say how a record names its
//! schema, so a writer samples the topic's newest records (`usage`).
//!
//! `tests/schemas` checks two laws. An export that is appended again has its original bytes, or gives a warning. And all that is
//! shown can be found.

mod answers;
mod avro;
mod changes;
mod column_schemas;
mod columns;
mod compiled;
mod connect;
mod decimal;
mod decoder;
mod encoder;
mod fault;
mod field_decoder;
mod field_use;
mod framing;
pub(crate) mod headers;
mod ids;
pub(crate) mod internal;
pub(crate) mod jackson;
pub(crate) mod java;
pub(crate) mod json;
pub(crate) mod json_string;
mod key_versions;
mod logical;
mod meanings;
mod migration;
mod notes;
mod numbers;
mod old_versions;
pub(crate) mod places;
mod plain;
mod protobuf;
mod reader_option;
mod reader_schema;
mod reading;
mod rule;
mod schema;
mod shapes;
mod spelling;
mod stage;
mod style;
mod time;
mod tree;
#[cfg(feature = "internals")]
pub mod trial;
mod typed;
mod usage;
mod used;
mod varint;
mod warnings;
mod window;

#[cfg(feature = "internals")]
pub use ids::IdKind;
pub use ids::{Part, SchemaId};
pub use stage::{Decoded, RecordDecoder, Schemas};
pub use style::AvroJson;

pub(crate) use answers::{KeyTexts, TopicSchemas};
pub(crate) use changes::FieldPath;
pub(crate) use column_schemas::{ColumnSchemas, Subject};
pub(crate) use columns::{ColumnType, Fit, TYPE_MEMBER, cells};
pub(crate) use connect::{may_be_envelope, payload_of_envelope};
pub(crate) use decoder::{SchemaDecoder, Way, may_have_convention};
pub(crate) use encoder::{Compared, Described, Encoder, Line};
pub(crate) use fault::Misfit;
pub(crate) use field_decoder::FieldDecoder;
pub(crate) use field_use::{FieldUse, Purpose};
pub(crate) use framing::{
    Encoded, is_gzip, may_be_compressed, may_be_framed, may_have_framed_key, may_have_id, may_have_prefix,
};
pub(crate) use key_versions::KeyVersions;
pub(crate) use meanings::Meanings;
pub(crate) use migration::{Conflict, NewIds, UsedIds};
pub(crate) use notes::{Effect, Note};
pub(crate) use plain::{PlainType, advice_for_number};
pub(crate) use reader_option::{AS_WRITTEN, LatestIds};
pub(crate) use style::{Provenance, Style};
pub(crate) use time::Digits;
pub(crate) use typed::{Input, Notation, Outcome};
pub(crate) use usage::{Sampler, Usage};
pub(crate) use used::NamedIds;
pub(crate) use warnings::{Concern, Warnings};
pub(crate) use window::{ends_in_window, is_key_with_window};
