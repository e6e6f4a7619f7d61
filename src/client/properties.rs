//! The settings of Java's `client.properties` and of librdkafka's `kcat.conf`.
//!
//! Both have the same syntax for simple values and share many names. Keys that say nothing about reaching the
//! cluster are ignored, since such files are written for other programs.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::security::{PasswordMechanism, Sasl, Secret, Security, Token};
use super::settings::{Settings, SettingsError};
use super::tls::{Check, Store, TlsFiles};
use crate::format::properties::Properties;

/// Keys that only librdkafka knows. A file with one of them is read by librdkafka's rules.
const OF_LIBRDKAFKA: [&str; 11] = [
    "enable.ssl.certificate.verification",
    "metadata.broker.list",
    "sasl.mechanisms",
    "sasl.oauthbearer.config",
    "sasl.oauthbearer.method",
    "sasl.password",
    "sasl.username",
    "ssl.ca.location",
    "ssl.ca.pem",
    "ssl.certificate.location",
    "ssl.key.location",
];

/// The lifetime of an unsecured token, as in Java and librdkafka.
const TOKEN_LIFETIME_S: u64 = 3600;

/// The keys and values of a file, with the directory for relative paths.
struct Keys<'a> {
    values: BTreeMap<String, String>,
    directory: &'a Path,
}

/// Reads a whole file.
pub(super) fn settings(text: &[u8], directory: &Path) -> Result<Settings, SettingsError> {
    let keys = Keys::parse(text, directory)?;
    let brokers = keys.get("bootstrap.servers").or_else(|| keys.get("metadata.broker.list"));
    let mut settings = Settings::with_bootstrap(brokers.unwrap_or_default())?;
    if let Some(id) = keys.get("client.id") {
        id.clone_into(&mut settings.client_id);
    }
    settings.rack = keys.get("client.rack").map(str::to_owned);
    for key in ["request.timeout.ms", "socket.timeout.ms"] {
        if let Some(text) = keys.get(key) {
            let ms = text.parse().map_err(|_| value(key, "it is not a number of milliseconds"))?;
            settings.timeout = Duration::from_millis(ms);
        }
    }
    settings.security = keys.security()?;
    Ok(settings)
}

fn value(key: &'static str, reason: impl Into<String>) -> SettingsError {
    SettingsError::Value { key, reason: reason.into() }
}

impl<'a> Keys<'a> {
    fn parse(text: &[u8], directory: &'a Path) -> Result<Self, SettingsError> {
        if text.starts_with(&[0xff, 0xfe]) || text.starts_with(&[0xfe, 0xff]) {
            return Err(SettingsError::Utf16);
        }
        let text = text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(text);
        // librdkafka's files have no escapes: a backslash in a password is a backslash.
        let plain: BTreeMap<_, _> = String::from_utf8_lossy(text)
            .lines()
            .filter_map(|line| line.trim().split_once('='))
            .filter(|(key, _)| !key.starts_with('#'))
            .map(|(key, value)| (key.trim().to_owned(), value.trim().to_owned()))
            .collect();
        let values = if OF_LIBRDKAFKA.iter().any(|key| plain.contains_key(*key)) {
            plain
        } else {
            let properties = Properties::parse(text)?;
            properties.iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
        };
        Ok(Self { values, directory })
    }

    /// The value of a key, unless it is empty.
    fn get(&self, key: &str) -> Option<&str> {
        self.values.get(key).map(|value| value.trim()).filter(|value| !value.is_empty())
    }

    fn security(&self) -> Result<Security, SettingsError> {
        const KEY: &str = "security.protocol";
        let protocol = self.get(KEY).unwrap_or("PLAINTEXT").to_ascii_uppercase();
        let (has_tls, has_sasl) = match protocol.as_str() {
            "PLAINTEXT" => (false, false),
            "SSL" => (true, false),
            "SASL_PLAINTEXT" => (false, true),
            "SASL_SSL" => (true, true),
            _ => return Err(value(KEY, "expected PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL")),
        };
        let tls = if has_tls { Some(self.tls()?.config().map_err(SettingsError::Tls)?) } else { None };
        let sasl = if has_sasl { Some(self.sasl()?) } else { None };
        Ok(Security { tls, sasl })
    }

    fn path(&self, path: &str) -> PathBuf {
        self.directory.join(path.strip_prefix("file://").unwrap_or(path))
    }

    /// The file that one of the keys names, or the text that one of them contains.
    fn store(
        &self,
        locations: &[&str],
        texts: &[&str],
        password: &str,
    ) -> Result<Option<Store>, SettingsError> {
        let password = self.get(password).map(Secret::new);
        // `probe` is librdkafka's word for the system's certificates.
        if let Some(path) = locations.iter().find_map(|key| self.get(key)).filter(|path| *path != "probe") {
            return Store::read(&self.path(path), password).map(Some).map_err(SettingsError::Tls);
        }
        let found = texts.iter().find_map(|key| Some((*key, self.get(key)?)));
        // librdkafka's files have one line for each key, so line breaks are written as `\n`.
        Ok(found.map(|(key, text)| Store {
            name: key.to_owned(),
            bytes: text.replace("\\n", "\n").into_bytes(),
            password,
        }))
    }

    fn tls(&self) -> Result<TlsFiles, SettingsError> {
        let trusted = self.store(
            &["ssl.truststore.location", "ssl.ca.location"],
            &["ssl.truststore.certificates", "ssl.ca.pem"],
            "ssl.truststore.password",
        )?;
        let store = self.store(&["ssl.keystore.location"], &[], "ssl.keystore.password")?;
        let certificate = self.store(
            &["ssl.certificate.location"],
            &["ssl.keystore.certificate.chain", "ssl.certificate.pem"],
            "ssl.key.password",
        )?;
        let key =
            self.store(&["ssl.key.location"], &["ssl.keystore.key", "ssl.key.pem"], "ssl.key.password")?;
        let algorithm = self.values.get("ssl.endpoint.identification.algorithm").map(|text| text.trim());
        let check = match (self.get("enable.ssl.certificate.verification"), algorithm) {
            (Some("false"), _) => Check::Nothing,
            (_, Some("" | "none")) => Check::Signatures,
            _ => Check::Name,
        };
        Ok(TlsFiles {
            trusted: trusted.into_iter().collect(),
            identity: [store, certificate, key].into_iter().flatten().collect(),
            check,
        })
    }

    fn sasl(&self) -> Result<Sasl, SettingsError> {
        const KEY: &str = "sasl.mechanism";
        let name = self.get(KEY).or_else(|| self.get("sasl.mechanisms"));
        let mechanism = match name.unwrap_or("GSSAPI") {
            "PLAIN" => PasswordMechanism::Plain,
            "SCRAM-SHA-256" => PasswordMechanism::ScramSha256,
            "SCRAM-SHA-512" => PasswordMechanism::ScramSha512,
            "OAUTHBEARER" => return self.token().map(Sasl::Token),
            "GSSAPI" => return Err(value(KEY, "GSSAPI (Kerberos), the default, is not supported")),
            _ => return Err(value(KEY, "expected PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER")),
        };
        let jaas = self.get("sasl.jaas.config").map(jaas_options).unwrap_or_default();
        let find = |option: &str, key: &str| jaas.get(option).map(String::as_str).or_else(|| self.get(key));
        let missing = "set it, or username and password in sasl.jaas.config";
        let username = find("username", "sasl.username").ok_or_else(|| value("sasl.username", missing))?;
        let password = find("password", "sasl.password").ok_or_else(|| value("sasl.password", missing))?;
        Ok(Sasl::Password { mechanism, username: username.to_owned(), password: Secret::new(password) })
    }

    fn token(&self) -> Result<Token, SettingsError> {
        const ENDPOINT: &str = "sasl.oauthbearer.token.endpoint.url";
        if let Some(url) = self.get(ENDPOINT) {
            if !url.starts_with("file:") {
                return Err(value(ENDPOINT, "only the file: URL of a token is supported"));
            }
            return Ok(Token::File(self.path(url.trim_start_matches("file:").trim_start_matches("//"))));
        }
        let jaas = self.get("sasl.jaas.config").map(jaas_options).unwrap_or_default();
        let config = self.get("sasl.oauthbearer.config").unwrap_or_default();
        let config: BTreeMap<_, _> =
            config.split_whitespace().filter_map(|one| one.split_once('=')).collect();
        let claim = |jaas_name: &str, name: &str| {
            jaas.get(jaas_name).cloned().or_else(|| config.get(name).map(|text| (*text).to_owned()))
        };
        let principal = claim("unsecuredLoginStringClaim_sub", "principal");
        let scope = claim("unsecuredLoginListClaim_scope", "scope").unwrap_or_default();
        let lifetime = claim("unsecuredLoginLifetimeSeconds", "lifeSeconds");
        Ok(Token::Unsecured {
            principal: principal
                .ok_or_else(|| value(ENDPOINT, "there is no token: set it to file:///PATH"))?,
            scope: scope.split([',', ' ', '|']).filter(|one| !one.is_empty()).map(str::to_owned).collect(),
            lifetime_s: lifetime.and_then(|text| text.parse().ok()).unwrap_or(TOKEN_LIFETIME_S),
        })
    }
}

/// The options of a JAAS entry: `Class required name="value" other='value';`. A backslash keeps the next
/// character as it is.
fn jaas_options(text: &str) -> BTreeMap<String, String> {
    let mut options = BTreeMap::new();
    let mut rest = text.chars().peekable();
    while rest.peek().is_some() {
        let word: String = std::iter::from_fn(|| {
            rest.next_if(|letter| !letter.is_whitespace() && !matches!(letter, '=' | ';'))
        })
        .collect();
        if rest.next() != Some('=') {
            continue;
        }
        let quote = rest.next_if(|letter| matches!(letter, '"' | '\''));
        let mut option = String::new();
        while let Some(letter) = rest.next() {
            match (letter, quote) {
                ('\\', Some(_)) => option.extend(rest.next()),
                (_, Some(quote)) if letter == quote => break,
                (_, None) if letter.is_whitespace() || letter == ';' => break,
                _ => option.push(letter),
            }
        }
        options.insert(word, option);
    }
    options
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sasl(text: &str) -> Result<Option<Sasl>, SettingsError> {
        let text = format!("bootstrap.servers=a\nsecurity.protocol=SASL_PLAINTEXT\n{text}");
        settings(text.as_bytes(), Path::new("/etc/kafka")).map(|settings| settings.security.sasl)
    }

    #[test]
    fn passwords_are_read_by_the_rules_of_each_client() {
        let expected = |mechanism, password: &str| {
            let password = Secret::new(password);
            Ok(Some(Sasl::Password { mechanism, username: "alice".to_owned(), password }))
        };
        // Java unescapes the properties file, then the JAAS entry.
        let java = "sasl.mechanism=SCRAM-SHA-256\nsasl.jaas.config=a.Module required \\\n  username=alice \
                    password=\"a;\\\\\"b\\\\\\\\ = c\";\n";
        assert_eq!(sasl(java), expected(PasswordMechanism::ScramSha256, "a;\"b\\ = c"));
        let kcat = "# a comment = 1\nsasl.mechanisms = PLAIN\nsasl.username=alice\nsasl.password= a\\b=c \n";
        assert_eq!(sasl(kcat), expected(PasswordMechanism::Plain, "a\\b=c"));
    }

    #[test]
    fn tokens_come_from_a_file_or_are_unsecured() {
        let file = "sasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.token.endpoint.url=file:///run/token";
        assert_eq!(sasl(file), Ok(Some(Sasl::Token(Token::File("/run/token".into())))));
        let kcat =
            "sasl.mechanisms=OAUTHBEARER\nsasl.oauthbearer.config=principal=admin scope=a,b lifeSeconds=60";
        let scope = vec!["a".to_owned(), "b".to_owned()];
        let token = Token::Unsecured { principal: "admin".to_owned(), scope, lifetime_s: 60 };
        assert_eq!(sasl(kcat), Ok(Some(Sasl::Token(token))));
    }

    #[test]
    fn settings_that_cannot_work_are_refused_with_their_key() {
        for (text, key) in [
            ("", "sasl.mechanism: GSSAPI"),
            ("sasl.mechanism=PLAIN", "sasl.username: "),
            ("sasl.mechanism=OAUTHBEARER", "sasl.oauthbearer.token.endpoint.url: "),
            ("security.protocol=TLS", "security.protocol: "),
            ("socket.timeout.ms=soon", "socket.timeout.ms: "),
        ] {
            let error = sasl(text).unwrap_err().to_string();
            assert!(error.starts_with(key), "{error}");
        }
    }

    #[test]
    fn a_jks_store_is_refused_with_the_command_that_converts_it() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("trust.jks"), b"\xfe\xed\xfe\xed\0\0\0\x02").unwrap();
        let text = "bootstrap.servers=a\nsecurity.protocol=SSL\nssl.truststore.location=trust.jks";
        let error = settings(text.as_bytes(), directory.path()).unwrap_err().to_string();
        assert!(error.contains("keytool -importkeystore -srckeystore "), "{error}");
    }
}
