//! Tests with the real Kafka: its brokers, and parts of them that run in a JVM.

mod append;
mod clean;
mod client;
mod cluster;
mod compact;
mod coordinators;
mod copy;
mod events;
mod exact;
mod failed_coordinators;
mod formatters;
mod groups;
mod hanging_transactions;
mod high_watermark;
mod live;
mod lost_replicas;
mod oldest;
mod produce;
mod recover;
mod repair;
mod replicas;
mod retention;
mod salvage;
mod stuck_groups;
pub mod topics;
mod truncate;
