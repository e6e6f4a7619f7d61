//! Remembers how far a command has printed each partition, so that its next run prints only new records.
//!
//! The file never runs ahead of the output. So each record comes at least once, however a run ends.
//!
//! | module | content |
//! |---|---|
//! | `file` | the format, the lock, and atomic writes |
//! | `resuming` | notices retention, truncation and a recreated topic |
//!
//! For `cat`, `tail` and `grep`, a bookmark plans the partitions in the reader's place. It gets each turn after its output is
//! written.

mod file;
mod resuming;

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};

use crate::archive::backup::topics::LastBatch;
use crate::jobs::continuity::{batch_before, source_identity, topic_id};
use crate::jobs::selection::some_of;
use crate::log::LogError;
use crate::log::gap::{Cause, Gap};
use crate::log::partition::{Partition, look_at_all};
use crate::log::source::live::Detail;
use crate::opened::source::Opened;
use crate::reader::bounds::Bound;
use crate::reader::piece::{Piece, Progress, Turn};
use crate::reader::plan::{self, Plan, Wanted};
use crate::units::Offset;
use crate::view::scope::Isolation;
use file::{Content, LockedFile, Mark, VERSION};
use resuming::{Break, at_marks, find_break};

/// How often a command that follows new records saves its bookmark.
const SAVE_INTERVAL: Duration = Duration::from_millis(500);

/// The arguments to which a bookmark belongs.
pub(crate) struct Purpose {
    /// The names and flags that choose records, in any order.
    pub(crate) selection: Vec<String>,
    /// The flags that say where the first run begins.
    pub(crate) start: Option<String>,
}

pub(crate) struct Bookmark {
    file: LockedFile,
    content: Content,
    /// Returns when the output so far has reached its reader or its disk.
    settle_output: fn() -> io::Result<()>,
    lanes: Vec<Lane>,
    is_new: bool,
    is_changed: bool,
    saved_at: Option<Instant>,
}

/// A partition of this run. The lanes are numbered in the order in which they were planned.
struct Lane {
    name: String,
    is_held: bool,
}

/// The progress of a partition in one turn.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Step {
    lane: usize,
    /// `None` if the turn has passed no offset.
    next: Option<Offset>,
    last_batch: Option<LastBatch>,
    has_failed: bool,
}

impl Step {
    pub(crate) fn of<T>(piece: &Piece, turn: &Turn<T>) -> Self {
        Self {
            lane: piece.lane,
            next: (!turn.offsets.is_empty()).then_some(turn.offsets.end),
            last_batch: turn.last_batch,
            has_failed: piece.progress == Progress::Failed,
        }
    }
}

impl Bookmark {
    /// Fails if the file is in use, or belongs to another source or selection.
    pub(crate) fn open(
        path: &Path,
        opened: &Opened,
        purpose: Purpose,
        settle_output: fn() -> io::Result<()>,
    ) -> anyhow::Result<Self> {
        let Purpose { mut selection, start } = purpose;
        selection.sort_unstable();
        selection.dedup();
        let new = Content {
            topicfs_bookmark: VERSION,
            source: source_identity(opened),
            selection,
            start,
            partitions: BTreeMap::new(),
        };
        let file = LockedFile::lock(path)?;
        let saved = file.read()?;
        if let Some(saved) = &saved {
            ensure!(
                saved.source == new.source,
                "it belongs to the source {}, not to {}",
                saved.source,
                new.source
            );
            ensure!(
                topics_of(&saved.selection) == topics_of(&new.selection),
                "it belongs to another selection: {}",
                saved.selection.join(" ")
            );
            ensure!(
                new.start.is_none() || new.start == saved.start,
                "the bookmark already sets the start position, so {} needs a new file",
                new.start.unwrap_or_default()
            );
        }
        let is_new = saved.is_none();
        Ok(Self {
            file,
            content: saved.unwrap_or(new),
            settle_output,
            lanes: Vec::new(),
            is_new,
            is_changed: is_new,
            saved_at: None,
        })
    }

    /// Whether the caller's flags say where to begin.
    pub(crate) const fn is_new(&self) -> bool {
        self.is_new
    }

    /// Like [`plan::plan`], from the marks on. Call [`Self::begin`] before reading.
    pub(crate) fn plan(
        &mut self,
        opened: &Opened,
        mut wanted: Vec<Wanted>,
    ) -> anyhow::Result<Vec<Result<Plan, Gap>>> {
        let names = Vec::from_iter(wanted.iter().map(|one| name_of(&one.view.partition)));
        ensure!(
            HashSet::<&String>::from_iter(&names).len() == names.len(),
            "with --bookmark, each partition can be named only once"
        );
        for one in &mut wanted {
            one.view.stop_at_cut();
            // Later runs ignore the start time, so it is a position.
            one.period = None;
        }
        self.lanes.extend(names.into_iter().map(|name| Lane { name, is_held: false }));
        if self.is_new {
            return Ok(plan::plan(opened, &wanted));
        }
        let marks = wanted.iter().map(|one| self.mark_of(opened, one)).collect::<anyhow::Result<Vec<_>>>()?;
        look_at_all(wanted.iter().map(|one| &*one.view.partition), Detail::Offsets);
        let places = Vec::from_iter(wanted.iter().map(|one| &one.view).zip(&marks));
        let breaks = at_marks(&places, |snapshot, mark| find_break(opened, snapshot, mark));
        for ((one, mark), found) in wanted.iter_mut().zip(&marks).zip(&breaks) {
            one.from =
                Some(Bound::Offset(if let Ok(Some(found)) = found { found.restart } else { mark.next }));
        }
        let plans = plan::plan(opened, &wanted).into_iter().zip(breaks).zip(&wanted);
        Ok(plans.map(|((plan, found), wanted)| self.checked(plan?, wanted.from, found)).collect())
    }

    /// Sets the marks to the starts of the plans.
    pub(crate) fn begin(&mut self, opened: &Opened, plans: &[Result<Plan, Gap>]) -> anyhow::Result<()> {
        let mut marks = Vec::new();
        for Plan { snapshot, offsets, .. } in plans.iter().flatten() {
            let known = self.content.partitions.get(&name_of(&snapshot.partition));
            let mark = Mark {
                next: offsets.start.min(snapshot.partition.log_end()?),
                isolation: snapshot.isolation().name().to_owned(),
                topic_id: topic_id(opened, &snapshot.partition),
                last_batch: known.and_then(|known| known.last_batch),
                gone: false,
            };
            marks.extend((known != Some(&mark)).then_some((snapshot.view(), mark)));
        }
        // A partition may give no record in this run, and the next one must still notice a truncation.
        let places = Vec::from_iter(marks.iter().map(|(view, mark)| (*view, mark)));
        let batches = at_marks(&places, |snapshot, mark| batch_before(snapshot, mark.next));
        for ((view, mark), last_batch) in marks.into_iter().zip(batches) {
            self.content
                .partitions
                .insert(name_of(&view.partition), Mark { last_batch: last_batch?, ..mark });
            self.is_changed = true;
        }
        // A start such as `latest` would lie further on in a repeated run.
        if std::mem::take(&mut self.is_new) && self.content.start.is_some() { self.write() } else { Ok(()) }
    }

    /// Names the partitions that have a mark but were not planned, unless an earlier run has done so.
    pub(crate) fn take_vanished(&mut self) -> Option<Gap> {
        let planned = HashSet::<&String>::from_iter(self.lanes.iter().map(|lane| &lane.name));
        let mut vanished = Vec::new();
        for (name, mark) in &mut self.content.partitions {
            if !planned.contains(name) && !std::mem::replace(&mut mark.gone, true) {
                vanished.push(name.as_str());
            }
        }
        self.is_changed |= !vanished.is_empty();
        let text = format!("the source no longer has {}, so unread records may be lost", some_of(&vanished));
        (!vanished.is_empty()).then(|| Gap::at(&self.file.path, Cause::Lost, text))
    }

    /// Notes that all output of a turn is written.
    pub(crate) fn advance(&mut self, step: Step) {
        let lane = &mut self.lanes[step.lane];
        if let (Some(mark), Some(next), false) =
            (self.content.partitions.get_mut(&lane.name), step.next, lane.is_held)
        {
            mark.next = next;
            mark.last_batch = step.last_batch.or(mark.last_batch);
            self.is_changed = true;
        }
        // Other threads may have read on behind the failure.
        lane.is_held |= step.has_failed;
    }

    /// Keeps the mark of a partition for the rest of the run, since another run may judge its records better.
    pub(crate) fn hold(&mut self, lane: usize) {
        self.lanes[lane].is_held = true;
    }

    pub(crate) fn save_if_due(&mut self) -> anyhow::Result<()> {
        if self.saved_at.is_none_or(|then| then.elapsed() >= SAVE_INTERVAL) { self.save() } else { Ok(()) }
    }

    pub(crate) fn save(&mut self) -> anyhow::Result<()> {
        if self.is_changed {
            (self.settle_output)().context("the bookmark stays where it was: standard output")?;
            self.write()?;
            self.saved_at = Some(Instant::now());
        }
        Ok(())
    }

    fn write(&mut self) -> anyhow::Result<()> {
        self.is_changed = false;
        self.file
            .write(&self.content)
            .with_context(|| format!("saving the bookmark {}", self.file.path.display()))
    }

    /// A partition that is new to the bookmark is read from offset 0.
    fn mark_of(&self, opened: &Opened, wanted: &Wanted) -> anyhow::Result<Mark> {
        let isolation = wanted.isolation.name().to_owned();
        let Some(mark) = self.content.partitions.get(&name_of(&wanted.view.partition)) else {
            return Ok(Mark { next: Offset(0), isolation, topic_id: None, last_batch: None, gone: false });
        };
        // A reader of all records has skipped none, so it can go on with the default.
        let takes_default = wanted.isolation == Isolation::ReadCommitted
            && !opened.of_topic(&wanted.view.partition.name.topic).is_isolation_chosen;
        ensure!(
            mark.isolation == isolation || takes_default,
            "{}: the bookmark belongs to isolation={}",
            self.file.path.display(),
            mark.isolation
        );
        Ok(mark.clone())
    }

    /// Adds the gap at the mark to a plan. With `on_damage=error` the partition isn't read then, so its mark stays.
    fn checked(
        &mut self,
        mut plan: Plan,
        from: Option<Bound>,
        found: Result<Option<Break>, LogError>,
    ) -> Result<Plan, Gap> {
        let place = plan.snapshot.partition.origin.path();
        match found.map_err(|error| Gap::at(place, Cause::Unreadable, error.to_string()))? {
            Some(Break { gap, .. }) if plan.snapshot.scope.fails_at(&gap) => return Err(gap),
            Some(Break { gap, .. }) => {
                self.content.partitions.remove(&name_of(&plan.snapshot.partition));
                plan.gaps.push(gap);
            }
            None if from != Some(Bound::Offset(plan.offsets.start)) => {
                return Err(Gap::at(
                    place,
                    Cause::Deleted,
                    "retention has just deleted the records at the bookmark's offset",
                ));
            }
            None => {}
        }
        Ok(plan)
    }
}

fn name_of(partition: &Partition) -> String {
    format!("{}/{}", partition.name.topic, partition.label)
}

/// `TOPIC/*` selects the same records as `TOPIC`, and is the way on if a disk has only some of the partitions.
fn topics_of(selection: &[String]) -> BTreeSet<&str> {
    selection
        .iter()
        .map(|word| word.strip_suffix("/*").filter(|_| !word.starts_with('-')).unwrap_or(word))
        .collect()
}
