//! The way in which a job reaches its user while it runs.

use std::fmt::Display;

use crate::units::TopicPartition;
pub(crate) use crate::units::printable::counted;

/// The caller's functions. Any thread may call them.
#[derive(Clone, Copy)]
pub(crate) struct Observer<'a> {
    pub(crate) on_event: &'a (dyn Fn(Event<'_>) + Sync),
    /// Whether the user wants the job to end.
    pub(crate) is_stopped: &'a (dyn Fn() -> bool + Sync),
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Event<'a> {
    Warning(&'a str),
    /// A step begins that has this many offsets to read. With none, no progress is shown.
    Begun(&'a str, u64),
    /// So many more offsets are done.
    Advanced(u64),
}

impl Observer<'_> {
    pub(super) fn warn(self, text: impl Display) {
        (self.on_event)(Event::Warning(&text.to_string()));
    }

    pub(super) fn begin(self, step: &str, offsets: u64) {
        (self.on_event)(Event::Begun(step, offsets));
    }

    pub(super) fn advance(self, offsets: u64) {
        (self.on_event)(Event::Advanced(offsets));
    }
}

/// Returns the name of a partition, as in `orders/0`.
pub(crate) fn path_of(name: &TopicPartition) -> String {
    format!("{}/{}", name.topic, name.partition)
}

/// Joins an error and its causes. Skips a cause whose text the message already contains.
pub(crate) fn with_causes(error: &anyhow::Error) -> String {
    error.chain().map(ToString::to_string).fold(String::new(), |text, cause| match text.as_str() {
        "" => cause,
        _ if text.contains(&cause) => text,
        _ => format!("{text}: {cause}"),
    })
}
