//! Code that several test files use.

pub mod alike;
pub mod batch_lines;
pub mod batches;
pub mod compacting;
pub mod console;
pub mod crash;
pub mod crashes;
pub mod disk;
pub mod dumped;
pub mod events;
pub mod exposition;
#[expect(dead_code, reason = "the unit tests of the client use more of it")]
#[path = "../../src/client/fake_broker.rs"]
mod fake_broker;
pub mod fake_cluster;
pub mod fixtures;
pub mod growing;
pub mod kafka;
pub mod keyed;
pub mod logs;
pub mod lookers;
pub mod memory;
pub mod metadata;
pub mod model;
pub mod mounted;
pub mod reader;
pub mod readers;
pub mod recovered;
pub mod recovering;
pub mod retaining;
pub mod salvaged;
pub mod sample;
pub mod script;
pub mod shown;
pub mod stopped_source;
pub mod story;
pub mod truncating;
pub mod upkept;
pub mod users;
pub mod witness;
