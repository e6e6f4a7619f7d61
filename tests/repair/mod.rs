//! Commands that repair a data directory or copy its intact records.

mod abandoned;
mod broker_epoch;
mod dry_runs;
mod in_place;
mod lost_markers;
mod recover;
mod recover_files;
mod reindex;
mod salvage;
mod salvage_metadata;
mod truncate;
mod truncate_crash;
