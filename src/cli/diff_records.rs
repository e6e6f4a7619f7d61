//! `topicfs diff --ignore-offsets`: prints whether two sources have the same committed records.

use std::collections::BTreeSet;
use std::process::ExitCode;

use anyhow::ensure;
use serde_json::{Value, json};

use super::args::{DiffArgs, ReportFormat};
use super::diff_pairs::{Pairing, check_apart};
use super::job::with_warnings;
use super::messages::{counted, result_bytes};
use super::named::{Named, Partitions};
use super::status::{COULD_NOT_RUN, FOUND_WRONG};
use crate::format::names::INTERNAL_TOPICS;
use crate::jobs::compare::{Compared, compare};
use crate::jobs::cut::disks;
use crate::jobs::removals::Removed;
use crate::jobs::selection::is_service_topic;
use crate::log::gap::Gap;
use crate::opened::source::Opened;
use crate::opened::topic_gaps;
use crate::units::printable::escape_json;

pub(super) fn run(args: &DiffArgs, pairing: &Pairing, sources: &[Opened; 2]) -> anyhow::Result<ExitCode> {
    let (named, everything) = (&pairing.named, Named::new(&[])?);
    let catalogs = [&sources[0].source, &sources[1].source];
    let mut of_services = BTreeSet::new();
    let [a, b] = pairing.select(catalogs, |source| everything.partitions(source))?.map(|mut all| {
        all.retain(|_, partition| {
            !args.partitions.is_empty() || !INTERNAL_TOPICS.contains(&partition.name.topic.as_str())
        });
        let topics = all.values().map(|partition| &partition.name.topic);
        of_services.extend(topics.filter(|topic| !named.spells(topic) && is_service_topic(topic)).cloned());
        all.retain(|_, partition| !of_services.contains(&partition.name.topic));
        all
    });
    if !of_services.is_empty() {
        let names = Vec::from_iter(of_services).join(", ");
        eprintln!("topicfs: a service's internal topics are compared only if you name them: {names}");
    }
    check_apart(args, catalogs, [&a, &b])?;
    ensure!(!a.is_empty() || !b.is_empty(), "neither source has a topic to compare");
    if args.cut {
        let topics: BTreeSet<_> = a.values().map(|partition| partition.name.topic.as_str()).collect();
        disks::apply(&sources[0], &Vec::from_iter(topics))?;
    }
    let common: Vec<_> = a.keys().filter(|name| b.contains_key(*name)).collect();
    let views =
        |opened: &Opened, all: &Partitions| opened.views_of_all(common.iter().map(|name| &*all[*name]));
    let pairs: Vec<_> =
        views(&sources[0], &a)?.into_iter().zip(views(&sources[1], &b)?).map(Into::into).collect();
    let compared = with_warnings(|observer| compare([&sources[0], &sources[1]], &pairs, observer))?;
    let mut code = 0;
    let is_whole_in_b = |topic: &str| pairing.renames.old_name(topic).is_some_and(|old| named.has_whole(old));
    let mut gaps = source_gaps(&sources[0], &a, &|topic| named.has_whole(topic));
    gaps.extend(source_gaps(&sources[1], &b, &is_whole_in_b));
    for (name, mut compared) in common.iter().zip(compared) {
        print(args.format, name, describe(&compared));
        code = code.max(compared.difference.map_or(0, |_| FOUND_WRONG));
        gaps.append(&mut compared.gaps);
    }
    for (side, own, other) in [("A", &a, &b), ("B", &b, &a)] {
        for name in own.keys().filter(|name| !other.contains_key(*name)) {
            print(args.format, name, (format!("only in {side}"), json!({"equal": false, "only_in": side})));
            code = FOUND_WRONG;
        }
    }
    gaps.iter()
        .map(ToString::to_string)
        .collect::<BTreeSet<_>>()
        .iter()
        .for_each(|gap| eprintln!("topicfs: {gap}"));
    // Two disks are compared by the partitions that they hold.
    let is_fault = |gap: &Gap| gap.is_fault() && !gap.is_of_request();
    Ok(ExitCode::from(if gaps.iter().any(is_fault) { COULD_NOT_RUN } else { code }))
}

/// Returns the gaps that lie in none of the partitions.
fn source_gaps(opened: &Opened, partitions: &Partitions, is_whole: &dyn Fn(&str) -> bool) -> Vec<Gap> {
    let tree = opened.source.tree();
    let topics: BTreeSet<_> =
        partitions.values().map(|one| &one.name.topic).filter(|topic| is_whole(topic)).collect();
    let of_topics = topics.into_iter().flat_map(|topic| topic_gaps::of_topic(opened, &tree, topic));
    of_topics.chain(tree.listing_gaps(&is_whole)).chain(tree.archive_gaps().to_vec()).collect()
}

fn describe(Compared { records: [a, b], difference, removed, gaps }: &Compared) -> (String, Value) {
    let is_whole = !gaps.iter().any(Gap::is_fault);
    let text = match difference {
        _ if !is_whole => "not compared, since records are missing".to_owned(),
        None => format!("equal, {}{}", counted(*a, "record"), describe_removed(removed)),
        Some(offsets) => {
            let [in_a, in_b] = offsets.map(|offset| {
                offset.map_or_else(|| "the end".to_owned(), |offset| format!("offset {offset}"))
            });
            format!(
                "they differ from {in_a} of A and {in_b} of B on; A has {}, and B {b}",
                counted(*a, "record")
            )
        }
    };
    (
        text,
        json!({"equal": is_whole.then_some(difference.is_none()), "records": [a, b], "first_difference": difference, "removed": removed}),
    )
}

fn describe_removed(removed: &[Removed; 2]) -> String {
    let mut text = String::new();
    for (side, removed) in ["A", "B"].into_iter().zip(removed) {
        for (cause, count) in [("retention", removed.retention), ("compaction", removed.compaction)] {
            text.extend((count > 0).then(|| format!("; {cause} has removed {count} from {side}")));
        }
    }
    text
}

fn print(format: ReportFormat, name: &str, (text, mut json): (String, Value)) {
    json["partition"] = name.into();
    match format {
        ReportFormat::Text => println!("{name}: {text}"),
        ReportFormat::Json => result_bytes(format!("{}\n", escape_json(&json.to_string()))),
    }
}
