//! The jobs that read, move, compare or repair whole topics. They read with [`crate::reader`], never print, and know no command line.
//!
//! | module | content |
//! |---|---|
//! | `backup` | takes a run of a backup, and removes old ones |
//! | `restore` | plans and performs a restore |
//! | `cut` | finds the transactions to leave out, so that the rest is consistent |
//! | `flatten` | `salvage --flatten`: the records of a restore as files, at their old offsets |
//! | `copy` | transfers the records of one topic, also for a restore |
//! | `directories` | locks, recovers, repairs, reindexes and truncates data directories |
//! | `clean` | applies retention and compaction, also on a full disk |
//! | `compare` | compares the committed records of two sources |
//! | `alignment` | pairs the equal records of two logs with different offsets |
//! | `cleanup`, `removals` | what Kafka may remove from a topic; tells that from a difference |
//! | `stream` | gives the records that the flags of `cat` and `tail` choose |
//! | `splits` | divides topics into pieces for other processes |
//! | `bookmark` | remembers how far a command has printed |
//! | `selection`, `named`, `renames` | the topics that patterns select; the same for partitions; new names of topics |
//! | `shard` | the share of one process in a backup or a restore |
//! | `descriptions`, `commits` | the configurations and the groups of any source |
//! | `handover` | reads the groups again if their coordinators change |
//! | `continuity` | finds out whether a log still goes on from a batch |
//! | `tombstones` | judges whether a job may have missed a tombstone |
//! | `destination` | opens and creates the topics that are written to |
//! | `refused_configs` | names the settings of a topic that a cluster refuses |
//! | `observer`, `status`, `faults` | warnings and progress; the exit status for a gap; counts the gaps that fail a job |

mod alignment;
pub(crate) mod backup;
pub(crate) mod bookmark;
pub(crate) mod clean;
mod cleanup;
mod commits;
pub(crate) mod compare;
mod continuity;
pub(crate) mod copy;
pub(crate) mod cut;
mod descriptions;
pub(crate) mod destination;
pub(crate) mod directories;
mod faults;
pub(crate) mod flatten;
mod handover;
pub(crate) mod named;
pub(crate) mod observer;
mod refused_configs;
pub(crate) mod removals;
pub(crate) mod renames;
pub(crate) mod restore;
pub(crate) mod selection;
pub(crate) mod shard;
pub(crate) mod splits;
pub(crate) mod status;
pub(crate) mod stream;
mod tombstones;
