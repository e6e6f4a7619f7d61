//! The topics that a command reads, so that a large archive can leave out the others.

/// The only topics that a command reads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct WantedTopics {
    pub(crate) named: Vec<String>,
    /// The topic of a registry's schemas, which the source need not have.
    pub(crate) schemas: String,
}

/// The topics of a backup that are opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Chosen<'a> {
    All,
    Only(&'a WantedTopics),
}

impl<'a> Chosen<'a> {
    /// A name that is no topic may be a file about all topics, or a mistake that needs them for its hint.
    pub(crate) fn new(wanted: Option<&'a WantedTopics>, is_topic: impl Fn(&str) -> bool) -> Self {
        wanted.filter(|wanted| wanted.named.iter().all(|name| is_topic(name))).map_or(Self::All, Self::Only)
    }

    pub(crate) fn has(self, topic: &str) -> bool {
        match self {
            Self::All => true,
            Self::Only(wanted) => wanted.schemas == topic || wanted.named.iter().any(|name| name == topic),
        }
    }
}
