//! Reads the keys of a client's file. Its content tells the syntax: Java's, librdkafka's, Spring's, or that of `.env`.

use std::collections::BTreeMap;
use std::path::Path;

use super::{spring, spring_profiles};
use crate::client::options::ClientOptions;
use crate::client::settings::SettingsError;
use crate::format::properties::Properties;
use crate::format::unicode;

/// Values by the names of Java's client or of librdkafka.
pub(super) type Values = BTreeMap<String, String>;

pub(super) const BOOTSTRAP: [&str; 2] = ["bootstrap.servers", "metadata.broker.list"];

/// The reason for refusing a key that bears on security.
pub(super) const CANNOT_OBEY: &str =
    "topicfs doesn't support this key; remove it, or override it with -X KEY=";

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

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Syntax {
    Kafka,
    SpringProperties,
    SpringYaml,
    Environment,
}

/// Tells a client's settings from a broker's configuration and from a segment.
pub(crate) fn is_client_file(bytes: &[u8]) -> bool {
    // Malformed text is still recognised, so that `parse` can name its fault.
    !is_binary(bytes) && syntax(&unicode::to_utf8(bytes).unwrap_or(bytes.into())).is_some()
}

/// Whether a file has zero bytes, as every segment does. The zero bytes of UTF-16 text don't count.
pub(crate) fn is_binary(bytes: &[u8]) -> bool {
    unicode::to_utf8(bytes).is_ok_and(|text| text.contains(&0))
}

pub(super) fn parse(bytes: &[u8], path: &Path, options: &ClientOptions) -> Result<Values, SettingsError> {
    // Java and Spring read properties as Latin-1, so only the other syntaxes must be UTF-8.
    let bytes = &*unicode::to_utf8(bytes)?;
    let is_of_librdkafka =
        plain_pairs(&String::from_utf8_lossy(bytes)).any(|(key, _)| OF_LIBRDKAFKA.contains(&key));
    match syntax(bytes).unwrap_or(Syntax::Kafka) {
        // YAML may have whole keys such as `spring.profiles.active: prod`, which look like properties.
        Syntax::SpringProperties
            if path.extension().is_some_and(|extension| extension == "yml" || extension == "yaml") =>
        {
            spring_profiles::settings(spring::of_yaml(bytes)?, path, options)
        }
        Syntax::SpringYaml => spring_profiles::settings(spring::of_yaml(bytes)?, path, options),
        Syntax::SpringProperties => spring_profiles::settings(spring::of_properties(bytes)?, path, options),
        Syntax::Environment => Ok(plain_pairs(&unicode::decode(bytes)?).filter_map(variable).collect()),
        Syntax::Kafka if is_of_librdkafka => Ok(owned(plain_pairs(&unicode::decode(bytes)?))),
        Syntax::Kafka => Ok(owned(Properties::parse(bytes)?.iter())),
    }
}

/// Splits lines that have no escapes, as librdkafka's: a backslash in a password is a backslash.
fn plain_pairs(text: &str) -> impl Iterator<Item = (&str, &str)> {
    let pairs = text.split(['\n', '\r']).filter_map(|line| line.trim().split_once('='));
    pairs.filter(|(key, _)| !key.starts_with('#')).map(|(key, value)| (key.trim(), value.trim()))
}

pub(super) fn owned<'a>(pairs: impl Iterator<Item = (&'a str, &'a str)>) -> Values {
    pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}

/// Returns `None` if the file has no key of a client.
fn syntax(bytes: &[u8]) -> Option<Syntax> {
    // Only the keys matter here. Dropping backslashes and all that is not ASCII text lets any file be parsed.
    let is_plain = |byte: &u8| byte.is_ascii() && !matches!(byte, 0 | b'\\');
    let text: String = bytes.iter().copied().filter(is_plain).map(char::from).collect();
    let properties = Properties::parse(text.as_bytes()).unwrap_or_default();
    let has = |keys: &[&str]| keys.iter().any(|key| properties.get(key).is_some());
    // A line of a checkpoint may begin with a topic such as `spring.orders`, but it has no separator.
    let settings = || text.lines().filter(|line| line.contains(['=', ':']));
    let has_line =
        |starts: &[&str]| settings().any(|line| starts.iter().any(|start| line.starts_with(start)));
    if has(&["log.dirs", "log.dir"]) {
        None
    } else if has_line(&["spring:", "spring.kafka:"]) {
        Some(Syntax::SpringYaml)
    } else if has(&BOOTSTRAP) || has(&["security.protocol"]) {
        Some(Syntax::Kafka)
    } else if has_line(&["spring."]) {
        Some(Syntax::SpringProperties)
    } else {
        has_line(&["KAFKA_", "export KAFKA_"]).then_some(Syntax::Environment)
    }
}

/// Turns `KAFKA_SASL_USERNAME="ann"` into `sasl.username` and `ann`, as Kafka's container images do.
fn variable((name, value): (&str, &str)) -> Option<(String, String)> {
    let name = name.strip_prefix("export ").unwrap_or(name).trim();
    let name =
        name.strip_prefix("KAFKA_").or(Some(name).filter(|name| name.starts_with("SCHEMA_REGISTRY_")))?;
    let key = match name {
        "BOOTSTRAP_SERVER" | "BROKER" | "BROKERS" => "bootstrap.servers".to_owned(),
        "USERNAME" | "PASSWORD" => format!("sasl.{}", name.to_ascii_lowercase()),
        _ => name.to_ascii_lowercase().replace('_', "."),
    };
    let mut rest = value.chars();
    let value = match rest.next() {
        Some('\'') => rest.take_while(|letter| *letter != '\'').collect(),
        Some('"') => {
            let next = || match rest.next()? {
                '"' => None,
                '\\' if rest.as_str().starts_with(['"', '\\', '$']) => rest.next(),
                letter => Some(letter),
            };
            std::iter::from_fn(next).collect()
        }
        _ => value.split(" #").next().unwrap_or_default().trim().to_owned(),
    };
    Some((key, value))
}
