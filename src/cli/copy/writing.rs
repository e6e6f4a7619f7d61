//! Stores the loads of a copy, saves its state, and begins again after a failure that may pass.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail};

use super::loading::{self, Delivery, Ended};
use super::packing::{BatchCost, Packing};
use super::source::Source;
use super::state::{OpenRequests, State, StateFile};
use super::{continuity, resume, topic};
use crate::cli::args::CopyArgs;
use crate::cli::destination::Destination;
use crate::cli::messages::with_causes;
use crate::cli::mount::LazySource;
use crate::cli::progress;
use crate::client::Pauses;
use crate::decode::Meanings;
use crate::fs::options::topic_configs::TopicConfigs;
use crate::fs::options::topic_options::TopicChoices;
use crate::log::append::appender::AppendError;
use crate::log::append::config::LogConfig;
use crate::log::append::producer::code;
use crate::log::append::topic_log::TopicLog;
use crate::log::append::topic_producer::TopicProducer;
use crate::log::append::{now, repetition};
use crate::units::{Offset, ProducerId, Timestamp};
use crate::view::reports::configs::ConfigSource;

/// The shortest time between two saves of the state.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);

/// A copy whose topics exist.
pub(super) struct Transfer<'a> {
    pub(super) args: &'a CopyArgs,
    pub(super) source: &'a Source,
    pub(super) destination: &'a Destination<'a>,
    pub(super) topic: &'a str,
    /// Whether this run has created the destination's topic.
    pub(super) is_new_topic: bool,
    /// The configuration of the destination's topic.
    pub(super) configs: TopicConfigs,
    pub(super) file: StateFile,
    pub(super) is_stopped: &'a (dyn Fn() -> bool + Sync),
}

impl Transfer<'_> {
    fn meanings(&self) -> Option<Meanings> {
        let source =
            Some(self.source.fs.schemas_of(&self.source.topic)).filter(|schemas| schemas.has_places())?;
        let (destination, topic) =
            (LazySource::new(self.destination.spec, self.destination.config), self.topic.to_owned());
        Some(Meanings::new(source, move || Ok(destination.get()?.schemas_of(&topic))))
    }

    pub(super) fn run(self) -> anyhow::Result<State> {
        let plain = self.destination.log(self.topic, self.log_config())?;
        let mut state = self.first_state(&plain)?;
        continuity::warn_of_expired_tombstones(self.source, &mut state);
        if self.configs.log_config().append_time {
            eprintln!(
                "topicfs: {} has message.timestamp.type=LogAppendTime, so the records lose their timestamps",
                self.topic
            );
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
                    topic::prepare(self.source, self.destination, self.topic, self.args)?;
                    self.add_partitions(
                        &mut state,
                        Some(&self.destination.log(self.topic, self.log_config())?),
                    )?;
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
                || (self.is_stopped)()
                || !pauses.sleep_before(*deadline.get_or_insert(Instant::now() + timeout))
            {
                let cause = failure.map_or_else(|| with_causes(&error), |failure| failure.to_string());
                bail!("{cause}. The copy is incomplete; the same command with --resume goes on");
            }
            // Brokers before 2.5 refuse a producer that they have forgotten.
            state
                .producer
                .take_if(|_| failure.and_then(|failure| failure.code()) == Some(code::UNKNOWN_PRODUCER_ID));
            resume::catch_up(self.source, self.destination, &plain, &mut state)?;
        }
    }

    fn finish(&self, log: &TopicLog, mut state: State) -> anyhow::Result<State> {
        if state.open_requests == OpenRequests::None || self.destination.cluster.is_none() {
            return Ok(state);
        }
        check_for_late_batch(log, &mut state)?;
        if state.run.has_caught_up {
            state.open_requests = OpenRequests::None;
            self.file.write(&state)?;
        }
        Ok(state)
    }

    /// The broker of a stopped directory will go by its cluster's metadata, whatever the options say.
    fn retention_ms(&self) -> Option<u64> {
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
        let planned = now();
        let (pieces, offsets) = self.pieces(state)?;
        // A request that has failed since the copy caught up is still to be sent again.
        state.run.has_caught_up = false;
        let earlier_requests = state.open_requests;
        state.open_requests = earlier_requests.max(OpenRequests::OfThisProducer);
        state.keep_passed_gaps();
        self.file.write(state)?;
        let packing = Packing {
            meanings: self.meanings(),
            config: log.config,
            keeps_codec: self.configs.source("compression.type") == ConfigSource::Default
                || self.configs.rows().get("compression.type").is_some_and(|row| row.value == "producer"),
            cost: match (&self.destination.cluster, state.producer) {
                (None, _) => BatchCost::Write,
                (Some(_), Some(_)) => BatchCost::Request,
                (Some(_), None) => BatchCost::RoundTrip,
            },
        };
        let (bar, mut save_at) = (progress::counter(offsets), Instant::now() + SAVE_INTERVAL);
        let ended = loading::run(self.source, &packing, pieces, self.is_stopped, |delivery| {
            let is_expired = |ms: &mut u64| {
                delivery.oldest.is_some_and(|time| time.0 < now().0.saturating_sub_unsigned(*ms))
            };
            if let Some(ms) = retention_ms.take_if(is_expired) {
                let warning = format!("records are older than retention.ms={ms} of {}", self.topic);
                bar.suspend(|| eprintln!("topicfs: {warning}, so retention may delete them at once"));
            }
            bar.inc(self.store(&log, delivery, state)?);
            let begun = Instant::now();
            if begun >= save_at {
                self.save(&log, state)?;
                // Syncing a thousand logs takes long.
                save_at = Instant::now() + SAVE_INTERVAL.max(10 * begun.elapsed());
            }
            Ok(())
        });
        bar.finish_and_clear();
        if ended.is_ok() {
            state.open_requests = earlier_requests;
            if !self.source.follows && self.source.to.is_none() && !(self.is_stopped)() {
                state.note_caught_up(planned);
            }
        }
        let saved = self.save(&log, state);
        ended.and_then(|ended| saved.map(|()| ended))
    }

    /// Opens the topic. In a cluster, the copy goes on as the producer that the state names.
    fn open_log(&self, state: &mut State) -> anyhow::Result<TopicLog> {
        let Some(remote) = &self.destination.cluster else {
            return self.destination.log(self.topic, self.log_config());
        };
        let cluster = &remote.cluster;
        state.producer.take_if(|_| !cluster.settings().is_idempotent);
        if state.producer.is_none() && state.open_requests != OpenRequests::None {
            state.open_requests = OpenRequests::OfAnotherProducer;
        }
        if state.producer.is_none() && cluster.settings().is_idempotent {
            let (ProducerId(id), epoch) = cluster.init_producer_id()?;
            state.producer = Some((id, epoch));
            state.partitions.values_mut().for_each(|place| place.of_earlier_producers = place.records);
        }
        let identity = state.producer.map(|(id, epoch)| (ProducerId(id), epoch));
        let written = state.partitions.iter().map(|(id, place)| {
            (*id, place.records.saturating_sub(place.of_earlier_producers), Offset(place.end))
        });
        let producer = TopicProducer::new(cluster.clone(), self.topic).continuing(identity, written);
        Ok(TopicLog::in_cluster(Arc::new(producer.into()), cluster.clone(), self.topic, self.log_config()))
    }

    /// Stores a load, and moves the state behind it. Returns by how many offsets of the source.
    fn store(&self, log: &TopicLog, delivery: Delivery, state: &mut State) -> Result<u64, AppendError> {
        let Delivery { load, steps, oldest, has_caught_up } = delivery;
        // To a broker, a batch without a timestamp is older than any other.
        let oldest = (!load.is_empty()).then(|| oldest.unwrap_or(Timestamp::NONE));
        state.run.oldest_sent = state.run.oldest_sent.into_iter().chain(oldest).min();
        let stored = log.store(load);
        stored.error.map_or(Ok(()), Err)?;
        for (id, part) in stored.partitions {
            let place = state.partitions.entry(id).or_default();
            place.records += part.records;
            place.end = part.end.map_or(place.end.saturating_add_unsigned(part.records), |end| end.0);
        }
        let mut offsets = 0;
        for step in steps {
            self.note_gaps(Some(step.id), &step.gaps, state);
            let place = state.partitions.entry(step.id).or_default();
            offsets += step.next.0.abs_diff(place.next);
            place.next = step.next.0;
            place.last = step.last.or(place.last);
            if step.is_compacted {
                state.run.if_compacted.take().inspect(|warning| eprintln!("topicfs: {warning}"));
            }
        }
        if has_caught_up {
            state.note_caught_up(now());
        }
        Ok(offsets)
    }

    fn save(&self, log: &TopicLog, state: &mut State) -> anyhow::Result<()> {
        log.flush()?;
        state.keep_passed_gaps();
        self.file.write(state)
    }
}

/// Looks for a batch of an earlier attempt that has arrived after the last one of this attempt. No answer has revealed it.
fn check_for_late_batch(log: &TopicLog, state: &mut State) -> anyhow::Result<()> {
    let topic = &log.topic;
    let late = resume::first_unexpected_record(log, state).with_context(|| {
        format!("checking the end of {topic}; the same command with --resume repeats that")
    })?;
    state.run.has_late_records = late.is_some();
    let may_be_doubled = |oldest| {
        state.open_requests == OpenRequests::OfAnotherProducer || repetition::may_be_forgotten(oldest)
    };
    if let Some((id, offset)) = late {
        eprintln!(
            "topicfs: {topic}/{id} has records behind the copy, from offset {offset} on. Others have written them, or a broker \
             has stored a delayed batch twice"
        );
    } else if state.run.oldest_sent.is_some_and(may_be_doubled) {
        eprintln!(
            "topicfs: {topic}: requests of an earlier attempt may still be under way, and brokers don't always recognise their \
             records as copied. To check, run the same command with --resume in a few minutes"
        );
    }
    Ok(())
}
