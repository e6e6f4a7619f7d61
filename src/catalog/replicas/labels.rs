//! The names of a topic's partitions in a mount, if several have the same number.
//!
//! | name | partition |
//! |---|---|
//! | `0` | the copy that Kafka would serve |
//! | `0.source-N` | the Nth copy, in the order of the sources |
//! | `0-ID`, `0.delete-ID` | a later copy in a tiered store, or a second leftover, with the first characters of its id |

use std::collections::{HashMap, HashSet};

use crate::catalog::replicas::{Choices, is_replica};
use crate::log::source::PartitionInfo;
use crate::units::printable::is_printable;

pub(in crate::catalog) const FIRST_COPY: &str = ".source-1";

/// The labels that were given so far.
#[derive(Default)]
pub(in crate::catalog) struct Labels {
    /// The last N of `.source-N`, by topic and listed label.
    counts: HashMap<(String, String), usize>,
    with_id: HashSet<(String, String)>,
}

impl Labels {
    /// Returns the label of a source's next partition. The chosen one of several copies also gets a second label.
    pub(in crate::catalog) fn assign(
        &mut self,
        source: usize,
        info: &PartitionInfo,
        choices: &Choices,
    ) -> (String, Option<String>) {
        let later = self.of_later_copy(info);
        let Some(choice) = choices.get(&info.name.topic).filter(|_| is_replica(info)) else {
            return (later.unwrap_or_else(|| info.label.clone()), None);
        };
        let own = later.unwrap_or_else(|| format!("{}{FIRST_COPY}", info.label));
        if choice.is_chosen(source, info) {
            (info.label.clone(), choice.has_several(info.name.partition).then_some(own))
        } else {
            (own, None)
        }
    }

    /// Returns `None` for the first partition with its listed label.
    fn of_later_copy(&mut self, info: &PartitionInfo) -> Option<String> {
        let PartitionInfo { name, label, distinction, .. } = info;
        let count = self.counts.entry((name.topic.clone(), label.clone())).or_default();
        if let Some(id) = distinction.as_ref().filter(|_| *count > 0) {
            let id: String = id.chars().filter(|letter| is_printable(*letter)).take(8).collect();
            let label = format!("{label}-{id}");
            if self.with_id.insert((name.topic.clone(), label.clone())) {
                return Some(label);
            }
        }
        *count += 1;
        (*count > 1).then(|| format!("{label}.source-{count}"))
    }
}
