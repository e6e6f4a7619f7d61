//! Avro, Protobuf and JSON Schema in keys and values.

mod files;
mod fixture;
mod frames;
mod places;
mod random;
mod real;
mod registry;
mod writing;
