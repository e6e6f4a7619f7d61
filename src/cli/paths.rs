//! Reports invalid paths on the command line.

use std::process::ExitCode;

use super::status::{FOUND_WRONG, report_path_error};
use crate::fs::error::FsError;
use crate::fs::mounted::Fs;
use crate::fs::names::walk::ExistingPath;

/// Returns the paths that `pattern` names. Reports those that can't be looked up, and then sets `code`.
pub(super) fn existing_paths(fs: &Fs, pattern: &str, code: &mut ExitCode) -> Vec<ExistingPath> {
    let (found, failed) = fs.expand_readable(pattern);
    for (path, error) in failed {
        *code = report_invalid_path(fs, &path, &error);
    }
    found
}

/// Reports an invalid path, with a suggestion if a similar one exists. Returns the exit code to end with.
pub(super) fn report_invalid_path(fs: &Fs, path: &str, error: &FsError) -> ExitCode {
    let near = match error {
        FsError::NotFound | FsError::NotADirectory => {
            fs.why_missing(path).or_else(|| fs.suggest(path)).or_else(|| of_all_partitions(fs, path))
        }
        FsError::IsADirectory => log_below(fs, path),
        _ => None,
    };
    let Some(near) = near else { return report_path_error(path, error) };
    eprintln!("topicfs: {path}: {error}; {near}");
    ExitCode::from(FOUND_WRONG)
}

/// Suggests `orders/all/log` for `orders/log`.
fn of_all_partitions(fs: &Fs, path: &str) -> Option<String> {
    let (topic, file) = path.trim_start_matches('/').split_once('/')?;
    let meant = format!("{topic}/all/{file}");
    fs.resolve(&meant).is_ok().then(|| format!("did you mean {meant}?"))
}

/// Names the log of a topic or partition, for a user who typed only the directory.
fn log_below(fs: &Fs, directory: &str) -> Option<String> {
    let directory = directory.trim_end_matches('/');
    let logs = ["log", "all/log"].map(|log| format!("{directory}/{log}"));
    let log = logs.iter().find(|log| fs.resolve(log).is_ok())?;
    Some(format!("did you mean {log}?"))
}
