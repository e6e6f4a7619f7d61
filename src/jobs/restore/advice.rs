//! The limits of a plan, and the steps that are left for the operator.

use std::collections::BTreeSet;

use super::offsets::Loaded;
use super::plan::{Plan, Restore};
use crate::jobs::selection::some_of;

impl Plan {
    pub(super) fn note_unchecked(&mut self) {
        if self.topics.iter().filter(|topic| topic.target.present_partitions.is_none()).count() > 1 {
            self.unchecked.push(
                "whether a quota limits all new topics together. They are created before any is loaded"
                    .to_owned(),
            );
        }
        let loosened = self.topics.iter().filter(|topic| !topic.target.tightening().is_empty());
        let names: Vec<_> = loosened.map(|topic| topic.name.as_str()).collect();
        if !names.is_empty() {
            self.unchecked.push(format!("whether the real settings can follow the load of {}. The restore asks before it loads records", some_of(&names)));
        }
        let codecs: BTreeSet<_> =
            self.topics.iter().flat_map(|topic| &topic.extent.codecs).copied().collect();
        if !codecs.is_empty() {
            self.unchecked.push(format!(
                "whether the destination takes batches with {}. Kafka does",
                Vec::from_iter(codecs).join(", ")
            ));
        }
    }
}

impl Restore<'_> {
    /// Returns the steps in their order. `grown` are the topics that the source has added records to.
    pub(super) fn steps(&self, plan: &Plan, loaded: &[Loaded<'_>], grown: &[&str]) -> Vec<String> {
        let mut steps = Vec::new();
        if !grown.is_empty() {
            steps.push(format!(
                "Stop the producers of {} in the source, and repeat the restore with --resume",
                some_of(grown)
            ));
        }
        let is_whole = self.request.selection.is_whole() && self.request.renames.is_empty();
        if self.request.renames.is_empty()
            && self.request.to.is_none()
            && plan.topics.iter().all(|topic| topic.new_ids.is_empty())
        {
            let topics = if is_whole { "" } else { " TOPIC..." };
            steps.push(format!("Check the records before anybody writes: topicfs diff --ignore-offsets SOURCE DESTINATION{topics}"));
        }
        let moved: Vec<_> = loaded
            .iter()
            .filter(|topic| !topic.state.keeps_offsets())
            .map(|topic| topic.plan.name.as_str())
            .collect();
        if !moved.is_empty() {
            let map = if self.request.offsets_file.is_some() {
                "The file of --offsets-file has"
            } else {
                "--resume --offsets-file FILE writes"
            };
            steps.push(format!("Correct the offsets that programs store outside Kafka: they have changed in {}. {map} the map", some_of(&moved)));
        }
        steps.extend_from_slice(&plan.steps);
        steps.push(match plan.groups().is_empty() {
            true => {
                "Start the applications. No group was set, so consumers begin by auto.offset.reset".to_owned()
            }
            false => "Start the applications".to_owned(),
        });
        let cluster_id = self.remote.cluster.last_metadata().cluster_id.clone();
        if is_whole && self.source.source.backup().is_some_and(|run| run.holder.cluster_id != cluster_id) {
            steps.push(
                "Give the destination a backup of its own, since this one refuses another cluster".to_owned(),
            );
        }
        steps
    }
}
