//! Kafka's config providers (KIP-297): `${env:NAME}`, `${file:PATH:KEY}` and `${directory:PATH:FILE}`.
//!
//! As in Java, a file has to name its providers in `config.providers`, so that a password may contain `${`. The
//! values of `-X` have all three.

use std::path::Path;

use super::file::{CANNOT_OBEY, Values};
use super::jaas;
use crate::client::settings::SettingsError;
use crate::format::properties::Properties;
use crate::net::secret::SecretFile;

pub(super) const PROVIDERS: &str = "config.providers";

/// The longest value after its references were replaced.
const MAX_VALUE_BYTES: usize = 1024 * 1024;

/// The usual name of each provider, and the end of the name of its class.
const CLASSES: [(&str, &str); 3] = [
    ("env", "EnvVarConfigProvider"),
    ("file", "FileConfigProvider"),
    ("directory", "DirectoryConfigProvider"),
];

/// Replaces the references in the values of the file and of `-X`. Each has its directory for relative paths.
pub(super) fn resolve(
    file: &mut Values,
    beside: &Path,
    given: &mut Values,
    here: &Path,
) -> Result<(), SettingsError> {
    // `allowed.paths` and `allowlist.pattern` limit what a provider may read.
    let is_limit = |(key, value): &(&String, &String)| {
        key.starts_with(PROVIDERS) && key.contains(".param.allow") && !["", ".*"].contains(&value.trim())
    };
    if let Some((key, _)) = file.iter().chain(&*given).find(is_limit) {
        return Err(SettingsError::Key { key: key.clone(), reason: CANNOT_OBEY.to_owned() });
    }
    let setting = |key: &str| given.get(key).or(file.get(key)).cloned().unwrap_or_default();
    let class = |name: &str| (name.to_owned(), setting(&format!("{PROVIDERS}.{name}.class")));
    let declared: Values = setting(PROVIDERS).split(',').map(str::trim).map(class).collect();
    let mut all: Values =
        CLASSES.iter().map(|(name, class)| ((*name).to_owned(), (*class).to_owned())).collect();
    all.extend(declared.clone());
    for (values, classes, directory) in [(file, declared, beside), (given, all, here)] {
        for (key, value) in values {
            let provide = |reference: &str| {
                let found =
                    reference.split_once(':').and_then(|(name, rest)| Some((name, classes.get(name)?, rest)));
                found.map(|(name, class, rest)| provide(name, class.trim(), rest, directory)).transpose()
            };
            *value = substitute(value, provide)
                .map_err(|reason| SettingsError::Key { key: key.clone(), reason })?;
        }
    }
    Ok(())
}

/// Replaces each `${...}` for whose content `replace` returns a text.
pub(super) fn substitute(
    mut rest: &str,
    mut replace: impl FnMut(&str) -> Result<Option<String>, String>,
) -> Result<String, String> {
    let mut result = String::new();
    while let Some((before, (reference, after))) =
        rest.split_once("${").and_then(|(before, open)| Some((before, open.split_once('}')?)))
    {
        result += before;
        result += &replace(reference)?.unwrap_or_else(|| format!("${{{reference}}}"));
        if result.len() > MAX_VALUE_BYTES {
            return Err("the value is larger than 1 MiB".to_owned());
        }
        rest = after;
    }
    Ok(result + rest)
}

/// `reference` is the text after the provider's name.
fn provide(name: &str, class: &str, reference: &str, directory: &Path) -> Result<String, String> {
    let kind = CLASSES.iter().find(|(_, own)| class.rsplit('.').next() == Some(own)).map(|(kind, _)| *kind);
    let file = |path: &str| SecretFile::new("its reference", path, directory);
    match (kind, reference.split_once(':')) {
        (Some("env"), _) => {
            let variable = reference.trim_start_matches(':');
            std::env::var(variable).map_err(|_| format!("the variable {variable} is not set"))
        }
        (Some("file"), Some((path, key))) => {
            let file = file(path);
            // Unlike other properties files, Kafka reads these as UTF-8.
            let escape = |unit| {
                u8::try_from(unit)
                    .ok()
                    .filter(u8::is_ascii)
                    .map_or(format!("\\u{unit:04x}"), |byte| char::from(byte).into())
            };
            let text: String = file.read_text()?.encode_utf16().map(escape).collect();
            let properties =
                Properties::parse(text.as_bytes()).map_err(|error| format!("{file}: {error}"))?;
            properties.get(key).map(str::to_owned).ok_or_else(|| format!("{file} has no key {key}"))
        }
        (Some("directory"), Some((path, name))) => {
            let text = file(&format!("{path}/{name}")).read_text()?;
            Ok(text.trim_end_matches(['\r', '\n']).to_owned())
        }
        (Some(_), None) => Err(format!("expected ${{{name}:PATH:KEY}}")),
        _ => Err(format!(
            "{PROVIDERS}.{name}.class must be Kafka's EnvVarConfigProvider, FileConfigProvider or DirectoryConfigProvider"
        )),
    }
}

/// Refuses a value of `-X` that contains a secret, since every user of the machine can see a command line.
pub(in crate::client) fn check_no_secret(key: &str, value: &str) -> Result<(), String> {
    let has_literal = match key {
        _ if is_reference(value) => false,
        "sasl.jaas.config" => {
            let options = jaas::of_entry(value).map_err(|reason| format!("{key}: {reason}"))?;
            options.iter().any(|(name, value)| is_secret(name) && !is_reference(value))
        }
        _ => is_secret(key) || value.contains("PRIVATE KEY"),
    };
    let has_login_in_url =
        value.split_once("://").is_some_and(|(_, rest)| rest.contains('@')) && key.ends_with(".url");
    if !has_literal && !has_login_in_url {
        return Ok(());
    }
    Err(format!(
        "{key} has a secret, which other users would see in the process list. Put it into a variable, and write \
         -X '{key}=${{env:NAME}}'"
    ))
}

fn is_secret(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    ["password", "passphrase", "secret"].iter().any(|word| name.contains(word))
        || ["token", "keystore.key", "key.pem", "user.info"].iter().any(|end| name.ends_with(end))
}

/// Whether the value is one reference to a provider that `-X` always has, or empty.
fn is_reference(value: &str) -> bool {
    let inner =
        value.strip_prefix("${").and_then(|rest| rest.strip_suffix('}')).filter(|inner| !inner.contains('}'));
    let name = inner.and_then(|inner| inner.split_once(':')).map(|(name, _)| name);
    value.is_empty() || CLASSES.iter().any(|(own, _)| name == Some(own))
}
