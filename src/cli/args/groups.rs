//! The arguments of `topicfs groups`.

use std::path::PathBuf;

use clap::{ArgGroup, Args, value_parser};

use super::examples::GROUPS_EXAMPLES;
use super::shared::OptionArgs;

/// `topicfs groups`
#[derive(Debug, Args)]
#[command(
    after_help = GROUPS_EXAMPLES,
    group = ArgGroup::new("goal").args(["skip", "to", "from_file"]).requires("group").conflicts_with_all(["summary", "watch"])
)]
pub struct GroupsArgs {
    /// As for `mount`
    pub source: String,
    /// Only this group
    pub group: Option<String>,
    /// One line for each group, the worst first: lag, and the age of the oldest unread record
    #[arg(long, short = 's')]
    pub(crate) summary: bool,
    /// Renew the summary until ^C, with rates and the time until the lag is gone
    #[arg(long, short = 'w')]
    pub(crate) watch: bool,
    /// With --watch: the seconds between two looks
    #[arg(long, value_name = "SECONDS", default_value_t = 5, requires = "watch", value_parser = value_parser!(u64).range(1..=86_400))]
    pub(crate) interval: u64,
    /// Print a JSON object for each partition, or for each group of a summary
    #[arg(long)]
    pub(crate) json: bool,
    /// The arguments that move offsets.
    #[command(flatten)]
    pub(crate) reset: ResetArgs,
    /// The arguments `-o` and `--config`.
    #[command(flatten)]
    pub options: OptionArgs,
}

/// The new offsets of a group.
#[derive(Debug, Args)]
pub(crate) struct ResetArgs {
    /// Move the group behind its next record in this partition; may be repeated
    #[arg(long, value_name = "TOPIC/N")]
    pub(crate) skip: Vec<String>,
    /// Move the group to earliest, latest, an offset, or a time: 2026-11-28T10:05, last-1h
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    pub(crate) to: Option<String>,
    /// With --to: only this topic, partition or pattern; may be repeated
    #[arg(long = "topic", value_name = "TOPIC[/N]", requires = "to", conflicts_with_all = ["skip", "from_file"])]
    pub(crate) topics: Vec<String>,
    /// Move the group to the offsets in a file with lines of TOPIC,PARTITION,OFFSET
    #[arg(long, value_name = "FILE")]
    pub(crate) from_file: Option<PathBuf>,
    /// Create the group if it does not exist; --to then needs --topic
    #[arg(long, requires = "goal")]
    pub(crate) create: bool,
    /// Print the old offsets for --from-file, and commit the new ones. The group must have no members
    #[arg(long, requires = "goal")]
    pub(crate) execute: bool,
}

impl ResetArgs {
    pub(crate) const fn is_wanted(&self) -> bool {
        !self.skip.is_empty() || self.to.is_some() || self.from_file.is_some()
    }
}
