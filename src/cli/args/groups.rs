//! The arguments of `topicfs groups`.

use std::path::PathBuf;

use clap::{ArgGroup, Args, value_parser};

use super::examples::GROUPS_EXAMPLES;
use super::sections::{SOURCE, Sources, below_flags};
use super::shared::OptionArgs;

#[derive(Debug, Args)]
#[command(
    after_help = below_flags(Sources::All, &["isolation", "timezone", "cluster_timeout", "ssh", "as_of"], GROUPS_EXAMPLES),
    group = ArgGroup::new("goal").args(["skip", "to", "from_file"]).requires("group").conflicts_with_all(["summary", "watch"])
)]
pub(crate) struct GroupsArgs {
    #[arg(help = SOURCE)]
    pub source: String,
    /// A consumer group; by default all
    pub group: Option<String>,
    /// Print one line for each group, the worst first: its consumer lag, and the age of the oldest unread record
    #[arg(long, short = 's')]
    pub(crate) summary: bool,
    /// Refresh the summary until ^C, with rates and the time until the lag is gone
    #[arg(long, short = 'w')]
    pub(crate) watch: bool,
    /// With --watch: the seconds between two refreshes
    #[arg(long, value_name = "SECONDS", default_value_t = 5, requires = "watch", value_parser = value_parser!(u64).range(1..=86_400))]
    pub(crate) interval: u64,
    /// Print a JSON object for each partition, or for each group of a summary
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) reset: ResetArgs,
    #[command(flatten)]
    pub options: OptionArgs,
}

// The new offsets of a group.
#[derive(Debug, Args)]
pub(crate) struct ResetArgs {
    /// Skip the group's next record in this partition; may be repeated
    #[arg(long, value_name = "TOPIC/N")]
    pub(crate) skip: Vec<String>,
    /// Reset the group's offsets to earliest, latest, an offset, or a time: 2026-11-28T10:05, last-1h
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    pub(crate) to: Option<String>,
    /// List or reset only this topic, partition or pattern; may be repeated
    #[arg(long = "topic", value_name = "TOPIC[/N]", conflicts_with_all = ["skip", "from_file"])]
    pub(crate) topics: Vec<String>,
    /// Reset the group's offsets to those in a CSV file with lines of TOPIC,PARTITION,OFFSET
    #[arg(long, value_name = "FILE")]
    pub(crate) from_file: Option<PathBuf>,
    /// Create the group if it does not exist; --to then needs --topic
    #[arg(long, requires = "goal")]
    pub(crate) create: bool,
    /// Commit the new offsets, and print the old ones in the format of --from-file. The group must have no active members
    #[arg(long, requires = "goal")]
    pub(crate) execute: bool,
    /// Only print the plan, which is the default
    #[arg(long, conflicts_with = "execute")]
    dry_run: bool,
}

impl ResetArgs {
    pub(crate) const fn is_wanted(&self) -> bool {
        !self.skip.is_empty() || self.to.is_some() || self.from_file.is_some()
    }
}
