//! Finds the checkpoints and the files of partitions at which a broker's log loader fails, or cuts a log.

use std::collections::HashMap;
use std::path::{Path, PathBuf};

use crate::format::checkpoint;
use crate::format::index::{OFFSET_ENTRY_LEN, OffsetIndex, TxnIndex};
use crate::format::names::{self, FileType, Kind as DirKind, SegmentFile};
use crate::inspect::verify::small;
use crate::inspect::verify::start::finding::{Effect, Finding, Prediction, quoted};
use crate::inspect::verify::start::node::{Disk, Log, Node};
use crate::inspect::verify::start::quorum::Quorum;
use crate::inspect::verify::start::replicas::advise_topic_id;
use crate::log::problem::{Kind, Problem, Severity};
use crate::storage::files::text::place_of_partition;
use crate::storage::files::{self, directory_of, name_of, read_full, real};
use crate::units::Offset;

/// The size of the smallest message of any format, without its offset and length.
const MIN_BATCH_BYTES: i32 = 14;

/// The problems that the check of all files has found, by the real path of their file.
#[derive(Debug, Default)]
pub(crate) struct Evidence(HashMap<PathBuf, Vec<Problem>>);

impl Evidence {
    /// Keeps the first problem of each kind in a file, but all of a checkpoint, which has a line for each partition.
    pub(crate) fn add(&mut self, problems: &[Problem]) {
        for problem in problems.iter().filter(|problem| problem.kind.severity() == Severity::Problem) {
            let kept = self.0.entry(real(&problem.file)).or_default();
            if problem.kind == Kind::Checkpoint || kept.iter().all(|other| other.kind != problem.kind) {
                kept.push(problem.clone());
            }
        }
    }

    pub(crate) fn of(&self, file: &Path) -> &[Problem] {
        if self.0.is_empty() { &[] } else { self.0.get(&real(file)).map_or(&[], Vec::as_slice) }
    }
}

pub(super) fn check(
    node: &Node<'_>,
    quorum: Option<&Quorum>,
    evidence: &Evidence,
    prediction: &mut Prediction,
) {
    if let Some((disk, log)) = node.metadata_disk().zip(node.metadata_log()) {
        small_files(disk, log, quorum, prediction);
    }
    for disk in node.data_disks() {
        checkpoints(disk, evidence, prediction);
        let is_clean = node.is_running || files::exists(&disk.path.join(names::CLEAN_SHUTDOWN));
        let points = disk.offsets(names::RECOVERY_POINTS).unwrap_or_default();
        for log in &disk.logs {
            small_files(disk, log, quorum, prediction);
            let mut problems = log.files.iter().chain([&log.path]).flat_map(|path| evidence.of(path));
            if let Some(problem) =
                problems.find(|problem| matches!(problem.kind, Kind::Unreadable | Kind::TooLarge))
            {
                prediction.unread(&problem.file, &problem.cause);
            }
            if log.kind == DirKind::Current {
                let point = (!is_clean).then(|| points.get(&log.name).copied().unwrap_or(Offset(0)));
                recovery(log, point, evidence, prediction);
            }
            if is_clean && !node.is_running && !matches!(log.kind, DirKind::Delete { .. }) {
                active_segment(log, evidence, prediction);
            }
        }
    }
    if let Some(link) = node.current_logs().find(|log| log.path.is_symlink()) {
        let link = link.path.display();
        prediction.unknown(format!(
            "The segments behind links such as {link}, unless you pass -o follow_symlinks."
        ));
    }
}

fn checkpoints(disk: &Disk, evidence: &Evidence, prediction: &mut Prediction) {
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
        } else if name == names::LOG_STARTS && !evidence.of(&path).is_empty() {
            for log in disk.current_logs().filter(|log| log.bytes() > 0) {
                let place = place_of_partition(&bytes, &log.name);
                if evidence.of(&path).iter().any(|problem| (problem.position, problem.len) == place) {
                    let line = format!("{} {}", log.name.topic, log.name.partition);
                    let script = format!("s/^{} .*/{line} 0/", line.replace('.', "[.]"));
                    let cause = format!(
                        "{} ends below its log start offset, so the broker deletes its segments",
                        log.name
                    );
                    prediction
                        .add(&path, Effect::loss_of([log]), cause)
                        .advise(
                            "Look for the later segments. To keep these ones, reset the log start offset.",
                        )
                        .run(format!("sed -i {} {}", quoted(script), quoted(&path)));
                }
            }
        }
    }
}

fn read(path: &Path, prediction: &mut Prediction) -> Option<Vec<u8>> {
    small::read(path).inspect_err(|problem| prediction.unread(path, &problem.cause)).ok()?
}

fn small_files(disk: &Disk, log: &Log, quorum: Option<&Quorum>, prediction: &mut Prediction) {
    for path in &log.files {
        let Some((effect, cause)) = fault_of(path, disk, log, prediction) else { continue };
        let finding = prediction.add(path, effect, cause);
        match name_of(path) {
            _ if log.kind != DirKind::Current => advise_leftover(log, finding),
            names::QUORUM_STATE => {
                finding.advise("Move the file away. The node forgets its vote, so let any other controllers elect a leader first.").move_away();
            }
            _ if log.name.topic == names::METADATA_TOPIC => {
                _ = finding.advise("Move the file away.").move_away()
            }
            names::PARTITION_METADATA => advise_topic_id(log, quorum, finding),
            name if name == names::LEADER_EPOCHS || SegmentFile::parse(name).is_some() => {
                advise_reindex(log, finding)
            }
            _ => {
                _ = finding
                    .advise("If it belongs to a segment, restore its name. Otherwise move it away.")
                    .move_away()
            }
        }
    }
}

/// An I/O error takes the data directory offline. Any other exception of the loader ends the broker.
fn fault_of(path: &Path, disk: &Disk, log: &Log, prediction: &mut Prediction) -> Option<(Effect, String)> {
    let name = name_of(path);
    let cause = match name {
        names::LEADER_EPOCHS => checkpoint::parse_epochs(&read(path, prediction)?).err()?.to_string(),
        names::PARTITION_METADATA => {
            let bytes = read(path, prediction)?;
            let cause = small::partition_metadata(path, &bytes)?.cause;
            // A missing line is a NullPointerException.
            if bytes.is_empty() || bytes.trim_ascii_end() == b"version: 0" {
                return Some((Effect::Refusal, cause));
            }
            cause
        }
        names::QUORUM_STATE => small::quorum_state(path, &read(path, prediction)?)?.cause,
        _ => {
            let file_type = FileType::ALL.into_iter().find(|file_type| name.ends_with(file_type.suffix()))?;
            let Ok(base) = name.split('.').next()?.parse().map(Offset) else {
                return Some((Effect::Refusal, "the name doesn't begin with an offset".to_owned()));
            };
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

/// Finds the valid batches that log recovery deletes. `point` is the recovery point after an unclean shutdown.
fn recovery(log: &Log, point: Option<Offset>, evidence: &Evidence, prediction: &mut Prediction) {
    let first = point.map(|point| log.segments.range(..=point).next_back().map_or(point, |(base, _)| *base));
    for (base, len) in &log.segments {
        let path = log.file(*base, FileType::Log);
        let is_cut = |problem: &&Problem| {
            matches!(problem.kind, Kind::Damaged | Kind::Misplaced | Kind::TornTail | Kind::Zeros)
        };
        let Some(cut) = evidence.of(&path).iter().find(is_cut) else { continue };
        // A segment without an index is recovered by itself, before the others.
        let later: u64 = match files::exists(&log.file(*base, FileType::OffsetIndex)) {
            false => 0,
            true if first.is_some_and(|first| first <= *base) => {
                log.segments.range(base..).skip(1).map(|(_, len)| len).sum()
            }
            true => continue,
        };
        let lost = later + len.saturating_sub(cut.position.0 + cut.len);
        if lost > 0 {
            let cause = format!(
                "log recovery cuts at position {}, and deletes the valid batches after it",
                cut.position
            );
            advise_salvage(
                log,
                prediction.add(&path, Effect::Loss(vec![(log.name.clone(), Some(lost))]), cause),
            );
            return;
        }
    }
}

/// After a clean shutdown, a broker finds the log's end by following the lengths of batches from the last index entry.
fn active_segment(log: &Log, evidence: &Evidence, prediction: &mut Prediction) -> Option<()> {
    let (&base, &len) = log.segments.last_key_value().filter(|(_, len)| **len > 0)?;
    let (path, index) = (log.file(base, FileType::Log), log.file(base, FileType::OffsetIndex));
    // Zeros at the end of a directory that is not in use are only a note, so the evidence lacks them.
    if log.kind == DirKind::Current && evidence.of(&path).is_empty() && evidence.of(&index).is_empty() {
        return None;
    }
    let entries = read(&index, prediction)?;
    let last = entries.chunks_exact(OFFSET_ENTRY_LEN).next_back().unwrap_or_default();
    let start = OffsetIndex::new(base, last).last().map_or(0, |entry| entry.position.0);
    let (file, _) = files::open_with_stat(&path).ok()?;
    let (mut position, mut head) = (start, [0; 18]);
    let mut is_too_short = false;
    while read_full(&file, &mut head, position).ok()? == head.len() {
        let size = i32::from_be_bytes([head[8], head[9], head[10], head[11]]);
        let end = position + 12 + u64::from(size.unsigned_abs());
        is_too_short = size < MIN_BATCH_BYTES;
        if is_too_short || end > len {
            break;
        }
        position = end;
    }
    let (effect, cause) = if is_too_short {
        (Effect::Refusal, format!("no batch begins at position {position}, although the shutdown was clean"))
    } else if log.kind != DirKind::Current {
        return None;
    } else if position == start {
        let cause = "the last index entry leads to no batch, so the broker takes the segment for empty";
        (Effect::Loss(vec![(log.name.clone(), Some(len))]), cause.to_owned())
    } else if position < len {
        (Effect::Risk, "the broker appends after an incomplete batch, where consumers can't read".to_owned())
    } else {
        return None;
    };
    let finding = prediction.add(&path, effect, cause);
    match evidence.of(&path) {
        _ if log.kind != DirKind::Current => advise_leftover(log, finding),
        [] | [Problem { kind: Kind::LostEnd, .. }] => advise_reindex(log, finding),
        [Problem { kind: Kind::Zeros | Kind::TornTail, .. }] => {
            let command = format!(
                "topicfs recover --quarantine SAFE/cut-{} {}",
                quoted(name_of(&log.path)),
                quoted(directory_of(&log.path))
            );
            finding.advise("Cut off the invalid end.").run(command);
        }
        _ => advise_salvage(log, finding),
    }
    Some(())
}

fn advise_leftover(log: &Log, finding: &mut Finding) {
    finding
        .advise("The broker loads this directory, but doesn't serve it. Move it away.")
        .run(format!("mv -i {} SAFE/", quoted(&log.path)));
}

fn advise_reindex(log: &Log, finding: &mut Finding) {
    let partition = quoted(format!("{}/{}", log.name.topic, log.name.partition));
    let command = format!("topicfs reindex {} {partition}", quoted(directory_of(&log.path)));
    finding.advise("Rebuild the partition's indexes and leader epochs from its segments.").run(command);
}

fn advise_salvage(log: &Log, finding: &mut Finding) {
    let (old, name) = (quoted(&log.path), quoted(name_of(&log.path)));
    finding
        .advise(
            "If another replica is in sync, move the partition away, and the broker fetches it again. Otherwise \
             replace it with a copy of its valid batches.",
        )
        .run(format!("topicfs salvage -o SAFE/new-{name} {old}"))
        .run(format!("mv -i {old} SAFE/ && mv SAFE/new-{name}/{name} {old}"));
}
