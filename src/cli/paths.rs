//! Finds the files that the command line names, and reports invalid paths.

use std::process::ExitCode;

use super::local_time;
use super::pretty::Look;
use super::status::{COULD_NOT_RUN, FOUND_WRONG, report_path_error};
use crate::fs::error::FsError;
use crate::fs::gaps;
use crate::fs::mounted::Fs;
use crate::fs::names::walk::ExistingPath;

/// Returns the paths that `pattern` names. Reports those that can't be looked up, and then sets `code`.
pub(super) fn existing_paths(fs: &Fs, pattern: &str, code: &mut ExitCode) -> Vec<ExistingPath> {
    let (found, failed) = fs.expand_readable(pattern);
    let paths = found.iter().map(|one| &one.path).chain(failed.iter().map(|(path, _)| path));
    paths.for_each(|path| local_time::note_path(&fs.options, path));
    for (path, error) in failed {
        *code = report_invalid_path(fs, &path, &error);
    }
    found
}

/// Returns the file to print for a path: a topic stands for its `log`. Reports a failure, and then sets `code`.
pub(super) fn file_to_print(
    fs: &Fs,
    found: &ExistingPath,
    look: Look,
    code: &mut ExitCode,
) -> Option<ExistingPath> {
    let log = fs.log_in(found).map_err(|error| *code = report_path_error(&found.path, &error)).ok()?;
    let mut file = log.unwrap_or_else(|| found.clone());
    // The kernel repeats such a look-up for a mount. Opening the file reports any error.
    while gaps::compare_uploads(&fs.call(), &file.node).unwrap_or(false) {
        file.node = fs.resolve(&file.path).unwrap_or(file.node);
    }
    if look == Look::Plain || file.node.is_dir() {
        return Some(file);
    }
    let Some(node) = file.node.as_jsonl() else {
        eprintln!("topicfs: {}: --pretty needs a file of records", file.path);
        *code = ExitCode::from(COULD_NOT_RUN);
        return None;
    };
    Some(ExistingPath { node, ..file })
}

/// Reports an invalid path, with a suggestion if a similar one exists. Returns the exit code to end with.
pub(super) fn report_invalid_path(fs: &Fs, path: &str, error: &FsError) -> ExitCode {
    let near = match error {
        FsError::NotFound | FsError::NotADirectory => fs.why_missing(path).or_else(|| fs.suggest(path)),
        FsError::IsADirectory => log_below(fs, path),
        _ => None,
    };
    let Some(near) = near else { return report_path_error(path, error) };
    eprintln!("topicfs: {path}: {error}; {near}");
    ExitCode::from(FOUND_WRONG)
}

/// Names the log of a partition or of `all`, for a user who typed only the directory.
fn log_below(fs: &Fs, directory: &str) -> Option<String> {
    let log = format!("{}/log", directory.trim_end_matches('/'));
    fs.resolve(&log).is_ok().then(|| format!("did you mean {log}?"))
}
