//! The limits of a plan, and the steps that are left for the operator.

use std::collections::BTreeSet;

use super::offsets::Loaded;
use super::old_offsets::with_later_gaps;
use super::plan::{MAX_LISTED_TOPICS, Plan, Request, Restore, Stage, Step, TopicPlan, groups_of};
use super::sharding::waiting_step;
use crate::format::names::INTERNAL_TOPICS;
use crate::jobs::backup::streams::{is_owner, is_repartition_topic};
use crate::jobs::selection::{is_service_topic, some_of, topics_in};

/// Returns the questions about these topics that the destination can't answer beforehand.
pub(super) fn open_questions(topics: &[TopicPlan]) -> Vec<String> {
    let mut questions = Vec::new();
    if topics.iter().filter(|topic| topic.target.present_partitions.is_none()).count() > 1 {
        questions.push(
            "whether a quota limits all new topics together. They are created before any is loaded"
                .to_owned(),
        );
    }
    let loosened = topics.iter().filter(|topic| !topic.target.tightening().is_empty());
    let names: Vec<_> = loosened.map(|topic| topic.name.as_str()).collect();
    if !names.is_empty() {
        questions.push(format!(
            "whether the final topic configs of {} can be set after the load. The restore checks that before it loads records",
            some_of(&names)
        ));
    }
    questions
}

impl Restore<'_> {
    /// Programs keep state outside Kafka, which is newer than the source or has its old offsets.
    pub(super) fn outside_steps(&self, topics: &[TopicPlan], transactional: &BTreeSet<&str>) -> Vec<Step> {
        let mut steps = Vec::new();
        let names = topics.iter().map(|topic| topic.name.as_str());
        let of_streams =
            Vec::from_iter(names.filter(|name| name.ends_with("-changelog") || is_repartition_topic(name)));
        if !of_streams.is_empty() {
            let groups = groups_of(topics).into_keys();
            let owners =
                Vec::from_iter(groups.filter(|group| of_streams.iter().any(|topic| is_owner(group, topic))));
            let names = some_of(if owners.is_empty() { &of_streams } else { &owners });
            steps.push(Step::Needed(format!("Delete the local state (state.dir) of each Kafka Streams instance, for example of {names}. Stale state gives wrong results")));
        }
        if self.source.source.has_local_files() || self.request.to.is_some() {
            let rewind = self.for_stored_offsets(
                "Rewind consumers that store offsets outside Kafka, such as Flink and Spark, if they are \
                 past the restored log end offsets. Otherwise they skip new records"
                    .to_owned(),
            );
            // No consumer has offsets for a new name, unless the user carries the old ones over.
            let keeps_a_name = topics.iter().any(|topic| topic.name == topic.source.topic);
            if keeps_a_name || matches!(rewind, Step::Needed(_)) {
                steps.push(rewind);
            }
            if let Some(topic) =
                topics.iter().find(|topic| topic.name.contains("connect") && topic.name.contains("offset"))
            {
                steps.push(Step::Needed(format!(
                    "Give Debezium's connectors snapshot.mode=when_needed, since the database may have dropped the positions in {}",
                    topic.name
                )));
            }
        }
        if self.request.keeps_offsets && !transactional.is_empty() {
            steps.push(Step::General("Give each exactly-once sink of Flink a new uid and transactional id prefix, and ignore unclaimed state".to_owned()));
        }
        steps
    }

    /// Only the user's options show that some program stores offsets outside Kafka.
    fn for_stored_offsets(&self, text: String) -> Step {
        if self.request.keeps_offsets || self.request.offsets_file.is_some() {
            Step::Needed(text)
        } else {
            Step::General(text)
        }
    }

    /// Returns the steps in their order, without any request. `grown` are the topics that the source has added records to.
    pub(super) fn steps(
        &self,
        plan: &Plan,
        loaded: &[Loaded<'_>],
        grown: &[&str],
        faults: &BTreeSet<String>,
    ) -> Vec<Step> {
        if self.request.only == Some(Stage::Topics) {
            return vec![Step::Needed("Give the brokers the files of `topicfs salvage --flatten`, and repeat the restore with --only groups".to_owned())];
        }
        if self.request.only == Some(Stage::Acls) {
            return plan.remarks.steps.iter().cloned().map(Step::Needed).collect();
        }
        let if_refused = with_later_gaps(&plan.topics)
            .map(|names| {
                format!(". If that is refused for {names}, delete the refused topics in the destination")
            })
            .unwrap_or_default();
        if self.request.is_interim {
            return vec![Step::Needed(format!(
                "Stop the applications, take another run, and repeat the restore with --resume and without --interim{if_refused}"
            ))];
        }
        let mut steps = Vec::new();
        if !grown.is_empty() {
            steps.push(Step::Needed(format!(
                "Stop the producers of {} in the source, and repeat the restore with --resume{if_refused}",
                some_of(grown)
            )));
        }
        steps.extend(self.comparison(plan));
        steps.extend(self.correction_of_offsets(loaded));
        steps.extend(plan.outside.iter().cloned());
        steps.extend(plan.remarks.steps.iter().cloned().map(Step::Needed));
        let is_beside = self.request.is_beside(plan.topics.iter().map(|topic| &topic.source.topic));
        let start = if is_beside {
            "Take the records that you need from the new topics, as with `topicfs copy`. No application knows their names"
        } else if !faults.is_empty() {
            "The restore is incomplete. Keep the applications stopped until you have fixed or accepted everything that was not restored"
        } else if self.request.leaves_loss {
            "Keep the applications stopped until you have rescued the lost records, or accepted their loss"
        } else {
            "Start the applications"
        };
        let groups = if plan.groups().is_empty() && !is_beside {
            ". No group offsets were restored, so auto.offset.reset decides where consumers start"
        } else {
            ""
        };
        if self.request.shard.is_none() || !faults.is_empty() {
            steps.push(Step::Needed(format!("{start}{groups}")));
        }
        steps.extend(self.request.shard.map(waiting_step));
        let is_whole = self.request.selection.is_whole() && self.request.renames.is_empty();
        let cluster_id = self.remote.cluster.last_metadata().cluster_id.clone();
        if is_whole && self.source.source.backup().is_some_and(|run| run.holder.cluster_id != cluster_id) {
            steps.push(Step::Needed(
                "Start a new backup for the destination, since this backup belongs to another cluster"
                    .to_owned(),
            ));
        }
        steps
    }

    /// `diff` has no `--exclude`, and reports each topic that only one side has.
    fn comparison(&self, plan: &Plan) -> Option<Step> {
        let Request { selection, renames, from, to, only, .. } = self.request;
        let rewrites_ids = plan.topics.iter().any(|topic| !topic.new_ids.is_empty());
        if from.or(*to).is_some() || only.is_some() || rewrites_ids || plan.topics.is_empty() {
            return None;
        }
        if !renames.is_empty() {
            let topics = Vec::from_iter(plan.topics.iter().map(|topic| topic.source.topic.clone()));
            return (topics.len() <= MAX_LISTED_TOPICS).then_some(Step::Compare(Some(topics)));
        }
        let restored = BTreeSet::from_iter(plan.topics.iter().map(|topic| topic.name.as_str()));
        let tree = self.source.source.tree();
        let metadata = self.remote.cluster.last_metadata();
        let has_others = topics_in(&tree)
            .into_iter()
            .chain(metadata.topics.iter().map(|topic| topic.name.as_str()))
            .filter(|name| {
                !restored.contains(name) && !INTERNAL_TOPICS.contains(name) && !is_service_topic(name)
            })
            .any(|name| selection.has(name) || selection.excludes(name));
        let is_part = has_others || self.request.shard.is_some();
        Some(Step::Compare(is_part.then(|| restored.into_iter().map(str::to_owned).collect())))
    }

    fn correction_of_offsets(&self, loaded: &[Loaded<'_>]) -> Option<Step> {
        let moved = loaded.iter().filter(|topic| !topic.state.keeps_offsets());
        let names = Vec::from_iter(moved.map(|topic| topic.plan.name.as_str()));
        if names.is_empty() {
            return None;
        }
        let map = match &self.request.offsets_file {
            Some(path) => format!("{} has", path.display()),
            None => "--resume --offsets-file FILE writes".to_owned(),
        };
        let effect = if self.request.keeps_offsets {
            "With --keep-offsets, an old offset skips nothing, but repeats some records before a gap"
        } else {
            "A new restore with --keep-offsets would keep them"
        };
        Some(self.for_stored_offsets(format!("Correct the offsets that programs store outside Kafka: they have changed in {}. {map} the map. {effect}", some_of(&names))))
    }
}
