//! Makes the plan of a restore. It collects all obstacles, so that the user can remove them at once.

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::{Context as _, bail, ensure};

use super::plan::{Plan, Request, Restore, TopicPlan};
use crate::client::At;
use crate::fs::mounted::Fs;
use crate::jobs::commits;
use crate::jobs::copy::source::Source;
use crate::jobs::descriptions::describe;
use crate::jobs::destination::{Destination, check_topic};
use crate::jobs::observer::{Observer, counted};
use crate::jobs::selection::{some_of, topics_in};
use crate::log::side_by_side::Crew;
use crate::reader::bounds::TopicBounds;
use crate::units::TopicPartition;

impl<'a> Restore<'a> {
    pub(crate) fn new(
        source: Arc<Fs>,
        destination: &'a Destination<'a>,
        request: &'a Request,
        observer: Observer<'a>,
    ) -> anyhow::Result<Self> {
        let remote = destination.cluster.as_ref().context(
            "a restore writes to a live cluster; `topicfs copy` and `salvage` write to directories",
        )?;
        let present = destination.open_for_reading()?;
        let [mut source_places, present_places] = [&source, &present].map(|fs| {
            let places = fs.options.schema_places(&fs.source);
            places.topic.notice(&fs.source.tree());
            places
        });
        source_places.leave_registry_to(&present_places);
        let [source_places, present_places] = [source_places, present_places].map(Arc::new);
        Ok(Self { source, destination, remote, present, source_places, present_places, request, observer })
    }

    pub(crate) fn plan(&self) -> anyhow::Result<Plan> {
        let mut plan = Plan::default();
        let tree = self.source.source.tree();
        let mut names = self.choose_topics(topics_in(&tree))?;
        plan.faults.extend(
            tree.listing_gaps(&|topic| self.request.selection.has(topic)).iter().map(ToString::to_string),
        );
        let filled = self.topics_with_records(&names)?;
        if self.leaves_out_schemas_topic(&names, &filled)? {
            names.retain(|name| *name != self.source.options.schemas_topic);
        }
        let descriptions = describe(&self.source, &names);
        descriptions.failure.map_or(Ok(()), Err).context("the source's configurations")?;
        for (old, description) in names.iter().zip(descriptions.all) {
            let name = self.new_name(old).to_owned();
            if filled.contains(&name) && !self.request.resume {
                plan.obstacles.push(format!("{name} has records; --resume goes on with an earlier restore, and --rename {old}=NEW chooses another name"));
            }
            let (target, extent, commits, ids, conflicts) = Default::default();
            plan.topics.push(TopicPlan {
                source: self.topic_source(old)?,
                name,
                description,
                target,
                extent,
                commits,
                ids,
                conflicts,
            });
        }
        self.plan_groups(&mut plan)?;
        self.plan_targets(&mut plan)?;
        self.watch_ids(&mut plan);
        self.survey(&mut plan)?;
        self.check_retention(&mut plan);
        self.plan_schemas(&mut plan)?;
        plan.obstacles.extend(self.check_offsets_file().err().map(|error| format!("{error:#}")));
        self.observer.begin("", 0);
        Ok(plan)
    }

    fn new_name<'b>(&'b self, old: &'b str) -> &'b str {
        self.request.renames.get(old).map_or(old, String::as_str)
    }

    fn choose_topics<'b>(&self, mut names: Vec<&'b str>) -> anyhow::Result<Vec<&'b str>> {
        let Request { selection, renames, .. } = self.request;
        if let Some(name) = selection.unmatched(&names).first() {
            let near = self.source.suggest(name).map(|near| format!("; {near}")).unwrap_or_default();
            bail!("{name}: the source has no such topic{near}");
        }
        names.retain(|name| selection.has(name));
        if let Some(run) = self.source.source.backup() {
            for former in run.topics.former.iter().filter(|former| selection.has(&former.name)) {
                let address = run.runs.address_of(former.last_run.number);
                self.observer.warn(format!(
                    "an earlier topic {} is not restored; its last state is in the SOURCE {address}",
                    former.name
                ));
            }
        }
        ensure!(!names.is_empty(), "the source has no topic to restore");
        for (old, new) in renames {
            ensure!(names.contains(&old.as_str()), "--rename {old}={new}: no such topic is restored");
        }
        let mut new_names = BTreeSet::new();
        for new in names.iter().map(|old| self.new_name(old)) {
            check_topic(new)?;
            ensure!(new_names.insert(new), "--rename: two topics would be called {new}");
        }
        Ok(names)
    }

    /// Returns the new names of those topics that have records in the destination.
    fn topics_with_records(&self, names: &[&str]) -> anyhow::Result<BTreeSet<String>> {
        let cluster = &self.remote.cluster;
        let metadata = cluster.metadata()?;
        let topics = names.iter().filter_map(|old| metadata.topic(self.new_name(old)));
        let partitions: Vec<_> = topics
            .flat_map(|topic| {
                topic
                    .partitions
                    .iter()
                    .map(|one| TopicPartition { topic: topic.name.clone(), partition: one.id })
            })
            .collect();
        let [starts, ends] = [At::Start, At::End].map(|at| cluster.offsets(&partitions, at));
        let mut filled = BTreeSet::new();
        for ((name, start), end) in partitions.into_iter().zip(starts).zip(ends) {
            let [start, end] = [start?, end?].map(|found| found.map(|(offset, _)| offset));
            filled.extend((start < end).then_some(name.topic));
        }
        Ok(filled)
    }

    /// The registry's topic keeps all ids, but only in a cluster whose registry has not started yet.
    fn leaves_out_schemas_topic(&self, names: &[&str], filled: &BTreeSet<String>) -> anyhow::Result<bool> {
        let topic = self.source.options.schemas_topic.as_str();
        if !names.contains(&topic) || self.request.selection.spells(topic) || self.new_name(topic) != topic {
            return Ok(false);
        }
        let has_registry =
            self.present_places.registry.is_some() || filled.contains(topic) && !self.is_resumed(topic)?;
        if has_registry {
            self.observer.warn(format!("{topic} is left out, since the destination has a registry. Name it to restore it all the same"));
        }
        Ok(has_registry)
    }

    fn topic_source(&self, topic: &str) -> anyhow::Result<Source> {
        let options = &self.source.options;
        let source = Source {
            // A record may be older than its schema.
            bounds: TopicBounds::until(self.request.to.filter(|_| topic != options.schemas_topic)),
            passes_open_transactions: true,
            ..Source::new(self.source.clone(), topic, options.chosen_for(topic).isolation)
        };
        source.check_usable()?;
        source.remarks().into_iter().for_each(|remark| self.observer.warn(remark));
        Ok(source)
    }

    /// Call this before the ends of a live source are read, so that no commit lies beyond them.
    fn plan_groups(&self, plan: &mut Plan) -> anyhow::Result<()> {
        if !self.request.restores_groups {
            return Ok(());
        }
        let mut saved = commits::read(&self.source);
        saved.warnings.iter().for_each(|warning| self.observer.warn(warning));
        plan.faults.append(&mut saved.faults);
        for topic in &mut plan.topics {
            topic.commits = saved.by_topic.remove(&topic.source.topic).unwrap_or_default();
        }
        let groups: Vec<_> = plan.groups().into_keys().collect();
        if groups.is_empty() {
            return Ok(());
        }
        let running: Vec<_> =
            groups.iter().copied().filter(|group| saved.members.get(*group) > Some(&Some(0))).collect();
        if !running.is_empty() && !self.source.source.has_local_files() {
            self.observer.warn(format!(
                "these groups still read the source, so their offsets will be outdated: {}",
                some_of(&running)
            ));
        }
        let present = commits::read(&self.present);
        let mut obstacles: Vec<_> = present
            .faults
            .iter()
            .map(|fault| format!("the destination's groups may have members: {fault}"))
            .collect();
        let check = |group: &&str| match present.members.get(*group) {
            Some(Some(0)) => None,
            Some(count) => {
                let members = count.map_or_else(|| "members".to_owned(), |count| counted(count, "member"));
                Some(format!(
                    "the group {group} has {members}; stop them first, or leave all groups out with --no-groups"
                ))
            }
            None if !present.may_lack_groups => None,
            None => self
                .remote
                .cluster
                .check_group_right(group)
                .err()
                .map(|error| format!("the group {group}: {error}")),
        };
        Crew::of(8).each(&groups, check, |obstacle| {
            obstacles.extend(obstacle);
            anyhow::Ok(())
        })?;
        plan.obstacles.append(&mut obstacles);
        Ok(())
    }
}
