//! Tells whether records belong to aborted or open transactions, for a printer that knows only their offsets.

use std::collections::HashMap;

use crate::log::transactions::Labels;
use crate::opened::source::Opened;
use crate::units::{Offset, PartitionId};

/// The stretches double while the printer goes on, so that single records and whole logs both cost little.
const FIRST_STRETCH_BYTES: usize = 16 << 10;
const MAX_STRETCH_BYTES: usize = 32 << 20;

/// The last stretch of each partition, and its size in bytes.
#[derive(Default)]
pub(crate) struct TransactionLabels(HashMap<(String, PartitionId), (Labels, usize)>);

impl TransactionLabels {
    /// Returns `None` unless local files show a label. If a partition has several copies, the offset doesn't tell which one is meant.
    pub(crate) fn of(
        &mut self,
        opened: &Opened,
        topic: &str,
        number: PartitionId,
        offset: Offset,
    ) -> Option<&'static str> {
        if opened.source.read_cost().is_far() {
            return None;
        }
        let (labels, bytes) = self.0.entry((topic.to_owned(), number)).or_default();
        if !labels.offsets.contains(&offset) {
            let (start, end) = (labels.offsets.start, labels.offsets.end);
            let goes_on = (end..end.plus(end.0 - start.0)).contains(&offset);
            *bytes = if goes_on { (2 * *bytes).min(MAX_STRETCH_BYTES) } else { FIRST_STRETCH_BYTES };
            let tree = opened.source.tree();
            let partition = tree.numbered(topic).find(|partition| partition.name.partition == number);
            // The record itself was read, so a failure costs only its label.
            *labels =
                Labels::find(partition.filter(|_| !tree.has_copies(topic, number))?, offset, *bytes).ok()?;
        }
        labels.of(offset)
    }
}
