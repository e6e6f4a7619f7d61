//! Finds the partitions that a search for a key may leave out (`key_partitioner`).
//!
//! Only the user can know that all producers have used one partitioner, and that no partition was added. So each topic gets a warning.

use std::collections::{BTreeMap, HashSet};
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;

use crate::decode::{may_be_envelope, may_have_framed_key};
use crate::format::key_hash::KeyHash;
use crate::opened::source::Opened;
use crate::opened::topic_gaps;
use crate::units::{PartitionId, TopicPartition};
use crate::view::error::ViewError;
use crate::view::find::cursor::Cursor;
use crate::view::records::partition_view::PartitionView;
use crate::view::records::snapshot::Snapshot;

/// Returns those of `views` that can't have a key, which is named as in `by-key`. A topic keeps all its partitions unless the key's
/// partition is among them.
pub(crate) fn ruled_out<'a>(
    opened: &Opened,
    name: &[u8],
    views: impl Iterator<Item = &'a Arc<PartitionView>>,
) -> HashSet<TopicPartition> {
    let Some(hash) = opened.options.reading.key_partitioner else { return HashSet::new() };
    let mut topics = BTreeMap::<_, Vec<_>>::new();
    views.for_each(|view| topics.entry(&view.partition.name.topic).or_default().push(view));
    let mut ruled_out = HashSet::new();
    for views in topics.values().filter(|views| views.len() > 1) {
        let Some(kept) = partitions_of_key(opened, hash, name, views) else { continue };
        let names = views.iter().map(|view| &view.partition.name);
        ruled_out.extend(names.filter(|name| !kept.contains(&name.partition)).cloned());
    }
    ruled_out
}

/// A name may stand for several stored keys: digits are a text, a `long` or an `int`. `None` if all partitions have to be read.
fn partitions_of_key(
    opened: &Opened,
    hash: KeyHash,
    name: &[u8],
    views: &[&Arc<PartitionView>],
) -> Option<Vec<PartitionId>> {
    let first = views.first()?;
    let topic = &first.partition.name.topic;
    let warn = |text: &str| {
        if opened.views.remarks.add(Path::new(topic), text) {
            tracing::warn!("{topic}: {text}");
        }
    };
    let Some(count) = known_count(opened, topic) else {
        warn(
            "key_partitioner needs the topic's number of partitions, which -o partitions=N sets. All partitions are searched",
        );
        return None;
    };
    let stored = first.renderer.stored_keys(name);
    let keys = stored.iter().map(Vec::as_slice).chain([name]);
    let numbers: Vec<_> = keys.map(|key| hash.partition(key, count)).collect::<Option<_>>()?;
    let view_of =
        |number: &PartitionId| views.iter().copied().find(|view| view.partition.name.partition == *number);
    let own: Vec<_> = numbers.iter().map(view_of).collect::<Option<_>>()?;
    // The search meets the same error, and reports it.
    let is_decoded = first
        .may_show_key_if(name, || begins_with_framed_key(name, own.iter().chain(views).copied()))
        .ok()?;
    let text = match is_decoded {
        true => "key_partitioner needs the stored bytes of a key, but these keys are decoded. All partitions are searched".to_owned(),
        false => format!(
            "only the partition that {} chooses among {count} is searched for the key. Records in other partitions are \
             missed: those of other partitioners or serializers, and those that are written while the topic has another number of partitions",
            hash.name()
        ),
    };
    warn(&text);
    (!is_decoded).then_some(numbers)
}

/// A disk or one broker of a cluster may hold only some partitions, so the highest one proves nothing.
fn known_count(opened: &Opened, topic: &str) -> Option<PartitionId> {
    let tree = opened.source.tree();
    let chosen =
        PartitionId::try_from(opened.of_topic(topic).options.partitions).ok().filter(|count| *count > 0);
    // A copy or a backup without the topic's configuration may come from such a disk.
    let noted = || {
        let first = tree.numbered(topic).next()?;
        first.noted(|note| note.description.configs.as_ref().map(|_| note.description.partitions))
    };
    chosen.or_else(|| match opened.source.brokers() {
        Some(cluster) => cluster.last_metadata().topic(topic)?.partitions.len().try_into().ok(),
        // The metadata on a disk may be older than its newest partition.
        None => topic_gaps::partition_count_in_metadata(opened, &tree, topic)
            .or_else(noted)
            .filter(|stated| *stated == topic_gaps::partition_count(opened, &tree, topic)),
    })
}

/// Whether a key in the first batch of these partitions may name a schema, or have `name` as its payload.
fn begins_with_framed_key<'a>(
    name: &[u8],
    views: impl Iterator<Item = &'a Arc<PartitionView>>,
) -> Result<bool, ViewError> {
    for view in views {
        let snapshot = Snapshot::new(view.clone());
        let may_be_payload = view.renderer.may_name_payload(name);
        let mut is_framed = None;
        Cursor::new(view.clone(), snapshot.start()?..snapshot.end()?).read_to_end(
            &snapshot,
            |_, mut records| {
                is_framed = Some(records.any(|record| {
                    may_have_framed_key(&record) || may_be_payload && record.key.is_some_and(may_be_envelope)
                }));
                ControlFlow::Break(())
            },
        )?;
        if let Some(is_framed) = is_framed {
            return Ok(is_framed);
        }
    }
    Ok(false)
}
