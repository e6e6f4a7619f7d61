//! Parses `-o opt,opt=value`, including the options that fstab and mount(8) add.

use std::path::PathBuf;

use super::keys::{self, AnyKey, Key};
use super::value::Value;
use super::{ConfigError, suggestion};
use crate::opened::options::topic_options::{TopicChoices, TopicPattern};
use crate::view::formats::format::{Formats, NameError};
use crate::view::formats::template::Template;

/// The source of the `-o` options.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WrittenBy {
    /// A user on the command line. `rw` is a mistake there.
    Person,
    /// mount(8). It passes `rw` whenever fstab doesn't say `ro`.
    MountHelper,
    /// mount(8) with `-s`. Unknown options are ignored.
    SloppyMountHelper,
}

/// The general options of mount(8). They concern mount(8) itself, systemd or the kernel, and have no effect
/// here: a mount is always `nosuid,nodev,noexec,noatime`, and it contains no symbolic links.
const IGNORED: &[&str] = &[
    "ro",
    "defaults",
    "auto",
    "noauto",
    "user",
    "nouser",
    "users",
    "group",
    "owner",
    "nofail",
    "_netdev",
    "exec",
    "noexec",
    "suid",
    "nosuid",
    "dev",
    "nodev",
    "symfollow",
    "nosymfollow",
    "async",
    "sync",
    "dirsync",
    "atime",
    "noatime",
    "diratime",
    "nodiratime",
    "relatime",
    "norelatime",
    "strictatime",
    "nostrictatime",
    "lazytime",
    "nolazytime",
    "iversion",
    "noiversion",
    "mand",
    "nomand",
    "silent",
    "loud",
];

/// Parts of the names of settings whose values may be secrets.
const SECRET_WORDS: [&str; 7] = ["auth", "key", "pass", "sasl", "secret", "ssl", "token"];

/// The parsed `-o` options.
#[derive(Default)]
pub(super) struct ParsedOptions {
    pub(super) config_file: Option<PathBuf>,
    pub(super) log_file: Option<PathBuf>,
    /// The names and templates of `-o formats=`.
    pub(super) formats: Vec<(String, Template)>,
    pub(super) settings: Vec<(AnyKey, OptionValue)>,
    /// The options of the form `TOPIC:NAME=VALUE`.
    pub(super) rules: Vec<(TopicPattern, &'static Key<TopicChoices>, OptionValue)>,
}

/// The value of an `-o` option; `None` if there was no `=`.
pub(super) struct OptionValue(Option<String>);

impl OptionValue {
    pub(super) fn value(&self) -> Value {
        self.0.clone().map_or(Value::Bare, Value::Argument)
    }

    /// The option as the user wrote it, unless its value may be a secret.
    pub(super) fn shown(&self, key: AnyKey) -> String {
        let value = self
            .0
            .as_ref()
            .filter(|_| !key.may_be_secret())
            .map(|value| format!("={value}"))
            .unwrap_or_default();
        format!("{}{value}", key.name()).escape_debug().to_string()
    }
}

/// Parses all `-o` arguments. A comma inside a value is written as `\,`.
pub(super) fn parse(options: &[String], caller: WrittenBy) -> Result<ParsedOptions, ConfigError> {
    let mut words = ParsedOptions::default();
    for word in options.iter().flat_map(|option| split_at_commas(option)) {
        add(&mut words, &word, caller)?;
    }
    Ok(words)
}

fn add(words: &mut ParsedOptions, word: &str, caller: WrittenBy) -> Result<(), ConfigError> {
    let (name, value) = match word.split_once('=') {
        Some((name, value)) => (name, Some(value.to_owned())),
        None => (word, None),
    };
    let error =
        |message: String| ConfigError::CommandLine { option: word.escape_debug().to_string(), message };
    if let Some((topics, name)) = name.split_once(':')
        && let Some(key) = AnyKey::find(name)
    {
        let option = format!("{topics}:{name}").escape_debug().to_string();
        return add_for_topics(words, topics, key, value)
            .map_err(|message| ConfigError::CommandLine { option, message });
    }
    if is_ignored(name, value.is_some(), caller) {
        return Ok(());
    }
    match (name, value) {
        ("config", Some(path)) => words.config_file = Some(PathBuf::from(path)),
        ("log_file", Some(path)) => words.log_file = Some(PathBuf::from(path)),
        ("config" | "log_file", None) => return Err(error(format!("expected `{name}=FILE`"))),
        ("formats", value) => {
            let value = value.as_deref().and_then(|value| value.split_once(':'));
            let (name, text) = value.ok_or_else(|| error("expected `formats=NAME:FORMAT`".to_owned()))?;
            let template = Template::parse(text).map_err(|cause| error(cause.to_string()))?;
            Formats::default().check_name(name).map_err(|cause| error(cause.to_string()))?;
            words.formats.push((name.to_owned(), template));
        }
        ("topics", _) => {
            return Err(error(
                "this is a section of the configuration file; pass that file with `config=FILE`".to_owned(),
            ));
        }
        ("rw", None) => {
            return Err(error(
                "a mount is read-only; to append records, use `--rw` or the option `append`".to_owned(),
            ));
        }
        (name, value) => match AnyKey::find(name) {
            Some(key) => words.settings.push((key, OptionValue(value))),
            None if caller == WrittenBy::SloppyMountHelper => {}
            None => {
                // People also try the settings of a client here.
                let is_secret = SECRET_WORDS.iter().any(|word| name.to_ascii_lowercase().contains(word))
                    || word.contains('@');
                let option = if is_secret { name } else { word }.escape_debug().to_string();
                let message = format!("unknown option{}", suggest_option(name));
                return Err(ConfigError::CommandLine { option, message });
            }
        },
    }
    Ok(())
}

fn add_for_topics(
    words: &mut ParsedOptions,
    topics: &str,
    key: AnyKey,
    value: Option<String>,
) -> Result<(), String> {
    let pattern = TopicPattern::parse(topics)?;
    match key {
        AnyKey::Topic(key) => words.rules.push((pattern, key, OptionValue(value))),
        AnyKey::Mount(_) if key.name() == "omit_config" => {
            words.settings.push((key, OptionValue(value.map(|name| format!("{topics}:{name}")))));
        }
        AnyKey::Mount(_) => return Err("this option can't be set for single topics".to_owned()),
    }
    Ok(())
}

/// Merges the formats of the file with those of `-o`. If both have a name, `-o` wins.
pub(super) fn with_formats(
    of_file: &Formats,
    of_words: Vec<(String, Template)>,
) -> Result<Formats, ConfigError> {
    let mut all: Vec<(String, Template)> =
        of_file.templates().map(|(name, template)| (name.to_owned(), template.clone())).collect();
    for (name, template) in of_words {
        match all.iter_mut().find(|(known, _)| *known == name) {
            Some(known) => known.1 = template,
            None => all.push((name, template)),
        }
    }
    let mut formats = Formats::default();
    for (name, template) in all {
        let error = |cause: NameError| ConfigError::CommandLine {
            option: format!("formats={name}"),
            message: cause.to_string(),
        };
        formats.add(&name, template).map_err(error)?;
    }
    Ok(formats)
}

fn is_ignored(name: &str, has_value: bool, caller: WrittenBy) -> bool {
    let from_mount = caller != WrittenBy::Person && name == "rw";
    let plain = !has_value && (IGNORED.contains(&name) || name.is_empty() || from_mount);
    plain || name == "comment" || name.starts_with("x-") || name.starts_with("X-")
}

fn suggest_option(name: &str) -> String {
    let names = keys::names().chain(["config", "formats", "log_file"]).chain(IGNORED.iter().copied());
    match suggestion(name, names) {
        near if near.is_empty() => "; `topicfs mount --help` lists them".to_owned(),
        near => near,
    }
}

/// Splits at commas. `\,` is a literal comma and `\\` a backslash.
pub(crate) fn split_at_commas(option: &str) -> Vec<String> {
    let mut parts = vec![String::new()];
    let mut chars = option.chars();
    while let Some(char) = chars.next() {
        let part = match (char, parts.last_mut()) {
            (',', _) | (_, None) => {
                parts.push(String::new());
                continue;
            }
            (_, Some(part)) => part,
        };
        match char {
            '\\' => match chars.next() {
                Some(escaped @ (',' | '\\')) => part.push(escaped),
                other => part.extend(['\\'].into_iter().chain(other)),
            },
            other => part.push(other),
        }
    }
    parts
}
