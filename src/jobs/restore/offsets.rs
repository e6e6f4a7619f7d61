//! Maps old offsets to new ones, for the groups and for `--offsets-file`.
//!
//! An offset goes to the first restored record at or after it, or else to the end. It may have pointed at a marker, at an
//! aborted record or into a gap.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufWriter, Write};
use std::path::Path;

use anyhow::{Context as _, ensure};
use tempfile::NamedTempFile;

use super::plan::{CREW, Restore, TopicPlan};
use crate::jobs::commits::{self, GroupOffsets};
use crate::jobs::copy::offset_map::{OffsetMap, Span};
use crate::jobs::copy::state::{State, StateFile};
use crate::jobs::observer::path_of;
use crate::reader::plan::count;
use crate::storage::files::head_of;
use crate::units::{Offset, PartitionId, TopicPartition};

const HEADER: &str = "topic,partition,old_offset,new_offset,count,new_topic";

/// A topic whose records are stored.
pub(super) struct Loaded<'a> {
    pub(super) plan: &'a TopicPlan,
    pub(super) state: State,
    pub(super) map: OffsetMap,
    pub(super) _lock: StateFile,
}

/// The partitions of a group, each with its new offset and its metadata.
pub(super) type NewCommits<'a> = Vec<(TopicPartition, Offset, &'a str)>;

impl Loaded<'_> {
    /// Returns the new offset for each one that a group has committed.
    fn map_commits(&self) -> io::Result<BTreeMap<(PartitionId, Offset), Offset>> {
        let mut open: BTreeSet<_> = self
            .plan
            .commits
            .values()
            .flatten()
            .map(|(partition, commit)| (*partition, commit.offset))
            .collect();
        let mut mapped = BTreeMap::new();
        self.map.for_each(|Span { partition, old, new_start }| {
            while let Some(&place @ (_, offset)) =
                open.range((partition, Offset(i64::MIN))..(partition, old.end)).next()
            {
                open.remove(&place);
                mapped.insert(place, new_start.plus(offset.max(old.start).0 - old.start.0));
            }
            Ok(())
        })?;
        let end = |partition| Offset(self.state.partitions.get(&partition).map_or(0, |place| place.end));
        mapped.extend(open.into_iter().map(|place| (place, end(place.0))));
        Ok(mapped)
    }

    /// Writes one row for each span, and one without records for the end of each partition.
    fn write_rows(&self, out: &mut impl Write) -> io::Result<()> {
        let TopicPlan { source, name, .. } = self.plan;
        let mut write = |Span { partition, old, new_start }| {
            writeln!(out, "{},{partition},{},{new_start},{},{name}", source.topic, old.start, count(&old))
        };
        let mut last: BTreeMap<PartitionId, Span> = BTreeMap::new();
        self.map.for_each(|span| {
            match last.get_mut(&span.partition).filter(|last| last.old.end == span.old.start) {
                Some(last) => {
                    last.old.end = span.old.end;
                    Ok(())
                }
                None => last.insert(span.partition, span).map_or(Ok(()), &mut write),
            }
        })?;
        for (partition, place) in &self.state.partitions {
            last.remove(partition).map_or(Ok(()), &mut write)?;
            write(Span {
                partition: *partition,
                old: Offset(place.next)..Offset(place.next),
                new_start: Offset(place.end),
            })?;
        }
        Ok(())
    }
}

impl Restore<'_> {
    /// Returns the number of groups that have all their offsets.
    pub(super) fn commit_groups(
        &self,
        loaded: &[Loaded<'_>],
        faults: &mut BTreeSet<String>,
    ) -> anyhow::Result<usize> {
        let mut groups: BTreeMap<&str, NewCommits<'_>> = BTreeMap::new();
        for topic in loaded.iter().filter(|topic| !topic.plan.commits.is_empty()) {
            let mapped = topic.map_commits().context("reading the map of offsets")?;
            for (group, commits) in &topic.plan.commits {
                groups.entry(group).or_default().extend(commits.iter().map(|(partition, commit)| {
                    let name = TopicPartition { topic: topic.plan.name.clone(), partition: *partition };
                    (name, mapped[&(*partition, commit.offset)], commit.metadata.as_str())
                }));
            }
        }
        self.set_groups(groups, faults)
    }

    pub(super) fn set_groups(
        &self,
        groups: BTreeMap<&str, NewCommits<'_>>,
        faults: &mut BTreeSet<String>,
    ) -> anyhow::Result<usize> {
        let present = if self.request.resume && !groups.is_empty() {
            commits::read(&self.present)
        } else {
            GroupOffsets::default()
        };
        let mut committed = 0;
        CREW.each(
            &Vec::from_iter(groups),
            |(group, commits)| self.commit(group, commits, &present),
            |result| {
                committed += usize::from(result.is_ok());
                faults.extend(result.err().map(|error| format!("{error:#}; --resume tries again")));
                anyhow::Ok(())
            },
        )?;
        Ok(committed)
    }

    /// A group that has read on since an earlier attempt is not set back.
    fn commit(&self, group: &str, commits: &NewCommits<'_>, present: &GroupOffsets) -> anyhow::Result<()> {
        let present_offset = |name: &TopicPartition| {
            Some(present.by_topic.get(&name.topic)?.get(group)?.get(&name.partition)?.offset)
        };
        let all = commits.iter().map(|(name, offset, metadata)| (name, *offset, *metadata));
        let (passed, wanted): (Vec<_>, Vec<_>) =
            all.partition(|(name, offset, _)| present_offset(name) > Some(*offset));
        if let Some((name, ..)) = passed.first() {
            self.observer.warn(format!(
                "the group {group} keeps its offsets where it has already read further in the destination, for example in {}",
                path_of(name)
            ));
        }
        if wanted.is_empty() {
            return Ok(());
        }
        let results = self.remote.cluster.commit(None, group, &wanted);
        results
            .and_then(|results| results.into_iter().collect())
            .with_context(|| format!("the offsets of the group {group}"))
    }

    /// Only a map is ever replaced, and only by `--resume`.
    pub(super) fn check_offsets_file(&self) -> anyhow::Result<()> {
        let Some(path) = &self.request.offsets_file else { return Ok(()) };
        let is_map = || head_of(path, HEADER.len()).is_ok_and(|head| head == HEADER.as_bytes());
        let is_free = path
            .symlink_metadata()
            .map_or(true, |file| file.is_file() && (file.len() == 0 || self.request.resume && is_map()));
        ensure!(is_free, "--offsets-file {}: the file exists; choose a new file name", path.display());
        draft_of(path).map(drop)
    }

    pub(super) fn write_offsets_file(&self, loaded: &[Loaded<'_>]) -> anyhow::Result<()> {
        let Some(path) = &self.request.offsets_file else { return Ok(()) };
        let mut out = BufWriter::new(draft_of(path)?);
        let write = || {
            writeln!(out, "{HEADER}")?;
            loaded.iter().try_for_each(|topic| topic.write_rows(&mut out))?;
            let draft = out.into_inner()?;
            draft.as_file().sync_data()?;
            anyhow::Ok(draft.persist(path)?)
        };
        write().map(drop).with_context(|| format!("--offsets-file {}", path.display()))
    }
}

fn draft_of(path: &Path) -> anyhow::Result<NamedTempFile> {
    NamedTempFile::new_in(path.parent().unwrap_or(path))
        .with_context(|| format!("--offsets-file {}", path.display()))
}
