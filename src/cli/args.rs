//! Defines the commands and options of the command line. The doc comments of arguments are the help texts.

mod backup;
mod cache;
mod choice;
mod examples;
mod grep;
mod groups;
mod head;
pub(super) mod overview;
mod replicas;
mod shared;
mod splits;
mod topics;
pub(super) mod tunnel;
pub mod upkeep;
mod writing;

use std::path::PathBuf;

use clap::builder::ArgPredicate;
use clap::{Args, Parser, Subcommand};

use super::logging::Level;
use crate::cli::report::ReportArgs;

pub use backup::{BackupArgs, RestoreArgs};
pub use cache::CacheArgs;
pub(crate) use choice::{ChoiceArgs, PrintArgs, RangeArgs};
use examples::{
    CAT_EXAMPLES, CHECK_EXAMPLES, DUMP_ABOUT, DUMP_EXAMPLES, EXAMPLES, FSTAB_EXAMPLE, MANIFEST_EXAMPLES,
    RECOVER_EXAMPLES, SALVAGE_EXAMPLES, TAIL_EXAMPLES, VERIFY_HELP, mount_examples,
};
pub use grep::GrepArgs;
pub(crate) use grep::RecordPart;
pub use groups::GroupsArgs;
pub(crate) use groups::ResetArgs;
pub use head::HeadArgs;
pub use replicas::{DiffArgs, ReindexArgs, TRUNCATE_ABOUT, TruncateArgs};
pub use shared::{OptionArgs, ReportFormat};
pub(crate) use splits::ProgramArgs;
pub use splits::SplitsArgs;
pub(crate) use topics::TopicOrder;
pub use topics::TopicsArgs;
pub use writing::{AppendArgs, CopyArgs};

/// For example `0.2.0 (commit 446b328a1b2c, features: none)`.
const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), " (", env!("TOPICFS_BUILD"), ")");

/// Kafka topics as plain files, from a live cluster, a data directory, a tar file or a bucket
#[derive(Debug, Parser)]
#[command(name = "topicfs", version = VERSION, propagate_version = true, max_term_width = 100, after_help = EXAMPLES)]
pub struct TopicFs {
    /// Log messages of this level and above: error, warn, info, debug, trace
    #[arg(long, global = true, value_name = "LEVEL", hide_possible_values = true, display_order = 900)]
    pub log_level: Option<Level>,
    /// The command to run.
    #[command(subcommand)]
    pub command: Command,
}

/// The commands of topicfs.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Show a live cluster, a data directory or an archive as files in a directory
    Mount(MountArgs),
    /// End a mount, also one whose process has died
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
    /// Divide topics into pieces that `cat --split` reads side by side
    Splits(SplitsArgs),
    /// Show how far consumer groups are behind, and move their offsets
    Groups(GroupsArgs),
    /// Measure all partitions now, so that mounts know the sizes of large files at once
    Index(IndexArgs),
    /// Print checksum, size, time and content of every file in a source
    Manifest(ManifestArgs),
    /// Copy all readable batches from a damaged source into clean data directories
    Salvage(SalvageArgs),
    /// Append lines from standard input to a topic or a partition
    Append(AppendArgs),
    /// Copy the records of a topic to a cluster or a directory
    Copy(CopyArgs),
    /// Save a snapshot of topics, groups and schemas in a directory or a bucket
    Backup(BackupArgs),
    /// Bring topics and their groups from a backup or any other source into a cluster
    Restore(RestoreArgs),
    /// Repair logs after a crash; what is cut off is kept
    Recover(RecoverArgs),
    /// Delete or compact old records by the policies of their topics, or explain why not
    Clean(upkeep::CleanArgs),
    /// Rebuild indexes, producer snapshots and leader epochs from the logs
    Reindex(ReindexArgs),
    /// Compare two copies of partitions, and show what a follower would cut off
    Diff(DiffArgs),
    /// Cut off the end of a partition, as a follower does
    #[command(long_about = TRUNCATE_ABOUT)]
    Truncate(TruncateArgs),
    /// Print segments, indexes, snapshots and checkpoints as kafka-dump-log does
    #[command(long_about = DUMP_ABOUT)]
    Dump(DumpArgs),
    /// Check every batch, index, snapshot and checkpoint
    Verify(VerifyArgs),
    /// Show or delete the records and measurements that topicfs keeps on this machine
    Cache(CacheArgs),
    /// Check a configuration file
    Config(ConfigArgs),
    /// Print a completion script for a shell
    Completions(CompletionsArgs),
    /// Print the manual page, or write all of them
    Man(ManArgs),
}

/// `topicfs mount`
#[derive(Debug, Args)]
#[command(after_help = mount_examples())]
pub struct MountArgs {
    /// A live cluster: kafka://HOST:PORT, a client.properties or a kcat.conf. Or a data directory, several separated by commas, a server.properties, a partition directory, a segment file, a tar file or s3://BUCKET/PREFIX. @NAME is a source in ~/.config/topicfs/config.yaml, and @ the default
    pub source: String,
    /// Where to mount: an empty directory
    pub mountpoint: PathBuf,
    /// The arguments `-o` and `--config`.
    #[command(flatten)]
    pub options: OptionArgs,
    /// Allow writing: lines written to `append` files become records. The broker must be stopped, unless SOURCE is a live cluster
    #[arg(long)]
    pub rw: bool,
    /// Stay in the foreground and print messages on standard error
    #[arg(long, short = 'f')]
    pub foreground: bool,
    /// Write messages to this file. By default they go to syslog, or without it to ~/.local/state/topicfs/mount.log
    #[arg(long, value_name = "FILE")]
    pub log_file: Option<PathBuf>,
}

/// `topicfs recover`
#[derive(Debug, Clone, Args)]
#[command(after_help = RECOVER_EXAMPLES)]
pub struct RecoverArgs {
    /// A data directory, several separated by commas, or a server.properties. The broker must be stopped
    pub source: String,
    /// Print what would be done, and change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Where to keep what is cut off, if that is more than an incomplete last batch: a new or empty directory
    #[arg(long, value_name = "DIR")]
    pub quarantine: Option<PathBuf>,
    /// The flag `--json`.
    #[command(flatten)]
    pub report: ReportArgs,
    /// The arguments `-o` and `--config`, which also set Kafka's topic configs.
    #[command(flatten)]
    pub options: OptionArgs,
}

/// `topicfs umount`
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  topicfs umount /mnt/k\n  topicfs umount --lazy /mnt/k")]
pub struct UmountArgs {
    /// The directory where it is mounted
    pub mountpoint: PathBuf,
    /// Hide the mount at once, and end it when nobody uses it any more
    #[arg(long, short = 'l')]
    pub lazy: bool,
}

/// `topicfs demo`
#[derive(Debug, Args)]
#[command(
    after_help = "The sample data lies in a new directory below TMPDIR, and is removed when the command ends."
)]
pub struct DemoArgs {
    /// Run some example commands, then end
    #[arg(long)]
    pub tour: bool,
}

/// `topicfs ls`
#[derive(Debug, Args)]
#[command(
    disable_help_flag = true,
    after_help = "Examples:\n  topicfs ls data\n  topicfs ls -lh data orders/0 'orders/*/tail'"
)]
pub struct LsArgs {
    /// As for `mount`
    // `topicfs ls -h` without a source asks for help.
    #[arg(required_unless_present = "human_readable")]
    pub source: Option<String>,
    /// Paths as in a mount, also patterns such as 'orders/*'; the root by default
    pub paths: Vec<String>,
    /// Show modes, sizes and times
    #[arg(long, short = 'l')]
    pub long: bool,
    /// Show names that begin with a dot
    #[arg(long, short = 'a')]
    pub all: bool,
    /// The same without `.` and `..`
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
    /// The flag `--json`.
    #[command(flatten)]
    pub report: ReportArgs,
    /// The arguments `-o` and `--config`.
    #[command(flatten)]
    pub options: OptionArgs,
}

/// `topicfs cat`
#[derive(Debug, Args)]
#[command(after_help = CAT_EXAMPLES)]
pub struct CatArgs {
    /// As for `mount`
    pub source: String,
    /// Topics, partitions, or paths as in a mount; also patterns such as 'orders/*/log'
    #[arg(required_unless_present = "split")]
    pub paths: Vec<String>,
    /// Print only the number of the records
    #[arg(long, conflicts_with_all = ["format", "json", "pretty", "bookmark"])]
    pub(crate) count: bool,
    /// The flags that choose and show records.
    #[command(flatten)]
    pub(crate) print: PrintArgs,
    #[command(flatten)]
    pub(crate) program: ProgramArgs,
    /// The arguments `-o` and `--config`.
    #[command(flatten)]
    pub options: OptionArgs,
}

/// `topicfs tail`
#[derive(Debug, Args)]
#[command(after_help = TAIL_EXAMPLES)]
pub struct TailArgs {
    /// As for `mount`
    // In `tail -5 SOURCE PATH`, the number is parsed as the source. The command sorts that out.
    #[arg(value_name = "SOURCE", allow_negative_numbers = true)]
    pub source: String,
    /// Topics, partitions, or paths as in a mount; also patterns such as 'orders/*/log'
    #[arg(required = true, allow_negative_numbers = true)]
    pub paths: Vec<String>,
    /// Print the last N lines; +N prints all lines from the Nth on. With --format or flags that choose records, it counts records. After --from or --bookmark, the default is all
    #[arg(short = 'n', long, value_name = "[+]N", default_value = "10", allow_negative_numbers = true)]
    #[arg(default_value_ifs = [("from", ArgPredicate::IsPresent, "+1"), ("bookmark", ArgPredicate::IsPresent, "+1")])]
    pub lines: Lines,
    /// Print new lines as the files grow
    #[arg(short = 'f', long, conflicts_with = "to")]
    pub follow: bool,
    /// Never print the names of the files
    #[arg(short = 'q', long, alias = "silent")]
    pub(crate) quiet: bool,
    /// The flags that choose and show records.
    #[command(flatten)]
    pub(crate) print: PrintArgs,
    /// The arguments `-o` and `--config`.
    #[command(flatten)]
    pub options: OptionArgs,
}

/// The lines that `tail` prints first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lines {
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

/// `topicfs index`
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  topicfs index /var/lib/kafka/data\n  topicfs index -o formats_listed=jsonl data\n  topicfs index --by-key data"
)]
pub struct IndexArgs {
    /// As for `mount`
    pub source: String,
    /// Also build the indexes that by-key/ needs
    #[arg(long)]
    pub by_key: bool,
    /// The arguments `-o` and `--config`.
    #[command(flatten)]
    pub options: OptionArgs,
}

/// `topicfs manifest`
#[derive(Debug, Args)]
#[command(after_help = MANIFEST_EXAMPLES)]
pub struct ManifestArgs {
    /// As for `mount`, or any other directory or file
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
    /// The arguments `-o` and `--config`.
    #[command(flatten)]
    pub options: OptionArgs,
}

/// The output format of `topicfs manifest`.
#[derive(Debug, Clone, Copy, clap::ValueEnum)]
pub enum ManifestFormat {
    /// Columns separated by tabs, with a header line
    Text,
    /// One JSON object per line
    Json,
    /// Only checksums, for `sha256sum -c`
    Sha256sum,
}

/// `topicfs salvage`
#[derive(Debug, Args)]
#[command(after_help = SALVAGE_EXAMPLES)]
pub struct SalvageArgs {
    /// As for `mount`; nothing in it is changed
    pub source: String,
    /// Which partitions, also patterns; by default all that are in use
    #[arg(value_name = "TOPIC[/PARTITION]")]
    pub partitions: Vec<String>,
    /// Where to write: a new or empty directory outside the source
    #[arg(short = 'o', long, value_name = "DIR")]
    pub out: PathBuf,
    /// Write nothing; print what would be copied and what would be left out
    #[arg(long)]
    pub dry_run: bool,
    /// Give all batches leader epoch 0: needed if the topic was deleted and created again
    #[arg(long)]
    pub reset_epochs: bool,
    /// Write logs for another cluster: only committed records, at their offsets, without their old producers and epochs
    #[arg(long)]
    pub flatten: bool,
    /// With --flatten, for dead brokers' disks: leave out what `restore --cut` does
    #[arg(long, requires = "flatten")]
    pub cut: bool,
    /// How the report is printed
    #[arg(long, value_enum, default_value_t = ReportFormat::Text, default_value_if("json", "true", "json"))]
    pub format: ReportFormat,
    /// Print the report as JSON, like --format json
    #[arg(long, conflicts_with = "format")]
    pub json: bool,
    /// Options as after `mount -o`, such as follow_symlinks, max_batch_bytes, s3.endpoint and tiered_key
    #[arg(long = "option", value_name = "OPT,..")]
    pub options: Vec<String>,
    /// A YAML file with the same options
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
}

/// `topicfs verify`
#[derive(Debug, Args)]
#[command(after_help = VERIFY_HELP)]
pub struct VerifyArgs {
    /// As for `mount`, or one file: an index, a snapshot, a checkpoint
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
    /// The arguments `-o` and `--config`.
    #[command(flatten)]
    pub options: OptionArgs,
}

/// `topicfs dump`
#[derive(Debug, Args)]
#[command(after_help = DUMP_EXAMPLES)]
#[group(id = "dumped", multiple = true, required = true)]
pub struct DumpArgs {
    /// Files of a data directory, of a tar file (FILE.tar/PATH) or of a bucket (s3://BUCKET/KEY)
    #[arg(value_name = "FILE", group = "dumped")]
    pub paths: Vec<PathBuf>,
    /// More files, separated by commas
    #[arg(long, value_name = "FILE,..", value_delimiter = ',', group = "dumped")]
    pub files: Vec<PathBuf>,
    /// Print keys and values too; implied by a decoder class
    #[arg(long)]
    pub print_data_log: bool,
    /// Print a line for each record; implied by --print-data-log
    #[arg(long)]
    pub deep_iteration: bool,
    /// Print only the keys and values of records
    #[arg(long)]
    pub skip_record_metadata: bool,
    /// Read at most this much of each log
    #[arg(long, value_name = "BYTES", value_parser = clap::value_parser!(i32).range(0..))]
    pub max_bytes: Option<i32>,
    /// Accepted and ignored: batches of any size are read
    #[arg(long, value_name = "BYTES", value_parser = clap::value_parser!(i32).range(0..))]
    pub max_message_size: Option<i32>,
    /// Compare indexes with their log instead of printing them
    #[arg(long)]
    pub verify_index_only: bool,
    /// Check only what makes a broker rebuild an index
    #[arg(long)]
    pub index_sanity_check: bool,
    /// How keys are printed
    #[arg(long, value_name = "CLASS", num_args = 0..=1, default_missing_value = "StringDecoder")]
    pub key_decoder_class: Option<String>,
    /// How values are printed
    #[arg(long, value_name = "CLASS", num_args = 0..=1, default_missing_value = "StringDecoder")]
    pub value_decoder_class: Option<String>,
    /// The decoder for an internal topic.
    #[command(flatten)]
    pub decoders: DecoderArgs,
    /// The options for reaching a bucket.
    #[command(flatten)]
    pub options: OptionArgs,
}

/// The decoders for internal topics, which kafka-dump-log has too.
#[derive(Debug, Args)]
pub struct DecoderArgs {
    /// Decode records of __consumer_offsets: committed offsets and groups
    #[arg(long)]
    pub offsets_decoder: bool,
    /// Decode records of __transaction_state
    #[arg(long)]
    pub transaction_log_decoder: bool,
    /// Decode records of __cluster_metadata
    #[arg(long)]
    pub cluster_metadata_decoder: bool,
    /// Decode records of __remote_log_metadata: segments in tiered storage
    #[arg(long)]
    pub remote_log_metadata_decoder: bool,
    /// Decode records of __share_group_state
    #[arg(long)]
    pub share_group_state_decoder: bool,
}

/// `topicfs config`
#[derive(Debug, Args)]
pub struct ConfigArgs {
    /// The subcommand of `config`.
    #[command(subcommand)]
    pub command: ConfigCommand,
}

/// The subcommands of `config`.
#[derive(Debug, Subcommand)]
pub enum ConfigCommand {
    /// Report mistakes in a configuration file
    Check(CheckArgs),
}

/// `topicfs config check`
#[derive(Debug, Args)]
#[command(after_help = CHECK_EXAMPLES)]
pub struct CheckArgs {
    /// The file
    pub file: PathBuf,
    /// As for `mount`: print which of its topics the patterns of `topics:` match
    pub source: Option<String>,
}

/// `topicfs completions`
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  topicfs completions bash > ~/.local/share/bash-completion/completions/topicfs\n  topicfs completions fish > ~/.config/fish/completions/topicfs.fish\n  source <(topicfs completions zsh)     in ~/.zshrc, after compinit\n\nIn these three shells, Tab also completes named sources, topics, files, groups and options."
)]
pub struct CompletionsArgs {
    /// Which shell
    #[arg(value_enum)]
    pub shell: clap_complete::Shell,
}

/// `topicfs man`
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  topicfs man | man -l -\n  topicfs man --out /usr/local/share/man/man1")]
pub struct ManArgs {
    /// Write one page per command into this directory
    #[arg(long, value_name = "DIR")]
    pub out: Option<PathBuf>,
}

/// Mount a live cluster, a data directory or an archive, as mount(8) asks for it
#[derive(Debug, Parser)]
#[command(name = "mount.topicfs", version, after_help = FSTAB_EXAMPLE)]
pub struct HelperArgs {
    /// As for `topicfs mount`
    pub source: String,
    /// Where to mount
    pub mountpoint: PathBuf,
    /// Options, separated by commas; `topicfs mount --help` lists them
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
