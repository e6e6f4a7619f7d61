//! Scans the batches of a segment within a range of offsets, on one core or on all of them. The results keep the order of the log.
//!
//! One thread at a time reads and checks batches, so damage is judged as in any other read. The threads share the work that takes
//! longer: decompressing and visiting records.

use std::ops::{ControlFlow, Range};
use std::sync::atomic::{AtomicBool, Ordering};

use crate::format::batch::{Batch, Header};
use crate::log::LogError;
use crate::log::batches::scan::{Damage, Scanner, Start, Step, Tail};
use crate::log::segment::LogFile;
use crate::threads::side_by_side::Crew;
use crate::units::Position;
use crate::view::caches::shared::Workspace;
use crate::view::records::visible::BatchReader;

/// More threads would wait for the one that reads.
const MAX_THREADS: usize = 4;
/// A thread takes this many bytes of batches at once. With fewer, threads would spend their time waking each other.
const STRETCH_BYTES: usize = 256 * 1024;
/// Decoding takes ten times as long for each byte. With shorter stretches, threads finish at about the same time.
const SHORT_STRETCH_BYTES: usize = 32 * 1024;
/// A larger batch is processed by the thread that reads it, since a copy would double its memory.
const MAX_COPIED_BYTES: usize = 2 * 1024 * 1024;

/// A position in a segment, and the reader whose range of offsets ends the scan.
pub(crate) struct Scan<'a> {
    reader: &'a BatchReader<'a>,
    scanner: Scanner<LogFile>,
    /// See [`Self::until`].
    is_enough: Option<&'a AtomicBool>,
}

/// One step of a scan.
#[derive(Debug)]
pub(crate) struct Scanned<R> {
    pub(crate) before: Start,
    pub(crate) found: Found<R>,
    pub(crate) after: Start,
}

/// The thing at the position of a step.
#[derive(Debug)]
pub(crate) enum Found<R> {
    /// A sound batch, and the result of the work with it.
    Batch(R),
    /// Bytes that are no batch. A sound batch follows.
    Damage(Damage),
    /// A batch that reaches the end of the range.
    Limit,
    /// The end of the segment.
    End(Tail),
}

/// A batch of a stretch.
enum Pending<R> {
    Copied(Range<usize>, Header, Position),
    Done(R),
}

impl<'a> Scan<'a> {
    pub(crate) const fn new(reader: &'a BatchReader<'a>, scanner: Scanner<LogFile>) -> Self {
        Self { reader, scanner, is_enough: None }
    }

    /// Prepares a scan on all cores for slow work. It takes no more batches once `is_enough` is set, but finishes those that it has.
    pub(crate) fn until(self, is_enough: &'a AtomicBool) -> Self {
        Self { is_enough: Some(is_enough), ..self }
    }

    /// Makes one step, and calls `work` if it finds a batch. Adds damage to the partition's problems.
    pub(crate) fn step<R>(
        &mut self,
        work: impl FnOnce(&Batch<'_>, Position) -> R,
    ) -> Result<Scanned<R>, LogError> {
        self.read(work).inspect(|scanned| note_damage(self.reader, scanned))
    }

    fn read<R>(&mut self, work: impl FnOnce(&Batch<'_>, Position) -> R) -> Result<Scanned<R>, LogError> {
        let before = self.scanner.at();
        let found = match self.scanner.step().map_err(|error| self.reader.error(error))? {
            Step::Batch { batch, .. } if self.reader.ends_before(&batch)? => Found::Limit,
            Step::Batch { position, batch } => Found::Batch(work(&batch, position)),
            Step::Damage(damage) => Found::Damage(damage),
            Step::End(tail) => Found::End(tail),
        };
        Ok(Scanned { before, found, after: self.scanner.at() })
    }

    /// Calls `work` with each batch on all cores, and `take` with each step in order. Ends when `take` breaks, or after the step
    /// that ends the range or the segment.
    pub(crate) fn on_all_cores<R: Send>(
        mut self,
        work: impl Fn(&Batch<'_>, Position, &mut Workspace) -> R + Sync,
        mut take: impl FnMut(Scanned<R>) -> Result<ControlFlow<()>, LogError> + Send,
    ) -> Result<(), LogError> {
        let (reader, mut has_ended) = (self.reader, false);
        let threads = Crew::of_all_processors().threads.min(MAX_THREADS);
        let ended = Crew { threads, waiting: 2 * threads }.in_order(
            Vec::new,
            |copies| {
                has_ended |= self.is_enough.is_some_and(|is_enough| is_enough.load(Ordering::Relaxed));
                (!has_ended).then(|| self.read_stretch(copies, &work, &mut has_ended))
            },
            |copies, steps| {
                reader.view.shared.with_workspace(|workspace| {
                    let mut finish = |pending| match pending {
                        Pending::Copied(span, header, position) => {
                            work(&Batch { bytes: &copies[span], header }, position, workspace)
                        }
                        Pending::Done(result) => result,
                    };
                    steps.into_iter().map(|step| step.map(|step| step.map(&mut finish))).collect::<Vec<_>>()
                })
            },
            |steps| {
                steps.into_iter().try_for_each(|step| {
                    let next = step.inspect(|step| note_damage(reader, step)).and_then(&mut take);
                    if matches!(next, Ok(ControlFlow::Continue(()))) { Ok(()) } else { Err(next.map(drop)) }
                })
            },
        );
        ended.err().unwrap_or(Ok(()))
    }

    /// Reads the next steps, and copies their batches.
    fn read_stretch<R>(
        &mut self,
        copies: &mut Vec<u8>,
        work: impl Fn(&Batch<'_>, Position, &mut Workspace) -> R,
        has_ended: &mut bool,
    ) -> Vec<Result<Scanned<Pending<R>>, LogError>> {
        let (shared, mut steps, mut bytes) = (&self.reader.view.shared, Vec::new(), 0);
        copies.clear();
        let stretch_bytes = if self.is_enough.is_some() { SHORT_STRETCH_BYTES } else { STRETCH_BYTES };
        while bytes < stretch_bytes && !*has_ended {
            let step = self.read(|batch, position| {
                bytes += batch.bytes.len();
                if batch.bytes.len() > MAX_COPIED_BYTES {
                    return Pending::Done(
                        shared.with_workspace(|workspace| work(batch, position, workspace)),
                    );
                }
                copies.extend_from_slice(batch.bytes);
                Pending::Copied(copies.len() - batch.bytes.len()..copies.len(), batch.header, position)
            });
            *has_ended = !matches!(step, Ok(Scanned { found: Found::Batch(_) | Found::Damage(_), .. }));
            steps.push(step);
        }
        steps
    }
}

impl<R> Scanned<R> {
    pub(crate) fn map<T>(self, convert: impl FnOnce(R) -> T) -> Scanned<T> {
        let found = match self.found {
            Found::Batch(result) => Found::Batch(convert(result)),
            Found::Damage(damage) => Found::Damage(damage),
            Found::Limit => Found::Limit,
            Found::End(tail) => Found::End(tail),
        };
        Scanned { before: self.before, found, after: self.after }
    }
}

fn note_damage<R>(BatchReader { view, segment, .. }: &BatchReader<'_>, scanned: &Scanned<R>) {
    match &scanned.found {
        Found::Damage(damage) => view.problems.note_damage(segment, damage),
        Found::End(tail) => view.problems.note_tail(segment, scanned.before, tail),
        Found::Batch(_) | Found::Limit => {}
    }
}
