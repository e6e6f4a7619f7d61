//! Saves runs in the disk cache, and finds those of earlier processes.
//!
//! ```text
//! CACHE/clusters/CLUSTER-ID/TOPIC-ID/PARTITION_FROM_NEXT_FETCHED_FINGERPRINT.cached
//! ```
//!
//! A file has the broker's own batches with the offsets from `FROM` to `NEXT`. `FETCHED` is in seconds since 1970. A file is used
//! only if its batches are sound, fit the fingerprint, and are still in the cluster's log.

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use parking_lot::Mutex;

use crate::client::BrokerId;
use crate::log::cache::{DiskCache, Entry};
use crate::log::source::cluster::Shared;
use crate::log::source::cluster::check::{Expected, check, fingerprint};
use crate::log::source::cluster::fetcher::Job;
use crate::log::source::cluster::intake::Position;
use crate::log::source::cluster::partition::ClusterPartition;
use crate::log::source::cluster::runs::{Extent, Run, Stored};
use crate::log::source::cluster::validation::{Claim, Evidence};
use crate::units::{Offset, PartitionId};

/// No answer of a broker is longer.
const MAX_FILE_BYTES: u64 = 256 << 20;
/// Runs of different processes may overlap, so this many before an offset are tried.
const OVERLAPPING: usize = 8;

/// The saved runs of one topic.
#[derive(Debug)]
pub(super) struct TopicStore {
    /// `None` if the cluster's names can't be file names.
    folder: Option<PathBuf>,
    /// The runs that the cache had when the first record was needed, by their first offset.
    earlier: OnceLock<Mutex<HashMap<PartitionId, BTreeMap<Offset, SavedRun>>>>,
}

/// The name of a file.
#[derive(Debug, Clone, Copy)]
struct SavedRun {
    partition: PartitionId,
    from: Offset,
    next: Offset,
    fetched_s: u64,
    fingerprint: u64,
}

impl SavedRun {
    fn name(&self) -> String {
        let Self { partition, from, next, fetched_s, fingerprint } = self;
        format!("{partition}_{from}_{next}_{fetched_s}_{fingerprint:016x}")
    }

    fn parse(name: &str) -> Option<Self> {
        let [partition, from, next, fetched_s, fingerprint] =
            name.split('_').collect::<Vec<_>>().try_into().ok()?;
        Some(Self {
            partition: partition.parse().ok()?,
            from: Offset(from.parse().ok()?),
            next: Offset(next.parse().ok()?),
            fetched_s: fetched_s.parse::<u32>().ok()?.into(),
            fingerprint: u64::from_str_radix(fingerprint, 16).ok()?,
        })
    }

    fn fetched(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_secs(self.fetched_s)
    }
}

impl TopicStore {
    /// `names` are those of the cluster's and the topic's directories.
    pub(super) fn new(names: [&str; 2]) -> Self {
        // A cluster chooses its names. They must not lead out of the cache.
        let is_plain =
            |name: &str| name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
        let is_safe = names.iter().all(|name| is_plain(name) && !name.is_empty() && !name.starts_with('.'));
        Self { folder: is_safe.then(|| names.iter().collect()), earlier: OnceLock::new() }
    }

    fn earlier(&self, cache: &DiskCache) -> &Mutex<HashMap<PartitionId, BTreeMap<Offset, SavedRun>>> {
        self.earlier.get_or_init(|| {
            let mut earlier: HashMap<_, BTreeMap<_, _>> = HashMap::new();
            let names = self.folder.iter().flat_map(|folder| cache.names(folder));
            for run in names.filter_map(|name| SavedRun::parse(&name)) {
                let same_start = earlier.entry(run.partition).or_default().entry(run.from).or_insert(run);
                if (same_start.next, same_start.fetched_s) < (run.next, run.fetched_s) {
                    *same_start = run;
                }
            }
            Mutex::new(earlier)
        })
    }

    fn holding(&self, cache: &DiskCache, partition: PartitionId, offset: Offset) -> Option<SavedRun> {
        let earlier = self.earlier(cache).lock();
        let before = earlier.get(&partition)?.range(..=offset).rev().map(|(_, run)| *run);
        before.take(OVERLAPPING).find(|run| offset < run.next)
    }

    fn remove(&self, cache: &DiskCache, run: &SavedRun) {
        self.earlier(cache).lock().get_mut(&run.partition).and_then(|runs| runs.remove(&run.from));
        self.folder.as_ref().inspect(|folder| cache.remove(folder, &run.name()));
    }
}

impl Shared {
    /// Writes the run at a position to the cache, if it is still in memory.
    pub(super) fn save_new_run(&self, at: &Position) {
        let Some(run) = at.partition.state.lock().runs.holding(at.from).cloned() else { return };
        if let Stored::InMemory(bytes) = run.stored() {
            // An empty run must not keep the memory of its answer.
            let saved = if bytes.is_empty() {
                Stored::InMemory(Bytes::new())
            } else {
                self.save(&at.partition, &run, &bytes).into()
            };
            *run.stored.lock() = saved;
        }
    }

    /// Writes the batches of a run to the cache.
    pub(super) fn save(&self, partition: &ClusterPartition, run: &Run, bytes: &[u8]) -> io::Result<Entry> {
        let (from, extent, fetched) = (run.from, run.extent(), run.fetched);
        // A later process asks the broker again about damage, since its disk may have been repaired.
        let Some((folder, last)) =
            partition.topic.store.folder.as_ref().zip(extent.last).filter(|_| !extent.is_damaged)
        else {
            return self.cache.set_aside(bytes, 0);
        };
        let fetched_s = fetched.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs();
        let (partition, next) = (partition.info.name.partition, last.offset.next());
        let saved = SavedRun { partition, from, next, fetched_s, fingerprint: extent.fingerprint };
        self.cache.save(folder, &saved.name(), bytes)
    }

    /// Serves jobs from the runs of earlier processes. Returns the jobs that were served, and the others.
    pub(super) fn load_saved_runs(&self, broker: BrokerId, jobs: Vec<Job>) -> (Vec<Job>, Vec<Job>) {
        let loaded: Vec<_> = jobs.iter().map(|job| self.load(&job.at)).collect();
        let claims = jobs.iter().zip(&loaded).filter_map(|(Job { at, .. }, loaded)| {
            let (_, run) = loaded.as_ref()?;
            let last = run.extent().last?;
            let (next, evidence) = (last.offset.next(), Evidence::Batch(last));
            Some(Claim { partition: &at.partition, term: at.term, from: run.from, next, evidence })
        });
        let mut verdicts = self.judge(broker, &claims.collect::<Vec<_>>()).into_iter();
        let (mut served, mut others) = (Vec::new(), Vec::new());
        for (job, loaded) in jobs.into_iter().zip(loaded) {
            let is_served = loaded.is_some_and(|(saved, run)| match verdicts.next() {
                Some(Ok(None)) => job.at.add(run),
                Some(Ok(Some(_))) => {
                    job.at.partition.topic.store.remove(&self.cache, &saved);
                    false
                }
                // The fetch meets the same error, and deals with it.
                Some(Err(_)) | None => false,
            });
            if is_served { served.push(job) } else { others.push(job) }
        }
        (served, others)
    }

    /// Reads the saved run that holds a position. The result has at least one batch. A file that is of no use is deleted.
    fn load(&self, at: &Position) -> Option<(SavedRun, Run)> {
        let topic = &at.partition.topic;
        let saved = topic.store.holding(&self.cache, at.partition.info.name.partition, at.from)?;
        let expected = self.expected(at, saved.next)?;
        let read = || {
            let (entry, bytes) =
                self.cache.load(topic.store.folder.as_ref()?, &saved.name(), MAX_FILE_BYTES)?;
            let from = saved.from.max(expected.floor);
            let checked = check(&bytes, &Expected { from, is_irregular: true, ..expected });
            let is_sound = checked.doubt.is_none() && fingerprint(0, &bytes) == saved.fingerprint;
            let stored = Stored::Cached(Arc::new(entry), checked.bytes.start as u64);
            let run = Run::new(checked.offsets.start, Extent::new(&checked, &bytes), stored, saved.fetched());
            (is_sound && checked.last.is_some() && checked.offsets.contains(&at.from)).then_some(run)
        };
        let run = if topic.may_have_compacted(&self.cluster, saved.fetched()) { None } else { read() };
        if run.is_none() {
            topic.store.remove(&self.cache, &saved);
        }
        Some((saved, run?))
    }
}
