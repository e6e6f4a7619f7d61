//! Chooses the partitions that `topicfs diff` compares with each other.

use std::sync::Arc;

use anyhow::{anyhow, bail, ensure};

use super::args::DiffArgs;
use super::named::{Named, Partitions, text};
use crate::catalog::Catalog;
use crate::jobs::renames::{Renames, parse_pair};
use crate::jobs::selection::some_of;
use crate::log::partition::Partition;
use crate::storage::files;
use crate::units::TopicPartition;

/// The user's names, which are those in the source A.
pub(super) struct Pairing {
    pub(super) named: Named,
    pub(super) renames: Renames,
    /// Whether the user compares copies within one source, and has named no topic. The other topics would meet themselves.
    is_only_renamed: bool,
}

impl Pairing {
    pub(super) fn new(args: &DiffArgs) -> anyhow::Result<Self> {
        let parse = |pair: &String| parse_pair(pair).map_err(|cause| anyhow!("--rename {pair}: {cause}"));
        let pairs = args.renames.iter().map(parse).collect::<Result<Vec<_>, _>>()?;
        let is_only_renamed = args.a == args.b && args.partitions.is_empty() && !pairs.is_empty();
        Ok(Self { named: Named::new(&args.partitions)?, renames: Renames::new(&pairs)?, is_only_renamed })
    }

    /// Returns the selected ones of `all` partitions of each source, by their names in A.
    pub(super) fn select(
        &self,
        sources: [&Catalog; 2],
        all: impl Fn(&Catalog) -> Partitions,
    ) -> anyhow::Result<[Partitions; 2]> {
        let Self { named, renames, is_only_renamed } = self;
        let is_selected = |name: &TopicPartition| {
            named.has(name) && (!is_only_renamed || renames.old_name(&name.topic).is_none())
        };
        let mut a = all(sources[0]);
        a.retain(|_, own| is_selected(&own.name));
        let in_a = |own: Arc<Partition>| {
            let name = TopicPartition {
                topic: renames.old_name(&own.name.topic)?.to_owned(),
                partition: own.name.partition,
            };
            is_selected(&name).then_some((name, own))
        };
        let b = Vec::from_iter(all(sources[1]).into_values().filter_map(in_a));
        let found = a.values().map(|own| &own.name).chain(b.iter().map(|(name, _)| name));
        named.check(found, |name| sources.iter().find_map(|source| source.rescue_advice(name)))?;
        for (old, new) in &renames.named {
            ensure!(
                a.values().any(|own| own.name.topic == *old),
                "--rename {old}={new}: no such topic of A is compared"
            );
        }
        ensure!(
            !(*is_only_renamed && a.is_empty()),
            "--rename gives no topic of A another name, so nothing is compared"
        );
        Ok([a, b.into_iter().map(|(name, own)| (text(&name), own)).collect()])
    }
}

/// Warns of the partitions that would be compared with themselves. Whoever names two topics in one source wants another answer.
pub(super) fn check_apart(
    args: &DiffArgs,
    sources: [&Catalog; 2],
    [a, b]: [&Partitions; 2],
) -> anyhow::Result<()> {
    // Through two tunnels or endpoints, one address may mean two clusters.
    if sources[0].cluster_ids() != sources[1].cluster_ids() {
        return Ok(());
    }
    let [first, second] = sources.map(|source| {
        let cluster = source.brokers()?;
        Some((cluster.last_metadata().brokers.clone(), cluster.settings().replica))
    });
    let has_same_replicas = first.is_some() && first == second;
    let is_same = |one: &Partition, other: &Partition| {
        files::real(one.origin.path()) == files::real(other.origin.path())
            || has_same_replicas && one.name == other.name
    };
    let same = a.iter().filter(|(name, one)| b.get(*name).is_some_and(|other| is_same(one, other)));
    let same = Vec::from_iter(same.map(|(name, _)| name.as_str()));
    if same.is_empty() {
        return Ok(());
    }
    let is_topic = |name: &String| a.values().any(|own| own.name.topic == *name);
    if let [old, new] = args.partitions.as_slice()
        && args.a == args.b
        && same.len() == a.len()
        && is_topic(old)
        && is_topic(new)
    {
        bail!(
            "A and B are the same source, so each topic would be compared with itself. To compare the two topics, replace them by `{old} --rename {old}={new}`"
        );
    }
    eprintln!("topicfs: A and B are the same copy of {}, so that comparison proves nothing", some_of(&same));
    Ok(())
}
