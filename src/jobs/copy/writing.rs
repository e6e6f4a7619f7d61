//! Stores the loads of a copy, saves its state, and begins again after a failure that may pass.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicUsize;
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail};

use super::loading::{self, Delivery, Ended};
use super::offset_map::OffsetMap;
use super::packing::{BatchCost, Packing};
use super::request::Request;
use super::source::Source;
use super::state::{OpenRequests, State, StateFile};
use super::topic;
use crate::decode::{Meanings, NewIds};
use crate::jobs::destination::{Destination, LazySource};
use crate::jobs::observer::{Observer, with_causes};
use crate::net::retry::Pauses;
use crate::opened::options::topic_configs::TopicConfigs;
use crate::opened::options::topic_options::TopicChoices;
use crate::units::{Offset, ProducerId, Timestamp};
use crate::write::append::appender::AppendError;
use crate::write::append::config::LogConfig;
use crate::write::append::send_queue::SendQueue;
use crate::write::append::topic_log::TopicLog;
use crate::write::append::topic_producer::{TopicProducer, code};
use crate::write::append::{now, repetition};

/// The shortest time between two saves of the state.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);

/// A copy whose topics exist.
pub(in crate::jobs) struct Transfer<'a> {
    pub(in crate::jobs) request: &'a Request,
    pub(in crate::jobs) source: &'a Source,
    pub(in crate::jobs) destination: &'a Destination<'a>,
    pub(in crate::jobs) topic: &'a str,
    /// Whether this run has created the destination's topic.
    pub(in crate::jobs) is_new_topic: bool,
    /// The configuration of the destination's topic.
    pub(in crate::jobs) configs: TopicConfigs,
    pub(in crate::jobs) file: &'a StateFile,
    pub(in crate::jobs) observer: Observer<'a>,
    pub(in crate::jobs) restoring: Option<&'a Restoring<'a>>,
}

/// The parts that a restore adds to a copy.
pub(in crate::jobs) struct Restoring<'a> {
    pub(in crate::jobs) map: &'a OffsetMap,
    pub(in crate::jobs) new_ids: &'a NewIds,
    /// See [`Packing::transfers`].
    pub(in crate::jobs) transfers: &'a AtomicUsize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    UnderWay,
    /// The copy has all that it was asked for, or has caught up with the source that it follows.
    Finished,
}

impl Transfer<'_> {
    fn meanings(&self) -> Option<Meanings> {
        let source =
            Some(self.source.opened.schemas_of(&self.source.topic)).filter(|schemas| schemas.has_places())?;
        let (destination, topic) =
            (LazySource::new(self.destination.spec, self.destination.config), self.topic.to_owned());
        Some(Meanings::new(source, move || Ok(destination.get()?.schemas_of(&topic))))
    }

    /// Opens the topic without the producer of the state.
    pub(in crate::jobs) fn plain_log(&self) -> anyhow::Result<TopicLog> {
        self.destination.log(self.topic, self.log_config())
    }

    /// Copies from the result of [`Self::first_state`] on.
    pub(in crate::jobs) fn run(self, mut state: State) -> anyhow::Result<State> {
        let plain = self.plain_log()?;
        // The plan of a restore has warned.
        if self.restoring.is_none() {
            self.warn_of_long_pause(&mut state);
        }
        self.warn_of_tombstones(state.open_doubt.take(), &mut state);
        if self.restoring.is_none() && self.configs.log_config().append_time {
            self.observer.warn(format!(
                "{} has message.timestamp.type=LogAppendTime, so the records lose their timestamps",
                self.topic
            ));
        }
        let timeout = self
            .destination
            .cluster
            .as_ref()
            .map_or(Duration::ZERO, |remote| remote.cluster.settings().timeout);
        let (mut deadline, mut pauses, mut retention_ms) = (None, Pauses::new(), self.retention_ms());
        let mut before = state.records();
        loop {
            let error = match self.attempt(&mut state, &mut retention_ms) {
                Ok(Ended::Done) => return self.finish(&plain, state),
                Ok(Ended::NewPartitions) => {
                    topic::prepare(self.source, self.destination, self.topic, self.request, self.observer)?;
                    self.note_description(&state)?;
                    self.add_partitions(&mut state, Some(&self.plain_log()?))?;
                    continue;
                }
                Err(error) => error,
            };
            if std::mem::replace(&mut before, state.records()) < state.records() {
                (deadline, pauses) = (None, Pauses::new());
            }
            let failure = match error.downcast_ref() {
                Some(AppendError::Unconfirmed { error }) => Some(error.clone()),
                _ => None,
            };
            if failure.is_none()
                || (self.observer.is_stopped)()
                || !pauses.sleep_before(*deadline.get_or_insert(Instant::now() + timeout), &error)
            {
                let cause = failure.map_or_else(|| with_causes(&error), |failure| failure.to_string());
                let job = if self.restoring.is_some() { "restore" } else { "copy" };
                bail!("{cause}. The {job} is incomplete; the same command with --resume continues it");
            }
            // Brokers before 2.5 refuse a producer that they have forgotten.
            state
                .producer
                .take_if(|_| failure.and_then(|failure| failure.code()) == Some(code::UNKNOWN_PRODUCER_ID));
            self.catch_up(&plain, &mut state)?;
        }
    }

    fn finish(&self, log: &TopicLog, mut state: State) -> anyhow::Result<State> {
        if state.open_requests == OpenRequests::None || self.destination.cluster.is_none() {
            return Ok(state);
        }
        self.check_for_late_batch(log, &mut state)?;
        if state.run.has_caught_up {
            state.open_requests = OpenRequests::None;
            self.file.write(&state)?;
        }
        Ok(state)
    }

    /// The broker of a stopped directory will go by its cluster's metadata, whatever the options say.
    fn retention_ms(&self) -> Option<u64> {
        // The plan of a restore has counted the expired records.
        if self.restoring.is_some() {
            return None;
        }
        if self.destination.cluster.is_some() || self.configs.id.is_none() {
            return self.configs.retention_of_own_times();
        }
        TopicConfigs::of(&TopicChoices::default(), self.destination.own_configs(self.topic))
            .retention_of_own_times()
    }

    fn log_config(&self) -> LogConfig {
        // A directory has no limit of its own, so it takes each record that the source has.
        let has_limit = self.destination.cluster.is_some()
            || self.configs.id.is_some()
            || self.configs.is_chosen("max.message.bytes");
        let config = self.configs.log_config();
        if has_limit { config } else { LogConfig { max_message_bytes: usize::MAX, ..config } }
    }

    /// Copies from the state on. `retention_ms` is taken when the user is warned of it.
    fn attempt(&self, state: &mut State, retention_ms: &mut Option<u64>) -> anyhow::Result<Ended> {
        let log = self.open_log(state)?;
        let planned = self.source.time_of_ends();
        let (pieces, offsets) = self.pieces(state)?;
        // A request that has failed since the copy caught up is still to be sent again.
        state.run.has_caught_up = false;
        let earlier_requests = state.open_requests;
        state.open_requests = earlier_requests.max(OpenRequests::OfThisProducer);
        self.save(state, Stage::UnderWay)?;
        if self.restoring.is_none() {
            self.observer.begin("copying", offsets);
        }
        let packing = self.packing(&log, state);
        let mut save_at = Instant::now() + SAVE_INTERVAL;
        let ended = loading::run(self.source, &packing, pieces, self.observer.is_stopped, |delivery| {
            let is_expired = |ms: &mut u64| {
                delivery.oldest.is_some_and(|time| time.0 < now().0.saturating_sub_unsigned(*ms))
            };
            if let Some(ms) = retention_ms.take_if(is_expired) {
                let topic = self.topic;
                self.observer.warn(format!("records are older than retention.ms={ms} of {topic}, so retention may delete them at once"));
            }
            let is_first_end = delivery.has_caught_up && !state.run.has_caught_up;
            self.observer.advance(self.store(&log, delivery, state)?);
            let begun = Instant::now();
            if begun >= save_at || is_first_end {
                log.flush()?;
                self.save(state, if state.run.has_caught_up { Stage::Finished } else { Stage::UnderWay })?;
                // Syncing a thousand logs takes long.
                save_at = Instant::now() + SAVE_INTERVAL.max(10 * begun.elapsed());
            }
            Ok(())
        });
        let is_at_end = ended.is_ok() && !self.source.follows && !(self.observer.is_stopped)();
        if ended.is_ok() {
            state.open_requests = earlier_requests;
            self.settle_doubts(state);
        }
        if is_at_end && !self.source.bounds.has_end() {
            state.note_caught_up(planned);
        }
        let stage = if is_at_end || ended.is_ok() && state.run.has_caught_up {
            Stage::Finished
        } else {
            Stage::UnderWay
        };
        let saved = log.flush().map_err(anyhow::Error::from).and_then(|()| self.save(state, stage));
        ended.and_then(|ended| saved.map(|()| ended))
    }

    fn packing(&self, log: &TopicLog, state: &State) -> Packing<'_> {
        static ALONE: AtomicUsize = AtomicUsize::new(1);
        static SAME_IDS: NewIds = NewIds::NONE;
        Packing {
            // The plan of a restore has compared the ids.
            meanings: if self.restoring.is_none() { self.meanings() } else { None },
            new_ids: self.restoring.map_or(&SAME_IDS, |restoring| restoring.new_ids),
            transfers: self.restoring.map_or(&ALONE, |restoring| restoring.transfers),
            condition: &self.source.condition,
            config: log.config,
            keeps_codec: self.configs.keeps_codec(),
            cost: match (&self.destination.cluster, state.producer) {
                (None, _) => BatchCost::Write,
                (Some(_), Some(_)) if self.restoring.is_some() => BatchCost::Restore,
                (Some(_), Some(_)) => BatchCost::Request,
                (Some(_), None) => BatchCost::RoundTrip,
            },
        }
    }

    /// Opens the topic. In a cluster, the copy goes on as the producer that the state names.
    fn open_log(&self, state: &mut State) -> anyhow::Result<TopicLog> {
        let Some(remote) = &self.destination.cluster else {
            return self.plain_log();
        };
        let cluster = &remote.cluster;
        state.producer.take_if(|_| !cluster.settings().is_idempotent);
        if state.producer.is_none() {
            state.change_producer(
                cluster.settings().is_idempotent.then(|| cluster.init_producer_id()).transpose()?,
            );
        }
        let identity = state.producer.map(|(id, epoch)| (ProducerId(id), epoch));
        let written = state.partitions.iter().map(|(id, place)| {
            (*id, place.records.saturating_sub(place.of_earlier_producers), Offset(place.end))
        });
        let producer = TopicProducer::new(cluster.clone(), self.topic).continuing(identity, written);
        Ok(TopicLog::in_cluster(
            SendQueue::new(self.topic.into(), producer),
            cluster.clone(),
            self.topic,
            self.log_config(),
        ))
    }

    /// Stores a load, and moves the state behind it. Returns by how many offsets of the source.
    fn store(&self, log: &TopicLog, delivery: Delivery, state: &mut State) -> anyhow::Result<u64> {
        let Delivery { load, steps, oldest, has_caught_up } = delivery;
        // To a broker, a batch without a timestamp is older than any other.
        let oldest = (!load.is_empty()).then(|| oldest.unwrap_or(Timestamp::NONE));
        state.run.oldest_sent = state.run.oldest_sent.into_iter().chain(oldest).min();
        let stored = log.store(load);
        if let Some(refusal) = self.explain_refusal(&stored, &steps) {
            bail!(refusal);
        }
        stored.error.map_or(Ok(()), Err)?;
        if let Some(restoring) = self.restoring {
            let mut ends = BTreeMap::new();
            for step in &steps {
                let end = ends.entry(step.id).or_insert(state.partitions.entry(step.id).or_default().end);
                *end =
                    restoring.map.add(step.id, &step.records, *end).context("saving the map of offsets")?;
            }
        }
        for (id, part) in stored.partitions {
            let place = state.partitions.entry(id).or_default();
            place.records += part.records;
            place.end = part.end.map_or(place.end.saturating_add_unsigned(part.records), |end| end.0);
        }
        let mut offsets = 0;
        for step in steps {
            self.note_gaps(Some(step.id), &step.gaps, state);
            self.judge_step(&step, state);
            let place = state.partitions.entry(step.id).or_default();
            offsets += step.next.0.abs_diff(place.next);
            place.next = step.next.0;
            place.last = step.last.or(place.last);
        }
        if has_caught_up {
            state.note_caught_up(now());
            self.settle_doubts(state);
        }
        Ok(offsets)
    }

    /// Looks for a batch of an earlier attempt that has arrived after the last one of this attempt. No answer has revealed it.
    fn check_for_late_batch(&self, log: &TopicLog, state: &mut State) -> anyhow::Result<()> {
        let topic = &log.topic;
        let late = self.first_unexpected_record(log, state).with_context(|| {
            format!("checking the end of {topic}; the same command with --resume repeats that")
        })?;
        state.run.has_late_records = late.is_some();
        let may_be_doubled = |oldest| {
            state.open_requests == OpenRequests::OfAnotherProducer || repetition::may_be_forgotten(oldest)
        };
        if let Some((id, offset)) = late {
            self.observer.warn(format!(
                "{topic}/{id} has records after the copy, from offset {offset} on. Other producers have \
                written them, or a broker has stored a delayed batch twice"
            ));
        } else if state.run.oldest_sent.is_some_and(may_be_doubled) {
            self.observer.warn(format!("{topic}: requests of an earlier attempt may still be under way, and brokers don't always recognise their \
             records as copied. To check, run the same command with --resume in a few minutes"
        ));
        }
        Ok(())
    }
}
