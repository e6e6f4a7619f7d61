//! A small blocking Kafka client that returns the broker's own record batches.
//!
//! [`Cluster`] is the entry point. It is cheap to clone, and any number of threads can use it. Every call ends
//! within a time limit ([`Settings::timeout`], or [`Cluster::with_timeout`] for single calls). The time in which
//! an answer arrives doesn't count, nor does a pause that a broker demands.
//!
//! - Records are returned as the broker stores them, so checksums, producers, codecs and control batches are
//!   the same as in its files.
//! - Each request that is under way has a connection of its own, up to eight for each broker. A fetch that waits for
//!   new records doesn't delay a listing, and a dead broker delays only requests to itself.
//! - Requests are repeated with new metadata after errors that pass, such as a change of leader.
//! - Brokers from 0.11 to 4.x are supported. Reading never creates a topic.
//!
//! | module | content |
//! |---|---|
//! | `settings`, `options` | addresses and time limits; the user's choices on the command line |
//! | `properties` | reads `client.properties`, `kcat.conf` and their like |
//! | `security`, `login` | what protects a connection; the messages that say who the client is |
//! | `reach`, `mismatch` | advertised addresses that can't be reached; a wrong `security.protocol` |
//! | `registry` | requests to a schema registry |
//! | `cluster` | [`Cluster`]: which broker gets a request, and when it is repeated |
//! | `metadata` | brokers, topics and partitions |
//! | `offsets`, `epochs` | the start and the end of partitions, offsets by time, and the ends of leader epochs |
//! | `fetch`, `session` | record batches, and fetch sessions |
//! | `targets` | requests about many partitions of one broker |
//! | `admin`, `altering` | configurations of topics, sizes of replicas; new topics, and changes of topics |
//! | `acls`, `rights` | the cluster's ACLs; what the user may do |
//! | `named` | requests about many topics or groups |
//! | `groups`, `descriptions`, `streams`, `transactions` | what the coordinators know |
//! | `probes` | which broker coordinates a group that need not exist |
//! | `commits` | moves the offsets of a group |
//! | `produce`, `deleting` | writes batches; deletes the first records of partitions |
//! | `produce_queue` | lets the producers of many partitions share requests |
//! | `partial`, `any_broker` | asks every broker, or the first one that answers |
//! | `error` | [`ClientError`] and Kafka's error codes |
//! | `api` | the requests that the client sends, with their versions |
//! | `time_limit` | deadlines that move |
//! | `context`, `traffic` | what all connections share: the cluster's id, and counters |
//! | `node`, `pool` | one broker: its throttling, and its few connections |
//! | `connection` | one connection: versions, logins, its check, and requests that follow each other |
//! | `buffers` | reuses the memory of large answers |
//! | `frames`, `decode` | requests and answers as bytes; bounds on the lengths in answers |

mod acls;
mod admin;
mod altering;
mod any_broker;
mod api;
mod buffers;
mod cluster;
mod commits;
mod connection;
mod context;
mod decode;
mod deleting;
mod descriptions;
mod epochs;
mod error;
#[cfg(test)]
pub(crate) mod fake_broker;
mod fetch;
mod frames;
mod groups;
mod login;
mod metadata;
mod mismatch;
mod named;
mod node;
mod offsets;
mod options;
mod partial;
mod pool;
pub(crate) mod probes;
mod produce;
pub(crate) mod produce_queue;
mod properties;
mod reach;
mod registry;
mod rights;
mod security;
mod session;
mod settings;
mod streams;
mod targets;
#[cfg(test)]
mod tests;
mod time_limit;
mod traffic;
mod transactions;

pub use admin::{Config, ConfigSource};
pub use cluster::Cluster;
pub use error::{ClientError, ErrorCode, ErrorKind};
pub use fetch::{FetchOptions, Fetched, Isolation};
pub(crate) use groups::{Committed, Description, Group, Member};
pub(crate) use metadata::BrokerId;
pub use metadata::{Broker, Metadata, Topic};
pub use offsets::At;
pub(crate) use options::ClientOptions;
pub use partial::Partial;
pub use settings::{Settings, SettingsError};
pub(crate) use transactions::Transaction;

pub(crate) use acls::Acl;
pub(crate) use admin::Intent;
pub(crate) use altering::{ConfigChanges, GrantedTopic, WantedTopic};
pub(crate) use buffers::{accept_buffers_up_to, reuse_buffers, share_buffer, take_buffer};
pub(crate) use epochs::EpochEnd;
pub(crate) use produce::Produced;
pub(crate) use properties::{is_binary, is_client_file};
pub(crate) use registry::{Api, ApicurioId, Registry};
pub(crate) use rights::{Operation, Rights};
pub(crate) use session::FetchSession;
pub(crate) use targets::{FetchPosition, Target};
