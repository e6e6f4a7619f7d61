//! Sources with names: `@prod`, and `@` for the default. The user's own file defines them:
//!
//! ```yaml
//! default: prod
//! sources:
//!   prod:
//!     source: kafka://broker:9093
//!     client_config: prod.properties    # and any other option
//! ```

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use super::client::{anchored, home};
use super::{Config, ConfigError, suggestion, text, yaml};
use crate::live::CLUSTER_SCHEME;
use crate::storage::files::archive_paths::is_bucket;

const DEFAULT_VARIABLE: &str = "TOPICFS_SOURCE";

/// The user's file. It is empty if it doesn't exist.
struct Definitions {
    path: PathBuf,
    text: String,
    default: Option<String>,
    /// The SOURCE of each name.
    sources: BTreeMap<String, String>,
}

/// Returns the SOURCE that `source` stands for, and sets its options in `config`. A SOURCE without `@` stays as it is,
/// and so does the name of a file. A part after a slash is kept, as in `@prod/broker-2`.
pub(super) fn resolve(source: &str, config: &mut Config) -> Result<String, ConfigError> {
    let Some((name, rest)) = split(source) else { return Ok(source.to_owned()) };
    // A value that isn't UTF-8 must fail as a path. Ignoring it would lead `clean @` to another source.
    let variable = std::env::var_os(DEFAULT_VARIABLE).map(|value| value.to_string_lossy().into_owned());
    let variable = variable.filter(|text| name.is_empty() && !["", "@"].contains(&text.as_str()));
    if let Some(default) = variable {
        return match split(&default) {
            Some((name, own_rest)) => Ok(Definitions::read()?.apply(name, config)? + own_rest + rest),
            None => Ok(default + rest),
        };
    }
    Ok(Definitions::read()?.apply(name, config)? + rest)
}

/// Whether `@` stands for a source.
pub(crate) fn has_default_source() -> bool {
    resolve("@", &mut Config::default()).is_ok()
}

/// Returns the names in the user's file, each with its `@`.
pub(crate) fn source_names() -> Result<Vec<String>, ConfigError> {
    Ok(Definitions::read()?.sources.keys().map(|name| format!("@{name}")).collect())
}

/// Splits `@NAME/REST` before the slash. `None` if the text is a path, or a list of paths that begins with one.
fn split(source: &str) -> Option<(&str, &str)> {
    let named = source.strip_prefix('@')?;
    let (name, rest) = named.split_at(named.find('/').unwrap_or(named.len()));
    let first = source.split(['/', ',']).next().unwrap_or(source);
    [source, first].iter().all(|path| Path::new(path).symlink_metadata().is_err()).then_some((name, rest))
}

impl Definitions {
    fn read() -> Result<Self, ConfigError> {
        let path = user_directory().join("topicfs/config.yaml");
        let text = match text::read(&path) {
            Ok(text) => text,
            Err(cause) if cause.kind() == io::ErrorKind::NotFound => String::new(),
            Err(cause) => return Err(ConfigError::Unreadable { path, cause }),
        };
        let (default, sources) = yaml::read_sources(&path, &text)?;
        Ok(Self { path, text, default, sources })
    }

    /// An empty name is the default.
    fn apply(&self, name: &str, config: &mut Config) -> Result<String, ConfigError> {
        let path = self.path.display();
        let name = match (name, &self.default) {
            ("", Some(default)) => default.trim_start_matches('@'),
            ("", None) => {
                let message = format!("there is no default: set {DEFAULT_VARIABLE}, or `default:` in {path}");
                return kcat_file().ok_or(ConfigError::Name { name: String::new(), message });
            }
            _ => name,
        };
        let Some(source) = self.sources.get(name) else {
            let near = suggestion(name, self.sources.keys().map(String::as_str));
            let message =
                format!("there is no such file, and no source of this name under `sources:` in {path}{near}");
            return Err(ConfigError::Name { name: name.escape_debug().to_string(), message });
        };
        yaml::read_source(config, &self.path, &self.text, name)?;
        let directory = self.path.parent().unwrap_or(&self.path);
        super::schemas::anchor_files(config, directory);
        if source.starts_with(CLUSTER_SCHEME) {
            return Ok(source.clone());
        }
        let whole = |path: &str| match is_bucket(path) {
            true => path.to_owned(),
            false => anchored(Path::new(path), directory).display().to_string(),
        };
        Ok(source.split(',').map(str::trim).map(whole).collect::<Vec<_>>().join(","))
    }
}

fn home_config() -> PathBuf {
    home().unwrap_or_else(|| "/".into()).join(".config")
}

fn user_directory() -> PathBuf {
    let chosen = std::env::var_os("XDG_CONFIG_HOME").map(PathBuf::from).filter(|path| path.is_absolute());
    chosen.unwrap_or_else(home_config)
}

/// Returns the file that kcat would read. It had the name kafkacat before.
fn kcat_file() -> Option<String> {
    let named = ["KCAT_CONFIG", "KAFKACAT_CONFIG"].iter().filter_map(|name| std::env::var(name).ok());
    let usual = ["kcat.conf", "kafkacat.conf"]
        .iter()
        .map(|name| home_config().join(name))
        .filter(|path| path.exists());
    named.chain(usual.map(|path| path.display().to_string())).find(|path| !path.is_empty())
}
