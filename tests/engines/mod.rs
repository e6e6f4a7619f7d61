//! Splits, Arrow, the Python package and the source for Spark.

pub mod brokers;
mod buckets;
mod python;
mod splits;
mod transactions;

/// Reads the pieces in the file `lines` one after the other. The flags and SOURCE follow.
const READ_ALL: &str = r"xargs -a lines -d '\n' -I {} topicfs cat --split {}";
