//! The methods of the first release, as thin wrappers. The crate itself must not call them.
//!
//! A `Snapshot` holds its view in an `Arc`. So most methods of `PartitionView` need that `Arc`, which `Fs::view` returns.

use std::sync::Arc;

use crate::format::checkpoint::EpochEntry;
use crate::format::record::Record;
use crate::log::segment::Segment;
use crate::log::segment::times::Times;
use crate::log::transactions::TransactionOutcomes;
use crate::storage::error::LogError;
use crate::units::{LeaderEpoch, Offset, Timestamp};
use crate::view::caches::permits::Permits;
use crate::view::caches::rendered_blocks::{RenderedBlocks, RenderedKey};
use crate::view::caches::segment_map::SegmentMap;
use crate::view::error::ViewError;
use crate::view::files::measuring::Goal;
use crate::view::find::key_list::{KeyPage, KeysAt};
use crate::view::find::keys::{KeyRange, SearchedKey};
use crate::view::formats::format::Format;
use crate::view::formats::record_json::RecordPlace;
use crate::view::formats::renderer::Renderer;
use crate::view::records::partition_view::PartitionView;
use crate::view::records::snapshot::Snapshot;
use crate::view::scope::Isolation;

#[doc(hidden)]
#[deprecated = "use the methods of `Snapshot`"]
impl PartitionView {
    pub fn with_env<T, E: From<LogError>>(
        self: &Arc<Self>,
        committed: bool,
        work: impl FnOnce(&Snapshot) -> Result<T, E>,
    ) -> Result<T, E> {
        work(&self.snapshot(isolation(committed))?)
    }

    pub fn decided(&self, committed: bool) -> Result<Option<Arc<TransactionOutcomes>>, LogError> {
        committed.then(|| self.transactions_now()).transpose()
    }

    pub fn generation(self: &Arc<Self>) -> Result<u64, LogError> {
        Snapshot::new(self.clone()).generation()
    }

    pub fn start(self: &Arc<Self>) -> Result<Offset, LogError> {
        Snapshot::new(self.clone()).start()
    }

    pub fn end(self: &Arc<Self>, committed: bool) -> Result<Offset, LogError> {
        self.snapshot(isolation(committed))?.end()
    }

    pub fn limit(&self) -> Offset {
        self.scope.limit(&self.partition)
    }

    pub fn record<T>(
        self: &Arc<Self>,
        committed: bool,
        offset: Offset,
        visit: impl FnOnce(&Record<'_>, &RecordPlace<'_>) -> T,
    ) -> Result<Option<T>, ViewError> {
        self.snapshot(isolation(committed))?.record(offset, visit)
    }

    pub fn nth_at(
        self: &Arc<Self>,
        committed: bool,
        from: Offset,
        count: u64,
    ) -> Result<Option<Offset>, LogError> {
        self.snapshot(isolation(committed))?.nth_at(from, count)
    }

    pub fn nth_before(
        self: &Arc<Self>,
        committed: bool,
        offset: Offset,
        count: u64,
    ) -> Result<Option<Offset>, LogError> {
        self.snapshot(isolation(committed))?.nth_before(offset, count)
    }

    pub fn nth_from_end(self: &Arc<Self>, committed: bool, count: u64) -> Result<Option<Offset>, LogError> {
        self.snapshot(isolation(committed))?.nth_from_end(count)
    }

    pub fn end_of_epoch(self: &Arc<Self>, epoch: LeaderEpoch) -> Result<Option<Offset>, LogError> {
        Snapshot::new(self.clone()).end_of_epoch(epoch)
    }

    pub fn known_epochs(self: &Arc<Self>) -> Result<Vec<EpochEntry>, LogError> {
        Snapshot::new(self.clone()).known_epochs()
    }

    pub fn first_at(self: &Arc<Self>, committed: bool, time: Timestamp) -> Result<Option<Offset>, LogError> {
        self.snapshot(isolation(committed))?.first_at(time)
    }

    pub fn first_at_cost(self: &Arc<Self>, committed: bool, time: Timestamp) -> Result<u64, LogError> {
        self.snapshot(isolation(committed))?.first_at_cost(time)
    }

    pub fn first_largest(self: &Arc<Self>, committed: bool) -> Result<Option<Offset>, LogError> {
        self.snapshot(isolation(committed))?.first_largest()
    }

    pub fn next_time(
        self: &Arc<Self>,
        committed: bool,
        time: Timestamp,
    ) -> Result<Option<Timestamp>, LogError> {
        self.snapshot(isolation(committed))?.next_time(time)
    }

    pub fn keys_at(self: &Arc<Self>, committed: bool) -> Result<KeysAt, ViewError> {
        self.snapshot(isolation(committed))?.keys_at()
    }

    pub fn live_keys(
        self: &Arc<Self>,
        at: &KeysAt,
        from: u64,
        count: usize,
        place: fn(u64) -> u64,
    ) -> Result<KeyPage, ViewError> {
        self.snapshot(at.isolation)?.live_keys(at, from, count, place)
    }

    pub fn latest_of_key<T>(
        self: &Arc<Self>,
        committed: bool,
        wanted: SearchedKey<'_>,
        visit: impl FnMut(&Record<'_>, &RecordPlace<'_>) -> T,
    ) -> Result<Option<T>, ViewError> {
        self.snapshot(isolation(committed))?.latest_of_key(wanted, visit)
    }

    pub fn range_of_key(
        self: &Arc<Self>,
        committed: bool,
        wanted: SearchedKey<'_>,
    ) -> Result<Option<KeyRange>, ViewError> {
        self.snapshot(isolation(committed))?.range_of_key(wanted)
    }

    pub fn fail_at_damage(
        self: &Arc<Self>,
        snapshot: &Snapshot,
        from: Offset,
        to: Offset,
    ) -> Result<(), ViewError> {
        self.snapshot(snapshot.isolation())?.fail_at_damage(from, to)
    }

    pub fn times(&self, snapshot: &Snapshot, segment: &Segment) -> Result<Arc<Times>, LogError> {
        snapshot.times(segment)
    }

    pub fn times_cost(&self, snapshot: &Snapshot, segment: &Segment) -> u64 {
        snapshot.times_cost(segment)
    }
}

#[doc(hidden)]
impl PartitionView {
    #[deprecated = "use `Snapshot::segment_map`"]
    pub fn run(&self, snapshot: &Snapshot, segment: &Arc<Segment>) -> Arc<SegmentMap> {
        snapshot.segment_map(segment)
    }

    #[deprecated = "use `Snapshot::segment_map_near`"]
    pub fn run_near(
        &self,
        snapshot: &Snapshot,
        segment: &Arc<Segment>,
        format: impl Into<Option<Format>>,
        offset: Offset,
    ) -> Result<Arc<SegmentMap>, LogError> {
        snapshot.segment_map_near(segment, format, offset)
    }

    #[deprecated = "use the field with this name"]
    pub const fn renderer(&self) -> &Renderer {
        &self.renderer
    }
}

#[doc(hidden)]
impl SegmentMap {
    #[deprecated = "use `measure_until`"]
    pub fn extend(
        &self,
        snapshot: &Snapshot,
        format: impl Into<Option<Format>>,
        goal: Goal,
    ) -> Result<(), LogError> {
        self.measure_until(snapshot, format, goal)
    }

    #[deprecated = "use `unmeasured`"]
    pub fn unknown(&self, snapshot: &Snapshot) -> u64 {
        if self.segment.is_local() { self.unmeasured(snapshot, None) } else { u64::MAX }
    }
}

#[doc(hidden)]
impl RenderedBlocks {
    #[deprecated = "use `forget_made`"]
    pub fn give_up_made(&self) {
        self.forget_made();
    }

    #[deprecated = "use `forget_unread`"]
    pub fn give_up_unread(&self, key: &RenderedKey) {
        self.forget_unread(key);
    }

    #[deprecated = "the cache drops blocks by itself"]
    pub fn finished(&self, key: &RenderedKey) {
        self.blocks.lock().forget(key);
    }
}

#[doc(hidden)]
impl Permits {
    #[deprecated = "the answer may be outdated at once"]
    pub fn are_taken(&self) -> bool {
        self.state.lock().taken > 0
    }
}

const fn isolation(committed: bool) -> Isolation {
    if committed { Isolation::ReadCommitted } else { Isolation::ReadUncommitted }
}
