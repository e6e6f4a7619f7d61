//! The command line interface: parses arguments and runs the commands.
//!
//! Errors are one line on stderr that starts with `topicfs:`. Indented examples may follow an error in the command line.
//! The exit code is 0 for success, 1 if the command found a problem, and 2 if it could not run.
//!
//! | module | content |
//! |---|---|
//! | [`args`] | defines the commands and options, with their help texts |
//! | [`mount`] | `mount`, `umount`, and `mount.topicfs`, which mount(8) calls |
//! | `closed` | checks that an unmounted file system has stored all input, and has closed its logs cleanly |
//! | [`demo`] | `demo` |
//! | [`ls`], [`cat`], `head`, [`tail`], [`index`] | work on the same files without a mount |
//! | `choice`, `stream` | obey the flags that choose and show records; `cat` and `tail` with these flags |
//! | `arrow`, `splits` | print records in Arrow, and pieces of work, for other programs |
//! | `topics` | lists topics, and describes one |
//! | `grep` | searches the records of all topics |
//! | [`groups`] | shows how far consumer groups are, and moves their offsets |
//! | [`manifest`] | describes each file of a source |
//! | [`salvage`] | copies undamaged data to clean data directories |
//! | [`append`], [`recover`], `repair` | append lines to a topic; repair logs after an unclean shutdown; repair corrupt segments |
//! | `copy`, `backup`, `restore` | start the jobs of these names, and print their results |
//! | `source_losses`, `earlier_runs` | describe what the source of a backup has lost; lead a restore to the run that has it |
//! | `job` | warnings, progress and signals while a job runs |
//! | [`clean`] | applies or explains retention and compaction |
//! | [`reindex`] | rebuilds indexes from logs |
//! | [`diff`], `diff_records`, `diff_pairs` | compare two copies of partitions, with or without their offsets; choose the copies |
//! | [`truncate`] | truncates a log at an offset |
//! | `usage`, `habits` | say what is wrong with a command line; find the line to type instead |
//! | `status`, `paths` | exit codes; reports invalid paths, with suggestions |
//! | `signals`, `named` | close data directories when a signal arrives; parse the names of partitions |
//! | [`dump`] | prints single files like kafka-dump-log |
//! | [`verify`], `verdict` | check all files; say whether a broker will start |
//! | `cache` | shows or empties the cache |
//! | [`config`] | checks a configuration file |
//! | [`documents`], `completion` | print completion scripts and manual pages; answer a shell's Tab |
//! | `pretty`, `columns`, `local_time` | records and tables for people; the note that a time was taken as UTC |
//! | [`progress`], `terminal` | show how far a command is; keep that line out of all other output |
//! | `readers` | tells the user who can read a mount |
//! | `output` | standard output, which remembers a failed write |
//! | `report` | the two forms of a report: text for people, or lines of JSON |
//! | `messages`, [`logging`] | print messages; send log messages of a mount to their destination |

/// Prints one line of a command's result. This macro hides the standard one in all modules below, so that no
/// name is printed without escaping.
macro_rules! println {
    ($($text:tt)+) => { $crate::cli::messages::result_line(format_args!($($text)+)) };
}

/// Prints several lines of a command's result. Names in them must be escaped already.
macro_rules! print {
    ($($text:tt)+) => { $crate::cli::messages::result_text(format_args!($($text)+)) };
}

/// Prints an error, a warning or a summary to stderr. This macro also hides the standard one.
macro_rules! eprintln {
    ($($text:tt)+) => { $crate::cli::messages::side_line(format_args!($($text)+)) };
}

pub(crate) mod append;
pub(crate) mod args;
mod arrow;
mod backup;
mod cache;
pub(crate) mod cat;
mod choice;
pub(crate) mod clean;
mod closed;
mod columns;
mod completion;
pub(crate) mod config;
mod copy;
pub(crate) mod demo;
pub(crate) mod diff;
mod diff_pairs;
mod diff_records;
pub(crate) mod documents;
pub(crate) mod dump;
mod earlier_runs;
mod escaping;
mod grep;
pub(crate) mod groups;
mod habits;
mod head;
pub(crate) mod index;
mod job;
mod local_time;
pub(crate) mod logging;
pub(crate) mod ls;
pub(crate) mod manifest;
mod messages;
pub(crate) mod mount;
mod named;
mod output;
mod paths;
mod pretty;
mod printer;
pub(crate) mod progress;
mod readers;
pub(crate) mod recover;
pub(crate) mod reindex;
mod repair;
mod report;
mod restore;
mod restore_steps;
pub(crate) mod salvage;
mod signals;
mod source_losses;
mod splits;
mod status;
mod stream;
pub(crate) mod tail;
mod team;
mod terminal;
mod topics;
pub(crate) mod truncate;
mod usage;
mod verdict;
pub(crate) mod verify;

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches, Parser};

use crate::mount::sys::{self, ClosedPipe};
use args::{Command, HelperArgs, ReportFormat, TopicFs};
use messages::with_causes;
use progress::Audience;
pub(crate) use status::COULD_NOT_RUN;

/// Runs the command in the arguments of this process.
pub fn main() -> ExitCode {
    sys::return_large_buffers();
    sys::on_closed_pipe(ClosedPipe::Ends);
    sys::fail_at_file_size_limit();
    sys::obey_signals_as_first_process();
    let words: Vec<OsString> = std::env::args_os().collect();
    if let Some(typed) = completion::typed_words(&words) {
        return completion::run(typed);
    }
    let of_helper = helper_words(&words);
    let result = match &of_helper {
        Some(words) => HelperArgs::try_parse_from(words).map(|args| mount::run_as_mount_helper(&args)),
        None => parse(&words).map(|topicfs| dispatch(&topicfs)),
    };
    let typed = || {
        // mount(8) names no command.
        let command = of_helper.as_ref().map(|_| "mount".to_owned());
        let rest = words.iter().skip(1).map(|word| word.to_string_lossy().into_owned());
        Vec::from_iter(command.into_iter().chain(rest))
    };
    let result = result.unwrap_or_else(|error| Ok(usage::report(&error, &typed())));
    output::finish();
    match (result, output::failure()) {
        (Ok(code), None) => code,
        (Err(error), None) => fail(&usage::with_advice(with_causes(&error), &typed())),
        (result, Some(unwritten)) => {
            // The command may have stopped because of the output, or for a reason of its own.
            let is_same = |error: &anyhow::Error| error.to_string() == unwritten.to_string();
            if let Some(error) = result.err().filter(|error| !is_same(error)) {
                let _ = fail(&with_causes(&error));
            }
            fail(&format!("standard output: {unwritten}"))
        }
    }
}

fn parse(words: &[OsString]) -> Result<TopicFs, clap::Error> {
    // Only the help needs the list of commands, and clap returns the help as an error.
    let with_overview = |_| args::overview::by_job(TopicFs::command()).try_get_matches_from(words);
    let mut matches = TopicFs::command().try_get_matches_from(words).or_else(with_overview)?;
    TopicFs::from_arg_matches_mut(&mut matches)
}

fn dispatch(topicfs: &TopicFs) -> anyhow::Result<ExitCode> {
    let level = topicfs.log_level;
    let _display = audience(&topicfs.command).map(progress::Display::start);
    match &topicfs.command {
        Command::Mount(args) => mount::run(args, level),
        Command::Umount(args) => mount::unmount(args),
        Command::Demo(args) => demo::run(args, level),
        Command::Topics(args) => prepare_reading(level).and_then(|()| topics::run(args)),
        Command::Ls(args) => prepare_reading(level).and_then(|()| ls::run(args)),
        Command::Cat(args) => prepare_reading(level).and_then(|()| cat::run(args)),
        Command::Head(args) => prepare_reading(level).and_then(|()| head::run(args)),
        Command::Tail(args) => prepare_reading(level).and_then(|()| tail::run(args)),
        Command::Grep(args) => grep::run(args, level),
        Command::Splits(args) => prepare_reading(level).and_then(|()| splits::run(args)),
        Command::Groups(args) if args.reset.execute => {
            prepare_changes(level).and_then(|()| groups::run(args))
        }
        Command::Groups(args) => prepare_reading(level).and_then(|()| groups::run(args)),
        Command::Index(args) => prepare_reading(level).and_then(|()| index::run(args)),
        Command::Manifest(args) => prepare_reading(level).and_then(|()| manifest::run(args)),
        Command::Salvage(args) => prepare_changes(level).and_then(|()| salvage::run(args)),
        Command::Append(args) => prepare_changes(level).and_then(|()| append::run(args)),
        Command::Copy(args) => prepare_changes(level).and_then(|()| copy::run(args)),
        Command::Backup(args) if args.list => prepare_reading(level).and_then(|()| backup::list(args)),
        Command::Backup(args) if args.prune => prepare_changes(level).and_then(|()| backup::prune(args)),
        Command::Backup(args) => prepare_changes(level).and_then(|()| backup::run(args)),
        Command::Restore(args) => prepare_changes(level).and_then(|()| restore::run(args)),
        Command::Recover(args) if !args.repair.is_empty() => {
            prepare_changes(level).and_then(|()| repair::run(args))
        }
        Command::Recover(args) => prepare_changes(level).and_then(|()| recover::run(args)),
        Command::Clean(args) => prepare_changes(level).and_then(|()| clean::run(args)),
        Command::Reindex(args) => prepare_changes(level).and_then(|()| reindex::run(args)),
        Command::Diff(args) => prepare_reading(level).and_then(|()| diff::run(args)),
        Command::Truncate(args) => prepare_changes(level).and_then(|()| truncate::run(args)),
        Command::Dump(args) => prepare_reading(level).and_then(|()| dump::run(args)),
        Command::Verify(args) => prepare_reading(level).and_then(|()| verify::run(args)),
        Command::Cache(args) => prepare_reading(level).and_then(|()| cache::run(args)),
        Command::Config(args) => prepare_reading(level).and_then(|()| config::run(args)),
        Command::Completions(args) => documents::completions(args),
        Command::Man(args) => documents::man(args),
    }
}

/// Returns where a command shows its progress.
fn audience(command: &Command) -> Option<Audience> {
    match command {
        // A mount has no threads before it forks. It shows the opening of its source itself.
        Command::Mount(_) | Command::Umount(_) | Command::Demo(_) => None,
        Command::Verify(args) if args.quiet => None,
        // Programs parse its summary on stderr.
        Command::Verify(args) if args.format == ReportFormat::Json => Some(Audience::Terminal),
        Command::Backup(_) | Command::Restore(_) | Command::Copy(_) | Command::Verify(_) => {
            Some(Audience::TerminalOrLog)
        }
        _ => Some(Audience::Terminal),
    }
}

/// Starts logging for commands that print data. Only warnings and errors appear on stderr.
fn prepare_reading(level: Option<logging::Level>) -> anyhow::Result<()> {
    logging::start_for_command(level)
}

/// Like [`prepare_reading`], for commands that change files. They finish their work even if the reader of
/// their output has ended.
fn prepare_changes(level: Option<logging::Level>) -> anyhow::Result<()> {
    sys::on_closed_pipe(ClosedPipe::Fails);
    prepare_reading(level)
}

/// Returns the arguments of `mount.topicfs`, if this process was called as a mount helper. mount(8) uses that
/// program name. mount.fuse(8) calls `topicfs SOURCE /MOUNTPOINT -o OPTIONS`.
fn helper_words(words: &[OsString]) -> Option<Vec<OsString>> {
    let name = words.first().and_then(|word| Path::new(word).file_name())?;
    if name == "mount.topicfs" || name == "mount.fuse.topicfs" {
        return Some(words.to_vec());
    }
    let [_, source, mountpoint, option, _] = words else { return None };
    let is_command = TopicFs::command().find_subcommand(source).is_some();
    let from_mount_fuse = !is_command && option == "-o" && Path::new(mountpoint).is_absolute();
    (from_mount_fuse && !source.as_encoded_bytes().starts_with(b"-")).then(|| words.to_vec())
}

/// Prints an error on one line and returns the exit code for it.
fn fail(text: &str) -> ExitCode {
    eprintln!("topicfs: {}", text.trim());
    ExitCode::from(COULD_NOT_RUN)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> Option<Vec<OsString>> {
        helper_words(&line.split(' ').map(OsString::from).collect::<Vec<_>>())
    }

    #[test]
    fn mount_calls_are_recognised() {
        assert!(words("/sbin/mount.topicfs /data /mnt -o rw").is_some());
        assert!(words("/sbin/mount.fuse.topicfs /data /mnt").is_some());
        assert!(words("topicfs data /mnt -o rw,nosuid").is_some());
    }

    #[test]
    fn commands_are_not_mount_calls() {
        for line in
            ["topicfs", "topicfs mount /data /mnt -o ro", "topicfs mount /mnt -o ro", "topicfs dta mnt -o ro"]
        {
            assert_eq!(words(line), None, "{line}");
        }
    }

    #[test]
    fn the_definition_of_arguments_is_valid() {
        TopicFs::command().debug_assert();
        HelperArgs::command().debug_assert();
    }

    #[test]
    fn the_arguments_of_a_command_leave_its_summary_alone() {
        let (listed, mut built) = (TopicFs::command(), TopicFs::command());
        built.build();
        for command in listed.get_subcommands() {
            let own = built.find_subcommand(command.get_name()).unwrap();
            assert_eq!(own.get_about(), command.get_about());
            assert_eq!(own.get_long_about(), command.get_long_about());
        }
    }

    /// Splits an example into arguments like a shell, up to a pipe, a redirection or a remark.
    fn example_words(line: &str) -> Vec<String> {
        let command = line.split(['|', '>', '<']).next().unwrap().split("   ").next().unwrap();
        command.split_whitespace().map(|word| word.trim_matches('\'').to_owned()).collect()
    }

    #[test]
    fn every_example_in_a_help_text_is_a_command() {
        let mut command = TopicFs::command();
        let mut helps = vec![command.render_long_help().to_string()];
        for command in command.get_subcommands_mut() {
            helps.push(command.render_long_help().to_string());
            helps.extend(command.get_subcommands_mut().map(|command| command.render_long_help().to_string()));
        }
        let mut seen = 0;
        for line in helps.iter().flat_map(|help| help.lines()).map(str::trim) {
            if line.starts_with("topicfs ") {
                let words = example_words(line);
                assert!(TopicFs::try_parse_from(&words).is_ok(), "{line}");
                seen += 1;
            }
        }
        assert!(seen > 15, "only {seen} examples");
    }

    #[test]
    fn help_texts_fit_a_terminal() {
        let mut command = TopicFs::command();
        for command in command.get_subcommands_mut() {
            let help = command.render_long_help().to_string();
            let long = help.lines().find(|line| line.chars().count() > 100);
            assert_eq!(long, None, "{}", command.get_name());
        }
    }
}
