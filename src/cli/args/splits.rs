//! The arguments of `topicfs splits`, and those with which `cat` serves other programs.

use clap::Args;

use super::choice::RangeArgs;
use super::examples::SPLITS_EXAMPLES;
use super::sections::{CONNECTING, SOURCE, Sources, below_flags};
use super::shared::OptionArgs;
use crate::config::parse_size;

const FOR_PROGRAMS: &str = "For other programs";

#[derive(Debug, Args)]
#[command(after_help = below_flags(Sources::All, CONNECTING, SPLITS_EXAMPLES))]
pub(crate) struct SplitsArgs {
    #[arg(help = SOURCE)]
    pub(crate) source: String,
    /// Topics, partitions such as orders/3, or patterns such as 'pay*'; by default all topics
    #[arg(value_name = "TOPIC")]
    pub(crate) topics: Vec<String>,
    /// The approximate size of a split, in stored bytes
    #[arg(long, default_value = "512M", value_parser = size)]
    pub(crate) size: u64,
    /// Accepted and ignored: the splits are always JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    pub(crate) range: RangeArgs,
    #[command(flatten)]
    pub(crate) options: OptionArgs,
}

#[derive(Debug, Default, Args)]
pub(crate) struct ProgramArgs {
    /// Read the split that this line of `topicfs splits` describes, instead of PATHS
    #[arg(long, value_name = "LINE|@FILE", conflicts_with_all = ["paths", "from", "to", "bookmark"], help_heading = FOR_PROGRAMS)]
    pub(crate) split: Option<String>,
    /// The types of keys and values in --format arrow, such as '{"key": "int64"}'; see docs/python.md
    #[arg(long, value_name = "JSON|@FILE", requires = "format", help_heading = FOR_PROGRAMS)]
    pub(crate) types: Option<String>,
}

fn size(text: &str) -> Result<u64, String> {
    parse_size(text)
        .filter(|size| *size > 0)
        .ok_or_else(|| "expected a size above 0, such as 512M or 2G".to_owned())
}
