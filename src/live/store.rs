//! Names the files of runs in the disk cache, and finds those of earlier processes.
//!
//! ```text
//! CACHE/clusters/CLUSTER-ID/TOPIC-ID/PARTITION_FROM_NEXT_FETCHED_REPLICA_FINGERPRINT.cached
//! ```
//!
//! A file has the broker's own batches with the offsets from `FROM` to `NEXT`. `FETCHED` is in microseconds since 1970.

use std::collections::{BTreeMap, HashMap};
use std::path::PathBuf;
use std::sync::OnceLock;
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;

use crate::live::compaction::is_older_than_a_cleaning;
use crate::live::runs::Replica;
use crate::storage::cache::DiskCache;
use crate::units::{Offset, PartitionId};

/// Runs of different processes may overlap, so this many before an offset are tried.
const OVERLAPPING: usize = 8;

/// The saved runs of one topic.
#[derive(Debug)]
pub(super) struct TopicStore {
    /// `None` if the cluster's names can't be file names.
    pub(super) folder: Option<PathBuf>,
    /// The runs that the cache had when the first record was needed, and those that a scan has saved since.
    earlier: OnceLock<Mutex<HashMap<PartitionId, RunsByStart>>>,
}

/// The runs that begin at each offset. The last one reaches furthest, and is the newest of those.
type RunsByStart = BTreeMap<Offset, Vec<SavedRun>>;

/// The name of a file.
#[derive(Debug, Clone, Copy)]
pub(super) struct SavedRun {
    pub(super) partition: PartitionId,
    pub(super) from: Offset,
    pub(super) next: Offset,
    pub(super) fetched: SystemTime,
    pub(super) replica: Replica,
    pub(super) fingerprint: u64,
}

impl SavedRun {
    pub(super) fn name(&self) -> String {
        let Self { partition, from, next, fetched, replica: Replica(replica), fingerprint } = self;
        let fetched_us = fetched.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_micros();
        format!("{partition}_{from}_{next}_{fetched_us}_{replica:x}_{fingerprint:x}")
    }

    fn add_to(self, all: &mut HashMap<PartitionId, RunsByStart>) {
        let same_start = all.entry(self.partition).or_default().entry(self.from).or_default();
        same_start.push(self);
        same_start.sort_by_key(|run| (run.next, run.fetched));
    }

    fn parse(name: &str) -> Option<Self> {
        let [partition, from, next, fetched_us, replica, fingerprint] =
            name.split('_').collect::<Vec<_>>().try_into().ok()?;
        Some(Self {
            partition: partition.parse().ok()?,
            from: Offset(from.parse().ok()?),
            next: Offset(next.parse().ok()?),
            fetched: SystemTime::UNIX_EPOCH.checked_add(Duration::from_micros(fetched_us.parse().ok()?))?,
            replica: Replica(u64::from_str_radix(replica, 16).ok()?),
            fingerprint: u64::from_str_radix(fingerprint, 16).ok()?,
        })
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

    fn earlier(&self, cache: &DiskCache) -> &Mutex<HashMap<PartitionId, RunsByStart>> {
        self.earlier.get_or_init(|| {
            let mut earlier: HashMap<_, RunsByStart> = HashMap::new();
            let names = self.folder.iter().flat_map(|folder| cache.names(folder));
            names.filter_map(|name| SavedRun::parse(&name)).for_each(|run| run.add_to(&mut earlier));
            Mutex::new(earlier)
        })
    }

    /// Lets this process find a run that it has saved itself.
    pub(super) fn add(&self, cache: &DiskCache, run: SavedRun) {
        run.add_to(&mut self.earlier(cache).lock());
    }

    pub(super) fn holding(
        &self,
        cache: &DiskCache,
        partition: PartitionId,
        offset: Offset,
    ) -> Option<SavedRun> {
        let earlier = self.earlier(cache).lock();
        let before =
            earlier.get(&partition)?.range(..=offset).rev().filter_map(|(_, runs)| runs.last().copied());
        before.take(OVERLAPPING).find(|run| offset < run.next)
    }

    /// Stops using the runs that begin like `run`. The file of a young one stays, since a mount may be reading it.
    pub(super) fn pass_over(&self, cache: &DiskCache, run: &SavedRun) {
        let passed =
            self.earlier(cache).lock().get_mut(&run.partition).and_then(|runs| runs.remove(&run.from));
        for old in passed.iter().flatten().filter(|passed| is_older_than_a_cleaning(passed.fetched)) {
            self.delete(cache, old);
        }
    }

    /// Like [`Self::pass_over`], and deletes the file of `run` in any case.
    pub(super) fn remove(&self, cache: &DiskCache, run: &SavedRun) {
        self.pass_over(cache, run);
        self.delete(cache, run);
    }

    fn delete(&self, cache: &DiskCache, run: &SavedRun) {
        self.folder.as_ref().inspect(|folder| cache.remove(folder, &run.name()));
    }
}
