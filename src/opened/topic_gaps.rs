//! Finds the gaps that are known before a record is read, and those that lie in no partition. Files and streams both ask here.
//! [`crate::view::records::gaps`] has the gaps that a partition's own files show.

use std::ops::Range;
use std::path::Path;

use crate::catalog::Tree;
use crate::catalog::abandoned::Abandoned;
use crate::catalog::coordinators::spread::Spread;
use crate::log::LogError;
use crate::log::gap::{Cause, Gap};
use crate::log::partition::ALL_OFFSETS;
use crate::opened::metadata;
use crate::opened::source::Opened;
use crate::units::printable::counted;
use crate::units::{Offset, PartitionId, Timestamp};
use crate::view::error::ViewError;
use crate::view::records::partition_view::PartitionView;
use crate::view::records::snapshot::Snapshot;

/// The most ranges of absent partitions that a message names.
const MAX_NAMED: usize = 10;

/// The offsets that a user has asked for in one partition. They may reach beyond the log.
pub(crate) struct AskedRange {
    pub(crate) offsets: Range<Offset>,
    /// The time whose first record begins the range, if the log has earlier records.
    pub(crate) since: Option<Timestamp>,
    /// Whether it is a single record or segment, which the rest of the log doesn't concern.
    pub(crate) is_fixed: bool,
    /// See [`Snapshot::past_open_transactions`].
    pub(crate) passes_open_transactions: bool,
}

/// Returns the gaps of a range that are known before it is read.
pub(crate) fn known_before(
    tree: &Tree,
    snapshot: &Snapshot,
    asked: &AskedRange,
) -> Result<Vec<Gap>, LogError> {
    let (partition, offsets) = (&snapshot.partition, &asked.offsets);
    let mut gaps = snapshot.gaps_before(offsets)?;
    gaps.extend(tree.replica_gaps(partition).iter().filter(|gap| gap.touches(offsets)).cloned());
    if !asked.is_fixed {
        gaps.extend(tree.outdated_choice(partition));
    }
    if !asked.passes_open_transactions {
        gaps.extend(snapshot.passed_cut(offsets.end)?);
    }
    if let Some(time) = asked.since {
        gaps.extend(snapshot.gaps_skipped_by_time(time, offsets.start)?);
    }
    Ok(gaps)
}

/// Obeys `on_damage` for an answer from the files of a coordinators' topic, or from `only` one of its partitions.
pub(crate) fn check_state_topic(
    opened: &Opened,
    tree: &Tree,
    topic: &str,
    only: Option<PartitionId>,
    spread: &Spread,
) -> Result<(), ViewError> {
    let mut gaps = tree.archive_gaps().to_vec();
    for partition in tree.numbered(topic).filter(|partition| !partition.is_live()) {
        let number = partition.name.partition;
        if only.is_some_and(|only| only != number) {
            continue;
        }
        gaps.extend_from_slice(tree.replica_gaps(partition));
        if !spread.missing.contains(&number) {
            gaps.extend(partition.lost_start()?.into_iter().chain(partition.lost_end()?));
        }
        let place = partition.origin.path();
        if spread.damaged.contains(&number) {
            gaps.push(Gap::at(
                place,
                Cause::Lost,
                "corrupt data may hide newer commits or states than those shown",
            ));
        } else if spread.missing.contains(&number) && !opened.of_topic(topic).scope().skips_faults() {
            gaps.push(Gap::at(place, Cause::Unreadable, "some of its records can't be read"));
        }
    }
    obey(opened, topic, gaps)
}

pub(crate) fn obey(opened: &Opened, topic: &str, gaps: Vec<Gap>) -> Result<(), ViewError> {
    opened.of_topic(topic).scope().check(gaps, &opened.views.shared.warnings)
}

/// Returns the gaps of a topic that lie in none of its partitions.
pub(crate) fn of_topic(opened: &Opened, tree: &Tree, topic: &str) -> Vec<Gap> {
    let mut gaps = tree.listing_gaps(&|other| other == topic);
    gaps.extend(tree.mixed_topics(topic));
    // A user who names one partition's directory, or one broker, knows that there are others.
    if opened.source.data_directories().next().is_some() {
        gaps.extend(absent_partitions(opened, tree, topic));
    }
    gaps.extend(abandoned(opened, tree, topic));
    gaps
}

/// Warns the reader of a partition that has a stray or deleted copy. A copy that the user names by its label has no such gaps.
pub(crate) fn beside_partition(opened: &Opened, tree: &Tree, topic: &str, label: &str) -> Vec<Gap> {
    let has_copies = label.parse().is_ok_and(|number| tree.has_copies(topic, number));
    if has_copies { abandoned(opened, tree, topic) } else { Vec::new() }
}

/// Names the segment files that a search of these partitions leaves out. A running broker deletes its own within a minute, so
/// those count only for a user who has asked for deleted records.
pub(crate) fn of_search<'a>(views: impl Iterator<Item = &'a PartitionView>) -> Option<Gap> {
    let local = views.filter(|view| !view.partition.read_cost().is_far());
    let files = local.flat_map(|view| {
        let paths = view.partition.unread_logs();
        let is_passing = !paths.is_empty() && !view.scope.from_first_segment && view.partition.is_in_use();
        paths
            .into_iter()
            .filter(move |path| !is_passing || path.extension().is_none_or(|suffix| suffix != "deleted"))
    });
    let files = Vec::from_iter(files);
    let (first, others) = files.split_first()?;
    let more = if others.is_empty() {
        String::new()
    } else {
        format!(", like {} that `topicfs verify` lists", counted(others.len(), "more file"))
    };
    let text = format!(
        "not searched, since it is no segment of its partition{more}. To search such a file, pass it as SOURCE"
    );
    Some(Gap::at(first, Cause::Unexplained, text))
}

/// Names the stray and deleted partitions of a topic, which may have been created again.
fn abandoned(opened: &Opened, tree: &Tree, topic: &str) -> Vec<Gap> {
    opened.source.abandoned_of(tree, topic).iter().map(Abandoned::gap).collect()
}

/// Returns the gaps that make the start and end offsets of a topic wrong. The overview itself names unreadable partitions.
pub(crate) fn of_overview(opened: &Opened, tree: &Tree, topic: &str) -> Vec<Gap> {
    let mut gaps = of_topic(opened, tree, topic);
    for partition in tree.numbered(topic).filter(|partition| !partition.is_live()) {
        let view = opened.views.get_or_temporary(&topic.into(), &opened.of_topic(topic), partition);
        gaps.extend_from_slice(tree.replica_gaps(partition));
        gaps.extend(Snapshot::new(view).gaps_around(&ALL_OFFSETS).unwrap_or_default());
    }
    gaps
}

/// Returns the number of a topic's partitions. A directory may hold only some of them.
pub(crate) fn partition_count(opened: &Opened, tree: &Tree, topic: &str) -> PartitionId {
    let last = tree
        .numbered(topic)
        .last()
        .map(|last| last.last_checkpointed_sibling().unwrap_or(last.name.partition));
    let noted = || tree.numbered(topic).next()?.noted(|note| Some(note.description.partitions));
    partition_count_in_metadata(opened, tree, topic)
        .or_else(noted)
        .max(last.map(|last| last.saturating_add(1)))
        .unwrap_or(0)
}

/// Returns the number of partitions that the metadata on a disk gives a topic.
pub(crate) fn partition_count_in_metadata(opened: &Opened, tree: &Tree, topic: &str) -> Option<PartitionId> {
    let own_directory = opened.source.data_directory_of_all(topic);
    // A topic on a local disk must stay readable while another data directory hangs.
    let is_local = own_directory.is_some_and(|path| tree.remote_device(&path).is_none());
    let configs = match opened.source.has_local_files() {
        true if is_local => metadata::cluster_now(opened),
        true => Some(opened.cluster.now()),
        false => None,
    };
    configs?.partitions(topic)
}

/// Names the partitions of a topic that the source doesn't hold.
pub(crate) fn absent_partitions(opened: &Opened, tree: &Tree, topic: &str) -> Option<Gap> {
    let held = tree.numbered(topic).map(|partition| partition.name.partition);
    let mut names = Vec::new();
    let mut next = 0;
    for number in held.chain([partition_count(opened, tree, topic)]) {
        match number - next {
            ..=0 => {}
            1 => names.push(format!("{topic}/{next}")),
            _ => names.push(format!("{topic}/{next}-{}", number - 1)),
        }
        next = number.saturating_add(1);
    }
    let more = if names.len() > MAX_NAMED { " and others" } else { "" };
    names.truncate(MAX_NAMED);
    // With several copies of a partition, the pattern would match each of them.
    let has_copies = tree.listed(topic).len() > tree.numbered(topic).count();
    let others = if has_copies {
        "name the others one by one".to_owned()
    } else {
        format!("'{topic}/*' means the others")
    };
    let text =
        format!("the topic also has {}{more}, which the source doesn't hold; {others}", names.join(", "));
    (!names.is_empty()).then(|| Gap::at(Path::new(&opened.source.spec), Cause::AbsentPartition, text))
}
