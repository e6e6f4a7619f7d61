//! Decodes records of Kafka's internal topics.
//!
//! `table.txt` lists all types of keys and values in these topics, with the fields of all versions. `make.py`
//! generates it from the schemas in Kafka's published jars. Run it again after a new release of Kafka. The
//! lines mean:
//!
//! ```text
//! offsets value 2 GroupMetadata 0-4 4-          topic, part, number, name, versions, flexible versions (KIP-482)
//!  generation int32 0-                          a field, its type and the versions that have it
//!  members []{} 0-                              a list of structs, whose fields are indented by one more blank
//!   groupInstanceId string 3- null:3-           nullable in these versions
//!  topicId uuid 4- tag:0:4- default:            a tagged field, which is left out if it has its default value
//!
//! A key begins with its type and a value with its version, 16 bits each. Records of KRaft and of tiered
//! storage have no key. Their values begin with three varints: the frame version (1), the type and its
//! version.

mod decode;
mod members;
mod table;
mod value;

pub(crate) use decode::decode_message;
pub use decode::{Decoded, SchemaFault, decode_framed, decode_key, decode_value};
pub use table::InternalTopic;
pub use value::Value;
