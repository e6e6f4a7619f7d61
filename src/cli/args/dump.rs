//! The arguments of `topicfs dump`. Flags that kafka-dump-log also has use the same names.

use std::path::PathBuf;

use clap::Args;

use super::examples::DUMP_EXAMPLES;
use super::sections::with_options;
use super::shared::OptionArgs;

#[derive(Debug, Args)]
#[command(after_help = with_options(&["s3.endpoint", "s3.profile", "tiered_key"], DUMP_EXAMPLES))]
#[group(id = "dumped", multiple = true, required = true)]
pub(crate) struct DumpArgs {
    /// Files of a data directory, of a tar file (FILE.tar/PATH) or of a bucket (s3://BUCKET/KEY)
    #[arg(value_name = "FILE", group = "dumped")]
    pub paths: Vec<PathBuf>,
    /// More files, separated by commas
    #[arg(long, value_name = "FILE,..", value_delimiter = ',', group = "dumped")]
    pub files: Vec<PathBuf>,
    /// Print keys and values too; implied by a decoder class
    #[arg(long)]
    pub print_data_log: bool,
    /// Print a line for each record; implied by --print-data-log
    #[arg(long)]
    pub deep_iteration: bool,
    /// Print only the keys and values of records
    #[arg(long)]
    pub skip_record_metadata: bool,
    /// Read at most this much of each log
    #[arg(long, value_name = "BYTES", value_parser = clap::value_parser!(i32).range(0..))]
    pub max_bytes: Option<i32>,
    /// Accepted and ignored: batches of any size are read
    #[arg(long, value_name = "BYTES", value_parser = clap::value_parser!(i32).range(0..))]
    pub max_message_size: Option<i32>,
    /// Compare indexes with their log instead of printing them
    #[arg(long)]
    pub verify_index_only: bool,
    /// Check only what makes a broker rebuild an index
    #[arg(long)]
    pub index_sanity_check: bool,
    /// How keys are printed
    #[arg(long, value_name = "CLASS", num_args = 0..=1, default_missing_value = "StringDecoder")]
    pub key_decoder_class: Option<String>,
    /// How values are printed
    #[arg(long, value_name = "CLASS", num_args = 0..=1, default_missing_value = "StringDecoder")]
    pub value_decoder_class: Option<String>,
    #[command(flatten)]
    pub decoders: DecoderArgs,
    #[command(flatten)]
    pub options: OptionArgs,
}

// The decoders for internal topics, which kafka-dump-log has too.
#[derive(Debug, Args)]
pub(crate) struct DecoderArgs {
    /// Decode records of __consumer_offsets: committed offsets and consumer groups
    #[arg(long)]
    pub offsets_decoder: bool,
    /// Decode records of __transaction_state
    #[arg(long)]
    pub transaction_log_decoder: bool,
    /// Decode records of __cluster_metadata
    #[arg(long)]
    pub cluster_metadata_decoder: bool,
    /// Decode records of __remote_log_metadata: segments in tiered storage
    #[arg(long)]
    pub remote_log_metadata_decoder: bool,
    /// Decode records of __share_group_state
    #[arg(long)]
    pub share_group_state_decoder: bool,
}
