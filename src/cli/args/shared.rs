//! The arguments that several commands have.

use std::path::PathBuf;

use clap::Args;

use crate::config::{Caller, Config};

/// The options that choose how data is shown. `mount` and the commands that work without a mount share them.
#[derive(Debug, Clone, Default, Args)]
pub struct OptionArgs {
    /// Options, separated by commas; `topicfs mount --help` lists them
    #[arg(short = 'o', value_name = "OPT,..")]
    pub options: Vec<String>,
    /// A YAML file with the same options; -o overrides it
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
}

impl OptionArgs {
    /// Loads the configuration from the file and the options.
    ///
    /// # Errors
    /// If the file can't be read, or for the first invalid option.
    pub fn load(&self, caller: Caller) -> anyhow::Result<Config> {
        Ok(Config::load(self.config.as_deref(), &self.options, caller)?)
    }
}

/// The output format of a report.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum ReportFormat {
    /// Text for people
    Text,
    /// JSON for scripts
    Json,
}
