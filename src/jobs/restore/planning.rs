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
use crate::archive::backup::topics::Commits;
use crate::client::Intent;
use crate::decode::UsedIds;
use crate::jobs::copy::source::Source;
use crate::jobs::descriptions::describe;
use crate::jobs::destination::{Destination, check_topic};
use crate::jobs::observer::{Observer, counted};
use crate::jobs::selection::{is_service_topic, some_of, topics_in};
use crate::log::LogError;
use crate::opened::hints;
use crate::opened::source::Opened;
use crate::reader::bounds::TopicBounds;
use crate::units::{Offset, Timestamp, TopicPartition};

impl<'a> Restore<'a> {
    pub(crate) fn new(
        source: Arc<Opened>,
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

    pub(crate) fn plan(&self) -> anyhow::Result<Plan> {
        self.plan_with(|topics, remarks| self.watch_ids(topics, remarks))
    }

    /// Whether the plan has no obstacle. The schema ids are left out, since only a reading of all records finds them.
    pub(crate) fn is_accepted(&self) -> bool {
        self.plan_with(|_, _| Vec::new()).is_ok_and(|plan| plan.remarks.obstacles.is_empty())
    }

    /// A phase that takes the topics as mutable may refuse some, and later phases skip those.
    fn plan_with(
        &self,
        watch_ids: impl Fn(&[TopicPlan], &mut Remarks) -> Vec<UsedIds>,
    ) -> anyhow::Result<Plan> {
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
        let ids = watch_ids(&topics, &mut remarks);
        remarks.cold_keys = self.cold_keys(&topics)?;
        if let Some(first) = remarks.cold_keys.first() {
            let obstacle = format!(
                "the restore needs {} in cold storage, such as the key {first}. Thaw them with `aws s3api \
                 restore-object`; --json lists all keys in plan.cold_keys",
                counted(remarks.cold_keys.len(), "segment")
            );
            return Ok(Plan::refused(remarks, obstacle));
        }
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
        remarks.steps.extend(self.warn_of_weaker_configs(&topics));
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
        Ok(Plan { acls, ..Plan::without_topics(remarks, "--only acls looks at no records") })
    }

    /// Returns the keys of the segments that the restore needs and can't read.
    fn cold_keys(&self, topics: &[TopicPlan]) -> Result<Vec<String>, LogError> {
        let Some(run) = self.source.source.backup() else { return Ok(Vec::new()) };
        let mut needed = Vec::new();
        for TopicPlan { source, description, progress, .. } in topics {
            let saved = progress.saved.as_ref().filter(|_| self.request.resume);
            for partition in 0..description.partitions {
                let name = TopicPartition { topic: source.topic.clone(), partition };
                let next = saved.and_then(|saved| Some(Offset(saved.partitions.get(&partition)?.next)));
                let all = run.segments(&name);
                // A restore also reads the batch before its first record, to compare it or to look for gaps.
                let first = match (next, self.period_of(&source.topic)) {
                    (Some(next), _) => all.partition_point(|one| one.saved.name.end < next),
                    (None, [from, _]) => all
                        .iter()
                        .take_while(|one| Some(one.saved.name.newest.0) < from)
                        .count()
                        .saturating_sub(1),
                };
                needed.push((name.to_string(), &all[first..]));
            }
        }
        run.runs.cold_keys(
            needed.iter().flat_map(|(name, segments)| segments.iter().map(|one| one.saved.file(name))),
        )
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
        let descriptions = describe(&self.source, &names);
        descriptions.failure.map_or(Ok(()), Err).context("the source's configurations")?;
        let sources = names.iter().map(|old| self.topic_source(old)).collect::<Result<Vec<_>, _>>()?;
        let new_names = Vec::from_iter(names.iter().map(|old| self.new_name(old)));
        let progress = self.read_destination(&Vec::from_iter(new_names.iter().map(String::as_str)))?;
        let candidates = sources.into_iter().zip(descriptions.all).zip(progress).map(
            |((source, description), progress)| Candidate {
                name: self.new_name(&source.topic),
                source,
                description,
                progress,
            },
        );
        let candidates = self.find_fillers(candidates.collect(), remarks)?;
        self.leave_out_schemas_topic(candidates)
    }

    pub(super) fn new_name(&self, old: &str) -> String {
        self.request.renames.new_name(old)
    }

    /// A record may be older or much newer than its schema, so the registry's topic is restored whole.
    pub(super) fn period_of(&self, topic: &str) -> [Option<Timestamp>; 2] {
        [self.request.from, self.request.to]
            .map(|time| time.filter(|_| topic != self.source.options.schemas_topic))
    }

    fn choose_topics<'b>(&self, mut names: Vec<&'b str>) -> anyhow::Result<Vec<&'b str>> {
        let Request { selection, renames, .. } = self.request;
        if let Some(name) = selection.unmatched(&names).first() {
            bail!(hints::absence(&self.source, name, "the source has no such topic"));
        }
        selection.abandoned_in(&self.source.source).for_each(|text| self.observer.warn(text));
        names.retain(|name| selection.has(name));
        let is_named = |name: &str| selection.spells(name) || renames.named.contains_key(name);
        let of_services: Vec<_> =
            names.extract_if(.., |name| is_service_topic(name) && !is_named(name)).collect();
        if !of_services.is_empty() {
            self.observer.warn(format!(
                "a service's internal topics are left out unless you name them: {}",
                some_of(&of_services)
            ));
        }
        ensure!(!names.is_empty(), "the source has no topic to restore");
        for (old, new) in &renames.named {
            ensure!(
                names.contains(&old.as_str()) || selection.excludes(old),
                "--rename {old}={new}: no such topic is restored"
            );
        }
        let mut new_names = BTreeSet::new();
        for new in names.iter().map(|old| self.new_name(old)) {
            check_topic(&new)?;
            ensure!(new_names.insert(new.clone()), "--rename: two topics would be called {new}");
        }
        Ok(names)
    }

    fn topic_source(&self, topic: &str) -> anyhow::Result<Source> {
        let options = &self.source.options;
        let source = Source {
            bounds: TopicBounds::between(self.period_of(topic)),
            passes_open_transactions: !self.request.is_interim,
            ..Source::new(self.source.clone(), topic, options.chosen_for(topic).isolation)
        };
        source.check_usable()?;
        source.remarks().into_iter().for_each(|remark| self.observer.warn(remark));
        Ok(source)
    }
}
