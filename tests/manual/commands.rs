//! Generates `docs/commands.md` from the help of all commands, and compares the page with that.

use std::fmt::Write as _;
use std::path::Path;
use std::{env, fs};

use super::help::{HELPS, Help, unwrapped};

const INTRODUCTION: &str = "\
<!-- Generated from --help by tests/manual/commands.rs. Edit src/cli/args, and run that test with TOPICFS_BLESS=1. -->

# Command reference

This page has the help of every command, with its flags and examples, and all [options for `-o`](#options-for--o).
`topicfs COMMAND --help` prints the same text. Sections that many commands share appear here only once, after the commands.
";

/// The sections that many commands have in common with `topicfs cat`, by their headings.
const SHARED: [&str; 4] = ["Sources", "Which records", "How they are shown", "Configuration"];

/// The line with which the table of all options begins, and the heading that it gets on the page.
const ALL_OPTIONS: &str = "Options for -o";

fn link(heading: &str) -> String {
    format!("[{heading}](#{})", heading.to_lowercase().replace('.', "").replace(' ', "-"))
}

fn block(text: &str) -> String {
    let lines: Vec<_> = text.trim().lines().map(str::trim_end).collect();
    format!("```text\n{}\n```\n", lines.join("\n"))
}

fn shared_section(heading: &str) -> String {
    Help::of("topicfs cat").section(&format!("{heading}:")).expect(heading)
}

fn table_of_commands() -> String {
    let mut table = "| command | what it does |\n|---|---|\n".to_owned();
    for help in HELPS.iter() {
        writeln!(table, "| {} | {} |", link(&help.command), help.text.lines().next().unwrap()).unwrap();
    }
    table
}

/// Returns a command's help, with links in place of the shared sections.
fn chapter(help: &Help) -> String {
    let (mut text, mut links) = (String::new(), Vec::new());
    for section in help.sections() {
        if section.starts_with(ALL_OPTIONS) {
            break;
        }
        match SHARED.into_iter().find(|heading| unwrapped(&shared_section(heading)) == unwrapped(&section)) {
            Some(heading) => links.push(link(heading)),
            None => text.push_str(&section),
        }
    }
    if help.text.contains("<OPT,..>") {
        links.push(link(ALL_OPTIONS));
    }
    let shared =
        if links.is_empty() { String::new() } else { format!("\nSee also: {}.\n", links.join(", ")) };
    format!("\n## {}\n\n{}{shared}", help.command, block(&text))
}

fn page() -> String {
    let mut page = format!("{INTRODUCTION}\n{}", table_of_commands());
    page.extend(HELPS.iter().map(chapter));
    for heading in SHARED {
        write!(page, "\n## {heading}\n\n{}", block(&shared_section(heading))).unwrap();
    }
    let mount = &Help::of("topicfs mount").text;
    let options = &mount[mount.find(&format!("\n{ALL_OPTIONS}")).expect(ALL_OPTIONS)..];
    page + &format!("\n## {ALL_OPTIONS}\n\n{}", block(options))
}

#[test]
fn the_command_reference_has_the_help_of_all_commands() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/commands.md");
    if env::var_os("TOPICFS_BLESS").is_some() {
        fs::write(&path, page()).expect("the page can be written");
        return;
    }
    let written = fs::read_to_string(&path).expect("docs/commands.md");
    assert!(written == page(), "docs/commands.md differs from the help: TOPICFS_BLESS=1 writes it");
}
