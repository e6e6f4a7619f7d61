//! Defines the commands that compare, truncate and reindex copies of partitions.

use std::path::PathBuf;

use clap::Args;

use super::shared::{OptionArgs, ReportFormat};
use crate::cli::report::ReportArgs;

/// `topicfs diff`
#[derive(Debug, Args)]
#[command(after_help = DIFF_EXAMPLES)]
pub struct DiffArgs {
    /// As for `mount`. It is only read, so the broker may be running
    pub a: String,
    /// A source with the other copies
    pub b: String,
    /// Topics, partitions such as orders/0, or patterns such as 'pay*'; by default all
    #[arg(value_name = "TOPIC[/PARTITION]")]
    pub partitions: Vec<String>,
    /// Compare only the committed records in their order, as after a restore or a copy
    #[arg(long)]
    pub ignore_offsets: bool,
    /// A is dead brokers' disks: leave out what `restore --cut` does
    #[arg(long, requires = "ignore_offsets")]
    pub cut: bool,
    /// How the report is printed; json has one line per partition
    #[arg(long, value_enum, default_value_t = ReportFormat::Text, default_value_if("json", "true", "json"))]
    pub format: ReportFormat,
    /// Print the report as JSON, like --format json
    #[arg(long, conflicts_with = "format")]
    pub json: bool,
    /// The arguments `-o` and `--config`.
    #[command(flatten)]
    pub options: OptionArgs,
}

const DIFF_EXAMPLES: &str = "\
Records are compared, not files: the copies may have different segments. After an unclean leader
election, the report says at which offset two replicas part, which records only one of them has,
and where each would cut its log if the other were the leader.

Examples:
  topicfs diff data-1 data-2
  topicfs diff data-1 data-2 orders payments/0
  topicfs diff old/orders-0 new/orders-0
  topicfs diff kafka://host:9092/broker-1 kafka://host:9092/broker-2 orders
  topicfs diff --ignore-offsets /srv/backup kafka://host:9092
  topicfs diff --format json data-1 data-2 | jq 'select(.parts)'";

/// `topicfs truncate`
#[derive(Debug, Clone, Args)]
#[command(after_help = TRUNCATE_EXAMPLES)]
#[group(id = "cut_bytes", multiple = true, required = true, args = ["keep", "discard", "dry_run"])]
pub struct TruncateArgs {
    /// A data directory, several separated by commas, or a server.properties. The broker must be stopped
    pub source: String,
    /// The partition, as TOPIC/PARTITION
    pub partition: String,
    /// The first offset to cut off
    #[arg(long, value_name = "OFFSET", value_parser = clap::value_parser!(i64).range(0..))]
    pub to: i64,
    /// Where to keep what is cut off: a new or empty directory
    #[arg(long, value_name = "DIR")]
    pub keep: Option<PathBuf>,
    /// Delete what is cut off
    #[arg(long, conflicts_with = "keep")]
    pub discard: bool,
    /// Print what would be cut off, and change nothing. The broker may be running
    #[arg(long)]
    pub dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long, short = 'y')]
    pub yes: bool,
    /// The flag `--json`.
    #[command(flatten)]
    pub report: ReportArgs,
    /// The arguments `-o` and `--config`, which also set Kafka's topic configs.
    #[command(flatten)]
    pub options: OptionArgs,
}

/// The beginning of `truncate --help`.
pub const TRUNCATE_ABOUT: &str = "\
Cut off the end of a partition, as a follower does

Indexes, producer snapshots, leader epochs and checkpoints are updated as a broker would do it. A
batch with records before and after the offset is cut off completely. What is cut off is kept in
the directory of --keep as segments that topicfs can read.";

const TRUNCATE_EXAMPLES: &str = "\
Examples:
  topicfs truncate --dry-run data orders/0 --to 1234
  topicfs truncate data orders/0 --to 1234 --keep /var/tmp/cut
  topicfs cat /var/tmp/cut orders/0/log.jsonl              what was cut
  topicfs truncate --yes --discard data orders/0 --to 1234

`topicfs diff` prints the offset at which two copies part.";

/// `topicfs reindex`
#[derive(Debug, Clone, Args)]
#[command(after_help = REINDEX_EXAMPLES)]
pub struct ReindexArgs {
    /// A data directory, several separated by commas, or a server.properties. The broker must be stopped.
    /// With --into, any source that `mount` takes
    pub source: String,
    /// Topics, partitions such as orders/0, or patterns such as 'pay*'; by default all
    #[arg(value_name = "TOPIC[/PARTITION]")]
    pub partitions: Vec<String>,
    /// Print what would be rebuilt, and change nothing. The broker may be running
    #[arg(long)]
    pub dry_run: bool,
    /// Write to this new or empty directory, and do not change the source
    #[arg(long, value_name = "DIR", conflicts_with = "dry_run")]
    pub into: Option<PathBuf>,
    /// The flag `--json`.
    #[command(flatten)]
    pub report: ReportArgs,
    /// The arguments `-o` and `--config`. Only index.interval.bytes and segment.index.bytes have an effect.
    #[command(flatten)]
    pub options: OptionArgs,
}

const REINDEX_EXAMPLES: &str = "\
Logs are read completely and never changed. If a log is damaged, its undamaged batches are still
indexed. A file that is correct already is not written again.

Examples:
  topicfs reindex --dry-run data
  topicfs reindex data orders payments/0
  topicfs reindex -o index.interval.bytes=1024 data
  topicfs reindex --into indexes backup";
