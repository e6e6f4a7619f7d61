//! `topicfs index`: measures all partitions, so that mounts know the sizes of large files at once.

use std::process::ExitCode;
use std::sync::Arc;

use super::args::IndexArgs;
use super::messages::counted;
use super::mount::open_named;
use super::status::report_path_error;
use crate::fs::error::FsError;
use crate::fs::mounted::Fs;
use crate::fs::names::grammar;
use crate::fs::names::node::Node;
use crate::log::partition::look_at_all;
use crate::log::segment::Segment;
use crate::log::source::live::{Detail, Lasting};
use crate::threads::progress::{Step, Total};
use crate::threads::side_by_side::Crew;
use crate::view::scope::{CHEAP_BYTES, Effort};

/// Runs `topicfs index`. It measures the formats that listings show.
///
/// # Errors
/// If the command can't run. The text says what would work.
pub(crate) fn run(args: &IndexArgs) -> anyhow::Result<ExitCode> {
    let fs = open_named(&args.source, &args.options)?;
    let mut failed = Vec::new();
    let partitions = partitions(&fs, &mut failed);
    let mut bytes = partitions.iter().map(|partition| partition.bytes).sum();
    // The size of a cluster's log is only known after it is fetched.
    let is_fetched = fs.source.live().is_some();
    let total = if is_fetched { Total::Partitions(partitions.len() as u64) } else { Total::Bytes(bytes) };
    let step = Step::begin("measuring", total);
    let crew = Crew::of_all_processors();
    // First measure large segments in parallel, since the source may have only one partition. Errors are
    // ignored here. They either occur again when the whole partition is measured, or are harmless, as when a
    // broker has deleted the segment.
    let segments: Vec<_> = partitions
        .iter()
        .flat_map(|of| of.large.iter().map(move |(segment, bytes)| (of, segment, bytes)))
        .collect();
    let measure_one = |(partition, segment, bytes): &(&Partition, &Arc<Segment>, &u64)| {
        step.set_label(&partition.path);
        if let Err(error) = measure_segment(&fs, partition, segment) {
            tracing::debug!(partition = partition.path, %error, "can't measure a segment separately");
        }
        step.advance(if is_fetched { 0 } else { **bytes });
    };
    crew.each(&segments, measure_one, |()| anyhow::Ok(()))?;
    let measure_rest = |partition: &Partition| {
        step.set_label(&partition.path);
        let measured = measure(&fs, &partition.node).and_then(|()| match args.by_key {
            true => index_keys(&fs, &partition.node),
            false => Ok(()),
        });
        let rest = partition.bytes - partition.large.iter().map(|(_, bytes)| bytes).sum::<u64>();
        step.advance(if is_fetched { 1 } else { rest });
        measured.map_err(|error| (partition.path.clone(), error))
    };
    crew.each(&partitions, measure_rest, |measured| {
        failed.extend(measured.err());
        anyhow::Ok(())
    })?;
    let mut code = ExitCode::SUCCESS;
    for (path, error) in failed {
        code = report_path_error(&path, &error);
    }
    if is_fetched {
        bytes = fetched_bytes(&fs);
    }
    println!("{}, {bytes} bytes measured", counted(partitions.len(), "partition"));
    Ok(code)
}

struct Partition {
    path: String,
    node: Node,
    /// The size of the partition's segments on disk, in bytes.
    bytes: u64,
    /// The segments that are large enough to be measured in parallel, with their size on disk.
    large: Vec<(Arc<Segment>, u64)>,
}

/// Lists all partitions of the source. Adds those that can't be listed to `failed`.
fn partitions(fs: &Fs, failed: &mut Vec<(String, FsError)>) -> Vec<Partition> {
    let (mut all, tree) = (Vec::new(), fs.source.tree());
    look_at_all(tree.topics.values().flatten().map(|partition| &**partition), Detail::Offsets);
    for partition in tree.topics.values().flatten() {
        let path = format!("{}/{}", partition.name.topic, partition.label);
        let list = || {
            let (mut bytes, mut large) = (0, Vec::new());
            for segment in partition.segments()?.iter() {
                let len = segment.stored_len()?;
                bytes += len;
                if len > CHEAP_BYTES {
                    large.push((segment.clone(), len));
                }
            }
            Ok(Partition { node: fs.resolve(&path)?, path: path.clone(), bytes, large })
        };
        match list() {
            Ok(partition) => all.push(partition),
            Err(error) => failed.push((path, error)),
        }
    }
    all
}

/// Returns the size of all batches that a cluster has sent.
fn fetched_bytes(fs: &Fs) -> u64 {
    let tree = fs.source.tree();
    let listed = tree.topics.values().flatten().filter(|partition| partition.is_listed());
    look_at_all(listed.clone().map(|partition| &**partition), Detail::Offsets);
    listed.clone().for_each(|partition| partition.list_all_runs(Lasting::UntilNextFetch));
    // The command has already reported the partitions that can't be read.
    let all: Vec<_> = listed.filter_map(|partition| partition.segments().ok()).collect();
    all.iter()
        .flat_map(|segments| segments.iter())
        .filter(|one| !one.is_missing())
        .map(|one| one.len_now())
        .sum()
}

fn measure_segment(fs: &Fs, partition: &Partition, segment: &Arc<Segment>) -> Result<(), FsError> {
    let Some(key) = partition.node.partition() else { return Ok(()) };
    Ok(fs.view(key)?.measure_segment(segment, key.isolation, &fs.of_topic(&key.topic).formats_listed)?)
}

/// Measures the logs of a partition in the formats that listings show, and its largest timestamp.
fn measure(fs: &Fs, partition: &Node) -> Result<(), FsError> {
    let Some(key) = partition.partition() else { return Ok(()) };
    for format in &fs.of_topic(&key.topic).formats_listed {
        let name = grammar::listed_name("log", *format, fs.formats());
        fs.attributes(0, &fs.child(partition, name.as_ref())?, Effort::Background)?;
    }
    let offsets = fs.child(partition, "offsets".as_ref())?;
    let largest = fs.child(&offsets, "max-timestamp".as_ref())?;
    match fs.attributes(0, &largest, Effort::Background) {
        // There is no largest timestamp if no record has one.
        Ok(_) | Err(FsError::NotFound) => Ok(()),
        Err(error) => Err(error),
    }
}

fn index_keys(fs: &Fs, partition: &Node) -> Result<(), FsError> {
    let Some(key) = partition.partition() else { return Ok(()) };
    Ok(fs.view(key)?.index_keys()?)
}
