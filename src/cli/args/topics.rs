//! The arguments of `topicfs topics`.

use clap::{Args, ValueEnum};

use super::examples::TOPICS_EXAMPLES;
use super::sections::{CONNECTING, SOURCE, Sources, below_flags};
use super::shared::OptionArgs;

#[derive(Debug, Args)]
#[command(after_help = below_flags(Sources::All, CONNECTING, TOPICS_EXAMPLES))]
pub(crate) struct TopicsArgs {
    #[arg(help = SOURCE)]
    pub(crate) source: String,
    /// List only the topics that match a pattern such as 'orders*'. The name of one topic also shows its partitions, and its records over time
    #[arg(value_name = "PATTERN")]
    pub(crate) topic: Option<String>,
    /// The order of the topics
    #[arg(long, value_enum, value_name = "ORDER", default_value = "name")]
    pub(crate) sort: TopicOrder,
    /// Print a JSON object for each topic
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) options: OptionArgs,
}

/// A value of `--sort`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum TopicOrder {
    /// By name
    Name,
    /// The largest first; by records where sizes are unknown
    Size,
}
