//! Least-recently-used caches that allocate no memory while they are empty.
//!
//! `LruCache::new` allocates room for all entries at once. For 10,000 partitions with up to 65,536 numbers each, that was 1.9 GB.

use std::hash::Hash;
use std::num::NonZeroUsize;

use lru::LruCache;

/// Creates a cache of at most `most` entries. When it is full, the entry that was used longest ago is dropped.
pub(crate) fn lru<K: Hash + Eq, V>(most: usize) -> LruCache<K, V> {
    let mut cache = LruCache::unbounded();
    cache.resize(NonZeroUsize::new(most).unwrap_or(NonZeroUsize::MIN));
    cache
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_cache_drops_only_its_oldest_entry() {
        let mut cache = lru(1000);
        assert!((0..1000).all(|number| cache.push(number, number).is_none()));
        assert_eq!(cache.push(1000, 1000), Some((0, 0)));
        assert_eq!(cache.len(), 1000);
    }
}
