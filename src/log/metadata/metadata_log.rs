//! Reads the metadata partition: its newest complete snapshot (KIP-630), and the log after it.
//!
//! A snapshot is a file of batches from offset 0 on. The last one is a control batch with a SNAPSHOT_FOOTER record; without it, the
//! snapshot is incomplete. Later calls continue where the last one stopped. If the log was cut, or its beginning was deleted,
//! everything is read again.

use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::format::batch::{Batch, Decoder, Limits};
use crate::format::control::ControlType;
use crate::format::kraft_control::{KraftVoters, LeaderChange};
use crate::format::metadata_record::MetadataRecord;
use crate::format::names::{self, FileState, KraftSnapshot, METADATA_TOPIC};
use crate::format::node_record::NodeRecord;
use crate::log::LogError;
use crate::log::batches::scan::{Scanner, Start, Step, Tail};
use crate::log::metadata::image::{Metadata, Replay, Replicas};
use crate::log::partition::Partition;
use crate::log::problem::{Kind, Problem};
use crate::log::segment::Segment;
use crate::log::source::local::partition_at;
use crate::storage::files;
use crate::units::{Offset, Timestamp, TopicPartition};

/// The maximum number of open files.
const OPEN_FILES: NonZeroUsize = NonZeroUsize::MIN;
/// The maximum number of reported problems.
const MAX_PROBLEMS: usize = 16;
/// The largest `quorum-state` that is read.
const MAX_QUORUM_STATE_BYTES: u64 = 1024 * 1024;

/// A metadata partition, and the state after the records that were read.
#[derive(Debug)]
pub struct MetadataLog {
    directory: PathBuf,
    partition: Partition,
    limits: Limits,
    /// The log is read below this offset only.
    until: Offset,
    /// The state of the log when it was read last.
    last_version: Option<LogVersion>,
    read: ReadState,
}

/// Changes whenever the log has new content: the partition's generation, and the base offset and length of the last segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct LogVersion {
    generation: u64,
    active: Option<(Offset, u64)>,
}

#[derive(Debug, Default)]
struct ReadState {
    replay: Replay,
    /// The offset after the last record that was read.
    next: Offset,
    problems: Vec<Problem>,
}

impl MetadataLog {
    /// The metadata partition in `directory`. Nothing is read yet.
    pub fn new(directory: PathBuf, limits: Limits) -> Self {
        let name = TopicPartition { topic: METADATA_TOPIC.to_owned(), partition: 0 };
        let partition = partition_at(&directory, name, OPEN_FILES, limits);
        Self {
            directory,
            partition,
            limits,
            until: Offset(i64::MAX),
            last_version: None,
            read: ReadState::default(),
        }
    }

    /// Ignores the log from this offset on. It must not lie before the newest snapshot.
    pub(crate) fn until(self, until: Offset) -> Self {
        Self { until, ..self }
    }

    /// The topics and configurations that were read.
    pub fn metadata(&self) -> Arc<Metadata> {
        self.read.replay.metadata().clone()
    }

    /// The offset after the last record that was read.
    pub const fn end(&self) -> Offset {
        self.read.next
    }

    /// The timestamp of the newest record. A running controller writes one every half second.
    pub const fn newest(&self) -> Option<Timestamp> {
        self.read.replay.newest()
    }

    /// The number of replicas of each partition.
    pub fn replicas(&self) -> Arc<Replicas> {
        self.read.replay.replicas().clone()
    }

    /// The ids of all nodes of the cluster, from the records and from `quorum-state`.
    pub fn nodes(&self) -> BTreeSet<i32> {
        let path = self.directory.join(names::QUORUM_STATE);
        let state = files::read_small(&path, MAX_QUORUM_STATE_BYTES).unwrap_or_default();
        self.read.replay.nodes().iter().copied().chain(voters_of(&state)).collect()
    }

    /// Describes the parts of the metadata that can't be read.
    pub fn problems(&self) -> &[Problem] {
        &self.read.problems
    }

    /// Reads new records. Returns whether there were any. Closes all files, since a broker may delete them.
    pub fn refresh(&mut self) -> bool {
        let has_changed = self.refresh_open();
        self.partition.close_files();
        has_changed
    }

    fn refresh_open(&mut self) -> bool {
        match self.state() {
            Ok(state) if self.last_version == Some(state) => false,
            Ok(state) => {
                let is_same =
                    self.last_version.is_some_and(|last_version| last_version.generation == state.generation);
                if let Err(error) = self.read(is_same) {
                    self.read.add_problem(Problem::unreadable(&self.directory, &error));
                }
                self.last_version = Some(state);
                true
            }
            Err(error) => {
                let problem = Problem::unreadable(&self.directory, &error);
                self.last_version.take();
                let is_new = !self.read.problems.contains(&problem);
                self.read.add_problem(problem);
                is_new
            }
        }
    }

    fn state(&self) -> Result<LogVersion, LogError> {
        let segments = self.partition.segments()?;
        let active = segments
            .last()
            .map(|active| Ok::<_, LogError>((active.base, active.stored_len()?)))
            .transpose()?;
        Ok(LogVersion { generation: self.partition.generation(), active })
    }

    fn read(&mut self, is_same: bool) -> Result<(), LogError> {
        let first = self.partition.first_on_disk()?;
        if !is_same || self.read.next < first {
            self.read = self.newest_snapshot();
            if self.read.next < first {
                let cause = format!(
                    "the cluster's metadata is missing from offset {} to {first}, where the log begins",
                    self.read.next
                );
                self.read.add_problem(Problem::of_file(&self.directory, Kind::Metadata, cause));
            }
        }
        let segments = self.partition.segments()?;
        for segment in segments.iter().skip(Partition::floor(&segments, self.read.next)) {
            self.read.segment(segment, self.until)?;
        }
        Ok(())
    }

    /// Reads the newest complete snapshot. If there is none, begins at offset 0.
    fn newest_snapshot(&self) -> ReadState {
        let names = files::read_dir(&self.directory).into_iter().flatten().flatten();
        let names = names.filter_map(|entry| KraftSnapshot::parse(entry.file_name().to_str()?));
        let mut snapshots: Vec<_> = names.filter(|name| name.state == FileState::Live).collect();
        snapshots.sort_unstable_by_key(|name| std::cmp::Reverse((name.end_offset, name.epoch)));
        let mut problems = Vec::new();
        for name in snapshots {
            let path = self.directory.join(name.to_string());
            match snapshot(&path, self.limits) {
                Ok(replay) => return ReadState { replay, next: name.end_offset, problems },
                Err(cause) => problems.push(Problem::of_file(&path, Kind::Metadata, cause)),
            }
        }
        problems.truncate(MAX_PROBLEMS);
        ReadState { problems, ..ReadState::default() }
    }
}

/// An estimate of the bytes to read for a metadata partition: its log and its largest snapshot.
pub(super) fn size(directory: &Path) -> u64 {
    let (mut log, mut snapshot) = (0_u64, 0);
    for entry in files::read_dir(directory).into_iter().flatten().flatten() {
        let path = entry.path();
        let len = files::lstat(&path).map_or(0, |meta| meta.len());
        match path.extension().and_then(|extension| extension.to_str()) {
            Some("log") => log = log.saturating_add(len),
            Some("checkpoint") => snapshot = len.max(snapshot),
            _ => {}
        }
    }
    log.saturating_add(snapshot)
}

impl ReadState {
    fn add_problem(&mut self, problem: Problem) {
        if self.problems.len() < MAX_PROBLEMS && !self.problems.contains(&problem) {
            self.problems.push(problem);
        }
    }

    /// Reads the records of a segment that were not read before.
    fn segment(&mut self, segment: &Segment, until: Offset) -> Result<(), LogError> {
        let (mut scanner, mut decoder) = (segment.scan_near(self.next)?, Decoder::default());
        loop {
            match scanner.step().map_err(|error| segment.error(error))? {
                Step::Batch { batch, .. } if !(self.next..until).contains(&batch.header.last_offset) => {}
                Step::Batch { position, batch } => {
                    if let Err(cause) =
                        apply(&batch, self.next, &mut decoder, segment.limits(), &mut self.replay)
                    {
                        let problem = Problem::of_file(&segment.path, Kind::BadRecords, cause);
                        self.add_problem(problem.at(position, batch.bytes.len() as u64));
                    }
                    self.next = batch.header.last_offset.next();
                }
                Step::Damage(damage) => {
                    let kind = Kind::of_fault(&damage.fault);
                    self.add_problem(Problem::of_damage(&segment.path, &damage, kind));
                }
                // A torn end or zeros may be a batch that is being written.
                Step::End(Tail::Bad(damage)) => {
                    let kind = Kind::of_fault(&damage.fault);
                    self.add_problem(Problem::of_damage(&segment.path, &damage, kind));
                    return Ok(());
                }
                Step::End(_) => return Ok(()),
            }
        }
    }
}

/// Reads the snapshot at `path`.
///
/// # Errors
/// If the snapshot is damaged or incomplete.
fn snapshot(path: &Path, limits: Limits) -> Result<Replay, String> {
    let (file, metadata) = files::open_with_stat(path).map_err(|error| error.to_string())?;
    let mut scanner = Scanner::new(file, metadata.len(), Start::ANY, limits);
    let (mut replay, mut decoder, mut last) = (Replay::default(), Decoder::default(), None);
    loop {
        match scanner.step().map_err(|error| error.to_string())? {
            Step::Batch { batch, .. } => last = apply(&batch, Offset(0), &mut decoder, limits, &mut replay)?,
            Step::Damage(damage) => return Err(format!("at position {}: {}", damage.position, damage.fault)),
            Step::End(Tail::Clean) if last == Some(ControlType::SnapshotFooter) => return Ok(replay),
            Step::End(_) => return Err("the snapshot ends without its SNAPSHOT_FOOTER record".to_owned()),
        }
    }
}

/// Applies the records of a batch from offset `from` on. If they are control records, returns the type of the last one.
///
/// # Errors
/// If a record can't be read. The records before it stay applied.
fn apply(
    batch: &Batch<'_>,
    from: Offset,
    decoder: &mut Decoder,
    limits: Limits,
    replay: &mut Replay,
) -> Result<Option<ControlType>, String> {
    let mut last = None;
    replay.add_time(batch.header.max_timestamp);
    for record in batch.records(decoder, &limits).map_err(|error| error.to_string())? {
        let record = record.map_err(|error| error.to_string())?;
        let value = record.value.unwrap_or_default();
        if batch.header.is_control {
            last = ControlType::parse(record.key.unwrap_or_default()).ok();
            replay.add_voters(last.into_iter().flat_map(|control| voters_in(control, value)));
        } else if record.offset >= from {
            let parsed = MetadataRecord::parse(value);
            replay.apply(&parsed.map_err(|error| format!("offset {}: {error}", record.offset))?);
            NodeRecord::parse(value).into_iter().for_each(|node| replay.add_node(node));
        }
    }
    Ok(last)
}

/// The voters in a control record.
fn voters_in(control: ControlType, value: &[u8]) -> Vec<i32> {
    match control {
        ControlType::LeaderChange => LeaderChange::parse(value).map_or_else(|_| Vec::new(), |of| of.voters),
        ControlType::KraftVoters => KraftVoters::parse(value)
            .map_or_else(|_| Vec::new(), |of| of.voters.iter().map(|voter| voter.id).collect()),
        _ => Vec::new(),
    }
}

/// The leader and the voters in `quorum-state`. Negative ids mean "none".
fn voters_of(quorum_state: &[u8]) -> Vec<i32> {
    let state: serde_json::Value = serde_json::from_slice(quorum_state).unwrap_or_default();
    let voters = state["currentVoters"].as_array().into_iter().flatten().map(|voter| &voter["voterId"]);
    let ids = voters.chain([&state["leaderId"]]).filter_map(serde_json::Value::as_i64);
    ids.filter_map(|id| i32::try_from(id).ok()).filter(|id| *id >= 0).collect()
}
