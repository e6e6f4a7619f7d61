//! The program as users meet it: arguments, exit codes, packages, and the commands that the docs show.

mod arguments;
mod closed_pipes;
mod commands;
mod completion;
pub mod cookbook;
mod demo;
mod everyday;
mod first_process;
mod first_release;
mod lost_output;
mod packages;
mod readme;
mod sources;
mod static_binary;
