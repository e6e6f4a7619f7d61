//! `topicfs __complete WORD...`: prints the words that can take the place of the last one. The scripts in this folder call it.
//!
//! Each line is one word. An empty line asks the shell for the names of files. Errors print nothing, since they would land in the
//! middle of the user's line. `clap_complete` has a similar engine, but it is unstable and doesn't tell which SOURCE was typed.
//!
//! The unfinished line is parsed with clap. The command has a time limit, and starts no program that may prompt.

mod names;

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::mpsc;
use std::time::Duration;

use clap::builder::PossibleValue;
use clap::{Arg, ArgMatches, Command, CommandFactory, value_parser};

use super::args::{OptionArgs, TopicFs};
use super::messages::result_bytes;
use crate::config;
use crate::net::program;
use crate::units::printable::is_printable;
use crate::view::formats::format::Formats;
use names::Names;

/// Leaves a part of half a second for starting this process, and for the shell.
const TIME_LIMIT: Duration = Duration::from_millis(450);
/// Stands for the last word while the others are parsed. No real argument can contain a NUL.
const CURSOR: &str = "\0";
/// The line that asks for the names of files.
const FILES: String = String::new();

/// Returns the words after `topicfs __complete`. `None` for any other command.
pub(super) fn typed_words(arguments: &[OsString]) -> Option<Vec<String>> {
    let [_, command, words @ ..] = arguments else { return None };
    (command == "__complete").then(|| words.iter().map(|word| word.to_string_lossy().into_owned()).collect())
}

/// Prints the words, unless finding them takes too long.
pub(super) fn run(mut words: Vec<String>) -> ExitCode {
    program::forbid_prompts();
    let (typed, (sender, found)) = (words.pop().unwrap_or_default(), mpsc::channel());
    std::thread::spawn(move || {
        let fits =
            |word: &String| word.is_empty() || word.starts_with(&typed) && word.chars().all(is_printable);
        let all = candidates(&words, &typed).unwrap_or_default();
        sender.send(all.into_iter().filter(fits).map(|word| word + "\n").collect::<String>())
    });
    result_bytes(found.recv_timeout(TIME_LIMIT).unwrap_or_default());
    ExitCode::SUCCESS
}

/// Returns the words that may follow `before`. Not all of them begin with `typed`.
fn candidates(before: &[String], typed: &str) -> Option<Vec<String>> {
    let mut topicfs = TopicFs::command();
    topicfs.build();
    // In `tail -5 SOURCE`, the number would be parsed as the source.
    let is_count = |index: usize, word: &str| {
        (before[0] == "head" || before[0] == "tail")
            && word.parse::<i64>().is_ok_and(i64::is_negative)
            && before[index - 1] != "-n"
    };
    let kept = before
        .iter()
        .enumerate()
        .filter(|(index, word)| !is_count(*index, word))
        .map(|(_, word)| word.as_str());
    let words = ["topicfs"].into_iter().chain(kept).chain([CURSOR]);
    let parsed = lenient(topicfs.clone()).try_get_matches_from(words).ok()?;
    let (mut command, mut matches) = (&topicfs, &parsed);
    while let Some((name, own)) = matches.subcommand() {
        (command, matches) = (command.find_subcommand(name)?, own);
    }
    let arg = command
        .get_arguments()
        .find(|arg| values(matches, arg.get_id().as_str()).iter().any(|value| value == CURSOR));
    match arg {
        Some(arg) if !arg.is_positional() || !typed.starts_with('-') => {
            of_argument(command, matches, arg, typed)
        }
        _ if typed.starts_with('-') => {
            let shown = command.get_arguments().filter(|arg| !arg.is_hide_set());
            let flag = |arg: &Arg| {
                arg.get_long()
                    .map(|long| format!("--{long}"))
                    .or(arg.get_short().map(|short| format!("-{short}")))
            };
            Some(shown.filter_map(flag).collect())
        }
        _ => Some(command.get_subcommands().map(|command| command.get_name().to_owned()).collect()),
    }
}

/// Makes a command take an unfinished line, and any text as a value.
fn lenient(command: Command) -> Command {
    let any_text = |arg: Arg| {
        if arg.get_action().takes_values() { arg.value_parser(value_parser!(String)) } else { arg }
    };
    command.ignore_errors(true).mut_args(any_text).mut_subcommands(lenient)
}

/// Returns the values of an argument. A `~/` is replaced, since the shell has not expanded the words yet.
fn values(matches: &ArgMatches, id: &str) -> Vec<String> {
    let expand = |value: &String| match (value.strip_prefix("~/"), std::env::var("HOME")) {
        (Some(rest), Ok(home)) => format!("{home}/{rest}"),
        _ => value.clone(),
    };
    matches.try_get_many::<String>(id).ok().flatten().into_iter().flatten().map(expand).collect()
}

fn of_argument(command: &Command, matches: &ArgMatches, arg: &Arg, typed: &str) -> Option<Vec<String>> {
    let first = |id| values(matches, id).into_iter().next();
    // After `grep -e PATTERN`, the source takes the place of the pattern.
    let has_pattern = command.get_name() == "grep" && first("patterns").or(first("files")).is_some();
    let (source, names) = match (command.get_name(), arg.get_id().as_str()) {
        (_, "options") => {
            let done = &typed[..typed.rfind(',').map_or(0, |comma| comma + 1)];
            return Some(
                config::option_words(&typed[done.len()..])
                    .iter()
                    .map(|word| format!("{done}{word}"))
                    .collect(),
            );
        }
        ("grep", "second" | "others") if has_pattern => ("first", Names::Partitions),
        ("grep", "first") if !has_pattern => return None,
        (_, "source" | "sources" | "destination") | ("grep", "first" | "second") => {
            return Some(config::source_names().ok()?.into_iter().chain([FILES]).collect());
        }
        ("grep", "others") => ("second", Names::Partitions),
        ("ls" | "cat" | "head" | "tail", "paths") => ("source", Names::Paths),
        ("topics", "topic") | ("backup" | "restore", "topics" | "exclude") => ("source", Names::Topics),
        ("copy", "new_topic") => ("destination", Names::Topics),
        ("groups", "group") => ("source", Names::Groups),
        _ if arg
            .get_value_names()
            .is_some_and(|names| names.iter().any(|name| name.starts_with("TOPIC"))) =>
        {
            ("source", Names::Partitions)
        }
        _ => return Some(own_words(command, arg)),
    };
    let options = OptionArgs {
        options: values(matches, "options"),
        config: first("config").map(PathBuf::from),
        command_config: first("command_config").map(PathBuf::from),
        client_properties: values(matches, "client_properties"),
    };
    names.find(&first(source)?, &options, typed)
}

/// Returns the values of an argument that don't depend on the source. Only a path asks for the names of files.
fn own_words(command: &Command, arg: &Arg) -> Vec<String> {
    const TIMES: [&str; 3] = ["last-10m", "last-1h", "last-1d"];
    let (choices, formats) = (arg.get_possible_values(), Formats::default());
    let placeholder = arg.get_value_names().map(|names| names.join(" ")).unwrap_or_default();
    let words = match (command.get_name(), arg.get_id().as_str()) {
        _ if !choices.is_empty() => choices.iter().map(PossibleValue::get_name).collect(),
        _ if arg.is_positional() || placeholder.contains("FILE") || placeholder == "DIR" => {
            return vec![FILES];
        }
        (_, "format") => formats.extensions().collect(),
        ("groups", "to") => [&["earliest", "latest"][..], &TIMES].concat(),
        (_, "from" | "to") if placeholder.contains("TIME") => TIMES.into(),
        _ => Vec::new(),
    };
    words.into_iter().map(str::to_owned).collect()
}
