//! Reads the operands and examples of a command from its definition.

use clap::{Arg, Command};

/// Returns the lines below `Examples:` in the help.
pub(in crate::cli) fn examples(command: &Command) -> Vec<String> {
    let help = command.get_after_help().map(ToString::to_string).unwrap_or_default();
    let below = help.lines().skip_while(|line| *line != "Examples:").skip(1);
    below.map_while(|line| line.strip_prefix("  ")).map(str::to_owned).collect()
}

/// Returns the placeholders that follow the flags, such as `SOURCE [GROUP]`.
pub(in crate::cli) fn operands(command: &Command) -> String {
    let placeholder = |arg: &Arg| {
        let name = arg.get_value_names().map(|names| names.join(" ")).unwrap_or_default();
        let is_optional = !arg.is_required_set() && !["SOURCE", "DESTINATION"].contains(&name.as_str());
        let is_needed = matches!((command.get_name(), name.as_str()), ("cat", "PATHS") | ("grep", "PATTERN"));
        if is_optional && !is_needed { format!("[{name}]") } else { name }
    };
    let subcommand = command.has_subcommands().then(|| "COMMAND".to_owned());
    Vec::from_iter(command.get_positionals().map(placeholder).chain(subcommand)).join(" ")
}
