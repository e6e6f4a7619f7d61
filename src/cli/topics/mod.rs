//! `topicfs topics`: one line for each topic, or a description of one.
//!
//! | module | content |
//! |---|---|
//! | `facts` | collects the values of all topics, in a few round trips |
//! | `histogram` | counts a topic's records over time |
//! | `tables` | the text for people |

mod facts;
mod histogram;
mod tables;

use std::cmp::Reverse;
use std::collections::HashSet;
use std::process::ExitCode;

use serde::Serialize;

use super::args::{TopicOrder, TopicsArgs};
use super::messages::{counted, result_bytes};
use super::paths::open_for;
use super::report::print_json;
use super::status::{self, FOUND_WRONG, Reading};
use crate::fs::mounted::Fs;
use crate::log::gap::Cause;
use crate::log::pattern::Pattern;
use crate::opened::hints::near;
use crate::opened::topic_gaps;
use facts::{PartitionFacts, TopicFacts};
use histogram::Bar;

/// The most unreadable partitions whose causes are named.
const MAX_CAUSES: usize = 3;
/// The most gaps that are named. A broker of a large cluster lacks partitions of nearly every topic.
const MAX_GAPS: usize = 10;

/// The JSON object of a topic that the user has named.
#[derive(Serialize)]
struct Description<'a> {
    #[serde(flatten)]
    topic: &'a TopicFacts,
    by_partition: &'a [PartitionFacts],
    histogram: Option<Vec<Bar>>,
}

/// Runs `topicfs topics`.
pub(super) fn run(args: &TopicsArgs) -> anyhow::Result<ExitCode> {
    let text = args.topic.as_deref().map_or("*", |text| text.trim_end_matches('/'));
    let pattern = Pattern::parse(text)?;
    let (source, config) = args.options.load_for(&args.source)?;
    let fs = open_for(&source, &config, &args.topic)?;
    let tree = fs.source.tree();
    let is_matched = |topic: &&str| {
        let mut labels = tree.numbered(topic).map(|partition| partition.name.partition.to_string());
        pattern.matches_topic(topic)
            && (pattern.label().is_none() || labels.any(|label| pattern.matches_label(&label)))
    };
    let names: Vec<_> = tree.topics.keys().map(String::as_str).filter(is_matched).collect();
    let mut topics = facts::of_topics(&fs, &tree, &names);
    if args.sort == TopicOrder::Size {
        topics.sort_by_key(|topic| Reverse((topic.bytes, topic.records)));
    }
    let mut faults = unreadable(&topics);
    match &topics[..] {
        [] if args.topic.is_none() => {
            eprintln!("topicfs: the source has no topic, or none that this user may see");
        }
        [] if pattern.label().is_some() => {
            faults.push(fs.source.absence(text, "the source has no such partition"));
        }
        [] => {
            let near = near(text, tree.topics.keys().map(String::as_str))
                .map(|near| format!("; did you mean {near}?"));
            let cause = format!("the source has no such topic{}", near.unwrap_or_default());
            faults.push(fs.source.absence(text, &cause));
        }
        [topic] if pattern.spells_topic(&topic.topic) && (args.json || topic.partitions > 0) => faults
            .extend(describe(&fs, topic, args).err().map(|error| format!("{text}: no histogram: {error}"))),
        _ if args.json => topics.iter().for_each(print_json),
        _ => result_bytes(tables::topics(&topics)),
    }
    if pattern.label().is_some() && !topics.is_empty() {
        eprintln!(
            "topicfs: {text}: these are whole topics; `topicfs cat SOURCE TOPIC/PARTITION/info` describes one partition"
        );
    }
    note_missing_rights(&fs, &topics);
    faults.iter().for_each(|fault| eprintln!("topicfs: {fault}"));
    let status = report_gaps(&fs, &topics);
    Ok(ExitCode::from(if faults.is_empty() { status } else { FOUND_WRONG }))
}

/// Names the gaps that make the numbers of the topics wrong. Returns the exit code.
fn report_gaps(fs: &Fs, topics: &[TopicFacts]) -> u8 {
    let tree = fs.source.tree();
    let of_source = ("", [tree.archive_gaps(), &tree.listing_gaps(&|_| true)].concat());
    let of_topics = topics
        .iter()
        .map(|topic| (&*topic.topic, topic_gaps::of_overview(&fs.opened, &fs.source.tree(), &topic.topic)));
    let mut named = HashSet::new();
    let mut all = Vec::new();
    for (topic, gaps) in std::iter::once(of_source).chain(of_topics) {
        let scope = fs.of_topic(topic).scope();
        let new = gaps.into_iter().filter(|gap| named.insert(gap.to_string()));
        all.extend(new.map(|gap| (status::of_gap(Reading::Topics, scope, &gap), gap)));
    }
    all.sort_by_key(|(status, gap)| {
        Reverse((*status, gap.is_fault() && !gap.is_of_request(), gap.cause() == Cause::OtherReplica))
    });
    all.iter().take(MAX_GAPS).for_each(|(_, gap)| eprintln!("topicfs: {gap}"));
    if all.len() > MAX_GAPS {
        eprintln!("topicfs: {} not shown", counted(all.len() - MAX_GAPS, "more message"));
    }
    all.first().map_or(0, |(status, _)| *status)
}

/// Prints a topic with its partitions and its histogram. The error concerns only the histogram.
fn describe(fs: &Fs, topic: &TopicFacts, args: &TopicsArgs) -> anyhow::Result<()> {
    if args.json {
        let bars = histogram::of(fs, topic);
        let histogram = bars.as_ref().ok().cloned();
        print_json(&Description { topic, by_partition: &topic.by_partition, histogram });
        return bars.map(drop);
    }
    // The tables come first, since the histogram may have to read a whole log on disk.
    result_bytes(format!("{}\n{}", tables::topics(std::slice::from_ref(topic)), tables::partitions(topic)));
    let bars = histogram::of(fs, topic)?;
    if !bars.is_empty() {
        result_bytes(format!("\n{}", tables::histogram(&bars, &fs.of_topic(&topic.topic).options.timezone)));
    }
    Ok(())
}

/// Names the first partitions that can't be read, and counts the others.
fn unreadable(topics: &[TopicFacts]) -> Vec<String> {
    let mut all = topics.iter().flat_map(|topic| {
        let cause = |one: &PartitionFacts| {
            Some(format!("{}/{}: {}", topic.topic, one.partition, one.unreadable.as_ref()?))
        };
        topic.by_partition.iter().filter_map(cause)
    });
    let mut named: Vec<_> = all.by_ref().take(MAX_CAUSES).collect();
    named.extend(
        Some(all.count())
            .filter(|more| *more > 0)
            .map(|more| format!("{} can't be read", counted(more, "more partition"))),
    );
    named
}

/// Says why a cluster has left whole columns unknown.
fn note_missing_rights(fs: &Fs, topics: &[TopicFacts]) {
    let lacks = |has: fn(&TopicFacts) -> bool| !topics.is_empty() && !topics.iter().any(has);
    let rights = [
        lacks(|topic| topic.by_partition.iter().any(|one| one.bytes.is_some() || one.unreadable.is_some()))
            .then_some("sizes need the DESCRIBE ACL on the cluster"),
        lacks(|topic| topic.policy.is_some())
            .then_some("policies need the DESCRIBE_CONFIGS ACL on the topics"),
    ];
    let rights: Vec<_> = rights.into_iter().flatten().collect();
    if fs.source.brokers().is_some() && !rights.is_empty() {
        eprintln!("topicfs: `-` means unknown: {}", rights.join("; "));
    }
}
