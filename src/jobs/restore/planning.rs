//! Makes the plan of a restore. It collects all obstacles, so that the user can remove them at once.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use anyhow::{Context as _, bail, ensure};

use super::admin::{ADMIN_CREW, Admin};
use super::advice::open_questions;
use super::consistency::transactional_topics;
use super::findings::Scans;
use super::moved_files::moved_offsets;
use super::plan::{Candidate, Plan, Remarks, Request, Restore, Stage, TopicPlan};
use super::survey::Lane;
use crate::client::Intent;
use crate::jobs::copy::source::Source;
use crate::jobs::descriptions::describe;
use crate::jobs::destination::{Destination, check_topic};
use crate::jobs::observer::Observer;
use crate::jobs::selection::{is_service_topic, some_of, topics_in};
use crate::log::backup::manifest::Verdict;
use crate::log::backup::topics::Commits;
use crate::opened::hints;
use crate::opened::source::OpenedSource;
use crate::reader::bounds::TopicBounds;
use crate::units::Offset;

impl<'a> Restore<'a> {
    pub(crate) fn new(
        source: Arc<OpenedSource>,
        destination: &'a Destination<'a>,
        request: &'a Request,
        observer: Observer<'a>,
    ) -> anyhow::Result<Self> {
        let remote = destination.cluster.as_ref().context(
            "a restore writes to a live cluster; `topicfs copy` and `salvage` write to directories",
        )?;
        let present = destination.open_for_reading()?;
        let [mut source_places, present_places] = [&source, &present].map(|opened| {
            let places = opened.options.schema_places(&opened.source);
            places.topic.notice(&opened.source.tree());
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

    /// A phase that takes the topics as mutable may refuse some, and later phases skip those.
    pub(crate) fn plan(&self) -> anyhow::Result<Plan> {
        let mut remarks = Remarks::default();
        let candidates = self.candidates(&mut remarks)?;
        let commits = self.plan_groups(&candidates, &mut remarks);
        if self.request.only == Some(Stage::Acls) {
            return self.plan_only_acls(candidates, commits, remarks);
        }
        let commits = self.cut_disks(&candidates, commits)?;
        let mut topics = self.plan_targets(candidates, commits, &mut remarks)?;
        let rights = self.check_rights(&mut topics, &mut remarks);
        let producer = self.new_producer(&mut remarks);
        let acls = self.plan_acls(&topics, &rights, &mut remarks)?;
        let ids = self.watch_ids(&topics, &mut remarks);
        let lanes = self.survey(&mut topics, &ids, &mut remarks)?;
        self.plan_schemas(&mut topics, ids, &mut remarks)?;
        let are_moved = self.request.only == Some(Stage::Groups);
        let offsets = if are_moved {
            moved_offsets(&mut topics, &lanes, &mut remarks)
        } else {
            self.find_progress(&mut topics, &lanes, &mut remarks)?
        };
        let scans = self.plan_records(&mut topics, &lanes, &offsets, &mut remarks)?;
        if are_moved {
            self.compare_moved_records(&mut topics, &lanes, &mut remarks)?;
        }
        self.warn_of_fillers(&topics);
        remarks.steps.extend(self.warn_of_weakening(&topics));
        self.warn_of_uncompacted(&topics, &scans);
        let transactional = transactional_topics(&topics, &scans);
        let verdict = self.judge_transactions(&topics, &transactional, &mut remarks);
        let outside = self.outside_steps(&topics, &transactional);
        remarks.unchecked.extend(open_questions(&topics));
        remarks.obstacles.extend(self.check_offsets_file().err().map(|error| format!("{error:#}")));
        self.observer.begin("", 0);
        Ok(Plan { topics, verdict, acls, outside, producer, remarks })
    }

    /// The topics and the groups only choose the ACLs, so they are no part of the plan.
    fn plan_only_acls(
        &self,
        topics: Vec<Candidate>,
        commits: Vec<Commits>,
        remarks: Remarks,
    ) -> anyhow::Result<Plan> {
        let topics =
            Vec::from_iter(topics.into_iter().zip(commits).map(|(topic, own)| TopicPlan::new(topic, own)));
        let mut remarks = Remarks { faults: remarks.faults, ..Remarks::default() };
        let rights = self.check_rights(&mut [], &mut remarks);
        let acls = self.plan_acls(&topics, &rights, &mut remarks)?;
        let verdict = Verdict::unknown("--only acls looks at no records");
        Ok(Plan { topics: Vec::new(), verdict, acls, outside: Vec::new(), producer: None, remarks })
    }

    /// Reads the `offsets` of each lane, and fits the topics to these records. Returns the scans of each topic.
    fn plan_records(
        &self,
        topics: &mut [TopicPlan],
        lanes: &[Lane],
        offsets: &[Range<Offset>],
        remarks: &mut Remarks,
    ) -> anyhow::Result<Vec<Scans>> {
        let scans = self.scan(topics, lanes, offsets, remarks)?;
        let judged_anew = Vec::from_iter(lanes.iter().map(|lane| {
            if topics[lane.topic].is_judged_anew() { lane.plan.offsets.clone() } else { Range::default() }
        }));
        let rescans = self.scan(topics, lanes, &judged_anew, remarks)?;
        remarks.check_topics(topics, ADMIN_CREW, &|index, topic| {
            let own = &scans[index];
            topic.extent.cut_records = own.values().map(|scan| scan.cut_records).sum();
            topic.extent.unread_bytes = own.values().map(|scan| scan.unread_bytes).sum();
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
        Ok(scans)
    }

    fn candidates(&self, remarks: &mut Remarks) -> anyhow::Result<Vec<Candidate>> {
        let tree = self.source.source.tree();
        let names = self.share_of(self.choose_topics(topics_in(&tree))?)?;
        remarks.faults.extend(
            tree.listing_gaps(&|topic| self.request.selection.has(topic)).iter().map(ToString::to_string),
        );
        let descriptions = describe(self.source.lend(), &names);
        descriptions.failure.map_or(Ok(()), Err).context("the source's configurations")?;
        let sources = names.iter().map(|old| self.topic_source(old)).collect::<Result<Vec<_>, _>>()?;
        let new_names = Vec::from_iter(names.iter().map(|old| self.new_name(old)));
        let progress = self.read_destination(&new_names)?;
        let candidates = sources.into_iter().zip(descriptions.all).zip(progress).map(
            |((source, description), progress)| Candidate {
                name: self.new_name(&source.topic).to_owned(),
                source,
                description,
                progress,
            },
        );
        let candidates = self.find_fillers(candidates.collect(), remarks)?;
        self.leave_out_schemas_topic(candidates)
    }

    pub(super) fn new_name<'b>(&'b self, old: &'b str) -> &'b str {
        self.request.renames.get(old).map_or(old, String::as_str)
    }

    fn choose_topics<'b>(&self, mut names: Vec<&'b str>) -> anyhow::Result<Vec<&'b str>> {
        let Request { selection, renames, .. } = self.request;
        if let Some(name) = selection.unmatched(&names).first() {
            bail!(hints::absence(self.source.lend(), name, "the source has no such topic"));
        }
        selection.abandoned_in(&self.source.source).for_each(|text| self.observer.warn(text));
        names.retain(|name| selection.has(name));
        let is_named = |name: &str| selection.spells(name) || renames.contains_key(name);
        let of_services: Vec<_> =
            names.extract_if(.., |name| is_service_topic(name) && !is_named(name)).collect();
        if !of_services.is_empty() {
            self.observer.warn(format!(
                "a service's internal topics are left out unless you name them: {}",
                some_of(&of_services)
            ));
        }
        if let Some(run) = self.source.source.backup() {
            for former in
                run.topics.former.iter().filter(|former| former.is_whole() && selection.has(&former.name))
            {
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
