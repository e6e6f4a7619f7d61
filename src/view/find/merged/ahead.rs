//! Renders the records of one partition on other threads, ahead of a merge that begins with the log.
//!
//! Such a merge needs no measurement, so each batch is decoded once. This handles only the usual case. At a gap, at a change of the
//! log or at a very large record it gives up, and the merge goes on with measured blocks. Those decide what a reader gets there.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::{Condvar, Mutex, MutexGuard};

use crate::caller::Caller;
use crate::format::batch::{Batch, Decoder};
use crate::log::LogError;
use crate::units::Offset;
use crate::view::caches::rendered::Rendered;
use crate::view::error::ViewError;
use crate::view::find::cursor::{Cursor, Stop, Taken};
use crate::view::find::merged::share::Share;
use crate::view::records::visible::{BatchDamage, BatchReader, Visible};

/// The weight that all partitions together may have ready.
const READY_WEIGHT: usize = 4 << 20;
/// A chunk ends with the batch that brings it to such a weight. Larger ones don't stay in a processor's cache.
const CHUNK_WEIGHTS: Range<usize> = 12 << 10..384 << 10;
/// With more partitions, a second chunk of each would take too much memory.
const MAX_PARTITIONS: usize = 2048;

/// The chunks of rendered records that follow a place in a partition.
#[derive(Debug)]
pub(super) struct Chunks {
    share: Arc<Share>,
    /// See [`Self::lead`].
    lead: AtomicUsize,
    /// A chunk ends within a batch rather than exceed this weight.
    max_weight: usize,
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug)]
struct State {
    ready: VecDeque<Rendered>,
    rest: Rest,
    /// Whether a task for this partition waits or runs.
    is_queued: bool,
}

/// The records after the chunks that are ready.
#[derive(Debug)]
enum Rest {
    At(Box<Cursor>),
    /// A thread has taken the cursor.
    InWork,
    Nothing,
    GivenUp,
}

pub(super) enum Next {
    Chunk(Rendered),
    End,
    /// The caller has to read on by itself, after the last record that it got.
    GivenUp,
}

/// Ends [`Rest::InWork`] after a panic too, so that the merge doesn't wait for ever.
struct Working<'a>(&'a Chunks);

impl Chunks {
    pub(super) fn new(
        share: Arc<Share>,
        offsets: Range<Offset>,
        partitions: usize,
        max_weight: usize,
    ) -> Self {
        let cursor = Cursor::new(share.records.passing().view.clone(), offsets);
        let state = State { ready: VecDeque::new(), rest: Rest::At(cursor.into()), is_queued: false };
        Self {
            share,
            lead: (READY_WEIGHT / partitions).into(),
            max_weight,
            state: Mutex::new(state),
            changed: Condvar::new(),
        }
    }

    /// Returns the next chunk, which has at least one record. Renders it if no other thread has begun to.
    pub(super) fn next(&self) -> Result<Next, LogError> {
        let mut may_help = true;
        loop {
            let mut state = self.state.lock();
            if let Some(chunk) = state.ready.pop_front() {
                return Ok(Next::Chunk(chunk));
            }
            match state.rest {
                Rest::At(_) => self.render(state)?,
                Rest::InWork if may_help => {
                    drop(state);
                    may_help = self.share.records.passing().view.shared.ahead.help(self.topic());
                }
                Rest::InWork => self.changed.wait(&mut state),
                Rest::Nothing => return Ok(Next::End),
                Rest::GivenUp => return Ok(Next::GivenUp),
            }
        }
    }

    /// The weight that this partition may have ready. Rendering ahead begins when no more than this is left of the current chunk.
    pub(super) fn lead(&self) -> usize {
        self.lead.load(Ordering::Relaxed)
    }

    /// Renders further ahead from now on, since the other partitions give the threads nothing to do.
    pub(super) fn widen_lead(&self) {
        self.lead.fetch_max(self.max_weight.min(READY_WEIGHT), Ordering::Relaxed);
    }

    /// Has another thread render the chunks after `current`.
    pub(super) fn render_ahead_of(self: &Arc<Self>, current: &Rendered) {
        let mut state = self.state.lock();
        let has_room = self.lead() >= READY_WEIGHT / MAX_PARTITIONS
            && current.weight() <= READY_WEIGHT
            && state.ready_weight() <= self.lead() / 2;
        if has_room && !state.is_queued && matches!(state.rest, Rest::At(_)) {
            let chunks = Arc::downgrade(self);
            let caller = Caller::current().detached();
            let fill = move || {
                let _entered = caller.enter();
                while chunks.upgrade().is_some_and(|chunks| chunks.add_chunk()) {}
            };
            state.is_queued = self.share.records.passing().view.shared.ahead.add(self.topic(), fill);
        }
    }

    /// A waiting merge helps only with the tasks of its own topic, since another topic may be on a disk that hangs.
    fn topic(&self) -> &str {
        &self.share.partition().name.topic
    }

    /// Returns false if enough chunks are ready, or if no more can be rendered now.
    fn add_chunk(&self) -> bool {
        let partition = self.share.partition();
        let mut state = self.state.lock();
        let has_room = state.ready_weight() < self.lead();
        // These threads serve all readers, so only the merge itself waits for a broker.
        let is_fetched = |offset| !partition.is_live() || matches!(partition.must_fetch(offset), Ok(false));
        state.is_queued = has_room && matches!(&state.rest, Rest::At(cursor) if is_fetched(cursor.next));
        // The merge meets an error again when it comes to its place.
        state.is_queued && self.render(state).is_ok()
    }

    /// Adds one chunk. The state must have the cursor.
    fn render(&self, mut state: MutexGuard<'_, State>) -> Result<(), LogError> {
        let rest = std::mem::replace(&mut state.rest, Rest::InWork);
        drop(state);
        let _working = Working(self);
        let Rest::At(mut cursor) = rest else { return Ok(()) };
        let chunk = self.read(&mut cursor);
        let mut state = self.state.lock();
        state.rest = Rest::GivenUp;
        match chunk {
            Ok(Some(chunk)) => {
                state.ready.extend((!chunk.is_empty()).then_some(chunk));
                state.rest = if cursor.next < cursor.end { Rest::At(cursor) } else { Rest::Nothing };
                Ok(())
            }
            // A second attempt would double the time until a time-out.
            Err(ViewError::Log(error @ (LogError::Io { .. } | LogError::Stopped { .. }))) => Err(error),
            Ok(None) | Err(_) => Ok(()),
        }
    }

    /// Renders the next batches of one segment. `None` if anything is unusual.
    fn read(&self, cursor: &mut Cursor) -> Result<Option<Rendered>, ViewError> {
        let snapshot = self.share.records.passing().snapshot()?;
        let wanted_weight = self.lead().clamp(CHUNK_WEIGHTS.start, CHUNK_WEIGHTS.end);
        let end = cursor.end;
        let mut chunk = snapshot.shared.queue();
        let mut unfinished = None;
        let stop = snapshot.shared.with_workspace(|workspace| {
            cursor.read_segment(&snapshot, Some(self.share.records.format()), &mut |reader, batch, _| {
                let is_last = batch.header.last_offset.next() >= end;
                if chunk.is_empty() && !is_last {
                    chunk.reserve(wanted_weight + wanted_weight / 4);
                }
                let (damage, rest) =
                    self.add_batch(reader, batch, &mut workspace.decoder, end, &mut chunk)?;
                unfinished = rest;
                Ok(Taken { damage, is_enough: is_last || rest.is_some() || chunk.weight() >= wanted_weight })
            })
        })?;
        chunk.shrink_to_fit();
        unfinished.inspect(|offset| cursor.go_back_to(*offset));
        snapshot.shared.counts.rendered_bytes.add(chunk.len() as u64);
        let is_stuck = matches!(stop, Stop::End | Stop::Limit) || unfinished.is_some() && chunk.is_empty();
        Ok((cursor.gaps.is_empty() && !is_stuck).then_some(chunk))
    }

    /// Returns the batch's damage, and its first offset for which the chunk has no room.
    fn add_batch(
        &self,
        reader: &BatchReader<'_>,
        batch: &Batch<'_>,
        decoder: &mut Decoder,
        end: Offset,
        chunk: &mut Rendered,
    ) -> Result<(Option<BatchDamage>, Option<Offset>), LogError> {
        let count = chunk.count();
        let visited = reader.optimistically(|reader| {
            chunk.truncate(count);
            reader.visit(batch, decoder, |records| self.add_records(records, end, chunk))
        })?;
        let unfinished = visited.result.transpose().map_err(|error| reader.error(error))?;
        Ok((visited.damage, unfinished.flatten()))
    }

    /// Goes through all records, since damage in a later one hides the whole batch.
    fn add_records(
        &self,
        records: &mut Visible<'_>,
        end: Offset,
        chunk: &mut Rendered,
    ) -> io::Result<Option<Offset>> {
        let renderer = &self.share.records.passing().view.renderer;
        if chunk.is_empty() {
            // Doubling would give a batch of almost a megabyte a buffer that the allocator gets from the kernel each time.
            chunk.reserve(records.stored().len().min(self.max_weight).min(READY_WEIGHT));
        }
        let mut unfinished = None;
        for record in records {
            if record.offset >= end || unfinished.is_some() {
                continue;
            }
            let weight = record.key.map_or(0, <[u8]>::len) + record.value.map_or(0, <[u8]>::len);
            if chunk.weight() + weight > self.max_weight {
                unfinished = Some(record.offset);
            } else {
                chunk.push_record(renderer, self.share.records.format(), &record)?;
            }
        }
        Ok(unfinished)
    }
}

impl State {
    fn ready_weight(&self) -> usize {
        self.ready.iter().map(Rendered::weight).sum()
    }
}

impl Drop for Working<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.state.lock().rest = Rest::GivenUp;
        }
        self.0.changed.notify_all();
    }
}
