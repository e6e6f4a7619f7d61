//! All records of a key as one file, including tombstones.
//!
//! The index finds the batches with such records, and they are read one by one. So a key with few records is cheap to
//! read, however large the log is. Marks at regular distances let a read begin in the middle of the file.

use std::ops::Range;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;

use crate::log::LogError;
use crate::log::keys::{self, Entries, Entry, Ranges};
use crate::units::Offset;
use crate::view::caches::layout::to_index;
use crate::view::error::ViewError;
use crate::view::find::keys::{Bounds, Failure, Index, number};
use crate::view::find::passing::Filter;
use crate::view::find::shown_key::ShownKey;
use crate::view::formats::format::Format;
use crate::view::records::partition_view::PartitionView;
use crate::view::records::snapshot::Snapshot;
use crate::view::scope::{Effort, Isolation};

/// The distance between two marks, in bytes of output.
const MARK_BYTES: u64 = 32 * 1024;

/// The records of one key in a range of offsets, rendered in one format.
#[derive(Debug)]
pub struct KeyHistory {
    view: Arc<PartitionView>,
    isolation: Isolation,
    format: Format,
    key: Filter,
    hashes: Vec<u64>,
    bounds: Bounds,
    generation: u64,
    measured: Mutex<Measured>,
    /// The offsets of a live cluster that are not fetched ahead.
    skips: OnceLock<Ranges>,
    /// The last rendered batch, with the offset of its index entry.
    rendered: Mutex<Option<(Offset, Arc<Vec<u8>>)>>,
}

/// The known part of the file.
#[derive(Debug)]
struct Measured {
    marks: Vec<Mark>,
    reached: Mark,
    is_done: bool,
}

/// A position between two batches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Mark {
    /// The position in the file.
    output: u64,
    /// The index entry of the next batch has this offset or a larger one.
    next: Offset,
}

impl KeyHistory {
    /// Creates the file with the records of `view` that have this `key`. The first one is at the start of `range`. If
    /// the partition's generation changes, reads fail.
    pub fn new(
        view: Arc<PartitionView>,
        isolation: Isolation,
        format: Format,
        key: Arc<[u8]>,
        range: Range<Offset>,
        generation: u64,
    ) -> Self {
        let reached = Mark { output: 0, next: range.start };
        let measured = Mutex::new(Measured { marks: vec![reached], reached, is_done: false });
        let (hashes, bounds) = (vec![number(&key)], Bounds { start: range.start, end: range.end });
        Self {
            view,
            isolation,
            format,
            key: Filter::Key(key),
            hashes,
            bounds,
            generation,
            measured,
            skips: OnceLock::new(),
            rendered: Mutex::default(),
        }
    }

    /// Selects the records by their decoded key, if there is one.
    pub(crate) fn by_text(self, key: Option<ShownKey>) -> Self {
        let Some(key) = key else { return self };
        Self { hashes: key.hashes(), key: Filter::ShownKey(key), ..self }
    }

    /// Returns the size in bytes; `None` if measuring it needs more than `effort`.
    ///
    /// # Errors
    /// If the log can't be read.
    pub fn size(&self, effort: Effort) -> Result<Option<u64>, ViewError> {
        let limit = match effort {
            Effort::Bytes(bytes) => bytes,
            Effort::All | Effort::Background => u64::MAX,
        };
        self.with_entries(|snapshot, entries| {
            let mut read = 0;
            loop {
                let (at, is_done) = {
                    let measured = self.measured.lock();
                    (measured.reached, measured.is_done)
                };
                if is_done {
                    return Ok(Some(at.output + self.format.header().len() as u64));
                }
                if read > limit {
                    return Ok(None);
                }
                let cost = self.step(snapshot, entries, at)?.map_or(0, |step| step.cost);
                read += cost;
                if effort == Effort::Background {
                    snapshot.shared.pace(cost);
                }
            }
        })
    }

    /// Appends up to `len` bytes at position `at` to `out`. Fewer only at the end.
    ///
    /// # Errors
    /// If the log can't be read. [`ViewError::Damaged`] at damage, with `on_damage=error`.
    pub fn read(&self, at: u64, len: usize, out: &mut Vec<u8>) -> Result<(), ViewError> {
        let (at, len) = self.format.read_header(at, len, out);
        let (begun, goal) = (out.len(), out.len().saturating_add(len));
        self.with_entries(|snapshot, entries| {
            out.truncate(begun);
            let mut mark = self.measured.lock().floor(at);
            while out.len() < goal {
                let Some(step) = self.step(snapshot, entries, mark)? else { break };
                let next = at + (out.len() - begun) as u64;
                if step.after.output > next {
                    let from = to_index(next - mark.output);
                    let to = step.bytes.len().min(from.saturating_add(goal - out.len()));
                    out.extend_from_slice(step.bytes.get(from..to).unwrap_or_default());
                }
                mark = step.after;
            }
            Ok(())
        })
    }

    /// Calls `work` with the index. Fails if the records in the range have changed.
    fn with_entries<T>(
        &self,
        mut work: impl FnMut(&Snapshot, &Entries) -> Result<T, Failure>,
    ) -> Result<T, ViewError> {
        let index = if matches!(self.key, Filter::ShownKey(_)) { Index::Shown } else { Index::Stored };
        let snapshot = self.view.snapshot(self.isolation)?;
        snapshot.end_of_keys.get_or_init(|| self.bounds.end);
        snapshot.with_keys(index, |snapshot, entries| {
            snapshot.check_known_damage(self.bounds.start, self.bounds.end)?;
            let result = work(snapshot, entries);
            // Checked last, since `work` skips records that are deleted while it runs.
            let now = Snapshot::new(self.view.clone());
            if now.generation()? != self.generation || now.start()? > self.bounds.start {
                return Err(now.partition.stale().into());
            }
            result
        })
    }

    /// Returns the next batch after `mark`; `None` at the end.
    fn step(&self, snapshot: &Snapshot, entries: &Entries, mark: Mark) -> Result<Option<Step>, Failure> {
        let is_over = mark.next >= self.bounds.end;
        let firsts = self.hashes.iter().filter(|_| !is_over).map(|hash| entries.first_from(*hash, mark.next));
        let Some(entry) =
            firsts.collect::<Result<Vec<_>, _>>()?.into_iter().flatten().min_by_key(Entry::offset)
        else {
            self.measured.lock().is_done = true;
            return Ok(None);
        };
        let (bytes, cost) = self.rendered(snapshot, &entry, mark.next)?;
        let after = Mark { output: mark.output + bytes.len() as u64, next: entry.offset().next() };
        self.measured.lock().pass(mark, after);
        Ok(Some(Step { bytes, after, cost }))
    }

    fn skips(&self, snapshot: &Snapshot) -> Result<&Ranges, LogError> {
        if let Some(skips) = self.skips.get() {
            return Ok(skips);
        }
        let skips = snapshot.fetched_skips(&self.key)?;
        Ok(self.skips.get_or_init(|| skips))
    }

    /// Renders the records of a batch from an offset up to that of the entry. A batch has an entry for each text of the key. Also returns
    /// how many bytes of the source were read.
    fn rendered(
        &self,
        snapshot: &Snapshot,
        entry: &Entry,
        from: Offset,
    ) -> Result<(Arc<Vec<u8>>, u64), LogError> {
        let kept = self.rendered.lock().clone();
        if let Some((_, bytes)) = kept.filter(|(offset, _)| *offset == entry.offset()) {
            return Ok((bytes, 0));
        }
        let mut out = Vec::new();
        let until = self.skips(snapshot)?.first_outside(entry.offset()..self.bounds.end).end;
        let batches = keys::batches(&self.view.partition, entry, until)?;
        let cost = batches.iter().map(|found| found.bytes.len() as u64).sum();
        // If the batch of the entry was removed, a later one is found, which has none of these offsets.
        let offsets = from..entry.offset().next().min(self.bounds.end);
        for found in &batches {
            let begun = out.len();
            let rendered =
                snapshot.with_records(found, Some(self.format), offsets.clone(), |records, _| {
                    let mut own = records.filter(|record| self.key.passes(&snapshot.renderer, record));
                    own.try_for_each(|record| snapshot.renderer.try_render(self.format, &record, &mut out))
                })?;
            if rendered.transpose().map_err(|error| found.segment.error(error))?.is_none() {
                out.truncate(begun);
            }
        }
        snapshot.shared.counts.rendered_bytes.add(out.len() as u64);
        let out = Arc::new(out);
        *self.rendered.lock() = Some((entry.offset(), out.clone()));
        Ok((out, cost))
    }
}

/// The part of the file that comes from one batch.
struct Step {
    bytes: Arc<Vec<u8>>,
    after: Mark,
    /// How many bytes of the source were read for it.
    cost: u64,
}

impl Measured {
    /// Returns the last mark at or before byte `at`.
    fn floor(&self, at: u64) -> Mark {
        if self.reached.output <= at {
            return self.reached;
        }
        let index = self.marks.partition_point(|mark| mark.output <= at);
        let mark = index.checked_sub(1).and_then(|index| self.marks.get(index));
        mark.or(self.marks.first()).copied().unwrap_or(self.reached)
    }

    /// Records that the batch between two marks is known.
    fn pass(&mut self, from: Mark, to: Mark) {
        if from != self.reached {
            return;
        }
        self.reached = to;
        if self.marks.last().is_none_or(|last| to.output >= last.output + MARK_BYTES) {
            self.marks.push(to);
        }
    }
}
