//! Makes sure that no schema id comes to mean another schema in the destination.

use anyhow::{Context as _, anyhow};

use super::plan::{Plan, Restore, TopicPlan};
use crate::decode::places::registering::Registration;
use crate::decode::{Conflict, NewIds, Part, UsedIds};

impl Restore<'_> {
    /// Has the survey collect the ids of all topics, unless they need no comparison.
    pub(super) fn watch_ids(&self, plan: &mut Plan) {
        let [source, present] = [&self.source_places, &self.present_places];
        let restores_registry = plan.topics.iter().any(|topic| {
            topic.source.topic == self.source.options.schemas_topic
                && topic.name == self.present.options.schemas_topic
        });
        if self.request.registers_schemas && present.registry.is_none() {
            plan.obstacles.push(
                "--register-schemas needs the destination's registry: -o schema_registry=URL".to_owned(),
            );
        }
        if restores_registry && present.registry.is_none() {
            return;
        }
        if !present.know_ids() {
            if source.know_ids() {
                self.observer.warn("the records keep their schema ids, and no registry of the destination is known to compare them; -o schema_registry=URL names it");
            }
            return;
        }
        if source.shares_registry(present) {
            return self.observer.warn(
                "both sides name the same registry, so the schema ids are taken to be those of that registry",
            );
        }
        if source.know_ids()
            && source.export().is_ok_and(|own| present.export().is_ok_and(|other| own.is_within(&other)))
        {
            return;
        }
        for topic in &mut plan.topics {
            topic.ids = Some(UsedIds::new((source, &topic.source.topic), (present, &topic.name)));
        }
    }

    pub(super) fn plan_schemas(&self, plan: &mut Plan) -> anyhow::Result<()> {
        for TopicPlan { name, ids, conflicts, .. } in &mut plan.topics {
            let Some(ids) = ids else { continue };
            if let Some(id) = ids.first_unproven() {
                self.observer.warn(format!(
                    "{name}: {}s seem to have the schema id {id}, but the source has no schema that fits them. They keep their bytes, \
                     whatever the id means in the destination",
                    id.part.name()
                ));
            }
            *conflicts = ids.conflicts().map_err(|cause| anyhow!("{name}: {cause}"))?;
        }
        let registration = self.registration(plan)?;
        for topic in &plan.topics {
            plan.obstacles.extend(
                topic
                    .conflicts
                    .iter()
                    .filter_map(|conflict| self.obstacle(topic, *conflict, registration.as_ref())),
            );
        }
        Ok(())
    }

    fn obstacle(
        &self,
        topic: &TopicPlan,
        Conflict { id, is_missing }: Conflict,
        registration: Option<&Registration<'_>>,
    ) -> Option<String> {
        let remedy = match (id.part, registration) {
            (Part::Key, _) => format!(
                "Another id would change a key's partition and its identity. To keep the ids, restore {} before the registry starts, \
                 or register the schemas in the registry's mode IMPORT",
                self.source.options.schemas_topic
            ),
            (Part::Value, None) => "--register-schemas registers it, and rewrites the ids".to_owned(),
            (Part::Value, Some(registration)) => {
                format!("It can't be registered: {}", topic.ids.as_ref()?.check(registration, id).err()?)
            }
        };
        let fact = if is_missing {
            "which the destination's registry lacks"
        } else {
            "which means another schema in the destination"
        };
        Some(format!("{}: {}s have the schema id {id}, {fact}. {remedy}", topic.name, id.part.name()))
    }

    fn registration(&self, plan: &Plan) -> anyhow::Result<Option<Registration<'_>>> {
        let is_needed =
            self.request.registers_schemas && plan.topics.iter().any(|topic| !topic.conflicts.is_empty());
        let Some(registry) = self.present_places.registry.as_ref().filter(|_| is_needed) else {
            return Ok(None);
        };
        Ok(Some(Registration::new(self.source_places.export().map_err(anyhow::Error::msg)?, registry)))
    }

    /// Returns the new ids of each topic.
    pub(super) fn register_schemas(&self, plan: &Plan) -> anyhow::Result<Vec<NewIds>> {
        let registration = self.registration(plan)?;
        let register = |topic: &TopicPlan| match topic
            .ids
            .as_ref()
            .zip(registration.as_ref())
            .filter(|_| !topic.conflicts.is_empty())
        {
            Some((ids, registration)) => ids
                .register(registration, &topic.conflicts)
                .map_err(anyhow::Error::msg)
                .context(topic.name.clone()),
            None => Ok(NewIds::NONE),
        };
        plan.topics.iter().map(register).collect()
    }
}
