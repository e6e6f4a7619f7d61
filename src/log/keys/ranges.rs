//! A set of offsets, as ranges.

use std::ops::Range;

use crate::units::Offset;

/// Sorted ranges that neither overlap nor touch.
#[derive(Debug, Default)]
pub(crate) struct Ranges(Vec<Range<Offset>>);

impl FromIterator<Range<Offset>> for Ranges {
    fn from_iter<T: IntoIterator<Item = Range<Offset>>>(ranges: T) -> Self {
        let mut all = Vec::from_iter(ranges.into_iter().filter(|range| !range.is_empty()));
        all.sort_unstable_by_key(|range| range.start);
        all.dedup_by(|later, earlier| {
            let touches = later.start <= earlier.end;
            if touches {
                earlier.end = earlier.end.max(later.end);
            }
            touches
        });
        Self(all)
    }
}

impl Ranges {
    pub(crate) const NONE: &Self = &Self(Vec::new());

    pub(crate) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn insert(&mut self, offsets: Range<Offset>) {
        *self = self.0.drain(..).chain([offsets]).collect();
    }

    /// Returns the parts of `offsets` that are not in the set, in order.
    pub(crate) fn outside(&self, offsets: Range<Offset>) -> impl Iterator<Item = Range<Offset>> {
        let Range { mut start, end } = offsets;
        let later = &self.0[self.0.partition_point(|range| range.end <= start)..];
        let inner = later.iter().take_while(move |range| range.start < end).cloned();
        let parts = inner
            .chain(std::iter::once(end..end))
            .map(move |range| std::mem::replace(&mut start, range.end)..range.start);
        parts.filter(|part| !part.is_empty())
    }

    /// Returns the first part of [`Self::outside`], or else the empty range at the end of `offsets`.
    pub(crate) fn first_outside(&self, offsets: Range<Offset>) -> Range<Offset> {
        self.outside(offsets.clone()).next().unwrap_or(offsets.end..offsets.end)
    }

    /// Counts the offsets of [`Self::outside`].
    pub(crate) fn count_outside(&self, offsets: Range<Offset>) -> u64 {
        self.outside(offsets).map(|part| part.end.0.abs_diff(part.start.0)).fold(0, u64::saturating_add)
    }

    /// Goes back from `end` until `count` offsets outside the set are passed, and returns that offset. It stops just below the first range:
    /// the next step may not be needed, and a repeated search would go further back each time.
    pub(crate) fn go_back(&self, end: Offset, count: i64) -> Offset {
        let (mut at, mut left) = (end, count);
        for range in self.0[..self.0.partition_point(|range| range.start < end)].iter().rev() {
            let between = at.0.saturating_sub(range.end.0).max(0);
            if between >= left {
                break;
            }
            (at, left) = (range.start, left - between);
        }
        let floor = self.0.first().filter(|first| first.start < end).map(|first| first.start.plus(-1));
        at.plus(-left).max(floor.unwrap_or(Offset(i64::MIN)))
    }

    /// Returns the offsets of this set that are not in `other`.
    pub(super) fn without(&self, other: &Self) -> Self {
        self.0.iter().flat_map(|range| other.outside(range.clone())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parts_outside_are_the_offsets_that_no_range_has() {
        let mut random = fastrand::Rng::with_seed(1);
        let mut range = || Offset(random.i64(0..20))..Offset(random.i64(0..20));
        for count in (0..4).cycle().take(2000) {
            let ranges = Vec::from_iter((0..count).map(|_| range()));
            let wanted = range();
            let is_outside = |offset: &i64| !ranges.iter().any(|range| range.contains(&Offset(*offset)));
            let set = Ranges::from_iter(ranges.clone());
            let outside = set.outside(wanted.clone()).flat_map(|part| part.start.0..part.end.0);
            assert!(outside.eq((wanted.start.0..wanted.end.0).filter(is_outside)), "{wanted:?} {ranges:?}");
            let back = set.go_back(wanted.end, 3);
            let passed = set.count_outside(back..wanted.end);
            let is_below_set = set.0.first().is_some_and(|first| back.next() == first.start);
            assert!(passed == 3 || is_below_set && (1..3).contains(&passed), "{wanted:?} {ranges:?}");
        }
    }
}
