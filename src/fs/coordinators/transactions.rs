//! Makes `transactions.tsv`, and finds the transactions that `info` names.

use std::cell::OnceCell;
use std::collections::{HashMap, HashSet};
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
use crate::log::transactions::OpenTxn;
use crate::opened::metadata::stated_partitions;
use crate::opened::topic_gaps;
use crate::units::{Offset, PartitionId, ProducerId, TopicPartition};
use crate::view::reports::coordinators::transactions::{self, Orphan};
use crate::view::reports::info::OpenElsewhere;
use crate::view::scope::CHEAP_BYTES;
use crate::write::append::now;

/// How many bytes of `__transaction_state` are read to name the transactions in a partition's `info`.
const NAME_BYTES: u64 = 16 * CHEAP_BYTES;
/// Kafka's default for `transaction.max.timeout.ms`. No producer gets a longer time limit.
const MAX_TIMEOUT_MS: i64 = 15 * 60 * 1000;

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

/// Returns the coordinators' transactions if finding them is cheap.
fn near_transactions(call: &Call<'_>) -> Option<Vec<TransactionalId>> {
    let (tree, coordinators) = (call.source.tree(), &call.coordinators);
    let is_near =
        coordinators.have_transactions(&tree) && coordinators.are_transactions_near(&tree, NAME_BYTES);
    Some(is_near.then(|| known_transactions(call, &tree).ok())??.found)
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
    // Open transactions are searched before and after the coordinators' records are read. A broker writes a marker
    // before it records that the transaction has ended, and records a partition before it writes there. So only a
    // hanging transaction is open both times.
    let all: Vec<_> = tree.topics.keys().flat_map(|topic| copies(&tree, topic).into_values()).collect();
    let OpenTransactions { found: mut open, not_searched } = call.coordinators.open_transactions(&all);
    let CoordinatorEntries { found: known, spread } = known_transactions(call, &tree)?;
    topic_gaps::check_state_topic(call.opened, &call.tree(), TRANSACTIONS_TOPIC, None, &spread)?;
    call.coordinators.warn_of_hidden_transactions();
    let waiting: HashSet<(ProducerId, TopicPartition)> = known
        .iter()
        .flat_map(|transaction| {
            let partition = |(topic, partition): &(String, PartitionId)| TopicPartition {
                topic: topic.clone(),
                partition: *partition,
            };
            transaction.partitions.iter().map(move |place| (transaction.producer, partition(place)))
        })
        .collect();
    open.retain(|(partition, txn)| !waiting.contains(&(txn.producer, partition.clone())));
    let again: Vec<_> =
        all.into_iter().filter(|one| open.iter().any(|(partition, _)| *partition == one.name)).collect();
    let still_open: HashSet<(TopicPartition, ProducerId, Offset)> = match again.is_empty() {
        true => HashSet::new(),
        false => {
            let found = call.coordinators.open_transactions(&again).found.into_iter();
            found.map(|(partition, txn)| (partition, txn.producer, txn.first)).collect()
        }
    };
    open.retain(|(partition, txn)| still_open.contains(&(partition.clone(), txn.producer, txn.first)));
    // A running transaction whose id is hidden from the user looks like a hanging one.
    let is_whole = spread.count.is_some()
        && spread.missing.is_empty()
        && (open.is_empty() || call.coordinators.sees_all_transactions());
    let orphan = |(partition, open): (TopicPartition, OpenTxn)| {
        let own = known.iter().find(|known| known.producer == open.producer);
        let limit_ms = own.map_or(is_whole.then_some(MAX_TIMEOUT_MS), |own| own.timeout_ms);
        // A copy of a running broker may have the coordinator's log from a moment before the transaction began.
        let is_overdue = |limit_ms| !open.since.is_none() && now().0.saturating_sub(open.since.0) > limit_ms;
        let hangs = limit_ms.is_some_and(is_overdue) && spread.damaged.is_empty();
        Orphan { partition, open, hangs, id: own.map(|own| own.id.clone()) }
    };
    let mut orphans: Vec<Orphan> = open.into_iter().map(orphan).collect();
    orphans.sort_by(|a, b| (&a.partition, a.open.first).cmp(&(&b.partition, b.open.first)));
    Ok(transactions::render(&known, &orphans, &spread, &not_searched, now().0))
}
