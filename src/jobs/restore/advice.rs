//! The limits of a plan, and the steps that are left for the operator.

use std::collections::BTreeSet;

use super::offsets::Loaded;
use super::plan::{Plan, Restore, Stage};
use crate::jobs::backup::streams::{is_owner, is_repartition_topic};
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
    /// Programs keep state outside Kafka, which is newer than the source or has its old offsets.
    pub(super) fn note_outside_state(&self, plan: &mut Plan) {
        let names = plan.topics.iter().map(|topic| topic.name.as_str());
        let of_streams =
            Vec::from_iter(names.filter(|name| name.ends_with("-changelog") || is_repartition_topic(name)));
        if !of_streams.is_empty() {
            let groups = plan.groups().into_keys();
            let owners =
                Vec::from_iter(groups.filter(|group| of_streams.iter().any(|topic| is_owner(group, topic))));
            let names = some_of(if owners.is_empty() { &of_streams } else { &owners });
            plan.outside.push(format!("Delete the local state (state.dir) of each Kafka Streams instance, as for {names}. With it, results are wrong"));
        }
        if self.source.source.has_local_files() || self.request.to.is_some() {
            plan.outside.push(
                "Set back the offsets that programs such as Flink and Spark store themselves, if they lie beyond the restored ends. \
                 Such a program would skip new records"
                    .to_owned(),
            );
        }
    }

    /// Returns the steps in their order. `grown` are the topics that the source has added records to.
    pub(super) fn steps(&self, plan: &Plan, loaded: &[Loaded<'_>], grown: &[&str]) -> Vec<String> {
        if self.request.only == Some(Stage::Topics) {
            return vec!["Give the brokers the files of `topicfs salvage --flatten`, and repeat the restore with --only groups".to_owned()];
        }
        if self.request.is_interim {
            return vec!["Stop the applications, take another run, and repeat the restore with --resume and without --interim".to_owned()];
        }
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
            && self.request.only.is_none()
            && plan.topics.iter().all(|topic| topic.new_ids.is_empty())
        {
            let topics = if is_whole { "" } else { " TOPIC..." };
            let cut = if self.request.cuts_disks {
                " --cut"
            } else if self.source.options.archives.nocut {
                " -o nocut"
            } else {
                ""
            };
            steps.push(format!("Check the records before anybody writes: topicfs diff --ignore-offsets{cut} SOURCE DESTINATION{topics}"));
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
            let effect = if self.request.keeps_offsets {
                "With --keep-offsets, an old offset skips nothing, but repeats some records before a gap"
            } else {
                "A new restore with --keep-offsets would keep them"
            };
            steps.push(format!("Correct the offsets that programs store outside Kafka: they have changed in {}. {map} the map. {effect}", some_of(&moved)));
        }
        steps.extend(plan.outside.iter().chain(&plan.steps).cloned());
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
