//! Makes the plan of a restore. It collects all obstacles, so that the user can remove them at once.

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::{Context as _, bail, ensure};

use super::admin::{ADMIN_CREW, Admin};
use super::configs::Target;
use super::plan::{Extent, Filling, Plan, Progress, Request, Restore, Stage, TopicPlan};
use super::survey::Lane;
use crate::client::Intent;
use crate::decode::NewIds;
use crate::fs::mounted::Fs;
use crate::jobs::copy::source::Source;
use crate::jobs::descriptions::describe;
use crate::jobs::destination::{Destination, check_topic};
use crate::jobs::observer::Observer;
use crate::jobs::selection::{is_service_topic, some_of, topics_in};
use crate::log::backup::topics::Commits;
use crate::reader::bounds::TopicBounds;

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
        let validator = Admin::new(&remote.cluster, Intent::Validate);
        Ok(Self {
            source,
            destination,
            remote,
            validator,
            present,
            source_places,
            present_places,
            request,
            observer,
        })
    }

    pub(crate) fn plan(&self) -> anyhow::Result<Plan> {
        let mut plan = self.first_plan()?;
        self.read_destination(&mut plan)?;
        self.prepare_fillers(&mut plan)?;
        self.leave_out_schemas_topic(&mut plan)?;
        self.plan_groups(&mut plan);
        self.cut_disks(&mut plan)?;
        self.plan_targets(&mut plan)?;
        let rights = self.check_rights(&mut plan);
        self.plan_acls(&mut plan, &rights)?;
        self.watch_ids(&mut plan);
        let lanes = self.survey(&mut plan)?;
        self.plan_schemas(&mut plan)?;
        if self.request.only == Some(Stage::Groups) {
            plan.check_moved_ends();
            self.plan_records(&mut plan, &lanes)?;
            self.compare_moved_records(&mut plan, &lanes)?;
        } else {
            self.find_progress(&mut plan, &lanes)?;
            self.plan_records(&mut plan, &lanes)?;
        }
        self.warn_of_fillers(&plan.topics);
        self.warn_of_weakening(&mut plan);
        self.judge_transactions(&mut plan);
        self.note_outside_state(&mut plan);
        plan.note_unchecked();
        plan.obstacles.extend(self.check_offsets_file().err().map(|error| format!("{error:#}")));
        self.observer.begin("", 0);
        Ok(plan)
    }

    fn plan_records(&self, plan: &mut Plan, lanes: &[Lane]) -> anyhow::Result<()> {
        let scans = self.scan(plan, lanes, TopicPlan::rest)?;
        let rescans = self.scan(plan, lanes, |topic, partition| {
            if topic.is_judged_anew() { topic.extent.ranges[&partition].clone() } else { Default::default() }
        })?;
        plan.check_topics(ADMIN_CREW, &|index, topic| {
            let own = &scans[index];
            topic.extent.cut_records = own.values().map(|scan| scan.cut_records).sum();
            topic.extent.has_transactions =
                topic.progress.state.records() > 0 || own.values().any(|scan| scan.has_transactions);
            if self.request.only.is_none() {
                self.plan_fillers(topic, own)?;
                topic.extent.is_moved = own.iter().any(|(partition, scan)| {
                    let rest = topic.rest(*partition);
                    topic.progress.state.partitions[partition].end != rest.start.0
                        || scan.gapless_before(rest.end) > rest.start
                });
                self.check_schemas_offsets(topic, own)?;
                self.loosen(topic, own)?;
            }
            self.check_retention(topic, if topic.is_judged_anew() { &rescans[index] } else { own })
        });
        Ok(())
    }

    /// Returns the topics as the source describes them.
    fn first_plan(&self) -> anyhow::Result<Plan> {
        let mut plan = Plan::default();
        let tree = self.source.source.tree();
        let names = self.choose_topics(topics_in(&tree))?;
        plan.faults.extend(
            tree.listing_gaps(&|topic| self.request.selection.has(topic)).iter().map(ToString::to_string),
        );
        let descriptions = describe(&self.source, &names);
        descriptions.failure.map_or(Ok(()), Err).context("the source's configurations")?;
        for (old, description) in names.iter().zip(descriptions.all) {
            plan.topics.push(TopicPlan {
                source: self.topic_source(old)?,
                name: self.new_name(old).to_owned(),
                description,
                target: Target::default(),
                extent: Extent::default(),
                filling: Filling::default(),
                commits: Commits::new(),
                progress: Progress::default(),
                ids: None,
                conflicts: Vec::new(),
                new_ids: NewIds::NONE,
                is_refused: false,
            });
        }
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
        let is_named = |name: &str| selection.spells(name) || renames.contains_key(name);
        let of_services: Vec<_> =
            names.extract_if(.., |name| is_service_topic(name) && !is_named(name)).collect();
        if !of_services.is_empty() {
            self.observer.warn(format!(
                "a service's own topics are left out unless they are named: {}",
                some_of(&of_services)
            ));
        }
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
            ensure!(
                names.contains(&old.as_str()) || selection.excludes(old),
                "--rename {old}={new}: no such topic is restored"
            );
        }
        let mut new_names = BTreeSet::new();
        for new in names.iter().map(|old| self.new_name(old)) {
            check_topic(new)?;
            ensure!(new_names.insert(new), "--rename: two topics would be called {new}");
        }
        Ok(names)
    }

    fn topic_source(&self, topic: &str) -> anyhow::Result<Source> {
        let options = &self.source.options;
        let source = Source {
            // A record may be older than its schema.
            bounds: TopicBounds::until(self.request.to.filter(|_| topic != options.schemas_topic)),
            passes_open_transactions: !self.request.is_interim,
            ..Source::new(self.source.clone(), topic, options.chosen_for(topic).isolation)
        };
        source.check_usable()?;
        source.remarks().into_iter().for_each(|remark| self.observer.warn(remark));
        Ok(source)
    }
}
