//! The size of random tests and of loads. The unit tests and the fuzz targets' test share this file.

/// The default of `TOPICFS_TEST_PERCENT`. CI sets 20 for the slow tests.
const DEFAULT_PERCENT: u64 = 5;

/// Scales a number of cases, rounds or seconds by `TOPICFS_TEST_PERCENT`, and rounds up.
pub(crate) fn scaled<N: TryFrom<u64> + TryInto<u64>>(full: N) -> N {
    let count = full.try_into().ok().map(|full| (full * percent()).div_ceil(100));
    count.and_then(|count| count.try_into().ok()).expect("the scaled number fits its type")
}

/// Scales a count that a test must exceed to prove that it has met enough cases of a kind. A sample may have fewer than its share.
pub(crate) fn scaled_minimum(full: usize) -> usize {
    if percent() >= 100 { full } else { scaled(full) / 2 }
}

/// Keeps `TOPICFS_TEST_PERCENT` of an exhaustive list of cases. The first one is always kept.
pub(crate) fn some_of<T>(cases: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
    cases.into_iter().enumerate().filter(|(index, _)| is_chosen(*index)).map(|(_, case)| case)
}

/// Whether [`some_of`] keeps the case with this index.
pub(crate) fn is_chosen(index: usize) -> bool {
    // The gaps are uneven. With every tenth case, a list that alternates between two kinds would lose one of them.
    index as u64 * 61 % 100 < percent()
}

fn percent() -> u64 {
    let Ok(text) = std::env::var("TOPICFS_TEST_PERCENT") else { return DEFAULT_PERCENT };
    text.parse().ok().filter(|percent| *percent > 0).expect("TOPICFS_TEST_PERCENT is a whole number above 0")
}
