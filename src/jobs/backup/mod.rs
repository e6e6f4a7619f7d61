//! Takes a run of a backup.
//!
//! It reads the groups first, then the records, and the schemas last. So no commit lies beyond the saved records, and no record
//! lacks its schema.
//!
//! | module | content |
//! |---|---|
//! | `run` | the steps of a run, and its commit |
//! | `draft` | the run while it is made |
//! | `topics` | decides what becomes of each topic |
//! | `acls` | saves the ACLs |
//! | `checking`, `mending` | checks the backup's files; makes up for lost ones |
//! | `orphans` | keeps the segments whose documents are lost |
//! | `partitions` | prepares the partitions, and adds them to the run |
//! | `compaction` | finds saved records that the cleaner has removed |
//! | `coverage` | withdraws the verdict of a run that lacks records or groups |
//! | `streams` | tells the purges of Kafka Streams from losses |
//! | `shrunk_logs`, `deletions`, `accidents` | finds the saved records that the source lacks; tells retention from a loss; notes the losses |
//! | `rounds` | reads the groups and the partitions until they belong together, and cuts them |
//! | `waves` | reads the partitions, some at a time |
//! | `lane` | one partition: where it goes on, and what it lacks |
//! | `batches`, `facts` | the reader's work with each batch; what a restore needs to know of it |
//! | `segment` | writes segments, and publishes them in the background |
//! | `leftovers`, `journal` | the segments of shards, and of an attempt that has died; their description |
//! | `resuming` | goes on in a compacted partition behind such segments |
//! | `uploading` | `--shard` |
//! | `merging` | joins small segments |
//! | `summarising` | brings the summaries up to date |
//! | `expiry`, `removal` | chooses the runs that `--keep` removes; deletes their files |
//! | `keep_grace_period` | makes a shorter `--keep` wait |
//! | `pruning` | `--prune` |
//! | `listing` | `--list` |
//! | `earlier_runs`, `rescues` | what the run of a restore lacks; the histories that have the source's lost records |

mod accidents;
mod acls;
mod batches;
mod checking;
mod compaction;
mod coverage;
mod deletions;
pub(crate) mod draft;
pub(crate) mod earlier_runs;
mod expiry;
mod facts;
mod journal;
mod keep_grace_period;
mod lane;
mod leftovers;
pub(crate) mod listing;
mod mending;
mod merging;
mod orphans;
mod partitions;
pub(crate) mod pruning;
mod removal;
pub(crate) mod rescues;
mod resuming;
mod rounds;
pub(crate) mod run;
mod segment;
mod shrunk_logs;
pub(super) mod streams;
mod summarising;
mod topics;
pub(crate) mod uploading;
mod waves;
