//! Restores topics, their groups and their ACLs from any source into a live cluster.
//!
//! The plan reads all records, or the facts that a backup has of them, and asks the destination about each step. So if it has no obstacle, the execution meets none.
//!
//! | module | content |
//! |---|---|
//! | `plan`, `configs` | the user's choices, and all that a restore will do; the settings of a topic |
//! | `planning` | makes the plan, and changes nothing |
//! | `target`, `durability` | the real configuration of a topic in the destination; its replicas |
//! | `survey`, `scan` | the source's offsets and schema ids; the sizes, keys and ages of its records |
//! | `findings`, `described` | the results of that scan; the segments of a backup that the scan needn't read |
//! | `sharding` | the topics of `--shard` |
//! | `progress`, `catching_up` | the state of an earlier attempt; the records that the destination has behind it |
//! | `consistency` | the verdict on the transactions, and the cut of disks |
//! | `old_offsets`, `filling`, `fillers` | plans `--keep-offsets`; sends and deletes the fillers; their batches |
//! | `moved_files` | `--only groups`, for topics whose records have come as files |
//! | `temporary_configs` | the settings that differ during the load |
//! | `retention` | the records that the destination will delete at once |
//! | `weaker_configs` | the ways in which a topic protects its records less than in the source |
//! | `state_topics` | the topics of a registry or of Connect that would stay uncompacted |
//! | `access`, `acls`, `schemas` | the user's rights and the groups' members; ACLs; schemas |
//! | `execution`, `preparing` | performs the plan; creates and configures the topics |
//! | `offsets` | the new offsets of groups, and `--offsets-file` |
//! | `advice` | what the plan can't check, and the steps that are left for the operator |
//! | `admin` | joins the requests about single topics |
//!
//! The plan also finds where an earlier attempt has ended, for which `jobs::alignment` pairs the records. The execution loads each
//! topic with the transfer of `jobs::copy`. That writes a map from old to new offsets beside its state, and the groups' commits
//! come from this map.

mod access;
mod acls;
mod admin;
mod advice;
mod catching_up;
pub(crate) mod configs;
mod consistency;
mod described;
mod durability;
pub(crate) mod execution;
mod fillers;
mod filling;
mod findings;
mod moved_files;
mod offsets;
mod old_offsets;
pub(crate) mod plan;
mod planning;
mod preparing;
mod progress;
mod retention;
mod scan;
mod schemas;
mod sharding;
mod state_topics;
mod survey;
mod target;
mod temporary_configs;
mod weaker_configs;
