//! Takes a consumer's settings from Spring Boot's `application.properties` or `application.yml`.

use serde::Deserialize;
use serde_yaml::Value;

use super::file::{Values, owned};
use super::references::substitute;
use crate::client::settings::SettingsError;
use crate::format::properties::Properties;
use crate::format::unicode;

/// The names below `spring.kafka.`, without dashes and in lower case, and the names that Java's client has for them.
const NAMES: [(&str, &str); 13] = [
    ("bootstrapservers", "bootstrap.servers"),
    ("clientid", "client.id"),
    ("isolationlevel", "isolation.level"),
    ("security.protocol", "security.protocol"),
    ("ssl.bundle", "ssl.bundle"),
    ("ssl.keypassword", "ssl.key.password"),
    ("ssl.keystorecertificatechain", "ssl.keystore.certificate.chain"),
    ("ssl.keystorekey", "ssl.keystore.key"),
    ("ssl.keystorelocation", "ssl.keystore.location"),
    ("ssl.keystorepassword", "ssl.keystore.password"),
    ("ssl.truststorecertificates", "ssl.truststore.certificates"),
    ("ssl.truststorelocation", "ssl.truststore.location"),
    ("ssl.truststorepassword", "ssl.truststore.password"),
];

/// Of the settings below it, only the size of requests is taken.
const PRODUCER: &str = "spring.kafka.producer.";

/// The YAML parser would need minutes for 100,000 nested brackets.
const MAX_BRACKETS: usize = 5000;
/// The most placeholders that are replaced in all of Kafka's settings. The limit ends circles, too.
const MAX_PLACEHOLDERS: usize = 200;

/// Returns the documents of a file, with Spring's own keys.
pub(super) fn of_properties(bytes: &[u8]) -> Result<Vec<Values>, SettingsError> {
    let lines = bytes.split(|byte| *byte == b'\n').map(|line| line.strip_suffix(b"\r").unwrap_or(line));
    let lines: Vec<_> = lines.flat_map(|line| line.split(|byte| *byte == b'\r')).collect();
    let documents = lines.split(|line| matches!(line.trim_ascii_end(), b"#---" | b"!---"));
    documents.map(|lines| Ok(owned(Properties::parse(&lines.join(&b'\n'))?.iter()))).collect()
}

/// Like [`of_properties`].
pub(super) fn of_yaml(bytes: &[u8]) -> Result<Vec<Values>, SettingsError> {
    let text = unicode::decode(bytes)?;
    if text.matches(['[', '{']).count() > MAX_BRACKETS {
        return Err(SettingsError::Key {
            key: "YAML".to_owned(),
            reason: format!("it has more than {MAX_BRACKETS} brackets"),
        });
    }
    // The parser's message may quote a password.
    let invalid = |error: serde_yaml::Error| SettingsError::Key {
        key: format!("line {}", error.location().map_or(1, |place| place.line())),
        reason: "this is not valid YAML".to_owned(),
    };
    let flat = |document| {
        let mut all = Values::new();
        flatten(&Value::deserialize(document).map_err(invalid)?, "", &mut all);
        Ok(all)
    };
    serde_yaml::Deserializer::from_str(&text).map(flat).collect()
}

/// Joins nested keys with dots, and the items of lists with commas.
fn flatten(value: &Value, key: &str, all: &mut Values) {
    let text = |value: &Value| match value {
        Value::String(text) => text.clone(),
        Value::Number(number) => number.to_string(),
        Value::Bool(flag) => flag.to_string(),
        _ => String::new(),
    };
    let flat = match value {
        Value::Mapping(entries) => {
            return entries
                .iter()
                .for_each(|(name, value)| flatten(value, &format!("{key}.{}", text(name)), all));
        }
        Value::Sequence(items) => items.iter().map(text).collect::<Vec<_>>().join(","),
        _ => text(value),
    };
    all.insert(key.trim_start_matches('.').to_owned(), flat);
}

/// As in Spring, `consumer.` overrides the common settings, and `properties` overrides the named ones.
pub(super) fn of_consumer(all: &Values) -> Result<Values, SettingsError> {
    let (mut values, mut placeholders) = (Values::new(), 0);
    for prefix in ["spring.kafka.", PRODUCER, "spring.kafka.consumer."] {
        let own = all.iter().filter_map(|(name, value)| Some((name.strip_prefix(prefix)?, value)));
        let named = own.clone().filter_map(|(name, value)| Some((java_name(name)?, value)));
        let free = own.filter_map(|(name, value)| {
            Some((name.strip_prefix("properties")?.trim_matches(['.', '[', ']']), value))
        });
        for (key, value) in
            named.chain(free).filter(|(key, _)| prefix != PRODUCER || *key == "max.request.size")
        {
            let mut value = expand(value, all, &mut placeholders)
                .map_err(|reason| SettingsError::Key { key: key.to_owned(), reason })?;
            if key.ends_with(".location") {
                // The file itself lies at the root of the class path.
                let in_class_path = value.strip_prefix("classpath:").map(|path| path.trim_start_matches('/'));
                value = in_class_path.or(value.strip_prefix("file:")).unwrap_or(&value).to_owned();
            }
            values.insert(key.to_owned(), value);
        }
    }
    Ok(values)
}

/// Removes the dashes and capitals from the keys that Spring binds loosely. Those below `properties` are Kafka's, and stay.
pub(super) fn canonical(key: &str) -> String {
    let is_loose =
        key.starts_with("spring.config.") || key.starts_with("spring.kafka.") && !key.contains(".properties");
    if is_loose { key.replace(['-', '_'], "").to_ascii_lowercase() } else { key.to_owned() }
}

fn java_name(name: &str) -> Option<&'static str> {
    NAMES.iter().find(|(own, _)| *own == name).map(|(_, java)| *java)
}

/// Replaces each `${NAME:DEFAULT}` by a variable of the environment, by another key of the file, or by its default.
pub(super) fn expand(value: &str, all: &Values, placeholders: &mut usize) -> Result<String, String> {
    substitute(value, |reference| {
        *placeholders += 1;
        if *placeholders > MAX_PLACEHOLDERS {
            return Err(format!("its placeholders form a cycle, or there are more than {MAX_PLACEHOLDERS}"));
        }
        let (name, default) =
            reference.split_once(':').map_or((reference, None), |(name, rest)| (name, Some(rest)));
        let variable = name.to_ascii_uppercase().replace('-', "").replace('.', "_");
        match (std::env::var(name).or_else(|_| std::env::var(&variable)), all.get(&canonical(name)), default)
        {
            (Ok(value), ..) => Ok(Some(value)),
            (_, Some(value), _) => expand(value, all, placeholders).map(Some),
            (_, None, Some(default)) => Ok(Some(default.to_owned())),
            _ => Err(format!("its placeholder needs the variable {variable}")),
        }
    })
}
