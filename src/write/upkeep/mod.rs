//! Retention, compaction and other work on existing logs, by Kafka's rules.
//!
//! | module | content |
//! |---|---|
//! | [`policy`] | a topic's configurations for retention and compaction |
//! | [`work`] | runs retention and compaction on a partition |
//! | [`survey`] | finds out what retention and compaction would do |
//! | [`compaction`] | removes records that a newer record with the same key has replaced |
//! | [`destination`] | checks directories into which commands write copies |
//! | `removal` | removes segments in two steps, as Kafka does |
//! | `full_disk` | removes expired segments without needing free space |
//! | [`listing`] | lists the segments of a directory without reading them |
//! | [`retention`] | chooses segments that are too old, too many, or below the log start offset |
//! | [`reindex`] | rebuilds indexes, snapshots and leader epochs from logs |
//! | `repair` | replaces corrupt segments by their valid batches |
//! | [`tiered`] | guesses whether a topic has segments in tiered storage |
//! | [`truncation`] | cuts a log at an offset, as a follower does |
//!
//! Pure functions decide about retention and compaction from names, sizes and time indexes. So a dry run is cheap.

pub mod compaction;
pub mod destination;
pub(crate) mod full_disk;
pub mod listing;
pub mod policy;
pub mod reindex;
pub mod removal;
pub(crate) mod repair;
pub mod retention;
pub mod survey;
pub mod tiered;
pub mod truncation;
pub mod work;
