//! Turns the operands of a line into those that its command expects.

use std::path::Path;

use super::Line;
use super::changes::{CHANGING, REPAIRS};
use super::kinds::{self, is_place};
use super::table::LOOKING_VERBS;
use crate::cli::args::parts::operands;
use crate::config::has_default_source;
use crate::inspect::verify::is_single_file;
use crate::opened::hints::respelled;

/// Stands for the source if the user has named none.
const ANY_CLUSTER: &str = "kafka://HOST:PORT";
/// These commands take paths in a mount, or explain the mistake themselves.
const MOUNT_READERS: [&str; 4] = ["manifest", "mount", "umount", "verify"];

impl Line {
    /// Recognises the operands by their kind, and puts them in the command's order. Returns the position of the source.
    pub(super) fn arrange(&mut self, ours: &clap::Command) -> usize {
        let slots = if self.has_pattern_flag() { vec![0] } else { kinds::slots(ours) };
        let Some(&first_slot) = slots.first() else { return 0 };
        let typed = self.operands.clone();
        self.take_verb(ours);
        if first_slot == 1
            && self.has_flag(&["-k", "--key", "--where"])
            && self.operands.first().is_some_and(|word| is_place(word))
        {
            self.operands.insert(0, String::new());
        }
        self.operands.append(&mut self.names);
        if let Some(source) = self.source.take().or_else(|| self.omitted_source(ours)) {
            self.operands.insert(first_slot.min(self.operands.len()), source);
        }
        let parts = |word: &String| kinds::split(word).map_or_else(|| vec![word.clone()], Vec::from);
        self.operands = self.operands.iter().flat_map(parts).collect();
        self.take_files();
        self.take_two_topics();
        kinds::arrange(&self.command, &slots, &mut self.operands);
        self.is_changed |= self.operands != typed;
        for (position, operand) in self.operands.iter_mut().enumerate() {
            if slots.contains(&position) {
                *operand = kinds::with_scheme(operand);
            } else if let Some(name) =
                respelled(operand).filter(|_| position > first_slot && self.command != "groups")
            {
                *operand = name;
            }
        }
        if self.command == "groups" {
            self.put_partitions_into_topic();
        }
        if !MOUNT_READERS.contains(&self.command.as_str()) {
            let in_mount = || kinds::advice_in_mount(self.operands.get(first_slot)?);
            self.advice = self.advice.take().or_else(in_mount);
        }
        first_slot
    }

    /// A line of ours lacks its source only if it has too few operands. Otherwise the source may be mistyped.
    fn omitted_source(&self, ours: &clap::Command) -> Option<String> {
        if self.operands.iter().any(|word| is_place(word) || kinds::split(word).is_some()) {
            return None;
        }
        let needed = operands(ours).split(' ').filter(|name| !name.starts_with('[')).count();
        let is_short = self.operands.len() + usize::from(self.has_pattern_flag()) < needed;
        match (self.is_foreign || is_short) && has_default_source() {
            true => Some("@".to_owned()),
            false => self.is_foreign.then(|| ANY_CLUSTER.to_owned()),
        }
    }

    fn has_pattern_flag(&self) -> bool {
        self.command == "grep" && self.has_flag(&["-e", "-f", "--regexp", "--file"])
    }

    fn has_flag(&self, names: &[&str]) -> bool {
        self.flags.iter().any(|flag| names.contains(&flag[0].as_str()))
    }

    /// Takes the word that other tools have in place of a flag, as in `backup list` or `groups describe`.
    fn take_verb(&mut self, ours: &clap::Command) {
        let is_flag = |word: &str| {
            let is_own = ours
                .get_arguments()
                .any(|flag| flag.get_long() == Some(word) && !flag.get_action().takes_values());
            is_own && !CHANGING.contains(&word)
        };
        // After the source, such a word is more likely the name of a topic.
        let count = if self.command == "groups" { 2 } else { usize::from(self.command != "grep") };
        let is_verb =
            |word: &String| !is_place(word) && (is_flag(word) || LOOKING_VERBS.contains(&word.as_str()));
        if let Some(position) = self.operands.iter().take(count).position(is_verb) {
            let verb = self.operands.remove(position);
            self.flags.extend(is_flag(&verb).then(|| vec![format!("--{verb}")]));
            self.is_foreign = true;
        }
    }

    /// Takes a file or a directory that stands where the command expects something else.
    fn take_files(&mut self) {
        let is_repair = REPAIRS.contains(&self.command.as_str());
        match (self.command.as_str(), self.operands.as_slice()) {
            ("cat" | "head" | "tail", [file]) if is_single_file(Path::new(file)) => {
                "dump".clone_into(&mut self.command);
                self.flags.clear();
                self.is_changed = true;
            }
            ("cat" | "head" | "tail", [log]) => {
                self.operands = kinds::of_log(log).map_or_else(|| vec![log.clone()], Vec::from);
            }
            (command, [path]) if is_repair && command != "salvage" && !self.has_flag(&["--into"]) => {
                let file = Path::new(path);
                let directory =
                    file.parent().filter(|_| file.is_file()).and_then(Path::to_str).unwrap_or(path);
                let count = if command == "recover" { 1 } else { 2 };
                self.operands = kinds::of_log(directory)
                    .map_or_else(|| vec![path.clone()], |parts| parts[..count].to_vec());
            }
            ("copy", [_, _, file]) if !Path::new(file).is_dir() && kinds::format_of(file).is_some() => {
                self.flags.extend(
                    kinds::format_of(file).map(|format| vec!["--format".to_owned(), format.to_owned()]),
                );
                self.output = self.operands.pop();
                "cat".clone_into(&mut self.command);
            }
            ("restore", [_, run, ..]) if run == "latest" => {
                self.advice = Some("a restore takes the newest run by default, so leave out `latest`".into());
            }
            ("verify", all) if all.iter().any(|word| is_place(word)) => {
                let topics =
                    self.operands.extract_if(.., |word| !is_place(word) && !Path::new(word).exists());
                self.flags.extend(topics.map(|topic| vec!["--topic".to_owned(), topic]));
            }
            _ => {}
        }
    }

    /// In `diff A X B Y`, each topic belongs to the source before it.
    fn take_two_topics(&mut self) {
        let [first, old, second, new] = self.operands.as_slice() else { return };
        if self.command != "diff"
            || [first, old, second, new].map(|word| is_place(word)) != [true, false, true, false]
        {
            return;
        }
        let [(old_topic, old_partition), (new_topic, new_partition)] =
            [old, new].map(|name| name.split_once('/').unwrap_or((name, "")));
        if old_partition != new_partition {
            self.advice = Some(
                "diff compares partitions with the same number; --rename OLD=NEW compares two topics".into(),
            );
        } else if old_topic != new_topic {
            self.flags.push(vec!["--rename".to_owned(), format!("{old_topic}={new_topic}")]);
        }
        self.operands.pop();
    }

    /// `groups` has no operand for a topic. Without `--topic`, the partitions are an unknown flag.
    fn put_partitions_into_topic(&mut self) {
        let partitions = std::mem::take(&mut self.partitions);
        if partitions.is_empty() {
            return;
        }
        let topics = Vec::from_iter(
            self.flags.extract_if(.., |flag| flag[0] == "--topic").flat_map(|flag| flag.into_iter().nth(1)),
        );
        self.unknown.extend(topics.is_empty().then(|| "--partition".to_owned()));
        for topic in topics {
            self.flags.extend(
                partitions.iter().map(|partition| vec!["--topic".to_owned(), format!("{topic}/{partition}")]),
            );
        }
    }
}
