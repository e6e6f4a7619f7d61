//! The commands and flags that change data. A guess never does, so it shows no such flag, and a repair only as a dry run.

use clap::Command;

use crate::cli::args::parts::examples;

/// The flags and options that write or delete data, or that skip the question before it.
pub(in crate::cli) const CHANGING: [&str; 10] =
    ["append", "clear", "create", "discard", "execute", "forget", "keep", "rw", "tombstone", "yes"];
/// These commands change files unless they get `--dry-run`.
pub(super) const REPAIRS: [&str; 5] = ["clean", "recover", "reindex", "salvage", "truncate"];
/// These commands write without a plan.
pub(in crate::cli) const WRITERS: [&str; 3] = ["append", "backup", "copy"];
const MAX_EXAMPLES: usize = 4;

/// Returns the first examples in the help of a command that may be shown as a guess.
pub(in crate::cli) fn harmless_examples(command: &Command) -> Vec<String> {
    let is_repair = REPAIRS.contains(&command.get_name());
    let is_shown = |line: &String| is_harmless(line) && (!is_repair || line.contains("--dry-run"));
    examples(command).into_iter().filter(is_shown).take(MAX_EXAMPLES).collect()
}

pub(super) fn is_changing_option(option: &str) -> bool {
    option.starts_with("allow_") && option != "allow_other" || CHANGING.contains(&option)
}

fn is_harmless(line: &str) -> bool {
    // Nearly every copy creates its topic, and `--prune` prints a plan.
    let is_usual = |flag: &str| match flag {
        "create" => line.starts_with("topicfs copy "),
        _ => flag == "keep" && line.contains("--prune"),
    };
    let mut flags = line.split([' ', '`', ',', '.']).filter_map(|word| word.strip_prefix("--"));
    flags.all(|flag| is_usual(flag) || !CHANGING.contains(&flag))
}
