//! Chooses the committed transactions that a cut leaves out.
//!
//! | a transaction is left out if | otherwise |
//! |---|---|
//! | one of its partitions lacks its marker | half of it is there |
//! | an earlier one of its transactional id is left out | a producer's output has a hole |
//! | it commits an offset behind records that are missing, open or left out | output is there without its input |
//! | it commits a group's partition after one that is left out | a task that has moved skips input |

use std::collections::{BTreeMap, HashMap};
use std::ops::RangeInclusive;

use super::commit_log::{CommitLog, Entry};
use super::evidence::{Doubt, Evidence, internal};
use super::matching::{self, FUTURE, PAST, Rank, Sequence};
use super::trail::{Earlier, Marker};
use crate::archive::backup::topics::{Commit, CommitChanges, Commits};
use crate::catalog::coordinators::OFFSETS_TOPIC;
use crate::units::{Offset, PartitionId, ProducerId, TopicPartition};

/// The commits that were read before the ends of the logs, by topic.
pub(in crate::jobs) type Groups<'a> = BTreeMap<&'a str, &'a Commits>;

#[derive(Debug, Default)]
pub(in crate::jobs) struct Cut {
    /// The offset from which on each producer's transactions are left out. Open ones count too.
    pub(in crate::jobs) firsts: BTreeMap<TopicPartition, BTreeMap<ProducerId, Offset>>,
    /// The first record that is left out although its partition has the commit marker.
    pub(super) hidden: BTreeMap<TopicPartition, Offset>,
    /// By topic.
    pub(in crate::jobs) commits: BTreeMap<String, CommitChanges>,
    /// Whether only the brokers' times have told some transactions apart.
    pub(in crate::jobs) needs_clocks: bool,
}

struct Search<'a> {
    evidence: &'a Evidence<'a>,
    sequences: &'a [Sequence<'a>],
    /// The markers in `__consumer_offsets`.
    markers: HashMap<(PartitionId, Offset), (&'a Sequence<'a>, &'a RangeInclusive<Rank>)>,
    /// The first transaction that each owner loses.
    limits: HashMap<ProducerId, Rank>,
}

pub(super) fn find(evidence: &Evidence<'_>, groups: &Groups<'_>) -> Result<Cut, Doubt> {
    evidence.check()?;
    let mut sequences = matching::sequences(evidence);
    // A cut without clocks may leave out more, which only a next run makes up for.
    if evidence.horizon.is_none() {
        matching::match_without_clocks(&mut sequences);
        if let Ok(cut) = apply_rules(evidence, &sequences, groups) {
            return Ok(cut);
        }
    }
    matching::match_by_clocks(&mut sequences, evidence);
    Ok(Cut { needs_clocks: true, ..apply_rules(evidence, &sequences, groups)? })
}

fn apply_rules(
    evidence: &Evidence<'_>,
    sequences: &[Sequence<'_>],
    groups: &Groups<'_>,
) -> Result<Cut, Doubt> {
    let mut search = Search { evidence, sequences, markers: HashMap::new(), limits: HashMap::new() };
    for sequence in sequences {
        let reached = sequence.ranks.last().map_or(PAST, |ranks| *ranks.start());
        let lacking = sequence
            .transactions
            .iter()
            .find(|(rank, one)| one.is_commit && !one.is_settled && *rank > reached);
        search.leave_out(sequence, lacking.map_or(FUTURE, |(rank, _)| *rank));
        for (marker, ranks) in
            sequence.markers.iter().zip(&sequence.ranks).filter(|_| sequence.name.topic == OFFSETS_TOPIC)
        {
            search.markers.insert((sequence.name.partition, marker.offset), (sequence, ranks));
        }
    }
    while search.follow_commits()? || evidence.horizon.is_none() && search.avoid_ambiguity() {}
    sequences.iter().try_for_each(|sequence| search.check_reach(sequence))?;
    Ok(Cut { commits: search.commit_changes(groups)?, ..search.records() })
}

impl Search<'_> {
    /// Returns whether that is new.
    fn leave_out(&mut self, sequence: &Sequence<'_>, rank: Rank) -> bool {
        let limit = self.limits.entry(sequence.owner).or_insert(FUTURE);
        let is_new = rank < *limit;
        *limit = rank.min(*limit);
        is_new
    }

    fn may_be_left_out(&self, sequence: &Sequence<'_>, ranks: &RangeInclusive<Rank>) -> bool {
        *ranks.end() >= self.limits[&sequence.owner]
    }

    /// Returns the commit markers with records that may be left out, each with its lowest rank.
    fn lost_markers<'b>(&self, sequence: &'b Sequence<'_>) -> impl Iterator<Item = (&'b Marker, Rank)> {
        let all = sequence.markers.iter().zip(&sequence.ranks);
        all.filter(|(marker, ranks)| {
            marker.is_commit && marker.first.is_some() && self.may_be_left_out(sequence, ranks)
        })
        .map(|(marker, ranks)| (*marker, *ranks.start()))
    }

    /// Returns the cut so far, without the groups.
    fn records(&self) -> Cut {
        let mut cut = Cut::default();
        let with_open = self.evidence.trails.iter().filter(|(_, trail)| !trail.open.is_empty());
        cut.firsts.extend(with_open.map(|(name, trail)| (name.clone(), trail.open.clone())));
        for sequence in self.sequences {
            for (marker, _) in self.lost_markers(sequence) {
                let first = marker.first.unwrap_or(marker.offset);
                let own = cut
                    .firsts
                    .entry(sequence.name.clone())
                    .or_default()
                    .entry(marker.producer)
                    .or_insert(first);
                *own = first.min(*own);
                let hidden = cut.hidden.entry(sequence.name.clone()).or_insert(first);
                *hidden = first.min(*hidden);
            }
        }
        cut.firsts.retain(|name, _| name.topic != OFFSETS_TOPIC);
        cut.hidden.retain(|name, _| name.topic != OFFSETS_TOPIC);
        cut
    }

    /// Applies the last two rules once. Returns whether they have left out more.
    fn follow_commits(&mut self) -> Result<bool, Doubt> {
        let Cut { hidden, .. } = self.records();
        let Evidence { commits, trails, .. } = self.evidence;
        let mut has_changed = false;
        for (partition, log) in commits {
            for ((_, input), entries) in &log.entries {
                let end = trails.get(input).map_or(Offset(i64::MAX), |trail| trail.offsets.end);
                let stable =
                    trails.get(input).and_then(|trail| trail.open.values().min().copied()).unwrap_or(end);
                let mut follows_lost = false;
                for (commit, marker) in
                    entries.values().filter_map(|entry| entry.commit.as_ref().zip(entry.marker))
                {
                    let has_read_hidden =
                        hidden.get(input).is_some_and(|first| *first < commit.offset && commit.offset <= end);
                    let Some(&(sequence, ranks)) = self.markers.get(&(*partition, marker)) else {
                        if has_read_hidden || follows_lost {
                            return Err(Doubt::BeyondReach(internal(OFFSETS_TOPIC, *partition)));
                        }
                        continue;
                    };
                    // The input of a settled transaction is all there. Its offset may be that of a log which was truncated since.
                    let lacks_input = commit.offset > stable && !sequence.is_settled(*ranks.end());
                    if follows_lost || has_read_hidden || lacks_input {
                        has_changed |= self.leave_out(sequence, *ranks.start());
                    }
                    follows_lost |= self.may_be_left_out(sequence, ranks);
                }
            }
        }
        Ok(has_changed)
    }

    /// Leaves out all recent transactions that a marker at the cut may belong to. Only a backup does so, since its next run has them.
    fn avoid_ambiguity(&mut self) -> bool {
        let mut has_changed = false;
        for sequence in self.sequences {
            let lowest = self.lost_markers(sequence).map(|(_, lowest)| lowest).min();
            has_changed |=
                lowest.is_some_and(|rank| !sequence.is_settled(rank) && self.leave_out(sequence, rank));
        }
        has_changed
    }

    /// Fails unless the trail shows exactly where the transactions begin that are left out.
    fn check_reach(&self, sequence: &Sequence<'_>) -> Result<(), Doubt> {
        let Sequence { name, trail, transactions, markers, ranks, .. } = sequence;
        let limit = self.limits[&sequence.owner];
        if limit == PAST || self.lost_markers(sequence).any(|(_, lowest)| lowest < limit) {
            return Err(Doubt::Unmatched((*name).clone()));
        }
        let known =
            transactions.iter().find(|(rank, one)| *rank >= limit && one.is_commit).map(|(rank, _)| *rank);
        let unknown = ranks.last().map(|ranks| *ranks.end()).filter(|rank| *rank == FUTURE);
        let Some(lost) = known.or(unknown) else { return Ok(()) };
        let begins_in_trail = markers.first().zip(ranks.first()).is_some_and(|(marker, ranks)| {
            *ranks.end() < lost
                || Some(*ranks.end()) == known && marker.first.is_some() && trail.earlier == Earlier::Known
        });
        let is_anchored = sequence.is_anchored(lost);
        let is_reached = begins_in_trail
            || trail.offsets.start == Offset(0)
            || is_anchored && trail.earlier != Earlier::Unread;
        // The cleaner may have dropped a key's older value for one that is left out.
        if is_reached && (is_anchored || !trail.is_cleaned) {
            Ok(())
        } else {
            Err(Doubt::BeyondReach((*name).clone()))
        }
    }

    fn commit_changes(&self, groups: &Groups<'_>) -> Result<BTreeMap<String, CommitChanges>, Doubt> {
        let mut changes = BTreeMap::<_, CommitChanges>::new();
        for (partition, log) in &self.evidence.commits {
            for ((group, input), entries) in &log.entries {
                if !self.evidence.trails.contains_key(input)
                    || entries.values().all(|entry| entry.marker.is_none())
                {
                    continue;
                }
                let read = groups
                    .get(input.topic.as_str())
                    .and_then(|commits| commits.get(group)?.get(&input.partition));
                let last = self.last_commit((*partition, log), entries, read)?;
                if last.as_ref() != read {
                    changes
                        .entry(input.topic.clone())
                        .or_default()
                        .entry(group.clone())
                        .or_default()
                        .insert(input.partition, last);
                }
            }
        }
        Ok(changes)
    }

    /// Returns the last commit that stays. One without a transaction counts only if it is older than the ends, as `read` is.
    fn last_commit(
        &self,
        (partition, log): (PartitionId, &CommitLog),
        entries: &BTreeMap<Offset, Entry>,
        read: Option<&Commit>,
    ) -> Result<Option<Commit>, Doubt> {
        let stays = |(offset, entry): &(&Offset, &Entry)| match entry.marker {
            Some(marker) => self
                .markers
                .get(&(partition, marker))
                .is_none_or(|(sequence, ranks)| !self.may_be_left_out(sequence, ranks)),
            None => **offset < log.seen_below || entry.commit.as_ref() == read,
        };
        match entries.iter().rfind(stays) {
            Some((_, entry)) => Ok(entry.commit.clone()),
            None if entries.values().all(|entry| entry.commit.as_ref() != read) => Ok(read.cloned()),
            None if log.has_unread
                || self.evidence.trails[&internal(OFFSETS_TOPIC, partition)].is_cleaned =>
            {
                Err(Doubt::BeyondReach(internal(OFFSETS_TOPIC, partition)))
            }
            None => Ok(None),
        }
    }
}
