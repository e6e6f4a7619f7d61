//! Chooses the documents and files of Spring Boot's active profiles.
//!
//! An application also gets profiles and settings from places that topicfs can't see. So the user is warned whenever the choice of
//! the brokers isn't plain from the command line or the top of the file.

use std::collections::BTreeSet;
use std::path::Path;

use parking_lot::Mutex;

use super::file::Values;
use super::spring::{self, expand};
use crate::client::options::ClientOptions;
use crate::client::settings::{Settings, SettingsError};
use crate::net::secret::SecretFile;

pub(super) const ACTIVE: &str = "spring.profiles.active";
/// The second key is that of Spring Boot before 2.4.
const CONDITIONS: [&str; 2] = ["spring.config.activate.onprofile", "spring.profiles"];
const PLATFORM: &str = "spring.config.activate.oncloudplatform";
const OPERATORS: [char; 6] = [',', '|', '&', '!', '(', ')'];
const MAX_PROFILES: usize = 100;
/// A condition is parsed by recursion.
const MAX_CONDITION_BYTES: usize = 1000;

/// Returns a consumer's settings from the documents of the file at `path`, and from the files of its profiles beside it.
pub(super) fn settings(
    documents: Vec<Values>,
    path: &Path,
    options: &ClientOptions,
) -> Result<Values, SettingsError> {
    let mut documents: Vec<_> = documents.into_iter().map(relaxed).collect();
    let is_common =
        |document: &&Values| !CONDITIONS.iter().chain([&PLATFORM]).any(|key| document.contains_key(*key));
    let common: Values = documents.iter().filter(is_common).flat_map(Values::clone).collect();
    let given = options.properties.iter().rfind(|(key, _)| key == ACTIVE).map(|(_, names)| names.as_str());
    let active = active_profiles(&common, given)?;
    let mut unknown = active.clone();
    for profile in &active {
        let own = documents_of(profile, path)?;
        unknown.retain(|name| name != profile || own.is_empty() && !is_mentioned(name, &documents));
        documents.extend(own);
    }
    let mut all = Values::new();
    for document in &documents {
        if applies(document, &active)? {
            all.extend(document.clone());
        }
    }
    if let Some(name) = given
        .into_iter()
        .flat_map(names)
        .find(|name| *name != "default" && unknown.iter().any(|one| one == name))
    {
        return Err(fault(ACTIVE, format!("neither this file nor one beside it has the profile {name}")));
    }
    let mut values = spring::of_consumer(&all)?;
    values.insert(ACTIVE.to_owned(), active.join(","));
    let brokers = values.get("bootstrap.servers").map_or("", |brokers| Settings::shown_address(brokers));
    if given.is_none() && has_other_brokers(&documents, &values) {
        warn_once(
            path,
            &format!(
                "the profile {} is active, so the brokers are {brokers}; -X {ACTIVE}=NAME chooses one",
                active.join(",")
            ),
        );
    }
    warn_of_ignored(path, &all, brokers);
    Ok(values)
}

/// Whether the chosen `values` have other brokers than the top of the file.
fn has_other_brokers(documents: &[Values], values: &Values) -> bool {
    let top = documents.first().and_then(|first| spring::of_consumer(first).ok()).unwrap_or_default();
    top.get("bootstrap.servers") != values.get("bootstrap.servers")
}

fn names_brokers(key: &str) -> bool {
    key.starts_with("spring.kafka.")
        && (key.contains("bootstrapservers") || key.contains("bootstrap.servers"))
}

/// Names the settings with which the application may use another cluster.
fn warn_of_ignored(path: &Path, all: &Values, brokers: &str) {
    let differs = |value: &str| expand(value, all, &mut 0).as_deref() != Ok(brokers);
    let is_of_others = |key: &str| {
        ["producer", "admin", "streams"].iter().any(|client| key.split('.').nth(2) == Some(client))
    };
    let keys = all.iter().filter(|(key, value)| {
        *key == "spring.config.import" || names_brokers(key) && is_of_others(key) && differs(value)
    });
    let variables = [
        "SPRING_KAFKA_BOOTSTRAP_SERVERS",
        "SPRING_KAFKA_BOOTSTRAPSERVERS",
        "SPRING_KAFKA_CONSUMER_BOOTSTRAP_SERVERS",
    ];
    let variables =
        variables.into_iter().filter(|name| std::env::var(name).is_ok_and(|value| differs(&value)));
    for name in keys.map(|(key, _)| key.as_str()).chain(variables.map(|name| name as &str)) {
        warn_once(path, &format!("{name} is ignored, so the brokers are {brokers}"));
    }
}

/// A command reads its file several times.
fn warn_once(path: &Path, message: &str) {
    static WARNED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    let message = format!("{}: {message}", path.display());
    if WARNED.lock().insert(message.clone()) {
        tracing::warn!("{message}");
    }
}

/// Spells Spring's own keys in one way, so that `bootstrapServers` overrides `bootstrap-servers`. Joins lists such as `active[0]`.
fn relaxed(document: Values) -> Values {
    let mut all = Values::new();
    for (key, value) in document {
        let item_of = key
            .strip_suffix(']')
            .and_then(|rest| rest.rsplit_once('['))
            .filter(|(_, index)| index.parse::<u32>().is_ok());
        match item_of.filter(|_| key.starts_with("spring.")) {
            Some((list, _)) => drop(
                all.entry(spring::canonical(list))
                    .and_modify(|items| items.extend([",", &value]))
                    .or_insert(value),
            ),
            None => drop(all.insert(spring::canonical(&key), value)),
        }
    }
    all
}

/// Returns the profiles in the order in which their files override each other.
fn active_profiles(common: &Values, given: Option<&str>) -> Result<Vec<String>, SettingsError> {
    let list = |key: &str| {
        let text = expand(&format!("${{{key}:}}"), common, &mut 0).map_err(|reason| fault(key, reason))?;
        Ok::<Vec<_>, SettingsError>(names(&text).map(str::to_owned).collect())
    };
    let chosen = given.map_or_else(|| list(ACTIVE), |text| Ok(names(text).map(str::to_owned).collect()))?;
    let candidates = [[list("spring.profiles.include")?, chosen].concat(), list("spring.profiles.default")?];
    let mut rest =
        candidates.into_iter().find(|names| !names.is_empty()).unwrap_or_else(|| vec!["default".to_owned()]);
    let mut active = Vec::new();
    while !rest.is_empty() {
        if active.len() + rest.len() > MAX_PROFILES {
            return Err(fault(ACTIVE, format!("there are more than {MAX_PROFILES} profiles")));
        }
        let profile = rest.remove(0);
        if !active.contains(&profile) {
            rest.splice(..0, list(&format!("spring.profiles.group.{profile}"))?);
            active.push(profile);
        }
    }
    Ok(active)
}

fn names(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|name| !name.is_empty())
}

fn is_mentioned(profile: &str, documents: &[Values]) -> bool {
    let mut words =
        documents.iter().filter_map(condition_of).flat_map(|condition| condition.split(OPERATORS));
    words.any(|word| word.trim() == profile)
        || documents.iter().any(|document| document.contains_key(&format!("spring.profiles.group.{profile}")))
}

/// Reads files such as `application-prod.yml`. As in Spring, `.properties` overrides YAML.
fn documents_of(profile: &str, path: &Path) -> Result<Vec<Values>, SettingsError> {
    let mut documents = Vec::new();
    let Some(stem) = path.file_stem().filter(|_| !profile.contains('/')) else { return Ok(documents) };
    for extension in ["yaml", "yml", "properties"] {
        let name = format!("{}-{profile}.{extension}", stem.display());
        if !path.with_file_name(&name).is_file() {
            continue;
        }
        let bytes = SecretFile::new(ACTIVE, &name, path.parent().unwrap_or(path))
            .read()
            .map_err(|reason| fault(&name, reason))?;
        let parsed =
            if extension == "properties" { spring::of_properties(&bytes) } else { spring::of_yaml(&bytes) };
        documents.extend(parsed.map_err(|error| fault(&name, error.to_string()))?.into_iter().map(relaxed));
    }
    Ok(documents)
}

fn condition_of(document: &Values) -> Option<&String> {
    CONDITIONS.iter().find_map(|key| document.get(*key)).filter(|condition| !condition.is_empty())
}

fn applies(document: &Values, active: &[String]) -> Result<bool, SettingsError> {
    let here = if std::env::var_os("KUBERNETES_SERVICE_HOST").is_some() { "kubernetes" } else { "none" };
    if document.get(PLATFORM).is_some_and(|platform| !platform.eq_ignore_ascii_case(here)) {
        return Ok(false);
    }
    let Some(mut rest) = condition_of(document).map(String::as_str) else { return Ok(true) };
    let result = (rest.len() <= MAX_CONDITION_BYTES).then(|| any_of(&mut rest, active)).flatten();
    result.filter(|_| rest.trim().is_empty()).ok_or_else(|| {
        fault(
            "spring.config.activate.on-profile",
            "expected profiles with `,`, `|`, `&`, `!` and brackets".to_owned(),
        )
    })
}

/// Evaluates the beginning of a condition such as `prod & !(eu | us), test`, and removes it.
fn any_of(rest: &mut &str, active: &[String]) -> Option<bool> {
    let mut all = operand(rest, active)?;
    while skip(rest, '&') {
        all &= operand(rest, active)?;
    }
    Some(if skip(rest, '|') || skip(rest, ',') { any_of(rest, active)? || all } else { all })
}

fn operand(rest: &mut &str, active: &[String]) -> Option<bool> {
    if skip(rest, '!') {
        return operand(rest, active).map(|is_met| !is_met);
    }
    if skip(rest, '(') {
        return any_of(rest, active).filter(|_| skip(rest, ')'));
    }
    let (name, after) = rest.split_at(rest.find(OPERATORS).unwrap_or(rest.len()));
    *rest = after;
    Some(name.trim()).filter(|name| !name.is_empty()).map(|name| active.iter().any(|profile| profile == name))
}

fn skip(rest: &mut &str, operator: char) -> bool {
    rest.trim_start().strip_prefix(operator).map(|after| *rest = after).is_some()
}

fn fault(key: &str, reason: String) -> SettingsError {
    SettingsError::Key { key: key.to_owned(), reason }
}
