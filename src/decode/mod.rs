//! The stage between records and formats: turns keys and values into JSON text.
//!
//! A decoder that needs schemas works in two steps. [`Schemas::prepare`] may wait for a registry and fail, so a reader calls it while
//! it holds no memory permit. [`RecordDecoder::decode`] then can't fail.
//!
//! | module | content |
//! |---|---|
//! | `internal` | the decoder of Kafka's internal topics |
//! | [`java`], [`jackson`] | text as Java prints it; values as Kafka's JSON |

pub(crate) mod internal;
pub mod jackson;
pub mod java;
mod stage;

pub use stage::{Part, RecordDecoder, SchemaId, Schemas};
