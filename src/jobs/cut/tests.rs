//! The law of the cut: it is right, or it is in doubt. The windows are far smaller than real ones, so that their edges matter.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::clocks::Stamp;
use super::commit_log::CommitLog;
use super::evidence::{Doubt, Evidence, MAX_SKEW_MS, internal};
use super::journal::Journal;
use super::lookback::Lookback;
use super::model::{Model, START_MS, home_of};
use super::rules::{self, Cut};
use super::trail::{Earlier, Positions, Trail};
use crate::archive::backup::topics::{Commit, Commits, change_commits};
use crate::catalog::coordinators::transactional_ids::TransactionalId;
use crate::catalog::coordinators::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use crate::log::transactions::events::TxnEventKind;
use crate::size::scaled;
use crate::units::{Offset, ProducerId, Timestamp, TopicPartition};

type Ends = BTreeMap<TopicPartition, Offset>;

/// The logs and the groups as a backup or a set of disks has them.
struct Case {
    /// Only logs with deleted records have a start.
    starts: Ends,
    ends: Ends,
    groups: BTreeMap<String, Commits>,
    evidence: Evidence<'static>,
}

fn is_saved(topic: &str) -> bool {
    !topic.starts_with("__")
}

fn positions(ends: &Ends) -> Positions {
    Positions::new(
        ends.iter()
            .filter(|(name, _)| name.topic == TRANSACTIONS_TOPIC)
            .map(|(name, end)| (name.partition, *end))
            .collect(),
    )
}

impl Model {
    /// Asks for one partition after the other, while the cluster works.
    fn read_ends(&mut self, is_wanted: impl Fn(&str) -> bool, delay: i64) -> Ends {
        let mut names = Vec::from_iter(self.logs.keys().filter(|name| is_wanted(&name.topic)).cloned());
        self.random.shuffle(&mut names);
        let end = |name| {
            self.pass(delay);
            let end = self.end(&name);
            (name, end)
        };
        names.into_iter().map(end).collect()
    }

    fn groups(&self, ends: &Ends) -> BTreeMap<String, Commits> {
        let mut groups = BTreeMap::<_, Commits>::new();
        for input in self.logs.keys().filter(|name| is_saved(&name.topic)) {
            let commit = self
                .commit(input, ends[&home_of(input)])
                .map(|offset| (input.partition, Commit { offset, metadata: String::new() }));
            groups
                .entry(input.topic.clone())
                .or_default()
                .entry(input.topic.clone())
                .or_default()
                .extend(commit);
        }
        groups
    }

    fn extend_trail(&self, trail: &mut Trail, name: &TopicPartition, end: Offset) {
        for entry in &self.logs[name][trail.offsets.end.0 as usize..end.0 as usize] {
            trail.add(trail.offsets.end..trail.offsets.end.next(), entry.stamp.leader_epoch, entry.event);
        }
    }

    /// The cleaner has left only the last record of each id below `cleaned`.
    fn journal(
        &self,
        name: &TopicPartition,
        offsets: Range<Offset>,
        cleaned: i64,
        settled: Offset,
    ) -> Journal {
        let log = &self.logs[name];
        let id = |offset: i64| &log[offset as usize].state.as_ref().unwrap().id;
        let mut journal = Journal::new(offsets.start.max(Offset(0)), Offset(0), settled);
        for offset in (offsets.start.0.max(0)..offsets.end.0)
            .filter(|offset| (offset + 1..cleaned).all(|later| id(later) != id(*offset)))
        {
            journal.add(Offset(offset), log[offset as usize].stamp, log[offset as usize].state.clone());
        }
        journal.reach(offsets.end);
        journal
    }

    fn commit_log(&self, name: &TopicPartition, offsets: Range<Offset>, seen_below: Offset) -> CommitLog {
        let mut log = CommitLog::new(offsets.start, Offset(0), seen_below);
        for entry in &self.logs[name][offsets.start.0 as usize..offsets.end.0 as usize] {
            let event = entry.event.unwrap();
            match entry.place.clone() {
                Some((input, offset)) => log.add(
                    event.offset,
                    Some(event.producer),
                    (input.topic.clone(), input),
                    Some(Commit { offset, metadata: String::new() }),
                ),
                None => log.end_transaction(&event),
            }
        }
        log
    }

    /// Takes the steps of `live`. A previous run has the first records.
    fn back_up(&mut self) -> Case {
        let delay = self.random.choice([1, 3, 10]).unwrap();
        let margin = self.random.choice([0, 5, 40, 1000]).unwrap();
        let previous = self.read_ends(is_saved, delay);
        let pause = self.random.choice([0, 30, 100]).unwrap();
        self.pass(pause);
        let stable = self.read_ends(|topic| topic == OFFSETS_TOPIC, delay);
        let begun = self.read_ends(|topic| topic == TRANSACTIONS_TOPIC, delay);
        let groups = self.read_ends(|topic| topic == OFFSETS_TOPIC, delay);
        let settled = self.read_ends(|topic| topic == TRANSACTIONS_TOPIC, delay);
        let ends = self.read_ends(|topic| topic != TRANSACTIONS_TOPIC, delay);
        let mut evidence = Evidence::default();
        for (name, end) in self.read_ends(|topic| topic == TRANSACTIONS_TOPIC, delay) {
            let cleaned = if self.random.u8(..8) == 0 { self.random.i64(0..=end.0) } else { 0 };
            evidence.journals.insert(
                name.partition,
                self.journal(&name, begun[&name].plus(-margin)..end, cleaned, settled[&name]),
            );
        }
        for (name, end) in &ends {
            let mut trail = Trail::default();
            if let Some(previous) = previous.get(name) {
                self.extend_trail(&mut trail, name, *previous);
                trail.keep_last(0);
                trail.add_anchor(&positions(&begun));
            } else {
                let stable = self.committed(name, stable[name]).1;
                trail = Trail::new(stable.plus(-margin).max(Offset(0)), Earlier::Finished);
                trail.add_anchor_at(stable, &positions(&begun));
                evidence
                    .commits
                    .insert(name.partition, self.commit_log(name, trail.offsets.start..*end, stable));
            }
            self.extend_trail(&mut trail, name, *end);
            trail.keep_last(if is_saved(&name.topic) && self.random.u8(..20) == 0 { 3 } else { usize::MAX });
            evidence.trails.insert(name.clone(), Cow::Owned(trail));
        }
        evidence.leaders.extend(self.leaders.clone());
        Case { starts: Ends::new(), ends, groups: self.groups(&groups), evidence }
    }

    /// Each log ends at another time. The logs are read from `2 * MAX_SKEW_MS` before the horizon on, as by `disks`.
    fn lose_disks(&mut self) -> Case {
        let horizon = START_MS + self.tick - 3 * MAX_SKEW_MS;
        let delay = self.random.choice([1, 3, 10]).unwrap();
        let ends = self.read_ends(|_| true, delay);
        let offset_at = |name: &TopicPartition, time| {
            Offset(self.logs[name].iter().take_while(|entry| entry.stamp.time.0 < time).count() as i64)
        };
        let settled = ends.keys().map(|name| (name.clone(), offset_at(name, horizon))).collect();
        let mut evidence = Evidence { horizon: Some(Timestamp(horizon)), ..Evidence::default() };
        for (name, end) in &ends {
            let start = offset_at(name, horizon - 2 * MAX_SKEW_MS);
            let mut trail = Trail::default();
            if name.topic == TRANSACTIONS_TOPIC {
                evidence
                    .journals
                    .insert(name.partition, self.journal(name, start..*end, 0, offset_at(name, horizon)));
                continue;
            } else if name.topic == OFFSETS_TOPIC {
                evidence.commits.insert(name.partition, self.commit_log(name, Offset(0)..*end, *end));
                trail = Trail::new(start, Earlier::Unread);
            }
            self.extend_trail(&mut trail, name, start);
            trail.keep_last(0);
            trail.add_anchor(&positions(&settled));
            self.extend_trail(&mut trail, name, *end);
            evidence.trails.insert(name.clone(), Cow::Owned(trail));
        }
        Case { starts: Ends::new(), groups: self.groups(&ends), ends, evidence }
    }

    /// Searches for the old open transactions, as `reading` does.
    fn look_back(&self, evidence: &mut Evidence<'_>) {
        let mut lookback = Lookback::new(evidence);
        while let Some(step) = lookback.next_step() {
            for (partition, offsets) in step {
                let log = &self.logs[&internal(TRANSACTIONS_TOPIC, partition)];
                for offset in offsets.start.0..offsets.end.0 {
                    lookback
                        .add(partition, Offset(offset), log[offset as usize].state.as_ref().unwrap())
                        .unwrap();
                }
            }
        }
        evidence.unprepared = lookback.unprepared();
        for (partition, journal) in &mut evidence.journals {
            if let Some(prepare) = lookback.first_prepare(*partition) {
                let name = internal(TRANSACTIONS_TOPIC, *partition);
                *journal = self.journal(&name, prepare..journal.offsets.end, 0, journal.settled_below);
            }
        }
    }

    /// Takes recent markers out of some trails: an application purges its input, or the cleaner leaves a hole after them.
    fn remove_markers(&mut self, case: &mut Case) {
        for (name, end) in case.ends.iter().filter(|(name, _)| is_saved(&name.topic)) {
            let read = self.commit(name, case.ends[&home_of(name)]).unwrap_or_default().min(*end);
            let mut trail = Trail::default();
            match self.random.u8(..6) {
                0 => {
                    let start = Offset(self.random.i64(0..=2 * read.0)).min(read);
                    trail = Trail::new(start, Earlier::Finished);
                    case.starts.insert(name.clone(), start);
                }
                1 if self.committed(name, *end).1 == *end => {
                    self.extend_trail(&mut trail, name, *end);
                    trail.offsets.end = end.plus(-1);
                    trail.reach(*end);
                }
                _ => continue,
            }
            self.extend_trail(&mut trail, name, *end);
            case.evidence.trails.insert(name.clone(), Cow::Owned(trail));
        }
    }

    /// Returns the first promise that the saved logs break under a cut. All that was committed at the tick `sure` must stay.
    fn judge(&self, case: &Case, cut: &Cut, sure: i64) -> Result<(), &'static str> {
        let mut transactions = [BTreeSet::new(), BTreeSet::new()];
        let mut consumed = Vec::new();
        let mut processed = Vec::new();
        for (name, log) in self.logs.iter().filter(|(name, _)| is_saved(&name.topic)) {
            let committed = self.committed(name, case.ends[name]).0;
            let mut groups = case.groups[&name.topic].clone();
            change_commits(&mut groups, cut.commits.get(&name.topic).cloned().unwrap_or_default());
            let commit =
                groups.get(&name.topic).and_then(|own| own.get(&name.partition)).map(|commit| commit.offset);
            for (entry, event) in log.iter().filter_map(|entry| Some((entry, entry.event?))) {
                if event.kind != TxnEventKind::Data {
                    continue;
                }
                let first = cut.firsts.get(name).and_then(|firsts| firsts.get(&event.producer));
                let is_committed = committed.binary_search(&event.offset).is_ok();
                let is_shown = is_committed && first.is_none_or(|first| event.offset < *first);
                if is_committed && !is_shown && entry.tick < sure {
                    return Err("an old record is left out");
                }
                let is_deleted = case.starts.get(name).is_some_and(|start| event.offset < *start);
                if is_deleted && is_shown && Some(event.offset) >= commit {
                    return Err("a group goes on before its log");
                }
                transactions[usize::from(is_shown)].insert(entry.transaction);
                consumed
                    .extend((is_shown && Some(event.offset) < commit).then(|| (name.clone(), event.offset)));
                processed.extend(entry.place.clone().filter(|_| is_shown));
            }
        }
        processed.sort();
        match transactions[0].is_disjoint(&transactions[1]) {
            false => Err("half a transaction"),
            true if consumed != processed => Err("the groups don't agree with the output"),
            true => Ok(()),
        }
    }
}

impl Case {
    fn cut(&self) -> Option<Cut> {
        rules::find(
            &self.evidence,
            &self.groups.iter().map(|(topic, commits)| (topic.as_str(), commits)).collect(),
        )
        .ok()
    }
}

/// Asserts the law, and that doubt is not the usual answer. It is the only right one for some producers that work like a clock.
fn check(new: impl Fn(u64) -> Model, take: fn(&mut Model) -> Case) {
    let seeds = scaled(300_u64).max(30);
    let mut mended = 0;
    let mut doubtful = 0;
    for seed in 0..seeds {
        let mut model = new(seed);
        model.pass(if seed % 4 == 0 { 20 } else { 400 });
        for _ in 0..3 {
            let sure = model.tick - 250 * model.pace;
            let case = take(&mut model);
            let Some(cut) = case.cut() else {
                doubtful += u64::from(!model.is_regular);
                continue;
            };
            assert_eq!(model.judge(&case, &cut, sure), Ok(()), "seed {seed}: {cut:?}");
            mended += u64::from(model.judge(&case, &Cut::default(), sure).is_err());
        }
    }
    assert!(
        mended > seeds && doubtful < mended,
        "of {} cases, {mended} are mended and {doubtful} in doubt",
        3 * seeds
    );
}

#[test]
fn a_cut_of_a_running_cluster_is_never_wrong_whatever_the_skew_of_the_clocks() {
    check(|seed| Model::new(seed, &[1, 3, 20], &[0, 2, 50, 1000, 60_000, 86_400_000]), Model::back_up);
}

#[test]
fn a_cut_of_disks_is_never_wrong_within_the_limit_of_the_clocks() {
    check(|seed| Model::new(seed, &[5, 1000, 3000], &[0, 2, 1000, MAX_SKEW_MS / 2 - 500]), Model::lose_disks);
}

#[test]
fn a_cut_of_disks_is_never_wrong_after_purges_and_compaction() {
    let mut checked = 0;
    // Few seeds give a cut after a purge, so a sample of them would check none.
    for seed in 0..1000 {
        let mut model = Model::new(seed, &[5, 3000], &[0, 1000]);
        model.pass([0, 10, 200][seed as usize % 3]);
        let mut case = model.lose_disks();
        model.remove_markers(&mut case);
        if let Some(cut) = case.cut() {
            assert_eq!(model.judge(&case, &cut, 0), Ok(()), "seed {seed}: {cut:?}");
            checked += usize::from(case.starts.values().any(|start| *start > Offset(0)));
        }
    }
    assert!(checked > 0);
}

#[test]
fn a_cut_that_names_no_assumption_is_right_even_if_clocks_jump() {
    let mut checked = 0;
    for seed in 0..200 {
        let mut model = Model::new(seed, &[3], &[1000]);
        model.has_jumping_clocks = true;
        let case = model.back_up();
        if let Some(cut) = case.cut().filter(|cut| !cut.needs_clocks) {
            assert_eq!(model.judge(&case, &cut, 0), Ok(()), "seed {seed}");
            checked += usize::from(!cut.hidden.is_empty());
        }
    }
    assert!(checked > 10);
}

#[test]
fn a_cut_is_never_wrong_if_open_transactions_are_older_than_the_journals() {
    let mut checked = [0, 0];
    let mut needed_prepare = 0;
    for seed in 0..400 {
        let source = seed as usize % 2;
        let mut model = Model::new(seed, &[3000], &[0, 1000]);
        model.pass(60);
        model.stall_a_producer();
        model.pass(100);
        let mut case = [Model::back_up, Model::lose_disks][source](&mut model);
        if !matches!(case.evidence.check(), Err(Doubt::UnknownProducer(..))) {
            continue;
        }
        // Some cases must go wrong without a search, or the law would prove nothing.
        case.evidence.unprepared = Lookback::new(&case.evidence).unprepared();
        needed_prepare += usize::from(case.cut().is_some_and(|cut| model.judge(&case, &cut, 0).is_err()));
        case.evidence.unprepared.clear();
        model.look_back(&mut case.evidence);
        if let Some(cut) = case.cut() {
            assert_eq!(model.judge(&case, &cut, 0), Ok(()), "seed {seed}: {cut:?}");
            checked[source] += 1;
        }
    }
    assert!(checked.iter().all(|count| *count > 10) && needed_prepare > 3, "{checked:?}, {needed_prepare}");
}

/// The cleaner may have removed a Prepare record in favour of one after the journal's end.
#[test]
fn a_journal_proves_that_a_producer_has_no_record_only_if_it_is_not_compacted() {
    for first in [0, 1] {
        let mut trail = Trail::default();
        trail.open.insert(ProducerId(7), Offset(0));
        let mut journal = Journal::new(Offset(0), Offset(0), Offset(2));
        journal.add(Offset(first), Stamp { time: Timestamp(START_MS), leader_epoch: None }, None);
        let mut evidence = Evidence::default();
        evidence.trails.insert(internal("0", 0), Cow::Owned(trail));
        evidence.journals.insert(0, journal);
        assert_eq!(matches!(evidence.check(), Err(Doubt::UnknownProducer(..))), first > 0);
    }
}

const BUSY_END: Offset = Offset(5_000_000_000);

/// Returns a search for one producer in 50 long partitions, and that producer's record.
fn search_of_busy_cluster() -> (Lookback, TransactionalId) {
    let producer = ProducerId(7);
    let mut trail = Trail::default();
    trail.open.insert(producer, Offset(0));
    let mut evidence = Evidence::default();
    evidence.trails.insert(internal("0", 0), Cow::Owned(trail));
    for partition in 0..50 {
        let mut journal = Journal::new(BUSY_END, Offset(0), BUSY_END);
        journal.add(BUSY_END, Stamp { time: Timestamp(START_MS), leader_epoch: None }, None);
        evidence.journals.insert(partition, journal);
    }
    let state = TransactionalId {
        id: "sink".to_owned(),
        producer,
        epoch: 0,
        state: "Ongoing".to_owned(),
        started: None,
        partitions: BTreeSet::new(),
        timeout_ms: None,
    };
    (Lookback::new(&evidence), state)
}

/// The transaction is a minute old. All earlier records are hardly older, which is the worst case.
#[test]
fn a_search_goes_back_by_a_million_records_however_the_partitions_share_them() {
    for seed in 0..500 {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut newer = [0; 50];
        let busy = random.usize(1..=50);
        let shares = random.choice([1, 4, 50, 1000]).unwrap();
        (0..shares).for_each(|_| newer[random.usize(..busy)] += 1_000_000 / shares);
        let home = random.usize(..busy);
        let wanted = BUSY_END.plus(-1 - newer[home]);
        let (mut lookback, state) = search_of_busy_cluster();
        let mut steps = 0;
        while let Some(step) = lookback.next_step() {
            for (partition, offsets) in step {
                let age = (BUSY_END.0 - offsets.start.0) * 60_000 / (newer[partition as usize] + 1);
                lookback.count(
                    partition,
                    Timestamp(START_MS - age.min(60_001)),
                    offsets.end.0 - offsets.start.0,
                );
                if partition as usize == home && offsets.contains(&wanted) {
                    lookback.add(partition, wanted, &state).unwrap();
                }
            }
            steps += 1;
            assert!(steps <= 20 && !lookback.is_beyond_limit(), "seed {seed}");
        }
        assert!(lookback.has_found_all(), "seed {seed}");
    }
}

#[test]
fn a_search_crosses_compacted_offsets_in_few_steps_and_notices_the_cleaner() {
    let (mut lookback, state) = search_of_busy_cluster();
    assert_eq!(std::iter::from_fn(|| lookback.next_step()).take(9).count(), 3);
    assert!(matches!(lookback.add(0, BUSY_END.next(), &state), Err(Doubt::Overtaken)));
}

/// The input of such a commit may lie behind the ends, and so may its output.
#[test]
fn a_commit_without_a_transaction_counts_only_if_it_is_older_than_the_ends() {
    let mut checked = 0;
    for seed in 0..20 {
        let mut model = Model::new(seed, &[3], &[0]);
        let mut case = model.back_up();
        let Some(before) = case.cut() else { continue };
        for group in ["0", "plain"] {
            let commit = Some(Commit { offset: Offset(999), metadata: String::new() });
            case.evidence.commits.entry(0).or_default().add(
                Offset(9999),
                None,
                (group.to_owned(), internal("0", 0)),
                commit,
            );
        }
        assert_eq!(case.cut().unwrap().commits, before.commits);
        checked += before.commits.len();
    }
    assert!(checked > 0);
}
