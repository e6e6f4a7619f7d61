//! Checks what the operating system grants a broker: permissions, free space and memory maps.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::{StatVfsMountFlags, statvfs};

use crate::format::names::{self, FileType, SegmentFile};
use crate::inspect::verify::start::finding::{Effect, Prediction};
use crate::inspect::verify::start::node::{Disk, Log, Node};
use crate::storage::files::name_of;
use crate::units::printable::quoted;

const ROOT: u32 = 0;
const SEARCH: u32 = 1;
const READ: u32 = 4;
const READ_WRITE: u32 = 6;
const ALL: u32 = 7;
/// Less free space than this is worth a warning.
const LITTLE_SPACE_BYTES: u64 = 16 << 20;
/// An estimate of the maps for a JVM's heap, libraries and threads.
const JVM_MAPS: usize = 1000;
const MAX_MAP_COUNT: &str = "/proc/sys/vm/max_map_count";

pub(super) fn check(node: &Node<'_>, prediction: &mut Prediction) {
    let user = user_of(node);
    prediction.unknown(format!("The broker's user and groups. The owners of the files suggest user {user}, who is assumed to be in all their groups."));
    let own = rustix::process::geteuid().as_raw();
    if own != user {
        prediction.advice.push(format!(
            "The files belong to user {user}, and you are user {own}. Run verify and its commands as the broker's user. Only if \
             the broker's uid has changed, give it the files with chown."
        ));
    }
    for disk in node.disks.iter().take(if node.config.is_broker { usize::MAX } else { 1 }) {
        if user != ROOT {
            permissions(disk, user, prediction);
        }
        space(node, disk, user, prediction);
    }
    if let Some(limit) = std::fs::read_to_string(MAX_MAP_COUNT).ok().and_then(|text| text.trim().parse().ok())
    {
        let logs = || node.data_disks().flat_map(|disk| &disk.logs);
        maps(logs().count(), logs().map(|log| log.segments.len()).sum(), limit, prediction);
    }
}

/// Guesses the broker's user from files that it writes. A single start with sudo may have left files that root owns.
fn user_of(node: &Node<'_>) -> u32 {
    let at_top = |name| node.disks.iter().map(move |disk| disk.path.join(name));
    let votes = node.metadata_log().map(|log| log.path.join(names::QUORUM_STATE));
    let partitions = node.current_logs().map(|log| log.path.clone());
    let paths =
        at_top(names::HIGH_WATERMARKS).chain(votes).chain(partitions).chain(at_top(names::META_PROPERTIES));
    let mut owners = paths.filter_map(|path| Some(path.metadata().ok()?.uid()));
    owners.find(|owner| node.is_running || *owner != ROOT).unwrap_or(ROOT)
}

fn permissions(disk: &Disk, user: u32, prediction: &mut Prediction) {
    if let Some(parent) = disk.path.ancestors().skip(1).find(|parent| is_denied(parent, user, SEARCH)) {
        prediction
            .add(
                parent,
                Effect::offline(disk),
                format!(
                    "user {user} lacks the execute permission on this directory, and can't reach {}",
                    disk.path.display()
                ),
            )
            .advise("If the broker runs as this user, grant that permission.")
            .run(format!("chmod a+x {}", quoted(parent)));
    }
    let top = [(names::LOCK, READ_WRITE), (names::META_PROPERTIES, READ)].into_iter();
    let top = top.chain(names::OFFSET_CHECKPOINTS.map(|name| (name, READ)));
    let top = top.map(|(name, needed)| (disk.path.join(name), needed));
    let logs = disk.logs.iter().chain(&disk.metadata_log).flat_map(needs);
    let all = std::iter::once((disk.path.clone(), ALL)).chain(top).chain(logs);
    let mut denied = all.filter(|(path, needed)| is_denied(path, user, *needed));
    let Some((first, needed)) = denied.next() else { return };
    let verb = if needed == READ { "read" } else { "read and write" };
    let more = match denied.count() {
        0 => String::new(),
        count => format!(", and lacks permissions for {count} more"),
    };
    prediction
        .add(&first, Effect::offline(disk), format!("user {user} may not {verb} this{more}"))
        .advise(
            "If the broker runs as this user, give it the files with chown and chmod. A start with sudo leaves files of root. \
             If it runs as another user, its uid has changed, and that user needs all files.",
        );
}

/// A broker opens all segments and indexes for writing, and insists on reading every other file.
fn needs(log: &Log) -> impl Iterator<Item = (PathBuf, u32)> {
    let of_file = |path: &PathBuf| match SegmentFile::parse(name_of(path)) {
        Some(file) if file.file_type != FileType::Snapshot && file.state == names::FileState::Live => {
            (path.clone(), READ_WRITE)
        }
        _ => (path.clone(), READ),
    };
    std::iter::once((log.path.clone(), ALL)).chain(log.files.iter().map(of_file))
}

/// Whether a user lacks a permission, whichever groups it has. With an ACL, the group's bits limit all its entries.
fn is_denied(path: &Path, user: u32, needed: u32) -> bool {
    path.metadata().is_ok_and(|file| {
        let granted = if file.uid() == user { file.mode() >> 6 } else { (file.mode() >> 3) | file.mode() };
        granted & needed != needed
    })
}

fn space(node: &Node<'_>, disk: &Disk, user: u32, prediction: &mut Prediction) {
    let Ok(space) = statvfs(&disk.path) else { return };
    // A running broker may have its own mount of the volume, as in another container.
    if space.f_flag.contains(StatVfsMountFlags::RDONLY) && !node.is_running {
        prediction.add(&disk.path, Effect::offline(disk), "the file system is mounted read-only here").advise(
            "If it is for the broker too, look for disk errors with dmesg. Mount a healthy disk for writing, and \
             copy a failing one with `topicfs salvage`.",
        );
        return;
    }
    let free = if user == ROOT { space.f_bfree } else { space.f_bavail }.saturating_mul(space.f_frsize);
    // A total of 0 means that the file system doesn't report it.
    let (effect, cause) = match free {
        _ if space.f_files > 0 && space.f_ffree == 0 => {
            (Effect::offline(disk), "the disk has no free inodes".to_owned())
        }
        _ if space.f_blocks == 0 => return,
        0 => (Effect::offline(disk), "the disk is full, and fails at the first write".to_owned()),
        1..LITTLE_SPACE_BYTES => (Effect::Risk, format!("the disk has only {free} free bytes")),
        _ => return,
    };
    prediction
        .add(&disk.path, effect, cause)
        .advise("Enlarge the disk, or move other files off it. Don't delete segments by hand: see what retention would free.")
        .run(format!("topicfs clean --dry-run {}", quoted(&node.config.path)));
}

/// A broker maps the two indexes of each active segment at once, and the others when it recovers or reads them.
fn maps(partitions: usize, segments: usize, limit: usize, prediction: &mut Prediction) {
    let indexes = 2 * segments;
    if indexes + JVM_MAPS > limit {
        let effect = if 2 * partitions > limit { Effect::Refusal } else { Effect::Risk };
        let cause = format!("the broker maps up to {indexes} indexes, and vm.max_map_count is {limit} here");
        prediction
            .add(Path::new(MAX_MAP_COUNT), effect, cause)
            .advise("Raise the limit on the broker's host.")
            .run(format!("sysctl -w vm.max_map_count={}", 2 * (indexes + JVM_MAPS)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_indexes_of_active_segments_are_sure_to_be_mapped() {
        for (partitions, segments, expected) in
            [(100, 30_000, None), (100, 33_000, Some(Effect::Risk)), (33_000, 33_000, Some(Effect::Refusal))]
        {
            let mut prediction = Prediction::default();
            maps(partitions, segments, 65_530, &mut prediction);
            assert_eq!(prediction.findings.pop().map(|finding| finding.effect), expected);
        }
    }
}
