//! Prints the help, and says what is wrong with a command line.

use std::process::ExitCode;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Command, CommandFactory as _};

use super::args::{TopicFs, brief};
use super::habits;
use super::habits::lookup::Index;
use super::messages::print_help;
use super::status::{COULD_NOT_RUN, missing_path};

/// Prints what clap has returned in place of the arguments. `words` follow the program's name.
pub(super) fn report(error: clap::Error, words: &[String]) -> ExitCode {
    let mut topicfs = TopicFs::command();
    topicfs.build();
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
        eprint!("{}", error.render());
        return ExitCode::from(COULD_NOT_RUN);
    }
    let (message, examples) = explain(error, words, &topicfs, command.unwrap_or(&topicfs));
    eprintln!("topicfs: {message}");
    for example in examples {
        eprintln!("  {example}");
    }
    ExitCode::from(COULD_NOT_RUN)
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
    mut error: clap::Error,
    words: &[String],
    topicfs: &Command,
    command: &Command,
) -> (String, Vec<String>) {
    if let Some(advice) = habits::advice(words) {
        let text = error.render().to_string();
        let first_line = text.lines().next().unwrap_or_default().trim_start_matches("error: ");
        let cause = if first_line.ends_with(':') { "an argument is missing" } else { first_line };
        return (format!("{cause}; {advice}"), Vec::new());
    }
    let index = Index::new(topicfs, command, words);
    let (context, suggestion) = match error.kind() {
        ErrorKind::InvalidSubcommand => (ContextKind::InvalidSubcommand, ContextKind::SuggestedSubcommand),
        _ => (ContextKind::InvalidArg, ContextKind::SuggestedArg),
    };
    let typed = error.get(context).map(ToString::to_string).unwrap_or_default();
    let is_flag = matches!(typed.as_bytes(), [b'-', b'-', ..] | [b'-', b'a'..=b'z' | b'A'..=b'Z']);
    let mut corrected = None;
    let examples = match error.kind() {
        ErrorKind::UnknownArgument if !is_flag => index.usual_examples(),
        ErrorKind::UnknownArgument | ErrorKind::InvalidSubcommand => {
            // clap's own guesses go by spelling alone: it answers `--delete` with `--execute`.
            error.remove(ContextKind::Suggested);
            error.remove(suggestion);
            match index.mistyped(&typed) {
                Some(meant) => {
                    let respelled = words.iter().map(|word| if *word == typed { &meant } else { word });
                    corrected = habits::advice(&Vec::from_iter(respelled.cloned()));
                    error.insert(suggestion, ContextValue::String(meant));
                    Vec::new()
                }
                None => index.search(&typed),
            }
        }
        ErrorKind::MissingRequiredArgument => index.usual_examples(),
        _ => Vec::new(),
    };
    let line = one_line(&error.render().to_string());
    match line.strip_prefix("the following required arguments were not provided: ") {
        Some("<PATHS>...") => (missing_path(command.get_name()), Vec::new()),
        missing => {
            let line = missing.map_or_else(|| line.clone(), |missing| format!("missing: {missing}"));
            let help = format!("see `{} --help`", command.get_bin_name().unwrap_or("topicfs"));
            (format!("{line}; {}", corrected.unwrap_or(help)), examples)
        }
    }
}

/// Shortens an error message of clap to one line, without its usage text. A tip is appended after a semicolon.
fn one_line(text: &str) -> String {
    let mut line = String::new();
    for part in text.lines().map(str::trim).filter(|part| !part.is_empty()) {
        if let Some(tip) = part.strip_prefix("tip:") {
            let gap = if tip.is_empty() { "" } else { ";" };
            line.push_str(&format!("{gap}{tip}"));
        } else if !part.starts_with("Usage: ") && !part.starts_with("For more information") {
            let gap = if line.is_empty() { "" } else { " " };
            line.push_str(&format!("{gap}{}", part.trim_start_matches("error: ")));
        }
    }
    line
}
