//! The arguments of `topicfs grep`. Flags that ripgrep also has use the same names.

use std::path::PathBuf;

use clap::{Args, ValueEnum, value_parser};

use super::choice::PrintArgs;
use super::examples::GREP_EXAMPLES;
use super::sections::{PRINTING, SOURCE, Sources, below_flags};
use super::shared::OptionArgs;

/// Each partition that is searched keeps this many records in memory, at most.
const MAX_CONTEXT: i64 = 10_000;

#[derive(Debug, Clone, Args)]
#[command(
    after_help = below_flags(Sources::All, PRINTING, GREP_EXAMPLES),
    args_override_self = true,
    override_usage = "topicfs grep [OPTIONS] PATTERN SOURCE [TOPIC[/N]]..."
)]
pub(crate) struct GrepArgs {
    /// A regular expression in ripgrep's syntax. Leave it out if you use -e or -f
    #[arg(value_name = "PATTERN")]
    pub(crate) first: Option<String>,
    #[arg(help = SOURCE, value_name = "SOURCE")]
    pub(crate) second: Option<String>,
    /// Topics, partitions such as orders/0, or patterns such as 'pay*'; by default all but Kafka's internal topics
    #[arg(value_name = "TOPIC[/N]")]
    pub(crate) others: Vec<String>,
    /// A pattern; may be repeated
    #[arg(long = "regexp", short = 'e', value_name = "PATTERN", allow_hyphen_values = true)]
    pub(crate) patterns: Vec<String>,
    /// A file with one pattern on each line; - is standard input
    #[arg(long = "file", short = 'f', value_name = "FILE")]
    pub(crate) files: Vec<PathBuf>,
    /// Treat patterns as plain text
    #[arg(long, short = 'F')]
    pub(crate) fixed_strings: bool,
    /// Ignore upper and lower case
    #[arg(long, short = 'i')]
    pub(crate) ignore_case: bool,
    /// Match only whole words
    #[arg(long, short = 'w')]
    pub(crate) word_regexp: bool,
    /// Match only whole lines of a key, value or header
    #[arg(long, short = 'x')]
    pub(crate) line_regexp: bool,
    /// Show the records in which nothing matches
    #[arg(long, short = 'v')]
    pub(crate) invert_match: bool,
    /// Search only these parts of records: key, value, headers
    #[arg(long = "in", value_name = "PART,..", value_delimiter = ',', hide_possible_values = true)]
    pub(crate) parts: Vec<RecordPart>,
    /// Keep searching new records, partitions and topics until ^C
    #[arg(long, conflicts_with_all = ["to", "count", "newest_first"])]
    pub(crate) follow: bool,
    /// Read backwards, and merge the partitions by time
    #[arg(long, conflicts_with_all = ["count", "files_with_matches", "bookmark"])]
    pub(crate) newest_first: bool,
    /// Stop after N matching records in each partition; with --newest-first, after N in total
    #[arg(long, short = 'm', value_name = "N", conflicts_with = "bookmark")]
    pub(crate) max_count: Option<u64>,
    /// Also show N records after each match
    #[arg(long, short = 'A', value_name = "N", value_parser = value_parser!(u16).range(..=MAX_CONTEXT))]
    pub(crate) after_context: Option<u16>,
    /// Also show N records before each match
    #[arg(long, short = 'B', value_name = "N", value_parser = value_parser!(u16).range(..=MAX_CONTEXT))]
    pub(crate) before_context: Option<u16>,
    /// Also show N records before and after each match
    #[arg(long, short = 'C', value_name = "N", value_parser = value_parser!(u16).range(..=MAX_CONTEXT))]
    pub(crate) context: Option<u16>,
    /// Print the number of matching records of each partition that has any
    #[arg(long, short = 'c', conflicts_with_all = ["only_matching", "format", "json", "pretty"])]
    pub(crate) count: bool,
    /// Print the partitions that have matches
    #[arg(long, short = 'l', conflicts_with_all = ["count", "format", "json", "pretty", "bookmark"])]
    pub(crate) files_with_matches: bool,
    /// Print nothing, and stop at the first match
    #[arg(long, short = 'q', conflicts_with = "bookmark")]
    pub(crate) quiet: bool,
    /// Print each match on a line, without the rest of the record
    #[arg(long, conflicts_with_all = ["invert_match", "format", "json", "pretty"])]
    pub(crate) only_matching: bool,
    #[command(flatten)]
    pub(crate) print: PrintArgs,
    #[command(flatten)]
    pub(crate) options: OptionArgs,
}

/// A value of `--in`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum RecordPart {
    #[value(alias = "keys")]
    Key,
    #[value(alias = "values")]
    Value,
    #[value(alias = "header")]
    Headers,
}
