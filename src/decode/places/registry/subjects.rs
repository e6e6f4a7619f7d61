//! Reads and changes a subject in the registry of a restore's destination. No answer comes from the cache.

use serde_json::{Value, json};

use crate::client::Api;
use crate::decode::places::registry::{RegistryPlace, escaped};

const NOT_FOUND: u16 = 404;
const INCOMPATIBLE: u16 = 409;
/// The level of a subject in Apicurio's own API.
const RULE: &str = "groups/default/artifacts/{}/rules/COMPATIBILITY";

/// A subject of a registry. The schemas are the bodies of Confluent's requests.
pub(in crate::decode::places) struct Subject<'a> {
    place: &'a RegistryPlace,
    name: &'a str,
    api: Api,
}

impl RegistryPlace {
    pub(in crate::decode::places) const fn subject<'a>(&'a self, name: &'a str) -> Subject<'a> {
        Subject { place: self, name, api: Api::Confluent }
    }
}

impl Subject<'_> {
    /// Returns the id and the version under which the subject has a schema, also if that is soft-deleted.
    pub(in crate::decode::places) fn find(&self, schema: &Value) -> Result<Option<(u64, i32)>, String> {
        let answer = self.ask("POST", "subjects/{}?deleted=true", Some(schema))?;
        Ok(answer["id"].as_u64().zip(answer["version"].as_u64().and_then(|number| number.try_into().ok())))
    }

    /// Returns the numbers of the versions that are not deleted.
    pub(in crate::decode::places) fn versions(&self) -> Result<Vec<i32>, String> {
        let numbers = serde_json::from_value::<Option<_>>(self.ask("GET", "subjects/{}/versions", None)?);
        numbers.map(Option::unwrap_or_default).map_err(|_| self.unreadable())
    }

    /// Returns the mode, if it is one that takes no new schemas. Not all registries have modes.
    pub(in crate::decode::places) fn closed_mode(&self) -> Option<String> {
        let mode = |path| Some(self.ask("GET", path, None).ok()?["mode"].as_str()?.to_owned());
        mode("mode/{}")
            .or_else(|| mode("mode"))
            .filter(|mode| mode.starts_with("READONLY") || mode == "IMPORT")
    }

    pub(in crate::decode::places) fn would_refuse(&self, schema: &Value) -> bool {
        let answer = self.ask("POST", "compatibility/subjects/{}/versions/latest", Some(schema));
        answer.is_ok_and(|answer| answer["is_compatible"] == false)
    }

    /// Returns false if the schema is not compatible with the other versions.
    pub(in crate::decode::places) fn register(&self, schema: &Value) -> Result<bool, String> {
        match self.send("POST", "subjects/{}/versions", Some(schema))? {
            (200, _) => Ok(true),
            (INCOMPATIBLE, _) => Ok(false),
            (status, _) => Err(self.refusal("a schema", status)),
        }
    }

    /// Like [`Self::register`], under the compatibility level NONE. Afterwards the subject has its level again.
    pub(in crate::decode::places) fn register_unchecked(&self, schema: &Value) -> Result<bool, String> {
        let own = self.own_level()?;
        self.set_level(Some("NONE")).map_err(|cause| {
            format!("{cause}. Its versions need the compatibility level NONE while they are registered")
        })?;
        let registered = self.register(schema);
        self.set_level(own.as_deref())
            .map_err(|cause| format!("{cause}. It is left with the compatibility level NONE"))?;
        registered
    }

    /// Whether the subject has the level NONE of its own, as after a `kill -9` during [`Self::register_unchecked`].
    pub(in crate::decode::places) fn is_unchecked(&self) -> bool {
        if self.place.is_apicurio() {
            return Self { api: Api::Apicurio, ..*self }
                .ask("GET", RULE, None)
                .is_ok_and(|rule| rule["config"] == "NONE");
        }
        self.ask("GET", "config/{}", None).is_ok_and(|answer| answer["compatibilityLevel"] == "NONE")
    }

    /// Call this after a refusal. Apicurio reports NONE for a subject without a level, although the global one applies.
    fn own_level(&self) -> Result<Option<String>, String> {
        let answer = self.ask("GET", "config/{}", None)?;
        Ok(answer["compatibilityLevel"].as_str().filter(|level| *level != "NONE").map(str::to_owned))
    }

    /// Without a level of its own, the subject follows the global one.
    fn set_level(&self, level: Option<&str>) -> Result<(), String> {
        if self.place.is_apicurio() {
            return Self { api: Api::Apicurio, ..*self }.set_rule(level);
        }
        let put = |level: &Value| self.change("PUT", "config/{}", Some(&json!({"compatibility": level})));
        match level {
            Some(level) => put(&level.into()),
            // Older registries can't delete a subject's level.
            None => self
                .change("DELETE", "config/{}", None)
                .or_else(|_| put(&self.ask("GET", "config", None)?["compatibilityLevel"])),
        }
    }

    /// Through Confluent's API, Apicurio 2 can't exempt a subject from the global rule.
    fn set_rule(&self, level: Option<&str>) -> Result<(), String> {
        let Some(level) = level else { return self.change("DELETE", RULE, None) };
        let rule = json!({"type": "COMPATIBILITY", "config": level});
        self.change("POST", "groups/default/artifacts/{}/rules", Some(&rule))
            .or_else(|_| self.change("PUT", RULE, Some(&rule)))
    }

    /// Deletes a version softly, so that its id can still be read.
    pub(in crate::decode::places) fn withdraw(&self, version: i32) -> Result<(), String> {
        self.change("DELETE", &format!("subjects/{{}}/versions/{version}"), None)
    }

    fn change(&self, method: &str, path: &str, body: Option<&Value>) -> Result<(), String> {
        match self.send(method, path, body)? {
            (200..300, _) => Ok(()),
            (status, _) => Err(self.refusal("a change", status)),
        }
    }

    /// Returns null if the registry doesn't have it.
    fn ask(&self, method: &str, path: &str, body: Option<&Value>) -> Result<Value, String> {
        match self.send(method, path, body)? {
            (200, Value::Null) => Err(self.unreadable()),
            (200, answer) => Ok(answer),
            (NOT_FOUND, _) => Ok(Value::Null),
            (status, _) => Err(self.refusal("a look-up", status)),
        }
    }

    /// `{}` in the path stands for the subject.
    fn send(&self, method: &str, path: &str, body: Option<&Value>) -> Result<(u16, Value), String> {
        let path = path.replace("{}", &escaped(self.name).to_string());
        let body = body.map(Value::to_string);
        let (status, answer) = self.place.registry.as_ref()?.request(
            self.api,
            method,
            &path,
            body.as_deref(),
            self.place.timeout,
        )?;
        Ok((status, serde_json::from_slice(&answer).unwrap_or_default()))
    }

    fn unreadable(&self) -> String {
        format!("the answer of the destination's registry about {} can't be read", self.name)
    }

    fn refusal(&self, what: &str, status: u16) -> String {
        format!(
            "the destination's registry has refused {what} for the subject {}: HTTP status {status}",
            self.name
        )
    }
}
