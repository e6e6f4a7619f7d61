//! Finds the files that the command line names, and reports invalid paths.

use std::process::ExitCode;

use anyhow::bail;

use super::args::PrintArgs;
use super::local_time;
use super::status::{COULD_NOT_RUN, FOUND_WRONG, report_path_error};
use crate::fs::error::FsError;
use crate::fs::gaps;
use crate::fs::mounted::Fs;
use crate::fs::names::grammar::RecordForm;
use crate::fs::names::node::{Item, Node};
use crate::fs::names::walk::ExistingPath;
use crate::view::formats::format::Format;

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

/// Returns the file to print for a path: a topic stands for its `log`. So does a partition, if flags say which records are
/// meant or in which format. Reports a failure, and then sets `code`.
pub(super) fn file_to_print(
    fs: &Fs,
    found: &ExistingPath,
    print: &PrintArgs,
    code: &mut ExitCode,
) -> Option<ExistingPath> {
    let has_flags = print.narrows() || print.format.is_some() || print.decoded || print.pretty;
    let log = match found.node {
        Node::Partition(_) | Node::All(_) if has_flags || print.choice.range.committed => {
            fs.log_of(found).map(Some)
        }
        _ => fs.log_in(found),
    };
    let log = log.map_err(|error| *code = report_path_error(&found.path, &error)).ok()?;
    let mut file = log.unwrap_or_else(|| found.clone());
    // The kernel repeats such a look-up for a mount. Opening the file reports any error.
    while gaps::compare_uploads(&fs.call(), &file.node).unwrap_or(false) {
        file.node = fs.resolve(&file.path).unwrap_or(file.node);
    }
    if !has_flags || file.node.is_dir() && !print.narrows() {
        return Some(file);
    }
    let node = as_flags_say(fs, &file.node, print).map_err(|cause| {
        eprintln!("topicfs: {}: {cause}", file.path);
        *code = ExitCode::from(COULD_NOT_RUN);
    });
    Some(ExistingPath { node: node.ok()?, ..file })
}

fn as_flags_say(fs: &Fs, node: &Node, print: &PrintArgs) -> anyhow::Result<Node> {
    let is_value = matches!(node, Node::Of(_, Item::Record(_, RecordForm::Value, _)));
    let format = print.format(fs.formats())?.or(node.format()).or(is_value.then_some(Format::Text));
    match format.and_then(|format| node.in_format(format)) {
        Some(node) if print.bookmark.is_some() && !node.is_log() => {
            bail!("--bookmark needs a topic, a partition or their log")
        }
        Some(node) if print.choice.range.to.is_some() && node.follow_start().is_some() => {
            bail!("--to needs a file that ends")
        }
        Some(node) if print.choice.range.to.is_some() && node.is_table() => {
            bail!(
                "--to would leave out the keys that have changed since; by-time/..TIME/table is the table at a time"
            )
        }
        Some(node) if print.decoded => Ok(node.decoded()),
        Some(node) => Ok(node),
        None if node.format().is_some() => {
            bail!("a format of whole batches needs a range of one partition, as in orders/0")
        }
        None if print.pretty => bail!("--pretty needs a file of records"),
        None => bail!("these flags need a topic, a partition or a file of records"),
    }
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
