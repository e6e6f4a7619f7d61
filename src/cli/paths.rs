//! Finds the files that the command line names, and reports invalid paths.

use std::collections::HashSet;
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{bail, ensure};

use super::args::PrintArgs;
use super::choice::PARQUET_ADVICE;
use super::status::{COULD_NOT_RUN, FOUND_WRONG, missing_path, report_path_error};
use super::{local_time, mount};
use crate::catalog::Tree;
use crate::config::Config;
use crate::fs::error::FsError;
use crate::fs::gaps;
use crate::fs::mounted::Fs;
use crate::fs::names::grammar::{RecordForm, ViewName};
use crate::fs::names::node::{Item, Node};
use crate::fs::names::walk::ExistingPath;
use crate::log::pattern::{Pattern, has_wildcards, warning_of_copies};
use crate::log::wanted::WantedTopics;
use crate::opened::options::Options;
use crate::view::formats::format::Format;

// People also give a key or a number as an argument of its own.
const NO_TOPIC_ADVICE: &str = "`topicfs topics SOURCE` lists the topics; a key is TOPIC/by-key/KEY";
const NUMBER_ADVICE: &str =
    "a partition is TOPIC/N, a record is TOPIC/N/by-offset/OFFSET, and `head` and `tail` take -n COUNT";

/// The words of `head` and `tail` that are no flags.
pub(super) struct Operands<'a> {
    pub(super) source: &'a str,
    pub(super) paths: Vec<&'a String>,
    /// The old form `-5` for `-n 5`, which can be in any position.
    pub(super) count: Option<u64>,
}

impl<'a> Operands<'a> {
    pub(super) fn of(command: &str, first: &'a String, others: &'a [String]) -> anyhow::Result<Self> {
        let number = |word: &str| word.strip_prefix('-')?.parse().ok();
        let words = || std::iter::once(first).chain(others);
        let mut paths = Vec::from_iter(words().filter(|word| number(word).is_none()));
        ensure!(paths.len() >= 2, "{}", missing_path(command));
        Ok(Self { source: paths.remove(0), paths, count: words().find_map(|word| number(word)) })
    }
}

/// The patterns of a command that follows, and the topics and partitions that they have matched.
pub(super) struct Followed<'a> {
    patterns: Vec<&'a String>,
    tree: Option<Arc<Tree>>,
    known: HashSet<Place>,
}

/// A topic, and the label of a partition.
type Place = (Option<Arc<str>>, Option<Arc<str>>);

impl<'a> Followed<'a> {
    pub(super) fn new(paths: &[&'a String], found: &[ExistingPath]) -> Self {
        let patterns = paths.iter().copied().filter(|path| has_wildcards(path)).collect();
        Self { patterns, tree: None, known: found.iter().map(place_of).collect() }
    }

    /// Returns the files in the topics and partitions that were created since the last call.
    pub(super) fn take_new(&mut self, fs: &Fs, print: &PrintArgs) -> Vec<ExistingPath> {
        let tree = fs.source.tree();
        if self.tree.replace(tree.clone()).is_some_and(|old| Arc::ptr_eq(&old, &tree)) {
            return Vec::new();
        }
        let mut new = Vec::new();
        for pattern in &self.patterns {
            let (found, failed) = fs.expand_readable(pattern);
            // A partition without a leader is tried again at the next call.
            self.tree.take_if(|_| failed.iter().any(|(_, error)| !matches!(error, FsError::NotFound)));
            new.extend(without_reports(pattern, found));
        }
        // A directory that is being created or deleted has a suffix, and is no partition to follow.
        let is_in_use = |(topic, label): &Place| {
            let mut partitions = topic.iter().flat_map(|topic| tree.numbered(topic));
            partitions.any(|one| label.as_ref().is_none_or(|label| **label == one.label))
        };
        new.retain(|found| !self.known.contains(&place_of(found)) && is_in_use(&place_of(found)));
        self.known.extend(new.iter().map(place_of));
        // Only a signal or a failure ends the command, so the status is of no use.
        let mut code = ExitCode::SUCCESS;
        new.iter().filter_map(|found| file_to_print(fs, found, print, &mut code)).collect()
    }
}

fn place_of(found: &ExistingPath) -> Place {
    (found.node.topic().cloned(), found.node.partition().map(|key| key.label.clone()))
}

/// Opens a SOURCE for a command that reads only these paths, or topics. Of a backup or a large tiered store, only their topics are opened.
pub(super) fn open_for<'a>(
    source: &str,
    config: &Config,
    paths: impl IntoIterator<Item = &'a String>,
) -> anyhow::Result<Arc<Fs>> {
    let mut config = config.clone();
    want_only(&mut config.options, paths);
    mount::open(source, &config)
}

/// Lets the source leave out the topics that these paths don't name.
pub(super) fn want_only<'a>(options: &mut Options, paths: impl IntoIterator<Item = &'a String>) {
    let topic_of = |path: &String| {
        let name = path.split('/').find(|name| !["", "."].contains(name))?;
        (!has_wildcards(name)).then(|| ViewName::parse(name).label.to_owned())
    };
    let named: Option<Vec<_>> = paths.into_iter().map(topic_of).collect();
    let schemas = options.schemas_topic.clone();
    options.archives.wanted =
        named.filter(|named| !named.is_empty()).map(|named| WantedTopics { named, schemas });
}

/// Like [`existing_paths`], for a command that prints records.
pub(super) fn paths_to_print(fs: &Fs, pattern: &str, code: &mut ExitCode) -> Vec<ExistingPath> {
    let found = without_reports(pattern, existing_paths(fs, pattern, code));
    let of_records = found.iter().filter(|one| one.node.format().is_some() || one.node.is_dir());
    let partitions = of_records.filter_map(|one| one.node.partition()).map(|key| (&*key.topic, &*key.label));
    warning_of_copies(partitions).inspect(|warning| eprintln!("topicfs: {pattern}: {warning}"));
    found
}

/// A pattern that matches topics or partitions means these as in other commands, and not files such as `info` beside them.
fn without_reports(pattern: &str, mut found: Vec<ExistingPath>) -> Vec<ExistingPath> {
    let Some(Ok(pattern)) = has_wildcards(pattern).then(|| Pattern::parse(pattern)) else { return found };
    let is_selected = |one: &ExistingPath| {
        stands_for_log(&one.node) && one.node.topic().is_some_and(|topic| pattern.selects_topic(topic))
    };
    if found.iter().any(is_selected) {
        found.retain(is_selected);
    }
    found
}

pub(super) const fn stands_for_log(node: &Node) -> bool {
    matches!(node, Node::Topic(_) | Node::Partition(_) | Node::All(_))
}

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

/// Returns the file to print for a path: a topic or a partition stands for its `log`. Reports a failure, and then sets `code`.
pub(super) fn file_to_print(
    fs: &Fs,
    found: &ExistingPath,
    print: &PrintArgs,
    code: &mut ExitCode,
) -> Option<ExistingPath> {
    let mut found = found.clone();
    loop {
        let file = file_in_format(fs, &found, print, code)?;
        // The kernel repeats such a look-up for a mount. Opening the file reports any error.
        if !gaps::compare_uploads(&fs.call(), &file.node).unwrap_or(false) {
            return Some(file);
        }
        found.node = fs.resolve(&found.path).unwrap_or(found.node);
    }
}

/// Like [`file_to_print`], for a stream. Its plan checks a tiered log for overlapping uploads, and only where it reads.
pub(super) fn file_to_stream(
    fs: &Fs,
    found: &ExistingPath,
    print: &PrintArgs,
    code: &mut ExitCode,
) -> Option<ExistingPath> {
    match print.bookmark.is_none() && (stands_for_log(&found.node) || found.node.is_log()) {
        true => file_in_format(fs, found, print, code),
        false => file_to_print(fs, found, print, code),
    }
}

/// Like [`file_to_print`], but compares no uploads to a tiered store.
pub(super) fn file_in_format(
    fs: &Fs,
    found: &ExistingPath,
    print: &PrintArgs,
    code: &mut ExitCode,
) -> Option<ExistingPath> {
    let has_flags = print.narrows() || print.format.is_some() || print.decoded || print.pretty;
    let log = stands_for_log(&found.node).then(|| fs.log_of(found)).transpose();
    let log = log.map_err(|error| *code = report_invalid_path(fs, &found.path, &error)).ok()?;
    let file = log.unwrap_or_else(|| found.clone());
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
    if matches!(error, FsError::NotFound) {
        if let Some(advice) = fs.source.rescue_advice(path) {
            eprintln!("topicfs: {path}: {advice}");
            return ExitCode::from(FOUND_WRONG);
        }
        // An earlier topic of this name may have the offset or the key.
        let topic = path.split('/').find(|name| !name.is_empty()).unwrap_or_default();
        for abandoned in fs.source.abandoned_of(&fs.source.tree(), topic) {
            eprintln!("topicfs: {abandoned}");
        }
    }
    let near = match error {
        FsError::NotFound if path.ends_with(".parquet") => Some(PARQUET_ADVICE.to_owned()),
        FsError::NotFound | FsError::NotADirectory => fs.why_missing(path).or_else(|| fs.suggest(path)),
        FsError::IsADirectory => Some(instead_of_directory(fs, path)),
        _ => None,
    };
    let is_topic = matches!(error, FsError::NotFound) && !path.contains('/');
    let advice = if path.parse::<u64>().is_ok() { NUMBER_ADVICE } else { NO_TOPIC_ADVICE };
    let near = near.or_else(|| is_topic.then(|| advice.to_owned()));
    let Some(near) = near else { return report_path_error(path, error) };
    eprintln!("topicfs: {path}: {error}; {near}");
    ExitCode::from(FOUND_WRONG)
}

/// A range of offsets or times is a directory, and with the extension of a format it is a file.
fn instead_of_directory(fs: &Fs, path: &str) -> String {
    let file = format!("{}.txt", path.trim_end_matches('/'));
    match fs.resolve(&file) {
        Ok(node) if node.format().is_some() => format!("its records are in {file}"),
        _ => "`topicfs ls` lists it".to_owned(),
    }
}
