//! The saved records that the source has lost between two runs. Each run passes the list on, as long as the backup has these records.

use std::collections::BTreeMap;

use crate::log::backup::kept::Kept;
use crate::log::backup::names::RunNumber;
use crate::log::backup::opening::OpenRun;
use crate::log::backup::topics::{FormerTopic, LossKind, SourceLoss, Succession, Topics};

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

    /// Returns the losses whose records the backup may still have. A spared run can outlive the last one before a loss.
    pub(crate) fn recoverable_losses<'a>(&'a self, kept: &'a Kept) -> impl Iterator<Item = &'a SourceLoss> {
        self.source_losses
            .iter()
            .filter(|loss| kept.up_to(loss.last_run).next().is_some() || self.last_state(loss).is_some())
    }

    /// Returns the logs that stay for a truncation until `--forget`.
    pub(crate) fn last_state(&self, loss: &SourceLoss) -> Option<&FormerTopic> {
        self.former.iter().find(|former| {
            loss.kind == LossKind::Truncation
                && former.last_run.number == loss.last_run
                && former.name == loss.topic
        })
    }
}

impl OpenRun {
    /// Returns its topics with those losses whose records it lacks, and an earlier run still has.
    pub(crate) fn topics_with_losses(&self) -> Topics {
        let mut topics = self.topics.clone();
        topics.infer_losses(self.stamp.number);
        // A later run may have forgotten a truncated log.
        let later = self.runs.newest.as_ref().filter(|newest| newest.number > self.stamp.number);
        if let Some(Ok(Topics { former, .. })) =
            later.map(|newest| self.runs.store.read(&newest.contents.topics))
        {
            topics.former = former;
        }
        let is_lacking = |loss: &&SourceLoss| loss.kind == LossKind::Truncation || !self.is_history();
        topics.source_losses =
            topics.recoverable_losses(&self.runs.kept).filter(is_lacking).cloned().collect();
        topics
    }
}
