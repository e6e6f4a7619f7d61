//! Defines the commands and options of the command line. The doc comments of arguments are the help texts.
//!
//! A struct of arguments has no doc comment: clap would show it in place of the summary that its command has in [`Command`].

mod backup;
pub(super) mod brief;
mod cache;
mod choice;
mod dump;
mod examples;
mod grep;
mod groups;
mod head;
pub(super) mod overview;
pub(super) mod parts;
mod replicas;
mod sections;
mod shared;
mod splits;
mod topics;
pub(super) mod tunnel;
pub(crate) mod upkeep;
mod writing;

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand};

use super::logging::Level;
use crate::cli::report::ReportArgs;

pub(crate) use backup::{BackupArgs, RestoreArgs};
pub(crate) use cache::CacheArgs;
pub(crate) use choice::{ChoiceArgs, PrintArgs, RangeArgs};
pub(crate) use dump::{DecoderArgs, DumpArgs};
use examples::{
    CAT_EXAMPLES, CHECK_EXAMPLES, COMPLETIONS_EXAMPLES, CONFIG_EXAMPLES, DEMO_EXAMPLES, DUMP_ABOUT, EXAMPLES,
    INDEX_EXAMPLES, LS_EXAMPLES, MAN_EXAMPLES, MANIFEST_EXAMPLES, RECOVER_EXAMPLES, SALVAGE_EXAMPLES,
    TAIL_EXAMPLES, UMOUNT_EXAMPLES, VERIFY_EXAMPLES, mount_help, mount_helper_help,
};
pub(crate) use grep::GrepArgs;
pub(crate) use grep::RecordPart;
pub(crate) use groups::GroupsArgs;
pub(crate) use groups::ResetArgs;
pub(crate) use head::HeadArgs;
pub(crate) use replicas::{DiffArgs, ReindexArgs, TRUNCATE_ABOUT, TruncateArgs};
use sections::{CONNECTING, OPENING, PATHS, PRINTING, SOURCE, STOPPED_SOURCE, Sources, below_flags};
use shared::CONFIGURATION;
pub(crate) use shared::{OptionArgs, ReportFormat};
pub(crate) use splits::ProgramArgs;
pub(crate) use splits::SplitsArgs;
pub(crate) use topics::TopicOrder;
pub(crate) use topics::TopicsArgs;
pub(crate) use writing::{AppendArgs, CopyArgs};

/// For example `0.2.0 (commit 446b328a1b2c)`.
const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), " (", env!("TOPICFS_BUILD"), ")");

/// Kafka topics as plain files, from a live cluster, a data directory, a tar file or a bucket
#[derive(Debug, Parser)]
#[command(name = "topicfs", version = VERSION, propagate_version = true, max_term_width = 100, after_help = EXAMPLES)]
pub struct TopicFs {
    /// Log messages of this level and above: error, warn, info, debug, trace
    #[arg(long, global = true, value_name = "LEVEL", hide_possible_values = true, display_order = 900)]
    pub(super) log_level: Option<Level>,
    #[command(subcommand)]
    pub(super) command: Command,
}

// Defining the arguments of all commands would be half of the work of a short `topicfs cat`, and scripts run thousands of
// those. So call `build` before you inspect the arguments of a command.
#[derive(Debug, Subcommand)]
#[command(defer = true)]
pub(crate) enum Command {
    /// Show a live cluster, a data directory or an archive as files in a directory
    Mount(MountArgs),
    /// Unmount a directory, even if the process of its mount has died
    #[command(alias = "unmount")]
    Umount(UmountArgs),
    /// Mount sample data to try out commands
    Demo(DemoArgs),
    /// List topics with their sizes, ages and policies, or describe one
    Topics(TopicsArgs),
    /// List a directory without mounting
    Ls(LsArgs),
    /// Print topics or files without mounting
    Cat(CatArgs),
    /// Print the first records of topics without mounting
    Head(HeadArgs),
    /// Print or follow the end of topics or files without mounting
    Tail(TailArgs),
    /// Search the keys, values and headers of all topics
    Grep(Box<GrepArgs>),
    /// Divide topics into splits that `cat --split` reads in parallel
    Splits(SplitsArgs),
    /// Show the lag of consumer groups, and reset their offsets
    Groups(GroupsArgs),
    /// Read all partitions once, so that mounts show the exact sizes of large files
    Index(IndexArgs),
    /// List every file in a source with its checksum, size, time and a summary
    Manifest(ManifestArgs),
    /// Copy all valid batches from a corrupt source into new data directories
    Salvage(SalvageArgs),
    /// Produce records: append lines from standard input to a topic or a partition
    Append(AppendArgs),
    /// Copy the records of a topic to a cluster or a directory
    Copy(CopyArgs),
    /// Back up topics, consumer groups and schemas to a directory or a bucket
    Backup(BackupArgs),
    /// Restore topics and consumer groups from a backup or another source to a cluster
    Restore(RestoreArgs),
    /// Repair logs after a crash or an unclean shutdown, and keep the truncated records
    Recover(RecoverArgs),
    /// Apply retention and compaction to a data directory, or explain why records stay
    Clean(upkeep::CleanArgs),
    /// Rebuild indexes, producer snapshots and leader epochs from the logs
    Reindex(ReindexArgs),
    /// Compare two replicas or copies of partitions, and show where they diverge
    Diff(DiffArgs),
    /// Truncate a partition at an offset, as a follower does
    #[command(long_about = TRUNCATE_ABOUT)]
    Truncate(TruncateArgs),
    /// Print segments, indexes, snapshots and checkpoints as kafka-dump-log does
    #[command(long_about = DUMP_ABOUT)]
    Dump(DumpArgs),
    /// Check every batch, index, snapshot and checkpoint for corruption
    Verify(VerifyArgs),
    /// Show or clear the records and file sizes that topicfs caches on this machine
    Cache(CacheArgs),
    /// Check a configuration file
    Config(ConfigArgs),
    /// Print a completion script for a shell
    Completions(CompletionsArgs),
    /// Print the manual page, or write all of them
    Man(ManArgs),
}

#[derive(Debug, Args)]
#[command(after_help = mount_help())]
pub(crate) struct MountArgs {
    #[arg(help = SOURCE)]
    pub source: String,
    /// Where to mount: an empty directory
    pub mountpoint: PathBuf,
    #[command(flatten)]
    pub options: OptionArgs,
    /// Allow writing: lines that you write to `append` files become records. The broker must be stopped, unless SOURCE is a live cluster
    #[arg(long)]
    pub rw: bool,
    /// Stay in the foreground and print messages on standard error
    #[arg(long, short = 'f')]
    pub foreground: bool,
    /// Write messages to this file. By default they go to syslog. Without syslog they go to ~/.local/state/topicfs/mount.log, or for root to /var/log/topicfs/mount.log
    #[arg(long, value_name = "FILE")]
    pub log_file: Option<PathBuf>,
}

#[derive(Debug, Args)]
#[command(after_help = below_flags(Sources::Directories, &["index.interval.bytes", "max_batch_bytes", "max_decoded_bytes"], RECOVER_EXAMPLES))]
pub(crate) struct RecoverArgs {
    #[arg(help = STOPPED_SOURCE)]
    pub source: String,
    /// Print what would be done, and change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// A new or empty directory that keeps the truncated bytes. It is required if they are more than an incomplete last batch
    #[arg(long, value_name = "DIR")]
    pub quarantine: Option<PathBuf>,
    #[command(flatten)]
    pub report: ReportArgs,
    /// Replace the corrupt segments of this topic, partition or pattern by their valid batches; may be repeated
    #[arg(long, value_name = "TOPIC[/N]")]
    pub repair: Vec<String>,
    #[command(flatten)]
    pub options: OptionArgs,
}

#[derive(Debug, Args)]
#[command(after_help = UMOUNT_EXAMPLES)]
pub(crate) struct UmountArgs {
    /// The directory on which the source is mounted
    pub mountpoint: PathBuf,
    /// Detach the mount at once, and end it when no program uses it any more
    #[arg(long, short = 'l')]
    pub lazy: bool,
}

#[derive(Debug, Args)]
#[command(
    after_help = DEMO_EXAMPLES
)]
pub(crate) struct DemoArgs {
    /// Run some example commands, then exit
    #[arg(long)]
    pub tour: bool,
}

#[derive(Debug, Args)]
#[command(
    disable_help_flag = true,
    after_help = below_flags(Sources::All, CONNECTING, LS_EXAMPLES)
)]
pub(crate) struct LsArgs {
    // `topicfs ls -h` without a source asks for help.
    #[arg(help = SOURCE, required_unless_present = "human_readable")]
    pub source: Option<String>,
    /// Topics, partitions such as orders/0, files such as orders/0/log, or patterns such as 'orders/*'; by default the top directory, which has the topics
    pub paths: Vec<String>,
    /// Show modes, sizes and times
    #[arg(long, short = 'l')]
    pub long: bool,
    /// Show names that begin with a dot
    #[arg(long, short = 'a')]
    pub all: bool,
    /// Like -a, but without `.` and `..`
    #[arg(long, short = 'A')]
    pub almost_all: bool,
    /// With -l, print sizes like 1.2K and 34M
    #[arg(long, short = 'h')]
    pub human_readable: bool,
    /// Sort by time, newest first
    #[arg(short = 't')]
    pub by_time: bool,
    /// Sort by size, largest first
    #[arg(short = 'S')]
    pub by_size: bool,
    /// Reverse the order
    #[arg(long, short = 'r')]
    pub reverse: bool,
    /// Print one name per line, which is always done
    #[arg(short = '1', hide = true)]
    pub one_per_line: bool,
    /// Print help
    #[arg(long, action = clap::ArgAction::Help)]
    pub help: Option<bool>,
    #[command(flatten)]
    pub report: ReportArgs,
    #[command(flatten)]
    pub options: OptionArgs,
}

#[derive(Debug, Args)]
#[command(after_help = below_flags(Sources::All, PRINTING, CAT_EXAMPLES))]
pub(crate) struct CatArgs {
    #[arg(help = SOURCE)]
    pub source: String,
    #[arg(help = PATHS, required_unless_present = "split")]
    pub paths: Vec<String>,
    /// Print only the number of records
    #[arg(long, conflicts_with_all = ["format", "json", "pretty", "bookmark"])]
    pub(crate) count: bool,
    #[command(flatten)]
    pub(crate) print: PrintArgs,
    #[command(flatten)]
    pub(crate) program: ProgramArgs,
    #[command(flatten)]
    pub options: OptionArgs,
}

#[derive(Debug, Args)]
#[command(after_help = below_flags(Sources::All, PRINTING, TAIL_EXAMPLES))]
pub(crate) struct TailArgs {
    // In `tail -5 SOURCE PATH`, the number is parsed as the source. The command sorts that out.
    #[arg(help = SOURCE, value_name = "SOURCE", allow_negative_numbers = true)]
    pub source: String,
    #[arg(help = PATHS, required = true, allow_negative_numbers = true)]
    pub paths: Vec<String>,
    /// Print the last N records; +N prints all from the Nth on. In a file without records, N counts lines. With --from or --bookmark, the default is all. With -f and --key or --where, the default searches only the last 64 MiB [default: 10]
    #[arg(short = 'n', long, value_name = "[+]N", allow_negative_numbers = true)]
    pub lines: Option<Lines>,
    /// Print new lines as the files grow
    #[arg(short = 'f', long, conflicts_with = "to")]
    pub follow: bool,
    /// Never print the names of the files
    #[arg(short = 'q', long, alias = "silent")]
    pub(crate) quiet: bool,
    #[command(flatten)]
    pub(crate) print: PrintArgs,
    #[command(flatten)]
    pub options: OptionArgs,
}

/// The lines that `tail` prints first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lines {
    /// This many lines at the end of the file.
    Last(u64),
    /// All lines from this one on. Lines are counted from 1.
    From(u64),
}

impl std::str::FromStr for Lines {
    type Err = std::num::ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.strip_prefix('+') {
            Some(number) => number.parse().map(Self::From),
            None => text.strip_prefix('-').unwrap_or(text).parse().map(Self::Last),
        }
    }
}

#[derive(Debug, Args)]
#[command(
    after_help = below_flags(Sources::All, &["formats_listed", "cache_dir", "cache_limit"], INDEX_EXAMPLES)
)]
pub(crate) struct IndexArgs {
    #[arg(help = SOURCE)]
    pub source: String,
    /// Also build the indexes for by-key/ and --key
    #[arg(long)]
    pub by_key: bool,
    #[command(flatten)]
    pub options: OptionArgs,
}

#[derive(Debug, Args)]
#[command(after_help = below_flags(Sources::Files, OPENING, MANIFEST_EXAMPLES))]
pub(crate) struct ManifestArgs {
    /// Data directories, archives or backups; see "Sources" below. Any other directory or file works too
    #[arg(required = true, value_name = "SOURCE")]
    pub sources: Vec<String>,
    /// How each file is printed
    #[arg(
        long,
        value_enum,
        value_name = "FORMAT",
        default_value = "text",
        default_value_if("json", "true", "json")
    )]
    pub format: ManifestFormat,
    /// Print the report as JSON, like --format json
    #[arg(long, conflicts_with = "format")]
    pub json: bool,
    #[command(flatten)]
    pub options: OptionArgs,
}

/// The output format of `topicfs manifest`.
#[derive(Debug, Clone, Copy, clap::ValueEnum)]
pub(crate) enum ManifestFormat {
    /// Columns separated by tabs, with a header line
    Text,
    /// One JSON object per line
    Json,
    /// Only checksums, for `sha256sum -c`
    Sha256sum,
}

#[derive(Debug, Args)]
#[command(after_help = below_flags(Sources::Files, &[], SALVAGE_EXAMPLES))]
pub(crate) struct SalvageArgs {
    /// Data directories, an archive or a backup; see "Sources" below. The source is only read
    pub source: String,
    /// Topics, partitions such as orders/0, or patterns such as 'pay*'; by default all but leftovers, such as stray partitions
    #[arg(value_name = "TOPIC[/PARTITION]")]
    pub partitions: Vec<String>,
    /// Where to write: a new or empty directory outside the source
    #[arg(short = 'o', long, value_name = "DIR")]
    pub out: PathBuf,
    /// Write nothing; print what would be copied and what would be left out
    #[arg(long)]
    pub dry_run: bool,
    /// Give all batches leader epoch 0. This is needed if the topic was deleted and recreated
    #[arg(long)]
    pub reset_epochs: bool,
    /// Write logs for another cluster: only committed records, at their offsets, without their old producers and epochs
    #[arg(long)]
    pub flatten: bool,
    /// With --flatten, for the disks of dead brokers: leave out the transactions that they have only in part, and all that depends on them
    #[arg(long, requires = "flatten")]
    pub cut: bool,
    /// How the report is printed
    #[arg(long, value_enum, default_value_t = ReportFormat::Text, default_value_if("json", "true", "json"))]
    pub format: ReportFormat,
    /// Print the report as JSON, like --format json
    #[arg(long, conflicts_with = "format")]
    pub json: bool,
    /// Options, separated by commas, such as follow_symlinks, max_batch_bytes=1GiB, s3.endpoint=URL or tiered_key=FILE. `topicfs help options` has all
    #[arg(long = "option", value_name = "OPT,..", help_heading = CONFIGURATION)]
    pub options: Vec<String>,
    /// A YAML file with the same options; --option overrides it
    #[arg(long, value_name = "FILE", help_heading = CONFIGURATION)]
    pub config: Option<PathBuf>,
}

#[derive(Debug, Args)]
#[command(after_help = below_flags(Sources::All, OPENING, VERIFY_EXAMPLES))]
pub(crate) struct VerifyArgs {
    /// Live clusters, data directories, archives or backups; see "Sources" below. A single index, snapshot or checkpoint file works too
    #[arg(required = true)]
    pub sources: Vec<String>,
    /// How problems are printed, one per line
    #[arg(long, value_enum, default_value_t = ReportFormat::Text, default_value_if("json", "true", "json"))]
    pub format: ReportFormat,
    /// Print the report as JSON, like --format json
    #[arg(long, conflicts_with = "format")]
    pub json: bool,
    /// Print only problems: no notes, no summary, no progress
    #[arg(short = 'q', long)]
    pub quiet: bool,
    /// Check only this topic, partition or pattern; may be repeated
    #[arg(long = "topic", value_name = "TOPIC[/N]")]
    pub topics: Vec<String>,
    #[command(flatten)]
    pub options: OptionArgs,
}

#[derive(Debug, Args)]
#[command(after_help = CONFIG_EXAMPLES)]
pub(crate) struct ConfigArgs {
    #[command(subcommand)]
    pub command: ConfigCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// Report mistakes in a configuration file
    Check(CheckArgs),
}

#[derive(Debug, Args)]
#[command(after_help = below_flags(Sources::All, &[], CHECK_EXAMPLES))]
pub(crate) struct CheckArgs {
    /// A YAML file of options, as --config takes it
    pub file: PathBuf,
    /// Also print which topics of this source the patterns under `topics:` match; see "Sources" below
    pub source: Option<String>,
}

#[derive(Debug, Args)]
#[command(
    after_help = COMPLETIONS_EXAMPLES
)]
pub(crate) struct CompletionsArgs {
    /// The shell that will run the script
    #[arg(value_enum)]
    pub shell: clap_complete::Shell,
}

#[derive(Debug, Args)]
#[command(after_help = MAN_EXAMPLES)]
pub(crate) struct ManArgs {
    /// Write one page per command into this directory
    #[arg(long, value_name = "DIR")]
    pub out: Option<PathBuf>,
}

/// Mount a live cluster, a data directory or an archive, when called by mount(8)
#[derive(Debug, Parser)]
#[command(name = "mount.topicfs", version, max_term_width = 100, after_help = mount_helper_help())]
pub(crate) struct HelperArgs {
    #[arg(help = SOURCE)]
    pub source: String,
    /// Where to mount
    pub mountpoint: PathBuf,
    /// Options, separated by commas; see "Options for -o" below
    #[arg(short = 'o', value_name = "OPT,..")]
    pub options: Vec<String>,
    /// Ignore unknown options
    #[arg(short = 's')]
    pub sloppy: bool,
    /// Check everything and mount nothing
    #[arg(short = 'f')]
    pub fake: bool,
    /// Accepted and ignored: /etc/mtab is never written
    #[arg(short = 'n')]
    pub no_mtab: bool,
    /// Print what is mounted
    #[arg(short = 'v')]
    pub verbose: bool,
    /// Accepted and ignored: the type is always fuse.topicfs
    #[arg(short = 't', value_name = "TYPE")]
    pub fs_type: Option<String>,
}
