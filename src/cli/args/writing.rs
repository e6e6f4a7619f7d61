//! The arguments of the commands that write records.

use std::path::PathBuf;

use clap::Args;

use super::choice::ChoiceArgs;
use super::examples::{APPEND_EXAMPLES, COPY_EXAMPLES};
use super::sections::{Sources, below_flags};
use super::shared::OptionArgs;
use crate::cli::report::ReportArgs;

#[derive(Debug, Clone, Args)]
#[command(after_help = below_flags(Sources::Writable, &["key", "value", "key_schema", "value_schema", "schema_registry", "partitioner", "partitions", "compression.type"], APPEND_EXAMPLES))]
pub(crate) struct AppendArgs {
    /// Where to write: a live cluster, or the data directories of a stopped broker; see "Sources" below
    pub source: String,
    /// With TOPIC, each line is a value. TOPIC/append.jsonl, .tsv and .csv take lines with keys. TOPIC/0 and TOPIC/0.jsonl write to one partition
    #[arg(value_name = "TOPIC[/FILE]")]
    pub partition: String,
    /// The files to read, in this order. Without any, or for -, standard input is read
    #[arg(value_name = "INPUT", conflicts_with = "tombstone")]
    pub(crate) files: Vec<PathBuf>,
    #[command(flatten)]
    pub options: OptionArgs,
    /// Create the topic or partition if it does not exist
    #[arg(long)]
    pub create: bool,
    #[command(flatten)]
    pub(crate) layout: LayoutArgs,
    /// The key of all records. `-o key=long` or `-o key_schema=` sets how it is serialised
    #[arg(long, short = 'k', allow_hyphen_values = true)]
    pub(crate) key: Option<String>,
    /// Each line begins with its key, which ends at this separator, such as : or '\t'. Lines have no escapes
    #[arg(long, short = 'K', value_name = "SEPARATOR", conflicts_with_all = ["key", "input", "tombstone"], allow_hyphen_values = true, value_parser = separator)]
    pub(crate) key_separator: Option<String>,
    /// The input format. text: each line is a value. json: each JSON document is a value, even if it is indented. jsonl, tsv, csv: records with keys. nul: values that end with a NUL byte. blob: each file is one value
    #[arg(long, value_name = "FORMAT", value_parser = ["text", "json", "jsonl", "tsv", "csv", "nul", "blob"], hide_possible_values = true, conflicts_with = "tombstone")]
    pub(crate) input: Option<String>,
    /// Stop before the first line that would cause a warning, as the option `strict` does
    #[arg(long)]
    pub(crate) strict: bool,
    /// Delete the key: append one tombstone, which has a null value, and read no input
    #[arg(long, requires = "key")]
    pub(crate) tombstone: bool,
    /// Add this header to all records; may be repeated
    #[arg(long = "header", short = 'H', value_name = "NAME=VALUE", value_parser = header)]
    pub(crate) headers: Vec<(String, String)>,
    /// Give the records the current time in place of their own timestamps
    #[arg(long, value_name = "now", value_parser = ["now"], hide_possible_values = true)]
    pub(crate) timestamp: Option<String>,
}

#[derive(Debug, Clone, Args)]
#[command(after_help = below_flags(Sources::All, &["omit_config", "on_damage", "cluster_timeout", "ssh", "s3.endpoint", "as_of"], COPY_EXAMPLES))]
pub(crate) struct CopyArgs {
    /// A live cluster, a data directory, an archive or a backup; see "Sources" below. It is only read
    pub(crate) source: String,
    /// The topic to copy, or one of its partitions
    #[arg(value_name = "TOPIC[/PARTITION]")]
    pub(crate) topic: String,
    /// A live cluster (kafka://HOST:PORT, a client.properties or a kcat.conf), the data directory of a stopped broker, or @NAME
    pub(crate) destination: String,
    /// The topic in DESTINATION, if it has another name
    #[arg(value_name = "TOPIC")]
    pub(crate) new_topic: Option<String>,
    #[command(flatten)]
    pub report: ReportArgs,
    #[command(flatten)]
    pub(crate) choice: ChoiceArgs,
    /// Keep copying new records until ^C
    #[arg(long, short = 'f', conflicts_with = "to")]
    pub(crate) follow: bool,
    /// Create the topic if it does not exist, with the source's partitions and configuration
    #[arg(long)]
    pub(crate) create: bool,
    #[command(flatten)]
    pub(crate) layout: LayoutArgs,
    /// Write after the records that the topic already has
    #[arg(long)]
    pub(crate) append: bool,
    /// Continue where an earlier copy has stopped
    #[arg(long)]
    pub(crate) resume: bool,
    #[command(flatten)]
    pub(crate) options: OptionArgs,
}

// The size of a new topic.
#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct LayoutArgs {
    /// With --create: the number of partitions
    #[arg(long, value_name = "N", requires = "create", value_parser = clap::value_parser!(i32).range(1..=100_000))]
    pub(crate) partitions: Option<i32>,
    /// With --create: the replication factor in a cluster; by default the brokers choose
    #[arg(long, value_name = "N", requires = "create", value_parser = clap::value_parser!(i16).range(1..))]
    pub(crate) replicas: Option<i16>,
}

fn header(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

fn separator(text: &str) -> Result<String, &'static str> {
    let separator = text.replace(r"\t", "\t");
    let is_valid = !separator.is_empty() && !separator.contains(['\n', '\\']);
    is_valid
        .then_some(separator)
        .ok_or(r"expected one or more characters, without a newline; the only escape is \t")
}
