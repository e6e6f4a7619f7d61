//! The start and the end of partitions, and offsets by time.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;

use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{ListOffsetsRequest, ListOffsetsResponse};

use super::api::{Api, MAX_TIMESTAMP};
use super::cluster::{Attempt, Cluster};
use super::error::{ClientError, ErrorKind};
use super::fetch::{FetchOptions, Isolation};
use super::metadata::BrokerId;
use super::targets::{FetchPosition, Parts, Target, by_topic, check_part, missing_part};
use crate::units::{Offset, Timestamp, TopicPartition};

/// A place in a partition whose offset the leader knows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum At {
    /// The first offset that can be read.
    Start,
    /// The high watermark: the offset after the last record that can be read.
    End,
    /// The last stable offset: every transaction below it is decided.
    Committed,
    /// The first record with this timestamp or a larger one.
    Time(Timestamp),
    /// The record with the largest timestamp. Brokers before 3.0 can't tell.
    MaxTimestamp,
}

/// An offset, and the timestamp of its record if a time was asked for. `None` if there is no such record.
type OffsetAnswer = Option<(Offset, Timestamp)>;

impl Cluster {
    /// Returns the offset of a place in the partition, and the timestamp of its record if the place is a time.
    /// There is no result if no record is that young.
    ///
    /// # Errors
    /// Of the kind `Gone` if the partition doesn't exist.
    pub fn offset(
        &self,
        partition: &TopicPartition,
        at: At,
    ) -> Result<Option<(Offset, Timestamp)>, ClientError> {
        let found = self.offsets(std::slice::from_ref(partition), at).pop();
        found.unwrap_or_else(|| Err(missing_part()))
    }

    /// Returns the offsets of many partitions, with one request to each broker. The results have the order of the
    /// partitions. A broker that can't be reached makes only its own partitions fail, but the call waits for it
    /// until the time limit.
    pub fn offsets(
        &self,
        partitions: &[TopicPartition],
        at: At,
    ) -> Vec<Result<Option<(Offset, Timestamp)>, ClientError>> {
        let mut results: Vec<Option<Result<OffsetAnswer, ClientError>>> = vec![None; partitions.len()];
        let finished = self.repeat(self.deadline(), |attempt| {
            let open = |result: &Option<Result<OffsetAnswer, ClientError>>| match result {
                None => true,
                Some(Err(error)) => error.is_passing(),
                Some(Ok(_)) => false,
            };
            let open: Vec<_> =
                (0..).zip(&results).filter(|(_, one)| open(one)).map(|(index, _)| index).collect();
            let mut passing = None;
            for (index, result) in self.offsets_once(attempt, partitions, &open, at) {
                passing =
                    passing.or_else(|| result.as_ref().err().filter(|error| error.is_passing()).cloned());
                if let Some(place) = results.get_mut(index) {
                    *place = Some(result);
                }
            }
            passing.map_or(Ok(()), Err)
        });
        // Without metadata no partition was asked about.
        let unknown = finished.err().unwrap_or_else(missing_part);
        let named = results.into_iter().zip(partitions).map(|(result, partition)| {
            let result = result.unwrap_or_else(|| Err(unknown.clone()));
            result.map_err(|error| error.in_request(ListOffsetsRequest::NAME, Some(partition)))
        });
        named.collect()
    }

    /// Returns the start and the end of each partition.
    pub(crate) fn offset_ranges(
        &self,
        partitions: &[TopicPartition],
    ) -> Result<Vec<Range<Offset>>, ClientError> {
        let offset = |answer: OffsetAnswer| answer.map_or(Offset(0), |(offset, _)| offset);
        let [starts, ends] = [At::Start, At::End].map(|at| self.offsets(partitions, at));
        starts.into_iter().zip(ends).map(|(start, end)| Ok(offset(start?)..offset(end?))).collect()
    }

    /// Asks one broker for any places in its partitions, in one round trip. The results have the order of `wanted`.
    ///
    /// The broker looks up the ends first and the starts last.
    pub(crate) fn offsets_from(
        &self,
        broker: BrokerId,
        wanted: &[(Target<'_>, At)],
    ) -> Result<Vec<Result<OffsetAnswer, ClientError>>, ClientError> {
        self.once(None, |attempt| self.offsets_in(attempt, broker, wanted))
    }

    /// Asks the leaders of the partitions with these indexes, all at the same time.
    fn offsets_once(
        &self,
        attempt: &Attempt,
        partitions: &[TopicPartition],
        indexes: &[usize],
        at: At,
    ) -> Vec<(usize, Result<OffsetAnswer, ClientError>)> {
        let mut results = Vec::with_capacity(indexes.len());
        let mut by_leader: BTreeMap<BrokerId, Vec<(usize, Target<'_>)>> = BTreeMap::new();
        for index in indexes {
            let Some(partition) = partitions.get(*index) else { continue };
            match self.target(attempt, partition) {
                Ok((leader, target)) => by_leader.entry(leader).or_default().push((*index, target)),
                Err(error) => results.push((*index, Err(error))),
            }
        }
        let ask = |leader, requested: &[(usize, Target<'_>)]| {
            let wanted: Vec<_> = requested.iter().map(|(_, target)| (*target, at)).collect();
            let answers = self.offsets_in(attempt, leader, &wanted);
            let answers = answers.unwrap_or_else(|error| vec![Err(error); wanted.len()]);
            requested.iter().map(|(index, _)| *index).zip(answers).collect::<Vec<_>>()
        };
        std::thread::scope(|scope| {
            let last = by_leader.pop_last();
            let others: Vec<_> =
                by_leader.iter().map(|(leader, requested)| scope.spawn(|| ask(*leader, requested))).collect();
            if let Some((leader, requested)) = &last {
                results.extend(ask(*leader, requested));
            }
            for other in others {
                results.extend(other.join().unwrap_or_default());
            }
        });
        results
    }

    fn offsets_in(
        &self,
        attempt: &Attempt,
        broker: BrokerId,
        wanted: &[(Target<'_>, At)],
    ) -> Result<Vec<Result<OffsetAnswer, ClientError>>, ClientError> {
        let mut results = vec![Err(missing_part()); wanted.len()];
        let mut rounds = rounds(wanted);
        let ask = |rounds: &[Vec<usize>]| {
            let requests: Vec<_> = rounds.iter().map(|round| self.offsets_request(wanted, round)).collect();
            self.ask_all(attempt, broker, &requests)
        };
        let answers = match ask(&rounds) {
            // An old broker can't tell the largest timestamp, but the other places.
            Err(error) if error.kind() == ErrorKind::Unsupported => {
                results.fill(Err(error));
                rounds.retain(|round| round.iter().all(|index| wanted[*index].1 != At::MaxTimestamp));
                ask(&rounds)?
            }
            answers => answers?,
        };
        for (round, answer) in rounds.iter().zip(&answers) {
            let partitions = round.iter().map(|index| wanted[*index].0.partition);
            for (index, result) in round.iter().zip(read_offsets(answer, partitions, (attempt, broker))) {
                results[*index] = result;
            }
        }
        if self.settings().replica.is_some() {
            for at in [At::Committed, At::End] {
                self.make_readable(attempt, broker, at, wanted, &mut results)?;
            }
        }
        Ok(results)
    }

    fn offsets_request(&self, wanted: &[(Target<'_>, At)], round: &[usize]) -> ListOffsetsRequest {
        let round = round.iter().map(|index| wanted[*index]);
        let is_committed = round.clone().any(|(_, at)| at == At::Committed);
        let parts = round.map(|(target, at)| {
            let part = ListOffsetsPartition::default()
                .with_partition_index(target.partition.partition)
                .with_current_leader_epoch(target.epoch_number())
                .with_timestamp(at.timestamp());
            (target.partition, part)
        });
        let topic = |(name, parts)| ListOffsetsTopic::default().with_name(name).with_partitions(parts);
        ListOffsetsRequest::default()
            .with_replica_id(self.replica_id().into())
            .with_isolation_level(i8::from(is_committed))
            .with_topics(by_topic(parts).into_iter().map(topic).collect())
    }

    /// Corrects the ends that a single replica reports. They are the ends of its logs, but the replica only sends records
    /// below its high watermark.
    fn make_readable(
        &self,
        attempt: &Attempt,
        broker: BrokerId,
        at: At,
        wanted: &[(Target<'_>, At)],
        results: &mut [Result<OffsetAnswer, ClientError>],
    ) -> Result<(), ClientError> {
        let ends = wanted.iter().zip(results).filter(|((_, place), _)| *place == at);
        let ends = ends.filter_map(|((target, _), result)| {
            let (from, _) = (*result.as_ref().ok()?)?;
            Some((FetchPosition { target: *target, from, max_bytes: 1 }, result))
        });
        let (positions, results): (Vec<_>, Vec<_>) = ends.unzip();
        if positions.is_empty() {
            return Ok(());
        }
        let options =
            FetchOptions { max_bytes: 1, isolation: Isolation::ReadCommitted, ..FetchOptions::default() };
        let answer = self.fetch_in(attempt, broker, &positions, options, None)?;
        for (result, fetched) in results.into_iter().zip(answer.partitions) {
            *result = fetched.and_then(|fetched| {
                let throttled = || ClientError::new(ErrorKind::TimedOut, "the broker throttles this client");
                let fetched = fetched.ok_or_else(throttled)?;
                let end = if at == At::End { fetched.high_watermark } else { fetched.last_stable };
                Ok(Some((end, Timestamp::NONE)))
            });
        }
        Ok(())
    }
}

impl At {
    fn timestamp(self) -> i64 {
        match self {
            Self::Start => -2,
            Self::End | Self::Committed => -1,
            Self::MaxTimestamp => MAX_TIMESTAMP,
            // Negative numbers have other meanings, and no record has a negative timestamp.
            Self::Time(time) => time.0.max(0),
        }
    }

    /// Places of one rank can share a request. Lower ranks are requested first, so the end covers the markers of all
    /// transactions below the last stable offset.
    const fn rank(self) -> u8 {
        match self {
            Self::Committed => 0,
            Self::End => 1,
            Self::MaxTimestamp => 2,
            Self::Time(_) => 3,
            Self::Start => 4,
        }
    }
}

/// Divides the indexes of `wanted` among requests, since a request may name a partition only once.
fn rounds(wanted: &[(Target<'_>, At)]) -> Vec<Vec<usize>> {
    let mut counts: HashMap<(&TopicPartition, u8), usize> = HashMap::new();
    let mut rounds: BTreeMap<(u8, usize), Vec<usize>> = BTreeMap::new();
    for (index, (target, at)) in wanted.iter().enumerate() {
        let count = counts.entry((target.partition, at.rank())).or_default();
        rounds.entry((at.rank(), *count)).or_default().push(index);
        *count += 1;
    }
    rounds.into_values().collect()
}

fn read_offsets<'a>(
    answer: &ListOffsetsResponse,
    partitions: impl Iterator<Item = &'a TopicPartition>,
    sender: (&Attempt, BrokerId),
) -> Vec<Result<OffsetAnswer, ClientError>> {
    let topics = answer.topics.iter().map(|topic| (&topic.name, &topic.partitions));
    let parts = Parts::new(topics, |part| part.partition_index);
    let read = |partition| {
        let part = parts.get(partition).ok_or_else(missing_part)?;
        check_part(part.error_code, ListOffsetsRequest::NAME, partition, sender)?;
        Ok((part.offset >= 0).then_some((Offset(part.offset), Timestamp(part.timestamp))))
    };
    partitions.map(read).collect()
}
