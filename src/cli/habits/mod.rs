//! Finds the line to type for a command that has failed, if it has the words of another tool or its operands in another order.
//! It never runs that line.
//!
//! | module | content |
//! |---|---|
//! | `table` | the commands and flags of other tools |
//! | `command`, `flags`, `operands` | each turns its part of the user's words into ours |
//! | `kinds` | tells sources from topics and files |
//! | `changes` | the commands and flags that change data |

pub(super) mod changes;
mod command;
mod flags;
pub(super) mod kinds;
mod operands;
mod table;

use std::collections::VecDeque;
use std::path::Path;

use clap::{CommandFactory as _, Parser as _};

use super::args::TopicFs;
use changes::REPAIRS;

/// A value with one of these may be a secret, and messages end up in logs.
const SECRET_MARKS: [&str; 6] = ["pass", "secret", "jaas", "user.info", "token", "key.pem"];

/// The correction of a command line that has failed.
pub(super) struct Guess {
    pub(super) command: String,
    /// The flags that no tool has, without their values.
    pub(super) unknown: Vec<String>,
    /// A valid line without these flags, in backquotes. `None` if the user has typed just that, or if there is none.
    pub(super) line: Option<String>,
    /// Stands in place of a line if none does the same.
    advice: Option<String>,
}

/// A command of topicfs while it is put together.
#[derive(Default)]
struct Line {
    /// The words before a pipe.
    input: Vec<String>,
    command: String,
    /// Each with its values.
    flags: Vec<Vec<String>>,
    source: Option<String>,
    operands: Vec<String>,
    /// The operands that the user has given as values of flags.
    names: Vec<String>,
    partitions: Vec<String>,
    /// The file that gets standard output.
    output: Option<String>,
    unknown: Vec<String>,
    is_from_beginning: bool,
    is_of_kcat: bool,
    /// Whether the user has typed no command of ours, and so perhaps no source.
    is_foreign: bool,
    /// Whether the line differs from the user's.
    is_changed: bool,
    advice: Option<String>,
}

impl Guess {
    /// `words` follow the program's name. Returns `None` if they name no command.
    pub(super) fn new(words: &[String]) -> Option<Self> {
        let mut words = VecDeque::from(words.to_vec());
        let mut topicfs = TopicFs::command();
        topicfs.build();
        let mut line = Line::begin(&mut words, &topicfs)?;
        while let Some(word) = words.pop_front().filter(|_| line.advice.is_none()) {
            match word.parse::<i64>() {
                _ if !word.starts_with('-') || word == "-" => line.operands.push(word),
                Ok(_) => line.flags.push(vec![word]),
                Err(_) => line.take_flag(&word, &mut words, &topicfs),
            }
        }
        let shown = line.complete(topicfs.find_subcommand(&line.command)?);
        Some(Self { command: line.command, unknown: line.unknown, line: shown, advice: line.advice })
    }

    /// Returns what to do instead, unless the line has an unknown flag.
    pub(super) fn advice(&self) -> Option<String> {
        let line = self.line.as_ref().filter(|_| self.unknown.is_empty());
        self.advice.clone().or(line.map(|line| format!("try {line}")))
    }
}

impl Line {
    fn complete(&mut self, ours: &clap::Command) -> Option<String> {
        let is_source_first =
            self.operands.first().is_some_and(|word| kinds::is_place(word)) && self.names.is_empty();
        let source_position = self.arrange(ours);
        let line = self.for_shell(source_position).filter(|_| self.is_changed || !self.unknown.is_empty())?;
        // In `grep SOURCE A B`, either word may be the pattern.
        if is_source_first
            && source_position == 1
            && self.operands.len() == 3
            && kinds::is_place(&self.operands[1])
        {
            self.operands.swap(0, 2);
            return Some(format!("{} or {line}", self.for_shell(source_position)?));
        }
        Some(line)
    }

    /// Returns `None` if the line is not valid.
    fn for_shell(&self, source_position: usize) -> Option<String> {
        let words = self.words(source_position);
        TopicFs::try_parse_from(&words).ok()?;
        let pipe = if self.input.is_empty() { String::new() } else { format!("{} | ", quoted(&self.input)) };
        let redirection = self.output.iter().map(|file| format!(" > {}", quoted(std::slice::from_ref(file))));
        Some(format!("`{pipe}{}{}`", quoted(&words), redirection.collect::<String>()))
    }

    fn words(&self, source_position: usize) -> Vec<String> {
        let mut words = vec!["topicfs".to_owned(), self.command.clone()];
        // A guess shows its plan first.
        words.extend(self.flags.iter().filter(|flag| flag[0] != "--execute").flatten().cloned());
        if REPAIRS.contains(&self.command.as_str())
            && !words.iter().any(|word| word == "--dry-run" || word == "--into")
        {
            words.push("--dry-run".to_owned());
        }
        if self.is_from_beginning && self.command == "tail" {
            words.extend(["-n", "+1"].map(str::to_owned));
        }
        for (position, name) in self.operands.iter().enumerate() {
            match position <= source_position
                || self.partitions.is_empty()
                || kinds::is_place(name)
                || Path::new(name).is_file()
            {
                true => words.push(name.clone()),
                false => words.extend(self.partitions.iter().map(|partition| format!("{name}/{partition}"))),
            }
        }
        words
    }
}

fn is_secret(word: &str) -> bool {
    SECRET_MARKS.iter().any(|mark| word.contains(mark))
}

fn quoted(words: &[String]) -> String {
    let shown = |word: &String| {
        let has_login = word.split_once("://").is_some_and(|(_, rest)| rest.contains('@'));
        if has_login || word.contains('=') && is_secret(word) {
            format!("{}...", word.split_inclusive(['=', ':']).next().unwrap_or_default())
        } else if !word.is_empty()
            && word.chars().all(|one| one.is_ascii_alphanumeric() || "+,-./:=@_".contains(one))
        {
            word.clone()
        } else {
            format!("'{}'", word.replace('\'', r"'\''"))
        }
    };
    Vec::from_iter(words.iter().map(shown)).join(" ")
}
