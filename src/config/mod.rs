//! The user's configuration: defaults, then the options of a named source, then a YAML file, then `-o` options.
//!
//! `keys` defines all options in two tables: one for options that can differ between topics, one for the
//! rest. The YAML file and `-o` both set values through these tables. The effective configuration
//! (`.topicfs/config.yaml`) and the help text are generated from them.
//!
//! | module | content |
//! |---|---|
//! | `keys`, `help_groups` | the tables: name, kind of value and field of each option; their order in the help |
//! | `kind` | the kinds of values |
//! | `client` | the options that say how a cluster is reached |
//! | `archives` | the options for buckets and encrypted segments |
//! | `schemas` | the options that say where schemas are |
//! | `named` | `@prod` and `@`, from the user's own file |
//! | `directories` | the user's directories for the cache and for state |
//! | `text` | reads the text of a file, and recognizes files of other programs |
//! | `value` | values as users write them: `64MiB`, `10s`, lists |
//! | `words` | `-o opt,opt=value`, and the options that fstab and mount(8) add |
//! | `yaml` | the YAML file with its sections `topics:` and `formats:` |
//!
//! This module opens no file except the given configuration file, and for a named source the user's own. If a schema is given as
//! the path of a file, it also searches the folder of schemas for that name.

mod archives;
mod client;
pub(crate) mod directories;
mod help_groups;
mod keys;
mod kind;
mod named;
mod schemas;
mod text;
mod value;
mod words;
mod yaml;

use std::path::{Path, PathBuf};

use crate::opened::hints::near;
use crate::opened::options::topic_options::{TopicChoices, TopicRule};
use crate::opened::options::{Access, Options};

pub(crate) use keys::help;
pub(crate) use keys::help_of;
pub(crate) use keys::option_words;
pub(crate) use kind::local_timezone;
pub(crate) use named::{has_default_source, source_names};
pub(crate) use text::read as read_text;
pub(crate) use value::{parse_duration, parse_size};
pub use words::WrittenBy;
pub(crate) use words::split_at_commas;

/// All settings that the user can choose.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Config {
    /// How the source is shown.
    pub options: Options,
    /// Options that only concern mounting.
    pub mount: MountOptions,
}

/// Options that only concern mounting.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct MountOptions {
    /// Whether other users may access the mount.
    pub allow_other: bool,
    /// Whether to mount on a directory that isn't empty. The mount hides its content.
    pub nonempty: bool,
    /// Whether users can append records.
    pub append: bool,
    /// The log file of the mount (`-o log_file=`). fstab has no other way to set it.
    pub log_file: Option<PathBuf>,
}

/// The reason why a configuration can't be used. The message is one line.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The configuration file can't be read.
    #[error("{}: {cause}", path.display())]
    Unreadable {
        /// The path of the configuration file.
        path: PathBuf,
        /// The I/O error.
        cause: std::io::Error,
    },
    /// The file is a broker's configuration, which users confuse with this one. It can contain passwords, so
    /// the message quotes nothing from it.
    #[error("{}: this is a broker's configuration; give it as SOURCE", .0.display())]
    BrokerConfig(PathBuf),
    /// The file contains an unknown option or an invalid value.
    #[error("{}:{line}:{column}: {message}", path.display())]
    File {
        /// The path of the configuration file.
        path: PathBuf,
        /// Counted from 1.
        line: usize,
        /// Counted from 1.
        column: usize,
        /// Says what is wrong and what was expected.
        message: String,
    },
    /// A SOURCE that begins with `@` names nothing.
    #[error("@{name}: {message}")]
    Name {
        /// The text after the `@`.
        name: String,
        /// Says where it was looked for.
        message: String,
    },
    /// An `-o` option is unknown or has an invalid value.
    #[error("-o {option}: {message}")]
    CommandLine {
        /// The option as the user wrote it.
        option: String,
        /// Says what is wrong and what was expected.
        message: String,
    },
}

impl Config {
    /// Loads the configuration file and applies the `-o` options.
    ///
    /// `file` is the argument of `--config`. Without it, `-o config=FILE` names the file, which fstab needs.
    ///
    /// # Errors
    /// If the file can't be read, or for the first invalid option.
    pub fn load(file: Option<&Path>, options: &[String], caller: WrittenBy) -> Result<Self, ConfigError> {
        Self::default().with(file, options, caller)
    }

    /// Like [`Config::load`], for a SOURCE that may be a name. Returns the SOURCE that it stands for.
    pub(crate) fn load_for(
        source: &str,
        file: Option<&Path>,
        options: &[String],
        caller: WrittenBy,
    ) -> Result<(String, Self), ConfigError> {
        let mut config = Self::default();
        let source = named::resolve(source, &mut config)?;
        Ok((source, config.with(file, options, caller)?))
    }

    fn with(self, file: Option<&Path>, options: &[String], caller: WrittenBy) -> Result<Self, ConfigError> {
        let (mut config, words) = (self, words::parse(options, caller)?);
        if let Some(path) = file.or(words.config_file.as_deref()) {
            let text = text::read(path);
            let text = text.map_err(|cause| ConfigError::Unreadable { path: path.to_owned(), cause })?;
            yaml::read(&mut config, path, &text)?;
            // The folder of `-o schemas` decides which of the file's schemas are paths. Its errors are reported below.
            for (key, input) in words.settings.iter().filter(|(key, _)| key.name() == "schemas") {
                let _ = key.assign(&mut config, &input.value());
            }
            schemas::anchor_files(&mut config, path.parent().unwrap_or(path));
        }
        config.mount.log_file = words.log_file;
        if !words.formats.is_empty() {
            config.options.formats = words::with_formats(&config.options.formats, words.formats)?.into();
        }
        for (key, input) in words.settings {
            let message = key.assign(&mut config, &input.value());
            message.map_err(|message| ConfigError::CommandLine { option: input.shown(key), message })?;
        }
        for (pattern, key, input) in words.rules {
            let mut choices = TopicChoices::default();
            let option = input.shown(keys::AnyKey::Topic(key));
            let message = key.kind.assign(&mut choices, &input.value(), &config.options.formats);
            message.map_err(|message| ConfigError::CommandLine { option, message })?;
            config.options.topics.push(TopicRule { pattern, choices });
        }
        client::anchor_paths(&mut config, Path::new(""));
        schemas::anchor_files(&mut config, Path::new(""));
        let from_source = config.mount.allow_other;
        config.options.sharing.access = if from_source { Access::FromSource } else { Access::OwnerOnly };
        Ok(config)
    }

    /// Formats the whole configuration as YAML. [`Config::load`] parses it to the same configuration, except that
    /// `token_command` and the password of a proxy are hidden.
    pub fn to_yaml(&self) -> String {
        yaml::write(self)
    }
}

/// Returns `, did you mean ...?`, or an empty string if no candidate is similar to `word`.
fn suggestion<'a>(word: &str, candidates: impl Iterator<Item = &'a str>) -> String {
    near(word, candidates).map(|near| format!(", did you mean `{near}`?")).unwrap_or_default()
}

#[cfg(test)]
mod tests;
