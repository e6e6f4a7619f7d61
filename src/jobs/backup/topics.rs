//! Decides what becomes of each topic in a run, and saves its description and its groups.
//!
//! | the topic | in the run |
//! |---|---|
//! | is selected and in the source | is taken |
//! | is not selected, or can't be listed | stays as it was |
//! | has vanished, or has a new id | keeps its last state as a former topic |

use anyhow::bail;

use super::draft::DraftRun;
use crate::archive::backup::topics::{FormerTopic, Topic};
use crate::catalog::Tree;
use crate::jobs::descriptions::describe;
use crate::jobs::handover;
use crate::jobs::selection::{some_of, topics_in};

impl DraftRun<'_> {
    /// Returns the topics whose records are to be read.
    pub(super) fn choose_topics(&mut self) -> anyhow::Result<Vec<String>> {
        let tree = self.opened.source.tree();
        let mut taken = topics_in(&tree);
        self.check_names(&taken)?;
        taken.retain(|topic| self.is_selected(topic));
        let unlisted = [tree.archive_gaps(), &tree.listing_gaps(&|topic| self.is_selected(topic))].concat();
        self.topics.source_faults = unlisted.iter().map(ToString::to_string).collect();
        self.faults.extend_from_slice(&self.topics.source_faults);
        self.set_aside_others(&tree, &taken);
        for name in &taken {
            self.begin_topic(name, id_of(&tree, name));
        }
        self.save_descriptions(&taken);
        Ok(taken.into_iter().map(str::to_owned).collect())
    }

    /// The records of any topic may need the registry's topic.
    pub(super) fn is_selected(&self, topic: &str) -> bool {
        let selection = &self.request.selection;
        selection.has(topic) || topic == self.opened.options.schemas_topic && !selection.excludes(topic)
    }

    /// Only a first run is refused. A timer must go on with the other topics if one of its names is gone.
    fn check_names(&mut self, present: &[&str]) -> anyhow::Result<()> {
        let selection = &self.request.selection;
        let saved = self.topics.all().map(|(name, _)| name.as_str());
        let unknown = selection.unmatched(&saved.chain(present.iter().copied()).collect::<Vec<_>>());
        for name in selection.unmatched(present) {
            let text =
                self.opened.source.absence(name, "the source has no such topic, or the user may not see it");
            if unknown.contains(&name) { self.faults.push(text) } else { self.observer.warn(text) }
        }
        let is_new = |text: &String| !self.faults.iter().any(|fault| fault.contains(text));
        selection.abandoned_in(&self.opened.source).filter(is_new).for_each(|text| self.observer.warn(text));
        let is_empty = !present.iter().any(|topic| selection.has(topic));
        if is_empty && self.faults.is_empty() && self.request.forget.is_empty() {
            self.faults.push("the source has no topic to save, or none that the user may see".to_owned());
        }
        match self.faults.first().filter(|_| self.previous.is_none()) {
            Some(fault) => bail!("{fault}"),
            None => Ok(()),
        }
    }

    fn set_aside_others(&mut self, tree: &Tree, taken: &[&str]) {
        let Some(previous) = self.previous else { return };
        for (name, mut topic) in std::mem::take(&mut self.topics.current) {
            let is_taken = taken.binary_search(&name.as_str()).is_ok();
            let is_recreated =
                is_taken && topic.id.as_ref().zip(id_of(tree, &name)).is_some_and(|(old, new)| *old != new);
            let is_gone = !is_taken && self.is_selected(&name) && self.topics.source_faults.is_empty();
            if is_gone {
                self.observer.warn(format!(
                    "{name} is deleted, or the user may no longer see it; its state of run {} stays until --forget {name}",
                    previous.number
                ));
            }
            if is_gone || is_recreated {
                self.topics.former.push(FormerTopic::new(name, previous.stamp(), topic));
            } else {
                topic.taken_by.get_or_insert(previous.stamp());
                self.topics.current.insert(name, topic);
            }
        }
    }

    /// A topic that comes back with its id was only hidden, and goes on where it was.
    fn begin_topic(&mut self, name: &str, id: Option<String>) {
        let former = &mut self.topics.former;
        let topic = self.topics.current.entry(name.to_owned()).or_insert_with(|| {
            let hidden = former.iter().position(|former| {
                former.is_whole() && former.name == name && id.is_some() && former.topic.id == id
            });
            if let Some(index) = hidden {
                return former.remove(index).topic;
            }
            if let Some(earlier) = former.iter_mut().rfind(|former| former.is_whole() && former.name == name)
            {
                earlier.recreated_by.get_or_insert(self.number);
            }
            Topic::default()
        });
        topic.id = id.or(topic.id.take());
        topic.taken_by = None;
        topic.drop_cut();
    }

    pub(super) fn save_groups(&mut self, taken: &[String]) {
        let saved = taken.iter().filter_map(|name| self.topics.current.get(name));
        let mut groups = handover::read(self.opened, &saved.flat_map(|topic| topic.commits.keys()).collect());
        for name in taken {
            let commits = &mut self.topics.current.entry(name.clone()).or_default().commits;
            commits.retain(|group, _| groups.may_lack_groups && !groups.members.contains_key(group));
            commits.append(&mut groups.by_topic.remove(name).unwrap_or_default());
        }
        self.topics.group_faults = groups.faults;
        self.topics.group_warnings = groups.warnings;
    }

    fn save_descriptions(&mut self, taken: &[&str]) {
        let descriptions = describe(self.opened, taken);
        self.cleaners.extend(taken.iter().map(|name| (*name).to_owned()).zip(descriptions.cleaners));
        let mut unknown = Vec::new();
        for (name, new) in taken.iter().zip(descriptions.all) {
            let saved = &mut self.topics.current.entry((*name).to_owned()).or_default().description;
            unknown.extend(new.configs.is_none().then_some(*name));
            saved.partitions = saved.partitions.max(new.partitions);
            saved.replicas = new.replicas.or(saved.replicas);
            saved.configs = new.configs.or(saved.configs.take());
        }
        let text = format!("the configuration of {} is not saved", some_of(&unknown));
        match descriptions.failure {
            Some(error) => self.faults.push(format!("{text}: {error}")),
            None if unknown.is_empty() => {}
            None if self.opened.source.has_local_files() => {
                self.observer.warn(format!("{text}: the source doesn't have it"));
            }
            None => self.observer.warn(format!("{text}: the user lacks the ACL DESCRIBE_CONFIGS. So a compacted topic may also end later than the others")),
        }
    }

    /// Drops the last states that the user has named. A topic that this run has taken stays.
    /// So does a log whose truncation this run has found, since the user can't have meant that one.
    pub(super) fn forget(&mut self) {
        for name in &self.request.forget {
            let before = self.topics.all().count();
            let new_losses = self
                .topics
                .source_losses
                .iter()
                .filter(|loss| loss.topic == *name && loss.noticed_by == self.number);
            let new_state = new_losses
                .filter_map(|loss| self.topics.last_state(loss))
                .map(|former| former.last_run)
                .next();
            self.topics.former.retain(|former| former.name != *name || Some(former.last_run) == new_state);
            self.topics.current.retain(|other, topic| other != name || topic.taken_by.is_none());
            self.observer.warn(if self.topics.all().count() < before {
                self.topics.forgetting_run = Some(self.number);
                format!("the last state of {name} is forgotten; earlier runs have it until --keep removes them")
            } else if new_state.is_some() {
                format!("--forget {name}: this run has only just found the truncation, so repeat the flag in a later run")
            } else {
                format!(
                    "--forget {name}: nothing to forget; the flag applies only to a topic of the backup that \
                     was deleted, created again, truncated or left out"
                )
            });
        }
    }
}

fn id_of(tree: &Tree, topic: &str) -> Option<String> {
    tree.numbered(topic).find_map(|partition| partition.topic_id()).map(|id| id.to_string())
}
