//! Looks up an unknown command or flag in the words of all help texts.
//!
//! A guess never changes data. So a flag that does is only shown if the user has typed its name, and a repair only as a dry run.

use std::collections::{BTreeSet, HashSet};

use clap::{Arg, Command};

use super::kinds::is_place;
use super::words::{are_akin, misspelled, stems, synonyms};
use crate::cli::args::overview::JOBS;
use crate::cli::args::parts::{
    examples, is_own, is_spelled, operands, spelling, summary, visible_flags, with_value,
};
use crate::config;

/// The flags and options that write or delete data, or that skip the question before it.
pub(super) const CHANGING: [&str; 10] =
    ["append", "clear", "create", "discard", "execute", "forget", "keep", "rw", "tombstone", "yes"];
/// These commands change files unless they get `--dry-run`.
pub(super) const REPAIRS: [&str; 5] = ["clean", "recover", "reindex", "salvage", "truncate"];
/// These commands write without a plan.
pub(in crate::cli) const WRITERS: [&str; 3] = ["append", "backup", "copy"];
const MAX_SHOWN: usize = 4;

// The weight of a matching word depends on where it stands in the help. The default weight is 1.
const IN_NAME: f64 = 3.0;
/// The remark of an example was written for this search.
const IN_REMARK: f64 = 2.5;
/// The line that says what a command does.
const IN_SUMMARY: f64 = 2.0;
/// Options are many, and few are for newcomers.
const OF_OPTION: f64 = 0.3;
const OF_OWN_COMMAND: f64 = 2.0;
const OF_OTHER_FLAG: f64 = 0.7;
const OF_SYNONYM: f64 = 0.8;

/// The parts of the help that may answer one command line.
pub(in crate::cli) struct Index<'a> {
    /// The command that the user has typed, or `topicfs` itself.
    command: &'a Command,
    words: &'a [String],
    entries: Vec<Entry<'a>>,
}

/// A command, a flag, an option, an example, or a sentence that names another way.
struct Entry<'a> {
    /// `None` for an option, which all commands have.
    command: Option<&'a Command>,
    /// What to type. A sentence has none.
    line: String,
    remark: String,
    /// Each stem with its weight.
    stems: Vec<(String, f64)>,
}

impl<'a> Index<'a> {
    /// `words` follow the program's name.
    pub(in crate::cli) fn new(topicfs: &'a Command, command: &'a Command, words: &'a [String]) -> Self {
        let mut index = Self { command, words, entries: Vec::new() };
        for other in topicfs.get_subcommands().filter(|other| is_neighbour(command, other)) {
            index.add_command(other);
        }
        for option in config::option_words("").iter().filter(|option| !is_changing_option(option)) {
            let name = option.trim_end_matches('=');
            if let Some((syntax, about)) = config::help_of(&[name]).trim().split_once([' ', '\n']) {
                let texts = [(name, name_weight(name) * OF_OPTION), (about, OF_OPTION)];
                index.add(None, &format!("-o {syntax}"), about.trim(), &texts);
            }
        }
        index.add(Some(topicfs), "topicfs --version", "", &[("version", IN_NAME)]);
        index
    }

    fn add_command(&mut self, command: &'a Command) {
        let about = command.get_about().map(ToString::to_string).unwrap_or_default();
        let examples = self.harmless_examples(command);
        let examples = Vec::from_iter(examples.iter().map(|example| split_remark(example)));
        if let Some((first, _)) = examples.first() {
            self.add(Some(command), first, &about, &[(command.get_name(), IN_NAME), (&about, IN_SUMMARY)]);
        }
        for (line, remark) in &examples {
            self.add(Some(command), line, remark, &[(remark, IN_REMARK), (line, 1.0)]);
        }
        for flag in visible_flags(command).filter(|flag| is_own(flag)) {
            let name = flag.get_long().unwrap_or_default();
            let help = flag.get_help().map(ToString::to_string).unwrap_or_default();
            let texts: &[_] = match std::ptr::eq(command, self.command) {
                true => &[(name, name_weight(name)), (&help, 1.0)],
                false => &[(name, name_weight(name) * OF_OTHER_FLAG)],
            };
            let users =
                examples.iter().filter(|(line, _)| line.split(' ').any(|word| is_spelled(flag, word)));
            let shortest = users.map(|(line, _)| (*line).to_owned()).min_by_key(String::len);
            if let Some(line) = shortest.or_else(|| self.line_with(command, flag)) {
                let remark = format!("{}: {}", spelling(flag), summary(flag));
                self.add(Some(command), &line, &remark, texts);
            }
        }
        let help = command.get_after_help().map(ToString::to_string).unwrap_or_default();
        let sentences = help.lines().flat_map(|paragraph| paragraph.split_inclusive(". "));
        for sentence in sentences.filter(|sentence| sentence.starts_with("To ")) {
            if self.is_harmless(sentence) {
                self.add(Some(command), "", sentence.trim(), &[(sentence, IN_REMARK)]);
            }
        }
    }

    fn add(&mut self, command: Option<&'a Command>, line: &str, remark: &str, texts: &[(&str, f64)]) {
        let weighted = |(text, weight): &(&str, f64)| stems(text).into_iter().zip(std::iter::repeat(*weight));
        let stems = texts.iter().flat_map(weighted).collect();
        self.entries.push(Entry { command, line: line.to_owned(), remark: remark.to_owned(), stems });
    }

    /// Makes up a line for a flag that no example has.
    fn line_with(&self, command: &Command, flag: &Arg) -> Option<String> {
        let name = command.get_name();
        let dry_run = if REPAIRS.contains(&name) { " --dry-run" } else { "" };
        let is_needed =
            |other: &&Arg| other.is_positional() || !dry_run.is_empty() && other.get_id() == "dry_run";
        let has_conflict = command.get_arg_conflicts_with(flag).iter().any(is_needed);
        let line = format!("topicfs {name}{dry_run} {} {}", with_value(flag), operands(command));
        (!has_conflict && self.is_harmless(&line)).then(|| line.trim_end().to_owned())
    }

    fn harmless_examples(&self, command: &Command) -> Vec<String> {
        let is_repair = REPAIRS.contains(&command.get_name());
        let mut examples = examples(command);
        examples.retain(|line| self.is_harmless(line) && (!is_repair || line.contains("--dry-run")));
        examples
    }

    fn is_harmless(&self, text: &str) -> bool {
        let was_typed = |name: &str| self.words.iter().any(|word| word.trim_start_matches('-') == name);
        let mut flags = text.split([' ', '`', ',', '.']).filter_map(|word| word.strip_prefix("--"));
        // Nearly every copy creates its topic, and `--prune` prints a plan.
        let is_usual = |flag: &str| match flag {
            "create" => text.starts_with("topicfs copy "),
            _ => flag == "keep" && text.contains("--prune"),
        };
        flags.all(|flag| is_usual(flag) || !CHANGING.contains(&flag) || flag != "execute" && was_typed(flag))
    }

    pub(in crate::cli) fn usual_examples(&self) -> Vec<String> {
        let mut examples = self.harmless_examples(self.command);
        examples.truncate(MAX_SHOWN);
        examples
    }

    /// Returns the command or flag of which `typed` is a misspelling. A word of the help is none: `--keys` doesn't mean `--key`.
    pub(in crate::cli) fn mistyped(&self, typed: &str) -> Option<String> {
        let Some(word) = typed.strip_prefix("--") else {
            let meant = misspelled(typed, self.command.get_subcommands().map(Command::get_name))?;
            return (meant != typed && (stems(typed) == stems(meant) || !self.has_word(typed)))
                .then(|| meant.to_owned());
        };
        let flags =
            visible_flags(self.command).filter_map(Arg::get_long).filter(|flag| !CHANGING.contains(flag));
        misspelled(word, flags).filter(|_| !self.has_word(word)).map(|meant| format!("--{meant}"))
    }

    fn has_word(&self, word: &str) -> bool {
        let known = || self.entries.iter().flat_map(|entry| &entry.stems);
        stems(word).iter().all(|stem| known().any(|(known, _)| known == stem))
    }

    /// Returns the lines that fit the unknown words best.
    pub(in crate::cli) fn search(&self, typed: &[String]) -> Vec<String> {
        // Several commands share a flag, and an example may stand for a command and for several flags.
        let mut seen = HashSet::new();
        let mut is_new = |text| str::is_empty(text) || seen.insert(text);
        let lines = self.hits(typed).into_iter().map(|entry| (entry.line.as_str(), entry.remark.as_str()));
        let join = |(line, remark)| match (line, remark) {
            ("", text) | (text, "") => str::to_owned(text),
            _ => format!("{line}   # {remark}"),
        };
        lines.filter(|(line, remark)| is_new(*remark) && is_new(*line)).take(MAX_SHOWN).map(join).collect()
    }

    /// Returns the entries that come near the best one, in the order of their scores.
    fn hits(&self, typed: &[String]) -> Vec<&Entry<'a>> {
        let mut scores = vec![0.0; self.entries.len()];
        for word in typed {
            self.add_scores(&stems(word), 1.0, &mut scores);
            self.add_scores(&synonyms(word), OF_SYNONYM, &mut scores);
        }
        if self.command.has_subcommands() {
            // These words belong to an unknown command, as in `delete group` or `show --lag`.
            let phrase = self.words.iter().take_while(|word| !is_place(word)).take(2);
            let flags = self.words.iter().filter(|word| word.starts_with("--"));
            for word in
                BTreeSet::from_iter(phrase.chain(flags)).into_iter().filter(|word| !typed.contains(word))
            {
                self.add_scores(&stems(word), 0.5, &mut scores);
            }
        }
        let least = scores.iter().copied().fold(0.0, f64::max) / 3.0;
        let mut hits =
            Vec::from_iter(scores.into_iter().zip(&self.entries).filter(|(score, _)| *score > least));
        hits.sort_by(|(one, _), (other, _)| other.total_cmp(one));
        hits.into_iter().map(|(_, entry)| entry).collect()
    }

    /// A rare word counts more than a common one.
    fn add_scores(&self, stems: &[String], factor: f64, scores: &mut [f64]) {
        for stem in stems {
            let count = self.entries.iter().filter(|entry| entry.weight(stem) > 0.0).count();
            let rarity = (self.entries.len() as f64 / (1.0 + count as f64)).ln();
            for (score, entry) in scores.iter_mut().zip(&self.entries) {
                let is_own = entry.command.is_some_and(|command| std::ptr::eq(command, self.command));
                *score += factor * rarity * entry.weight(stem) * if is_own { OF_OWN_COMMAND } else { 1.0 };
            }
        }
    }
}

impl Entry<'_> {
    fn weight(&self, stem: &str) -> f64 {
        let weights = self.stems.iter().filter(|(own, _)| own == stem || are_akin(own, stem));
        weights.map(|(own, weight)| if own == stem { *weight } else { weight / 2.0 }).fold(0.0, f64::max)
    }
}

/// Whether a mistake in `command` is also looked up in the help of `other`. An unrelated command would mislead: `append` has
/// `--header`, but doesn't print headers.
fn is_neighbour(command: &Command, other: &Command) -> bool {
    let (name, other) = (command.get_name(), other.get_name());
    let shares_job = JOBS.iter().any(|(_, names)| names.contains(&name) && names.contains(&other));
    let writes = WRITERS.contains(&name) || name == "restore";
    command.has_subcommands()
        || name == other
        || shares_job && !writes
        || name == "verify" && REPAIRS.contains(&other)
}

pub(super) fn is_changing_option(option: &str) -> bool {
    option.starts_with("allow_") && option != "allow_other" || CHANGING.contains(&option)
}

/// `offsets` says less about `--keep-offsets` than `count` says about `--count`.
fn name_weight(name: &str) -> f64 {
    IN_NAME / stems(name).len().max(1) as f64
}

fn split_remark(example: &str) -> (&str, &str) {
    let (line, remark) = example.split_once("  # ").unwrap_or((example, ""));
    (line.trim_end(), remark)
}
