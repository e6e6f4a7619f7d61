//! Finds the checkpoints and the small files of partitions at which a broker's log loader fails.

use std::collections::HashSet;
use std::path::Path;

use crate::format::checkpoint;
use crate::format::index::TxnIndex;
use crate::format::names::{self, FileState, FileType, Kind as DirKind, KraftSnapshot, SegmentFile};
use crate::format::uuid::Uuid;
use crate::inspect::verify::small;
use crate::inspect::verify::start::evidence::{Evidence, is_unread, read};
use crate::inspect::verify::start::finding::{Effect, Prediction};
use crate::inspect::verify::start::node::{Disk, Log, Node, holds_batches};
use crate::inspect::verify::start::quorum::Quorum;
use crate::inspect::verify::start::replicas::advise_topic_id;
use crate::inspect::verify::start::segments::{
    self, active_segment, advise_leftover, advise_reindex, lost_end,
};
use crate::log::problem::Problem;
use crate::storage::files::{self, name_of};
use crate::units::printable::quoted;
use crate::units::{Offset, TopicPartition};

const METADATA_TOPIC_ID: Uuid = Uuid(1_u128.to_be_bytes());

pub(super) fn check(
    node: &Node<'_>,
    quorum: Option<&Quorum>,
    evidence: &Evidence,
    prediction: &mut Prediction,
) {
    if let Some((disk, log)) = node.metadata_disk().zip(node.metadata_log()) {
        small_files(node, disk, log, quorum, prediction);
        segments::check_metadata(log, evidence, prediction);
    }
    let bootstrap = node.metadata_disk().map(|disk| disk.path.join(names::BOOTSTRAP_CHECKPOINT));
    match bootstrap.and_then(|path| evidence.of(&path).first()) {
        Some(problem) if is_unread(problem) => prediction.unread(&problem.file, &problem.cause),
        Some(problem) => {
            let finding = prediction.add(&problem.file, Effect::Refusal, &problem.cause);
            finding
                .advise("Only a new cluster needs this file. If the cluster has run before, move it away.")
                .move_away();
        }
        None => {}
    }
    for disk in node.data_disks() {
        let shortened = checkpoints(disk, evidence, prediction);
        let is_clean = node.is_running || disk.is_clean();
        let points = disk.offsets(names::RECOVERY_POINTS).unwrap_or_default();
        for log in &disk.logs {
            small_files(node, disk, log, quorum, prediction);
            if let Some(problem) = evidence.unread_in(log) {
                prediction.unread(&problem.file, &problem.cause);
            }
            let known = prediction.findings.len();
            if log.kind == DirKind::Current {
                let point = (!is_clean).then(|| points.get(&log.name).copied().unwrap_or(Offset(0)));
                segments::check(log, point, quorum, evidence, prediction);
                if !shortened.contains(&log.name) && segments::has_lost_end(log, point, evidence) {
                    lost_end("an index, a snapshot or a checkpoint", log, prediction);
                }
            } else if !matches!(log.kind, DirKind::Delete { .. }) {
                segments::check_leftover(log, evidence, prediction);
            }
            if is_clean && !node.is_running && !matches!(log.kind, DirKind::Delete { .. }) {
                active_segment(log, quorum, evidence, prediction);
            }
            // A finding about the start comes first, and usually has the same remedy.
            if log.kind == DirKind::Current && prediction.findings.len() == known {
                segments::stuck_consumers(log, quorum, evidence, prediction);
            }
        }
    }
    if let Some(link) = node.current_logs().find(|log| log.path.is_symlink()) {
        let link = link.path.display();
        prediction.unknown(format!(
            "The segments that links such as {link} point to, unless you pass -o follow_symlinks."
        ));
    }
}

/// Returns the partitions whose lost end it has reported.
fn checkpoints<'a>(
    disk: &'a Disk,
    evidence: &Evidence,
    prediction: &mut Prediction,
) -> HashSet<&'a TopicPartition> {
    let mut shortened = HashSet::new();
    for name in names::OFFSET_CHECKPOINTS {
        let path = disk.path.join(name);
        let Some(bytes) = read(&path, prediction) else { continue };
        if let Err(error) = checkpoint::parse_offsets(&bytes) {
            let consequence = match name {
                names::LOG_STARTS => {
                    "Records that were deleted from the first segment of a log then show again."
                }
                names::RECOVERY_POINTS => "After an unclean shutdown, the broker then recovers all segments.",
                _ => "The broker writes a new one.",
            };
            let finding = prediction.add(&path, Effect::offline(disk), error.to_string());
            finding.advise(format!("Move the file away. {consequence}")).move_away();
            continue;
        }
        for log in overrun_logs(disk, &bytes, evidence.of(&path)) {
            match name {
                _ if evidence.unread_in(log).is_some() => {}
                names::LOG_STARTS if log.bytes() > 0 => start_beyond_end(&path, log, prediction),
                names::RECOVERY_POINTS | names::HIGH_WATERMARKS if shortened.insert(&log.name) => {
                    lost_end(name, log, prediction);
                }
                _ => {}
            }
        }
    }
    shortened
}

/// Returns the logs whose offset in a checkpoint lies beyond their end. Each of `problems` points at such a line.
fn overrun_logs<'a>(disk: &'a Disk, checkpoint: &[u8], problems: &[Problem]) -> Vec<&'a Log> {
    let name_at = |problem: &Problem| {
        let line = checkpoint.get(problem.position.0 as usize..)?.get(..problem.len as usize)?;
        let mut words = str::from_utf8(line).ok()?.split_whitespace();
        Some((words.next()?, words.next()?.parse().ok()?))
    };
    let names: HashSet<_> = problems.iter().filter_map(name_at).collect();
    disk.current_logs().filter(|log| names.contains(&(log.name.topic.as_str(), log.name.partition))).collect()
}

fn start_beyond_end(checkpoint: &Path, log: &Log, prediction: &mut Prediction) {
    let line = format!("{} {}", log.name.topic, log.name.partition);
    let script = format!("s/^{} .*/{line} 0/", line.replace('.', "[.]"));
    let cause = format!("{} ends below its log start offset, so the broker deletes its segments", log.name);
    prediction
        .add(checkpoint, Effect::loss_of([log]), cause)
        .advise("Look for the later segments. To keep these ones, reset the log start offset.")
        .run(format!("sed -i {} {}", quoted(script), quoted(checkpoint)));
}

fn small_files(
    node: &Node<'_>,
    disk: &Disk,
    log: &Log,
    quorum: Option<&Quorum>,
    prediction: &mut Prediction,
) {
    for path in &log.files {
        let Some((effect, cause)) = fault_of(path, disk, log, prediction) else { continue };
        let finding = prediction.add(path, effect, cause);
        match name_of(path) {
            _ if log.kind != DirKind::Current => advise_leftover(log, finding),
            names::QUORUM_STATE => {
                finding.advise("Move the file away. The node forgets its vote, so let any other controllers elect a leader first.").move_away();
            }
            _ if log.name.topic == names::METADATA_TOPIC => {
                finding.advise("Move the file away.").move_away();
            }
            names::PARTITION_METADATA => advise_topic_id(node, log, quorum, finding),
            name if name == names::LEADER_EPOCHS || SegmentFile::parse(name).is_some() => {
                advise_reindex(log, finding);
            }
            _ if holds_batches(path) => {
                finding.advise(
                    "The file has record batches. If it is a segment that was renamed, give it its name back. If it is a \
                     copy, keep it outside of the data directory. `topicfs manifest` shows its offsets.",
                );
            }
            _ => {
                finding.advise("It is no segment. Move it away.").move_away();
            }
        }
    }
}

/// An I/O error takes the data directory offline. Any other exception of the loader ends the broker.
fn fault_of(path: &Path, disk: &Disk, log: &Log, prediction: &mut Prediction) -> Option<(Effect, String)> {
    let name = name_of(path);
    let cause = match name {
        names::LEADER_EPOCHS => checkpoint::parse_epochs(&read(path, prediction)?).err()?.to_string(),
        names::PARTITION_METADATA
            if log.name.topic == names::METADATA_TOPIC
                && log.topic_id.is_some_and(|id| id != METADATA_TOPIC_ID) =>
        {
            return Some((Effect::Refusal, "this is not the topic id of the metadata log".to_owned()));
        }
        names::PARTITION_METADATA => {
            let bytes = read(path, prediction)?;
            let cause = small::partition_metadata(path, &bytes)?.cause;
            // A missing line is a NullPointerException.
            if bytes.is_empty() || bytes.trim_ascii_end() == b"version: 0" {
                return Some((Effect::Refusal, cause));
            }
            cause
        }
        names::QUORUM_STATE => {
            let bytes = read(path, prediction)?;
            match small::quorum_state(path, &bytes) {
                Some(problem) => problem.cause,
                None => format!("the field {} is missing", small::missing_quorum_field(&bytes)?),
            }
        }
        _ if log.name.topic == names::METADATA_TOPIC
            && name.ends_with(".checkpoint")
            && KraftSnapshot::parse(name).is_none() =>
        {
            return Some((Effect::Refusal, "this is not the name of a metadata snapshot".to_owned()));
        }
        _ => {
            let file_type = FileType::ALL.into_iter().find(|file_type| name.ends_with(file_type.suffix()));
            let is_of_cleaner =
                [FileState::Cleaned, FileState::Swap].iter().any(|state| name.ends_with(state.suffix()));
            let Ok(base) = name.split('.').next()?.parse().map(Offset) else {
                let cause = || (Effect::Refusal, "the name doesn't begin with an offset".to_owned());
                return (file_type.is_some() || is_of_cleaner).then(cause);
            };
            let file_type = file_type?;
            if file_type == FileType::TxnIndex && files::exists(&log.file(base, FileType::OffsetIndex)) {
                let bytes = read(path, prediction)?;
                let entry = TxnIndex::new(&bytes).entries().find(|entry| entry.version > 0)?;
                return Some((
                    Effect::Refusal,
                    format!("an entry has the unknown version {}", entry.version),
                ));
            }
            let is_misread = file_type == FileType::Log
                && SegmentFile::parse(name).is_none()
                && !log.segments.contains_key(&base);
            let cause = || format!("the broker creates an empty segment at {base}, which may hide records");
            return is_misread.then(|| (Effect::Risk, cause()));
        }
    };
    Some((Effect::offline(disk), cause))
}
