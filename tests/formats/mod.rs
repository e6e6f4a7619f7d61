//! Kafka's file formats, the formats in which topicfs shows records, and the test data.

mod batches;
mod csv;
mod decoding;
mod dump;
mod dump_files;
pub mod edge_cases;
mod fixtures;
mod internal_topics;
mod model;
mod not_text;
mod reading;
mod template;
