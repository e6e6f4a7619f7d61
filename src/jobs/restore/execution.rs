//! Performs the plan of a restore: schemas, topics, records, the real configurations, the groups, and then the ACLs.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Context as _, ensure};

use super::offsets::Loaded;
use super::plan::{CREW, Plan, Restore, Stage, Step, TopicPlan};
use crate::client::At;
use crate::jobs::copy::offset_map::OffsetMap;
use crate::jobs::copy::request::Request;
use crate::jobs::copy::resume::QUIET_TIME;
use crate::jobs::copy::state::{OpenRequests, State, StateFile};
use crate::jobs::copy::writing::{Restoring, Transfer};
use crate::jobs::selection::some_of;
use crate::reader::plan::{self, Wanted};

/// A restore that has run to its end.
#[derive(Debug, Default)]
pub(crate) struct Outcome {
    /// Those of earlier attempts count too.
    pub(crate) records: u64,
    pub(crate) groups: usize,
    /// All that the destination lacks.
    pub(crate) faults: BTreeSet<String>,
    /// The things that are left for the operator.
    pub(crate) steps: Vec<Step>,
}

/// A topic whose load can begin.
struct Begun {
    file: StateFile,
    map: OffsetMap,
    state: State,
}

impl Restore<'_> {
    /// The plan must have no obstacles.
    pub(crate) fn execute(&self, mut plan: Plan) -> anyhow::Result<Outcome> {
        self.check_running()?;
        self.wake_coordinators(&plan)?;
        self.register_schemas(&mut plan)?;
        self.create_topics(&plan)?;
        if let Some(stage) = self.request.only {
            return self.execute_stage(plan, stage);
        }
        let mut begun = Vec::new();
        CREW.each(&plan.topics, |topic| self.begin(topic, &plan), |one| one.map(|one| begun.push(one)))?;
        begun.iter().find_map(|one| one.file.warning()).inspect(|warning| self.observer.warn(warning));
        let changed = self.changed_topics(&plan)?;
        self.configure_topics(&mut plan)?;
        self.fill_topics(&plan)?;
        self.observer.begin("restoring", plan.topics.iter().map(TopicPlan::offsets).sum());
        let transfers = AtomicUsize::new(0);
        let mut open = plan.topics.iter().zip(begun);
        let mut loaded = Vec::new();
        CREW.in_order(
            || (),
            |()| open.next(),
            |(), (topic, begun)| {
                transfers.fetch_add(1, Ordering::Relaxed);
                let loaded =
                    self.load(topic, begun, &changed, &transfers).with_context(|| topic.name.clone());
                transfers.fetch_sub(1, Ordering::Relaxed);
                loaded
            },
            |topic| topic.map(|topic| loaded.push(topic)),
        )?;
        self.finish(&plan, loaded)
    }

    fn execute_stage(&self, mut plan: Plan, stage: Stage) -> anyhow::Result<Outcome> {
        self.configure_topics(&mut plan)?;
        let mut outcome = Outcome {
            faults: plan.remarks.faults.iter().chain(&plan.remarks.unread).cloned().collect(),
            ..Outcome::default()
        };
        outcome.faults.extend(self.tighten_topics(&plan)?);
        if stage == Stage::Groups {
            outcome.groups = self.set_groups(plan.unchanged_commits(), &mut outcome.faults)?;
        }
        if stage != Stage::Topics {
            outcome.faults.extend(self.create_acls(&plan));
        }
        outcome.steps = self.steps(&plan, &[], &[], &outcome.faults);
        Ok(outcome)
    }

    /// Returns a fault. The first ACL of a resource may lock this user out, so no request may follow.
    fn create_acls(&self, plan: &Plan) -> Option<String> {
        self.remote.cluster.create_acls(&plan.acls).err().map(|error| format!("some ACLs: {error}"))
    }

    pub(super) fn check_running(&self) -> anyhow::Result<()> {
        ensure!(!(self.observer.is_stopped)(), "interrupted");
        Ok(())
    }

    /// Takes over the plan's state. It is saved before a setting is loosened, so that a later attempt knows the real one.
    fn begin(&self, topic: &TopicPlan, plan: &Plan) -> anyhow::Result<Begun> {
        let file = self.lock_state(&topic.name)?;
        let mut state =
            State { destination_id: self.destination.topic_id(&topic.name)?, ..topic.progress.state.clone() };
        if state.producer.is_none() {
            state.change_producer(plan.producer);
        }
        let map = OffsetMap::beside(&file).context("opening the map of offsets")?;
        map.cut(state.restore.as_ref().map_or(0, |saved| saved.map_bytes))?;
        topic.progress.found.iter().try_for_each(|found| found.for_each(|span| map.push(&span)))?;
        state.restore = Some(self.restore_state(topic, map.sync().context("saving the map of offsets")?));
        file.write(&state)?;
        Ok(Begun { file, map, state })
    }

    /// Returns the topics that may have got records since the plan, such as the last batches of an attempt that was killed.
    fn changed_topics(&self, plan: &Plan) -> anyhow::Result<BTreeSet<String>> {
        let mut cluster = self.remote.cluster.clone();
        if self.request.resume {
            cluster = cluster.with_unreplicated_records();
            if plan.topics.iter().any(|topic| topic.progress.state.open_requests != OpenRequests::None) {
                std::thread::sleep(QUIET_TIME);
            }
        }
        let mut names = Vec::new();
        let mut planned = Vec::new();
        for topic in &plan.topics {
            names.extend(topic.progress.present.keys().map(|partition| topic.in_destination(*partition)));
            planned.extend(topic.progress.present.values().map(|offsets| offsets.end));
        }
        let mut changed = BTreeSet::new();
        for ((end, planned), name) in cluster.offsets(&names, At::End).into_iter().zip(planned).zip(names) {
            let end = end.map(|found| found.map(|(offset, _)| offset).unwrap_or_default());
            if end != Ok(planned) {
                ensure!(
                    self.request.resume,
                    "{name} has received records since the plan, up to offset {}; stop its producers",
                    end?
                );
                changed.insert(name.topic);
            }
        }
        Ok(changed)
    }

    fn load<'a>(
        &self,
        plan: &'a TopicPlan,
        begun: Begun,
        changed: &BTreeSet<String>,
        transfers: &AtomicUsize,
    ) -> anyhow::Result<Loaded<'a>> {
        self.check_running()?;
        let Begun { file, map, mut state } = begun;
        let transfer = Transfer {
            request: &Request { resume: self.request.resume, ..Request::default() },
            source: &plan.source,
            destination: self.destination,
            topic: &plan.name,
            is_new_topic: plan.target.present_partitions.is_none(),
            configs: self.loading_configs(plan),
            file: &file,
            observer: self.observer,
            restoring: Some(&Restoring { map: &map, new_ids: &plan.new_ids, transfers }),
        };
        if changed.contains(&plan.name) {
            transfer.catch_up(&transfer.plain_log()?, &mut state)?;
        }
        let state = transfer.run(state)?;
        self.check_running()?;
        Ok(Loaded { plan, state, map, _lock: file })
    }

    /// The groups are set even if a setting fails.
    fn finish(&self, plan: &Plan, mut loaded: Vec<Loaded<'_>>) -> anyhow::Result<Outcome> {
        let mut outcome =
            Outcome { faults: plan.remarks.faults.iter().cloned().collect(), ..Outcome::default() };
        outcome.faults.extend(self.tighten_topics(plan)?);
        for Loaded { state, .. } in &loaded {
            outcome.records += state.records();
            outcome.faults.extend(state.lacking().into_iter().cloned());
        }
        for mixed in loaded
            .extract_if(.., |topic| topic.state.foreign_records() > 0 || topic.state.run.has_late_records)
        {
            outcome.faults.insert(format!(
                "{}: other producers have written to it, or a broker has stored a batch twice. So its \
                 offsets are not mapped, and its group offsets are not restored",
                mixed.plan.name
            ));
        }
        outcome.groups = self.commit_groups(&loaded, &mut outcome.faults)?;
        let grown = self.grown_topics(plan)?;
        outcome
            .faults
            .extend(loaded.iter().filter(|_| self.request.keeps_offsets).filter_map(Loaded::check_ends));
        self.warn_of_later_expiry(&loaded);
        outcome.faults.extend(self.create_acls(plan));
        self.write_offsets_file(&loaded)?;
        outcome.steps = self.steps(plan, &loaded, &grown, &outcome.faults);
        Ok(outcome)
    }

    /// A migration is complete only if the producers were stopped before its last attempt.
    fn grown_topics<'a>(&self, plan: &'a Plan) -> anyhow::Result<Vec<&'a str>> {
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
                "the source has received new records in {}; stop its producers, and add them with --resume",
                some_of(&grown)
            ));
        }
        Ok(grown)
    }
}
