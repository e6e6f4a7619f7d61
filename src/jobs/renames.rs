//! The new names that `--rename OLD=NEW` gives to topics.

use std::collections::BTreeMap;

use anyhow::{Context as _, ensure};

/// As OLD, it stands for all topics that no other pair names. In NEW, it stands for their old names.
pub(crate) const ALL: &str = "*";

#[derive(Debug, Default)]
pub(crate) struct Renames {
    /// New names by old ones.
    pub(crate) named: BTreeMap<String, String>,
    /// The texts before and behind the old name of any other topic.
    around: Option<(String, String)>,
}

impl Renames {
    pub(crate) fn new(pairs: &[(String, String)]) -> anyhow::Result<Self> {
        let mut named = BTreeMap::from_iter(pairs.iter().cloned());
        ensure!(named.len() == pairs.len(), "--rename: a topic is renamed twice");
        let around = named.remove(ALL).map(|new| {
            let around = new.split_once(ALL).map(|(before, behind)| (before.to_owned(), behind.to_owned()));
            around.with_context(|| {
                format!("--rename '*={new}': NEW needs a * for the old name, as in '*=*-copy'")
            })
        });
        Ok(Self { named, around: around.transpose()? })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.named.is_empty() && self.around.is_none()
    }

    pub(crate) fn new_name(&self, old: &str) -> String {
        match (self.named.get(old), &self.around) {
            (Some(new), _) => new.clone(),
            (None, Some((before, behind))) => format!("{before}{old}{behind}"),
            (None, None) => old.to_owned(),
        }
    }

    /// Returns the topic that gets this name. `None` if there is none, since the topic of this name gets another.
    pub(crate) fn old_name<'a>(&'a self, new: &'a str) -> Option<&'a str> {
        let named = self.named.iter().find(|(_, other)| *other == new).map(|(old, _)| old.as_str());
        let other = match &self.around {
            Some((before, behind)) => new.strip_prefix(before).and_then(|rest| rest.strip_suffix(behind)),
            None => Some(new),
        };
        named.or_else(|| other.filter(|old| !self.named.contains_key(*old)))
    }
}

pub(crate) fn parse_pair(text: &str) -> Result<(String, String), &'static str> {
    let (old, new) = text.split_once('=').ok_or("expected OLD=NEW, such as orders=orders-restored")?;
    Ok((old.to_owned(), new.to_owned()))
}
