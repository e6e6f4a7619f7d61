//! Tells the user how far a search is, and names all that it has missed: damage, unreadable partitions, and values without their schema.
//!
//! The thread that catches ^C reports too, so nothing here reads the source or waits for it.

use std::collections::{BTreeMap, HashSet};
use std::fmt::Display;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use crate::archive::backup::opening::OpenRun;
use crate::cli::choice::report_filter;
use crate::cli::messages::counted;
use crate::cli::status::{self, Reading};
use crate::decode::{Effect, Note, Part};
use crate::log::gap::{Cause, Deletions, Gap};
use crate::log::partition::Partition;
use crate::log::pattern::Pattern;
use crate::query::condition::Condition;
use crate::query::search::query::Query;
use crate::threads::progress;
use crate::units::Offset;
use crate::units::printable::Printable;
use crate::view::records::partition_view::PartitionView;
use crate::view::scope::Scope;

/// How long a signal waits for the report.
pub(super) const LOCK_TIME: Duration = Duration::from_millis(500);
/// The most messages about one topic. A missing right would otherwise be named for each of a thousand partitions.
const MAX_MESSAGES: usize = 10;

/// The state of each partition, by lane.
pub(super) struct Report {
    /// The parts of records for which a missing schema is a miss.
    parts: Vec<Part>,
    condition: Arc<Condition>,
    /// An outage of the registry is a miss all the same.
    ignores_missing_schemas: bool,
    /// Judges the gaps that lie in no partition.
    pub(super) scope: Scope,
    lanes: Vec<Coverage>,
    /// The numbers of messages, by topic or by place.
    counts: BTreeMap<String, usize>,
    messages: HashSet<String>,
    /// The offsets that wait for [`Self::name_deleted`].
    deleted: Deletions,
    pub(super) is_complete: bool,
    may_have_binary_data: bool,
    all_offsets: u64,
}

struct Coverage {
    view: Arc<PartitionView>,
    /// The offsets that are not searched yet; `None` until they are known.
    left: Option<Range<Offset>>,
    has_missed: bool,
}

/// Returns the path of a partition in a mount.
pub(super) fn name(partition: &Partition) -> String {
    format!("{}/{}", partition.name.topic, partition.label)
}

impl Report {
    pub(super) fn new(query: &Query, ignores_missing_schemas: bool) -> Self {
        Self {
            parts: query.compared_parts(),
            condition: query.condition.clone(),
            ignores_missing_schemas,
            scope: Scope::default(),
            lanes: Vec::new(),
            counts: BTreeMap::new(),
            messages: HashSet::new(),
            deleted: Deletions::default(),
            is_complete: true,
            may_have_binary_data: false,
            all_offsets: 0,
        }
    }

    pub(super) fn add_lane(&mut self, view: Arc<PartitionView>) {
        self.lanes.push(Coverage { view, left: None, has_missed: false });
    }

    /// Notes the offsets that a partition has for the search.
    pub(super) fn plan(&mut self, lane: usize, offsets: Range<Offset>) {
        self.all_offsets = self.all_offsets.saturating_add(count(&offsets));
        self.lanes[lane].left = Some(offsets);
    }

    /// Notes that only those offsets of a partition are left that lie within `rest`.
    pub(super) fn narrow(&mut self, lane: usize, rest: Range<Offset>) {
        if let Some(left) = &mut self.lanes[lane].left {
            *left = left.start.max(rest.start)..left.end.min(rest.end);
        }
    }

    /// Names a gap of a partition, or of the source as a whole.
    pub(super) fn add_gap(&mut self, lane: Option<usize>, gap: &Gap) {
        let scope = lane.map_or(self.scope, |lane| self.lanes[lane].view.scope);
        let is_miss = status::of_gap(Reading::Grep, scope, gap) != 0;
        self.is_complete &= !is_miss;
        if let Some((lane, offsets)) = lane.zip(gap.deleted_offsets()) {
            self.lanes[lane].has_missed = true;
            return self.deleted.add(&self.lanes[lane].view.partition.name, offsets);
        }
        let place = gap.place().display();
        match lane {
            // Warnings are counted apart, so that they never push a miss out.
            _ if !is_miss => self.say("warnings".to_owned(), gap.to_string()),
            None => self.say(place.to_string(), gap.to_string()),
            Some(lane)
                if gap.cause() != Cause::Damage
                    && gap.place() == self.lanes[lane].view.partition.origin.path() =>
            {
                self.miss(lane, &gap.problem.cause);
            }
            Some(lane) => self.miss(lane, gap),
        }
    }

    /// Names the offsets that retention has deleted since the last call, in one message.
    pub(super) fn name_deleted(&mut self) {
        if let Some(message) = std::mem::take(&mut self.deleted).message("searched") {
            self.say("retention".to_owned(), message);
        }
    }

    /// Names the former topics and the truncated logs that a history doesn't show.
    pub(super) fn name_skipped_topics(&mut self, history: &OpenRun, names: &[Pattern]) {
        let is_searched =
            |topic: &str| names.is_empty() || names.iter().any(|name| name.selects_topic(topic));
        // The history warns by itself of those that a kept run has.
        let skipped =
            history.topics.former.iter().filter(|former| !history.runs.kept.contains(former.last_run.number));
        for former in skipped.filter(|former| is_searched(&former.name)) {
            let what = if former.is_whole() { "the former topic" } else { "a truncated log of" };
            let source = history.runs.address_of(former.last_run.number);
            self.say(
                "history".to_owned(),
                format!(
                    "{what} {} is not searched; to search its last state, use {source} as SOURCE",
                    former.name
                ),
            );
        }
    }

    /// Names the history of a backup, if it may have records that were not searched.
    pub(super) fn advise_history(&mut self, run: &OpenRun, lacks_topics: bool) {
        if lacks_topics || self.lanes.iter().any(|lane| run.lacks_older_records(&lane.view.partition.name)) {
            self.say("history".to_owned(), run.history_advice().to_string());
        }
    }

    /// Names something that the search of a partition has missed.
    fn miss(&mut self, lane: usize, cause: impl Display) {
        self.is_complete = false;
        self.lanes[lane].has_missed = true;
        let partition = &self.lanes[lane].view.partition;
        self.say(partition.name.topic.clone(), format!("{}: {cause}", name(partition)));
    }

    /// Prints a message once.
    fn say(&mut self, subject: String, message: String) {
        if self.messages.contains(&message) {
            return;
        }
        let count = self.counts.entry(subject).or_default();
        *count += 1;
        if *count <= MAX_MESSAGES {
            eprintln!("topicfs: {message}");
        }
        self.messages.insert(message);
    }

    /// Counts a missing schema as a miss also in the parts that are only printed.
    pub(super) fn need_all_schemas(&mut self) {
        self.parts = Part::BOTH.into();
    }

    /// Names the undecoded values that reading a partition has met so far.
    pub(super) fn check_schemas(&mut self, lane: usize) {
        let view = &self.lanes[lane].view;
        let notes = view.renderer.notes_on(&self.parts);
        let topic = view.partition.name.topic.clone();
        for Note { offset, cause, effect } in notes {
            match effect {
                Effect::Hint => {}
                Effect::Doubt => self.say("warnings".to_owned(), format!("{topic}: {}", Printable(&cause))),
                Effect::Undecoded if self.ignores_missing_schemas => {}
                Effect::Undecoded | Effect::Unresolved | Effect::Outage => {
                    self.may_have_binary_data |= effect == Effect::Undecoded;
                    self.miss(
                        lane,
                        offset.map_or_else(|| cause.clone(), |offset| format!("offset {offset}: {cause}")),
                    );
                }
            }
        }
    }

    /// Names the partitions with misses. Returns whether the search is complete.
    pub(super) fn finish(&mut self) -> bool {
        progress::end_all();
        self.name_deleted();
        (0..self.lanes.len()).for_each(|lane| self.check_schemas(lane));
        for (topic, misses) in self.counts.iter().filter(|(_, misses)| **misses > MAX_MESSAGES) {
            eprintln!("topicfs: {topic}: {} not shown", counted(misses - MAX_MESSAGES, "more message"));
        }
        if self.may_have_binary_data {
            eprintln!("topicfs: if this is binary data without a schema, add --ignore-missing-schemas");
        }
        self.is_complete &= report_filter(&self.condition);
        let flawed = self.lanes.iter().filter(|lane| lane.has_missed);
        match list(flawed.map(|lane| &*lane.view.partition)) {
            _ if self.is_complete => {}
            names if names.is_empty() => eprintln!("topicfs: the search is incomplete"),
            names => eprintln!("topicfs: the search is incomplete in {names}"),
        }
        self.is_complete
    }

    /// Says how far the search has come.
    pub(super) fn interrupt(&mut self) {
        let left: u128 =
            self.lanes.iter().flat_map(|lane| &lane.left).map(|left| u128::from(count(left))).sum();
        let done =
            u128::from(self.all_offsets).saturating_sub(left) * 100 / u128::from(self.all_offsets.max(1));
        self.finish();
        let open: Vec<_> =
            self.lanes.iter().filter(|lane| lane.left.as_ref().is_none_or(|left| !left.is_empty())).collect();
        let partitions = counted(self.lanes.len(), "partition");
        match open.len() {
            _ if self.lanes.is_empty() => eprintln!("topicfs: interrupted before the search began"),
            0 => eprintln!("topicfs: interrupted; the search had reached the end of {partitions}"),
            count => eprintln!(
                "topicfs: interrupted after {done} % of the offsets; {count} of {partitions} are not finished"
            ),
        }
        for Coverage { view, left, .. } in open.iter().take(MAX_MESSAGES) {
            let offsets = left.as_ref().map(|left| format!(", offsets {}..{}", left.start, left.end));
            eprintln!("topicfs: not searched: {}{}", name(&view.partition), offsets.unwrap_or_default());
        }
        if open.len() > MAX_MESSAGES {
            let others = open.iter().skip(MAX_MESSAGES).map(|lane| &*lane.view.partition);
            eprintln!("topicfs: not finished: {}", list(others));
        }
    }
}

fn count(offsets: &Range<Offset>) -> u64 {
    offsets.end.0.saturating_sub(offsets.start.0).max(0).unsigned_abs()
}

/// Names partitions briefly, as in `orders/0-3, orders/7, payments/0`.
fn list<'a>(partitions: impl Iterator<Item = &'a Partition>) -> String {
    let mut runs: Vec<(&Partition, &Partition)> = Vec::new();
    for partition in partitions {
        let is_next = |last: &Partition| {
            last.name.topic == partition.name.topic
                && last.label.parse().is_ok_and(|id: i64| (id + 1).to_string() == partition.label)
        };
        match runs.last_mut() {
            Some((_, last)) if is_next(last) => *last = partition,
            _ => runs.push((partition, partition)),
        }
    }
    let text = |(first, last): &(&Partition, &Partition)| match first.label == last.label {
        true => name(first),
        false => format!("{}-{}", name(first), last.label),
    };
    runs.iter().map(text).collect::<Vec<_>>().join(", ")
}
