//! The arguments of `topicfs head`.

use clap::Args;

use super::choice::PrintArgs;
use super::shared::OptionArgs;

const EXAMPLES: &str = "\
Examples:
  topicfs head --pretty kafka://localhost:9092 orders
  topicfs head -n 1 --from 42 --json data orders/1";

/// `topicfs head`
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, mut_arg("bookmark", |flag| flag.hide(true)))]
pub struct HeadArgs {
    /// A live cluster such as kafka://HOST:PORT, a data directory, an archive or a backup
    #[arg(allow_negative_numbers = true)]
    pub(crate) source: String,
    /// Topics, partitions, or files of records; also patterns such as 'pay*'
    #[arg(required = true, allow_negative_numbers = true)]
    pub(crate) paths: Vec<String>,
    /// Print the first N records of each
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
