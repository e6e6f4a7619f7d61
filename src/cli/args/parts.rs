//! Reads the flags, operands and examples of a command from its definition.

use clap::{Arg, Command};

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
