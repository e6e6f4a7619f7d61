//! `--shard`: uploads some partitions into the directory of the next run, which adopts them as it does those of a run that has died.
//!
//! A shard commits nothing and deletes nothing, and all its files have names of their own. So it can't harm a backup.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

use anyhow::ensure;

use super::compaction;
use super::draft::{DraftRun, Request};
use super::leftovers::Leftovers;
use super::run::{Previous, cluster_id, times_now};
use super::segment::Publisher;
use super::waves::Waves;
use crate::archive::backup::names::RunNumber;
use crate::archive::backup::runs::Runs;
use crate::archive::backup::store::Store;
use crate::jobs::observer::Observer;
use crate::jobs::shard::Shard;
use crate::log::LogError;
use crate::opened::source::Opened;

/// A shard looks this often whether its run is committed.
const LOOK_INTERVAL: Duration = Duration::from_secs(5);

/// The files that a shard has left for a run, including those of its earlier attempts.
pub(crate) struct Uploaded {
    pub(crate) run: RunNumber,
    pub(crate) partitions: usize,
    pub(crate) segments: usize,
    pub(crate) bytes: u64,
    /// The reasons why the run may have to fetch more than the newest records.
    pub(crate) faults: Vec<String>,
}

pub(crate) fn upload(
    opened: &Opened,
    store: &Arc<Store>,
    request: &Request,
    shard: Shard,
    observer: Observer<'_>,
) -> anyhow::Result<Uploaded> {
    let runs = Runs::open(store)?;
    let uploaded = upload_for(opened, &runs, request, shard, observer);
    if store.has_reached(runs.last + 1) { Err(too_late(store, runs.last + 1).into()) } else { uploaded }
}

fn upload_for(
    opened: &Opened,
    runs: &Runs,
    request: &Request,
    shard: Shard,
    observer: Observer<'_>,
) -> anyhow::Result<Uploaded> {
    let Previous { run: previous, topics, anew } = Previous::read(runs, request, observer)?;
    ensure!(!anew, "the next run can't use the files of shards. Take it without --shard");
    cluster_id(opened, runs.newest.as_ref())?;
    let mut draft = DraftRun::new(
        opened,
        runs,
        request,
        observer,
        (previous.as_ref(), topics),
        &times_now(runs, request),
    )?;
    let taken = draft.choose_topics()?;
    draft.claim_place()?;
    let mut lanes = draft.lanes(&taken)?;
    lanes.retain(|lane| shard.has_partition(&lane.name().topic, lane.name().partition));
    let directories = HashSet::<String>::from_iter(lanes.iter().map(|lane| lane.name().to_string()));
    let leftovers = Leftovers::find(draft.store, draft.number, |name| directories.contains(name), observer)?;
    compaction::find_outdated(&draft, &mut lanes);
    Publisher::run(draft.store, draft.number, |publisher| {
        until_committed(&draft, publisher, || {
            Waves::new(&draft, publisher, &mut lanes, &leftovers).finish()
        })?;
        publisher.write_journal()
    })?;
    let segments = lanes.iter().flat_map(|lane| &lane.attempt.segments);
    let faults = lanes.iter().flat_map(|lane| &lane.attempt.log.faults);
    Ok(Uploaded {
        run: draft.number,
        partitions: lanes.len(),
        segments: segments.clone().count(),
        bytes: segments.map(|segment| segment.bytes).sum(),
        faults: draft.faults.iter().chain(faults).cloned().collect(),
    })
}

/// Calls `read`, and makes the publisher fail once the run is committed.
fn until_committed(
    &DraftRun { store, number, .. }: &DraftRun<'_>,
    publisher: &Publisher<'_>,
    read: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    std::thread::scope(|scope| {
        let (_is_reading, end) = channel::<()>();
        scope.spawn(move || {
            while end.recv_timeout(LOOK_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                if store.has_reached(number) {
                    return publisher.fail(too_late(store, number));
                }
            }
        });
        read()
    })
}

fn too_late(store: &Store, run: RunNumber) -> LogError {
    let reason = format!(
        "run {run} is committed already, so this shard stops. The backup is not harmed. \
         Take a run without --shard only after all shards have ended"
    );
    store.fault("", reason)
}
