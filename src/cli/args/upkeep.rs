//! Defines the command `clean`.

use clap::Args;

use super::OptionArgs;
use crate::cli::report::ReportArgs;

/// `topicfs clean`
#[derive(Debug, Clone, Args)]
#[command(after_help = CLEAN_EXAMPLES)]
pub struct CleanArgs {
    /// A data directory, several separated by commas, or a server.properties. The broker must be stopped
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
    /// The flag `--json`.
    #[command(flatten)]
    pub report: ReportArgs,
    /// The arguments `-o` and `--config`, which also set the policy.
    #[command(flatten)]
    pub options: OptionArgs,
}

const CLEAN_EXAMPLES: &str = "\
Records are only deleted or compacted if the policy of their topic is certain. You can set it with
-o or in the file of --config: cleanup.policy (delete, compact or compact:delete), retention.ms and
retention.bytes. Otherwise the metadata of the broker's cluster must contain it. If there is any
doubt, nothing is changed, and the output says what would resolve the doubt.

Examples:
  topicfs clean --dry-run data
  topicfs clean --dry-run -o cleanup.policy=delete,retention.ms=7d data orders
  topicfs clean --config upkeep.yaml data

The exit status is 1 if a partition could not be read, or was not changed because of a doubt.";
