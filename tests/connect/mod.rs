//! Reaching a cluster: the files of clients, logins, tunnels, and names of sources.

mod files;
mod iam;
mod kerberos;
mod keys;
mod names;
mod spring;
mod tunnels;
pub mod user;
