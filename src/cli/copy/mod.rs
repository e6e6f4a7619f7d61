//! `topicfs copy`: copies a topic from any source to a cluster or a stopped directory.
//!
//! | module | content |
//! |---|---|
//! | `source` | the partitions to copy |
//! | `topic` | checks or creates the topic in the destination |
//! | `state` | how far a copy is, and its file |
//! | `plan` | where each partition begins and ends |
//! | `resume` | finds out which records behind the saved state are stored already |
//! | `continuity` | checks that the source goes on from the saved state |
//! | `packing`, `loading`, `writing` | make batches of the source's records; collect them into loads; store these |

mod continuity;
mod loading;
mod packing;
mod plan;
mod resume;
mod source;
mod state;
mod topic;
mod writing;

use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicI32, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail};

use super::args::CopyArgs;
use super::destination::{Destination, check_topic};
use super::messages::counted;
use super::own;
use super::status::FOUND_WRONG;
use crate::log::source::cluster::names_cluster;
use crate::log::source::data_directories;
use crate::mount::sys::{self, SignalSet};
use source::Source;
use state::{Place, State, StateFile};
use writing::Transfer;

/// How long a copy may take to end in order after a signal. It can be resumed in any case.
const STOPPING_TIME: Duration = Duration::from_secs(2);

/// Runs `topicfs copy`.
pub(super) fn run(args: &CopyArgs) -> anyhow::Result<ExitCode> {
    let (signal, begun) = (catch_signals()?, Instant::now());
    let (source_spec, source_config) = args.options.load_for(&args.source)?;
    let (spec, config) = args.options.load_for(&args.destination)?;
    let has_login = args.options.command_config.is_some() || !args.options.client_properties.is_empty();
    if has_login && spec != source_spec && names_cluster(&spec) && names_cluster(&source_spec) {
        bail!(
            "-X and --command-config would apply to both clusters; name a client's file as SOURCE and as DESTINATION"
        );
    }
    let source = Source::open(&source_spec, &source_config, args)?;
    let topic = args.new_topic.as_deref().unwrap_or(&source.topic);
    check_topic(topic)?;
    if args.create && is_new_directory(&spec) {
        let sources = data_directories(&source_spec).unwrap_or_default();
        own::create_empty_directory("the destination", Path::new(&spec), &sources)?;
        eprintln!("topicfs: created the data directory {spec}");
    }
    let state = Destination::open(&spec, &config, own::lock_for_mount)?.close_after(|destination| {
        let file = StateFile::lock([&source_spec, &args.topic, &spec, topic])?;
        let is_new_topic = destination.partitions(topic)?.is_empty();
        let configs = topic::prepare(&source, destination, topic, args)?;
        let is_stopped = || signal.load(Ordering::Relaxed) != 0;
        Transfer {
            args,
            source: &source,
            destination,
            topic,
            is_new_topic,
            configs,
            file,
            is_stopped: &is_stopped,
        }
        .run()
    })?;
    report(&state, begun.elapsed());
    let is_exact = state.lacking().is_empty()
        && (args.append || state.foreign_records() == 0 && !state.run.has_late_records);
    match signal.load(Ordering::Relaxed) {
        0 => Ok(ExitCode::from(if is_exact { 0 } else { FOUND_WRONG })),
        signal => end_by(signal),
    }
}

/// Whether nothing has this name, and it doesn't look like a mistyped address or client's file.
fn is_new_directory(spec: &str) -> bool {
    let is_file = [".properties", ".conf", ".config", ".yaml", ".yml"].iter().any(|end| spec.ends_with(end));
    !is_file && !spec.contains([',', ':']) && Path::new(spec).symlink_metadata().is_err()
}

/// Returns the place for the first signal that would end the process. Call this before the process has other threads.
fn catch_signals() -> anyhow::Result<Arc<AtomicI32>> {
    let (signals, caught) =
        (SignalSet::block(&sys::ending_signals()).context("blocking signals")?, Arc::new(AtomicI32::new(0)));
    let noted = caught.clone();
    let catch = move || {
        let Some(signal) = signals.wait(None) else { return };
        noted.store(signal, Ordering::Relaxed);
        signals.wait(Some(STOPPING_TIME));
        own::close_all();
        end_by(signal);
    };
    std::thread::Builder::new().name("signals".to_owned()).spawn(catch).context("starting a thread")?;
    Ok(caught)
}

fn end_by(signal: i32) -> ! {
    eprintln!("topicfs: interrupted; the same command with --resume goes on");
    sys::end_by(signal)
}

/// Prints the counts of the whole copy, also those of earlier runs.
fn report(state: &State, time: Duration) {
    println!("PARTITION       RECORDS  SOURCE-OFFSETS            COPY-OFFSETS");
    for (partition, Place { records, first, next, start, end, .. }) in &state.partitions {
        println!("{partition:<9} {records:>13}  {:<25} {start}..{end}", format!("{first}..{next}"));
    }
    for note in state.lacking() {
        eprintln!("topicfs: not copied: {note}");
    }
    let foreign = state.foreign_records();
    if foreign > 0 {
        eprintln!(
            "topicfs: others have written {} between those of the copy, or a broker has stored a delayed batch twice",
            counted(foreign, "record")
        );
    }
    eprintln!(
        "copied {} of {} in {:.1} s. Offsets differ in the copy wherever the source has gaps or a later start, so those of consumer \
         groups don't apply to it",
        counted(state.records(), "record"),
        counted(state.partitions.len(), "partition"),
        time.as_secs_f64()
    );
}
