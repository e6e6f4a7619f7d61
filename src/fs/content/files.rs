//! The small text files of `.topicfs/`, which are made anew at each open.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crate::catalog::Tree;
use crate::fs::call::Call;
use crate::fs::gaps;
use crate::fs::metrics;
use crate::fs::mounted::Fs;
use crate::fs::names::grammar::ViewName;
use crate::fs::names::node::ControlFile;
use crate::inspect::verify;
use crate::log::partition::Partition;
use crate::log::problem::{Kind, Problem};
use crate::opened::metadata;
use crate::opened::options::Access;
use crate::threads::side_threads::SideThread;
use crate::view::records::partition_view::PartitionView;
use crate::view::reports::problems;

/// How long `.topicfs/problems` waits for a remote file system.
const TIMEOUT: Duration = Duration::from_millis(200);

/// Returns the content of a file in `.topicfs`.
pub(crate) fn control_file(fs: &Fs, file: ControlFile) -> Vec<u8> {
    match file {
        ControlFile::Version => format!("topicfs {}\n", env!("CARGO_PKG_VERSION")).into_bytes(),
        ControlFile::Config => fs.config_text.as_bytes().to_vec(),
        ControlFile::Problems => problems(fs),
        ControlFile::Builds => builds(fs),
        ControlFile::Metrics => metrics::text(fs),
        // The text of a manifest is generated while a program reads it.
        ControlFile::Manifest(_) => Vec::new(),
    }
}

/// Lists the indexes that are being built, and the sizes that programs wait for: path, kind, bytes read, bytes in total, and percent.
fn builds(fs: &Fs) -> Vec<u8> {
    let mut out = String::new();
    for (path, view) in fs.views.all() {
        if let Some((done, total)) = view.key_progress() {
            let percent = done.saturating_mul(100) / total.max(1);
            out.push_str(&format!("{path}\tby-key\t{done}\t{total}\t{percent}%\n"));
        }
    }
    out.push_str(&fs.open_files.size_waits.lines());
    out.into_bytes()
}

/// Lists problems of the data directories, the cluster's metadata and refused lines, then those found in partitions
/// that were read.
fn problems(fs: &Fs) -> Vec<u8> {
    let call = fs.call();
    let (tree, mut out) = (fs.source.tree(), Vec::new());
    let mut tell = |problem: &Problem| {
        out.extend_from_slice(problem.line(&problem.file.to_string_lossy()).as_bytes());
    };
    tree.notes.iter().for_each(&mut tell);
    let mut checks = Checks { tree: &tree, silent: BTreeSet::new() };
    for directory in fs.source.data_directories() {
        let path = directory.to_owned();
        checks.run(directory, move || verify::top_checks(&path)).iter().for_each(&mut tell);
    }
    for (directory, time) in fs.silences.all() {
        let time =
            jiff::Timestamp::try_from(time).map_or_else(|_| "?".to_owned(), |time| format!("{time:.0}"));
        let cause = format!("did not respond for 10 s at {time}, so the requests that waited for it failed");
        tell(&Problem::of_file(&directory, Kind::Unreadable, cause));
    }
    cluster_problems(fs).iter().for_each(&mut tell);
    refused_lines(fs, &tree).iter().for_each(&mut tell);
    fs.not_text.notes().iter().for_each(&mut tell);
    for (_, view) in fs.views.all() {
        let partition = &view.partition;
        // Views of deleted partitions are dropped a moment later. They are skipped here.
        let present = tree.partition(&partition.name.topic, &partition.label);
        if !present.is_some_and(|present| Arc::ptr_eq(present, partition)) {
            continue;
        }
        let path = partition.origin.path().to_owned();
        let checked = view.clone();
        checks.run(&path, move || problems::known(&checked)).iter().for_each(&mut tell);
        salvage_advice(&call, partition).iter().for_each(&mut tell);
    }
    out
}

/// Returns the refused lines and the remarks. The permissions of a removed partition are unknown, so other users don't see its lines.
fn refused_lines(fs: &Fs, tree: &Tree) -> Vec<Problem> {
    let mut refused = fs
        .writing
        .get()
        .map(|writing| [writing.refusals.problems(), writing.remarks.problems()].concat())
        .unwrap_or_default();
    refused.append(&mut fs.views.remarks.problems());
    if fs.options.sharing.access != Access::OwnerOnly && fs.source.has_local_files() {
        let is_there = |path: &Path| tree.topics.values().flatten().any(|one| one.origin.path() == path);
        for problem in refused.iter_mut().filter(|problem| !is_there(&problem.file)) {
            "input for a partition that is gone; the mount's log has the cause"
                .clone_into(&mut problem.cause);
        }
    }
    refused
}

/// Runs checks on directories that may not answer.
struct Checks<'a> {
    tree: &'a Tree,
    /// Devices that have not answered.
    silent: BTreeSet<u64>,
}

impl Checks<'_> {
    /// Returns the problems that `check` finds at `path`. A device that doesn't answer is reported once, however many
    /// partitions it holds.
    fn run(&mut self, path: &Path, check: impl FnOnce() -> Vec<Problem> + Send + 'static) -> Vec<Problem> {
        let Some(device) = self.tree.remote_device(path) else { return check() };
        let found = SideThread::Check(device).ask(TIMEOUT, check);
        found.unwrap_or_else(|| match self.silent.insert(device) {
            true => vec![Problem::of_file(path, Kind::Unreadable, "does not answer: not checked".to_owned())],
            false => Vec::new(),
        })
    }
}

/// Reports unreadable parts of the cluster's metadata, and invalid config values.
fn cluster_problems(fs: &Fs) -> Vec<Problem> {
    let source = Path::new(&fs.source.spec);
    let Some(mut problems) =
        metadata::ask(fs.call().opened, TIMEOUT, |cluster| cluster.now().problems.clone())
    else {
        let cause = "the cluster's metadata does not answer: not checked".to_owned();
        return vec![Problem::of_file(source, Kind::Unreadable, cause)];
    };
    for topic in fs.source.tree().topics.keys() {
        let refused = fs.configs_of(topic).refused.into_iter();
        let problem = |cause| Problem::of_file(source, Kind::Metadata, format!("{topic}: {cause}"));
        problems.extend(refused.map(problem));
    }
    problems
}

/// Returns the text of a partition's `problems`, with one line for each.
pub(crate) fn partition_problems(call: &Call<'_>, view: &Arc<PartitionView>) -> Vec<u8> {
    let name =
        |problem: &Problem| problem.file.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let mut problems = problems::of_partition(view);
    problems.extend(salvage_advice(call, &view.partition));
    problems.iter().map(|problem| problem.line(&name(problem))).collect::<String>().into_bytes()
}

/// Names the path that still shows the valid records of a partition with a fault.
fn salvage_advice(call: &Call<'_>, partition: &Partition) -> Option<Problem> {
    let (topic, name) = (&partition.name.topic, ViewName::salvaged(&partition.label));
    gaps::is_known(call, partition).then(|| {
        let text = format!("reads that may lack records fail; {topic}/{name}/ has every valid record");
        Problem::of_file(partition.origin.path(), Kind::Advice, text)
    })
}
