//! Reads the records that a restore will load, for all that the destination may hold against them.
//!
//! The headers of most batches tell enough, so these are not decompressed.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;
use std::sync::Arc;

use anyhow::bail;

use super::configs::{BEFORE_LIMIT, DIFFERENCE_LIMIT, joined};
use super::plan::{Remarks, Restore, TopicPlan};
use super::survey::Lane;
use crate::format::batch::Codec;
use crate::format::record::{Record, TimestampType};
use crate::format::uuid::Uuid;
use crate::fs::options::topic_configs::TopicConfigs;
use crate::fs::options::topic_options::TopicChoices;
use crate::jobs::copy::packing::{SMALL, may_exceed, payload_bytes};
use crate::jobs::observer::Observer;
use crate::log::LogError;
use crate::log::gap::{Cause, Gap};
use crate::log::metadata::{Layer, TopicInCluster};
use crate::log::transactions::TransactionOutcomes;
use crate::reader::piece::{Piece, Progress, Turn};
use crate::reader::plan::{self, count};
use crate::reader::rounds::{self, Receiver};
use crate::reader::work::{InBatch, Order, Work};
use crate::units::{Offset, PartitionId, Timestamp};
use crate::view::records::visible::BatchDamage;
use crate::write::append::config::LogConfig;
use crate::write::append::load::Packer;
use crate::write::append::now;

/// A compressed record may grow by so much with another schema id.
const NEW_ID_BYTES: usize = 64;

/// The partitions of a topic.
pub(super) type Scans = BTreeMap<PartitionId, Scan>;

/// The facts about consecutive records of a partition.
#[derive(Debug, Clone, Default)]
pub(super) struct Scan {
    /// The size of the largest record in a batch of its own, and its offset. Only records near a limit are measured.
    pub(super) largest: Option<(usize, Offset)>,
    pub(super) keyless: Option<Offset>,
    /// The key of the first record, if the source lacks the topic's configuration.
    pub(super) first_key: Option<String>,
    /// It is exact only if the topic limits the age of new records.
    pub(super) oldest: Option<Timestamp>,
    pub(super) newest: Option<Timestamp>,
    /// The size in the source, and the probable one in the destination.
    pub(super) old_bytes: u64,
    pub(super) new_bytes: u64,
    /// Whether a key names its own offset, as those of Redpanda's registry do.
    pub(super) has_sequence_keys: bool,
    codecs: BTreeSet<&'static str>,
    pub(super) has_transactions: bool,
    /// The records that only a consistent cut hides.
    pub(super) cut_records: u64,
    /// The last records that have consecutive offsets.
    gapless: Range<Offset>,
    ages: [Count; 4],
    /// The age of the youngest record so far. It keeps all later ones, since retention deletes only from the start.
    youngest: Age,
}

/// The state of a record under the destination's `retention.ms`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Age {
    /// It has no timestamp, so it is deleted with the records around it.
    #[default]
    Undated,
    /// It had expired in the source too.
    Overdue,
    Expired,
    Kept,
}

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Count {
    pub(super) records: u64,
    /// The offset behind the last of them.
    pub(super) end: Offset,
}

/// The destination's rules for the records of a topic.
#[derive(Clone, Copy)]
struct Rules {
    config: LogConfig,
    keeps_codec: bool,
    batch_bytes: usize,
    spare_bytes: usize,
    /// The oldest timestamps that the source had to keep, and that the destination keeps.
    old_horizon: Timestamp,
    horizon: Timestamp,
    is_schemas_topic: bool,
    needs_first_key: bool,
    /// Whether the header of a batch never tells enough.
    needs_records: bool,
}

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
        topics: &mut [TopicPlan],
        lanes: &[Lane],
        offsets: &[Range<Offset>],
        remarks: &mut Remarks,
    ) -> anyhow::Result<Vec<Scans>> {
        let source_time = self.source_time(topics, lanes);
        let rules: Vec<_> = topics.iter().map(|topic| self.rules(topic, source_time)).collect();
        let piece = |(index, lane): (usize, &Lane)| {
            let topic = &topics[lane.topic];
            let plan::Plan { snapshot, limit, .. } = &lane.plan;
            let rest = plan::Plan {
                overtaking: None,
                snapshot: snapshot.clone(),
                offsets: offsets[index].clone(),
                limit: *limit,
                gaps: Vec::new(),
                key_search: None,
            };
            rest.into_piece(index).filter(|_| !topic.is_refused)
        };
        let pieces: Vec<_> = lanes.iter().enumerate().filter_map(piece).collect();
        self.observer.begin("planning", pieces.iter().map(|piece| count(&piece.offsets())).sum());
        let mut results = Results { all: vec![Default::default(); lanes.len()], observer: self.observer };
        rounds::read(
            &self.source,
            &Scanning(
                lanes
                    .iter()
                    .map(|lane| (rules[lane.topic], lane.plan.snapshot.transactions().cloned()))
                    .collect(),
            ),
            pieces,
            &mut results,
        )?;
        let mut scans = vec![Scans::new(); topics.len()];
        for (lane, (mut scan, gaps)) in lanes.iter().zip(results.all) {
            let topic = &mut topics[lane.topic];
            topic.source.check(&gaps)?;
            remarks.unread.extend(gaps.iter().map(ToString::to_string));
            topic.extent.codecs.append(&mut scan.codecs);
            scans[lane.topic].insert(lane.partition(), scan);
        }
        Ok(scans)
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
            needs_records: config.needs_keys || limits_age || is_schemas_topic || rewrites_ids,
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

impl Scan {
    pub(super) fn records(&self) -> u64 {
        self.ages.iter().map(|count| count.records).sum()
    }

    /// Returns the offset behind the last record.
    pub(super) fn end(&self) -> Offset {
        self.gapless.end
    }

    /// Returns the offset from which on each one before `end` has a record.
    pub(super) fn gapless_before(&self, end: Offset) -> Offset {
        if self.gapless.end == end { self.gapless.start } else { end }
    }

    fn note_offsets(&mut self, offsets: Range<Offset>) {
        if !offsets.is_empty() {
            self.gapless = self.gapless_before(offsets.start)..offsets.end;
        }
    }

    pub(super) const fn of_age(&self, age: Age) -> Count {
        self.ages[age as usize]
    }

    fn count(&mut self, age: Age, more: Count) {
        let count = &mut self.ages[age.max(self.youngest) as usize];
        count.records += more.records;
        count.end = count.end.max(more.end);
    }

    fn note_time(&mut self, time: Timestamp) {
        self.oldest = Some(self.oldest.map_or(time, |oldest| oldest.min(time)));
        self.newest = self.newest.max(Some(time));
    }

    fn append(&mut self, mut later: Self) {
        for age in [Age::Undated, Age::Overdue, Age::Expired, Age::Kept] {
            self.count(age, later.of_age(age));
        }
        self.youngest = self.youngest.max(later.youngest);
        later.oldest.into_iter().chain(later.newest).for_each(|time| self.note_time(time));
        self.note_offsets(later.gapless);
        self.has_transactions |= later.has_transactions;
        self.cut_records += later.cut_records;
        self.largest = self.largest.max(later.largest);
        self.keyless = self.keyless.or(later.keyless);
        self.first_key = self.first_key.take().or(later.first_key);
        self.old_bytes += later.old_bytes;
        self.new_bytes += later.new_bytes;
        self.has_sequence_keys |= later.has_sequence_keys;
        self.codecs.append(&mut later.codecs);
    }
}

impl Rules {
    /// Adds a batch by its header. Returns false if its records have to be read.
    fn add_header(&self, InBatch { batch, reader, end, .. }: &InBatch<'_>, scan: &mut Scan) -> bool {
        let header = &batch.header;
        let offsets = header.first_known()..header.last_offset.next();
        let tells_enough = header.magic == 2
            && (!self.needs_first_key || scan.first_key.is_some())
            && header.is_as_written()
            && !header.is_transactional
            && header.base_timestamp <= header.max_timestamp
            && header.timestamp_type == TimestampType::CreateTime
            && self.codec_for(header.codec) == header.codec
            && largest_record(header.codec, batch.bytes.len()) <= self.batch_bytes
            && reader.offsets.start <= offsets.start
            && offsets.end <= *end;
        if self.needs_records || !tells_enough || header.base_timestamp < self.horizon.max(Timestamp(0)) {
            return false;
        }
        scan.youngest = Age::Kept;
        scan.count(Age::Kept, Count { records: count(&offsets), end: offsets.end });
        scan.note_offsets(offsets);
        scan.note_time(header.max_timestamp);
        true
    }

    fn add_record(&self, record: &Record<'_>, codec: Codec, scan: &mut Scan) -> io::Result<()> {
        if !record.timestamp.is_none() {
            scan.youngest = scan.youngest.max(self.age_of(record.timestamp));
            scan.note_time(record.timestamp);
        }
        scan.count(scan.youngest, Count { records: 1, end: record.offset.next() });
        scan.note_offsets(record.offset..record.offset.next());
        if self.needs_first_key {
            scan.first_key
                .get_or_insert_with(|| String::from_utf8_lossy(record.key.unwrap_or_default()).into_owned());
        }
        match record.key {
            None => scan.keyless = scan.keyless.or(Some(record.offset)),
            Some(key) if self.is_schemas_topic => {
                scan.has_sequence_keys |= serde_json::from_slice::<serde_json::Value>(key)
                    .is_ok_and(|key| key["seq"] == record.offset.0);
            }
            Some(_) => {}
        }
        if may_exceed(record, scan.largest.map_or(0, |(bytes, _)| bytes).max(self.batch_bytes)) {
            scan.largest = scan.largest.max(Some((self.packed_bytes(record, codec)?, record.offset)));
        }
        Ok(())
    }

    fn age_of(&self, time: Timestamp) -> Age {
        match (time < self.horizon, time < self.old_horizon) {
            (false, _) => Age::Kept,
            (true, false) => Age::Expired,
            (true, true) => Age::Overdue,
        }
    }

    const fn codec_for(&self, stored: Codec) -> Codec {
        if self.keeps_codec { stored } else { self.config.compression.codec }
    }

    fn packed_bytes(&self, record: &Record<'_>, codec: Codec) -> io::Result<usize> {
        let mut packer = Packer::new(&self.config);
        packer.prefer(codec);
        packer.push(0, |open, most| open.push_stored(record, most))?;
        Ok(packer.take()?.values().flatten().map(|batch| batch.len() + self.spare_bytes).sum())
    }
}

/// Returns the most bytes that a record of a batch needs in the destination. Small batches are packed anew, so the highest ratio of
/// their codec counts.
const fn largest_record(codec: Codec, batch_bytes: usize) -> usize {
    match codec {
        _ if batch_bytes >= SMALL => batch_bytes,
        Codec::None => batch_bytes,
        Codec::Lz4 | Codec::Snappy => 256 * batch_bytes,
        _ => usize::MAX,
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
            scan.codecs.extend((codec != Codec::None).then(|| codec.name()));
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
