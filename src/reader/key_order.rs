//! Warns when the index of keys may change which records are the first or the last ones.
//!
//! A merge of partitions also goes by the timestamps of the records around a hit. A search with the index doesn't see those of the batches
//! that it skips. That matters only if the key is in several partitions, and some of its records are left out.

use std::collections::BTreeMap;

use crate::reader::piece::Piece;

pub(crate) struct KeyOrder {
    /// With so many hits, a merge may leave some out.
    count: u64,
    merges: BTreeMap<usize, Hits>,
}

/// The records with the key that one merge has had.
#[derive(Default)]
struct Hits {
    count: u64,
    first_lane: Option<usize>,
    is_spread: bool,
    has_skips: bool,
    has_warned: bool,
}

impl KeyOrder {
    /// Watches merges that print or skip `count` records. With `u64::MAX` it never warns.
    pub(crate) const fn new(count: u64) -> Self {
        Self { count, merges: BTreeMap::new() }
    }

    /// Notes that a turn has had `count` hits. `merge` is the caller's number for the partitions that are merged with this one.
    pub(crate) fn add(&mut self, merge: usize, piece: &Piece, count: u64) {
        if count == 0 {
            return;
        }
        let hits = self.merges.entry(merge).or_default();
        hits.count += count;
        hits.is_spread |= *hits.first_lane.get_or_insert(piece.lane) != piece.lane;
        hits.has_skips |= !piece.skips().is_empty();
        let may_differ = hits.is_spread && hits.has_skips && hits.count >= self.count;
        if may_differ && !std::mem::replace(&mut hits.has_warned, true) {
            let topic = &piece.snapshot.partition.name.topic;
            tracing::warn!(
                "{topic}: the key is in several partitions, and Kafka keeps no order between them. If timestamps go backwards, a search without the index may choose other records. `topicfs cat --key` prints all of them"
            );
        }
    }
}
