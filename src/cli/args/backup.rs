//! The arguments of `topicfs backup` and `topicfs restore`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use super::examples::{BACKUP_EXAMPLES, RESTORE_EXAMPLES};
use super::sections::{Sources, below_flags};
use super::shared::OptionArgs;
use crate::cli::report::ReportArgs;
use crate::config::parse_duration;
use crate::jobs::renames::parse_pair;
use crate::jobs::shard::Shard;

#[derive(Debug, Args)]
#[command(after_help = below_flags(Sources::All, &["schema_registry", "last_runs", "runs_since", "ssh", "s3.endpoint", "s3.profile"], BACKUP_EXAMPLES))]
pub(crate) struct BackupArgs {
    /// What to back up, usually a live cluster; see "Sources" below. It is only read. With --list or --prune, this is the backup
    pub(crate) source: String,
    /// A directory or s3://BUCKET/PREFIX: a new one, or an earlier backup of the same cluster
    #[arg(required_unless_present_any = ["list", "prune"])]
    pub(crate) destination: Option<String>,
    #[command(flatten)]
    pub(crate) selection: SelectionArgs,
    /// Remove the runs that are older than this, such as 30d, and the files that only they need
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub(crate) keep: Option<Duration>,
    /// With --keep: how long those files stay for programs that still read them, and how long a shorter --keep waits
    #[arg(long, value_name = "TIME", value_parser = duration, default_value = "1d", requires = "keep")]
    pub(crate) grace: Duration,
    /// Stop keeping the last state of a topic that is deleted, truncated or left out; may be repeated
    #[arg(long, value_name = "NAME")]
    pub(crate) forget: Vec<String>,
    /// Fetch all records again, for example after `verify` has found a corrupt file
    #[arg(long)]
    pub(crate) anew: bool,
    /// Only upload share I of N, from 0/N on. After all shards have ended, a run without this flag adopts their files and commits
    #[arg(long, value_name = "I/N", conflicts_with_all = ["anew", "forget", "list", "prune"])]
    pub(crate) shard: Option<Shard>,
    /// Promise that runs never overlap, for an object store without conditional writes (If-None-Match). Two runs at once could destroy the backup
    #[arg(long)]
    pub(crate) single_writer: bool,
    /// Ask the bucket for server-side encryption
    #[arg(long, value_name = "ALGORITHM", value_parser = ["AES256", "aws:kms", "aws:kms:dsse"])]
    pub(crate) sse: Option<String>,
    /// With --sse aws:kms: the id of the KMS key
    #[arg(long, value_name = "ID", requires = "sse")]
    pub(crate) sse_kms_key_id: Option<String>,
    /// List the runs of a backup
    #[arg(long, conflicts_with_all = ["destination", "exclude", "keep", "forget", "anew", "sse"])]
    pub(crate) list: bool,
    /// Show what --keep would remove from a backup. This adds no run, and needs neither the cluster nor free space
    #[arg(long, requires = "keep", conflicts_with_all = ["destination", "exclude", "forget", "anew", "list"])]
    pub(crate) prune: bool,
    /// With --prune: carry out the plan. Without this, nothing is changed
    #[arg(long, requires = "prune", conflicts_with_all = ["destination", "list"])]
    pub(crate) execute: bool,
    /// With --prune: only print the plan, which is the default
    #[arg(long, conflicts_with = "execute")]
    pub(crate) dry_run: bool,
    /// Print a JSON object for each run, or one for the plan of --prune
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) options: OptionArgs,
}

#[derive(Debug, Args)]
#[command(after_help = below_flags(Sources::All, &["as_of", "nocut", "omit_config", "schema_registry", "s3.endpoint", "s3.profile"], RESTORE_EXAMPLES))]
pub(crate) struct RestoreArgs {
    /// A backup or any other source; see "Sources" below. For a point-in-time restore, -o as_of=TIME selects a run
    pub(crate) source: String,
    /// A live cluster: kafka://HOST:PORT, a client.properties, a kcat.conf or @NAME
    pub(crate) destination: String,
    #[command(flatten)]
    pub report: ReportArgs,
    #[command(flatten)]
    pub(crate) selection: SelectionArgs,
    /// Carry out the plan. Without this, nothing is changed
    #[arg(long)]
    pub(crate) execute: bool,
    /// Only print the plan, which is the default
    #[arg(long, conflicts_with = "execute")]
    pub(crate) dry_run: bool,
    /// Continue where an earlier restore has stopped
    #[arg(long)]
    pub(crate) resume: bool,
    /// Only restore share I of N, from 0/N on. The shards divide whole topics by their size. SOURCE must name a run, as in BACKUP/run-42
    #[arg(long, value_name = "I/N", conflicts_with_all = ["acls", "only"])]
    pub(crate) shard: Option<Shard>,
    /// Let the plan read all segments of a backup, so that it finds corrupt ones before the load
    #[arg(long)]
    pub(crate) scan: bool,
    /// With a backup's run or history as SOURCE: restore only the topics that have lost records after it
    #[arg(long)]
    pub(crate) affected: bool,
    /// Give a topic another name; may be repeated. '*=*-copy' renames all other topics
    #[arg(long, value_name = "OLD=NEW", value_parser = parse_pair)]
    pub(crate) rename: Vec<(String, String)>,
    /// Restore only from this time on. Each partition begins at its first record of this time or later: last-30d, 2026-11-28
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, conflicts_with_all = ["cut", "only"])]
    pub(crate) from: Option<String>,
    /// Restore only until this time. Each partition ends before its first record of this time or later: 2026-11-28T10:05, @1795391861
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    pub(crate) to: Option<String>,
    /// The replication factor of new topics; by default that of the source
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i16).range(1..))]
    pub(crate) replicas: Option<i16>,
    /// Don't restore the offsets of consumer groups
    #[arg(long)]
    pub(crate) no_groups: bool,
    /// Write the map from old to new offsets, as CSV
    #[arg(long, value_name = "FILE")]
    pub(crate) offsets_file: Option<PathBuf>,
    /// Make each partition end at its old offset, with filler records that are deleted again. This needs the DELETE permission on the topics
    #[arg(long)]
    pub(crate) keep_offsets: bool,
    /// For the disks of dead brokers: leave out the transactions that they have only in part, and all that depends on them
    #[arg(long, conflicts_with_all = ["to", "interim"])]
    pub(crate) cut: bool,
    /// End each partition before its first open transaction, so that --resume can continue from a later run
    #[arg(long)]
    pub(crate) interim: bool,
    /// Load no records, because you move them with `salvage --flatten`. Create the topics before that move, and set the offsets of the groups after it. `acls` only creates the ACLs, as after --shard
    #[arg(long, value_name = "STAGE", value_parser = ["topics", "groups", "acls"])]
    #[arg(conflicts_with_all = ["to", "interim", "keep_offsets", "offsets_file", "register_schemas"])]
    pub(crate) only: Option<String>,
    /// Register the schemas that the destination's registry lacks, and rewrite the ids in values
    #[arg(long)]
    pub(crate) register_schemas: bool,
    /// Create the source's ACLs for the restored topics and groups
    #[arg(long)]
    pub(crate) acls: bool,
    /// Continue although retention will delete restored records, in all topics or in this one; may be repeated
    #[arg(long, value_name = "TOPIC", num_args = 0..=1, require_equals = true, default_missing_value = "*")]
    pub(crate) allow_expired: Vec<String>,
    /// Also print each consumer group, the general caveats, and what the plan can't check
    #[arg(long)]
    pub(crate) verbose: bool,
    #[command(flatten)]
    pub(crate) options: OptionArgs,
}

// The topics of a backup or a restore.
#[derive(Debug, Args)]
pub(crate) struct SelectionArgs {
    /// Topics, or patterns such as 'pay*'; by default all but Kafka's internal topics
    #[arg(value_name = "TOPIC")]
    pub(crate) topics: Vec<String>,
    /// Leave out the topics with this name or pattern; may be repeated
    #[arg(long, value_name = "TOPIC")]
    pub(crate) exclude: Vec<String>,
}

/// Other backup tools take `6m` for six months. As minutes, it would remove nearly all runs.
fn duration(text: &str) -> Result<Duration, &'static str> {
    parse_duration(text)
        .filter(|_| !text.ends_with(['m', 'M']) || text.contains('h'))
        .ok_or("expected a number with s, min, h, d or w, such as 30d")
}
