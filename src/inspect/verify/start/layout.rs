//! Checks which directories a node has, and the names of the directories in them.

use std::collections::{BTreeMap, HashMap};
use std::path::Path;

use crate::format::names::{self, Kind};
use crate::inspect::verify::start::finding::{Effect, Prediction};
use crate::inspect::verify::start::node::{Disk, Log, Node, find_below, holds_batches};
use crate::storage::files::{self, directory_of, name_of, real};
use crate::units::printable::quoted;

pub(super) fn check(node: &Node<'_>, prediction: &mut Prediction) {
    let mut seen = HashMap::new();
    for path in &node.config.data_directories {
        let Some(first) = seen.insert(real(path), path) else { continue };
        // It depends on the release whether an entry may be repeated literally.
        let effect = if first == path { Effect::Risk } else { Effect::Refusal };
        let cause = format!("log.dirs has this directory already, as {}", first.display());
        prediction.add(path, effect, cause).advise("Remove the second entry from log.dirs.");
    }
    if node.config.list("log.dirs").contains(&"") {
        let effect = if node.is_running { Effect::Risk } else { Effect::Doubt };
        let cause = "log.dirs has an empty entry, which Kafka 4.4 refuses";
        prediction.add(&node.config.path, effect, cause).advise("Remove the extra comma.");
    }
    if let Some(log) = node.misplaced_metadata_log() {
        prediction.doubts_disks = true;
        let cause = "the metadata log belongs in metadata.log.dir, or else in the first of log.dirs";
        prediction.add(&log.path, Effect::Refusal, cause).advise(match node.metadata_log() {
            None => format!("Set metadata.log.dir={}.", directory_of(&log.path).display()),
            Some(other) => format!(
                "{} is a second one. Move the one without your topics out of the data directories, and set \
                 metadata.log.dir to the directory of the other.",
                other.path.display()
            ),
        });
    }
    for disk in node.data_disks() {
        disk.foreign.iter().for_each(|path| foreign_directory(node, path, prediction));
        for log in disk.logs.iter().filter(|log| is_data_directory(&log.path)) {
            nested_directory(&log.path, Effect::Doubt, prediction);
        }
    }
    duplicates(node, prediction);
    node.data_disks().for_each(|disk| moves_within(disk, prediction));
}

fn foreign_directory(node: &Node<'_>, path: &Path, prediction: &mut Prediction) {
    if let Some(nested) = find_below(path, is_data_directory) {
        return nested_directory(&nested, Effect::Refusal, prediction);
    }
    let finding = prediction.add(path, Effect::Refusal, "the name of this directory is not TOPIC-PARTITION");
    let is_original = |log: &&Log| name_of(path).starts_with(name_of(&log.path)) && log.covers(path);
    if name_of(path) == names::UNFINISHED {
        finding.advise("A salvage into this data directory has not finished. Salvage again, into a new one.");
    } else if !holds_batches(path) {
        finding.advise("Move it out of the data directory.").move_away();
    } else if let Some(original) = node.current_logs().find(is_original) {
        finding
            .advise("It is a copy of a partition. Move it out of the data directory.")
            .move_records(path, &original.name);
    } else {
        finding.advise(
            "It has segments that no partition here has. If it is a partition that was renamed, give it its name back. If it \
             is an old copy, keep it outside of the data directory. `topicfs manifest` shows its offsets and times.",
        );
    }
}

fn is_data_directory(path: &Path) -> bool {
    files::is_file(&path.join(names::META_PROPERTIES))
}

fn nested_directory(path: &Path, effect: Effect, prediction: &mut Prediction) {
    prediction.doubts_disks = true;
    prediction.add(path, effect, "this is a data directory itself, within another one").advise(
        "If a volume is mounted one level too deep, this is the broker's data: mount it as before, or put this directory \
         into log.dirs instead of the outer one. If it is a copy, it belongs outside of the data directories. `topicfs \
         topics` shows which of the two has your records.",
    );
}

/// A future directory takes the name of the current one, so the two must be on different disks.
fn moves_within(disk: &Disk, prediction: &mut Prediction) {
    for log in disk.logs.iter().filter(|log| matches!(log.kind, Kind::Future { .. })) {
        if disk.current_logs().any(|current| current.name == log.name) {
            prediction
                .add(&log.path, Effect::Refusal, "this unfinished copy is on the same disk as its partition")
                .advise("Move it out of the data directory.")
                .move_records(&log.path, &log.name);
        }
    }
}

/// Finds partitions that are on two disks. A move between disks has one current and one future directory.
pub(super) fn duplicates(node: &Node<'_>, prediction: &mut Prediction) {
    let mut copies: BTreeMap<_, Vec<&Log>> = BTreeMap::new();
    for log in node.data_disks().flat_map(|disk| &disk.logs) {
        if log.is_in_use() {
            // KRaft sets a copy with another topic id aside first.
            let id = log.topic_id.filter(|_| node.config.is_kraft());
            copies.entry((&log.name, log.kind == Kind::Current, id)).or_default().push(log);
        }
    }
    for mut logs in copies.into_values() {
        logs.sort_by_key(|log| std::cmp::Reverse((log.segments.last_key_value(), log.bytes())));
        for log in &logs[1..] {
            let kept = &logs[0].path;
            let cause = format!("the partition is also in {}", kept.display());
            prediction
                .add(&log.path, Effect::Refusal, cause)
                .advise(
                    "Only one copy may stay. The command moves this one away if both have the same records. Otherwise it shows \
                     what each lacks: keep the one that has all.",
                )
                .move_records(&log.path, &log.name)
                .only_if(&format!("topicfs diff {} {}", quoted(kept), quoted(&log.path)));
        }
    }
}
