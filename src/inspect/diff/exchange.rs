//! Computes what a follower would truncate, without a broker. Follows `AbstractFetcherThread.getOffsetTruncationState`: the follower asks its
//! leader where its latest leader epoch ended (OffsetsForLeaderEpoch, KIP-101 and KIP-279). Since 2.7 the answers to fetches say the same (KIP-595).
//!
//! A new leader begins a new epoch at its log's end. So it can answer for every epoch that a follower may have.

use crate::format::checkpoint::EpochEntry;
use crate::log::derived::epochs::Epochs;
use crate::units::{LeaderEpoch, Offset};

/// The offsets and leader epochs of a broker's replica.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Replica<'a> {
    /// The log start offset.
    pub start: Offset,
    /// The log end offset.
    pub end: Offset,
    /// The high watermark, if it is known.
    pub high_watermark: Option<Offset>,
    /// The leader epochs.
    pub epochs: &'a Epochs,
}

/// The truncation that a follower would make.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct PredictedTruncation {
    /// The log end offset after the truncation.
    pub to: Offset,
    /// The follower's questions, in order.
    pub queries: Vec<EpochQuery>,
    /// The new log start offset, if the leader's log begins above the follower's end.
    pub begins_at: Option<Offset>,
}

/// A question of the follower, and the leader's answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct EpochQuery {
    /// The epoch whose end the follower asks for.
    pub epoch: LeaderEpoch,
    /// The leader's largest epoch that is not above it.
    pub answer: LeaderEpoch,
    /// Where the answered epoch ended on the leader.
    pub end: Offset,
    /// The offset to which the follower truncates for this answer.
    pub cut: Offset,
}

/// Computes what `follower` truncates before it fetches from `leader`.
pub(crate) fn truncation(follower: &Replica<'_>, leader: &Replica<'_>) -> PredictedTruncation {
    let mut leaders = leader.epochs.clone();
    let latest = follower.epochs.latest().max(leaders.latest()).map_or(0, |latest| latest.0);
    let (epoch, start_offset) = (LeaderEpoch(latest.saturating_add(1)), leader.end);
    leaders.assign(EpochEntry { epoch, start_offset });
    let (mut own, mut to, mut queries) = (follower.epochs.clone(), follower.end, Vec::new());
    if own.latest().is_none() {
        // A follower without epochs, as before 0.11, truncates to its high watermark.
        to = follower.high_watermark.map_or(to, |high_watermark| high_watermark.min(to)).min(leader.end);
    }
    while let Some(epoch) = own.latest() {
        let Some((answer, end)) = leaders.end_of(epoch, leader.end) else { break };
        let here = own.end_of(answer, to);
        let (cut, is_done) = match here {
            Some((known, end_here)) if known == answer => (end_here.min(end).min(to), true),
            Some((_, end_here)) => (end_here.min(to), false),
            None => (end.min(to), true),
        };
        queries.push(EpochQuery { epoch, answer, end, cut });
        let before = own.entries().len();
        to = cut;
        own.truncate_from_end(to);
        if is_done || own.entries().len() == before {
            break;
        }
    }
    let begins_at = (to < leader.start).then_some(leader.start);
    PredictedTruncation { to, queries, begins_at }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn epochs(entries: &[(i32, i64)]) -> Epochs {
        let entry = |&(epoch, start): &(i32, i64)| EpochEntry {
            epoch: LeaderEpoch(epoch),
            start_offset: Offset(start),
        };
        Epochs::from_entries(&entries.iter().map(entry).collect::<Vec<_>>())
    }

    fn cuts(follower: (&[(i32, i64)], i64), leader: (&[(i32, i64)], i64)) -> (i64, usize) {
        let (own, leaders) = (epochs(follower.0), epochs(leader.0));
        let of = |epochs, end| Replica { start: Offset(0), end: Offset(end), high_watermark: None, epochs };
        let predicted = truncation(&of(&own, follower.1), &of(&leaders, leader.1));
        (predicted.to.0, predicted.queries.len())
    }

    #[test]
    fn a_follower_truncates_records_that_its_leader_lacks() {
        assert_eq!(cuts((&[(0, 0), (2, 30)], 30), (&[(0, 0), (4, 17)], 22)), (17, 1));
        assert_eq!(cuts((&[(0, 0), (4, 17)], 22), (&[(0, 0), (2, 30)], 30)), (17, 1));
        assert_eq!(cuts((&[(0, 0)], 10), (&[(0, 0)], 20)), (10, 1), "it is only behind");
        assert_eq!(cuts((&[(0, 0)], 20), (&[(0, 0)], 10)), (10, 1));
        assert_eq!(cuts((&[(2, 0)], 5), (&[(4, 0)], 3)), (0, 1), "nothing in common");
    }

    /// The cases of KIP-279: unclean leaders in turn, so that one question is not enough.
    #[test]
    fn a_follower_asks_again_if_it_lacks_the_answered_epoch() {
        let follower: &[(i32, i64)] = &[(0, 0), (2, 10), (4, 20)];
        let leader: &[(i32, i64)] = &[(0, 0), (1, 8), (3, 25)];
        assert_eq!(cuts((follower, 40), (leader, 50)), (8, 3));
        assert_eq!(cuts((leader, 50), (follower, 40)), (8, 2));
    }

    #[test]
    fn a_follower_without_epochs_truncates_to_its_high_watermark() {
        let (none, some) = (Epochs::default(), epochs(&[(0, 0)]));
        let high_watermark = Some(Offset(7));
        let follower = Replica { start: Offset(0), end: Offset(9), high_watermark, epochs: &none };
        let leader = Replica { start: Offset(0), end: Offset(9), high_watermark, epochs: &some };
        assert_eq!(truncation(&follower, &leader).to, Offset(7));
    }

    /// A replica: the epoch of each record, and what its checkpoint has.
    #[derive(Clone, Default)]
    struct Log {
        records: Vec<i32>,
        epochs: Epochs,
    }

    impl Log {
        fn end(&self) -> i64 {
            i64::try_from(self.records.len()).unwrap()
        }

        fn replica(&self) -> Replica<'_> {
            let (start, end) = (Offset(0), Offset(self.end()));
            Replica { start, end, high_watermark: None, epochs: &self.epochs }
        }

        fn append(&mut self, epoch: i32) {
            self.assign(epoch);
            self.records.push(epoch);
        }

        fn assign(&mut self, epoch: i32) {
            self.epochs.assign(EpochEntry { epoch: LeaderEpoch(epoch), start_offset: Offset(self.end()) });
        }

        fn truncate(&mut self, to: Offset) {
            self.records.truncate(usize::try_from(to.0).unwrap());
            self.epochs.truncate_from_end(to);
        }
    }

    /// Elects random leaders, cleanly or not. After truncating, a follower must have exactly the records that it shares with its leader.
    #[test]
    fn after_any_elections_a_follower_keeps_exactly_the_common_records() {
        let mut seed = 1_u64;
        let mut below = |most: usize| {
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            usize::try_from(seed >> 33).unwrap() % most
        };
        let mut queries = [0; 5];
        for _ in 0..500 {
            let mut logs = [(); 4].map(|()| Log::default());
            for epoch in 0..12 {
                let leads = below(4);
                logs[leads].assign(epoch);
                for _ in 0..below(4) {
                    logs[leads].append(epoch);
                }
                let leader = logs[leads].clone();
                for follower in (0..4).filter(|number| *number != leads) {
                    // Some followers are down, and some fetch only a part.
                    if below(2) == 0 {
                        continue;
                    }
                    let log = &mut logs[follower];
                    let predicted = truncation(&log.replica(), &leader.replica());
                    let common = log.records.iter().zip(&leader.records).take_while(|(a, b)| a == b).count();
                    assert_eq!(
                        predicted.to.0,
                        i64::try_from(common).unwrap(),
                        "{:?} {:?}",
                        log.records,
                        leader.records
                    );
                    queries[predicted.queries.len().min(4)] += 1;
                    log.truncate(predicted.to);
                    for record in leader.records.iter().skip(common).take(below(6)) {
                        log.append(*record);
                    }
                }
            }
        }
        assert!(queries.iter().all(|count| *count > 0), "questions: {queries:?}");
    }
}
