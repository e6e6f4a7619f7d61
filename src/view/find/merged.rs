//! A file with the records of several partitions, merged by time.
//!
//! The merge compares the next record of each partition, and takes the one with the smallest timestamp. If
//! timestamps are equal, the lower partition comes first. So the order within each partition never changes,
//! even if its timestamps are not in order.
//!
//! If the log grows, the merge continues in rounds. A round covers the records that exist when it begins. So
//! the bytes of the file never change, even if a record with an older timestamp is appended later. A partition that is
//! added to the topic joins the next round, and counts as the highest one.
//!
//! A size ends a round too. Otherwise later records would be merged into the counted ones, and the size would point into a record.
//!
//! | module | content |
//! |---|---|
//! | `reader` | merges the records of one round, in limited memory |
//! | `ahead` | renders a partition on other threads, for a reader of the whole log |
//! | `positions` | the places from which a read can continue |
//! | `backwards` | keeps the bytes that a reader such as `tac` needs next |

mod ahead;
mod backwards;
mod positions;
mod reader;
mod share;

pub(crate) use share::Share;

use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::{Buf, Bytes};
use parking_lot::Mutex;

use crate::catalog::Tree;
use crate::catalog::known_partitions::KnownPartitions;
use crate::log::LogError;
use crate::log::partition::{Partition, look_at_all};
use crate::log::source::live::Detail;
use crate::storage::files::memory;
use crate::units::Offset;
use crate::view::caches::layout::to_index;
use crate::view::error::ViewError;
use crate::view::files::place::PlaceInLog;
use crate::view::files::progress::Progress;
use crate::view::find::merged::backwards::{Advice, Backwards};
use crate::view::find::merged::positions::Positions;
use crate::view::find::merged::reader::{Reader, Round};
use crate::view::find::merged::share::announce_shares;
use crate::view::find::passing::Passing;
use crate::view::formats::format::Format;
use crate::view::records::partition_view::PartitionView;
use crate::view::scope::Effort;

/// After the first [`UNLIMITED_ROUNDS`] rounds of a file, at most one round begins in this time, unless a program has just opened it.
const MIN_ROUND_INTERVAL: Duration = Duration::from_secs(1);
const UNLIMITED_ROUNDS: usize = 1000;
/// The most bytes of consecutive records that are copied at once. No checkpoint can lie between them.
const MAX_COPY_BYTES: usize = 64 * 1024;

/// A file with the merged records of several partitions.
#[derive(Debug)]
pub struct Merged {
    format: Format,
    /// New shares are added at the end, so an index always means the same partition.
    shares: Mutex<Arc<Vec<Arc<Share>>>>,
    /// The partitions of the shares, if the file grows.
    known: Option<KnownPartitions>,
    rounds: Mutex<Rounds>,
    positions: Mutex<Positions>,
    backwards: Mutex<Backwards>,
}

/// The rounds that have begun. All readers go through the same ones.
#[derive(Debug, Default)]
struct Rounds {
    all: Vec<Round>,
    /// For each share, the offset up to which the rounds cover it.
    ends: Vec<Offset>,
    last_added: Option<Instant>,
    last_opened: Option<Instant>,
}

/// The size of a file at one time.
#[derive(Debug)]
struct Measured {
    size: u64,
    /// The index of each share that grows, and the offset up to which it is counted.
    ends: Vec<(usize, Offset)>,
}

impl Merged {
    /// Creates the file. `shares` must be sorted by partition, and `starts` are their first offsets.
    pub fn new(shares: Vec<Share>, starts: Arc<[Offset]>) -> Self {
        let known = |first: &Share| {
            KnownPartitions::new(&first.partition().name.topic, shares.iter().map(Share::partition))
        };
        Self {
            format: shares.first().map_or(Format::Text, |share| share.records.format()),
            known: shares.first().filter(|first| first.growing.is_some()).map(known),
            shares: Mutex::new(Arc::new(shares.into_iter().map(Arc::new).collect())),
            rounds: Mutex::new(Rounds { ends: starts.to_vec(), ..Rounds::default() }),
            positions: Mutex::new(Positions::new(starts)),
            backwards: Mutex::default(),
        }
    }

    /// If the file grows, adds the partitions that are new in `tree`, from their first records on.
    ///
    /// # Errors
    /// If a new partition can't be listed, or any error of `view_of`.
    pub(crate) fn add_new_partitions<E: From<LogError>>(
        &self,
        tree: impl FnOnce() -> Arc<Tree>,
        view_of: impl Fn(&Partition) -> Result<Arc<PartitionView>, E>,
    ) -> Result<(), E> {
        let (Some(known), Some(first)) = (&self.known, self.shares().first().cloned()) else { return Ok(()) };
        let Passing { isolation, filter, .. } = first.records.passing();
        known.add_new(&tree(), |partition| {
            let view = view_of(partition)?;
            let range = view.snapshot(*isolation)?.start()?..Offset(i64::MAX);
            let passing = Passing { view, isolation: *isolation, filter: filter.clone(), range };
            let share = Arc::new(Share::new(passing, self.format, self.shares().len()));
            Arc::make_mut(&mut self.shares.lock()).push(share);
            Ok(())
        })
    }

    /// Returns where the file begins in each partition.
    pub(crate) fn first_places(&self) -> Vec<PlaceInLog> {
        self.places(&[])
    }

    /// Returns the places of a reader that has just read up to the position `at`. `None` within a record.
    pub(crate) fn places_at(&self, at: u64) -> Option<Vec<PlaceInLog>> {
        let offsets =
            self.positions.lock().offsets_at(at.saturating_sub(self.format.header().len() as u64))?;
        Some(self.places(&offsets))
    }

    /// Returns how many bytes a reader that has just read up to the position `at` needs to stand between two records.
    pub(crate) fn len_to_place(&self, at: u64) -> usize {
        self.positions.lock().rest_at(at.saturating_sub(self.format.header().len() as u64))
    }

    /// Partitions that have joined later have no offset, and stand at their starts.
    fn places(&self, offsets: &[Offset]) -> Vec<PlaceInLog> {
        let place = |(index, share): (usize, &Arc<Share>)| {
            share.records.place(offsets.get(index).copied().unwrap_or(share.range().start))
        };
        self.shares().iter().enumerate().map(place).collect()
    }

    /// Lets the next rounds begin at once, so that a program which opens the file gets all records up to now, and their size.
    pub(crate) fn note_opening(&self) -> Result<(), LogError> {
        self.rounds.lock().last_opened = Some(Instant::now());
        self.shares().iter().try_for_each(|share| share.records.pass_older_segments())
    }

    fn shares(&self) -> Arc<Vec<Arc<Share>>> {
        self.shares.lock().clone()
    }

    /// Returns the size in bytes. `None` if measuring it needs more than `effort`.
    ///
    /// # Errors
    /// If a partition can't be read.
    pub fn size(&self, effort: Effort) -> Result<Option<u64>, ViewError> {
        let Some(mut measured) = self.measure(effort)? else { return Ok(None) };
        let mut rounds = self.rounds.lock();
        // A reader has begun a round meanwhile. No other one can begin during the second measurement, which has little left to read.
        if self.known.is_some() && rounds.reach_beyond(&measured.ends) {
            let Some(later) = self.measure(effort)? else { return Ok(None) };
            measured = later;
        }
        rounds.join(&self.shares());
        measured.ends.retain(|(index, end)| *end > rounds.ends[*index]);
        // Only a program that needs the exact size gets a round ahead of time.
        if !measured.ends.is_empty() && effort != Effort::All && rounds.is_too_soon() {
            return Ok(None);
        }
        rounds.push(measured.ends);
        Ok(Some(measured.size))
    }

    fn measure(&self, effort: Effort) -> Result<Option<Measured>, ViewError> {
        let shares = self.shares();
        look_at_all(shares.iter().map(|share| &**share.partition()), Detail::Offsets);
        // It is unknown how much of the effort each partition needs, so all get an equal part.
        let effort = if let Effort::Bytes(bytes) = effort {
            Effort::Bytes(bytes / shares.len().max(1) as u64)
        } else {
            announce_shares(shares.iter().map(|share| (&**share, share.range().start)))?;
            effort
        };
        // The size of each share includes the header, but the file has only one.
        let header = self.format.header().len() as u64;
        let mut measured = Measured { size: header, ends: Vec::new() };
        for (index, share) in shares.iter().enumerate() {
            let part = match &share.growing {
                Some(record_file) => record_file.size_with_end(effort)?.map(|(size, end)| {
                    measured.ends.push((index, end));
                    size
                }),
                None => share.records.size(effort)?,
            };
            let Some(part) = part else { return Ok(None) };
            measured.size = measured.size.saturating_add(part.saturating_sub(header));
        }
        Ok(Some(measured))
    }

    /// Whether a partition's records in the measured file end at damage, where a read fails.
    pub(crate) fn fails_at_end(&self) -> bool {
        self.shares().iter().any(|share| match &share.growing {
            Some(file) => file.fails_at_end(),
            None => share.records.fails_at_end(),
        })
    }

    /// Returns how far the file is merged, or how far its partitions are measured if that is more.
    pub(crate) fn progress(&self) -> Progress {
        let mut measured = Progress::default();
        for share in self.shares().iter() {
            let own = share.growing.as_ref().map_or_else(|| share.records.progress(), |file| file.progress());
            measured.len += own.len;
            measured.next_offsets.extend(own.next_offsets);
        }
        std::cmp::max_by_key(self.positions.lock().progress(), measured, |progress| progress.len)
    }

    /// Appends up to `len` bytes at position `at` to `out`. Fewer only at the end of the file or before
    /// damage.
    ///
    /// # Errors
    /// If a partition can't be read. [`ViewError::Damaged`] at damaged records, with `on_damage=error`.
    pub fn read(&self, at: u64, len: usize, out: &mut Vec<u8>) -> Result<(), ViewError> {
        let (at, len) = self.format.read_header(at, len, out);
        let advice = self.backwards.lock().note_read(at, len);
        let bytes = match advice {
            Advice::Kept(bytes) => Some(bytes),
            Advice::Widen(range) => self.merge_window(range).map(|window| window.slice(window.len() - len..)),
            Advice::Plain => None,
        };
        let Some(bytes) = bytes else { return self.merge(at, len, out) };
        out.extend_from_slice(&bytes);
        Ok(())
    }

    /// Merges a range and keeps it. Returns `None` if some of it can't be read. That must fail only the reads that ask
    /// for this part, and they report the cause.
    fn merge_window(&self, range: Range<u64>) -> Option<Bytes> {
        let len = to_index(range.end - range.start);
        let mut window = Vec::new();
        window.try_reserve_exact(len).ok()?;
        self.merge(range.start, len, &mut window).ok()?;
        let window = (window.len() == len).then(|| Bytes::from(window))?;
        self.backwards.lock().keep(range.start, window.clone());
        Some(window)
    }

    /// Like [`Self::read`], with a position that doesn't count the header.
    fn merge(&self, at: u64, len: usize, out: &mut Vec<u8>) -> Result<(), ViewError> {
        let begun = out.len();
        let goal = begun.saturating_add(len);
        let mut reader = self.reader_at(at);
        let mut skip = at - reader.position();
        let rest_len = copy_part(&reader.left, &mut skip, goal, out).len();
        reader.left.advance(reader.left.len() - rest_len);
        if reader.left.is_empty() {
            // An empty rest would keep the memory of its record.
            reader.left = Bytes::new();
        }
        while out.len() < goal {
            let mut rest = None;
            let max_len = to_index(skip).saturating_add(goal - out.len());
            let put = |bytes: &[u8]| match copy_part(bytes, &mut skip, goal, out) {
                [] => Ok(()),
                bytes => memory::copy(bytes).map(|copy| rest = Some(copy)),
            };
            match self.next(&mut reader, max_len.min(MAX_COPY_BYTES), put) {
                Ok(Some(_)) => rest.into_iter().for_each(|rest| reader.left = rest.into()),
                Ok(None) => {
                    // The late records that one partition may lack must not cut off the others.
                    let end = self.shares().iter().try_for_each(|share| share.records.check_end());
                    if out.len() == begun {
                        end?;
                    }
                    break;
                }
                // Return the bytes before the damage first. The next read will fail.
                Err(ViewError::Damaged { .. } | ViewError::Incomplete(_)) if out.len() > begun => {
                    return Ok(());
                }
                Err(error) => {
                    out.truncate(begun);
                    return Err(error);
                }
            }
        }
        self.positions.lock().keep(reader);
        Ok(())
    }

    /// Whether position `at` is at most `distance` bytes behind the part that is already merged. The distance
    /// between checkpoints is always allowed.
    pub fn is_near(&self, at: u64, distance: u64) -> bool {
        self.positions.lock().is_near(at, distance)
    }

    /// Returns the offset in each partition that follows the first `count` records of the file.
    ///
    /// # Errors
    /// If a partition can't be read.
    pub fn first(&self, count: u64) -> Result<Arc<[Offset]>, ViewError> {
        let (mut reader, mut left) = (self.reader_at(0), count);
        while left > 0 && self.next(&mut reader, 0, |_| Ok(()))?.is_some() {
            left -= 1;
        }
        Ok(reader.offsets().collect())
    }

    /// Returns the offset in each partition at which the last `count` records of the file begin.
    ///
    /// # Errors
    /// If a partition can't be read.
    pub fn last(&self, count: u64) -> Result<Arc<[Offset]>, ViewError> {
        let mut reader = self.reader_at(0);
        let mut last = VecDeque::new();
        while let Some(given) = self.next(&mut reader, 0, |_| Ok(()))? {
            last.push_back(given);
            if last.len() as u64 > count {
                last.pop_front();
            }
        }
        let mut offsets: Vec<Offset> = reader.offsets().collect();
        for (index, offset) in last.into_iter().rev() {
            if let Some(first) = offsets.get_mut(index) {
                *first = offset;
            }
        }
        Ok(offsets.into())
    }

    fn reader_at(&self, at: u64) -> Reader {
        self.positions.lock().reader_at(at, || self.shares())
    }

    /// Like [`Reader::take`], but goes on in the next round. Returns `None` at the end of the file.
    fn next(
        &self,
        reader: &mut Reader,
        max_len: usize,
        put: impl FnOnce(&[u8]) -> io::Result<()>,
    ) -> Result<Option<(usize, Offset)>, ViewError> {
        while !reader.load_head()? {
            // The scan of a table decides where its only round ends.
            self.shares()
                .first()
                .map_or(Ok(true), |first| first.records.passing().filter.prepare(u64::MAX))?;
            let Some(round) = self.round(reader.next_round)? else { return Ok(None) };
            self.positions.lock().note_round_start(reader);
            reader.begin_round(&round, &self.shares())?;
        }
        let taken = reader.take(max_len, put)?;
        if reader.at >= reader.next_checkpoint {
            self.positions.lock().add_checkpoint(reader);
        }
        Ok(Some(taken))
    }

    /// Returns the round with this index. Begins it if it is the next one. `None` if there are no new records, or if
    /// the last round is too recent.
    fn round(&self, index: usize) -> Result<Option<Round>, LogError> {
        let mut rounds = self.rounds.lock();
        if index >= rounds.all.len() && !rounds.is_too_soon() {
            rounds.add(&self.shares())?;
        }
        Ok(rounds.all.get(index).cloned())
    }
}

impl Rounds {
    fn is_too_soon(&self) -> bool {
        let is_recent = |time: Option<Instant>| time.is_some_and(|time| time.elapsed() < MIN_ROUND_INTERVAL);
        self.all.len() > UNLIMITED_ROUNDS && is_recent(self.last_added) && !is_recent(self.last_opened)
    }

    /// Whether the rounds cover records behind these ends, or a share that has none.
    fn reach_beyond(&self, ends: &[(usize, Offset)]) -> bool {
        ends.len() < self.ends.len() || ends.iter().zip(&self.ends).any(|((_, end), covered)| end < covered)
    }

    /// Notes the shares that have joined since the last round.
    fn join(&mut self, shares: &[Arc<Share>]) {
        let joined = shares.iter().skip(self.ends.len());
        self.ends.extend(joined.map(|share| share.range().start));
    }

    /// Adds a round that covers all records up to now, if there are new ones.
    fn add(&mut self, shares: &[Arc<Share>]) -> Result<(), LogError> {
        self.join(shares);
        let all = shares.iter().zip(&self.ends).enumerate();
        let unfinished = all.filter(|(_, (share, covered))| **covered < share.range().end);
        look_at_all(unfinished.clone().map(|(_, (share, _))| &**share.partition()), Detail::Offsets);
        let mut grown = Vec::new();
        for (index, (share, covered)) in unfinished {
            match share.records.end()? {
                end if end > *covered => grown.push((index, end)),
                // A log that was cut must not look like one without new records.
                _ => share.records.check_from(*covered)?,
            }
        }
        self.push(grown);
        Ok(())
    }

    /// Adds a round in which the shares with these indexes grow to these offsets, if there are any.
    fn push(&mut self, grown: Vec<(usize, Offset)>) {
        if grown.is_empty() {
            return;
        }
        for (index, end) in &grown {
            if let Some(covered) = self.ends.get_mut(*index) {
                *covered = *end;
            }
        }
        self.all.push(grown.into());
        self.last_added = Some(Instant::now());
    }
}

/// Appends `bytes` to `out`, without the first `skip` bytes, until `out` has the length `goal`. Returns the
/// rest. Reduces `skip` by the number of skipped bytes.
fn copy_part<'a>(bytes: &'a [u8], skip: &mut u64, goal: usize, out: &mut Vec<u8>) -> &'a [u8] {
    let from = to_index(*skip).min(bytes.len());
    *skip -= from as u64;
    let bytes = bytes.get(from..).unwrap_or_default();
    let (now, rest) = bytes.split_at(bytes.len().min(goal.saturating_sub(out.len())));
    out.extend_from_slice(now);
    rest
}
