//! Looks settings up. `-X` comes first, then the options of the login module, then the client's file.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::file::{self, Values};
use super::spring_profiles::ACTIVE;
use super::{jaas, known, references};
use crate::client::options::ClientOptions;
use crate::client::settings::SettingsError;
use crate::net::secret::SecretFile;

pub(super) struct Keys<'a> {
    /// From `-X`.
    given: Layer,
    file: Layer,
    /// The options of the login module. They are read only if the client logs in.
    jaas: Values,
    pub(super) options: &'a ClientOptions,
    /// The keys that were looked up.
    asked: RefCell<BTreeSet<&'static str>>,
}

struct Layer {
    values: Values,
    /// Relative paths start from here.
    directory: PathBuf,
}

/// A key that has a value.
pub(super) struct Found<'a> {
    pub(super) key: &'static str,
    pub(super) value: &'a str,
    directory: &'a Path,
}

pub(super) fn value(key: &'static str, reason: impl Into<String>) -> SettingsError {
    SettingsError::Value { key, reason: reason.into() }
}

impl<'a> Keys<'a> {
    /// `text` is the content of the client's file at `path`.
    pub(super) fn new(text: &[u8], path: &Path, options: &'a ClientOptions) -> Result<Self, SettingsError> {
        let directory = path.parent().unwrap_or(Path::new(""));
        let mut file = file::parse(text, path, options)?;
        // Only a file of Spring has this key. For any other, `-X` with it has no effect.
        let asked = RefCell::new(file.remove(ACTIVE).map(|_| ACTIVE).into_iter().collect());
        let mut given: Values = options.properties.iter().cloned().collect();
        let here = std::env::current_dir().unwrap_or_default();
        // A reference that is overridden needn't resolve.
        file.retain(|key, _| !given.contains_key(key));
        references::resolve(&mut file, directory, &mut given, &here)?;
        let (given, file) =
            (Layer { values: given, directory: here }, Layer { values: file, directory: directory.into() });
        let mut keys = Self { given, file, jaas: Values::new(), options, asked };
        let protocol = keys.get("security.protocol").unwrap_or_default().to_ascii_uppercase();
        if protocol.starts_with("SASL") || options.token_command.is_some() {
            keys.jaas = keys.read_jaas()?;
        }
        Ok(keys)
    }

    /// Finds the first of these JAAS options that is set, or else the first of these keys. Empty keys are not set.
    pub(super) fn find_with(&self, options: &[&'static str], keys: &[&'static str]) -> Option<Found<'_>> {
        debug_assert!(keys.iter().all(|key| known::is_known(key)), "-X would refuse one of {keys:?}");
        self.asked.borrow_mut().extend(keys);
        let directory = &self.file.directory;
        let option =
            || options.iter().find_map(|key| Some(Found { key, value: self.jaas.get(*key)?, directory }));
        self.given.find(keys).or_else(option).or_else(|| self.file.find(keys))
    }

    pub(super) fn find(&self, keys: &[&'static str]) -> Option<Found<'_>> {
        self.find_with(&[], keys)
    }

    pub(super) fn first_of(&self, options: &[&'static str], keys: &[&'static str]) -> Option<&str> {
        self.find_with(options, keys).map(|found| found.value)
    }

    pub(super) fn get(&self, key: &'static str) -> Option<&str> {
        self.first_of(&[], &[key])
    }

    pub(super) fn option(&self, option: &'static str) -> Option<&str> {
        self.first_of(&[option], &[])
    }

    /// Whether the key is there, but has no value.
    pub(super) fn is_empty(&self, key: &'static str) -> bool {
        self.get(key).is_none() && (self.given.values.contains_key(key) || self.file.values.contains_key(key))
    }

    pub(super) fn flag(&self, key: &'static str) -> Result<Option<bool>, SettingsError> {
        // The short forms are librdkafka's.
        let parse = |text: &str| match text.to_ascii_lowercase().as_str() {
            "true" | "t" | "1" => Ok(true),
            "false" | "f" | "0" => Ok(false),
            _ => Err(value(key, "expected true or false")),
        };
        self.get(key).map(parse).transpose()
    }

    pub(super) const fn jaas(&self) -> &Values {
        &self.jaas
    }

    /// The keys of `-X` that nothing has looked up.
    pub(super) fn unused(&self) -> impl Iterator<Item = &String> {
        let is_used = |key: &str| self.asked.borrow().contains(key) || key.starts_with(references::PROVIDERS);
        self.given.values.keys().filter(move |key| !is_used(key))
    }

    /// Reads `sasl.jaas.config`, or else the file that Kafka's tools would take.
    fn read_jaas(&self) -> Result<Values, SettingsError> {
        const ENTRY: &str = "sasl.jaas.config";
        const FILE: &str = "java.security.auth.login.config";
        let file = match self.find(&[ENTRY, FILE]) {
            Some(Found { key: ENTRY, value: text, .. }) => {
                return jaas::of_entry(text).map_err(|reason| value(ENTRY, reason));
            }
            Some(found) => found.file(),
            None if self.has_login_without_jaas() => return Ok(Values::new()),
            None => {
                let words = std::env::var("KAFKA_OPTS").unwrap_or_default();
                let prefix = format!("-D{FILE}=");
                let Some(path) = words.split_whitespace().rev().find_map(|word| word.strip_prefix(&prefix))
                else {
                    return Ok(Values::new());
                };
                SecretFile::new("KAFKA_OPTS", path.trim_matches(['=', '"', '\'']), &self.given.directory)
            }
        };
        let text = file.read_text().map_err(|reason| value(FILE, reason))?;
        jaas::of_file(&text).map_err(|reason| value(FILE, format!("{file}: {reason}")))
    }

    /// Whether `KAFKA_OPTS` must be ignored, since it may be meant for another cluster.
    fn has_login_without_jaas(&self) -> bool {
        let keys = [
            "sasl.username",
            "sasl.oauthbearer.token.endpoint.url",
            "sasl.oauthbearer.config",
            "sasl.kerberos.keytab",
            "sasl.kerberos.principal",
        ];
        self.options.token_command.is_some()
            || self.given.find(&keys).or_else(|| self.file.find(&keys)).is_some()
    }
}

impl Layer {
    fn find(&self, keys: &[&'static str]) -> Option<Found<'_>> {
        keys.iter().find_map(|key| {
            let value = Some(self.values.get(*key)?.trim()).filter(|value| !value.is_empty())?;
            Some(Found { key, value, directory: &self.directory })
        })
    }
}

impl Found<'_> {
    /// The file that the value names.
    pub(super) fn file(&self) -> SecretFile {
        self.file_at(self.value)
    }

    /// The file that a part of the value names.
    pub(super) fn file_at(&self, path: &str) -> SecretFile {
        SecretFile::new(self.key, path, self.directory)
    }
}
