//! The value of `key_schema` or `value_schema`, as an option or as a string in a line of `.jsonl`.

use crate::decode::ids::{IdKind, Part, SchemaId};

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rule {
    /// As the user has written it.
    pub(super) name: String,
    pub(super) target: Target,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Target {
    Id(SchemaId),
    /// The newest version of this subject: `latest` or `subject:NAME`.
    Subject(String),
    /// A file or a type in the folder.
    InFolder,
    /// The file that is named after the topic's subject. No option has named it.
    OfTopic,
}

impl Rule {
    pub(super) fn parse(topic: &str, part: Part, name: &str) -> Self {
        let target = match (name.parse::<u32>(), name.strip_prefix("subject:")) {
            (Ok(number), _) => Target::Id(SchemaId { part, kind: IdKind::Registry, number: number.into() }),
            (_, Some(subject)) => Target::Subject(subject.to_owned()),
            _ if name == "latest" => Target::Subject(subject(topic, part)),
            _ => Target::InFolder,
        };
        Self { name: name.to_owned(), target }
    }

    /// The configuration has made each path absolute that is not a name in the folder.
    pub(super) fn is_path(&self) -> bool {
        self.name.starts_with('/')
    }

    pub(super) const fn is_subject(&self) -> bool {
        matches!(self.target, Target::Subject(_))
    }
}

/// The subject that serializers use by default.
pub(super) fn subject(topic: &str, part: Part) -> String {
    format!("{topic}-{}", part.name())
}
