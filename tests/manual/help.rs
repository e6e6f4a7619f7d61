//! The help of each command stands on its own.

use std::os::unix::fs::symlink;
use std::process::Command;
use std::sync::LazyLock;

use clap::CommandFactory as _;
use topicfs::internals::cli::TopicFs;

use crate::common::process::Run;

const WIDTH: usize = 100;

/// The program that mount(8) calls for a line of `/etc/fstab`.
pub const MOUNT_HELPER: &str = "mount.topicfs";

/// What `--help` prints for one command.
pub struct Help {
    /// The words that call the command, such as `topicfs config check`.
    pub command: String,
    pub text: String,
}

/// The help of `topicfs` itself, of each command and subcommand, and of the mount helper.
pub static HELPS: LazyLock<Vec<Help>> = LazyLock::new(|| {
    let programs = tempfile::tempdir().unwrap();
    for name in ["topicfs", MOUNT_HELPER] {
        symlink(env!("CARGO_BIN_EXE_topicfs"), programs.path().join(name)).unwrap();
    }
    let mut topicfs = TopicFs::command().disable_help_subcommand(true);
    topicfs.build();
    let mut commands = with_subcommands("topicfs".to_owned(), &topicfs);
    commands.push(MOUNT_HELPER.to_owned());
    let ask = |command: String| {
        let mut words = command.split(' ');
        let mut program = Command::new(programs.path().join(words.next().unwrap()));
        program.args(words).arg("--help").env_clear().env("COLUMNS", WIDTH.to_string());
        Help { text: program.succeed(), command }
    };
    commands.into_iter().map(ask).collect()
});

fn with_subcommands(words: String, command: &clap::Command) -> Vec<String> {
    let of_subcommand = |sub: &clap::Command| with_subcommands(format!("{words} {}", sub.get_name()), sub);
    let below: Vec<_> = command.get_subcommands().flat_map(of_subcommand).collect();
    [vec![words], below].concat()
}

impl Help {
    pub fn of(command: &str) -> &'static Self {
        HELPS.iter().find(|help| help.command == command).expect(command)
    }

    /// Divides the text before each line that is not indented, such as a heading.
    pub fn sections(&self) -> Vec<String> {
        let mut sections: Vec<String> = Vec::new();
        for line in self.text.split_inclusive('\n') {
            match sections.last_mut() {
                Some(section) if line.starts_with([' ', '\n']) => section.push_str(line),
                _ => sections.push(line.to_owned()),
            }
        }
        sections
    }

    pub fn section(&self, heading: &str) -> Option<String> {
        self.sections().into_iter().find(|section| section.starts_with(heading))
    }

    /// The examples as commands for a shell. A line of `/etc/fstab` becomes the command that mount(8) runs for it.
    pub fn examples(&self) -> Vec<String> {
        let lines_below = |heading| {
            let section = self.section(heading).unwrap_or_default();
            Vec::from_iter(section.trim_end().lines().skip(1).map(|line| line.trim().to_owned()))
        };
        let call_of = |line: String| {
            let fields: Vec<_> = line.split_whitespace().collect();
            format!("{MOUNT_HELPER} {} {} -o {}", fields[0], fields[1], fields[3])
        };
        let mut examples = lines_below("Examples:");
        examples.extend(lines_below("In /etc/fstab:").into_iter().map(call_of));
        examples
    }
}

/// Joins the lines that clap has wrapped.
pub fn unwrapped(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn no_help_refers_to_another_command_for_an_argument() {
    // The help of `topicfs` itself is the table of contents.
    for help in &HELPS[1..] {
        let text = unwrapped(&help.text)
            .to_lowercase()
            .replace("`topicfs help options`", "")
            .replace("`topicfs ", "`");
        for phrase in
            ["as for `", "as in `", "as after `", "as with `", "see `", "`mount", "--help`", "`help "]
        {
            assert!(!text.contains(phrase), "{} --help says {phrase:?}", help.command);
        }
    }
}

#[test]
fn each_command_with_a_source_lists_its_forms() {
    for help in HELPS.iter() {
        let usage = help.section("Usage:").unwrap();
        let takes_source = usage.contains("SOURCE") || help.command == "topicfs diff";
        assert_eq!(help.section("Sources:").is_some(), takes_source, "{}", help.command);
        assert_eq!(unwrapped(&help.text).contains("\"Sources\" below"), takes_source, "{}", help.command);
    }
}

#[test]
fn each_command_with_o_explains_some_options() {
    for help in HELPS.iter().filter(|help| help.text.contains("-o <OPT,..>")) {
        let options = help.section("Common options for -o").or_else(|| help.section("Common:"));
        assert!(options.is_some_and(|options| options.trim_end().lines().count() > 2), "{}", help.command);
    }
}

#[test]
fn each_command_has_an_example_of_itself() {
    for help in HELPS.iter() {
        assert!(help.examples().iter().any(|example| example.contains(&help.command)), "{}", help.command);
    }
}

#[test]
fn each_command_with_format_takes_json() {
    let with_format: Vec<_> = HELPS.iter().filter(|help| help.text.contains("  --format <")).collect();
    assert!(with_format.len() >= 8);
    for help in with_format {
        assert!(help.text.contains("  --json"), "{}", help.command);
    }
}

#[test]
fn each_help_fits_a_terminal() {
    for help in HELPS.iter() {
        // clap makes the usage line, and never wraps it.
        let mut lines = help.text.lines().filter(|line| !line.starts_with("Usage:"));
        assert_eq!(lines.find(|line| line.chars().count() > WIDTH), None, "{}", help.command);
    }
}
