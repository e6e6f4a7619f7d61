//! The arguments of `topicfs head`.

use clap::Args;

use super::choice::PrintArgs;
use super::examples::HEAD_EXAMPLES;
use super::sections::{PRINTING, SOURCE, Sources, below_flags};
use super::shared::OptionArgs;

#[derive(Debug, Args)]
#[command(after_help = below_flags(Sources::All, PRINTING, HEAD_EXAMPLES), mut_arg("bookmark", |flag| flag.hide(true)))]
pub(crate) struct HeadArgs {
    #[arg(help = SOURCE, allow_negative_numbers = true)]
    pub(crate) source: String,
    /// Topics, partitions such as orders/0, files of records such as orders/0/log.jsonl, or patterns such as 'pay*'
    #[arg(required = true, allow_negative_numbers = true)]
    pub(crate) paths: Vec<String>,
    /// Print the first N records of each topic, partition or file
    #[arg(short = 'n', long, alias = "lines", value_name = "N", default_value_t = 10)]
    pub(crate) records: u64,
    /// Never print the names of the files
    #[arg(short = 'q', long, alias = "silent")]
    pub(crate) quiet: bool,
    #[command(flatten)]
    pub(crate) print: PrintArgs,
    #[command(flatten)]
    pub(crate) options: OptionArgs,
}
