//! `info` and `info.json`: the summary of a partition. `docs/info.md` lists their fields.
//!
//! Counts cover the measured part of the log, which ends at `measured_to`. Small partitions are measured completely.

mod measured;
mod text;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use serde::Serialize;

use crate::format::checkpoint::EpochEntry;
use crate::format::{names, partition_metadata};
use crate::log::LogError;
use crate::log::batches::scan::Tail;
use crate::log::partition::Partition;
use crate::log::source::Origin;
use crate::log::source::local::tiered;
use crate::log::transactions::{OpenTxn, TransactionOutcomes, open_at_end};
use crate::storage::files;
use crate::units::ProducerId;
use crate::units::printable::escape_json;
use crate::view::caches::summary::{CODECS, Summary};
use crate::view::records::snapshot::Snapshot;
use crate::view::reports::configs::{ConfigRow, TopicDetails};
use crate::view::scope::{CHEAP_BYTES, Isolation};
use measured::Measured;

/// How many bytes may be read to find open transactions.
const OPEN_BYTES: u64 = CHEAP_BYTES / 2;
/// How many producers are listed.
const MAX_PRODUCERS: usize = 100;

/// All fields, in their order.
#[derive(Debug, Serialize)]
struct Info<'a> {
    #[serde(flatten)]
    log: LogInfo,
    cluster_topic_id: Option<String>,
    #[serde(flatten)]
    counts: CountInfo,
    configs: &'a BTreeMap<String, ConfigRow>,
}

/// Fields that need no measuring.
#[derive(Debug, Serialize)]
struct LogInfo {
    topic: String,
    partition: i32,
    directory: String,
    topic_id: Option<String>,
    segments: usize,
    bytes: Option<u64>,
    log_start_offset: i64,
    /// The value in `log-start-offset-checkpoint`, if it is after the end of the log.
    ignored_log_start_offset: Option<i64>,
    log_end_offset: i64,
    high_watermark: Option<i64>,
    last_stable_offset: Option<i64>,
    open_transactions: Option<Vec<OpenTransaction>>,
    /// If the open transactions are not known: the ids of those that their coordinators have open in this partition.
    open_transactional_ids: Option<Vec<String>>,
    first_offset: Option<i64>,
    first_timestamp: Option<i64>,
    last_offset: Option<i64>,
    last_timestamp: Option<i64>,
    leader_epochs: Option<Vec<Epoch>>,
    tail: &'static str,
    /// `None` if no problem was found, but the log wasn't read completely.
    problems: Option<bool>,
}

/// Statistics of the measured part; `None` for values that were not counted.
#[derive(Debug, Serialize)]
struct CountInfo {
    measured_to: i64,
    records: Option<u64>,
    null_keys: Option<u64>,
    null_values: Option<u64>,
    min_timestamp: Option<i64>,
    max_timestamp: Option<i64>,
    timestamps_out_of_order: Option<u64>,
    batches: Option<u64>,
    control_batches: Option<u64>,
    aborted_transactions: Option<u64>,
    codecs: Option<Vec<CodecInfo>>,
    message_formats: Option<Vec<MessageFormat>>,
    batch_epochs: Option<Vec<Epoch>>,
    producers: Option<usize>,
    last_producers: Option<Vec<Producer>>,
}

/// A transaction that has no marker yet.
#[derive(Debug, Serialize)]
struct OpenTransaction {
    producer_id: i64,
    producer_epoch: i16,
    first_offset: i64,
    since: Option<i64>,
    /// The producer's transactional id, if its coordinator's records are available.
    transactional_id: Option<String>,
    /// Rounded, so that `info` has the same content for some time.
    age: Option<String>,
}

#[derive(Debug, Serialize)]
struct Epoch {
    epoch: i32,
    start_offset: i64,
}

impl Epoch {
    const fn of(entry: &EpochEntry) -> Self {
        Self { epoch: entry.epoch.0, start_offset: entry.start_offset.0 }
    }
}

/// Statistics of the batches with one codec.
#[derive(Debug, Serialize)]
struct CodecInfo {
    codec: &'static str,
    batches: u64,
    bytes: u64,
    uncompressed_bytes: Option<u64>,
    ratio: Option<f64>,
}

/// The number of batches with one magic.
#[derive(Debug, Serialize)]
struct MessageFormat {
    magic: usize,
    batches: u64,
}

/// The last batch of a producer.
#[derive(Debug, Serialize)]
struct Producer {
    producer_id: i64,
    producer_epoch: i16,
    last_sequence: Option<i32>,
    last_offset: i64,
    last_timestamp: Option<i64>,
}

/// Returns the transactional id of a producer. Called only for open transactions.
pub(crate) type TransactionalIds<'a> = &'a dyn Fn(ProducerId) -> Option<String>;

/// The open transactions of a log that is too large to be read for them.
pub(crate) enum OpenElsewhere {
    /// The leader of the partition has reported them.
    Reported(Vec<OpenTxn>),
    /// The coordinators have these ids open in the partition. They don't know hanging transactions.
    Named(Vec<String>),
    Unknown,
}

/// Renders the summary as text or JSON. Calls `elsewhere` if the log may have open transactions, and doesn't show them cheaply.
pub(crate) fn render(
    snapshot: &Snapshot,
    topic: &TopicDetails<'_>,
    (ids, elsewhere): (TransactionalIds<'_>, &dyn Fn() -> OpenElsewhere),
    json: bool,
) -> Result<Vec<u8>, LogError> {
    let mut info = collect(snapshot, topic)?;
    if info.log.open_transactions.is_none() && info.log.last_stable_offset != Some(info.log.log_end_offset) {
        match elsewhere() {
            OpenElsewhere::Reported(open) => info.log.open_transactions = Some(open_transactions(open)),
            OpenElsewhere::Named(ids) => info.log.open_transactional_ids = Some(ids),
            OpenElsewhere::Unknown => {}
        }
    }
    for open in info.log.open_transactions.iter_mut().flatten() {
        open.transactional_id = ids(ProducerId(open.producer_id));
    }
    if json {
        return Ok(pretty_json(&info));
    }
    Ok(text::render(&info, topic, &how_to_measure(snapshot)?).into_bytes())
}

/// Says how to complete the counts. The results of `topicfs index` are of no use before a segment is fetched or unpacked.
fn how_to_measure(snapshot: &Snapshot) -> Result<String, LogError> {
    if snapshot.partition.is_live() || !snapshot.segments()?.iter().all(|segment| segment.is_local()) {
        return Ok(
            "a mount measures the log while you read it; topicfs cat --count counts its records".to_owned()
        );
    }
    let option = match snapshot.isolation() {
        Isolation::ReadCommitted => "",
        Isolation::ReadUncommitted => " -o isolation=read_uncommitted",
    };
    Ok(format!("topicfs index{option} measures the log, up to a segment that is corrupt or still growing"))
}

/// Renders an `info.json`.
pub(super) fn pretty_json(info: &impl Serialize) -> Vec<u8> {
    format!("{}\n", escape_json(&serde_json::to_string_pretty(info).unwrap_or_default())).into_bytes()
}

fn collect<'a>(snapshot: &Snapshot, topic: &TopicDetails<'a>) -> Result<Info<'a>, LogError> {
    let measured = Measured::of(snapshot, CHEAP_BYTES)?;
    let mut log = log_info(snapshot, &measured)?;
    let in_cluster = topic.id.map(|id| id.to_string());
    log.topic_id = log.topic_id.or_else(|| in_cluster.clone());
    Ok(Info { log, cluster_topic_id: in_cluster, counts: count_info(&measured), configs: topic.configs })
}

fn log_info(snapshot: &Snapshot, measured: &Measured) -> Result<LogInfo, LogError> {
    let partition = &snapshot.partition;
    let segments = snapshot.segments()?;
    let mut bytes = 0;
    for segment in segments.iter() {
        bytes += segment.stored_len()?;
    }
    let tail = match segments.last().filter(|active| !active.is_missing()) {
        Some(active) => tail_name(&active.end()?.tail),
        None => "clean",
    };
    let first = match measured.first {
        Some(first) => Some(first),
        None => measured::first_record(snapshot)?,
    };
    let last = measured::last_record(snapshot)?;
    let decided = match snapshot.transactions() {
        // The snapshot's own outcomes may pass the open transactions.
        Some(_) => Some(snapshot.transactions_now()?),
        // The measurement ends before the open transactions.
        None if snapshot.bound() < partition.log_end()? => snapshot.log_transactions().tracked(),
        None => transactions(partition, measured)?,
    };
    let last_stable = partition.known_last_stable()?.or_else(|| Some(decided.as_ref()?.last_stable()));
    let (start, end) = (snapshot.start()?, snapshot.end()?);
    let ignored_start = partition.ignored_log_start()?;
    let has_problems = !snapshot.problems.is_empty() || ignored_start.is_some();
    Ok(LogInfo {
        topic: partition.name.topic.clone(),
        partition: partition.name.partition,
        directory: partition.origin.path().display().to_string(),
        topic_id: topic_id(&partition.origin),
        segments: segments.len(),
        bytes: partition.stored_bytes(bytes),
        log_start_offset: start.0,
        ignored_log_start_offset: ignored_start.map(|offset| offset.0),
        log_end_offset: partition.log_end()?.0,
        high_watermark: partition.replicated_end().map(|offset| offset.0),
        last_stable_offset: last_stable.map(|offset| offset.max(start).0),
        open_transactions: decided.as_ref().map(|decided| open_transactions(decided.open())),
        open_transactional_ids: None,
        first_offset: first.map(|(offset, _)| offset),
        first_timestamp: first.and_then(|(_, timestamp)| time(timestamp)),
        last_offset: last.map(|(offset, _)| offset),
        last_timestamp: last.and_then(|(_, timestamp)| time(timestamp)),
        leader_epochs: snapshot.epoch_checkpoint().map(|entries| entries.iter().map(Epoch::of).collect()),
        tail,
        problems: (has_problems || measured.measured_to >= end).then_some(has_problems),
    })
}

fn count_info(measured: &Measured) -> CountInfo {
    let is_counted = measured.has_begun();
    let (counts, summary) = (measured.counts.filter(|_| is_counted), &measured.summary);
    let count = |count: u64| is_counted.then_some(count);
    let epoch = |(epoch, first): (&i32, &i64)| Epoch { epoch: *epoch, start_offset: *first };
    CountInfo {
        measured_to: measured.measured_to.0,
        records: count(measured.records),
        null_keys: counts.map(|counts| counts.null_keys),
        null_values: counts.map(|counts| counts.null_values),
        min_timestamp: measured.timestamps.map(|(min, _)| min),
        max_timestamp: measured.timestamps.map(|(_, max)| max),
        timestamps_out_of_order: counts.map(|counts| counts.backward),
        batches: count(summary.batches),
        control_batches: count(summary.control_batches),
        aborted_transactions: count(replay(measured).aborted_count()),
        codecs: is_counted.then(|| codecs(summary)),
        message_formats: is_counted.then(|| message_formats(summary)),
        batch_epochs: is_counted.then(|| summary.epochs.iter().map(epoch).collect()),
        producers: is_counted.then_some(summary.producers.len()),
        last_producers: is_counted.then(|| last_producers(summary)),
    }
}

/// Returns `None` if there is no timestamp.
fn time(ms: i64) -> Option<i64> {
    (ms != -1).then_some(ms)
}

/// Returns the open transactions at the end of the log. They come from the measurement, or else from the newest
/// producer snapshot and the batches after it, if these are few.
fn transactions(
    partition: &Partition,
    measured: &Measured,
) -> Result<Option<Arc<TransactionOutcomes>>, LogError> {
    let mut decided =
        if measured.is_whole { Some(replay(measured)) } else { open_at_end(partition, OPEN_BYTES)? };
    if let Some(decided) = decided.as_mut() {
        decided.scanned_to = partition.log_end()?;
    }
    Ok(decided.map(Arc::new))
}

/// Returns the state of transactions at the end of the measured part.
fn replay(measured: &Measured) -> TransactionOutcomes {
    let mut decided =
        measured.from.as_ref().map(|first| TransactionOutcomes::before(first)).unwrap_or_default();
    measured.summary.transactions.iter().for_each(|event| decided.apply(&event));
    decided
}

fn open_transactions(open: Vec<OpenTxn>) -> Vec<OpenTransaction> {
    let now = SystemTime::now();
    let age = |since: i64| {
        let since = UNIX_EPOCH.checked_add(std::time::Duration::from_millis(u64::try_from(since).ok()?))?;
        Some(text::duration(now.duration_since(since).ok()?.as_secs()))
    };
    let open = open.into_iter().map(|txn| OpenTransaction {
        producer_id: txn.producer.0,
        producer_epoch: txn.epoch,
        first_offset: txn.first.0,
        since: time(txn.since.0),
        transactional_id: None,
        age: age(txn.since.0),
    });
    open.collect()
}

fn codecs(summary: &Summary) -> Vec<CodecInfo> {
    let seen = CODECS.iter().zip(summary.codecs).filter(|(_, sizes)| sizes.batches > 0);
    seen.map(|(codec, sizes)| {
        let uncompressed = (sizes.undecoded == 0).then_some(sizes.unpacked);
        let ratio = uncompressed.filter(|bytes| *bytes > 0).map(|bytes| sizes.bytes as f64 / bytes as f64);
        CodecInfo {
            codec: codec.name(),
            batches: sizes.batches,
            bytes: sizes.bytes,
            uncompressed_bytes: uncompressed,
            ratio: ratio.map(|ratio| (ratio * 1000.0).round() / 1000.0),
        }
    })
    .collect()
}

fn message_formats(summary: &Summary) -> Vec<MessageFormat> {
    let all =
        summary.magics.iter().enumerate().map(|(magic, batches)| MessageFormat { magic, batches: *batches });
    all.filter(|format| format.batches > 0).collect()
}

/// Returns the producers with the most recent batches. The latest comes first.
fn last_producers(summary: &Summary) -> Vec<Producer> {
    let mut all: Vec<_> = summary
        .producers
        .iter()
        .map(|(id, last)| Producer {
            producer_id: *id,
            producer_epoch: last.epoch,
            last_sequence: (last.sequence >= 0).then_some(last.sequence),
            last_offset: last.offset,
            last_timestamp: time(last.timestamp),
        })
        .collect();
    all.sort_unstable_by_key(|producer| std::cmp::Reverse(producer.last_offset));
    all.truncate(MAX_PRODUCERS);
    all
}

/// Returns the number of visible records if it is known without measuring.
pub(super) fn known_records(snapshot: &Snapshot) -> Result<Option<u64>, LogError> {
    let measured = Measured::of(snapshot, 0)?;
    Ok(measured.is_whole.then_some(measured.records))
}

/// Reads the log as far as that is cheap, which notes its damage.
pub(super) fn read_cheaply(snapshot: &Snapshot) -> Result<(), LogError> {
    Measured::of(snapshot, CHEAP_BYTES).map(drop)
}

/// Returns the word for the end of a segment.
pub(super) const fn tail_name(tail: &Tail) -> &'static str {
    match tail {
        Tail::Clean => "clean",
        Tail::Torn(_) => "torn",
        Tail::Zero(_) => "zeros",
        Tail::Bad(_) => "damaged",
    }
}

/// Returns the topic's id from `partition.metadata` (KIP-516), or from the names in a tiered store.
pub(super) fn topic_id(origin: &Origin) -> Option<String> {
    let directory = origin.directory()?;
    if let Some(tiered) = tiered::of_directory(directory) {
        return Some(tiered.topic_id.to_string());
    }
    let bytes = files::read_small(&directory.join(names::PARTITION_METADATA), 4096).ok()?;
    partition_metadata::parse(&bytes).ok().map(|id| id.to_string())
}
