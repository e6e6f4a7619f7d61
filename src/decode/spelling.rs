//! The texts that a key shows in each version of its schema.
//!
//! A name such as `{"id":1001}` is encoded with each schema that the topic's keys have named, and decoded again. That adds the defaults of
//! newer fields, and gives members and numbers the order and spelling of the reader.

use std::collections::BTreeSet;

use crate::decode::answers::{KeyTexts, TopicSchemas};
use crate::decode::ids::Part;
use crate::decode::json::{as_json, push_minified};
use crate::decode::schema::Schema;
use crate::decode::tree::Json;

impl TopicSchemas {
    /// Returns the decoded keys that a name stands for, as far as their schemas are prepared.
    pub(crate) fn key_texts(&self, name: &[u8]) -> KeyTexts {
        let schemas = self.found_for(Part::Key);
        let mut last = self.last_key_texts.lock();
        if let Some((_, _, texts)) =
            last.as_ref().filter(|(own, count, _)| own == name && *count == schemas.len())
        {
            return texts.clone();
        }
        let mut texts = BTreeSet::from([name.into()]);
        texts.extend(
            std::str::from_utf8(name).map(|text| Json::Text(text.to_owned()).to_text().into_bytes().into()),
        );
        if let Some(json) = as_json(name) {
            let mut minified = Vec::new();
            push_minified(json, &mut minified);
            texts.insert(minified.into());
            let spell = |json: &str| {
                let readers = schemas.iter().filter(|_| self.resolves(Part::Key)).map(Schema::shown);
                schemas
                    .iter()
                    .chain(readers)
                    .flat_map(|schema| schema.spellings(json, self.style))
                    .collect::<Vec<_>>()
            };
            texts.extend(in_all_versions(json, spell).into_iter().map(|text| text.into_bytes().into()));
        }
        last.insert((name.to_vec(), schemas.len(), texts.into_iter().collect())).2.clone()
    }
}

/// An older version lacks the newer fields. So members that only have their defaults are left out, one after the other from the last.
fn in_all_versions(json: &str, spell: impl Fn(&str) -> Vec<String>) -> Vec<String> {
    let own = spell(json);
    let mut all = own.clone();
    for text in &own {
        let Ok(whole @ Json::Object(members)) = &Json::parse(text) else { continue };
        let mut members = members.clone();
        for index in (0..members.len()).rev() {
            let member = members.remove(index);
            let spelled = spell(&Json::Object(members.clone()).to_text());
            match spelled.contains(text) {
                true => all.extend(spelled.into_iter().filter(|other| agrees(whole, other))),
                false => members.insert(index, member),
            }
        }
    }
    all
}

/// Whether `other` has the same values in the members that both have. Another version may have another default.
fn agrees(whole: &Json<'_>, other: &str) -> bool {
    let Ok(Json::Object(members)) = Json::parse(other) else { return false };
    members.iter().all(|(name, value)| whole.get(name).is_none_or(|own| own == value))
}
