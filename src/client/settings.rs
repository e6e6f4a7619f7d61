//! How to reach a cluster.

use std::time::Duration;

use super::metadata::BrokerId;
use super::security::Security;
use crate::format::properties::PropertiesError;
use crate::format::unicode::TextError;
use crate::net::route::Route;
use crate::net::socket::host_and_port;

/// Kafka's usual port, for addresses without one.
const DEFAULT_PORT: u16 = 9092;
/// Azure's load balancers forget a connection that is idle for 240 s, and tell neither side.
const DEFAULT_MAX_IDLE: Duration = Duration::from_secs(180);
/// No host name has these characters. They mark credentials, as in `user:password@host` or `host?password=...`.
const CREDENTIAL_MARKS: [char; 2] = ['@', '='];

/// How to reach a cluster. [`Settings::from_address`] and [`Settings::from_properties`] make it.
#[derive(Debug, Clone)]
pub struct Settings {
    /// `host:port` of some brokers. They are only asked for the others.
    pub bootstrap: Vec<String>,
    /// TLS and credentials.
    pub security: Security,
    /// The name in the brokers' logs, metrics and quotas.
    pub client_id: String,
    /// The time limit of a call, with all its repetitions.
    pub timeout: Duration,
    /// Where this machine is, in the words of `broker.rack`. Brokers may then let it read from a near replica.
    pub rack: Option<String>,
    /// The broker whose replicas are read, whether it leads them or not. With `None`, the leaders are read.
    pub replica: Option<BrokerId>,
    /// A connection that was idle for so long is not used again.
    pub(super) max_idle: Duration,
    /// `max.request.size`.
    pub(crate) max_request_bytes: Option<usize>,
    /// Whether batches are written with a producer id.
    pub(crate) is_idempotent: bool,
    /// Whether `isolation.level` is `read_committed`; `None` if it is not set.
    pub(crate) reads_committed: Option<bool>,
    pub(crate) route: Route,
}

/// The settings can't be used. The message contains no value that may be a secret.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SettingsError {
    /// The text has no address of a broker.
    #[error(
        "no broker address is set: add the line bootstrap.servers=HOST:PORT, or give kafka://HOST:PORT as \
         SOURCE and the file as --command-config"
    )]
    NoBroker,
    /// An address has no host, or a port that is no number.
    #[error("{0:?} is not the HOST:PORT of a broker")]
    Address(String),
    /// A topic follows the brokers, as in a URL.
    #[error(
        "a kafka:// address can't contain a topic; pass the topic as a separate argument, as in `topicfs cat kafka://{brokers} {path}`"
    )]
    Path {
        /// The part before the slash.
        brokers: String,
        /// The part after it.
        path: String,
    },
    /// The address contains more than brokers.
    #[error(
        "an address can't contain credentials: set sasl.username and sasl.password in a client.properties"
    )]
    Credentials,
    /// The file is not the text that its syntax needs.
    #[error(transparent)]
    Text(#[from] TextError),
    /// The text isn't a properties file.
    #[error(transparent)]
    Syntax(#[from] PropertiesError),
    /// The value of a key can't be used, or a key is missing.
    #[error("{key}: {reason}")]
    Value {
        /// The key in the file.
        key: &'static str,
        /// The fault, or the values that are allowed.
        reason: String,
    },
    /// Like [`Self::Value`], for a key that topicfs has no name for, or for a line.
    #[error("{key}: {reason}")]
    Key {
        /// The place in the file.
        key: String,
        /// The fault.
        reason: String,
    },
    /// A certificate, a key or a key store can't be used. The message names the file.
    #[error("{0}")]
    Tls(String),
}

impl Settings {
    /// Parses `kafka://host:port,host:port`. The port is 9092 if it is missing.
    ///
    /// # Errors
    /// If the text has another form.
    pub fn from_address(address: &str) -> Result<Self, SettingsError> {
        let brokers = address.strip_prefix("kafka://").ok_or(SettingsError::NoBroker)?;
        Self::with_bootstrap(brokers.trim_end_matches('/')).map_err(|error| {
            match (error, brokers.split_once('/')) {
                (SettingsError::Address(_), Some((brokers, path)))
                    if Self::with_bootstrap(brokers).is_ok() && !path.contains(' ') =>
                {
                    SettingsError::Path { brokers: brokers.to_owned(), path: path.to_owned() }
                }
                (error, _) => error,
            }
        })
    }

    /// Returns an address for messages, without the parts that may contain a password.
    pub fn shown_address(address: &str) -> &str {
        if address.contains(CREDENTIAL_MARKS) { "kafka://..." } else { address }
    }

    pub(super) fn with_bootstrap(brokers: &str) -> Result<Self, SettingsError> {
        if brokers.contains(CREDENTIAL_MARKS) {
            return Err(SettingsError::Credentials);
        }
        let brokers = brokers.split(',').map(str::trim).filter(|broker| !broker.is_empty());
        let bootstrap = brokers.map(with_port).collect::<Result<Vec<_>, _>>()?;
        if bootstrap.is_empty() {
            return Err(SettingsError::NoBroker);
        }
        // Java's `request.timeout.ms` has the same default.
        let timeout = Duration::from_secs(30);
        Ok(Self {
            bootstrap,
            security: Security::default(),
            client_id: "topicfs".to_owned(),
            timeout,
            rack: None,
            replica: None,
            max_idle: DEFAULT_MAX_IDLE,
            max_request_bytes: None,
            is_idempotent: true,
            reads_committed: None,
            route: Route::default(),
        })
    }
}

/// Checks `host:port`, `host`, `[::1]:port` or `[::1]`, and adds the port if it is missing.
fn with_port(address: &str) -> Result<String, SettingsError> {
    // After a backslash at the end of a line, the value includes the next line, which may have a password.
    let shown =
        address.split_once(' ').map_or_else(|| address.to_owned(), |(first, _)| format!("{first} ..."));
    // Java allows the name of a listener in front: PLAINTEXT://host:port.
    let broker = address.rsplit("://").next().unwrap_or(address);
    let has_port = broker.contains(':') && !broker.ends_with(']');
    let broker = if has_port { broker.to_owned() } else { format!("{broker}:{DEFAULT_PORT}") };
    host_and_port(&broker).map(|(host, port)| format!("{host}:{port}")).ok_or(SettingsError::Address(shown))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_name_one_or_more_brokers() {
        for (address, expected) in [
            ("kafka://kafka", &["kafka:9092"][..]),
            ("kafka://a:1,b:2/", &["a:1", "b:2"]),
            ("kafka://[::1]:19092,[::2]", &["[::1]:19092", "[::2]:9092"]),
        ] {
            assert_eq!(Settings::from_address(address).unwrap().bootstrap, expected);
        }
        for address in ["kafka://", "http://a", "kafka://a:b", "kafka://a/orders", "kafka://::1"] {
            assert!(Settings::from_address(address).is_err(), "{address}");
        }
    }
}
