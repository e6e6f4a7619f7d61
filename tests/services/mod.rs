//! Managed services: their limits, their passing faults, and what reading them leaves on the user's disk.

mod aws;
mod cache;
mod recut;
mod registries;
mod request_size;
mod retries;
mod second_broker;
pub mod web;
