//! Avro, Protobuf and JSON Schema in keys and values.

mod files;
mod fixture;
mod frames;
mod generated;
mod oracle;
mod places;
mod protobuf;
mod random;
mod real;
mod registry;
mod writing;
