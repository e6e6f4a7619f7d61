//! Makes sure that no schema id comes to mean another schema in the destination.

use anyhow::{anyhow, ensure};

use super::findings::Scans;
use super::plan::{Candidate, Plan, Remarks, Restore, Stage, TopicPlan};
use crate::client::Intent;
use crate::decode::places::registering::Registration;
use crate::decode::{Conflict, NewIds, Part, UsedIds};

impl Restore<'_> {
    /// Returns a collector of ids for each topic, or none if the ids need no comparison.
    pub(super) fn watch_ids(&self, topics: &[TopicPlan], remarks: &mut Remarks) -> Vec<UsedIds> {
        let [source, present] = [&self.source_places, &self.present_places];
        let restores_registry = topics.iter().any(|topic| {
            topic.source.topic == self.source.options.schemas_topic
                && topic.name == self.present.options.schemas_topic
        });
        if self.request.registers_schemas && present.registry.is_none() {
            remarks.obstacles.push(
                "--register-schemas needs the destination's registry: -o schema_registry=URL".to_owned(),
            );
        }
        if restores_registry && present.registry.is_none() {
            remarks
                .steps
                .push("Start the schema registry. It finds its schemas under their old ids".to_owned());
            return Vec::new();
        }
        if !present.know_ids() {
            if source.know_ids() {
                self.observer.warn("the records keep their schema ids, which can't be checked without the destination's registry; set -o schema_registry=URL");
                remarks.steps.push(
                    "Make sure that the applications' registry has the source's schemas under their old ids"
                        .to_owned(),
                );
            }
            return Vec::new();
        }
        if source.shares_registry(present) {
            self.observer.warn(
                "source and destination use the same registry, so the schema ids are assumed to be valid there",
            );
            return Vec::new();
        }
        if source.know_ids()
            && source.export().is_ok_and(|own| present.export().is_ok_and(|other| own.is_within(&other)))
        {
            return Vec::new();
        }
        topics
            .iter()
            .map(|topic| UsedIds::new((source, &topic.source.topic), (present, &topic.name)))
            .collect()
    }

    pub(super) fn plan_schemas(
        &self,
        topics: &mut [TopicPlan],
        used: Vec<UsedIds>,
        remarks: &mut Remarks,
    ) -> anyhow::Result<()> {
        for (TopicPlan { name, ids, conflicts, .. }, used) in topics.iter_mut().zip(used) {
            let ids = ids.insert(used);
            if let Some(id) = ids.first_unproven() {
                self.observer.warn(format!(
                    "{name}: {}s seem to have the schema id {id}, but the source has no schema that fits them. They keep their bytes, \
                     whatever the id means in the destination",
                    id.part.name()
                ));
            }
            *conflicts = ids.conflicts().map_err(|cause| anyhow!("{name}: {cause}"))?;
        }
        let registration = self.registration(topics, Intent::Validate)?;
        for topic in topics {
            let before = remarks.obstacles.len();
            remarks
                .obstacles
                .extend(topic.conflicts.iter().filter_map(|conflict| self.obstacle(topic, *conflict)));
            if remarks.obstacles.len() == before {
                match register(topic, registration.as_ref()) {
                    Ok(new_ids) => topic.new_ids = new_ids,
                    Err(error) => remarks.obstacles.push(error.to_string()),
                }
            }
            topic.is_refused |= remarks.obstacles.len() > before;
        }
        if let Some(registration) = registration {
            registration.remarks.take().iter().for_each(|remark| self.observer.warn(remark));
            remarks.unchecked.push(
                "whether the registry accepts the schemas from this user. They are registered before any topic is created".to_owned(),
            );
        }
        Ok(())
    }

    fn obstacle(&self, topic: &TopicPlan, Conflict { id, is_missing }: Conflict) -> Option<String> {
        let remedy = match id.part {
            Part::Key => format!(
                "Another id would change a key's partition and its identity. To keep the ids, restore {} \
                 before the registry starts, or register the schemas in the registry's IMPORT mode",
                self.source.options.schemas_topic
            ),
            Part::Value if self.request.registers_schemas => return None,
            Part::Value => "--register-schemas registers it, and rewrites the ids".to_owned(),
        };
        let fact = if is_missing {
            "which the destination's registry lacks"
        } else {
            "which means another schema in the destination"
        };
        Some(format!("{}: {}s have the schema id {id}, {fact}. {remedy}", topic.name, id.part.name()))
    }

    fn registration(&self, topics: &[TopicPlan], intent: Intent) -> anyhow::Result<Option<Registration<'_>>> {
        let is_needed =
            self.request.registers_schemas && topics.iter().any(|topic| !topic.conflicts.is_empty());
        let Some(registry) = self.present_places.registry.as_ref().filter(|_| is_needed) else {
            return Ok(None);
        };
        Ok(Some(Registration::new(
            self.source_places.export().map_err(anyhow::Error::msg)?,
            registry,
            intent,
        )))
    }

    /// Gives each topic its new ids.
    pub(super) fn register_schemas(&self, plan: &mut Plan) -> anyhow::Result<()> {
        let Some(registration) = self.registration(&plan.topics, Intent::Change)? else { return Ok(()) };
        for topic in &mut plan.topics {
            topic.new_ids = register(topic, Some(&registration))?;
        }
        plan.remarks
            .steps
            .extend(registration.remarks.take().iter().map(|remark| format!("In the registry: {remark}")));
        Ok(())
    }

    /// The registry's topic keeps all ids, but only in a cluster whose registry has not started yet.
    pub(super) fn leave_out_schemas_topic(
        &self,
        mut topics: Vec<Candidate>,
    ) -> anyhow::Result<Vec<Candidate>> {
        let name = self.source.options.schemas_topic.as_str();
        let index = topics.iter().position(|topic| topic.source.topic == name && topic.name == name);
        let Some(index) = index.filter(|_| !self.request.selection.spells(name)) else { return Ok(topics) };
        let topic = &topics[index];
        if self.present_places.registry.is_some()
            || topic.progress.has_records()
                && self.request.only != Some(Stage::Groups)
                && !self.is_resumed(topic)?
        {
            self.observer.warn(format!(
                "{name} is left out, since the destination has a registry. Name it to restore it all the same"
            ));
            topics.remove(index);
        }
        Ok(topics)
    }

    /// Redpanda's registry ignores a record whose key has another `seq` than its offset.
    pub(super) fn check_schemas_offsets(&self, topic: &TopicPlan, scans: &Scans) -> anyhow::Result<()> {
        for (partition, scan) in scans.iter().filter(|(_, scan)| scan.has_sequence_keys) {
            let new_start = topic.progress.state.partitions.get(partition).map_or(0, |place| place.end);
            ensure!(
                topic.rest(*partition).start.0 == new_start
                    && scan.end().0.abs_diff(new_start) == scan.records(),
                "Redpanda's registry takes each record only at the offset in its key (seq), and the offsets \
                 would change. Add --exclude {}, and name the new registry with -o schema_registry=URL. Then \
                 --register-schemas gives the schemas new ids. To keep the ids, register them first in the \
                 registry's IMPORT mode",
                topic.source.topic
            );
        }
        Ok(())
    }
}

fn register(topic: &TopicPlan, registration: Option<&Registration<'_>>) -> anyhow::Result<NewIds> {
    match topic.ids.as_ref().zip(registration).filter(|_| !topic.conflicts.is_empty()) {
        Some((ids, registration)) => ids
            .register(registration, &topic.conflicts)
            .map_err(|cause| anyhow!("{}: its schemas can't be registered: {cause}", topic.name)),
        None => Ok(NewIds::NONE),
    }
}
