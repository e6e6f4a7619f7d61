//! The arguments of `topicfs cache`.

use std::path::PathBuf;

use clap::Args;

use super::sections::with_options;

const EXAMPLES: &str = "\
Examples:
  topicfs cache
  topicfs cache --clear
  topicfs cache -o cache_dir=/srv/cache --json

A command or a mount leaves sizes and indexes in the cache. With -o cache=on, its records stay too, until they have not \
been used for cache_age.";

#[derive(Debug, Args)]
#[command(after_help = with_options(&["cache_dir", "cache_age", "unpack_limit", "cache_limit"], EXAMPLES))]
pub(crate) struct CacheArgs {
    /// Delete everything in the cache. Running mounts fetch again what they need
    #[arg(long, conflicts_with = "json")]
    pub(crate) clear: bool,
    /// Print JSON for scripts
    #[arg(long)]
    pub(crate) json: bool,
    /// Options, separated by commas, such as cache_dir=DIR
    #[arg(short = 'o', value_name = "OPT,..")]
    pub(crate) options: Vec<String>,
    /// A YAML file with the same options; -o overrides it
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
}
