//! The arguments that several commands have.

use std::borrow::Cow;
use std::path::PathBuf;

use anyhow::{Context, anyhow};
use clap::Args;

use super::tunnel::warn_if_local;
use crate::config::{Config, WrittenBy};

pub(super) const CONFIGURATION: &str = "Configuration";

// The options that choose how data is shown. `mount` and the commands that work without a mount share them.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct OptionArgs {
    /// Options as NAME or NAME=VALUE, separated by commas. See the list below; `topicfs help options` has all
    #[arg(short = 'o', value_name = "OPT,..", help_heading = CONFIGURATION)]
    pub options: Vec<String>,
    /// A YAML file with the same options; -o overrides it
    #[arg(long, value_name = "FILE", help_heading = CONFIGURATION)]
    pub config: Option<PathBuf>,
    /// A client configuration with the TLS and authentication settings for kafka://HOST:PORT, as Kafka's own tools take it
    #[arg(long, value_name = "FILE", help_heading = CONFIGURATION)]
    pub command_config: Option<PathBuf>,
    /// One property of the client configuration, as kcat takes it. Write a secret as '${env:NAME}'
    #[arg(short = 'X', value_name = "KEY=VALUE", help_heading = CONFIGURATION)]
    pub client_properties: Vec<String>,
}

impl OptionArgs {
    /// Loads the configuration from the file and the options.
    ///
    /// # Errors
    /// If the file can't be read, or for the first invalid option.
    pub(crate) fn load(&self, caller: WrittenBy) -> anyhow::Result<Config> {
        self.with_client_flags(Config::load(self.config.as_deref(), &self.options, caller)?)
    }

    /// Loads the configuration for a SOURCE that may be a name. Returns the SOURCE that it stands for.
    pub(crate) fn load_for(&self, source: &str) -> anyhow::Result<(String, Config)> {
        self.load_for_destination(source).inspect(|(source, config)| warn_if_local(source, config))
    }

    /// Like [`Self::load_for`], for the second place of a command. A tunnel is usually meant for the first one.
    pub(crate) fn load_for_destination(&self, source: &str) -> anyhow::Result<(String, Config)> {
        let (source, config) =
            Config::load_for(source, self.config.as_deref(), &self.options, WrittenBy::Person)?;
        Ok((source, self.with_client_flags(config)?))
    }

    /// Like [`Self::load_for`], for one of several sources. `common` is the result of [`Self::load`]. Only a name has
    /// a configuration of its own, so thousands of paths cost no more than one.
    pub(crate) fn resolve<'a>(
        &self,
        source: &str,
        common: &'a Config,
    ) -> anyhow::Result<(String, Cow<'a, Config>)> {
        if !source.starts_with('@') {
            warn_if_local(source, common);
            return Ok((source.to_owned(), Cow::Borrowed(common)));
        }
        self.load_for(source).map(|(source, own)| (source, Cow::Owned(own)))
    }

    fn with_client_flags(&self, mut config: Config) -> anyhow::Result<Config> {
        let client = &mut config.options.client;
        if let Some(file) = &self.command_config {
            client.file = Some(std::path::absolute(file).context("--command-config")?);
        }
        for pair in &self.client_properties {
            client.add_property(pair).map_err(|message| anyhow!("-X: {message}"))?;
        }
        Ok(config)
    }
}

/// The output format of a report.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum ReportFormat {
    /// Text for people
    Text,
    /// JSON for scripts
    Json,
}
