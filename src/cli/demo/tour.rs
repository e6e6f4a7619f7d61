//! The tour: shell commands on the sample data. Each has a variant that works without a mount.

use std::io::{self, Write};
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Command, ExitCode};

use anyhow::Context;

use crate::cli::output::Stdout;
use crate::cli::status::FOUND_WRONG;
use crate::units::printable::escape_lines;

/// The place in which the tour runs.
pub(super) enum TourLocation<'a> {
    Mount(&'a Path),
    /// A directory that contains the data directory `data`, without a mount.
    Source(&'a Path),
}

/// A command of the tour.
struct Step {
    /// What the command shows.
    about: &'static str,
    /// The command for a mount.
    mounted: &'static str,
    /// The command for a machine that can't mount.
    unmounted: &'static str,
}

const STEPS: &[Step] = &[
    Step { about: "every topic is a directory", mounted: "ls", unmounted: "topicfs ls data" },
    Step {
        about: "every partition is one too",
        mounted: "ls orders orders/0",
        unmounted: "topicfs ls data orders orders/0",
    },
    Step {
        about: "the last records of a partition",
        mounted: "tail -n 3 orders/0/log",
        unmounted: "topicfs tail -n 3 data orders/0/log",
    },
    Step {
        about: "records of all partitions, counted",
        mounted: "wc -l orders/*/log",
        unmounted: "topicfs cat data 'orders/*/log' | wc -l",
    },
    Step {
        about: "all partitions, searched",
        mounted: "grep -h payment-failed orders/*/log | head -n 3",
        unmounted: "topicfs cat data 'orders/*/log' | grep payment-failed | head -n 3",
    },
    Step {
        about: "with keys, headers and times",
        mounted: "tail -n 2 customers/0/log.jsonl",
        unmounted: "topicfs tail -n 2 data customers/0/log.jsonl",
    },
    Step {
        about: "as columns: which service logs most",
        mounted: "cut -f 3 app-logs/*/log.tsv | sort | uniq -c",
        unmounted: "topicfs cat data 'app-logs/*/log.tsv' | cut -f 3 | sort | uniq -c",
    },
    Step {
        about: "the last three records",
        mounted: "cat orders/0/tail-3",
        unmounted: "topicfs cat data orders/0/tail-3",
    },
    Step {
        about: "Avro and Protobuf as JSON",
        mounted: "cat sensors/0@decoded/tail-2 shipments/0@decoded/tail-2",
        unmounted: "topicfs cat data sensors/0@decoded/tail-2 shipments/0@decoded/tail-2",
    },
    Step {
        about: "an hour of all partitions, by time",
        mounted: "head -n 3 app-logs/all/by-time/2026-11-28/10.txt",
        unmounted: "topicfs cat data app-logs/all/by-time/2026-11-28/10.txt | head -n 3",
    },
    Step {
        about: "the first offset at or after a time",
        mounted: "cat orders/0/offsets/2026-11-28T10",
        unmounted: "topicfs cat data orders/0/offsets/2026-11-28T10",
    },
    Step {
        about: "everything about one record",
        mounted: "cat orders/0/by-offset/last-1.json",
        unmounted: "topicfs cat data orders/0/by-offset/last-1.json",
    },
    Step {
        about: "the broker's own files",
        mounted: "ls -l payments/0/segments",
        unmounted: "topicfs ls -l data payments/0/segments",
    },
    Step {
        about: "commands need no mount: all topics",
        mounted: "topicfs topics ../data",
        unmounted: "topicfs topics data",
    },
    Step {
        about: "a search in all topics",
        mounted: "topicfs grep -m 1 order-5511 ../data",
        unmounted: "topicfs grep -m 1 order-5511 data",
    },
    Step {
        about: "a filter in jq's language",
        mounted: "topicfs head -n 2 --where '.value.total? > 150' ../data orders",
        unmounted: "topicfs head -n 2 --where '.value.total? > 150' data orders",
    },
    Step {
        about: "the lag of consumer groups",
        mounted: "topicfs groups --summary ../data",
        unmounted: "topicfs groups --summary data",
    },
];

/// Runs all commands and prints each before its output. If a command fails, the tour continues and the exit
/// code is 1. ^C ends the tour.
pub(super) fn run(location: &TourLocation<'_>) -> anyhow::Result<ExitCode> {
    let program = std::env::current_exe().context("finding this program")?;
    let mut code = ExitCode::SUCCESS;
    for step in STEPS {
        let command = match location {
            TourLocation::Mount(_) => step.mounted,
            TourLocation::Source(_) => step.unmounted,
        };
        say(&format!("\n# {}\n$ {command}\n", step.about))?;
        let script = format!("topicfs() {{ \"$TOPICFS\" \"$@\"; }}\n{command}\n");
        let (TourLocation::Mount(directory) | TourLocation::Source(directory)) = location;
        let mut shell = Command::new("sh");
        shell.arg("-c").arg(script).env("TOPICFS", &program).current_dir(directory);
        let status = shell.status().context("running sh")?;
        if status.signal() == Some(libc::SIGINT) || status.code() == Some(128 + libc::SIGINT) {
            return Ok(ExitCode::from(FOUND_WRONG));
        }
        if !status.success() {
            say(&format!("({status})\n"))?;
            code = ExitCode::from(FOUND_WRONG);
        }
    }
    Ok(code)
}

/// Prints to stdout. It is no error if the reader has ended.
pub(super) fn say(text: &str) -> io::Result<()> {
    match Stdout.write_all(escape_lines(text).as_bytes()) {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        said => said,
    }
}
