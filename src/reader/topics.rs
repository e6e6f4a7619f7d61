//! The public way to read the records of any SOURCE.

use std::collections::HashSet;
use std::fmt;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::mpsc::{SendError, SyncSender, sync_channel};

use crate::config::{Config, WrittenBy};
use crate::log::gap::{Cause, Gap};
use crate::log::partition::{Partition, look_at_all};
use crate::log::source::live::Detail;
use crate::opened::source::Opened;
use crate::opened::time_names::Clock;
use crate::reader::bounds::Bound;
use crate::reader::error::Error;
use crate::reader::names::Names;
use crate::reader::opening;
use crate::reader::piece::{Piece, Turn};
use crate::reader::plan::{self, Wanted};
use crate::reader::record::{Buffer, Buffering, Record};
use crate::reader::rounds::{self, Receiver};
use crate::units::Offset;

/// The topics of a live cluster, a data directory, a tar file or a bucket.
pub struct Topics {
    opened: Opened,
}

/// Some records of [`Topics`]. Nothing is read before [`Self::for_each`].
#[derive(Debug, Clone)]
#[must_use]
pub struct Selection<'a> {
    topics: &'a Topics,
    name: String,
    from: Option<Bound>,
    to: Option<Bound>,
    skips_gaps: bool,
}

/// The result of reading a [`Selection`].
#[derive(Debug, Default)]
pub struct Outcome {
    records: u64,
    gaps: Vec<Gap>,
    /// The texts of `gaps`. Several partitions or turns may report the same gap.
    named: HashSet<String>,
}

/// A turn on its way to the caller's thread.
type Parcel = (Arc<Partition>, Turn<Buffer>);

impl Topics {
    /// Opens a SOURCE as the commands do. `options` are those of `-o`, such as `isolation=read_committed`.
    ///
    /// # Errors
    /// If an option is invalid, or the source can't be opened.
    pub fn open(source: &str, options: &[&str]) -> Result<Self, Error> {
        let options: Vec<_> = options.iter().map(|option| (*option).to_owned()).collect();
        let (source, config) =
            Config::load_for(source, None, &options, WrittenBy::Person).map_err(Error::of_config)?;
        let opened = opening::open(&source, &config).map_err(Error::of_source)?;
        opened.source.begin_scan();
        Ok(Self { opened })
    }

    /// Returns the names of all topics in order.
    pub fn names(&self) -> Vec<String> {
        self.opened.source.tree().topics.keys().cloned().collect()
    }

    /// Selects the records of a topic, a partition or a pattern: `orders`, `orders/3` or `pay*`.
    pub fn select(&self, name: &str) -> Selection<'_> {
        Selection { topics: self, name: name.to_owned(), from: None, to: None, skips_gaps: false }
    }
}

/// Shows no options, since they may have secrets.
impl fmt::Debug for Topics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Topics").finish_non_exhaustive()
    }
}

impl Selection<'_> {
    /// Begins each partition at an offset or a time, like `--from`: `4711`, `last-1h` or `2026-11-28T10:05`. A time selects
    /// each record by its own timestamp.
    ///
    /// # Errors
    /// If the text is neither.
    pub fn since(self, start: &str) -> Result<Self, Error> {
        Ok(Self { from: Some(self.bound("since", start)?), ..self })
    }

    /// Ends each partition before an offset or a time, like `--to`.
    ///
    /// # Errors
    /// If the text is neither.
    pub fn until(self, end: &str) -> Result<Self, Error> {
        Ok(Self { to: Some(self.bound("until", end)?), ..self })
    }

    /// Goes on behind gaps. The [`Outcome`] then lists them.
    pub fn skip_gaps(self) -> Self {
        Self { skips_gaps: true, ..self }
    }

    /// Calls `visit` on this thread with each record that is there now, until it breaks.
    ///
    /// The records of a partition come in the order of their offsets. Partitions may take turns. Without [`Self::until`], a compacted
    /// partition may add newer records, since the cleaner may have replaced older ones by them.
    ///
    /// # Errors
    /// If the name selects nothing. Without [`Self::skip_gaps`], also at the first [fault](Gap::is_fault) or absent partition.
    pub fn for_each(&self, mut visit: impl FnMut(Record<'_>) -> ControlFlow<()>) -> Result<Outcome, Error> {
        let mut outcome = Outcome::default();
        let pieces = self.plan(&mut outcome)?;
        std::thread::scope(|scope| {
            let (mut sender, parcels) = sync_channel::<Parcel>(0);
            scope.spawn(move || rounds::read(&self.topics.opened, &Buffering, pieces, &mut sender));
            for (partition, turn) in parcels {
                let mut gaps = turn.gaps.into_iter().peekable();
                for record in turn.output.records(&partition.name) {
                    let is_before = |gap: &Gap| gap.problem.offset <= Some(Offset(record.offset()));
                    self.note(std::iter::from_fn(|| gaps.next_if(is_before)), &mut outcome)?;
                    outcome.records += 1;
                    if visit(record).is_break() {
                        return Ok(outcome);
                    }
                }
                self.note(gaps, &mut outcome)?;
            }
            Ok(outcome)
        })
    }

    fn plan(&self, outcome: &mut Outcome) -> Result<Vec<Piece>, Error> {
        let opened = &self.topics.opened;
        let mut names = Names::new(opened, std::slice::from_ref(&self.name))?;
        self.note(names.gaps(opened), outcome)?;
        let selected = names.take_new(opened);
        let partitions = || selected.iter().map(|one| &*one.partition);
        // An earlier selection may have left the ends of a live cluster's logs.
        partitions().for_each(Partition::forget_end);
        look_at_all(partitions(), Detail::Offsets);
        let mut wanted = Vec::new();
        for view in opened.views_of_all(partitions()).map_err(Error::of_source)? {
            if let Err(error) = view.partition.confirm_end(None) {
                self.note(
                    [Gap::at(view.partition.origin.path(), Cause::Unreadable, error.to_string())],
                    outcome,
                )?;
                continue;
            }
            let isolation = opened.of_topic(&view.partition.name.topic).options.isolation;
            wanted.push(Wanted::between(view, isolation, [self.from, self.to]));
        }
        let mut pieces = Vec::new();
        for (lane, plan) in plan::plan(opened, &wanted).into_iter().enumerate() {
            match plan {
                Ok(mut plan) => {
                    self.note(plan.gaps.drain(..), outcome)?;
                    pieces.extend(plan.into_whole_piece(lane));
                }
                Err(gap) => self.note([gap], outcome)?,
            }
        }
        Ok(pieces)
    }

    fn note(&self, gaps: impl IntoIterator<Item = Gap>, outcome: &mut Outcome) -> Result<(), Error> {
        for gap in gaps {
            if gap.is_fault() && !self.skips_gaps
                || self.topics.opened.of_topic(self.topic()).scope().fails_at(&gap)
            {
                return Err(Error::of_gap(gap));
            }
            if outcome.named.insert(gap.to_string()) {
                outcome.gaps.push(gap);
            }
        }
        Ok(())
    }

    fn bound(&self, method: &str, text: &str) -> Result<Bound, Error> {
        Bound::parse(
            method,
            text,
            &Clock::now(self.topics.opened.of_topic(self.topic()).options.timezone.clone()),
        )
    }

    fn topic(&self) -> &str {
        self.name.split('/').next().unwrap_or_default()
    }
}

impl Outcome {
    /// Returns the number of records that were visited.
    pub const fn records(&self) -> u64 {
        self.records
    }

    /// Returns the gaps that reading has passed.
    pub fn gaps(&self) -> &[Gap] {
        &self.gaps
    }
}

impl Receiver<Buffer> for SyncSender<Parcel> {
    /// The caller has stopped.
    type Error = SendError<()>;

    fn take(&mut self, piece: &Piece, turn: Turn<Buffer>) -> Result<(), Self::Error> {
        self.send((piece.snapshot.partition.clone(), turn)).map_err(|_| SendError(()))
    }

    fn is_done(&self) -> bool {
        false
    }
}
