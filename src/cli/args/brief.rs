//! The help of `-h`, which fits a screen. It is an excerpt of `--help`, and has no texts of its own.

use clap::builder::StyledStr;
use clap::{Arg, Command};

use super::overview::JOBS;

const ROWS: usize = 23;
const COLUMNS: usize = 100;
const MAX_EXAMPLES: usize = 6;

/// `command` must be built, so that it knows its full name.
pub(in crate::cli) fn of(command: &Command) -> StyledStr {
    let name = command.get_bin_name().unwrap_or("topicfs");
    let about = command.get_about().map(ToString::to_string).unwrap_or_default();
    let mut head = vec![about, format!("Usage: {name} [OPTIONS] {}", operands(command)), String::new()];
    let mut examples = examples(command);
    examples.truncate(MAX_EXAMPLES);
    let mut foot = vec![String::new(), "Examples:".to_owned()];
    foot.extend(examples.iter().map(|example| format!("  {example}")));
    foot.push(format!("`{name} --help` has the whole help."));
    match name {
        "topicfs" => head.extend(JOBS.map(|(job, names)| format!("{job:24} {}", names.join(", ")))),
        _ => head.extend(flags(command, &examples, ROWS - head.len() - foot.len())),
    }
    head.extend(foot);
    (head.join("\n").replace("\n\n\n", "\n\n") + "\n").into()
}

/// Explains as many flags as fit into `rows`, first those of the examples. The others are only named.
fn flags(command: &Command, examples: &[String], rows: usize) -> Vec<String> {
    let mut flags = Vec::from_iter(visible_flags(command).filter(|flag| is_own(flag)));
    let words = Vec::from_iter(examples.iter().flat_map(|example| example.split_whitespace()));
    flags.sort_by_key(|flag| !words.iter().any(|word| is_spelled(flag, word)));
    let explain = |flag: &&Arg| {
        let short = flag.get_short().filter(|_| flag.get_long().is_some());
        let short = short.map(|short| format!("-{short}, ")).unwrap_or_default();
        let line = format!("  {:26} {}", short + &with_value(flag), summary(flag));
        match wrap(&line, COLUMNS - " ...".len()).as_slice() {
            [first, _, ..] if line.len() > COLUMNS => format!("{first} ..."),
            _ => line,
        }
    };
    let layouts = (0..=flags.len()).rev().map(|count| {
        let (explained, others) = flags.split_at(count);
        let mut lines = Vec::from_iter(explained.iter().map(explain));
        let others = Vec::from_iter(others.iter().map(|flag| spelling(flag))).join(" ");
        lines.extend(wrap(&others, COLUMNS - 2).iter().map(|names| format!("  {names}")));
        lines
    });
    layouts.into_iter().find(|lines| lines.len() <= rows).unwrap_or_default()
}

/// Splits a text at spaces into lines of at most `width` bytes.
fn wrap(mut text: &str, width: usize) -> Vec<&str> {
    let mut lines = Vec::new();
    while let Some((line, _)) = text.get(..=width).and_then(|start| start.rsplit_once(' ')) {
        lines.push(line);
        text = &text[line.len() + 1..];
    }
    lines.extend(Some(text).filter(|rest| !rest.is_empty()));
    lines
}

pub(in crate::cli) fn visible_flags(command: &Command) -> impl Iterator<Item = &Arg> {
    command.get_arguments().filter(|arg| !arg.is_positional() && !arg.is_hide_set())
}

/// Returns the lines below `Examples:` in the help.
pub(in crate::cli) fn examples(command: &Command) -> Vec<String> {
    let help = command.get_after_help().map(ToString::to_string).unwrap_or_default();
    let below = help.lines().skip_while(|line| *line != "Examples:").skip(1);
    below.map_while(|line| line.strip_prefix("  ")).map(str::to_owned).collect()
}

/// Returns the placeholders that follow the flags, such as `SOURCE [GROUP]`.
pub(in crate::cli) fn operands(command: &Command) -> String {
    let placeholder = |arg: &Arg| {
        let name = value_names(arg);
        let is_optional = !arg.is_required_set() && !["SOURCE", "DESTINATION"].contains(&name.as_str());
        let is_needed = matches!((command.get_name(), name.as_str()), ("cat", "PATHS") | ("grep", "PATTERN"));
        if is_optional && !is_needed { format!("[{name}]") } else { name }
    };
    let subcommand = command.has_subcommands().then(|| "COMMAND".to_owned());
    Vec::from_iter(command.get_positionals().map(placeholder).chain(subcommand)).join(" ")
}

/// Returns a flag as it is typed, such as `--from OFFSET|TIME`.
pub(in crate::cli) fn with_value(flag: &Arg) -> String {
    let has_value = flag.get_action().takes_values() && !flag.is_require_equals_set();
    if has_value { format!("{} {}", spelling(flag), value_names(flag)) } else { spelling(flag) }
}

/// Returns the first sentence of a flag's help.
pub(in crate::cli) fn summary(flag: &Arg) -> String {
    let help = flag.get_help().map(ToString::to_string).unwrap_or_default();
    let sentence = help.split(". ").next().unwrap_or_default();
    sentence.trim_end_matches("; may be repeated").to_owned()
}

/// Whether the flag is not one of those that every command has.
pub(in crate::cli) fn is_own(flag: &Arg) -> bool {
    !flag.is_global_set() && !["help", "version"].contains(&flag.get_id().as_str())
}

pub(in crate::cli) fn spelling(flag: &Arg) -> String {
    let long = flag.get_long().map(|long| format!("--{long}"));
    long.or(flag.get_short().map(|short| format!("-{short}"))).unwrap_or_default()
}

pub(in crate::cli) fn is_spelled(flag: &Arg, word: &str) -> bool {
    word == spelling(flag) || flag.get_short().is_some_and(|short| word == format!("-{short}"))
}

fn value_names(arg: &Arg) -> String {
    arg.get_value_names().map(|names| names.join(" ")).unwrap_or_default()
}
