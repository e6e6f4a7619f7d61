//! The cut of a running cluster. The order of its questions takes the place of a common clock.
//!
//! | step | it proves |
//! |---|---|
//! | the last stable offsets of `__consumer_offsets` | the groups will show each earlier commit |
//! | the ends of `__transaction_state` | a later transaction has no marker in the batches that are saved so far |
//! | the groups | |
//! | the ends of `__transaction_state` | a transaction that is complete by then has all its markers in the logs |
//! | the ends of the logs, and of `__consumer_offsets` | |
//! | the ends of `__transaction_state` | each marker in the logs has its Prepare record before them |

use std::borrow::Cow;
use std::collections::HashMap;
use std::time::Duration;

use super::clocks::Leader;
use super::evidence::{Doubt, Evidence, internal};
use super::lookback::Lookback;
use super::reading::{self, MARGINS, Reading};
use super::rules::{Cut, Groups};
use super::trail::{Earlier, Positions, Trail};
use crate::catalog::coordinators::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use crate::client::{At, Cluster};
use crate::opened::source::Opened;
use crate::reader::plan::Plan;
use crate::units::TopicPartition;

/// An internal partition without a leader must not hold the backup up for long.
const PATIENCE: Duration = Duration::from_secs(10);

/// The positions of the internal topics around one reading of groups and ends.
pub(in crate::jobs) struct Watch<'a> {
    opened: &'a Opened,
    cluster: Cluster,
    stable_commits: Positions,
    begun: Positions,
    /// The last ends of `__transaction_state` before those of the logs.
    pub(in crate::jobs) settled: Positions,
    commit_logs: Vec<Plan>,
    journals: Vec<Plan>,
}

impl<'a> Watch<'a> {
    pub(in crate::jobs) fn before_groups(opened: &'a Opened) -> Result<Self, Doubt> {
        let cluster = opened.source.brokers().filter(|cluster| cluster.settings().replica.is_none());
        let cluster =
            cluster.ok_or_else(|| Doubt::Unreadable("the source is not a whole live cluster".to_owned()))?;
        if opened.source.tree().numbered(TRANSACTIONS_TOPIC).next().is_none() {
            return Err(Doubt::Hidden(TRANSACTIONS_TOPIC));
        }
        let cluster = cluster.with_timeout(PATIENCE);
        let stable_commits = positions(opened, &cluster, OFFSETS_TOPIC, At::Committed)?;
        let begun = positions(opened, &cluster, TRANSACTIONS_TOPIC, At::End)?;
        Ok(Self {
            opened,
            cluster,
            stable_commits,
            settled: begun.clone(),
            begun,
            commit_logs: Vec::new(),
            journals: Vec::new(),
        })
    }

    pub(in crate::jobs) fn before_ends(self) -> Result<Self, Doubt> {
        Ok(Self { settled: positions(self.opened, &self.cluster, TRANSACTIONS_TOPIC, At::End)?, ..self })
    }

    pub(in crate::jobs) fn after_ends(self) -> Result<Self, Doubt> {
        let commit_logs = reading::plans(self.opened, &[OFFSETS_TOPIC])?;
        let journals = reading::plans(self.opened, &[TRANSACTIONS_TOPIC])?;
        Ok(Self { commit_logs, journals, ..self })
    }

    /// Most doubts pass sooner with later ends than with wider margins.
    pub(in crate::jobs) fn cut(
        &self,
        trails: &[(&TopicPartition, &Trail)],
        groups: &Groups<'_>,
    ) -> Result<Cut, Doubt> {
        let is_worth_more =
            |doubt: &Doubt, margin| matches!(doubt, Doubt::Unmatched(_)) && margin == MARGINS[0];
        let read = |margin, lookback: &Lookback| self.read(trails, margin, lookback);
        reading::until_cut(self.opened, &self.journals, groups, read, is_worth_more)
    }

    fn read<'b>(
        &self,
        trails: &[(&TopicPartition, &'b Trail)],
        margin: i64,
        lookback: &Lookback,
    ) -> Result<Evidence<'b>, Doubt> {
        let trails = trails.iter().map(|(name, trail)| ((*name).clone(), Cow::Borrowed(*trail))).collect();
        let mut reading = Reading::new(Evidence { trails, leaders: self.leaders(), ..Evidence::default() });
        let own = |positions: &Positions, plan: &Plan| {
            positions.get(&plan.snapshot.partition.name.partition).copied().unwrap_or_default()
        };
        for plan in &self.journals {
            let prepare = lookback.first_prepare(plan.snapshot.partition.name.partition);
            let needed = prepare.unwrap_or_else(|| own(&self.begun, plan));
            reading.add_journal(plan, needed.plus(-margin)..plan.offsets.end, own(&self.settled, plan));
        }
        for plan in &self.commit_logs {
            let stable = own(&self.stable_commits, plan);
            let offsets = stable.plus(-margin)..plan.offsets.end;
            reading
                .add_commit_log(plan, offsets, stable, Earlier::Finished)
                .add_anchor_at(stable, &self.begun);
        }
        let evidence = reading.run(self.opened)?;
        let is_compacted = |plan: &Plan| evidence.trails[&plan.snapshot.partition.name].anchor().is_none();
        if self.commit_logs.iter().any(is_compacted) { Err(Doubt::Overtaken) } else { Ok(evidence) }
    }

    fn leaders(&self) -> HashMap<TopicPartition, Leader> {
        let mut leaders = HashMap::new();
        for topic in &self.cluster.last_metadata().topics {
            leaders.extend(topic.partitions.iter().filter_map(|one| {
                let name = TopicPartition { topic: topic.name.clone(), partition: one.id };
                Some((name, Leader { epoch: one.leader_epoch?.0, broker: one.leader? }))
            }));
        }
        leaders
    }
}

fn positions(opened: &Opened, cluster: &Cluster, topic: &str, at: At) -> Result<Positions, Doubt> {
    let names: Vec<_> =
        opened.source.tree().numbered(topic).map(|one| internal(topic, one.name.partition)).collect();
    let answers = names.iter().zip(cluster.offsets(&names, at)).map(|(name, answer)| {
        let answer = answer.map_err(|error| Doubt::Unreadable(error.to_string()))?;
        Ok((name.partition, answer.map(|(offset, _)| offset).unwrap_or_default()))
    });
    answers.collect::<Result<_, _>>().map(Positions::new)
}
