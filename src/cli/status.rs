//! Exit codes, and the errors about paths that several commands share.

use std::process::ExitCode;

use crate::fs::error::FsError;
use crate::log::gap::{Cause, Gap};
use crate::view::scope::Scope;

/// The exit code if a command found a problem.
pub const FOUND_WRONG: u8 = 1;

/// The exit code if a command could not do its work.
pub const COULD_NOT_RUN: u8 = 2;

/// The commands that get gaps as data. `cat`, `tail` and `groups` read files, which warn or fail by `on_damage`.
#[derive(Debug, Clone, Copy)]
pub(super) enum Reading {
    Grep,
    Copy(Scope),
    Topics(Scope),
}

/// Returns the exit code that a gap gives a command. With 0, the command only warns.
pub(super) const fn of_gap(command: Reading, gap: &Gap) -> u8 {
    match (command, gap.cause()) {
        (Reading::Copy(_), Cause::AbsentPartition) => FOUND_WRONG,
        _ if !gap.is_fault() => 0,
        (Reading::Grep, _) | (Reading::Copy(_), Cause::UnknownReplica) => COULD_NOT_RUN,
        (Reading::Copy(scope), _) if scope.fail_on_damage => COULD_NOT_RUN,
        (Reading::Copy(_), _) | (Reading::Topics(_), Cause::CutArchive | Cause::Unreadable) => FOUND_WRONG,
        (Reading::Topics(scope), _) if scope.fail_on_damage => FOUND_WRONG,
        (Reading::Topics(_), _) => 0,
    }
}

/// Reports a path that the command skips. Returns the exit code to end with.
pub(super) fn report_path_error(path: &str, error: &FsError) -> ExitCode {
    eprintln!("topicfs: {path}: {error}");
    ExitCode::from(if matches!(error, FsError::BadName { .. }) { COULD_NOT_RUN } else { FOUND_WRONG })
}

/// Returns the message for `cat` and `tail` with only one argument, where the source or the path is missing.
pub(super) fn missing_path(command: &str) -> String {
    format!(
        "{command} needs a source and a path in it, as in `topicfs {command} /var/lib/kafka/data orders/0/log`"
    )
}
