//! The result of a prediction: causes, their effects on the start, and their remedies.
//!
//! People run the commands without judgement, so a finding has one only if a single cause explains the files. No command deletes
//! records. A moved file or directory keeps its path below `SAFE`.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::mem::discriminant;
use std::path::{Path, PathBuf};

use crate::inspect::verify::start::node::{Disk, Log, Node};
use crate::log::problem::Problem;
use crate::storage::files::{self, directory_of, real};
use crate::units::TopicPartition;
use crate::units::printable::quoted;

/// More findings than this with one remedy are shown as one.
const FEW: usize = 3;

/// The effect of a finding on the broker's start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Effect {
    Refusal,
    /// The data directory with this path goes offline.
    Offline(PathBuf),
    /// The broker doesn't serve so many bytes of each partition. The size of missing files is unknown.
    Loss(Vec<(TopicPartition, Option<u64>)>),
    /// The broker may fail, cut a log, or go on.
    Doubt,
    /// The broker starts, but may fail later.
    Risk,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    Starts,
    Drops,
    Refuses,
    /// Files that matter could not be read, or have damage whose effect is not known.
    Unknown,
}

#[derive(Debug)]
pub(crate) struct Finding {
    pub(crate) file: PathBuf,
    pub(crate) effect: Effect,
    pub(crate) cause: String,
    /// Sentences with the next steps, the least destructive one first.
    pub(crate) remedy: String,
    /// Shell commands for the last of these steps. `SAFE` is a directory outside of the data directories.
    pub(crate) commands: Vec<String>,
}

#[derive(Debug, Default)]
pub(crate) struct Prediction {
    pub(crate) findings: Vec<Finding>,
    /// Sentences about what the files can't show.
    pub(crate) unknown: Vec<String>,
    /// Sentences about all remedies.
    pub(crate) advice: Vec<String>,
    /// Whether the directories may not be this node's. Then the other findings may have that cause too.
    pub(super) doubts_disks: bool,
    /// The first file that matters, but was not read.
    pub(super) unread: Option<Problem>,
    /// The partitions of each data directory, with their sizes.
    held: BTreeMap<PathBuf, Vec<(TopicPartition, Option<u64>)>>,
}

impl Effect {
    pub(super) fn offline(disk: &Disk) -> Self {
        Self::Offline(disk.path.clone())
    }

    pub(super) fn loss_of<'a>(logs: impl IntoIterator<Item = &'a Log>) -> Self {
        Self::Loss(logs.into_iter().map(Log::name_and_size).collect())
    }
}

impl Finding {
    /// Whether an earlier look at a running broker had this finding. The file alone doesn't tell, since each look may catch
    /// another topic while it is created or deleted.
    pub(super) fn repeats(&self, earlier: &Self) -> bool {
        if self.file != earlier.file {
            return false;
        }
        let (Effect::Loss(now), Effect::Loss(then)) = (&self.effect, &earlier.effect) else { return true };
        let names: HashSet<_> = then.iter().map(|(name, _)| name).collect();
        now.iter().any(|(name, _)| names.contains(name))
    }

    pub(super) fn advise(&mut self, remedy: impl Into<String>) -> &mut Self {
        self.remedy = remedy.into();
        self
    }

    pub(super) fn run(&mut self, command: String) -> &mut Self {
        self.commands.push(command);
        self
    }

    /// Moves a file or directory that has no records.
    pub(super) fn move_away(&mut self) -> &mut Self {
        let (file, safe) = (quoted(&self.file), in_safe(directory_of(&self.file)));
        self.run(format!("mkdir -p {0} && mv -i {file} {0}", quoted(safe.join(""))))
    }

    /// Moves a directory with records of the partition `name`, and says how they return.
    pub(super) fn move_records(&mut self, directory: &Path, name: &TopicPartition) -> &mut Self {
        self.remedy.push_str(
            " Its records stay readable in the new directory DIR below SAFE. If you miss any, `topicfs copy --append DIR \
             TOPIC/PARTITION kafka://HOST:PORT` produces them all again.",
        );
        let safe = in_safe(directory);
        let target = quoted(safe.join(name.to_string()));
        self.run(format!("mkdir -p {} && mv -i {} {target}", quoted(&safe), quoted(directory)))
    }

    /// Lets the last command run only if another one succeeds.
    pub(super) fn only_if(&mut self, condition: &str) {
        if let Some(command) = self.commands.last_mut() {
            *command = format!("{condition} && {command}");
        }
    }

    /// Adds the command that writes `lines` into a new file.
    pub(super) fn write(&mut self, file: &Path, lines: &[String]) -> &mut Self {
        let directory = directory_of(file);
        let first_step = match (files::exists(file), files::exists(directory)) {
            (true, _) => format!(
                "mkdir -p {0} && cp -i {1} {0} && ",
                quoted(in_safe(directory).join("")),
                quoted(file)
            ),
            (false, true) => String::new(),
            (false, false) => format!("mkdir -p {} && ", quoted(directory)),
        };
        let words = Vec::from_iter(lines.iter().map(quoted)).join(" ");
        self.run(format!("{first_step}printf '%s\\n' {words} > {}", quoted(file)))
    }
}

/// Returns the place for the former content of a directory. Two disks have files of the same name.
pub(super) fn in_safe(directory: &Path) -> PathBuf {
    let absolute = real(directory);
    Path::new("SAFE").join(absolute.strip_prefix("/").unwrap_or(&absolute))
}

impl Prediction {
    pub(crate) fn verdict(&self) -> Verdict {
        let effects = self.findings.iter().map(|finding| &finding.effect);
        if effects.clone().any(|effect| *effect == Effect::Refusal) {
            Verdict::Refuses
        } else if effects.clone().any(|effect| matches!(effect, Effect::Offline(_) | Effect::Loss(_))) {
            Verdict::Drops
        } else if self.has_doubt() {
            Verdict::Unknown
        } else {
            Verdict::Starts
        }
    }

    /// Whether a file that matters was not read, or has damage whose effect is not known.
    pub(crate) fn has_doubt(&self) -> bool {
        self.unread.is_some() || self.findings.iter().any(|finding| finding.effect == Effect::Doubt)
    }

    /// Returns the findings in their order. Many with the same effect and remedy form one group.
    pub(crate) fn groups(&self) -> Vec<Vec<&Finding>> {
        let (mut groups, mut numbers) = (Vec::new(), HashMap::new());
        for finding in &self.findings {
            let number =
                *numbers.entry((discriminant(&finding.effect), &finding.remedy)).or_insert(groups.len());
            groups.resize(groups.len().max(number + 1), Vec::new());
            groups[number].push(finding);
        }
        let apart = |group: Vec<_>| {
            if group.len() > FEW { vec![group] } else { group.chunks(1).map(<[_]>::to_vec).collect() }
        };
        groups.into_iter().flat_map(apart).collect()
    }

    /// The bytes of each partition that the broker won't serve once it starts.
    pub(crate) fn dropped(&self) -> BTreeMap<&TopicPartition, Option<u64>> {
        let losses = self.findings.iter().filter_map(|finding| match &finding.effect {
            Effect::Offline(path) => self.held.get(path),
            Effect::Loss(losses) => Some(losses),
            Effect::Refusal | Effect::Doubt | Effect::Risk => None,
        });
        let mut dropped = BTreeMap::new();
        for (name, bytes) in losses.flatten() {
            let most = dropped.entry(name).or_insert(None);
            *most = (*bytes).max(*most);
        }
        dropped
    }

    pub(super) fn add(&mut self, file: &Path, effect: Effect, cause: impl Into<String>) -> &mut Finding {
        let index = self.findings.len();
        let file = file.to_owned();
        self.findings.push(Finding {
            file,
            effect,
            cause: cause.into(),
            remedy: String::new(),
            commands: Vec::new(),
        });
        &mut self.findings[index]
    }

    pub(super) fn unknown(&mut self, sentence: impl Into<String>) {
        self.unknown.push(sentence.into());
    }

    /// Notes that a file which matters was not read. Only the first one is named.
    pub(super) fn unread(&mut self, file: &Path, cause: &str) {
        if self.unread.is_none() {
            self.unread = Some(Problem::unreadable(file, &cause));
            self.unknown(format!("{} was not checked: {cause}.", file.display()));
        }
    }

    /// A broker survives the failure of a directory, unless it has the metadata log or is the last one.
    pub(super) fn conclude(mut self, node: &Node<'_>) -> Self {
        let fails = |disk: &Disk| self.findings.iter().any(|finding| finding.effect == Effect::offline(disk));
        let all_fail = node.config.is_broker && node.data_disks().all(fails);
        for finding in &mut self.findings {
            if let Effect::Offline(path) = &finding.effect
                && (all_fail || node.config.metadata_directory.as_ref() == Some(path))
            {
                finding.effect = Effect::Refusal;
            }
        }
        self.withhold_unsafe_commands(node);
        self.findings.sort_by_key(|finding| finding.effect != Effect::Refusal);
        let held = |disk: &Disk| (disk.path.clone(), disk.current_logs().map(Log::name_and_size).collect());
        Self { held: node.data_disks().map(held).collect(), ..self }
    }

    /// Our own commands take the broker's lock before they change a file, and the others don't.
    fn withhold_unsafe_commands(&mut self, node: &Node<'_>) {
        let is_locking = |command: &String| {
            (command.starts_with("topicfs ") || command.starts_with("sysctl ")) && !command.contains(" && ")
        };
        let mut has_withheld = false;
        for finding in &mut self.findings {
            let count = finding.commands.len();
            finding
                .commands
                .retain(|command| !self.doubts_disks && (!node.is_running || is_locking(command)));
            has_withheld |= finding.commands.len() < count;
        }
        if has_withheld {
            let first_step =
                if self.doubts_disks { "Settle whose disks these are" } else { "Stop the broker" };
            self.advice.push(format!("Some remedies have no command yet. {first_step}, and verify again."));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn loss(topics: &[&str]) -> Finding {
        let lost =
            topics.iter().map(|topic| (TopicPartition { topic: (*topic).to_owned(), partition: 0 }, None));
        let mut prediction = Prediction::default();
        prediction.add(Path::new("data"), Effect::Loss(lost.collect()), "");
        prediction.findings.remove(0)
    }

    #[test]
    fn a_loss_repeats_only_with_one_of_its_partitions() {
        assert!(loss(&["lost", "new"]).repeats(&loss(&["lost", "old"])));
        assert!(!loss(&["new"]).repeats(&loss(&["old"])));
    }
}
