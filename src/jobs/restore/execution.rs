//! Performs the plan of a restore: schemas, topics, records, the real configurations, and then the groups.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use anyhow::{Context as _, ensure};

use super::offsets::Loaded;
use super::plan::{Plan, Restore, TopicPlan};
use super::target::CREW;
use crate::decode::NewIds;
use crate::fs::options::topic_configs::TopicConfigs;
use crate::fs::options::topic_options::TopicChoices;
use crate::jobs::copy::offset_map::OffsetMap;
use crate::jobs::copy::request::Request;
use crate::jobs::copy::state::RestoreState;
use crate::jobs::copy::writing::{Restoring, Transfer};
use crate::jobs::selection::some_of;
use crate::log::metadata::TopicInCluster;
use crate::log::side_by_side::Crew;
use crate::reader::plan::{self, Wanted};

/// A restore that has run to its end.
#[derive(Debug, Default)]
pub(crate) struct Outcome {
    /// Those of earlier attempts count too.
    pub(crate) records: u64,
    pub(crate) groups: usize,
    /// All that the destination lacks.
    pub(crate) faults: BTreeSet<String>,
}

impl Restore<'_> {
    /// The plan must have no obstacles.
    pub(crate) fn execute(&self, plan: &Plan) -> anyhow::Result<Outcome> {
        let topics: Vec<_> = plan.topics.iter().zip(self.register_schemas(plan)?).collect();
        CREW.each(&plan.topics, |topic| self.create(topic), |created| created)?;
        self.observer.begin("restoring", plan.topics.iter().map(|topic| topic.extent.offsets).sum());
        let begun = Instant::now();
        let transfers = AtomicUsize::new(0);
        let load = |index: &usize| {
            let (topic, new_ids) = &topics[*index];
            transfers.fetch_add(1, Ordering::Relaxed);
            let loaded =
                self.load(topic, new_ids.clone(), begun, &transfers).with_context(|| topic.name.clone());
            transfers.fetch_sub(1, Ordering::Relaxed);
            loaded
        };
        let mut loaded = Vec::new();
        // A large topic must not hold up those behind it.
        let crew = Crew { waiting: topics.len(), ..CREW };
        crew.each(&Vec::from_iter(0..topics.len()), load, |topic| topic.map(|topic| loaded.push(topic)))?;
        CREW.each(&plan.topics, |topic| self.set_real_configs(topic), |set| set)?;
        let mut outcome = Outcome { faults: plan.faults.iter().cloned().collect(), ..Outcome::default() };
        for Loaded { state, .. } in &loaded {
            outcome.records += state.records();
            outcome.faults.extend(state.lacking().into_iter().cloned());
        }
        for mixed in loaded
            .extract_if(.., |topic| topic.state.foreign_records() > 0 || topic.state.run.has_late_records)
        {
            outcome.faults.insert(format!(
                "{}: others have written to it, or a broker has stored a batch twice. So its offsets are not mapped, and its groups not set",
                mixed.plan.name
            ));
        }
        self.write_offsets_file(&loaded)?;
        outcome.groups = self.commit_groups(&loaded, &mut outcome.faults)?;
        self.warn_of_new_records(plan)?;
        Ok(outcome)
    }

    fn load<'a>(
        &self,
        plan: &'a TopicPlan,
        new_ids: NewIds,
        begun: Instant,
        transfers: &AtomicUsize,
    ) -> anyhow::Result<Loaded<'a>> {
        let check_running = || {
            ensure!(!(self.observer.is_stopped)(), "interrupted");
            Ok(())
        };
        check_running()?;
        let file = self.lock_state(&plan.name)?;
        file.warning().inspect(|warning| self.observer.warn(warning));
        let state = RestoreState {
            variant: self.variant(plan, &new_ids),
            map_bytes: 0,
            configs: plan.target.configs.clone(),
        };
        let restoring = Restoring {
            state,
            map: OffsetMap::beside(&file).context("opening the map of offsets")?,
            new_ids,
            begun,
            transfers,
        };
        let is_new_topic = plan.target.present_partitions.is_none();
        let present =
            if is_new_topic { TopicInCluster::default() } else { self.destination.own_configs(&plan.name) };
        let mut transfer = Transfer {
            request: &Request { resume: self.request.resume, ..Request::default() },
            source: &plan.source,
            destination: self.destination,
            topic: &plan.name,
            is_new_topic,
            configs: TopicConfigs::of(&TopicChoices::default(), present),
            file: &file,
            observer: self.observer,
            restoring: Some(&restoring),
        };
        // A topic with other records is refused before its configuration changes.
        let state = transfer.first_state()?;
        self.observer.advance(state.partitions.values().map(|place| place.next.abs_diff(place.first)).sum());
        // The user's codec applies to the batches too, since the destination may refuse the source's.
        let compression_type = self.destination.config.options.chosen_for(&plan.name).compression_type;
        transfer.configs = TopicConfigs::of(
            &TopicChoices { compression_type, ..TopicChoices::default() },
            self.loosen(plan)?,
        );
        let state = transfer.run(state)?;
        check_running()?;
        Ok(Loaded { plan, state, map: restoring.map, _lock: file })
    }

    /// See [`RestoreState::variant`].
    fn variant(&self, TopicPlan { source, extent, .. }: &TopicPlan, new_ids: &NewIds) -> String {
        let catalog = &self.source.source;
        let origin = catalog.backup().map_or_else(|| catalog.spec.clone(), |run| run.identity());
        let ids = new_ids.iter().map(|(old, new)| format!("{old}={new}"));
        let to = self.request.to.map(|to| format!("to {}", to.0));
        let parts = [origin, source.topic.clone()]
            .into_iter()
            .chain(to)
            .chain(ids)
            .chain(extent.open_transactions.clone());
        parts.collect::<Vec<_>>().join(", ")
    }

    /// A migration is complete only if the producers were stopped before its last attempt.
    fn warn_of_new_records(&self, plan: &Plan) -> anyhow::Result<()> {
        let mut ends = Vec::new();
        let mut wanted = Vec::new();
        for TopicPlan { source, .. } in
            plan.topics.iter().filter(|topic| !topic.source.planned_ends.is_empty())
        {
            for view in source.views()? {
                ends.push((
                    source.topic.as_str(),
                    source.planned_ends.get(&view.partition.name.partition).copied(),
                ));
                let [_, to] = source.bounds.of(&view.partition.name);
                wanted.push(Wanted { to, ..source.wanted(view, None) });
            }
        }
        let now =
            plan::plan_anew(&self.source, &wanted).into_iter().map(|planned| Some(planned.ok()?.offsets.end));
        let mut grown: Vec<_> = ends
            .into_iter()
            .zip(now)
            .filter(|((_, then), now)| then != now)
            .map(|((topic, _), _)| topic)
            .collect();
        grown.dedup();
        if !grown.is_empty() {
            self.observer.warn(format!(
                "the source has got new records in {}; stop its producers, and add them with --resume",
                some_of(&grown)
            ));
        }
        Ok(())
    }
}
