//! One version of a subject, as Confluent's API and the registry's topic describe it.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use md5::{Digest, Md5};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::decode::places::miss::Miss;
use crate::decode::schema::{Definition, Language};

/// The most references of one schema, direct and indirect.
pub(super) const MAX_REFERENCES: usize = 1000;
/// The longest text of one schema with all its references.
pub(super) const MAX_TEXT_BYTES: usize = 16 << 20;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Version {
    pub(super) schema: String,
    pub(super) schema_type: Option<Language>,
    pub(super) references: Option<Vec<Reference>>,
    pub(super) subject: Option<String>,
    pub(super) version: Option<i32>,
    pub(super) id: Option<u64>,
    /// Apicurio's second id.
    pub(super) global_id: Option<u64>,
    pub(super) deleted: Option<bool>,
    pub(super) guid: Option<String>,
    pub(super) metadata: Option<Value>,
    pub(super) rule_set: Option<Value>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Reference {
    pub(super) name: String,
    pub(super) subject: String,
    pub(super) version: i32,
}

impl Version {
    /// Collects the texts of all references, nearest first. `get` returns a version of a subject as it was for the schema that refers to it.
    /// `place` says where this schema was found.
    pub(super) fn resolve<P: Copy>(
        self,
        place: P,
        get: impl Fn(&str, i32, P) -> Result<(Self, P), Miss>,
    ) -> Result<Definition, Miss> {
        let mut open: VecDeque<_> = self.qualified_references().map(|reference| (reference, place)).collect();
        let mut len = self.schema.len();
        let mut definition = Definition {
            language: self.schema_type.unwrap_or_default(),
            text: self.schema,
            ..Definition::default()
        };
        while let Some((Reference { name, subject, version }, referrer)) = open.pop_front() {
            if definition.references.iter().any(|(known, _)| *known == name) {
                continue;
            }
            let (mut found, place) = get(&subject, version, referrer).map_err(|miss| match miss {
                Miss::Unknown(cause) => {
                    Miss::Unknown(format!("it refers to version {version} of {subject}: {cause}"))
                }
                other => other,
            })?;
            found.subject = Some(subject);
            open.extend(found.qualified_references().map(|reference| (reference, place)));
            len += found.schema.len();
            definition.references.push((name, found.schema));
            check_size(&definition, len)?;
        }
        Ok(definition)
    }

    /// Like [`Self::resolve`], for a place that tells only what a reference is now. After its subject was deleted for good, that is
    /// another schema with a newer id.
    pub(super) fn resolve_by_ids(
        self,
        id: Option<u64>,
        get: impl Fn(&str, i32, Option<u64>) -> Result<Self, Miss>,
    ) -> Result<Definition, Miss> {
        let doubts = RefCell::new(Vec::new());
        let mut definition = self.resolve(id, |subject, number, referrer| {
            let found = get(subject, number, referrer)?;
            if referrer.zip(found.id).is_some_and(|(referrer, id)| id > referrer) {
                doubts.borrow_mut().push(format!(
                    "its reference to version {number} of {subject} has a newer id than itself, so it may have been deleted and registered again"
                ));
            }
            let id = found.id;
            Ok((found, id))
        })?;
        definition.doubts = doubts.take();
        Ok(definition)
    }

    /// A reference without a context is in that of its schema.
    pub(super) fn qualified_references(&self) -> impl Iterator<Item = Reference> {
        let (context, _) = split_context(self.subject.as_deref().unwrap_or_default());
        self.references.iter().flatten().cloned().map(move |mut reference| {
            if !reference.subject.starts_with(":.") {
                reference.subject.insert_str(0, context);
            }
            reference
        })
    }

    /// Computes Confluent's GUID, which older registries don't store: the MD5 hash of the text, the references, the metadata and the rules.
    pub(super) fn hash(&self) -> u128 {
        let mut md5 = Md5::new_with_prefix(&self.schema);
        for Reference { name, subject, version } in self.references.iter().flatten() {
            [name.as_bytes(), subject.as_bytes(), &version.to_be_bytes()]
                .iter()
                .for_each(|bytes| md5.update(bytes));
        }
        if let Some(metadata) = &self.metadata {
            md5.update([1]);
            ["tags", "properties", "sensitive"].iter().for_each(|key| hash_texts(&metadata[key], &mut md5));
        }
        if let Some(rules) = &self.rule_set {
            md5.update([1]);
            let lists = ["migrationRules", "domainRules", "encodingRules"]
                .iter()
                .filter_map(|key| rules[key].as_array());
            let keys = [
                "name",
                "doc",
                "kind",
                "mode",
                "type",
                "tags",
                "params",
                "expr",
                "onSuccess",
                "onFailure",
                "disabled",
            ];
            lists.flatten().for_each(|rule| keys.iter().for_each(|key| hash_texts(&rule[key], &mut md5)));
        }
        u128::from_be_bytes(md5.finalize().into())
    }
}

fn hash_texts(json: &Value, md5: &mut Md5) {
    match json {
        Value::String(text) => md5.update(text),
        Value::Bool(true) => md5.update([1]),
        Value::Array(items) => items.iter().for_each(|item| hash_texts(item, md5)),
        Value::Object(members) => members.iter().for_each(|(name, value)| {
            md5.update(name);
            hash_texts(value, md5);
        }),
        _ => {}
    }
}

/// Fails if a definition with texts of `len` bytes is beyond the limits.
pub(super) fn check_size(definition: &Definition, len: usize) -> Result<(), Miss> {
    match definition.references.len() <= MAX_REFERENCES && len <= MAX_TEXT_BYTES {
        true => Ok(()),
        false => {
            Err(Miss::Unusable(format!("it has over {MAX_REFERENCES} references, or over 16 MiB of text")))
        }
    }
}

/// Splits `:.test:orders-value` into `:.test:` and the rest. The default context is empty.
pub(super) fn split_context(subject: &str) -> (&str, &str) {
    match subject.strip_prefix(":.").and_then(|rest| rest.split_once(':')) {
        Some(("", rest)) => ("", rest),
        Some((_, rest)) => subject.split_at(subject.len() - rest.len()),
        None => ("", subject),
    }
}

/// Ids are unique only within a context. Like the registry, this prefers the topic's own subject, and then the default context.
pub(super) fn choose<P: Ord + Copy>(subjects: &BTreeMap<Box<str>, P>, wanted: &str) -> Result<P, Miss> {
    let rank = |subject: &str| {
        let (context, name) = split_context(subject);
        (name == wanted, context.is_empty())
    };
    let best = subjects.keys().map(|subject| rank(subject)).max();
    let candidates = || subjects.iter().filter(|(subject, _)| Some(rank(subject)) == best);
    let contexts: BTreeSet<_> = candidates().map(|(subject, _)| split_context(subject).0).collect();
    let newest = candidates().map(|(_, place)| *place).max().filter(|_| contexts.len() == 1);
    newest.ok_or_else(|| {
        Miss::Unusable(format!("several contexts have this id: {}", Vec::from_iter(contexts).join(" ")))
    })
}
