//! The arguments of `topicfs splits`, and those with which `cat` serves other programs.

use clap::Args;

use super::choice::RangeArgs;
use super::examples::SPLITS_EXAMPLES;
use super::shared::OptionArgs;
use crate::config::parse_size;

const FOR_PROGRAMS: &str = "For other programs";

/// `topicfs splits`
#[derive(Debug, Args)]
#[command(after_help = SPLITS_EXAMPLES)]
pub struct SplitsArgs {
    /// As for `mount`
    pub(crate) source: String,
    /// Topics, partitions such as orders/3, or patterns such as 'pay*'; by default all topics
    #[arg(value_name = "TOPIC")]
    pub(crate) topics: Vec<String>,
    /// About so many stored bytes make a piece
    #[arg(long, default_value = "512M", value_parser = size)]
    pub(crate) size: u64,
    /// Accepted and ignored: the pieces are always JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    pub(crate) range: RangeArgs,
    #[command(flatten)]
    pub(crate) options: OptionArgs,
}

#[derive(Debug, Default, Args)]
pub(crate) struct ProgramArgs {
    /// Read the piece that this line of `topicfs splits` describes, instead of PATHS
    #[arg(long, value_name = "LINE|@FILE", conflicts_with_all = ["paths", "from", "to", "bookmark"], help_heading = FOR_PROGRAMS)]
    pub(crate) split: Option<String>,
    /// The types of keys and values in --format arrow, such as '{"key": "int64"}'; see docs/tables.md
    #[arg(long, value_name = "JSON|@FILE", requires = "format", help_heading = FOR_PROGRAMS)]
    pub(crate) types: Option<String>,
}

fn size(text: &str) -> Result<u64, String> {
    parse_size(text)
        .filter(|size| *size > 0)
        .ok_or_else(|| "expected a size above 0, such as 512M or 2G".to_owned())
}
