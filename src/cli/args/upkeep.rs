//! Defines the command `clean`.

use clap::Args;

use super::OptionArgs;
use super::sections::{STOPPED_SOURCE, Sources, below_flags};
use crate::cli::report::ReportArgs;

const POLICY: &[&str] = &["cleanup.policy", "retention.ms", "retention.bytes", "min.cleanable.dirty.ratio"];

#[derive(Debug, Args)]
#[command(after_help = below_flags(Sources::Directories, POLICY, CLEAN_EXAMPLES))]
pub(crate) struct CleanArgs {
    #[arg(help = STOPPED_SOURCE)]
    pub source: String,
    /// Topics, partitions such as orders/0, or patterns such as 'pay*'; by default all
    #[arg(value_name = "TOPIC[/PARTITION]")]
    pub partitions: Vec<String>,
    /// Explain what a broker and what `topicfs clean` would do, and change nothing. The broker may be running
    #[arg(long)]
    pub dry_run: bool,
    /// Confirm that all partitions which a pattern matches may be cleaned
    #[arg(long, conflicts_with = "dry_run")]
    pub execute: bool,
    /// Trust the cluster's metadata in the source, although other nodes may have changed it since
    #[arg(long)]
    pub trust_metadata: bool,
    #[command(flatten)]
    pub report: ReportArgs,
    #[command(flatten)]
    pub options: OptionArgs,
}

const CLEAN_EXAMPLES: &str = "\
Records are only deleted or compacted if the cleanup policy of their topic is known for certain, and never by a \
default. Set the policy with -o or in the file of --config. Otherwise the cluster metadata in the source must contain it. \
If there is any doubt, nothing is changed, and the output says what would resolve the doubt.

Examples:
  topicfs clean --dry-run data   # why are the records still there?
  topicfs clean --dry-run -o cleanup.policy=delete,retention.ms=7d data orders
  topicfs clean --config upkeep.yaml data

The exit status is 1 if a partition could not be read, or was not changed because of a doubt.";
