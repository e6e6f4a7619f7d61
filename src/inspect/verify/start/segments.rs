//! Finds the segments at which a broker's log loader fails, and the records that it cuts off or ignores.

use crate::format::index::{OFFSET_ENTRY_LEN, OffsetIndex};
use crate::format::names::{self, FileType, Kind as DirKind, PackedSegment, Packing, SegmentFile};
use crate::inspect::verify::start::evidence::{Evidence, read};
use crate::inspect::verify::start::finding::{Effect, Finding, Prediction, in_safe};
use crate::inspect::verify::start::node::Log;
use crate::inspect::verify::start::quorum::{FETCH_AGAIN, Quorum};
use crate::log::problem::{Kind, Problem};
use crate::storage::files::{self, directory_of, name_of, read_full};
use crate::units::Offset;
use crate::units::printable::quoted;

/// The size of the smallest message of any format, without its offset and length.
const MIN_BATCH_BYTES: i32 = 14;
/// Such batches have a valid checksum, so the broker doesn't simply cut at them.
const ODD: [Kind; 3] = [Kind::Misplaced, Kind::Overlap, Kind::BadRecords];

/// `point` is the recovery point after an unclean shutdown.
pub(super) fn check(
    log: &Log,
    point: Option<Offset>,
    quorum: Option<&Quorum>,
    evidence: &Evidence,
    prediction: &mut Prediction,
) {
    packed_segments(log, evidence, prediction);
    let swaps = log.files.iter().filter(|path| name_of(path).ends_with(".log.swap"));
    for problem in swaps.filter_map(|path| evidence.of(path).first()) {
        advise_swap(log, doubt(problem, prediction));
    }
    recovery(log, point, quorum, evidence, prediction);
}

/// Reports corrupt bytes that the broker doesn't read at its start.
pub(super) fn stuck_consumers(
    log: &Log,
    quorum: Option<&Quorum>,
    evidence: &Evidence,
    prediction: &mut Prediction,
) {
    let active = log.segments.keys().next_back().map(|base| log.file(*base, FileType::Log));
    let is_corrupt = |problem: &&Problem| match problem.kind {
        Kind::Damaged | Kind::UnknownFormat | Kind::Misplaced | Kind::BadRecords => true,
        Kind::TornTail | Kind::Zeros => active.as_deref().map(name_of) != Some(name_of(&problem.file)),
        _ => false,
    };
    let mut problems = log.segments.keys().flat_map(|base| evidence.of(&log.file(*base, FileType::Log)));
    if let Some(problem) = problems.find(is_corrupt) {
        let cause = format!("consumers stop at the corrupt bytes at position {}", problem.position);
        advise_repair(log, quorum, prediction.add(&problem.file, Effect::Risk, cause));
    }
}

/// Whether other files show records after the log's end. After a clean shutdown, [`active_segment`] judges the last index.
pub(super) fn has_lost_end(log: &Log, point: Option<Offset>, evidence: &Evidence) -> bool {
    let last = point.and(log.segments.keys().next_back()).map(|base| log.file(*base, FileType::Log));
    // Without `follow_symlinks`, a linked partition is reported as missing.
    let directory = (!log.path.is_symlink()).then_some(&log.path);
    let mut problems = last.iter().chain(directory).flat_map(|path| evidence.of(path));
    problems.any(|problem| problem.kind == Kind::LostEnd)
}

/// A node replays its metadata log, and so may also fail at a hole.
pub(super) fn check_metadata(log: &Log, evidence: &Evidence, prediction: &mut Prediction) {
    if let Some(problem) = first_oddity(log, evidence, &[Kind::Name, Kind::Hole]) {
        doubt(problem, prediction).advise(FETCH_AGAIN);
    }
}

/// A broker also loads stray and future directories.
pub(super) fn check_leftover(log: &Log, evidence: &Evidence, prediction: &mut Prediction) {
    if let Some(problem) = first_oddity(log, evidence, &[Kind::Name]) {
        advise_leftover(log, doubt(problem, prediction));
    }
}

fn first_oddity<'a>(log: &Log, evidence: &'a Evidence, more: &[Kind]) -> Option<&'a Problem> {
    let mut problems = log.segments.keys().flat_map(|base| evidence.of(&log.file(*base, FileType::Log)));
    problems.find(|problem| ODD.contains(&problem.kind) || more.contains(&problem.kind))
}

pub(super) fn lost_end(witness: &str, log: &Log, prediction: &mut Prediction) {
    let cause =
        format!("the log ends earlier than {witness} says, so new records may get the offsets of lost ones");
    prediction.add(&log.path, Effect::Loss(vec![(log.name.clone(), None)]), cause).advise(
        "If another replica is in sync, the broker fetches the rest. Otherwise put the last segments back before the start.",
    );
}

/// Reports `.log.gz` and `.log.zst` files, which a broker ignores.
fn packed_segments(log: &Log, evidence: &Evidence, prediction: &mut Prediction) {
    let packed = log.files.iter().filter_map(|path| Some((path, PackedSegment::parse(name_of(path))?)));
    let (copies, packed): (Vec<_>, Vec<_>) =
        packed.partition(|(_, name)| log.segments.contains_key(&name.base));
    for (path, name) in copies {
        let is_longer = files::stat(path).is_ok_and(|stat| stat.len() > log.segments[&name.base]);
        if is_longer || !evidence.of(&log.file(name.base, FileType::Log)).is_empty() {
            prediction
                .add(path, Effect::Doubt, "the broker ignores this file, and its uncompressed copy is shorter or has a problem")
                .advise("An interrupted decompression leaves such a copy. Compare the two with `topicfs manifest`, and keep the whole one.");
        }
    }
    if packed.is_empty() {
        return;
    }
    let bytes = packed.iter().map(|(path, _)| Some(files::stat(path).ok()?.len())).sum();
    let effect = Effect::Loss(vec![(log.name.clone(), bytes)]);
    let finding = prediction
        .add(&log.path, effect, "the broker ignores the compressed segments")
        .advise("Decompress them.");
    for (path, name) in packed {
        let program = if name.packing == Packing::Gzip { "gunzip" } else { "unzstd" };
        finding.run(format!("{program} {}", quoted(path)));
    }
}

/// Finds the valid batches that log recovery deletes.
fn recovery(
    log: &Log,
    point: Option<Offset>,
    quorum: Option<&Quorum>,
    evidence: &Evidence,
    prediction: &mut Prediction,
) {
    let first = point.map(|point| log.segments.range(..=point).next_back().map_or(point, |(base, _)| *base));
    for (base, len) in &log.segments {
        let path = log.file(*base, FileType::Log);
        let has_index = files::exists(&log.file(*base, FileType::OffsetIndex));
        if has_index && first.is_none_or(|first| *base < first) {
            continue;
        }
        let misnamed = evidence.of(&path).iter().find(|problem| problem.kind == Kind::Name);
        if let Some(offset) = misnamed.and_then(|problem| problem.offset).filter(|offset| offset < base) {
            prediction
                .add(
                    &path,
                    Effect::Refusal,
                    format!("the segment begins at offset {offset}, before the one in its name"),
                )
                .advise("Give it the name of that offset.")
                .run(format!("mv -i {} {}", quoted(&path), quoted(log.file(offset, FileType::Log))));
        }
        if let Some(problem) = evidence.of(&path).iter().find(|problem| ODD.contains(&problem.kind)) {
            return advise_repair(log, quorum, doubt(problem, prediction));
        }
        let is_cut = |problem: &&Problem| {
            matches!(problem.kind, Kind::Damaged | Kind::UnknownFormat | Kind::TornTail | Kind::Zeros)
        };
        let Some(cut) = evidence.of(&path).iter().find(is_cut) else { continue };
        // A segment without an index is recovered by itself, before the others.
        let later: u64 =
            if has_index { log.segments.range(base..).skip(1).map(|(_, len)| len).sum() } else { 0 };
        let lost = later + len.saturating_sub(cut.position.0 + cut.len);
        if lost > 0 {
            let cause = format!(
                "log recovery truncates at position {}, and deletes the valid batches after it",
                cut.position
            );
            advise_repair(
                log,
                quorum,
                prediction.add(&path, Effect::Loss(vec![(log.name.clone(), Some(lost))]), cause),
            );
            return;
        }
        // A crash tears only batches that were not flushed yet.
        if cut.offset.zip(point).is_some_and(|(offset, point)| offset < point) && has_index {
            if cut.kind != Kind::Damaged {
                return lost_end(names::RECOVERY_POINTS, log, prediction);
            }
            // The bytes are there, so no segment is missing. A repair also keeps the log's end.
            let cause = "log recovery truncates corrupt batches that were flushed, so new records may get their offsets";
            let effect = Effect::Loss(vec![(log.name.clone(), Some(cut.len))]);
            return advise_repair(log, quorum, prediction.add(&path, effect, cause));
        }
    }
}

fn doubt<'a>(problem: &Problem, prediction: &'a mut Prediction) -> &'a mut Finding {
    let cause =
        format!("the broker reads this at its start, and may fail or lose records: {}", problem.cause);
    prediction.add(&problem.file, Effect::Doubt, cause)
}

/// After a clean shutdown, a broker finds the log's end by following the lengths of batches from the last index entry.
pub(super) fn active_segment(
    log: &Log,
    quorum: Option<&Quorum>,
    evidence: &Evidence,
    prediction: &mut Prediction,
) -> Option<()> {
    let (&base, &len) = log.segments.last_key_value().filter(|(_, len)| **len > 0)?;
    let (path, index) = (log.file(base, FileType::Log), log.file(base, FileType::OffsetIndex));
    // Zeros at the end of a directory that is not in use are only a note, so the evidence lacks them.
    if log.kind == DirKind::Current && evidence.of(&path).is_empty() && evidence.of(&index).is_empty() {
        return None;
    }
    let entries = read(&index, prediction)?;
    let last = entries.as_chunks::<OFFSET_ENTRY_LEN>().0.last().map_or_default(|entry| &entry[..]);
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
        let cause = "the last index entry points to no batch, so the broker treats the segment as empty";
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
        _ => advise_repair(log, quorum, finding),
    }
    Some(())
}

pub(super) fn advise_leftover(log: &Log, finding: &mut Finding) {
    finding
        .advise("The broker loads this directory, but doesn't serve it. Move it away.")
        .move_records(&log.path, &log.name);
}

pub(super) fn advise_reindex(log: &Log, finding: &mut Finding) {
    let command = format!("topicfs reindex {} {}", quoted(directory_of(&log.path)), argument(log));
    finding.advise("Rebuild the partition's indexes and leader epochs from its segments.").run(command);
}

/// A repaired replica never fetches the offsets that it lacks, and may become the leader. So the other replicas come first.
fn advise_repair(log: &Log, quorum: Option<&Quorum>, finding: &mut Finding) {
    const FETCH: &str =
        "move this partition out of the data directory, and the broker fetches all records again";
    let replicas =
        quorum.and_then(|quorum| quorum.assignment_by_name(&log.name)).map(|one| one.brokers.len());
    if replicas > Some(1) {
        finding.advise(format!(
            "Another replica probably has these records. If one is in sync and `topicfs verify` finds it sound, {FETCH}. \
             Otherwise `topicfs recover --repair` keeps the valid batches."
        ));
        return;
    }
    let first_step =
        if replicas.is_none() { format!("If another replica is in sync, {FETCH}. ") } else { String::new() };
    finding.advise(format!(
        "{first_step}A repair replaces the corrupt segments by their valid batches, and saves the originals. If the disk is \
         failing, copy it with `topicfs salvage` instead."
    ));
    let (quarantine, directory) =
        (quoted(in_safe(&log.path).join("corrupt")), quoted(directory_of(&log.path)));
    finding.run(format!("topicfs recover --repair {} --quarantine {quarantine} {directory}", argument(log)));
}

/// A broker removes the old segments in ascending order. So if the first one is there, all are.
fn advise_swap(log: &Log, finding: &mut Finding) {
    let base = SegmentFile::parse(name_of(&finding.file)).map(|file| file.base);
    let Some(base) = base.filter(|base| log.segments.contains_key(base)) else {
        finding.advise(
            "A compaction has begun to replace segments. `topicfs recover --dry-run` shows what can be kept.",
        );
        return;
    };
    let (swaps, safe) =
        (quoted(log.path.join(format!("{:020}", base.0))), quoted(in_safe(&log.path).join("")));
    finding
        .advise("The segments that this file was to replace still have its records. Move it away, with its indexes.")
        .run(format!("mkdir -p {safe} && mv -i {swaps}.*.swap {safe}"));
}

fn argument(log: &Log) -> String {
    quoted(format!("{}/{}", log.name.topic, log.name.partition))
}
