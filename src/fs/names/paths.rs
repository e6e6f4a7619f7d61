//! Turns a node back into a path. Several paths may lead to one node, so it needn't be the one that a program has used.

use crate::fs::call::Call;
use crate::fs::names::grammar::{self, ViewName};
use crate::fs::names::node::{AllItem, AllKind, Item, Node, Records, RecordsKind};
use crate::units::Period;
use crate::view::formats::record_json::iso;

/// Returns the path of a file of records, or of a dump. A key is left out, since it may be personal data.
pub(in crate::fs) fn path_of(call: &Call<'_>, node: &Node) -> Option<String> {
    let (topic, label, isolation) = match node {
        Node::Of(key, _) => (&key.topic, &*key.label, key.isolation),
        Node::OfAll(key, _) => (&key.topic, "all", key.isolation),
        _ => return None,
    };
    let is_named = node.partition().is_some_and(|key| key.has_committed_suffix);
    let view = ViewName {
        label,
        isolation: Some(isolation).filter(|isolation| is_named || *isolation != call.isolation_of(topic)),
        is_decoded: node.is_decoded(),
        is_salvaged: node.is_salvaged(),
    };
    Some(format!("{topic}/{view}/{}", path_in_view(call, node)?))
}

fn path_in_view(call: &Call<'_>, node: &Node) -> Option<String> {
    let listed = |stem: &str| Some(grammar::listed_name(stem, node.format()?, call.formats()));
    let selected = |stem: &str| Some(format!("{stem}.{}", call.formats().extension(node.format()?)));
    let of_period = |period: &Period| {
        let [from, to] = [period.from, period.to].map(|time| iso(time.0).unwrap_or_default());
        selected(&format!("by-time/{from}..{to}"))
    };
    match node {
        Node::Of(_, Item::Records(Records { kind, start, end, .. })) => match kind {
            RecordsKind::Log => listed("log"),
            RecordsKind::Tail => listed("tail"),
            RecordsKind::Segment => listed(&format!("by-segment/{}", grammar::padded(*start))),
            RecordsKind::Range => selected(&format!("by-offset/{start}..{}", (*end)?)),
        },
        Node::Of(_, Item::Timed(timed)) => of_period(&timed.period),
        Node::Of(_, Item::Table(_)) => listed("table"),
        Node::Of(_, Item::KeyRecords(_)) => selected("by-key/KEY"),
        Node::Of(_, Item::Dump(dump)) => Some(format!("dump/{}", dump.name.display())),
        Node::OfAll(_, AllItem::Records(records)) => match &records.kind {
            AllKind::Log => listed("log"),
            AllKind::Tail => listed("tail"),
            AllKind::Period(period) => of_period(period),
            AllKind::Table(_) => listed("table"),
            AllKind::Key(_) | AllKind::ShownKey(_) => selected("by-key/KEY"),
            AllKind::Range => None,
        },
        _ => None,
    }
}
