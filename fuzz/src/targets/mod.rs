//! The checks of the targets.

pub mod answers;
pub mod append_lines;
pub mod archives;
pub mod batch;
pub mod client_files;
pub mod compressed;
pub mod config;
pub mod directory;
pub mod grammars;
pub mod indexes;
pub mod message_set;
pub mod schemas;
pub mod small_files;
pub mod template;
