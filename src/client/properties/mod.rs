//! The settings of Java's `client.properties` and of librdkafka's `kcat.conf`.
//!
//! Both share many names. Keys that bear on security or on the records that are shown are obeyed or refused. Others are
//! ignored, since such files are written for other programs.
//!
//! | module | content |
//! |---|---|
//! | `file`, `spring` | the keys of a file, in each syntax |
//! | `spring_profiles` | the parts of Spring's files that are active |
//! | `references` | `${env:NAME}` and the other config providers |
//! | `jaas` | the options of a login module |
//! | `keys` | looks a setting up in the command line, the login module and the file |
//! | `known` | the keys that `-X` accepts |
//! | `tls`, `sasl`, `oauth`, `kerberos`, `registry` | the settings of each subject |
//!
//! Such a file may come from somebody else. So it never starts a program: only the user's own options can do that.

mod file;
mod jaas;
mod kerberos;
mod keys;
mod known;
mod oauth;
mod references;
mod registry;
mod sasl;
mod spring;
mod spring_profiles;
mod tls;

use std::path::Path;
use std::time::Duration;

use super::options::ClientOptions;
use super::security::Security;
use super::settings::{Settings, SettingsError};
pub(crate) use file::{is_binary, is_client_file};
use keys::{Keys, value};

impl Settings {
    /// Parses the text of a `client.properties` with Java's names, or of a `kcat.conf` with librdkafka's.
    /// Relative paths in it start from `directory`. Certificates are read now, a file with a token each time
    /// that it is needed.
    ///
    /// # Errors
    /// If a value or a file can't be used, or if there is no `bootstrap.servers`.
    #[cfg(feature = "internals")]
    pub fn from_properties(text: impl AsRef<[u8]>, directory: &Path) -> Result<Self, SettingsError> {
        Self::assemble(None, text.as_ref(), &directory.join("application"), &ClientOptions::default())
    }

    /// Combines an `address`, which overrides `bootstrap.servers`, with the `text` of a client's file and the options.
    pub(crate) fn assemble(
        address: Option<&str>,
        text: &[u8],
        path: &Path,
        options: &ClientOptions,
    ) -> Result<Self, SettingsError> {
        if options.route.proxy.is_some() && options.route.ssh.is_some() {
            return Err(value("-o proxy", "it can't be combined with -o ssh; an empty value unsets either"));
        }
        let keys = Keys::new(text, path, options)?;
        let brokers = keys.first_of(&[], &file::BOOTSTRAP).unwrap_or_default();
        let mut settings = address.map_or_else(|| Self::with_bootstrap(brokers), Self::from_address)?;
        if let Some(id) = keys.get("client.id") {
            id.clone_into(&mut settings.client_id);
        }
        settings.rack = keys.get("client.rack").map(str::to_owned);
        if let Some(found) = keys.find(&["socket.timeout.ms", "request.timeout.ms"]) {
            let ms =
                found.value.parse().map_err(|_| value(found.key, "expected a number of milliseconds"))?;
            settings.timeout = Duration::from_millis(ms);
        }
        settings.max_idle = max_idle(&keys)?.unwrap_or(settings.max_idle);
        settings.max_request_bytes = max_request_bytes(&keys)?;
        settings.is_idempotent = keys.flag("enable.idempotence")?.unwrap_or(true);
        settings.reads_committed = reads_committed(&keys)?;
        settings.security = security(&keys)?;
        settings.route = options.route.clone();
        // The keys of a registry are read when the source is opened.
        for key in
            keys.unused().filter(|key| !known::REGISTRY_PREFIXES.iter().any(|prefix| key.starts_with(prefix)))
        {
            tracing::warn!("-X {key} has no effect, since topicfs doesn't need it with the other settings");
        }
        Ok(settings)
    }
}

impl ClientOptions {
    /// Adds a `KEY=VALUE`.
    ///
    /// # Errors
    /// If the text has another form or an unknown key, or contains a secret. The message doesn't quote the value.
    pub(crate) fn add_property(&mut self, text: &str) -> Result<(), String> {
        let is_key =
            |key: &str| key.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
        let pair = text.split_once('=').map(|(key, value)| (key.trim(), value.trim()));
        let (key, value) = pair
            .filter(|(key, _)| !key.is_empty() && is_key(key))
            .ok_or("expected KEY=VALUE, such as client.id=me")?;
        references::check_no_secret(key, value)?;
        if !known::is_known(key) {
            return Err(format!("{key} is no client property that topicfs knows"));
        }
        self.properties.push((key.to_owned(), value.to_owned()));
        Ok(())
    }
}

fn max_idle(keys: &Keys<'_>) -> Result<Option<Duration>, SettingsError> {
    const KEY: &str = "connections.max.idle.ms";
    let Some(text) = keys.get(KEY) else { return Ok(None) };
    let ms: i64 = text.parse().map_err(|_| value(KEY, "expected a number of milliseconds"))?;
    // No limit is -1 for Java, and 0 for librdkafka.
    Ok(Some(if ms > 0 { Duration::from_millis(ms.unsigned_abs()) } else { Duration::MAX }))
}

fn max_request_bytes(keys: &Keys<'_>) -> Result<Option<usize>, SettingsError> {
    // The second name is librdkafka's.
    let Some(found) = keys.find(&["max.request.size", "message.max.bytes"]) else { return Ok(None) };
    found.value.parse().map(Some).map_err(|_| value(found.key, "expected a number of bytes"))
}

fn reads_committed(keys: &Keys<'_>) -> Result<Option<bool>, SettingsError> {
    const KEY: &str = "isolation.level";
    // Spring also writes `read-committed`.
    match keys.get(KEY).map(|level| level.to_ascii_lowercase().replace('-', "_")).as_deref() {
        None => Ok(None),
        Some("read_uncommitted") => Ok(Some(false)),
        Some("read_committed") => Ok(Some(true)),
        Some(_) => Err(value(KEY, "expected read_committed or read_uncommitted")),
    }
}

fn security(keys: &Keys<'_>) -> Result<Security, SettingsError> {
    const KEY: &str = "security.protocol";
    let has_token_command = keys.options.token_command.is_some();
    let protocol = keys.get(KEY).unwrap_or(if has_token_command { "SASL_SSL" } else { "PLAINTEXT" });
    let (has_tls, has_sasl) = match protocol.to_ascii_uppercase().as_str() {
        "PLAINTEXT" => (false, false),
        "SSL" => (true, false),
        "SASL_PLAINTEXT" => (false, true),
        "SASL_SSL" => (true, true),
        _ => return Err(value(KEY, "expected PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL")),
    };
    if has_token_command && !has_sasl {
        return Err(value(KEY, "token_command needs SASL_SSL or SASL_PLAINTEXT"));
    }
    let tls = has_tls.then(|| tls::config(keys)).transpose()?;
    Ok(Security { tls, sasl: has_sasl.then(|| sasl::login(keys)).transpose()? })
}

#[cfg(test)]
mod tests;
