//! How connections are protected: TLS, and who the client is (SASL).

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::ClientConfig;

use super::token::Token;

/// A text that is never shown: `Debug` writes `***`.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Secret(String);

impl Secret {
    pub(super) fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }

    pub(super) fn reveal(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}

/// A file with keys, certificates or a token. People also paste the secret itself into the setting for its path. So
/// messages show the path only if it is surely one, and otherwise the name of the setting.
#[derive(Clone)]
pub(super) struct SecretFile {
    pub(super) path: PathBuf,
    setting: &'static str,
}

impl SecretFile {
    /// `value` is the value of `setting`. A relative path starts from `directory`.
    pub(super) fn new(setting: &'static str, value: &str, directory: &Path) -> Self {
        Self { path: directory.join(value.strip_prefix("file://").unwrap_or(value)), setting }
    }

    fn is_surely_a_path(&self) -> bool {
        const EXTENSIONS: [&str; 11] =
            ["cer", "crt", "der", "jks", "jwt", "key", "p12", "pem", "pfx", "token", "txt"];
        let has_extension = EXTENSIONS.iter().any(|known| self.path.extension() == Some(known.as_ref()));
        // After a backslash at the end of a line, the value includes the next line, such as `password=...`.
        let has_next_line = self.path.to_string_lossy().contains(['=', '\n']);
        has_extension && !has_next_line || self.path.exists()
    }
}

impl fmt::Display for SecretFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_surely_a_path() {
            return self.path.display().fmt(f);
        }
        write!(f, "the file in {} (the value is not shown, since it may be a secret)", self.setting)
    }
}

impl fmt::Debug for SecretFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// How connections are protected. The default is neither TLS nor authentication (`PLAINTEXT`).
#[derive(Clone, Default)]
pub struct Security {
    pub(super) tls: Option<Arc<ClientConfig>>,
    pub(super) sasl: Option<Sasl>,
}

impl fmt::Debug for Security {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Security").field("tls", &self.tls.is_some()).field("sasl", &self.sasl).finish()
    }
}

/// The credentials for one of Kafka's mechanisms.
#[derive(Debug, Clone)]
pub(super) enum Sasl {
    Password {
        mechanism: PasswordMechanism,
        username: String,
        password: Secret,
    },
    /// `OAUTHBEARER`.
    Token {
        token: Token,
        /// Names and values that the broker gets with the token (KIP-342), such as `logicalCluster`.
        extensions: Vec<(String, String)>,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PasswordMechanism {
    Plain,
    ScramSha256,
    ScramSha512,
}

impl Sasl {
    /// The name in `SaslHandshake`.
    pub(super) const fn mechanism(&self) -> &'static str {
        match self {
            Self::Password { mechanism: PasswordMechanism::Plain, .. } => "PLAIN",
            Self::Password { mechanism: PasswordMechanism::ScramSha256, .. } => "SCRAM-SHA-256",
            Self::Password { mechanism: PasswordMechanism::ScramSha512, .. } => "SCRAM-SHA-512",
            Self::Token { .. } => "OAUTHBEARER",
        }
    }
}
