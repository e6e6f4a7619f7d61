//! One line for each broker of a live cluster.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::client::{BrokerId, Metadata};
use crate::view::reports::coordinators::files::push_json_line;
use crate::view::reports::coordinators::{push_number, push_text};

#[derive(Debug, Default, Serialize)]
pub(crate) struct BrokerRow<'a> {
    id: BrokerId,
    /// `None` for a broker that has replicas, but isn't running.
    host: Option<&'a str>,
    port: Option<u16>,
    rack: Option<&'a str>,
    controller: bool,
    /// These three count only the topics that the user may see.
    partitions: i64,
    leaders: i64,
    out_of_sync: i64,
    bytes: Option<u64>,
}

pub(crate) fn rows<'a>(metadata: &'a Metadata, bytes: &BTreeMap<BrokerId, u64>) -> Vec<BrokerRow<'a>> {
    let mut rows = BTreeMap::new();
    for broker in &metadata.brokers {
        let row = BrokerRow {
            id: broker.id,
            host: Some(&broker.host),
            port: Some(broker.port),
            rack: broker.rack.as_deref(),
            controller: metadata.controller == Some(broker.id),
            bytes: bytes.get(&broker.id).copied(),
            ..BrokerRow::default()
        };
        rows.insert(broker.id, row);
    }
    for partition in metadata.topics.iter().flat_map(|topic| &topic.partitions) {
        for id in partition.replicas.iter().copied() {
            let row = rows.entry(id).or_insert_with(|| BrokerRow { id, ..BrokerRow::default() });
            row.partitions += 1;
            row.leaders += i64::from(partition.leader == Some(id));
            row.out_of_sync += i64::from(!partition.isr.contains(&id));
        }
    }
    rows.into_values().collect()
}

pub(crate) fn jsonl(rows: &[BrokerRow<'_>]) -> Vec<u8> {
    let mut out = Vec::new();
    rows.iter().for_each(|row| push_json_line(row, &mut out));
    out
}

pub(crate) fn tsv(rows: &[BrokerRow<'_>]) -> Vec<u8> {
    let mut out = Vec::new();
    for row in rows {
        out.extend(format!("{}\t", row.id).bytes());
        push_text(row.host.unwrap_or("-"), &mut out);
        push_number(row.port.map(i64::from), &mut out);
        out.push(b'\t');
        push_text(row.rack.unwrap_or("-"), &mut out);
        out.extend(if row.controller { "\tyes" } else { "\tno" }.bytes());
        for count in
            [Some(row.partitions), Some(row.leaders), Some(row.out_of_sync), row.bytes.map(u64::cast_signed)]
        {
            push_number(count, &mut out);
        }
        out.push(b'\n');
    }
    out
}
