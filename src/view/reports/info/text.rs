//! Renders `info` as text: each line has a name and a value.

use crate::units::printable::Printable;
use crate::view::formats::record_json::iso;
use crate::view::reports::configs::TopicDetails;
use crate::view::reports::info::{CodecInfo, CountInfo, Epoch, Info, LogInfo, OpenTransaction, Producer};

/// How many entries of a list are shown. `info.json` has more of them.
const MAX_SHOWN: usize = 10;
const WIDTH: usize = 24;

pub(super) fn render(info: &Info<'_>, topic: &TopicDetails<'_>, how_to_measure: &str) -> String {
    let mut rows = log(info);
    let other_id = topic.other_id(info.log.topic_id.as_deref());
    rows.extend(other_id.map(|id| ("topic id in the cluster", id)));
    rows.extend(topic.lines().map(|line| ("config", line)));
    rows.extend(transactions(&info.log));
    rows.push(("measured to", measured_to(info, how_to_measure)));
    rows.extend(measured(&info.counts, info.counts.measured_to >= info.log.log_end_offset));
    rows.iter().map(|(name, value)| format!("{name:<WIDTH$}{}\n", Printable(value))).collect()
}

type Row = (&'static str, String);

fn log(Info { log: info, counts, .. }: &Info<'_>) -> Vec<Row> {
    let is_empty = counts.records == Some(0) && counts.measured_to >= info.log_end_offset
        || info.log_start_offset >= info.log_end_offset;
    let mut rows = vec![
        ("topic", info.topic.clone()),
        ("partition", info.partition.to_string()),
        ("directory", info.directory.clone()),
        ("topic id", info.topic_id.clone().unwrap_or_else(unknown)),
        ("segments", info.segments.to_string()),
        ("bytes", info.bytes.map_or_else(unknown, |bytes| bytes.to_string())),
        ("log start offset", info.log_start_offset.to_string()),
        ("log end offset", info.log_end_offset.to_string()),
        ("high watermark", number(info.high_watermark)),
    ];
    rows.extend(info.ignored_log_start_offset.map(|start| {
        let text = "beyond the log's end, so ignored here; a broker would delete this partition's segments at its next start";
        ("checkpointed log start", format!("{start}, {text}"))
    }));
    for (name, offset, timestamp) in [
        ("first record", info.first_offset, info.first_timestamp),
        ("last record", info.last_offset, info.last_timestamp),
    ] {
        let text = offset.map(|offset| format!("{offset}, {}", time(timestamp)));
        rows.push((name, text.unwrap_or_else(|| if is_empty { "none".to_owned() } else { unknown() })));
    }
    rows.extend(info.leader_epochs.as_ref().map(|epochs| ("leader epochs", self::epochs(epochs))));
    rows.push(("tail", info.tail.to_owned()));
    let problems = match info.problems {
        Some(true) => "see problems",
        Some(false) => "none",
        None => "none met so far; topicfs verify reads everything",
    };
    rows.push(("problems", problems.to_owned()));
    rows
}

fn transactions(info: &LogInfo) -> Vec<Row> {
    let mut rows = vec![("last stable offset", number(info.last_stable_offset))];
    let Some(open) = &info.open_transactions else {
        match info.open_transactional_ids.as_deref().unwrap_or_default() {
            _ if info.last_stable_offset == Some(info.log_end_offset) => {}
            [] => rows.push((
                "held by transaction",
                "unknown; offsets/last-stable and transactions.tsv search the log".to_owned(),
            )),
            ids => rows.push(("held by transaction", ids.join(" or "))),
        }
        return rows;
    };
    let holder = open.first().and_then(|oldest| oldest.transactional_id.as_ref());
    rows.extend(holder.map(|id| ("held by transaction", id.clone())));
    rows.push(("open transactions", open.len().to_string()));
    for OpenTransaction { producer_id, producer_epoch, first_offset, since, age, .. } in open {
        let age = age.as_ref().map(|age| format!(", for {age}")).unwrap_or_default();
        let since = since.map(|since| format!(", since {}{age}", time(Some(since)))).unwrap_or_default();
        let text =
            format!("producer {producer_id}, epoch {producer_epoch}, from offset {first_offset}{since}");
        rows.push(("open transaction", text));
    }
    rows
}

fn measured(info: &CountInfo, is_whole: bool) -> Vec<Row> {
    let count = |count: Option<u64>| count.map_or_else(unknown, |count| count.to_string());
    let time = |ms| if info.records.is_some() { time(ms) } else { unknown() };
    let batches = info.batches.zip(info.control_batches);
    let batches = batches.map(|(batches, control)| format!("{batches}, {control} of them control batches"));
    let mut rows = vec![
        ("records", count(info.records)),
        ("null keys", count(info.null_keys)),
        ("null values", count(info.null_values)),
        ("smallest timestamp", time(info.min_timestamp)),
        ("largest timestamp", time(info.max_timestamp)),
        ("timestamps out of order", count(info.timestamps_out_of_order)),
        ("batches", batches.unwrap_or_else(unknown)),
        ("aborted transactions", count(info.aborted_transactions)),
    ];
    rows.extend(info.codecs.iter().flatten().map(|codec| ("codec", self::codec(codec))));
    for format in info.message_formats.iter().flatten() {
        rows.push(("message format", format!("magic {}: {} batches", format.magic, format.batches)));
    }
    if let Some(known) = info.batch_epochs.as_ref().filter(|known| !known.is_empty()) {
        rows.push(("epochs of batches", epochs(known)));
    }
    // The producers at the end of a log matter most, so a part without any proves nothing.
    let producers = info.producers.filter(|producers| is_whole || *producers > 0);
    rows.push(("producers", count(producers.map(|producers| producers as u64))));
    rows.extend(
        info.last_producers.iter().flatten().take(MAX_SHOWN).map(|last| ("producer", producer(last))),
    );
    rows
}

fn measured_to(info: &Info<'_>, how_to_measure: &str) -> String {
    let end = info.log.log_end_offset;
    match info.counts.measured_to {
        to if to >= end => format!("{to}, the log's end"),
        _ if info.counts.records.is_none() => format!("nothing yet: {how_to_measure}"),
        to => format!("{to} of {end}: counts below cover that; {how_to_measure}"),
    }
}

fn codec(codec: &CodecInfo) -> String {
    let CodecInfo { codec, batches, bytes, uncompressed_bytes, ratio } = codec;
    let unpacked = match (uncompressed_bytes, ratio) {
        (Some(unpacked), Some(ratio)) if *codec != "none" => format!(" of {unpacked}, {ratio:.3}"),
        _ => String::new(),
    };
    format!("{codec}: {batches} batches, {bytes} bytes{unpacked}")
}

fn producer(last: &Producer) -> String {
    let Producer { producer_id, producer_epoch, last_sequence, last_offset, last_timestamp } = last;
    let sequence = last_sequence.map(|last| format!(", last sequence {last}")).unwrap_or_default();
    let time = time(*last_timestamp);
    format!("{producer_id}, epoch {producer_epoch}{sequence}, last offset {last_offset}, {time}")
}

/// Formats epochs as `0 from 0, 2 from 57`. If there are many, only the last ones are shown:
/// `3 earlier ones, 3 from 30, ..`.
fn epochs(epochs: &[Epoch]) -> String {
    let left_out = epochs.len().saturating_sub(MAX_SHOWN);
    let shown =
        epochs.iter().skip(left_out).map(|epoch| format!("{} from {}", epoch.epoch, epoch.start_offset));
    let shown = shown.collect::<Vec<_>>().join(", ");
    if left_out == 0 { shown } else { format!("{left_out} earlier ones, {shown}") }
}

fn unknown() -> String {
    "unknown".to_owned()
}

fn number(number: Option<i64>) -> String {
    number.map_or_else(unknown, |number| number.to_string())
}

fn time(ms: Option<i64>) -> String {
    match ms {
        Some(ms) => iso(ms).map_or_else(|| format!("{ms} ms"), |iso| format!("{iso} ({ms} ms)")),
        None => "no time".to_owned(),
    }
}

/// Formats a duration as `45 s`, `12 min`, `7 h` or `3 d`.
pub(super) fn duration(seconds: u64) -> String {
    match seconds {
        0..120 => format!("{seconds} s"),
        120..7_200 => format!("{} min", seconds / 60),
        7_200..172_800 => format!("{} h", seconds / 3_600),
        _ => format!("{} d", seconds / 86_400),
    }
}
