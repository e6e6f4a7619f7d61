//! The exit codes, and the one that a gap gives each command.

use crate::log::gap::{Cause, Gap};
use crate::view::scope::Scope;

/// The exit code if a command found a problem.
pub(crate) const FOUND_WRONG: u8 = 1;

/// The exit code if a command could not do its work.
pub(crate) const COULD_NOT_RUN: u8 = 2;

/// The commands that get gaps as data. The others read files, which obey `on_damage` themselves.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Reading {
    /// `cat`, `head`, `tail` and `splits`.
    Stream,
    /// `cat` and `tail` with a bookmark, which never returns to a record that it has passed.
    Bookmark,
    /// Its status 1 means that nothing matches.
    Grep,
    /// Also `backup` and `restore`.
    Copy,
    Topics,
}

/// Returns the exit code that a gap gives a command. With 0, the command only warns.
pub(crate) const fn of_gap(command: Reading, scope: Scope, gap: &Gap) -> u8 {
    match (command, gap.cause()) {
        (Reading::Copy, Cause::AbsentPartition) => FOUND_WRONG,
        // The overview describes what the source holds.
        (Reading::Topics, Cause::AbsentPartition) => 0,
        _ if !gap.is_fault() || scope.skips_faults() && gap.is_of_request() => 0,
        (Reading::Grep, _) | (Reading::Copy, Cause::UnknownReplica) => COULD_NOT_RUN,
        (Reading::Copy, _) if scope.stops_at_faults() => COULD_NOT_RUN,
        (Reading::Stream, Cause::Deleted) | (Reading::Topics, Cause::CutArchive | Cause::Unreadable) => {
            FOUND_WRONG
        }
        (Reading::Stream | Reading::Topics, _) if scope.skips_faults() => 0,
        _ => FOUND_WRONG,
    }
}
