//! All integration tests are one program, so that it is compiled and linked only once and the tests run in
//! parallel. `cargo test --test suite events::` runs the tests of `events.rs`.

#![allow(
    unreachable_pub,
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "tests and their helpers report failures by panics, and a test program has no public interface"
)]

mod access;
mod access_times;
mod ahead;
mod all;
mod append;
mod append_crash;
mod append_faults;
mod append_guards;
mod append_inputs;
mod append_kill;
mod append_lock;
mod append_losses;
mod append_mount;
mod broker_epoch;
mod brokers;
mod by_key;
mod cases;
mod churn;
mod cli;
mod cluster;
mod cluster_groups;
mod cluster_writes;
mod common;
mod compact;
mod cookbook;
mod created_rights;
mod damage;
mod deleting;
mod demo;
mod diff;
mod dry_runs;
mod dump;
mod dump_files;
mod events;
mod fetched;
mod first_hour;
mod first_release;
mod fixtures;
mod follow;
mod forensics;
mod format;
mod groups;
mod hanging;
mod hanging_transactions;
mod hidden;
mod huge_batches;
mod info;
mod internal_topics;
mod live;
mod load;
mod lost_output;
mod manifest;
mod model;
mod mount;
mod not_text;
mod overview;
mod packages;
mod printable;
mod race;
mod reading;
mod readme;
mod recover;
mod recover_files;
mod reindex;
mod rights;
mod salvage;
mod secrets;
mod simulated;
mod sizes;
mod sources;
mod suspects;
mod template;
mod tidy;
mod tiered;
mod times;
mod too_large;
mod tools;
mod transactions;
mod truncate;
mod truncate_crash;
mod unreadable;
mod upkeep_crash;
mod upkeep_mount;
mod verify;
mod verify_sources;
mod whole_copies;
mod wide;
mod xattrs;
