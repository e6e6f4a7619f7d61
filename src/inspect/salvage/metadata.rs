//! Names the topics that a controller won't know, or will configure differently, if it starts on a salvaged metadata log.

use std::collections::BTreeSet;

use crate::format::batch::Limits;
use crate::format::names::METADATA_TOPIC;
use crate::inspect::salvage::report::{OmittedFile, PartitionReport, Weight};
use crate::log::metadata::metadata_log::MetadataLog;
use crate::log::partition::Partition;

/// Compares the copied metadata with the copied partitions, and with all that is readable in the source's metadata.
pub(super) fn losses(copied: &[&Partition], reports: &[PartitionReport]) -> Vec<OmittedFile> {
    let Some(log) = copied.iter().find(|partition| partition.name.topic == METADATA_TOPIC) else {
        return Vec::new();
    };
    let report = reports.iter().find(|report| report.source == log.origin.path());
    let Some((report, directory)) = report.zip(log.origin.directory()) else { return Vec::new() };
    let segments = log.segments().unwrap_or_default();
    let limits = segments.first().map_or_else(Limits::default, |first| first.limits());
    let mut readable = MetadataLog::new(directory.to_owned(), limits);
    let mut kept = MetadataLog::new(directory.to_owned(), limits).until(report.log_end);
    readable.refresh();
    kept.refresh();
    let (unknown, changed) = compare(copied, &kept, &readable);
    // If nothing was left out, the source lacks the same metadata.
    let weight = if report.left.is_empty() { Weight::Harmless } else { Weight::Loss };
    let line = |what: &str, topics: BTreeSet<String>, advice: &str| {
        let names = Vec::from_iter(topics).join(", ");
        let cause = format!(
            "the copied metadata lacks {what} of {names}. Unless another controller has them, {advice}"
        );
        (!names.is_empty()).then(|| OmittedFile { path: directory.to_owned(), name: None, cause, weight })
    };
    let rescue = "a broker sets these partitions aside as stray. Keep the source, start the cluster, add any missing partitions, and load each of these: \
                  topicfs copy --create -o retention.ms=-1 SOURCE TOPIC kafka://HOST:PORT";
    let caution =
        "older ones apply, whose retention may delete records. Keep the source until you have set them again";
    line("partitions", unknown, rescue)
        .into_iter()
        .chain(line("the newest settings", changed, caution))
        .collect()
}

/// Returns the topics and added partitions that `kept` doesn't know, and the topics with other configurations.
fn compare(
    copied: &[&Partition],
    kept: &MetadataLog,
    readable: &MetadataLog,
) -> (BTreeSet<String>, BTreeSet<String>) {
    let (old, new) = (kept.metadata(), readable.metadata());
    let (known, logged) = (kept.replicas(), readable.replicas());
    let copied = copied.iter().filter_map(|partition| {
        Some((partition.name.topic.as_str(), (partition.topic_id()?, partition.name.partition)))
    });
    let logged = logged.keys().filter_map(|place| Some((new.topic_name(place.0)?, *place)));
    let (mut unknown, mut changed) = (BTreeSet::new(), BTreeSet::new());
    for (name, place) in copied.chain(logged).filter(|(name, _)| *name != METADATA_TOPIC) {
        if !known.contains_key(&place) {
            // Loading the whole topic would double the records of its known partitions.
            let is_added = old.topic_name(place.0).is_some();
            unknown.insert(if is_added { format!("{name}/{}", place.1) } else { name.to_owned() });
        } else if new.topic(name).is_some_and(|topic| old.topic(name) != Some(topic)) {
            changed.insert(name.to_owned());
        }
    }
    (unknown, changed)
}
