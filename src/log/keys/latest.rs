//! Finds the latest record of all keys at once, in bounded memory.
//!
//! The index can't tell that. It knows neither times nor aborted transactions, and only reading a batch settles a collision of its
//! hashes. Here a key is a hash of 96 bits with a random seed: among a billion keys, two collide with a chance below 10^-11.
//!
//! Records are divided into buckets by their hashes. When the memory is full, each bucket drops its outdated records, or moves to a
//! file without a name.

use std::fs::File;
use std::io::{self, Write as _};
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;

use hashbrown::HashTable;
use hashbrown::hash_table::Entry;
use twox_hash::XxHash3_128;
use zerocopy::{FromBytes, FromZeros as _, Immutable, IntoBytes};

use super::space::KeySpace;
use crate::units::Offset;

/// The keys of one bucket have to fit into memory: 60 MB for a billion keys.
const BUCKETS: usize = 512;
/// The records that a bucket keeps in memory. All of them together take 48 MiB.
const MAX_BUCKET_LEN: u64 = 4096;
const MIN_BUCKET_LEN: u64 = 4;

/// A record that has a key.
#[derive(Debug, Clone, Copy, FromBytes, IntoBytes, Immutable)]
#[repr(C)]
pub(crate) struct Update {
    hash: u64,
    more_hash: u32,
    /// The caller's number for the partition.
    pub(crate) lane: u32,
    /// Twice the offset, and 1 more if the record has a value.
    place: u64,
}

/// Collects updates in any order.
#[derive(Debug)]
pub(crate) struct Updates {
    space: Arc<KeySpace>,
    buckets: Vec<Bucket>,
    bucket_len: usize,
    latest: HashTable<Update>,
    file: Option<File>,
    file_len: u64,
}

#[derive(Debug, Default, Clone)]
struct Bucket {
    recent: Vec<Update>,
    /// The position and the number of the updates in each part of the file.
    stored: Vec<(u64, usize)>,
}

impl Update {
    #[inline]
    pub(crate) fn new(seed: u64, lane: u32, offset: Offset, key: &[u8], value: Option<&[u8]>) -> Self {
        let hash = XxHash3_128::oneshot_with_seed(seed, key);
        let place = offset.0.cast_unsigned() << 1 | u64::from(value.is_some());
        Self { hash: hash as u64, more_hash: (hash >> 64) as u32, lane, place }
    }

    pub(crate) const fn offset(self) -> Offset {
        Offset((self.place >> 1).cast_signed())
    }

    pub(crate) const fn has_value(self) -> bool {
        self.place & 1 == 1
    }

    const fn has_key_of(self, other: Self) -> bool {
        self.hash == other.hash && self.more_hash == other.more_hash
    }
}

impl Updates {
    pub(crate) fn new(space: Arc<KeySpace>) -> Self {
        let fitting = space.max_memory() / (BUCKETS * size_of::<Update>()) as u64;
        let bucket_len = fitting.clamp(MIN_BUCKET_LEN, MAX_BUCKET_LEN) as usize;
        Self {
            space,
            buckets: vec![Bucket::default(); BUCKETS],
            bucket_len,
            latest: HashTable::new(),
            file: None,
            file_len: 0,
        }
    }

    #[inline]
    pub(crate) fn add(&mut self, update: Update) -> io::Result<()> {
        let index = update.more_hash as usize % BUCKETS;
        self.buckets[index].recent.push(update);
        if self.buckets[index].recent.len() < self.bucket_len { Ok(()) } else { self.make_room(index) }
    }

    /// Calls `visit` with the latest update of each key in each partition. Its second argument says whether the update has a
    /// value, and another partition has that key too.
    pub(crate) fn for_each_latest(
        mut self,
        mut visit: impl FnMut(Update, bool) -> io::Result<()>,
    ) -> io::Result<()> {
        for Bucket { mut recent, stored } in self.buckets {
            keep_latest(&mut self.latest, &recent);
            for (file, (position, len)) in self.file.iter().cycle().zip(stored) {
                recent.resize(len, Update::new_zeroed());
                file.read_exact_at(recent.as_mut_bytes(), position)?;
                keep_latest(&mut self.latest, &recent);
            }
            for update in &self.latest {
                let is_elsewhere = |other: &Update| other.lane != update.lane && other.has_key_of(*update);
                visit(*update, update.has_value() && self.latest.find(update.hash, is_elsewhere).is_some())?;
            }
            self.latest.clear();
        }
        Ok(())
    }

    fn make_room(&mut self, index: usize) -> io::Result<()> {
        let Bucket { recent, stored } = &mut self.buckets[index];
        keep_latest(&mut self.latest, recent);
        recent.clear();
        recent.extend(self.latest.drain());
        if recent.len() > self.bucket_len / 2 {
            let file = self.file.take().map_or_else(|| self.space.nameless(), Ok)?;
            self.file.insert(file).write_all(recent.as_bytes())?;
            stored.push((self.file_len, recent.len()));
            self.file_len += recent.as_bytes().len() as u64;
            recent.clear();
        }
        Ok(())
    }
}

fn keep_latest(latest: &mut HashTable<Update>, updates: &[Update]) {
    for update in updates {
        let is_same = |other: &Update| other.has_key_of(*update) && other.lane == update.lane;
        match latest.entry(update.hash, is_same, |other| other.hash) {
            Entry::Occupied(mut known) => known.get_mut().place = known.get().place.max(update.place),
            Entry::Vacant(free) => _ = free.insert(*update),
        }
    }
}
