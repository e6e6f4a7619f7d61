//! The saved records that the source has lost between two runs. Each run passes the list on, as long as the backup has these records.

use std::collections::{BTreeMap, BTreeSet};

use crate::archive::backup::kept::Kept;
use crate::archive::backup::names::RunNumber;
use crate::archive::backup::opening::OpenRun;
use crate::archive::backup::topics::{FormerTopic, Log, LossKind, SourceLoss, Succession, Topics};
use crate::units::Offset;

impl Topics {
    /// Adds a loss. The partitions of a topic share an entry if they are added in a row.
    pub(crate) fn add_loss(&mut self, mut loss: SourceLoss) {
        let mut of_topic = self.source_losses.iter_mut().rev().take_while(|known| known.topic == loss.topic);
        match of_topic.find(|known| known.kind == loss.kind && known.noticed_by == loss.noticed_by) {
            Some(known) => known.partitions.append(&mut loss.partitions),
            None => self.source_losses.push(loss),
        }
    }

    pub(crate) fn mark_unjudged(&mut self, topic: &str, run: RunNumber) {
        if let Some(topic) = self.current.get_mut(topic) {
            topic.unjudged_run = topic.unjudged_run.max(Some(run));
        }
    }

    /// Makes up for a writer of `run` that has not looked for losses. Its logs still tell their last truncation.
    pub(crate) fn infer_losses(&mut self, run: RunNumber) {
        if std::mem::replace(&mut self.has_judged_losses, true) {
            return;
        }
        let mut losses = Vec::new();
        for (name, topic) in &mut self.current {
            topic.unjudged_run = topic.has_shrunk().then_some(run.saturating_sub(1));
            let truncated = topic.logs.iter().filter(|(_, log)| log.succession == Some(Succession::Diverged));
            losses.extend(truncated.map(|(partition, log)| SourceLoss {
                topic: name.clone(),
                kind: LossKind::Truncation,
                last_run: log.since_run.saturating_sub(1),
                noticed_by: log.since_run,
                partitions: BTreeMap::from([(*partition, None)]),
            }));
        }
        losses.into_iter().for_each(|loss| self.add_loss(loss));
    }

    /// Returns the losses whose records the backup may still have, with those of whole topics.
    pub(crate) fn recoverable_losses(&self, kept: &Kept) -> Vec<SourceLoss> {
        let noted = self.source_losses.iter().filter(|loss| self.is_recoverable(loss, kept));
        let mut all = Vec::from_iter(noted.cloned());
        let mut later_names = BTreeSet::from_iter(self.current.keys());
        for former @ FormerTopic { name, last_run, topic, recreated_by, .. } in self.former.iter().rev() {
            let is_recreated = !later_names.insert(name);
            // Earlier runs may have the records of an empty log. Segments whose documents are lost can't be restored.
            let may_have_records =
                |log: &Log| log.end > Offset(0) && (log.last_batch.is_some() || !log.lacks_files);
            if former.is_whole() && topic.logs.values().any(may_have_records) {
                all.push(SourceLoss {
                    topic: name.clone(),
                    kind: if is_recreated { LossKind::Recreation } else { LossKind::Gone },
                    last_run: last_run.number,
                    noticed_by: recreated_by.unwrap_or(last_run.number + 1),
                    partitions: topic.logs.keys().map(|partition| (*partition, None)).collect(),
                });
            }
        }
        all.sort_by(|one, other| (one.noticed_by, &one.topic).cmp(&(other.noticed_by, &other.topic)));
        all
    }

    /// A spared run can outlive the last one before a loss.
    pub(crate) fn is_recoverable(&self, loss: &SourceLoss, kept: &Kept) -> bool {
        kept.up_to(loss.last_run).next().is_some() || self.last_state(loss).is_some()
    }

    /// Returns the logs that stay for a loss until `--forget`.
    pub(crate) fn last_state(&self, loss: &SourceLoss) -> Option<&FormerTopic> {
        self.former.iter().find(|former| {
            loss.kind != LossKind::Deletion
                && former.last_run.number == loss.last_run
                && former.name == loss.topic
        })
    }
}

impl OpenRun {
    /// Returns its topics, and the losses whose records it lacks and the backup still has.
    pub(crate) fn topics_and_losses(&self) -> (Topics, Vec<SourceLoss>) {
        let mut topics = self.topics.clone();
        topics.infer_losses(self.stamp.number);
        // A later run may have forgotten a former topic.
        let later = self.runs.newest.as_ref().filter(|newest| newest.number > self.stamp.number);
        if let Some(Ok(Topics { former, .. })) =
            later.map(|newest| self.runs.store.read(&newest.contents.topics))
        {
            let left = BTreeSet::from_iter(former.iter().map(|one| (&one.name, one.last_run.number)));
            topics.former.retain(|own| {
                self.runs.kept.contains(own.last_run.number)
                    || left.contains(&(&own.name, own.last_run.number))
            });
        }
        let mut losses = topics.recoverable_losses(&self.runs.kept);
        losses.retain(|loss| loss.kind != LossKind::Deletion || !self.is_history());
        (topics, losses)
    }
}
