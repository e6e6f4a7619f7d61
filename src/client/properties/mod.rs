//! The settings of Java's `client.properties` and of librdkafka's `kcat.conf`.
//!
//! Both have the same syntax for simple values and share many names. Keys that say nothing about reaching the
//! cluster are ignored, since such files are written for other programs.

mod oauth;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use super::security::{PasswordMechanism, Sasl, Security};
use super::settings::{Settings, SettingsError};
use crate::format::properties::{Properties, has_utf16_mark};
use crate::net::secret::{Secret, SecretFile};
use crate::net::tls::{Check, Store, TlsFiles};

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

/// The keys and values of a file, with the directory for relative paths.
struct Keys<'a> {
    values: BTreeMap<String, String>,
    /// The options in `sasl.jaas.config`.
    jaas: BTreeMap<String, String>,
    directory: &'a Path,
}

impl Settings {
    /// Parses the text of a `client.properties` with Java's names, or of a `kcat.conf` with librdkafka's.
    /// Relative paths in it start from `directory`. Certificates are read now, a file with a token each time
    /// that it is needed.
    ///
    /// # Errors
    /// If a value or a file can't be used, or if there is no `bootstrap.servers`.
    pub fn from_properties(text: impl AsRef<[u8]>, directory: &Path) -> Result<Self, SettingsError> {
        let keys = Keys::parse(text.as_ref(), directory)?;
        let brokers = keys.get("bootstrap.servers").or_else(|| keys.get("metadata.broker.list"));
        let mut settings = Self::with_bootstrap(brokers.unwrap_or_default())?;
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
        settings.max_idle = keys.max_idle()?.unwrap_or(settings.max_idle);
        settings.is_idempotent = keys.is_idempotent()?;
        settings.security = keys.security()?;
        Ok(settings)
    }
}

fn value(key: &'static str, reason: impl Into<String>) -> SettingsError {
    SettingsError::Value { key, reason: reason.into() }
}

impl<'a> Keys<'a> {
    fn parse(text: &[u8], directory: &'a Path) -> Result<Self, SettingsError> {
        if has_utf16_mark(text) {
            return Err(SettingsError::Utf16);
        }
        let text = text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(text);
        // librdkafka's files have no escapes: a backslash in a password is a backslash.
        let plain: BTreeMap<_, _> = String::from_utf8_lossy(text)
            .split(['\n', '\r'])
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
        let jaas = values.get("sasl.jaas.config").map(|text| jaas_options(text)).unwrap_or_default();
        Ok(Self { values, jaas, directory })
    }

    /// Returns the first of these JAAS options that is set, or else the first of these keys.
    fn first_of(&self, options: &[&str], keys: &[&str]) -> Option<&str> {
        let option = options.iter().find_map(|option| self.jaas.get(*option));
        option.map(String::as_str).or_else(|| keys.iter().find_map(|key| self.get(key)))
    }

    /// The value of a key, unless it is empty.
    fn get(&self, key: &str) -> Option<&str> {
        self.values.get(key).map(|value| value.trim()).filter(|value| !value.is_empty())
    }

    fn max_idle(&self) -> Result<Option<Duration>, SettingsError> {
        const KEY: &str = "connections.max.idle.ms";
        let Some(text) = self.get(KEY) else { return Ok(None) };
        let ms: i64 = text.parse().map_err(|_| value(KEY, "it is not a number of milliseconds"))?;
        // No limit is -1 for Java, and 0 for librdkafka.
        Ok(Some(if ms > 0 { Duration::from_millis(ms.unsigned_abs()) } else { Duration::MAX }))
    }

    fn is_idempotent(&self) -> Result<bool, SettingsError> {
        const KEY: &str = "enable.idempotence";
        // The short forms are librdkafka's.
        match self.get(KEY).map(str::to_ascii_lowercase).as_deref() {
            None | Some("true" | "t" | "1") => Ok(true),
            Some("false" | "f" | "0") => Ok(false),
            Some(_) => Err(value(KEY, "expected true or false")),
        }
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

    /// The file that one of the keys names, or the text that one of them contains.
    fn store(
        &self,
        locations: &[&'static str],
        texts: &[&str],
        password: &str,
    ) -> Result<Option<Store>, SettingsError> {
        let password = self.get(password).map(Secret::new);
        let location = locations.iter().find_map(|key| Some((*key, self.get(key)?)));
        // `probe` is librdkafka's word for the system's certificates.
        if let Some((key, path)) = location.filter(|(_, path)| *path != "probe") {
            let file = SecretFile::new(key, path, self.directory);
            return Store::read(&file, password).map(Some).map_err(SettingsError::Tls);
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
            "OAUTHBEARER" => return Ok(Sasl::Token { token: self.token()?, extensions: self.extensions() }),
            "GSSAPI" => return Err(value(KEY, "GSSAPI (Kerberos), the default, is not supported")),
            _ => return Err(value(KEY, "expected PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER")),
        };
        let find = |option: &str, key: &str| self.first_of(&[option], &[key]);
        let missing = "set it, or username and password in sasl.jaas.config";
        let username = find("username", "sasl.username").ok_or_else(|| value("sasl.username", missing))?;
        let password = find("password", "sasl.password").ok_or_else(|| value("sasl.password", missing))?;
        Ok(Sasl::Password { mechanism, username: username.to_owned(), password: Secret::new(password) })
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
    use crate::client::token::Token;

    fn sasl(text: &str) -> Result<Option<Sasl>, SettingsError> {
        let text = format!("bootstrap.servers=a\nsecurity.protocol=SASL_PLAINTEXT\n{text}");
        Settings::from_properties(text, Path::new("/etc/kafka")).map(|settings| settings.security.sasl)
    }

    #[test]
    fn passwords_are_read_by_the_rules_of_each_client() {
        let password = |text: &str| match sasl(text) {
            Ok(Some(Sasl::Password { mechanism, username, password })) => {
                Some((mechanism, username, password))
            }
            _ => None,
        };
        let expected =
            |mechanism, password: &str| Some((mechanism, "alice".to_owned(), Secret::new(password)));
        // Java unescapes the properties file, then the JAAS entry.
        let java = "sasl.mechanism=SCRAM-SHA-256\nsasl.jaas.config=a.Module required \\\n  username=alice \
                    password=\"a;\\\\\"b\\\\\\\\ = c\";\n";
        assert_eq!(password(java), expected(PasswordMechanism::ScramSha256, "a;\"b\\ = c"));
        let kcat = "# a comment = 1\nsasl.mechanisms = PLAIN\nsasl.username=alice\nsasl.password= a\\b=c \n";
        assert_eq!(password(kcat), expected(PasswordMechanism::Plain, "a\\b=c"));
    }

    #[test]
    fn tokens_come_from_a_file_or_are_unsecured() {
        let file = "sasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.token.endpoint.url=file:///run/token";
        let Ok(Some(Sasl::Token { token: Token::File(file), .. })) = sasl(file) else { panic!("no file") };
        assert_eq!(file.path, Path::new("/run/token"));
        let kcat =
            "sasl.mechanisms=OAUTHBEARER\nsasl.oauthbearer.config=principal=admin scope=a,b lifeSeconds=60";
        let Ok(Some(Sasl::Token { token: Token::Unsecured { principal, scope, lifetime_s }, .. })) =
            sasl(kcat)
        else {
            panic!("no unsecured token");
        };
        assert_eq!((&*principal, scope, lifetime_s), ("admin", vec!["a".to_owned(), "b".to_owned()], 60));
    }

    #[test]
    fn settings_that_cannot_work_are_refused_with_their_key() {
        for (text, key) in [
            ("", "sasl.mechanism: GSSAPI"),
            ("sasl.mechanism=PLAIN", "sasl.username: "),
            ("sasl.mechanism=OAUTHBEARER", "sasl.oauthbearer.token.endpoint.url: "),
            (
                "sasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.token.endpoint.url=http://idp",
                "sasl.oauthbearer.client.id: ",
            ),
            (
                "sasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.token.endpoint.url=http://a:b@idp",
                "sasl.oauthbearer.token.",
            ),
            ("security.protocol=TLS", "security.protocol: "),
            ("socket.timeout.ms=soon", "socket.timeout.ms: "),
            ("connections.max.idle.ms=3m", "connections.max.idle.ms: "),
            ("enable.idempotence=no", "enable.idempotence: "),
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
        let error = Settings::from_properties(text, directory.path()).unwrap_err().to_string();
        assert!(error.contains("keytool -importkeystore -srckeystore "), "{error}");
    }
}
