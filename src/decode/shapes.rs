//! The types of a schema without comments, layout and defaults. Two schemas with the same shapes read all bytes alike.

use std::collections::{BTreeMap, BTreeSet};

/// The shape of each named type by its full name, and that of the whole schema as [`ROOT`].
#[derive(Debug, Clone, Default)]
pub(super) struct Shapes(pub(super) BTreeMap<String, Shape>);

/// The name of the type with which a payload begins.
pub(super) const ROOT: &str = "";

#[derive(Debug, Clone, Default)]
pub(super) struct Shape {
    /// Has other named types only as their names.
    pub(super) text: String,
    /// Those names, as the schema spells them.
    pub(super) uses: Vec<String>,
}

impl Shapes {
    /// Returns the full names of the types.
    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str).filter(|name| *name != ROOT)
    }

    /// Whether `other` has another shape for this type, or for one that it uses. A type that only one of them defines doesn't count.
    pub(super) fn differ(&self, other: &Self, name: &str) -> bool {
        // Names in Protobuf are relative, so all types count that may be meant.
        let mut by_last_word = BTreeMap::<_, Vec<_>>::new();
        for full in self.names() {
            by_last_word.entry(last_word(full)).or_default().push(full);
        }
        let mut open = vec![name];
        let mut followed = BTreeSet::new();
        while let Some(name) = open.pop() {
            let Some(own) = self.0.get(name) else { continue };
            if other.0.get(name).is_some_and(|other| other.text != own.text) {
                return true;
            }
            let new = own.uses.iter().map(|used| last_word(used)).filter(|word| followed.insert(*word));
            open.extend(new.filter_map(|word| by_last_word.get(word)).flatten());
        }
        false
    }
}

pub(super) fn last_word(name: &str) -> &str {
    name.rsplit('.').next().unwrap_or(name)
}
