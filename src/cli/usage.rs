//! Prints the help, and says what is wrong with a command line.

use std::process::ExitCode;

use clap::error::{ContextKind, ErrorKind};
use clap::{Arg, Command, CommandFactory as _};

use super::args::{TopicFs, brief};
use super::habits::Guess;
use super::habits::changes::{CHANGING, WRITERS, harmless_examples};
use super::habits::kinds::is_place;
use super::messages::print_help;
use super::status::{COULD_NOT_RUN, missing_path};
use crate::config::has_default_source;
use crate::format::names::is_valid_topic;
use crate::opened::hints::near;

/// Prints what clap has returned in place of the arguments. `words` follow the program's name.
pub(super) fn report(error: &clap::Error, words: &[String]) -> ExitCode {
    let mut topicfs = TopicFs::command();
    topicfs.build();
    if words == ["help", "options"] {
        print_help(&brief::of_options());
        return ExitCode::SUCCESS;
    }
    let command = named_command(&topicfs, words);
    if !error.use_stderr() {
        let is_brief = error.kind() == ErrorKind::DisplayHelp && words.iter().any(|word| word == "-h");
        match command.or(words.first().filter(|word| *word == "-h").map(|_| &topicfs)) {
            Some(command) if is_brief => print_help(&brief::of(command)),
            _ => print_help(&error.render()),
        }
        return ExitCode::SUCCESS;
    }
    if error.kind() == ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand {
        eprint!("{}", brief::of(command.unwrap_or(&topicfs)));
        return ExitCode::from(COULD_NOT_RUN);
    }
    let (message, examples) = explain(error, words, &topicfs, command.unwrap_or(&topicfs));
    eprintln!("topicfs: {message}");
    for example in examples {
        eprintln!("  {example}");
    }
    ExitCode::from(COULD_NOT_RUN)
}

/// Adds the corrected line to the error of a command that has run, unless the command has named that line itself.
pub(super) fn with_advice(error: String, words: &[String]) -> String {
    let is_news = |guess: &Guess| guess.line.as_ref().is_none_or(|line| !error.contains(line));
    match Guess::new(words).filter(is_news).and_then(|guess| guess.advice()) {
        Some(advice) => format!("{error}; {advice}"),
        None if is_name_as_source(&error, words) => {
            format!("{error}; to use your default source, write @ as SOURCE")
        }
        None => error,
    }
}

/// Whether the user has a default source, and may have left it out before the name of a topic or a group.
fn is_name_as_source(error: &str, words: &[String]) -> bool {
    let missing = error.strip_suffix(": no such file or directory");
    missing.is_some_and(|name| is_valid_topic(name) && words.iter().any(|word| word == name))
        && !words.iter().any(|word| is_place(word))
        && has_default_source()
}

/// Returns the command or subcommand with which the line begins.
fn named_command<'a>(parent: &'a Command, words: &[String]) -> Option<&'a Command> {
    let (first, rest) = words.split_first()?;
    if first == "--log-level" {
        return named_command(parent, rest.get(1..)?);
    }
    let command = parent.find_subcommand(first)?;
    named_command(command, rest).or(Some(command))
}

/// Returns the error on one line, and the examples to show below it.
fn explain(
    error: &clap::Error,
    words: &[String],
    topicfs: &Command,
    command: &Command,
) -> (String, Vec<String>) {
    let unknown_command = error.get(ContextKind::InvalidSubcommand).map(ToString::to_string);
    let cause = match (&unknown_command, cause(error)) {
        (Some(word), _) if is_place(word) => {
            format!("a source is not a command of `{}`", command.get_bin_name().unwrap_or("topicfs"))
        }
        (Some(word), _) => format!("unknown command '{word}'"),
        (None, cause) => cause,
    };
    let guess = Guess::new(words);
    if let Some(advice) = guess.as_ref().and_then(Guess::advice) {
        return (format!("{cause}; {advice}"), Vec::new());
    }
    let meant = guess.as_ref().and_then(|guess| topicfs.find_subcommand(&guess.command));
    let meant = meant.filter(|meant| !meant.has_subcommands());
    match (guess, meant, unknown_command) {
        (Some(guess), Some(meant), _) if !guess.unknown.is_empty() => unknown_flags(&guess, words, meant),
        (_, None, Some(word)) => match did_you_mean(&word, words, command) {
            Some(advice) => (format!("{cause}; {advice}"), Vec::new()),
            None if word.contains(['/', ' ']) => (format!("{cause}; {}", see_help(command)), Vec::new()),
            None => (format!("{cause}; {}", see_help(command)), harmless_examples(command)),
        },
        _ if cause == "missing: <PATHS>..." => (missing_path(command.get_name()), Vec::new()),
        (_, meant, _) => {
            let command = meant.unwrap_or(command);
            let is_of_value = matches!(
                error.kind(),
                ErrorKind::InvalidValue | ErrorKind::ValueValidation | ErrorKind::ArgumentConflict
            );
            let examples = if is_of_value { Vec::new() } else { harmless_examples(command) };
            (format!("{cause}; {}", see_help(command)), examples)
        }
    }
}

fn unknown_flags(guess: &Guess, words: &[String], command: &Command) -> (String, Vec<String>) {
    let cause = format!("`topicfs {}` has no flag {}", guess.command, guess.unknown.join(", "));
    if let Some(advice) = guess.unknown.iter().find_map(|flag| did_you_mean(flag, words, command)) {
        return (format!("{cause}; {advice}"), Vec::new());
    }
    // The flag may be meant to limit what is written, as `--dry-run` is.
    let line = guess.line.as_ref().filter(|_| !WRITERS.contains(&command.get_name()));
    let advice = line.map_or_else(|| see_help(command), |line| format!("without it, the line is {line}"));
    (format!("{cause}; {advice}"), harmless_examples(command))
}

fn did_you_mean(typed: &str, words: &[String], command: &Command) -> Option<String> {
    let meant = mistyped(typed, command)?;
    let respelled =
        Vec::from_iter(words.iter().map(|word| if word == typed { &meant } else { word }).cloned());
    let advice = Guess::new(&respelled).and_then(|guess| guess.advice());
    Some(advice.unwrap_or_else(|| format!("did you mean {meant}?")))
}

/// Returns the subcommand or flag of which `typed` is a misspelling.
///
/// clap's own guesses would answer `--delete` with `--execute`, and have no answer to `cta`.
fn mistyped(typed: &str, command: &Command) -> Option<String> {
    let shown = command.get_arguments().filter(|arg| !arg.is_hide_set());
    let flags = Vec::from_iter(shown.filter_map(Arg::get_long).filter(|flag| !CHANGING.contains(flag)));
    let (word, dashes, names) = match typed.strip_prefix("--") {
        Some(word) => (word, "--", flags),
        // As in `topicfs version`.
        None if flags.contains(&typed) => (typed, "--", flags),
        None => (typed, "", command.get_subcommands().map(Command::get_name).collect()),
    };
    // People get the first letter right: `send` doesn't mean `head`.
    let meant = near(word, names.into_iter().filter(|name| name.get(..1) == word.get(..1)))?;
    Some(format!("{dashes}{meant}")).filter(|meant| meant != typed)
}

fn see_help(command: &Command) -> String {
    format!("see `{} --help`", command.get_bin_name().unwrap_or("topicfs"))
}

/// Returns the first paragraph of clap's message on one line. That leaves out its tips and its usage text.
fn cause(error: &clap::Error) -> String {
    let text = error.render().to_string();
    let lines = text.lines().map(str::trim).take_while(|line| !line.is_empty());
    let line = Vec::from_iter(lines).join(" ");
    line.trim_start_matches("error: ")
        .replace("the following required arguments were not provided:", "missing:")
}
