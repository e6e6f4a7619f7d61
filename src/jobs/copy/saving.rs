//! Saves the state of a copy, and finds it again.
//!
//! A data directory gets the state in its notes too. So it tells whether it is whole, and a copy goes on from any machine.

use anyhow::Context as _;

use super::state::State;
use super::writing::{Stage, Transfer};
use crate::format::names::NOTES;
use crate::jobs::descriptions::{chosen_configs, describe};
use crate::log::notes::{CopyNote, INHERITED_CONFIGS};

/// The most places that a note names, of those that a copy lacks.
const MAX_REMARKS: usize = 100;

impl Transfer<'_> {
    /// Returns the most advanced state of an earlier copy into the topic with this id.
    pub(super) fn saved_state(&self, destination_id: Option<&str>) -> anyhow::Result<Option<State>> {
        let note =
            self.destination.note(self.topic)?.and_then(|mut note| note.copies.remove(&self.source.name()));
        let noted: Option<State> = serde_json::from_value(note.unwrap_or_default().state).context(NOTES)?;
        let is_usable = |saved: &State| saved.destination_id.as_deref() == destination_id;
        Ok(noted.into_iter().chain(self.file.read()?).filter(is_usable).max_by_key(State::records))
    }

    /// The destination must have all records of the state durably.
    pub(super) fn save(&self, state: &mut State, stage: Stage) -> anyhow::Result<()> {
        state.keep_passed_gaps();
        state.keep_filter_failure(self.source.condition.failure());
        if let Some((restoring, own)) = self.restoring.zip(state.restore.as_mut()) {
            own.map_bytes = restoring.map.sync().context("saving the map of offsets")?;
        }
        if self.destination.cluster.is_none() {
            self.note_state(state, stage)?;
        }
        self.file.write(state)
    }

    fn note_state(&self, state: &State, stage: Stage) -> anyhow::Result<()> {
        let name = self.source.name();
        let copy = CopyNote { is_finished: stage == Stage::Finished, state: serde_json::to_value(state)? };
        let prefix = format!("the copy of {name} lacks records: ");
        self.destination.change_note(self.topic, state.destination_id.as_deref(), |note| {
            // A copy of the whole topic takes over from those of single partitions.
            note.copies.retain(|other, _| other.split_once('/').is_none_or(|(topic, _)| topic != name));
            note.copies.insert(name.clone(), copy.clone());
            note.remarks.retain(|remark| !remark.starts_with(&prefix));
            note.remarks
                .extend(state.lacking().iter().take(MAX_REMARKS).map(|place| format!("{prefix}{place}")));
        })
    }

    /// Notes the source's configuration in a directory.
    pub(super) fn note_description(&self, state: &State) -> anyhow::Result<()> {
        if self.destination.cluster.is_some() || self.request.append && !self.is_new_topic {
            return Ok(());
        }
        let mut description =
            describe(&self.source.opened, &[&self.source.topic]).all.pop().unwrap_or_default();
        description.partitions = self.destination.partitions(self.topic)?.last().map_or(0, |last| last + 1);
        if let Some(configs) = &mut description.configs {
            // The sizes of segments and indexes in the options are meant for this directory.
            let chosen = chosen_configs(&self.destination.config.options, self.topic);
            configs
                .own
                .extend(chosen.into_iter().filter(|(name, _)| INHERITED_CONFIGS.contains(&name.as_str())));
        }
        self.destination.change_note(self.topic, state.destination_id.as_deref(), |note| {
            let earlier = std::mem::replace(&mut note.description, description.clone());
            note.description.configs = note.description.configs.take().or(earlier.configs);
        })
    }
}
