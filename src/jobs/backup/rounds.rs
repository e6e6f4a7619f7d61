//! Reads the groups and then all partitions, until one such round gives a state from which applications can go on.
//!
//! Most runs take one round. Another one follows if a compacted partition had to go on to a later end, if Kafka Streams has purged
//! records whose output may lie behind the ends, or if the cut is in doubt. It fetches only what was written since.

use super::draft::DraftRun;
use super::lane::{Lane, Precedence, Step};
use super::leftovers::Leftovers;
use super::segment::Publisher;
use super::streams::own_commit;
use super::waves::Waves;
use crate::archive::backup::manifest::Verdict;
use crate::archive::backup::topics::{Log, change_commits};
use crate::jobs::cut::evidence::Doubt;
use crate::jobs::cut::live::Watch;
use crate::jobs::cut::rules::Cut;
use crate::net::retry::Pauses;
use crate::units::Offset;
use crate::write::append::now;

const MAX_ROUNDS: usize = 24;
/// So many of them may end with a doubt about the cut.
const MAX_DOUBTS: usize = 8;
/// Transactions were active if one has ended so shortly before the run.
const ACTIVE_MS: i64 = 60_000;

/// `None` if no transactions were expected.
pub(super) type Watching<'a> = Option<Result<Watch<'a>, Doubt>>;

impl<'a> DraftRun<'a> {
    pub(super) fn begin_first_round(&mut self, topics: &[String]) -> Watching<'a> {
        let is_expected = self.previous.is_none() || self.logs_of(topics).any(|log| log.has_transactions);
        let watch = is_expected.then(|| Watch::before_groups(self.opened));
        self.save_groups(topics);
        watch
    }

    pub(super) fn logs_of(&self, topics: &[String]) -> impl Iterator<Item = &Log> {
        topics.iter().filter_map(|name| self.topics.current.get(name)).flat_map(|topic| topic.logs.values())
    }

    /// Returns when all segments are durable.
    pub(super) fn read_in_rounds(
        &mut self,
        topics: &[String],
        lanes: &mut [Lane],
        watch: Watching<'a>,
        leftovers: &Leftovers,
    ) -> anyhow::Result<()> {
        let begun = now();
        let mut cut = Ok(Cut::default());
        Publisher::run(self.store, self.number, |publisher| {
            cut = self.take_rounds(topics, &mut Waves::new(self, publisher, lanes, leftovers), watch)?;
            Ok(())
        })?;
        self.topics.group_warnings.iter().for_each(|warning| self.observer.warn(warning));
        self.faults.extend_from_slice(&self.topics.group_faults);
        match cut {
            _ if self.opened.source.backup().is_some() => self.copy_cut(topics, lanes),
            Ok(cut) => self.save_cut(cut, lanes),
            Err(doubt) => {
                if lanes.iter().any(|lane| lane.attempt.trail.is_active(begun.0 - ACTIVE_MS)) {
                    self.observer.warn(format!(
                        "transactions were active, and the run has no consistent cut: {doubt}. \
                         A restore may have half a transaction, and exactly-once applications may repeat output"
                    ));
                }
                self.verdict = Verdict::unknown(doubt.to_string());
            }
        }
        Ok(())
    }

    fn take_rounds(
        &mut self,
        topics: &[String],
        waves: &mut Waves<'_>,
        mut watch: Watching<'a>,
    ) -> anyhow::Result<Result<Cut, Doubt>> {
        let may_grow =
            waves.lanes.iter().any(|lane| lane.view.partition.is_live() || lane.view.partition.is_in_use());
        let mut ends_before_groups = ends_of(waves.lanes);
        let mut doubts = 0;
        let mut pauses = Pauses::new();
        add_anchors(waves, &watch);
        for round in 1..=MAX_ROUNDS {
            watch = read_round(waves, watch)?;
            let is_cleaned = may_grow && waves.lanes.iter().any(Lane::has_step);
            waves.finish()?;
            let cut = if is_cleaned { Err(Doubt::Overtaken) } else { self.find_cut(waves.lanes, &watch) };
            let may_pass = cut.as_ref().is_err_and(Doubt::may_pass);
            doubts += usize::from(may_pass && !is_cleaned);
            let is_last = !may_pass || doubts >= MAX_DOUBTS;
            let is_purged =
                is_last && may_grow && self.lacks_purged(waves.lanes, &ends_before_groups, cut.as_ref().ok());
            if is_last && !is_purged && !is_cleaned {
                return Ok(cut);
            }
            tracing::debug!(round, is_cleaned, is_purged, doubt = ?cut.as_ref().err(), "the round gives no consistent state");
            if may_pass && !is_cleaned && doubts > 1 {
                // A marker is late while its partition gets a new leader.
                std::thread::sleep(pauses.take());
            }
            // The first round may have taken hours. Later ones follow closely if the cleaner is at work, to leave it little time.
            if round < MAX_ROUNDS && (round == 1 || !is_cleaned) {
                watch = has_transactions(waves.lanes).then(|| Watch::before_groups(self.opened));
                add_anchors(waves, &watch);
                ends_before_groups = ends_of(waves.lanes);
                self.save_groups(topics);
            }
        }
        self.observer.warn(format!(
            "during {MAX_ROUNDS} attempts to read, {}. So the run may lack output that belongs to those records",
            Doubt::Overtaken
        ));
        for precedence in [Precedence::Compacted, Precedence::Other] {
            waves.reopen(|own| own == precedence);
            waves.finish()?;
        }
        Ok(Err(Doubt::Overtaken))
    }

    fn find_cut(&self, lanes: &[Lane], watch: &Watching<'_>) -> Result<Cut, Doubt> {
        if !has_transactions(lanes) {
            return Ok(Cut::default());
        }
        // The first transactions of these topics take another round, if that can watch them.
        let Some(watch) = watch else { return Watch::before_groups(self.opened).and(Err(Doubt::Unexpected)) };
        let watch = watch.as_ref().map_err(Doubt::clone)?;
        let read = lanes.iter().filter(|lane| lane.step == Step::Done);
        let trails = Vec::from_iter(read.map(|lane| (lane.name(), &lane.attempt.trail)));
        watch.cut(
            &trails,
            &self.topics.current.iter().map(|(name, topic)| (name.as_str(), &topic.commits)).collect(),
        )
    }

    /// Whether Streams has purged records that it would have to process again after a restore.
    fn lacks_purged(&self, lanes: &[Lane], earlier_ends: &[Offset], cut: Option<&Cut>) -> bool {
        lanes.iter().zip(earlier_ends).any(|(lane, earlier_end)| {
            let start = lane.attempt.log.start;
            let has_moved = start > lane.saved.as_ref().map_or(Offset(0), |saved| saved.start);
            // A cut may go back before the last reading of the groups.
            let may_matter = start > *earlier_end || cut.is_some() && lane.attempt.log.has_transactions;
            if !(lane.is_purged && has_moved && may_matter) {
                return false;
            }
            let topic = &lane.name().topic;
            let mut commits = self.topics.current[topic].commits.clone();
            change_commits(
                &mut commits,
                cut.and_then(|cut| cut.commits.get(topic)).cloned().unwrap_or_default(),
            );
            // The commits of an abandoned application have expired.
            own_commit(lane.name(), &commits)
                .map_or(start > *earlier_end, |(_, commit)| commit.offset < start)
        })
    }

    fn save_cut(&mut self, Cut { mut firsts, commits, needs_clocks, .. }: Cut, lanes: &mut [Lane]) {
        for lane in lanes {
            lane.attempt.log.cut = firsts.remove(lane.name()).into_iter().flatten().collect();
        }
        for (name, changes) in commits {
            self.topics.current.entry(name).or_default().cut_commits = changes;
        }
        self.verdict = Verdict::consistent(
            needs_clocks.then_some("no broker's clock has jumped around the time of the run"),
        );
    }

    /// A backup of a run has the same cut. The groups that it has read obey that already.
    fn copy_cut(&mut self, topics: &[String], lanes: &mut [Lane]) {
        let Some(run) = self.opened.source.backup() else { return };
        for lane in lanes.iter_mut().filter(|lane| lane.step == Step::Done) {
            let own = run
                .topics
                .current
                .get(&lane.name().topic)
                .and_then(|topic| topic.logs.get(&lane.name().partition));
            lane.attempt.log.cut = own.map(|log| log.cut.clone()).unwrap_or_default();
        }
        self.verdict = run.verdict(topics.iter().map(String::as_str));
    }
}

fn ends_of(lanes: &[Lane]) -> Vec<Offset> {
    lanes.iter().map(|lane| lane.attempt.log.end).collect()
}

fn has_transactions(lanes: &[Lane]) -> bool {
    lanes.iter().any(|lane| lane.attempt.log.has_transactions)
}

/// Reads all partitions up to their current ends.
fn read_round<'a>(waves: &mut Waves<'_>, watch: Watching<'a>) -> anyhow::Result<Watching<'a>> {
    let watch = watch.map(|watch| watch?.before_ends());
    add_anchors(waves, &watch);
    waves.reopen(|_| true);
    let queue = waves.plan();
    let mut later = None;
    std::thread::scope(|scope| {
        scope.spawn(|| later = watch.map(|watch| watch?.after_ends()));
        waves.read(queue)
    })?;
    Ok(later)
}

/// No batch may have been read since the watch last asked the coordinators.
fn add_anchors(waves: &mut Waves<'_>, watch: &Watching<'_>) {
    if let Some(Ok(watch)) = watch {
        waves.lanes.iter_mut().for_each(|lane| lane.attempt.trail.add_anchor(&watch.settled));
    }
}
