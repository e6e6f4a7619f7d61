//! Files and attributes that describe partitions, topics, groups and transactions.

mod cluster_metadata;
mod groups;
mod hanging_transactions;
mod info;
mod overview;
mod stuck_groups;
mod xattrs;
