//! Avro, Protobuf and JSON Schema in keys and values.

mod configurations;
mod connect_keys;
mod conventions;
mod files;
mod filtering;
mod finding;
mod fixture;
mod frames;
mod generated;
mod like_java;
mod oracle;
mod other_tools;
mod paths;
mod places;
mod protobuf;
mod random;
mod real;
mod registry;
mod restoring;
mod round_trip;
mod subjects;
mod typed;
mod versions;
mod writing;
mod wrong_schema;
