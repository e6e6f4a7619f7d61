//! Writes the data directories of a history, and takes files away from them.

use std::fs;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;

use super::history::{Batch, Broker, COMMITS, History, LOGS, Log};
use crate::common::fixtures::copy_into;
use crate::common::metadata::{self, MetadataDirectory};

/// Writes the directories `0`, `1` and `2` below `root`, as brokers leave them when they are killed.
pub fn write(history: &History, root: &Path) {
    for (node, broker) in history.brokers.iter().enumerate() {
        let directory = root.join(node.to_string());
        write_metadata(broker, &directory);
        for (index, log) in broker.logs.iter().enumerate() {
            write_log(log, if index == COMMITS { 0xff } else { broker.life }, &directory.join(name(index)));
        }
        super::run(
            root,
            0,
            &format!("topicfs reindex {node} t __consumer_offsets; rm -f {node}/.kafka_cleanshutdown"),
        );
        let checkpoint = |name: &str, offset: fn(&Log) -> i64| {
            let entries = LOGS.iter().zip(&broker.logs).filter(|(_, log)| offset(log) > 0);
            let lines: Vec<_> =
                entries.map(|((topic, number), log)| format!("{topic} {number} {}\n", offset(log))).collect();
            fs::write(directory.join(name), format!("0\n{}\n{}", lines.len(), lines.concat())).unwrap();
        };
        checkpoint("replication-offset-checkpoint", Log::end);
        checkpoint("recovery-point-offset-checkpoint", |log| log.segments.last().unwrap().base);
        checkpoint("cleaner-offset-checkpoint", |log| log.cleaned_below);
    }
}

/// Takes a segment away from a log, and returns whether the remaining files prove that.
///
/// Otherwise it looks like retention or compaction, and the model loses the segment too.
pub fn lose_segment(history: &mut History, root: &Path, node: usize, index: usize) -> bool {
    let log = &mut history.brokers[node].logs[index];
    let filled: Vec<_> = (0..log.segments.len()).filter(|at| !log.segments[*at].batches.is_empty()).collect();
    let Some(&at) = filled.get(history.numbers.below(filled.len().max(1))) else { return false };
    let path = root.join(format!("{node}/{}/{:020}.log", name(index), log.segments[at].base));
    let is_cleaned = log.segments[at].base < log.cleaned_below;
    let is_proven = match history.numbers.below(3) {
        0 => {
            fs::remove_file(&path).unwrap();
            true
        }
        1 => {
            fs::write(&path, "").unwrap();
            true
        }
        _ => {
            super::run(root, 0, &format!("rm {}.*", path.with_extension("").display()));
            at + 1 == log.segments.len() || at > 0 && !is_cleaned
        }
    };
    if !is_proven {
        log.segments[at].batches.clear();
    }
    is_proven
}

fn name(log: usize) -> String {
    format!("{}-{}", LOGS[log].0, LOGS[log].1)
}

fn write_metadata(broker: &Broker, directory: &Path) {
    let mut log = MetadataDirectory::new();
    log.append(&[metadata::topic("t", 1)]);
    for life in 2..=broker.life {
        log.append(&[metadata::removal_of_topic(life - 1), metadata::topic("t", life)]);
    }
    copy_into(log.path(), directory);
}

fn write_log(log: &Log, topic_id: u8, directory: &Path) {
    fs::create_dir(directory).unwrap();
    let id = URL_SAFE_NO_PAD.encode([topic_id; 16]);
    fs::write(directory.join("partition.metadata"), format!("version: 0\ntopic_id: {id}")).unwrap();
    for segment in &log.segments {
        let bytes: Vec<_> = segment.batches.iter().flat_map(Batch::bytes).collect();
        fs::write(directory.join(format!("{:020}.log", segment.base)), bytes).unwrap();
    }
}
