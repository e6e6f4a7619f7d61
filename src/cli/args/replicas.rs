//! Defines the commands that compare, truncate and reindex copies of partitions.

use std::path::PathBuf;

use clap::Args;

use super::sections::{CONNECTING, STOPPED_SOURCE, Sources, below_flags};
use super::shared::{OptionArgs, ReportFormat};
use crate::cli::report::ReportArgs;

#[derive(Debug, Args)]
#[command(after_help = below_flags(Sources::All, CONNECTING, DIFF_EXAMPLES))]
pub(crate) struct DiffArgs {
    /// A live cluster, a data directory, an archive or a backup; see "Sources" below. It is only read, so the broker may be running
    pub a: String,
    /// The source to compare it with, in any of the same forms
    pub b: String,
    /// Topics, partitions such as orders/0, or patterns such as 'pay*'; by default all
    #[arg(value_name = "TOPIC[/PARTITION]")]
    pub partitions: Vec<String>,
    /// Compare only the committed records in their order, as after a restore or a copy
    #[arg(long)]
    pub ignore_offsets: bool,
    /// If A is the disks of dead brokers: leave out the transactions that they have only in part, and all that depends on them
    #[arg(long, requires = "ignore_offsets")]
    pub cut: bool,
    /// How the report is printed; json has one line per partition
    #[arg(long, value_enum, default_value_t = ReportFormat::Text, default_value_if("json", "true", "json"))]
    pub format: ReportFormat,
    /// Print the report as JSON, like --format json
    #[arg(long, conflicts_with = "format")]
    pub json: bool,
    /// Compare the topic OLD of A with the topic NEW of B; may be repeated. '*=*-copy' applies to all other topics
    #[arg(long = "rename", value_name = "OLD=NEW")]
    pub renames: Vec<String>,
    #[command(flatten)]
    pub options: OptionArgs,
}

const DIFF_EXAMPLES: &str = "\
The command compares records, so the two copies may have different segments. After an unclean leader election, the \
report shows at which offset two replicas diverge, which records only one of them has, and where each would truncate its \
log if the other were the leader. kafka://HOST:PORT/broker-N reads the replicas on one broker.

Examples:
  topicfs diff data-1 data-2
  topicfs diff data-1 data-2 orders payments/0
  topicfs diff old/orders-0 new/orders-0
  topicfs diff kafka://localhost:9092/broker-1 kafka://localhost:9092/broker-2 orders
  topicfs diff --ignore-offsets /srv/backup kafka://new-cluster:9092   # check a restore
  topicfs diff --json data-1 data-2 | jq 'select(.parts)'              # the diverged partitions

The exit status is 1 if the copies differ.";

#[derive(Debug, Args)]
#[command(after_help = below_flags(Sources::Directories, &["index.interval.bytes", "max_batch_bytes"], TRUNCATE_EXAMPLES))]
#[group(id = "cut_bytes", multiple = true, required = true, args = ["keep", "discard", "dry_run"])]
pub(crate) struct TruncateArgs {
    #[arg(help = STOPPED_SOURCE)]
    pub source: String,
    /// The partition, such as orders/0
    pub partition: String,
    /// The first offset to remove
    #[arg(long, value_name = "OFFSET", value_parser = clap::value_parser!(i64).range(0..))]
    pub to: i64,
    /// Keep the removed records in this new or empty directory
    #[arg(long, value_name = "DIR")]
    pub keep: Option<PathBuf>,
    /// Delete the removed records for good
    #[arg(long, conflicts_with = "keep")]
    pub discard: bool,
    /// Print what would be removed, and change nothing. The broker may be running
    #[arg(long)]
    pub dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long, short = 'y')]
    pub yes: bool,
    #[command(flatten)]
    pub report: ReportArgs,
    #[command(flatten)]
    pub options: OptionArgs,
}

/// The beginning of `truncate --help`.
pub(crate) const TRUNCATE_ABOUT: &str = "\
Truncate a partition at an offset, as a follower does

Indexes, producer snapshots, leader epochs and checkpoints are updated as a broker would update them. A batch with \
records before and after the offset is removed completely. The directory of --keep gets the removed records as segments \
that topicfs can read.";

const TRUNCATE_EXAMPLES: &str = "\
Examples:
  topicfs truncate --dry-run data orders/0 --to 1234
  topicfs truncate data orders/0 --to 1234 --keep /var/tmp/cut
  topicfs cat /var/tmp/cut orders/0/log.jsonl   # the removed records
  topicfs truncate --yes --discard data orders/0 --to 1234

`topicfs diff` prints the offset at which two replicas diverge.";

#[derive(Debug, Args)]
#[command(after_help = below_flags(Sources::Directories, &["index.interval.bytes", "segment.index.bytes", "max_batch_bytes"], REINDEX_EXAMPLES))]
pub(crate) struct ReindexArgs {
    /// The data directories of a stopped broker; see "Sources" below. With --into, it can also be a partition directory, a segment, a tar file, a backup or s3://BUCKET/PREFIX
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
    #[command(flatten)]
    pub report: ReportArgs,
    #[command(flatten)]
    pub options: OptionArgs,
}

const REINDEX_EXAMPLES: &str = "\
Logs are read completely and never changed. If a log is corrupt, its valid batches are still indexed. A file that is \
already correct is not written again.

Examples:
  topicfs reindex --dry-run data
  topicfs reindex data orders payments/0
  topicfs reindex -o index.interval.bytes=1024 data
  topicfs reindex --into indexes data   # only read the source";
