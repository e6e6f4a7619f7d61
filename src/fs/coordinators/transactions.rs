//! Makes `transactions.tsv`, and finds the transactions that `info` names.

use std::cell::OnceCell;
use std::collections::HashMap;
use std::sync::Arc;

use crate::catalog::Tree;
use crate::catalog::coordinators::CoordinatorEntries;
use crate::catalog::coordinators::TRANSACTIONS_TOPIC;
use crate::catalog::coordinators::open_transactions::OpenTransactions;
use crate::catalog::coordinators::state_topic::copies;
use crate::catalog::coordinators::transactional_ids::TransactionalId;
use crate::fs::call::Call;
use crate::fs::error::FsError;
use crate::log::partition::Partition;
use crate::opened::metadata::stated_partitions;
use crate::opened::topic_gaps;
use crate::units::ProducerId;
use crate::view::reports::coordinators::transactions;
use crate::view::reports::info::OpenElsewhere;
use crate::write::append::now;

/// Returns all transactions that the coordinators know, sorted by transactional id.
fn known_transactions(call: &Call<'_>, tree: &Tree) -> Result<CoordinatorEntries<TransactionalId>, FsError> {
    let known = call.coordinators.transactions(tree, &stated_partitions(call.opened))?;
    let mut known = known.ok_or(FsError::NotFound)?;
    known.found.sort_by(|a, b| a.id.cmp(&b.id));
    Ok(known)
}

/// Returns a function that finds the transactional id of a producer. It finds none if `__transaction_state` is
/// large.
pub(crate) fn transactional_ids(call: &Call<'_>) -> impl Fn(ProducerId) -> Option<String> {
    let ids = OnceCell::new();
    move |producer| {
        let by_producer =
            || near_transactions(call).into_iter().flatten().map(|one| (one.producer, one.id)).collect();
        let known: &HashMap<ProducerId, String> = ids.get_or_init(by_producer);
        known.get(&producer).cloned()
    }
}

/// Returns the coordinators' transactions, sorted by transactional id, if finding them is cheap.
fn near_transactions(call: &Call<'_>) -> Option<Vec<TransactionalId>> {
    let mut known = call.near_transactions()?.found;
    known.sort_by(|a, b| a.id.cmp(&b.id));
    Some(known)
}

/// Asks the leader of a partition for its open transactions, or in a directory the coordinators.
pub(crate) fn open_elsewhere(call: &Call<'_>, partition: &Arc<Partition>) -> OpenElsewhere {
    if call.source.brokers().is_some() {
        let OpenTransactions { found, not_searched } =
            call.coordinators.open_transactions(std::slice::from_ref(partition));
        let mut open: Vec<_> = found.into_iter().map(|(_, open)| open).collect();
        open.sort_by_key(|open| open.first);
        return if not_searched.is_empty() { OpenElsewhere::Reported(open) } else { OpenElsewhere::Unknown };
    }
    let Some(mut known) = near_transactions(call) else { return OpenElsewhere::Unknown };
    let place = (partition.name.topic.clone(), partition.name.partition);
    known.retain(|one| one.is_open() && one.partitions.contains(&place));
    known.sort_by_key(|one| one.started);
    OpenElsewhere::Named(known.into_iter().map(|one| one.id).collect())
}

/// Returns the text of `transactions.tsv`.
pub(super) fn file(call: &Call<'_>) -> Result<Vec<u8>, FsError> {
    let tree = call.source.tree();
    let all: Vec<_> = tree.topics.keys().flat_map(|topic| copies(&tree, topic).into_values()).collect();
    let OpenTransactions { found: open, not_searched } = call.coordinators.open_transactions(&all);
    let known = known_transactions(call, &tree)?;
    topic_gaps::check_state_topic(call.opened, &call.tree(), TRANSACTIONS_TOPIC, None, &known.spread)?;
    call.coordinators.warn_of_hidden_transactions();
    let orphans = call.orphans(&all, open, &known);
    Ok(transactions::render(&known.found, &orphans, &known.spread, &not_searched, now().0))
}
