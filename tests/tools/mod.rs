//! Runs common tools on a mount. Each must give the same output as on plain copies of the files.
//!
//! `matrix.rs` lists the tools, and the known differences with their reasons. The tests compare the list with
//! the results, and `docs/development/tools.md` with the list. `cargo test --workspace --test suite tools:: -- --nocapture` prints
//! the tables. `TOPICFS_BLESS=1` writes them into the document.

mod changing;
mod document;
mod following;
mod matrix;
mod reading;
mod remote;
mod script;
mod walking;
