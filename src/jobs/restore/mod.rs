//! Restores topics and their groups from any source into a live cluster.
//!
//! A topic is loaded under a configuration that takes and keeps every record. The real configuration and the groups come last.
//!
//! | module | content |
//! |---|---|
//! | `plan` | the user's choices, and all that a restore will do |
//! | `planning` | makes the plan, and changes nothing |
//! | `target` | a topic in the destination: its partitions and its two configurations |
//! | `survey` | reads the source for the ages of its records and their schema ids |
//! | `schemas` | compares and registers schemas |
//! | `execution` | performs the plan |
//! | `offsets` | the new offsets of groups, and `--offsets-file` |

pub(crate) mod execution;
mod offsets;
pub(crate) mod plan;
mod planning;
mod schemas;
mod survey;
mod target;
