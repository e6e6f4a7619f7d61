//! The program as users meet it: arguments, exit codes, packages, and the commands that the docs show.

mod arguments;
mod commands;
pub mod cookbook;
mod demo;
mod first_release;
mod lost_output;
mod packages;
mod readme;
mod sources;
mod static_binary;
