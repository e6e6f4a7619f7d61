//! The stage between records and formats: turns keys and values into JSON text, and back.
//!
//! A decoder that needs schemas works in two steps. [`Schemas::prepare`] may wait for a registry and fail, so a reader calls it while
//! it holds no memory permit. [`RecordDecoder::decode`] then can't fail.
//!
//! | module | content |
//! |---|---|
//! | `stage` | the traits of a decoder |
//! | `internal` | the decoder of Kafka's internal topics |
//! | `decoder`, `encoder` | the decoder of all other topics; the reverse, for append files |
//! | `answers`, `notes`, `used` | the schemas of one topic; why records are not decoded; the files of `schemas/` |
//! | `places` | where schemas come from |
//! | `schema` | one schema in any language |
//! | `framing`, `ids` | how a record names its schema |
//! | `avro`, `protobuf`, `plain` | the encodings |
//! | `style` | the settings of a decoding |
//! | `decimal`, `time` | decimals, dates and times as text |
//! | `fault`, `varint` | limits and errors; integers of variable length |
//! | `json`, `json_string`, `tree` | writes JSON's tokens; escapes strings; reads JSON without losing digits |
//! | `trial` | one schema for the fuzz targets |
//! | [`java`], [`jackson`] | text as Java prints it; values as Kafka's JSON |

mod answers;
mod avro;
mod decimal;
mod decoder;
mod encoder;
mod fault;
mod framing;
mod ids;
pub(crate) mod internal;
pub mod jackson;
pub mod java;
pub(crate) mod json;
pub(crate) mod json_string;
mod notes;
pub(crate) mod places;
mod plain;
mod protobuf;
mod schema;
mod stage;
mod style;
mod time;
mod tree;
#[doc(hidden)]
pub mod trial;
mod used;
mod varint;

pub use ids::{IdKind, Part, SchemaId};
pub use stage::{Decoded, RecordDecoder, Schemas};
pub use style::AvroJson;

pub(crate) use answers::TopicSchemas;
pub(crate) use decoder::{SchemaDecoder, Way};
pub(crate) use encoder::{Compared, Described, Encoder};
pub(crate) use framing::{may_be_framed, may_have_id, may_have_prefix};
pub(crate) use notes::Note;
pub(crate) use plain::PlainType;
pub(crate) use style::Style;
pub(crate) use used::NamedIds;
