//! Reaching a cluster: the files of clients, logins, tunnels, and names of sources.

mod files;
mod iam;
mod names;
mod tunnels;
mod user;
