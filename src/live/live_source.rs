//! The methods that only a live cluster has, see [`LiveSource`].

use std::collections::HashSet;
use std::hash::{Hash, Hasher};
use std::ops::Range;
use std::sync::atomic::Ordering;
use std::time::{Instant, SystemTime};

use roaring::RoaringTreemap;
use siphasher::sip128::{Hasher128, SipHasher13};

use crate::client::Cluster;
use crate::live::answers::Question;
use crate::live::compaction::Sighting;
use crate::live::offsets::Patience;
use crate::live::partition::ClusterPartition;
use crate::live::{ClusterSource, Part, held};
use crate::log::LogError;
use crate::log::source::live::{
    Detail, KnownCompaction, Lasting, LiveSource, Reads, Recheck, SeenBatch, Visit,
};
use crate::log::source::{PartitionInfo, SegmentId, SegmentInfo};
use crate::units::{Offset, Position};

impl LiveSource for ClusterSource {
    fn brokers(&self) -> &Cluster {
        &self.shared.cluster
    }

    fn fetch(&self, info: &PartitionInfo, offsets: Range<Offset>) -> Result<(), LogError> {
        let partition = self.shared.partition(info);
        self.shared.fetch(&partition, &offsets).map_err(|failure| partition.error(failure, "fetch"))
    }

    fn read_on(&self, info: &PartitionInfo, offsets: Range<Offset>) {
        self.shared.read_on(&self.shared.partition(info), &offsets);
    }

    fn announce(&self, wants: &[(&PartitionInfo, Range<Offset>)]) {
        self.shared.announce(
            wants.iter().map(|(info, offsets)| (self.shared.partition(info), offsets.clone())).collect(),
        );
    }

    fn fetch_ahead(&self, wants: &[(&PartitionInfo, Range<Offset>)], bytes: u64) {
        self.shared.fetch_ahead(wants, bytes);
    }

    fn look_at_all(&self, partitions: &[&PartitionInfo], detail: Detail) {
        self.shared.look_at_all(
            &partitions.iter().map(|info| self.shared.partition(info)).collect::<Vec<_>>(),
            detail,
        );
    }

    fn confirm_end(&self, info: &PartitionInfo) -> Result<(), LogError> {
        let partition = self.shared.partition(info);
        let answer = self.shared.ask(&partition, Question::Bounds, Patience::Full);
        answer.map(drop).map_err(|failure| partition.error(failure, "ask for offsets"))
    }

    fn check_permission(&self, partitions: &[&PartitionInfo]) -> Result<(), LogError> {
        self.shared.check_permission(partitions).map_err(|failure| failure.into_error(&self.path, "fetch"))
    }

    fn forget_end(&self, info: &PartitionInfo) {
        self.shared.partition(info).state.lock().forgotten_at = Some(Instant::now());
    }

    fn unanswered(&self, info: &PartitionInfo) -> Vec<Range<Offset>> {
        self.shared.partition(info).state.lock().unanswered.clone()
    }

    fn truncations(&self, info: &PartitionInfo, skipped: usize) -> Vec<Offset> {
        self.shared.partition(info).state.lock().truncations.get(skipped..).unwrap_or_default().to_vec()
    }

    fn forget_outdated(&self, info: &PartitionInfo) {
        let forget = |partition: &ClusterPartition| {
            let lost = if self.shared.can_restore_runs() { HashSet::new() } else { partition.lost_runs() };
            partition.forget_outdated(&self.shared.cluster, &lost)
        };
        if forget(&self.shared.partition(info)) {
            // The other partitions are probably as old, and only those without runs are fetched ahead.
            for other in self.shared.partitions_of(Some(&info.name.topic)) {
                forget(&other);
            }
        }
    }

    fn begin_scan(&self) {
        self.shared.is_scan.store(true, Ordering::Relaxed);
        self.shared.cache.limit_to_share();
    }

    fn expect_reads(&self, reads: Reads) {
        self.shared.reads_once.store(reads == Reads::Once, Ordering::Relaxed);
    }

    fn bypass_cache(&self) {
        self.shared.cache.bypass();
    }

    fn release(&self, info: &PartitionInfo, offsets: Range<Offset>) {
        let partition = self.shared.partition(info);
        let mut state = partition.state.lock();
        state.version += u64::from(state.runs.release(&offsets));
        if self.shared.skips_cache() {
            held::free_passed(&state.runs, offsets.end);
        }
    }

    fn estimated_len(&self, segment: &SegmentInfo) -> u64 {
        self.part(segment).map_or(0, |(partition, part)| match part {
            Part::Run(run) => run.extent().len,
            Part::Missing(offsets) => partition.state.lock().runs.estimate(&offsets),
        })
    }

    fn note_visit(&self, visit: Visit<'_>) {
        self.shared.walks.note(visit);
    }

    fn end_of(&self, segment: &SegmentInfo) -> Option<Offset> {
        let (partition, Part::Run(run)) = self.part(segment)? else { return None };
        let is_whole =
            partition.state.lock().runs.get(run.from).is_some_and(|kept| kept.number == run.number);
        is_whole.then(|| run.extent().next)
    }

    fn take_dropped(&self, info: &PartitionInfo) -> Option<(Offset, Offset)> {
        self.shared.partition(info).state.lock().runs.last_dropped.take()
    }

    fn position_before(&self, segment: &SegmentInfo, offset: Offset) -> Option<Position> {
        let (_, Part::Run(run)) = self.part(segment)? else { return None };
        run.position_before(&self.shared.cache, offset)
    }

    fn list_all(&self, info: &PartitionInfo, lasting: Lasting) {
        let partition = self.shared.partition(info);
        let mut state = partition.state.lock();
        state.version += u64::from(state.runs.list_all(lasting));
    }

    fn confirm(&self, batches: &[(&PartitionInfo, SeenBatch)]) -> Result<Vec<bool>, LogError> {
        self.shared.confirm_batches(batches)
    }

    fn find_replicas(&self, partitions: &[&PartitionInfo]) {
        self.shared.find_replicas(partitions);
    }

    fn lasting_id(&self, info: &PartitionInfo) -> Option<SegmentId> {
        let mut hasher = SipHasher13::new();
        (self.shared.partition(info).topic.store.folder.as_ref()?, &info.name).hash(&mut hasher);
        Some(SegmentId(hasher.finish128().as_bytes()))
    }

    fn compaction(&self, info: &PartitionInfo) -> KnownCompaction {
        let partition = self.shared.partition(info);
        let Some(replica) = self.shared.replica_of(&partition) else { return KnownCompaction::default() };
        let state = partition.state.lock();
        let log_end = state.compaction.sighting.map(|_| state.compaction.log_end);
        let is_mixed = log_end.is_some() && state.runs.iter().any(|run| run.is_compacted_elsewhere(replica));
        let mut hasher = SipHasher13::new();
        (replica, is_mixed).hash(&mut hasher);
        KnownCompaction { origin: hasher.finish(), is_mixed, log_end }
    }

    fn last_seen_stable(&self, info: &PartitionInfo) -> Option<Offset> {
        self.shared.partition(info).state.lock().answers.stable.map(|(stable, _)| stable)
    }

    fn note_missing(&self, info: &PartitionInfo, last_missing: Offset) {
        let partition = self.shared.partition(info);
        if let Some(replica) = self.shared.replica_of(&partition) {
            let sighting = Sighting { last_missing, time: SystemTime::now(), replica };
            partition.state.lock().compaction.note(sighting, last_missing);
        }
    }

    fn removed_among(
        &self,
        logs: &[(&PartitionInfo, &RoaringTreemap)],
        recheck: Recheck,
    ) -> Result<Vec<RoaringTreemap>, LogError> {
        self.shared
            .find_removed(logs, recheck)
            .map_err(|failure| failure.into_error(&self.path, "check for deleted keys"))
    }

    fn settle_lost_runs(
        &self,
        wants: &[(&PartitionInfo, Range<Offset>)],
        used_from: &dyn Fn(&PartitionInfo) -> Offset,
    ) -> Result<(), LogError> {
        self.shared.settle_lost(wants, used_from).map_err(|failure| failure.into_error(&self.path, "fetch"))
    }
}
