//! Applies the [notes](crate::log::notes) of a data directory to one of its partitions.

use std::ops::Range;
use std::path::Path;

use crate::format::names;
use crate::format::uuid::Uuid;
use crate::log::LogError;
use crate::log::gap::{Cause, Gap};
use crate::log::metadata::reported::TopicInCluster;
use crate::log::notes::{Loss, Notes, TopicNote};
use crate::log::partition::Partition;
use crate::log::problem::{Kind, Problem};
use crate::log::transactions::outcomes::Aborted;
use crate::storage::files;
use crate::units::Offset;

impl Partition {
    /// Returns a part of the topic's note. [`Self::noted_gaps`] reports notes that can't be read.
    pub(crate) fn noted<T>(&self, select: impl FnOnce(&TopicNote) -> Option<T>) -> Option<T> {
        self.read_note(select).ok()?
    }

    /// Returns the configuration that the topic had where it was copied from.
    pub(crate) fn noted_configs(&self) -> Option<TopicInCluster> {
        let configs = self.noted(|note| note.description.configs.clone())?;
        // A topic without an id would count as one whose policy is not known.
        Some(TopicInCluster { id: self.topic_id().or(Some(Uuid::ZERO)), configs: configs.with_layers() })
    }

    /// Returns the records that a copy or a backup is known to lack.
    pub(crate) fn noted_gaps(&self) -> Vec<Gap> {
        let path = self.origin.path();
        let directory = path.parent().unwrap_or(path);
        let gaps = self.read_note(|note| {
            let losses = note.losses.get(&self.name.partition).into_iter().flatten();
            let lost = losses.map(|Loss { offsets, cause }| {
                Gap::new(Cause::Lost, Problem::of_file(path, Kind::Hole, cause)).with_offsets(offsets.clone())
            });
            let unfinished = note.copies.iter().filter(|(_, copy)| !copy.is_finished).map(|(source, _)| {
                let topic = &self.name.topic;
                let text = format!("the copy of {source} into {topic} has not finished, so records may be missing; continue it with `topicfs copy --resume`");
                Gap::new(Cause::Lost, Problem::of_file(directory, Kind::Unfinished, text))
            });
            let warnings = note.warnings.iter().map(|text| Gap::at(self.name.topic.as_ref(), Cause::Unexplained, text));
            Some(lost.chain(unfinished).chain(warnings).collect::<Vec<_>>()).filter(|gaps| !gaps.is_empty())
        });
        gaps.map(Option::unwrap_or_default).unwrap_or_else(|error| {
            vec![Gap::at(
                directory,
                Cause::Unreadable,
                format!("it is not known whether the copies here are complete: {error}"),
            )]
        })
    }

    /// Returns the losses among these offsets that a backup has noted. Outside of the log, none of its files shows them.
    pub(crate) fn noted_losses(&self, offsets: &Range<Offset>) -> Vec<Gap> {
        let mut gaps = self.noted_gaps();
        gaps.retain(|gap| gap.offsets().is_some() && gap.touches(offsets));
        gaps
    }

    /// Returns the notes that a repair or a salvage has left beside the partition's segments.
    pub(crate) fn own_notes(&self) -> Result<Notes, LogError> {
        let directory = self.place_of_notes();
        let has_notes = !self.is_live() && files::exists(&directory.join(names::NOTES));
        if has_notes { Notes::read(directory) } else { Ok(Notes::default()) }
    }

    /// Warns of the losses that a repair has left. Within a segment, the log itself doesn't tell them from compaction.
    pub(crate) fn repaired_gaps(&self) -> Result<Vec<Gap>, LogError> {
        let directory = self.place_of_notes();
        let repairs = match self.own_notes() {
            Ok(notes) => notes.repairs,
            Err(error) => return Ok(vec![Gap::at(directory, Cause::Unexplained, error.to_string())]),
        };
        self.within_log(repairs.into_iter().map(|Loss { offsets, cause }| {
            Gap::at(&directory.join(names::NOTES), Cause::Unexplained, cause).with_offsets(offsets)
        }))
    }

    /// Returns a fault for each transaction that the notes have in doubt. If they can't be read, a reader fails at its first transaction.
    pub(crate) fn noted_doubts(&self) -> Result<Vec<Gap>, LogError> {
        let in_doubt = self.own_notes().unwrap_or_default().in_doubt;
        self.within_log(in_doubt.into_iter().map(|Aborted { producer, first, last }| {
            let text = format!(
                "the transaction of producer {} from offset {first} on doesn't count as committed, since its marker may be lost. \
                 Delete this file to read what a broker would serve",
                producer.0
            );
            Gap::at(&self.place_of_notes().join(names::NOTES), Cause::Lost, text).with_offsets(first..last)
        }))
    }

    fn place_of_notes(&self) -> &Path {
        self.origin.directory_of_files().unwrap_or_else(|| self.origin.path())
    }

    /// A loss may begin at the log's end.
    fn within_log(&self, gaps: impl Iterator<Item = Gap>) -> Result<Vec<Gap>, LogError> {
        let mut gaps = Vec::from_iter(gaps);
        if !gaps.is_empty() {
            let kept = self.first_on_disk()?..self.log_end()?.next();
            gaps.retain(|gap| gap.touches(&kept));
        }
        Ok(gaps)
    }

    /// The topic's id is compared last, since in a bucket that takes a request.
    fn read_note<T>(&self, select: impl FnOnce(&TopicNote) -> Option<T>) -> Result<Option<T>, LogError> {
        let Some(checkpoints) = self.shared.source.checkpoints(self) else { return Ok(None) };
        let Some(directory) = &checkpoints.directory else { return Ok(None) };
        let Some(notes) = checkpoints.notes.get(directory)? else { return Ok(None) };
        let Some(note) = notes.topics.get(&self.name.topic) else { return Ok(None) };
        let is_own = |id: &String| self.topic_id().is_none_or(|own| own.to_string() == *id);
        Ok(select(note).filter(|_| note.id.as_ref().is_none_or(is_own)))
    }
}
