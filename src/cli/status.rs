//! Exit codes, and the errors about paths that several commands share.

use std::process::ExitCode;

use crate::fs::error::FsError;
pub(crate) use crate::jobs::status::{COULD_NOT_RUN, FOUND_WRONG};
pub(super) use crate::jobs::status::{Reading, of_gap};
use crate::opened::source::Opened;

/// Reports a path that the command skips. Returns the exit code to end with.
pub(super) fn report_path_error(path: &str, error: &FsError) -> ExitCode {
    eprintln!("topicfs: {path}: {error}");
    ExitCode::from(if matches!(error, FsError::BadName { .. }) { COULD_NOT_RUN } else { FOUND_WRONG })
}

/// Returns the exit code of a command that has printed all that it could. It fails if a read has passed a fault.
pub(super) fn after_reading(opened: &Opened, code: ExitCode) -> ExitCode {
    let is_whole = opened.views.shared.warnings.passed_faults() == 0;
    if is_whole || code != ExitCode::SUCCESS { code } else { ExitCode::from(FOUND_WRONG) }
}

/// Returns the message for `cat` and `tail` with only one argument, where the source or the path is missing.
pub(super) fn missing_path(command: &str) -> String {
    format!(
        "{command} needs a source and a topic, as in `topicfs {command} kafka://localhost:9092 orders`; \
         `topicfs topics SOURCE` lists the topics"
    )
}
