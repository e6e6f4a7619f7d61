//! Turns a batch into its visible records.

use std::sync::Arc;

use crate::format::batch::Batch;
use crate::log::transactions::TransactionOutcomes;

/// Decides which batches of one segment have visible records.
#[derive(Debug, Clone)]
pub struct Visibility(pub(in crate::view) Option<Arc<TransactionOutcomes>>);

impl Visibility {
    /// Whether readers see the records of a batch. Control batches have none, and `read_committed` hides aborted transactions.
    pub fn shows(&self, batch: &Batch<'_>) -> bool {
        let header = &batch.header;
        if header.is_control {
            return false;
        }
        let (Some(outcomes), Some(producer)) = (&self.0, header.producer_id) else { return true };
        !(header.is_transactional && outcomes.is_aborted(producer, header.first_known()))
    }
}
