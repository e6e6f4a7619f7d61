//! Reads the records that a restore will load, for all that the destination may hold against them.

use std::ops::Range;
use std::sync::Arc;

use anyhow::bail;

use super::configs::{BEFORE_LIMIT, DIFFERENCE_LIMIT, joined};
use super::described::Part;
use super::findings::{Rules, Scan, Scans};
use super::plan::{Remarks, Restore, TopicPlan};
use super::survey::Lane;
use crate::format::batch::Codec;
use crate::format::uuid::Uuid;
use crate::jobs::copy::packing::payload_bytes;
use crate::jobs::observer::Observer;
use crate::log::LogError;
use crate::log::gap::{Cause, Gap};
use crate::log::metadata::{Layer, TopicInCluster};
use crate::log::transactions::TransactionOutcomes;
use crate::opened::options::topic_configs::TopicConfigs;
use crate::opened::options::topic_options::TopicChoices;
use crate::reader::piece::{Piece, Progress, Turn};
use crate::reader::plan::{self, count};
use crate::reader::rounds::{self, Receiver};
use crate::reader::work::{InBatch, Order, Work};
use crate::units::{Offset, Timestamp};
use crate::view::records::visible::BatchDamage;
use crate::write::append::now;

/// A compressed record may grow by so much with another schema id.
const NEW_ID_BYTES: usize = 64;

/// The rules and the transactions of each lane.
struct Scanning(Vec<(Rules, Option<Arc<TransactionOutcomes>>)>);

struct Results<'a> {
    all: Vec<(Scan, Vec<Gap>)>,
    observer: Observer<'a>,
}

impl Restore<'_> {
    /// Reads the `offsets` of each lane. Returns the results in the order of the topics. Refused ones are not read.
    pub(super) fn scan(
        &self,
        topics: &[TopicPlan],
        lanes: &[Lane],
        offsets: &[Range<Offset>],
        remarks: &mut Remarks,
    ) -> anyhow::Result<Vec<Scans>> {
        let source_time = self.source_time(topics, lanes);
        let rules: Vec<_> = topics.iter().map(|topic| self.rules(topic, source_time)).collect();
        let mut parts = Vec::new();
        for (index, lane) in lanes.iter().enumerate().filter(|(_, lane)| !topics[lane.topic].is_refused) {
            let own = self.parts_of(lane, offsets[index].clone(), &rules[lane.topic]);
            parts.extend(own.into_iter().map(|part| (lane, part)));
        }
        let mut scans = vec![Scans::new(); topics.len()];
        for lane in lanes {
            scans[lane.topic].insert(lane.partition(), Scan::default());
        }
        let read = self.read_parts(&parts, &rules)?;
        for ((lane, part), (read, gaps)) in parts.into_iter().zip(read) {
            let topic = &topics[lane.topic];
            topic.source.check(&gaps)?;
            remarks.unread.extend(gaps.iter().map(ToString::to_string));
            let scan = if let Part::Described(scan) = part { *scan } else { read };
            scans[lane.topic].entry(lane.partition()).or_default().append(scan);
        }
        Ok(scans)
    }

    /// Returns a scan and the gaps for each part. Both are empty for a `Part::Described`, which is not read.
    fn read_parts(&self, parts: &[(&Lane, Part)], rules: &[Rules]) -> anyhow::Result<Vec<(Scan, Vec<Gap>)>> {
        let piece = |(index, (lane, part)): (usize, &(&Lane, Part))| {
            let Part::Unknown(offsets) = part else { return None };
            let plan::Plan { snapshot, limit, .. } = &lane.plan;
            let is_last = offsets.end == lane.plan.offsets.end;
            let limit = if is_last { *limit } else { offsets.end };
            plan::Plan::of(snapshot.clone(), offsets.clone(), limit).into_piece(index)
        };
        let pieces: Vec<_> = parts.iter().enumerate().filter_map(piece).collect();
        self.observer.begin("planning", pieces.iter().map(|piece| count(&piece.offsets())).sum());
        let mut results = Results { all: vec![Default::default(); parts.len()], observer: self.observer };
        let lanes =
            parts.iter().map(|(lane, _)| (rules[lane.topic], lane.plan.snapshot.transactions().cloned()));
        rounds::read(&self.source, &Scanning(lanes.collect()), pieces, &mut results)?;
        Ok(results.all)
    }

    /// Returns the last time at which the source's brokers ran. On a dead disk, only the newest batch tells it.
    fn source_time(&self, topics: &[TopicPlan], lanes: &[Lane]) -> Timestamp {
        let is_running = topics.iter().any(|topic| !topic.source.planned_ends.is_empty());
        if is_running
            || self.source.source.backup().is_some()
            || topics.iter().all(|topic| topic.description.configs.is_none())
        {
            return now();
        }
        let last_time = |lane: &Lane| {
            Some(
                lane.plan.snapshot.partition.find(lane.plan.offsets.end.plus(-1)).ok()??.header.max_timestamp,
            )
        };
        lanes.iter().filter_map(last_time).filter(|time| *time <= now()).max().unwrap_or(Timestamp::NONE)
    }

    fn rules(&self, topic: &TopicPlan, source_time: Timestamp) -> Rules {
        let configs = self.loading_configs(topic);
        let config = configs.log_config();
        let limits_age = [BEFORE_LIMIT, DIFFERENCE_LIMIT]
            .iter()
            .filter_map(|name| topic.target.limit(name))
            .any(|ms| ms < now().0.unsigned_abs());
        let is_schemas_topic = topic.name == self.present.options.schemas_topic;
        let rewrites_ids = !topic.conflicts.is_empty();
        Rules {
            config,
            keeps_codec: configs.keeps_codec(),
            batch_bytes: config.max_batch_bytes().min(self.request_room(topic)),
            spare_bytes: if rewrites_ids { NEW_ID_BYTES } else { 0 },
            old_horizon: self.source_cleanup(topic).horizon(topic.source.saved_at().unwrap_or(source_time)),
            horizon: topic.target.cleanup().horizon(now()),
            is_schemas_topic,
            needs_first_key: topic.description.configs.is_none(),
            needs_records: limits_age || is_schemas_topic || rewrites_ids,
        }
    }

    /// Returns the configuration by which the batches are made.
    pub(super) fn loading_configs(&self, topic: &TopicPlan) -> TopicConfigs {
        let all = joined(&topic.target.defaults, &topic.target.for_loading());
        let configs = all.into_iter().map(|(name, value)| (name, (value, Layer::Topic))).collect();
        // The user's codec applies even if the topic doesn't get it, since the destination may refuse the source's.
        let compression_type = self.destination.config.options.chosen_for(&topic.name).compression_type;
        // A topic without an id would count as one whose policy is not known.
        TopicConfigs::of(
            &TopicChoices { compression_type, ..TopicChoices::default() },
            TopicInCluster { id: Some(Uuid::ZERO), configs },
        )
    }
}

impl Work for Scanning {
    type Output = Scan;

    const DONE: &'static str = "copied";

    fn order(&self) -> Order {
        Order::Consecutive
    }

    fn begin(&self, _partitions: usize) -> Scan {
        Scan::default()
    }

    fn add(&self, input: InBatch<'_>, scan: &mut Scan) -> Result<Option<BatchDamage>, LogError> {
        let InBatch { lane, reader, batch, .. } = input;
        let (rules, outcomes) = &self.0[lane];
        let header = &batch.header;
        scan.has_transactions |= header.is_transactional;
        if let Some(producer) = header.producer_id.filter(|_| header.is_transactional && !header.is_control)
            && outcomes.as_ref().is_some_and(|outcomes| outcomes.is_cut(producer, header.first_known()))
        {
            scan.cut_records += u64::from(header.record_count.unwrap_or(0));
        }
        let codec = rules.codec_for(batch.header.codec);
        let before = scan.records();
        let mut unpacked_bytes = 0;
        let mut damage = None;
        if !rules.add_header(&input, scan) {
            let mut result = Ok(());
            damage = input.visit(|mut records| {
                result = records.try_for_each(|record| {
                    unpacked_bytes += payload_bytes(&record);
                    rules.add_record(&record, codec, scan)
                });
            })?;
            result.map_err(|error| LogError::io(&reader.segment.path, "copy", error))?;
        }
        if scan.records() > before {
            let stored = batch.bytes.len();
            scan.old_bytes += stored as u64;
            scan.new_bytes += if codec == Codec::None { stored.max(unpacked_bytes) } else { stored } as u64;
        }
        Ok(damage)
    }

    fn is_full(&self, _scan: &Scan) -> bool {
        false
    }
}

impl Receiver<Scan> for Results<'_> {
    type Error = anyhow::Error;

    fn take(&mut self, piece: &Piece, turn: Turn<Scan>) -> anyhow::Result<()> {
        if let (Progress::Failed, Some(gap)) = (piece.progress, turn.gaps.last()) {
            bail!("{gap}");
        }
        self.observer.advance(count(&turn.offsets));
        let (scan, gaps) = &mut self.all[piece.lane];
        scan.append(turn.output);
        // The load will begin behind the records that a running source has deleted.
        gaps.extend(turn.gaps.into_iter().filter(|gap| gap.is_fault() && gap.cause() != Cause::Deleted));
        Ok(())
    }

    fn is_done(&self) -> bool {
        false
    }
}
