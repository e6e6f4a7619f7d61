//! Finds index entries that are out of order.

/// The numbers of the first and the last of some consecutive entries that are out of order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct UnorderedEntries {
    pub(super) first: usize,
    pub(super) last: usize,
}

/// An entry's number in its file, and the two values that must increase from entry to entry.
pub(super) type NumberedEntry = (usize, (i64, i64));

/// Whether the second of two entries may follow the first.
pub(super) type MayFollow = fn((i64, i64), (i64, i64)) -> bool;

/// Finds stretches of entries that are out of order. A stretch includes all entries involved: if two have changed places, either one
/// may be wrong.
pub(super) fn tangles(
    entries: impl IntoIterator<Item = NumberedEntry>,
    may_follow: MayFollow,
) -> Vec<UnorderedEntries> {
    let mut found: Vec<UnorderedEntries> = Vec::new();
    // The entries in order so far. A stretch that is out of order counts as one entry with its largest values.
    let mut in_order: Vec<NumberedEntry> = Vec::new();
    for (number, entry) in entries {
        let mut first = number;
        let mut largest = entry;
        while let Some(&(before, values)) = in_order.last() {
            if may_follow(values, entry) {
                break;
            }
            first = before;
            largest = (largest.0.max(values.0), largest.1.max(values.1));
            in_order.pop();
        }
        if first < number {
            while found.last().is_some_and(|tangle| tangle.last >= first) {
                first = found.pop().map_or(first, |tangle| tangle.first.min(first));
            }
            found.push(UnorderedEntries { first, last: number });
        }
        in_order.push((first, largest));
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(values: &[i64]) -> Vec<(usize, usize)> {
        let entries = values.iter().enumerate().map(|(number, value)| (number, (*value, *value)));
        tangles(entries, |before, after| after.0 > before.0 && after.1 > before.1)
            .iter()
            .map(|tangle| (tangle.first, tangle.last))
            .collect()
    }

    #[test]
    fn a_stretch_has_exactly_the_entries_that_are_out_of_order() {
        assert_eq!(of(&[]), []);
        assert_eq!(of(&[1, 2, 3]), []);
        assert_eq!(of(&[0, 3, 2, 1, 4]), [(1, 3)]);
        assert_eq!(of(&[0, 1, 1, 2]), [(1, 2)]);
        assert_eq!(of(&[5, 1, 6, 9, 8, 10]), [(0, 1), (3, 4)]);
        assert_eq!(of(&[1, 9, 3, 4, 10]), [(1, 3)]);
        assert_eq!(of(&[4, 3, 5, 1]), [(0, 3)]);
    }
}
