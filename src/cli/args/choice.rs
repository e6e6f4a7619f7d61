//! The flags with which `cat`, `tail`, `grep` and `copy` choose records, and show them.

use std::path::PathBuf;

use clap::{Args, ColorChoice};

const CHOOSING: &str = "Which records";
const SHOWING: &str = "How they are shown";

// The flags that choose records without looking into them. `splits` has these too.
#[derive(Debug, Clone, Args)]
pub(crate) struct RangeArgs {
    /// Start at this offset or time: 4711, 2026-11-28T10:05, last-1h, @1795391861, latest, or group-NAME for the committed offsets of a consumer group
    #[arg(long, value_name = "OFFSET|TIME", allow_hyphen_values = true, help_heading = CHOOSING)]
    pub(crate) from: Option<String>,
    /// Stop before this offset, time or group-NAME
    #[arg(long, value_name = "OFFSET|TIME", allow_hyphen_values = true, help_heading = CHOOSING)]
    pub(crate) to: Option<String>,
    /// Leave out aborted and open transactions, as by default, whatever the option isolation says
    #[arg(long, help_heading = CHOOSING)]
    pub(crate) committed: bool,
}

// The flags that choose records.
#[derive(Debug, Clone, Args)]
pub(crate) struct ChoiceArgs {
    #[command(flatten)]
    pub(crate) range: RangeArgs,
    /// Only records with this key, as it is stored or shown
    #[arg(long, short = 'k', allow_hyphen_values = true, help_heading = CHOOSING)]
    pub(crate) key: Option<String>,
    /// Only records that pass this jq filter, such as '.value.total > 100'. It sees the fields of --json, such as key, value, headers and value_schema; may be repeated
    #[arg(long = "where", value_name = "FILTER", allow_hyphen_values = true, help_heading = CHOOSING)]
    pub(crate) filters: Vec<String>,
    /// Give the filter the variable $NAME with this text; may be repeated
    #[arg(long = "arg", num_args = 2, value_names = ["NAME", "TEXT"], requires = "filters", allow_hyphen_values = true, help_heading = CHOOSING)]
    pub(crate) text_variables: Vec<String>,
    /// Give the filter the variable $NAME with this JSON value; may be repeated
    #[arg(long = "argjson", num_args = 2, value_names = ["NAME", "JSON"], requires = "filters", allow_hyphen_values = true, help_heading = CHOOSING)]
    pub(crate) json_variables: Vec<String>,
    /// For binary data: don't fail at keys and values that seem to have the id of an unknown schema
    #[arg(long, help_heading = CHOOSING)]
    pub(crate) ignore_missing_schemas: bool,
}

// The flags of the commands that print records.
#[derive(Debug, Clone, Args)]
pub(crate) struct PrintArgs {
    #[command(flatten)]
    pub(crate) choice: ChoiceArgs,
    /// Only the records that are new since the last run with this bookmark file
    #[arg(long, value_name = "FILE", conflicts_with = "to", help_heading = CHOOSING)]
    pub(crate) bookmark: Option<PathBuf>,
    /// The output format: jsonl, tsv, csv, txt, log, dump, a format that your configuration defines, or a kcat format string such as '%k %s\n'. cat, head and tail also write arrow
    #[arg(long, default_value_if("json", "true", "jsonl"), help_heading = SHOWING)]
    pub(crate) format: Option<String>,
    /// Print each record as a line of JSON, like --format jsonl
    #[arg(long, conflicts_with_all = ["format", "pretty"], help_heading = SHOWING)]
    json: bool,
    /// Decode Avro and Protobuf, and print them as JSON
    #[arg(long, help_heading = SHOWING)]
    pub(crate) decoded: bool,
    /// Show each record in a readable layout: partition, offset, local time, schema id, key, headers, and the decoded and indented value
    #[arg(long, short = 'p', conflicts_with = "format", help_heading = SHOWING)]
    pub(crate) pretty: bool,
    /// When --pretty and grep use colours: auto, always, never
    #[arg(long, value_name = "WHEN", default_value = "auto", hide_possible_values = true, hide_default_value = true, help_heading = SHOWING)]
    pub(crate) color: ColorChoice,
}
