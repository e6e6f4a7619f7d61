//! Renders `transactions.tsv`: transactional id, producer id, epoch, state, start, age in seconds, partitions, whether
//! the transaction hangs, and the command that ends it.
//!
//! A transaction hangs if a partition waits for its marker, and no coordinator will write one (KIP-664). Then the
//! partition's last stable offset doesn't advance, and consumers with `read_committed` get no more records.

use crate::catalog::coordinators::TRANSACTIONS_TOPIC;
use crate::catalog::coordinators::spread::Spread;
use crate::catalog::coordinators::transactional_ids::TransactionalId;
use crate::log::transactions::OpenTxn;
use crate::units::TopicPartition;
use crate::view::reports::coordinators::{push_gaps, push_number, push_text, push_time};

/// An open transaction in a partition, for which no known coordinator will write a marker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Orphan {
    /// The partition with the open transaction.
    pub partition: TopicPartition,
    /// The transaction as the partition's log describes it.
    pub open: OpenTxn,
    /// The current transactional id of the producer, if a coordinator's records have it.
    pub id: Option<String>,
    /// Whether the transaction certainly hangs. Unknown if its coordinator's state is missing, or if it is within
    /// its time limit.
    pub hangs: bool,
}

/// Renders the file for the time `now`. The partitions in `not_searched` may have more open transactions.
pub(crate) fn render(
    known: &[TransactionalId],
    orphans: &[Orphan],
    spread: &Spread,
    not_searched: &[TopicPartition],
    now: i64,
) -> Vec<u8> {
    let mut out = Vec::new();
    for txn in known {
        let started = txn.started.filter(|_| txn.is_open());
        push_text(&txn.id, &mut out);
        let is_described = txn.timeout_ms.is_some();
        push_number(Some(txn.producer.0), &mut out);
        push_number(is_described.then_some(txn.epoch.into()), &mut out);
        out.push(b'\t');
        push_text(&txn.state, &mut out);
        push_since(txn.started, started, now, &mut out);
        push_partitions(
            txn.partitions.iter().map(|(topic, partition)| format!("{topic}-{partition}")),
            &mut out,
        );
        out.extend_from_slice(if is_described { b"\tno\t-\n" } else { b"\t-\t-\n" });
    }
    for orphan in orphans {
        let Orphan { partition, open, id, hangs } = orphan;
        let since = (!open.since.is_none()).then_some(open.since.0);
        push_text(id.as_deref().unwrap_or("-"), &mut out);
        out.extend_from_slice(format!("\t{}\t{}\t-", open.producer.0, open.epoch).as_bytes());
        push_since(since, since, now, &mut out);
        push_partitions(std::iter::once(partition.to_string()), &mut out);
        let end = if *hangs {
            format!("\tyes\t{}\n", abort_command(partition, open))
        } else {
            "\t-\t-\n".to_owned()
        };
        out.extend_from_slice(end.as_bytes());
    }
    push_gaps("Transactions", TRANSACTIONS_TOPIC, spread, &mut out);
    push_not_searched(not_searched, &mut out);
    out
}

/// Appends a line that begins with `#` and names the partitions that were not searched for open transactions.
fn push_not_searched(partitions: &[TopicPartition], out: &mut Vec<u8>) {
    /// If there are more partitions, the rest is only counted.
    const MOST: usize = 10;
    if partitions.is_empty() {
        return;
    }
    let names: Vec<String> = partitions.iter().take(MOST).map(TopicPartition::to_string).collect();
    let more = match partitions.len().saturating_sub(MOST) {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    let text = format!(
        "# Not searched for open transactions, because that would take long: {}{more}.\n",
        names.join(", ")
    );
    out.extend_from_slice(text.as_bytes());
}

/// Returns the command that ends a hanging transaction. The user has to replace `HOST:PORT`.
pub(crate) fn abort_command(partition: &TopicPartition, open: &OpenTxn) -> String {
    let TopicPartition { topic, partition } = partition;
    format!(
        "kafka-transactions.sh --bootstrap-server HOST:PORT abort --topic {topic} --partition {partition} --start-offset {}",
        open.first
    )
}

fn push_since(started: Option<i64>, running: Option<i64>, now: i64, out: &mut Vec<u8>) {
    push_time(started, out);
    push_number(running.map(|since| now.saturating_sub(since).max(0) / 1000), out);
}

fn push_partitions(partitions: impl Iterator<Item = String>, out: &mut Vec<u8>) {
    let all = partitions.collect::<Vec<_>>().join(",");
    out.push(b'\t');
    push_text(if all.is_empty() { "-" } else { &all }, out);
}
