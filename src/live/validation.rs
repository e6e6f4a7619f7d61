//! Finds out whether the cluster still has the records that were fetched, as Kafka's consumer does (KIP-320).
//!
//! Two logs that have a batch with the same offset and leader epoch are equal up to it. So it is enough to ask a new leader where
//! the epoch of the last run ends in its log. Without epochs, topic ids or the leader, the last batch is fetched and compared.
//!
//! An empty answer, a time-out or a new leader never drops a run.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use crate::client::{At, BrokerId, ClientError, EpochEnd, FetchPosition, Fetched};
use crate::format::batch::{Batch, Header};
use crate::live::check::{LastBatch, entries, fingerprint};
use crate::live::failures::{Failure, is_out_of_range};
use crate::live::offsets::Asked;
use crate::live::partition::{ClusterPartition, Term};
use crate::live::runs::Run;
use crate::live::shared::Shared;
use crate::units::{LeaderEpoch, Offset};

/// Offsets that were seen, and that the log of `term` may lack.
#[derive(Debug, Clone)]
pub(super) struct Claim<'a> {
    pub(super) partition: &'a ClusterPartition,
    pub(super) term: Term,
    /// The first offset that is lost if the claim is wrong and nothing tells more.
    pub(super) from: Offset,
    pub(super) next: Offset,
    pub(super) evidence: Evidence,
    /// The run that has the batch of the evidence.
    pub(super) run: Option<Arc<Run>>,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Evidence {
    /// The last batch before `next`.
    Batch(LastBatch),
    /// The leader of this epoch has reported `next` as the end.
    End(Option<LeaderEpoch>),
}

/// The offset from which the log has other records; `None` if the claim is right.
type Verdict = Result<Option<Offset>, Failure>;

impl Shared {
    /// Drops the runs that the partitions' leaders don't have. A partition that can't be validated gets an error as its answer.
    pub(super) fn validate(&self, broker: BrokerId, asked: &mut [Asked]) {
        let mut open: Vec<&mut Asked> = asked.iter_mut().filter(|one| begin_validation(one)).collect();
        // Runs come first, since they show more exactly where the logs part.
        let mut with_runs: Vec<&mut Asked> = open.iter_mut().map(|one| &mut **one).collect();
        while !with_runs.is_empty() {
            with_runs = self.test_claims(broker, with_runs, claim_of_last_run);
        }
        self.test_claims(broker, open, claim_of_end);
    }

    /// Tests one claim of each partition. Returns the partitions that were truncated.
    fn test_claims<'a>(
        &self,
        broker: BrokerId,
        mut asked: Vec<&'a mut Asked>,
        claim: fn(&Asked) -> Option<Claim<'_>>,
    ) -> Vec<&'a mut Asked> {
        let claims: Vec<_> = asked.iter().map(|one| claim(one)).collect();
        let mut verdicts =
            self.judge(broker, &claims.iter().flatten().cloned().collect::<Vec<_>>()).into_iter();
        let verdicts: Vec<_> =
            claims.iter().map(|claim| claim.as_ref().and_then(|_| verdicts.next())).collect();
        let mut verdicts = verdicts.into_iter();
        asked.retain_mut(|one| match verdicts.next().flatten() {
            Some(Ok(Some(offset))) => {
                let offset = self.end_of_common_epoch(one).unwrap_or(offset);
                tracing::info!(partition = %one.partition.info.name, %offset, "the cluster has replaced records");
                one.partition.state.lock().truncate(offset);
                true
            }
            Some(Err(failure)) => {
                one.answers = Err(failure);
                false
            }
            Some(Ok(None)) | None => false,
        });
        asked
    }

    /// If the leader lacks the whole last epoch of the last run, returns where an epoch of both ends within that run. Readers
    /// of the records before it can go on.
    fn end_of_common_epoch(&self, asked: &Asked) -> Option<Offset> {
        let state = asked.partition.state.lock();
        let (run, last) = state.runs.iter().rev().find_map(|run| Some((run.clone(), run.extent().last?)))?;
        let common = *state
            .epoch_ends
            .get(&(asked.term.epoch, last.epoch?))
            .filter(|found| Some(found.epoch) < last.epoch)?;
        drop(state);
        let bytes = run.read_all(&self.cache)?;
        let headers = entries(&bytes).filter_map(|entry| Header::peek(entry).ok());
        let own = headers
            .filter(|header| header.leader_epoch == Some(common.epoch) && header.first_known() < common.end);
        Some(own.last()?.last_offset.next().min(common.end))
    }

    /// Tests claims about different partitions of one broker.
    pub(super) fn judge(&self, broker: BrokerId, claims: &[Claim<'_>]) -> Vec<Verdict> {
        let mut verdicts: Vec<Option<Verdict>> =
            claims.iter().map(|claim| claim.known_verdict().map(Ok)).collect();
        self.judge_by_epochs(broker, claims, &mut verdicts);
        self.judge_by_batches(broker, claims, &mut verdicts);
        let unanswered =
            || Err(Failure::new(io::ErrorKind::TimedOut, "the broker doesn't send a batch to compare"));
        verdicts.into_iter().map(|verdict| verdict.unwrap_or_else(unanswered)).collect()
    }

    fn judge_by_epochs(&self, broker: BrokerId, claims: &[Claim<'_>], verdicts: &mut [Option<Verdict>]) {
        let open = claims.iter().zip(verdicts).filter(|(_, verdict)| verdict.is_none());
        let open: Vec<_> =
            open.filter_map(|(claim, verdict)| Some((claim, claim.epoch()?, verdict))).collect();
        if open.is_empty() {
            return;
        }
        let wanted: Vec<_> =
            open.iter().map(|(claim, epoch, _)| (claim.partition.target(claim.term), *epoch)).collect();
        let answers = self.cluster.ends_of_epochs(broker, &wanted);
        let answers = answers.unwrap_or_else(|error| vec![Err(error); wanted.len()]);
        for ((claim, epoch, verdict), answer) in open.into_iter().zip(answers) {
            match answer {
                Ok(Some(end)) => {
                    claim.partition.state.lock().epoch_ends.insert((claim.term.epoch, epoch), end);
                    *verdict = Some(Ok(claim.verdict(epoch, end)));
                }
                Err(error) if error.is_passing() => *verdict = Some(Err(Failure::from(&error))),
                // Brokers before 2.3 don't answer consumers.
                Ok(None) | Err(_) => {}
            }
        }
    }

    fn judge_by_batches(&self, broker: BrokerId, claims: &[Claim<'_>], verdicts: &mut [Option<Verdict>]) {
        let open: Vec<_> = claims.iter().zip(verdicts).filter(|(_, verdict)| verdict.is_none()).collect();
        if open.is_empty() {
            return;
        }
        let positions: Vec<_> = open.iter().map(|(claim, _)| claim.position()).collect();
        let options = self.fetch_options(Duration::ZERO);
        let answers = self.cluster.fetch_from(broker, &positions, options, None);
        let answers = answers.map_or_else(|error| vec![Err(error); open.len()], |answer| answer.partitions);
        for ((claim, verdict), answer) in open.into_iter().zip(answers) {
            *verdict = claim.compare(answer, self);
        }
    }
}

/// Returns whether the runs of a partition have to be validated before its answers are taken.
fn begin_validation(asked: &Asked) -> bool {
    let mut state = asked.partition.state.lock();
    let is_due = asked.partition.needs_validation(&state, asked.term) || asked.has_shrunk();
    if is_due {
        state.epoch_ends.clear();
    }
    is_due && asked.offset(At::End).is_some()
}

fn claim_of_last_run(asked: &Asked) -> Option<Claim<'_>> {
    let start = asked.offset(At::Start)?;
    let state = asked.partition.state.lock();
    let (run, last) = state.runs.iter().rev().find_map(|run| Some((run.clone(), run.extent().last?)))?;
    // Retention has deleted this batch, and all before it.
    let (next, evidence) = (last.offset.next(), Evidence::Batch(last));
    (start < next).then_some(Claim {
        partition: &asked.partition,
        term: asked.term,
        from: run.from,
        next,
        evidence,
        run: Some(run),
    })
}

/// A follower may wait at an end before which nothing was fetched.
fn claim_of_end(asked: &Asked) -> Option<Claim<'_>> {
    let (start, end) = (asked.offset(At::Start)?, asked.offset(At::End)?);
    let old = asked.partition.state.lock().bounds?;
    let evidence = Evidence::End(old.term.epoch);
    let claim = Claim {
        partition: &asked.partition,
        term: asked.term,
        from: end.min(old.end),
        next: old.end,
        evidence,
        run: None,
    };
    // Without an epoch, only an end that has fallen shows a truncation.
    (start < old.end && (end < old.end || claim.epoch().is_some())).then_some(claim)
}

impl Claim<'_> {
    /// Returns the epoch that the leader can be asked about.
    fn epoch(&self) -> Option<LeaderEpoch> {
        let epoch = match self.evidence {
            Evidence::Batch(batch) => batch.epoch,
            Evidence::End(epoch) => epoch,
        };
        // A topic that is created again begins with the same epochs.
        let current = self.partition.target(self.term).epoch.filter(|_| self.partition.info.id.is_some())?;
        epoch.filter(|epoch| *epoch <= current)
    }

    fn known_verdict(&self) -> Option<Option<Offset>> {
        let (epoch, state) = (self.epoch()?, self.partition.state.lock());
        // The leader has all batches of its own epoch, up to the end that it has reported.
        let is_reported =
            !self.partition.needs_validation(&state, self.term) && self.next <= state.offsets().end;
        if Some(epoch) == self.term.epoch && is_reported && matches!(self.evidence, Evidence::Batch(_)) {
            return Some(None);
        }
        state.epoch_ends.get(&(self.term.epoch, epoch)).map(|end| self.verdict(epoch, *end))
    }

    fn verdict(&self, epoch: LeaderEpoch, found: EpochEnd) -> Option<Offset> {
        match self.evidence {
            // The leader has no batch of this epoch.
            Evidence::Batch(_) if found.epoch < epoch => Some(found.end.min(self.from)),
            _ => (found.end < self.next).then_some(found.end),
        }
    }

    fn position(&self) -> FetchPosition<'_> {
        let (from, len) = match self.evidence {
            Evidence::Batch(batch) => (batch.offset, batch.len),
            Evidence::End(_) => (self.next, 1),
        };
        FetchPosition {
            target: self.partition.target(self.term),
            from,
            max_bytes: i32::try_from(len).unwrap_or(i32::MAX),
        }
    }

    /// Returns `None` if the answer proves nothing.
    fn compare(&self, answer: Result<Option<Fetched>, ClientError>, shared: &Shared) -> Option<Verdict> {
        let is_right = match (answer, self.evidence) {
            (Err(error), _) if is_out_of_range(&error) => false,
            (Err(error), _) => return Some(Err(Failure::from(&error))),
            (Ok(fetched), Evidence::End(_)) => fetched.map(|_| true)?,
            (Ok(fetched), Evidence::Batch(batch)) => {
                let records = fetched?.records;
                let sent = entries(&records).next()?;
                let has_same_records = || shared.agrees_with(self.run.as_ref()?, &Batch::parse(sent).ok()?);
                fingerprint(0, sent) == batch.fingerprint || has_same_records() == Some(true)
            }
        };
        Some(Ok((!is_right).then_some(self.from)))
    }
}
