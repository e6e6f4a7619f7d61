//! All integration tests are one program, so that it is compiled and linked only once and the tests run in
//! parallel. `cargo test --workspace --test suite changes::events::` runs the tests of `changes/events.rs`.

#![allow(
    unreachable_pub,
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "tests and their helpers report failures by panics, and a test program has no public interface"
)]

mod append;
mod archives;
mod backup;
mod brokers;
mod changes;
mod cli;
mod cluster;
mod common;
mod connect;
mod damage;
mod engines;
mod first_reads;
mod formats;
mod gaps;
mod habits;
mod harness;
mod inspect;
mod manual;
mod metadata;
mod mount;
mod questions;
mod repair;
mod schemas;
mod search;
mod security;
mod selections;
mod services;
mod simulated;
mod terabyte;
mod tidy;
mod tools;
mod upkeep;
