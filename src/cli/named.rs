//! Partitions that the user names on the command line.

use anyhow::anyhow;

use crate::catalog::Catalog;
use crate::format::names::PartitionDir;
pub(super) use crate::jobs::named::{Named, Partitions};
pub(super) use crate::jobs::observer::path_of as text;
use crate::units::TopicPartition;

/// Parses `TOPIC/PARTITION`.
///
/// # Errors
/// If the text has another form.
pub(super) fn parse(text: &str) -> anyhow::Result<TopicPartition> {
    let parsed =
        text.rsplit_once('/').and_then(|(topic, number)| PartitionDir::parse(&format!("{topic}-{number}")));
    Ok(parsed.ok_or_else(|| anyhow!("{text:?}: expected TOPIC/PARTITION, such as orders/0"))?.partition)
}

impl Named {
    /// Warns of the selected stray and deleted partitions. `effect` says what the command doesn't do with them.
    pub(super) fn warn_of_abandoned(&self, source: &Catalog, effect: &str) {
        for abandoned in source.abandoned() {
            if abandoned.copies.iter().any(|copy| self.has(&copy.name)) {
                eprintln!("topicfs: {effect}: {abandoned}");
            }
        }
    }
}
