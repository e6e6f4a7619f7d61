//! Bounds the differences between the clocks of brokers. No difference is estimated: a bound holds, or it shows a contradiction.

use std::collections::HashMap;

use crate::client::BrokerId;
use crate::units::Timestamp;

/// Two clocks are taken to drift apart by at most 200 ppm, which is one microsecond in this period.
const DRIFT_PERIOD_MS: u64 = 5;

/// A time that the leader of a partition has written. Each leader epoch may have another clock.
#[derive(Debug, Clone, Copy)]
pub(super) struct Stamp {
    pub(super) time: Timestamp,
    pub(super) leader_epoch: Option<i32>,
}

/// The current leader of a partition.
#[derive(Debug, Clone, Copy)]
pub(super) struct Leader {
    pub(super) epoch: i32,
    pub(super) broker: BrokerId,
}

/// The possible values of a leader's clock minus a coordinator's, in microseconds.
#[derive(Debug, Clone, Copy)]
pub(super) struct Skew {
    low: i64,
    high: i64,
}

/// The skews at the time `now`, by leader and coordinator.
pub(super) struct Skews {
    now: Timestamp,
    /// The skew of brokers of which nothing is known.
    default: Skew,
    known: HashMap<(BrokerId, BrokerId), Skew>,
}

impl Stamp {
    pub(super) fn broker(self, leader: Option<Leader>) -> Option<BrokerId> {
        leader.filter(|leader| Some(leader.epoch) == self.leader_epoch).map(|leader| leader.broker)
    }
}

impl Skew {
    pub(super) const ANY: Self = Self { low: i64::MIN, high: i64::MAX };

    pub(super) const fn up_to(ms: i64) -> Self {
        Self { low: -1000 * ms, high: 1000 * ms }
    }

    /// Returns the skews with which a marker was written between two times of its coordinator. Timestamps are whole milliseconds.
    pub(super) fn between(marker: Timestamp, from: Option<Timestamp>, to: Option<Timestamp>) -> Self {
        let difference = |time: Timestamp| marker.0.saturating_sub(time.0).saturating_mul(1000);
        Self {
            low: to.map_or(i64::MIN, |to| difference(to).saturating_sub(1000)),
            high: from.map_or(i64::MAX, |from| difference(from).saturating_add(1000)),
        }
    }

    pub(super) fn and(self, other: Self) -> Option<Self> {
        let both = Self { low: self.low.max(other.low), high: self.high.min(other.high) };
        (both.low <= both.high).then_some(both)
    }

    pub(super) fn or(self, other: Self) -> Self {
        Self { low: self.low.min(other.low), high: self.high.max(other.high) }
    }

    /// Returns the bounds at another time.
    pub(super) const fn drifted(self, from: Timestamp, to: Timestamp) -> Self {
        let drift = from.0.abs_diff(to.0).div_ceil(DRIFT_PERIOD_MS);
        Self { low: self.low.saturating_sub_unsigned(drift), high: self.high.saturating_add_unsigned(drift) }
    }
}

impl Skews {
    pub(super) fn new(now: Timestamp, default: Skew) -> Self {
        Self { now, default, known: HashMap::new() }
    }

    pub(super) fn get(&self, brokers: Option<(BrokerId, BrokerId)>, time: Timestamp) -> Skew {
        if brokers.is_some_and(|(leader, coordinator)| leader == coordinator) {
            return Skew::up_to(0);
        }
        let known = brokers.and_then(|brokers| self.known.get(&brokers));
        known.map_or(self.default, |skew| skew.drifted(self.now, time))
    }

    /// Returns `None` at a contradiction.
    pub(super) fn learn(&mut self, brokers: (BrokerId, BrokerId), skew: Skew, time: Timestamp) -> Option<()> {
        let known = self.known.entry(brokers).or_insert(Skew::ANY);
        *known = known.and(skew.drifted(time, self.now))?;
        let reverse = Skew { low: known.high.saturating_neg(), high: known.low.saturating_neg() };
        self.known.insert((brokers.1, brokers.0), reverse);
        Some(())
    }
}
