//! Reads segments with several threads. Each thread takes the next stretch of the log, verifies its batches and processes them. The
//! results are passed on in the order of the log.

use std::ops::ControlFlow;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::format::batch::Batch;
use crate::log::LogError;
use crate::log::batches::scan::{Scanner, Start, Step};
use crate::log::segment::{LogFile, Segment};
use crate::threads::side_by_side::Crew;
use crate::units::{Offset, Position};
use crate::write::upkeep::compaction::job::CompactionError;
use crate::write::upkeep::compaction::progress::{TxnProgress, TxnVerdict};

/// The maximum number of threads. Each needs memory for a batch in stored and decoded form.
const MOST_THREADS: usize = 4;
/// Bytes that a thread takes at once. With smaller stretches, threads would spend their time waking each other.
const STRETCH: usize = 512 * 1024;

/// A batch whose checksum is right.
#[derive(Debug)]
pub(super) struct FoundBatch<'a> {
    /// The index of its segment among those that are read.
    pub(super) number: usize,
    pub(super) segment: &'a Segment,
    /// The position of the batch in the segment.
    pub(super) position: Position,
    pub(super) batch: Batch<'a>,
    pub(super) verdict: TxnVerdict,
}

/// The result for a stretch of a segment.
#[derive(Debug)]
pub(super) struct StretchResult<'a, R> {
    pub(super) segment: &'a Segment,
    /// The length of the stretch in bytes.
    pub(super) bytes: u64,
    /// Whether the segment ends with this stretch.
    pub(super) is_last: bool,
    pub(super) result: R,
}

/// Reads segments, the first one from around the offset `from` on. `work` adds a batch to the result of its stretch; each thread has
/// its own `W` for it. `take` gets the results in order, and can end the reading. Results are reused, so `take` has to clear what the
/// next stretch must not see.
///
/// # Errors
/// The first error in the order of the log: of `work`, of `take`, or of reading a file.
pub(super) fn read<W: Default, R: Default + Send>(
    (segments, from): (&[Arc<Segment>], Offset),
    progress: &mut TxnProgress,
    work: impl Fn(&mut W, FoundBatch<'_>, &mut R) -> Result<(), CompactionError> + Sync,
    mut take: impl FnMut(&mut StretchResult<'_, R>) -> Result<ControlFlow<()>, CompactionError> + Send,
) -> Result<(), CompactionError> {
    progress.begin_again();
    let mut cutter = Cutter { segments, from, number: 0, open: None, progress };
    let threads = Crew::of_all_processors().threads.min(MOST_THREADS);
    let crew = Crew { threads, waiting: 2 * threads + 2 };
    let used = Mutex::new(Vec::new());
    let read = crew.in_order(
        || Worker { scanner: None, own: W::default() },
        |worker: &mut Worker<W>| cutter.next(&mut worker.scanner).transpose(),
        |worker, stretch: Result<Stretch<'_>, LogError>| {
            let stretch = stretch?;
            let mut result = used.lock().pop().unwrap_or_default();
            let (segment, is_last) = (stretch.segment, stretch.is_last);
            let bytes = worker.go_through(stretch, &work, &mut result)?;
            Ok(StretchResult { segment, bytes, is_last, result })
        },
        |done: Result<StretchResult<'_, R>, CompactionError>| {
            let mut done = done.map_err(EarlyEnd::Failed)?;
            let next = take(&mut done).map_err(EarlyEnd::Failed)?;
            used.lock().push(done.result);
            if next.is_break() { Err(EarlyEnd::Enough) } else { Ok(()) }
        },
    );
    match read {
        Ok(()) | Err(EarlyEnd::Enough) => Ok(()),
        Err(EarlyEnd::Failed(error)) => Err(error),
    }
}

/// Why reading has ended early.
enum EarlyEnd {
    Enough,
    Failed(CompactionError),
}

/// Consecutive batches of a segment.
struct Stretch<'a> {
    number: usize,
    segment: &'a Segment,
    end: Position,
    is_last: bool,
    /// One for each batch.
    verdicts: Vec<TxnVerdict>,
}

/// Divides segments into stretches. One thread at a time does this, so it sees all batches in order.
struct Cutter<'a> {
    segments: &'a [Arc<Segment>],
    from: Offset,
    /// The index of the current segment.
    number: usize,
    /// If the current segment is open: its file, its length, and the start of the next stretch.
    open: Option<(LogFile, u64, Start)>,
    progress: &'a mut TxnProgress,
}

impl<'a> Cutter<'a> {
    /// Returns the next stretch, and moves the thread's own scanner to its beginning. After an error there are no more stretches.
    fn next(&mut self, own: &mut Option<OwnScanner>) -> Result<Option<Stretch<'a>>, LogError> {
        let Some(segment) = self.segments.get(self.number) else { return Ok(None) };
        let stretch = self.cut(segment, own);
        match &stretch {
            Ok(stretch) if stretch.is_last => {
                self.progress.end_segment();
                (self.number, self.open) = (self.number + 1, None);
            }
            Ok(_) => {}
            Err(_) => self.number = self.segments.len(),
        }
        stretch.map(Some)
    }

    fn cut(
        &mut self,
        segment: &'a Arc<Segment>,
        own: &mut Option<OwnScanner>,
    ) -> Result<Stretch<'a>, LogError> {
        let (file, len, at) = match self.open.take() {
            Some(open) => open,
            None => {
                let (file, len) = segment.open()?;
                let is_near = segment.base < self.from;
                (file, len, if is_near { segment.start_near(self.from)? } else { segment.start() })
            }
        };
        let number = self.number;
        own.take_if(|own| own.number != number);
        let new = || OwnScanner { number, scanner: segment.scanner(file.clone(), len, at) };
        let scanner = &mut own.get_or_insert_with(new).scanner;
        scanner.go_to(at);
        let mut verdicts = Vec::new();
        let skimmed = scanner.skim(STRETCH, |batch| verdicts.push(self.progress.add(segment, batch)));
        let end = skimmed.map_err(|error| segment.error(error))?;
        let verdicts = verdicts.into_iter().collect::<Result<_, _>>()?;
        self.open = Some((file, len, end));
        Ok(Stretch { number, segment, end: end.position, is_last: end.position.0 >= len, verdicts })
    }
}

/// State that each thread has for itself.
struct Worker<W> {
    scanner: Option<OwnScanner>,
    own: W,
}

/// A thread's scanner, for the segment with this index.
struct OwnScanner {
    number: usize,
    scanner: Scanner<LogFile>,
}

impl<W> Worker<W> {
    /// Passes the batches of a stretch to `work`. Returns the length of the stretch.
    fn go_through<R>(
        &mut self,
        stretch: Stretch<'_>,
        work: impl Fn(&mut W, FoundBatch<'_>, &mut R) -> Result<(), CompactionError>,
        result: &mut R,
    ) -> Result<u64, CompactionError> {
        let Stretch { number, segment, end, verdicts, .. } = stretch;
        let Some(OwnScanner { scanner, .. }) = &mut self.scanner else { return Ok(0) };
        let begin = scanner.at().position;
        let mut verdicts = verdicts.into_iter();
        while scanner.at().position < end {
            match scanner.step_within_limit().map_err(|error| segment.error(error))? {
                Step::Batch { position, batch } => {
                    let changed = || LogError::Stale { path: segment.path.clone() };
                    let verdict = verdicts.next().ok_or_else(changed)?;
                    work(&mut self.own, FoundBatch { number, segment, position, batch, verdict }, result)?;
                }
                other => return Err(damaged(segment, &other)),
            }
        }
        Ok(end.0.saturating_sub(begin.0))
    }
}

fn damaged(segment: &Segment, step: &Step<'_>) -> CompactionError {
    let damage = match step {
        Step::Damage(damage) => Some(damage),
        Step::End(tail) => tail.damage(),
        Step::Batch { .. } => None,
    };
    CompactionError::Damaged {
        path: segment.path.clone(),
        position: damage.map_or(Position(0), |damage| damage.position),
        cause: damage.map(|damage| damage.fault.to_string()).unwrap_or_default(),
    }
}
