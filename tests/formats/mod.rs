//! Kafka's file formats, the formats in which topicfs shows records, and the test data.

mod batches;
mod decoding;
mod dump;
mod dump_files;
mod fixtures;
mod internal_topics;
mod model;
mod not_text;
mod reading;
mod template;
