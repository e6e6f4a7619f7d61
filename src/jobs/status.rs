//! The exit codes, and the one that a gap gives each command.

use crate::log::gap::{Cause, Gap};
use crate::view::scope::Scope;

/// The exit code if a command found a problem.
pub(crate) const FOUND_WRONG: u8 = 1;

/// The exit code if a command could not do its work.
pub(crate) const COULD_NOT_RUN: u8 = 2;

/// The commands that get gaps as data. The others read files, which warn or fail by `on_damage`.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Reading {
    /// `cat` and `tail` with flags that choose records.
    Stream(Scope),
    /// The same with a bookmark.
    Bookmark,
    /// `splits`, and `cat` for a split or in Arrow. No person reads their warnings.
    Program(Scope),
    Grep,
    /// Also `backup` and `restore`.
    Copy(Scope),
    Topics(Scope),
}

/// Returns the exit code that a gap gives a command. With 0, the command only warns.
pub(crate) const fn of_gap(command: Reading, gap: &Gap) -> u8 {
    match (command, gap.cause()) {
        (Reading::Copy(_), Cause::AbsentPartition) => FOUND_WRONG,
        (Reading::Program(scope), Cause::AbsentPartition) if scope.fail_on_damage => FOUND_WRONG,
        _ if !gap.is_fault() => 0,
        (Reading::Stream(scope) | Reading::Program(scope), _) if scope.fail_on_damage => FOUND_WRONG,
        (Reading::Stream(_) | Reading::Program(_), Cause::Deleted) | (Reading::Bookmark, _) => FOUND_WRONG,
        (Reading::Grep, _) | (Reading::Copy(_), Cause::UnknownReplica) => COULD_NOT_RUN,
        (Reading::Copy(scope), _) if scope.fail_on_damage => COULD_NOT_RUN,
        (Reading::Copy(_), _) | (Reading::Topics(_), Cause::CutArchive | Cause::Unreadable) => FOUND_WRONG,
        (Reading::Topics(scope), _) if scope.fail_on_damage => FOUND_WRONG,
        (Reading::Topics(_) | Reading::Stream(_) | Reading::Program(_), _) => 0,
    }
}
