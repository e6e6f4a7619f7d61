//! Copies the small files of a partition: leader epochs, the topic's id, the first producer snapshot, and the files that only the
//! metadata log has.

use std::path::{Path, PathBuf};

use crate::format::batch::{Batch, Decoder, Limits};
use crate::format::checkpoint;
use crate::format::control::ControlType;
use crate::format::names::{self, FileState, FileType, KraftSnapshot, SegmentFile};
use crate::format::partition_metadata;
use crate::format::snapshot::{self, ProducerEntry};
use crate::inspect::salvage::report::LostPart;
use crate::log::LogError;
use crate::log::batches::scan::too_large::TooLarge;
use crate::log::batches::scan::{Scanner, Start, Step, Tail};
use crate::log::derived::epochs::Epochs;
use crate::log::derived::producers::Producers;
use crate::log::derived::saved::snapshots;
use crate::log::partition::Partition;
use crate::storage::files;
use crate::storage::files::durable::{self, NewFile};
use crate::units::Offset;

/// Bytes per read when a KRaft snapshot is copied.
const PIECE: usize = 1024 * 1024;

/// The small files of a partition.
#[derive(Debug, Default)]
pub(super) struct SmallFiles {
    directory: PathBuf,
    epochs: Epochs,
    /// Names and contents of files that are copied unchanged.
    copies: Vec<(String, Vec<u8>)>,
    /// Names of KRaft snapshots. They may be large, so they are not in memory.
    kraft_snapshots: Vec<String>,
    /// Files that can't be copied.
    pub(super) left: Vec<LostPart>,
    /// Observations for the report.
    pub(super) notes: Vec<String>,
}

impl SmallFiles {
    /// Reads the small files of a partition. For a single segment, these are the files beside it.
    pub(super) fn read(partition: &Partition) -> Self {
        let Some(directory) = partition.origin.directory_of_files() else { return Self::default() };
        let mut small = Self { directory: directory.to_owned(), ..Self::default() };
        small.read_epochs();
        small.copy_if(names::PARTITION_METADATA, |bytes| {
            partition_metadata::parse(bytes).map(drop).map_err(|error| error.to_string())
        });
        if partition.name.topic == names::METADATA_TOPIC {
            small.read_vote();
        }
        small
    }

    /// The leader epochs from the checkpoint; none if it is missing or malformed.
    pub(super) fn epochs(&self) -> Epochs {
        self.epochs.clone()
    }

    /// Reads the source's producer snapshot at an offset. Returns `None` if there is none, and a message if it can't be used.
    pub(super) fn snapshot_at(&self, at: Offset) -> Option<Result<Producers, String>> {
        let name = SegmentFile::live(at, FileType::Snapshot).to_string();
        let parsed = self
            .read_file(&name)?
            .and_then(|bytes| snapshot::parse(&bytes).map_err(|error| error.to_string()));
        let is_later = |entry: &ProducerEntry| entry.largest_offset().is_some_and(|last| last >= at);
        match parsed {
            Ok(entries) if entries.iter().any(is_later) => Some(Err(format!(
                "{name}: has offsets at or after the one in its name: rebuilt from the batches"
            ))),
            Ok(entries) => Some(Ok(Producers::from_snapshot(&entries))),
            Err(error) => Some(Err(format!("{name}: {error}: rebuilt from the batches"))),
        }
    }

    /// The offset of the source's last producer snapshot.
    pub(super) fn last_snapshot(&self) -> Option<Offset> {
        snapshots(&self.directory).pop()
    }

    /// The offset up to which the newest sound KRaft snapshot has all metadata; 0 if there is none.
    pub(super) fn kraft_snapshot_end(&self) -> Offset {
        let newest = self.kraft_snapshots.last().and_then(|name| KraftSnapshot::parse(name));
        newest.map_or(Offset(0), |name| name.end_offset)
    }

    /// Writes the copies and the leader epochs. A log without epochs (magic 0 and 1) gets no epoch checkpoint.
    ///
    /// # Errors
    /// If a file can't be read or written.
    pub(super) fn write(&self, directory: &Path, epochs: &Epochs) -> Result<(), LogError> {
        if !epochs.entries().is_empty() {
            let text = checkpoint::format_epochs(epochs.entries());
            durable::write(directory.join(names::LEADER_EPOCHS), text.as_bytes())?;
        }
        for (name, bytes) in &self.copies {
            durable::write(directory.join(name), bytes)?;
        }
        for name in &self.kraft_snapshots {
            copy_file(&self.directory.join(name), directory.join(name))?;
        }
        Ok(())
    }

    /// The bytes of a file; `None` if it doesn't exist.
    fn read_file(&self, name: &str) -> Option<Result<Vec<u8>, String>> {
        match files::read_small(&self.directory.join(name), files::MAX_SMALL_BYTES) {
            Ok(bytes) => Some(Ok(bytes)),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => None,
            Err(error) => Some(Err(error.to_string())),
        }
    }

    fn read_epochs(&mut self) {
        let name = names::LEADER_EPOCHS;
        let Some(read) = self.read_file(name) else { return };
        let parsed =
            read.and_then(|bytes| checkpoint::parse_epochs(&bytes).map_err(|error| error.to_string()));
        match parsed {
            Ok(entries) => self.epochs = Epochs::from_entries(&entries),
            Err(error) => self.notes.push(format!("{name}: {error}: rebuilt from the batches")),
        }
    }

    fn copy_if(&mut self, name: &str, check: impl Fn(&[u8]) -> Result<(), String>) {
        let Some(read) = self.read_file(name) else { return };
        let bytes = read.as_ref().map_or(0, |bytes| bytes.len() as u64);
        match read.and_then(|bytes| check(&bytes).map(|()| bytes)) {
            Ok(bytes) => self.copies.push((name.to_owned(), bytes)),
            Err(cause) => self.leave(name, bytes, cause),
        }
    }

    fn leave(&mut self, name: &str, bytes: u64, cause: String) {
        self.left.push(LostPart { file: name.to_owned(), position: 0, bytes, offsets: None, cause });
    }

    /// Reads the vote of a KRaft node.
    fn read_vote(&mut self) {
        self.copy_if(names::QUORUM_STATE, |bytes| {
            let parsed: Result<serde_json::Map<String, serde_json::Value>, _> = serde_json::from_slice(bytes);
            parsed.map(drop).map_err(|error| error.to_string())
        });
    }

    /// Checks the KRaft snapshots, which have everything before the log's start. Returns those that can't be copied.
    ///
    /// # Errors
    /// If one has a sound batch above the limits.
    pub(super) fn read_kraft_snapshots(&mut self, limits: Limits) -> Result<Vec<LostPart>, LogError> {
        let entries = files::list(&self.directory).into_iter().flatten();
        let mut found: Vec<_> = entries.filter_map(|entry| entry.file_name().into_string().ok()).collect();
        found.retain(|name| KraftSnapshot::parse(name).is_some_and(|file| file.state == FileState::Live));
        found.sort_unstable();
        for name in found {
            let path = self.directory.join(&name);
            match fault_of_batches(&path, limits) {
                Ok(None) => self.kraft_snapshots.push(name),
                Ok(Some((bytes, cause))) => self.leave(&name, bytes, cause),
                Err(error) if TooLarge::is_cause_of(&error) => {
                    return Err(LogError::io(&path, "read", error));
                }
                Err(error) => self.leave(&name, 0, error.to_string()),
            }
        }
        Ok(std::mem::take(&mut self.left))
    }
}

/// Checks a KRaft snapshot. Returns its length and the first fault, or `None` if it is sound.
fn fault_of_batches(path: &Path, limits: Limits) -> std::io::Result<Option<(u64, String)>> {
    let (file, metadata) = files::open_with_stat(path)?;
    let len = metadata.len();
    let mut scanner = Scanner::new(file, len, Start::ANY, limits);
    let mut has_footer = false;
    loop {
        match scanner.step_within_limit()? {
            Step::Batch { batch, .. } => has_footer = is_footer(&batch, limits),
            Step::End(Tail::Clean) => {
                return Ok((!has_footer)
                    .then(|| (len, "the snapshot ends without its SNAPSHOT_FOOTER record".to_owned())));
            }
            Step::Damage(damage) | Step::End(Tail::Torn(damage) | Tail::Zero(damage) | Tail::Bad(damage)) => {
                return Ok(Some((len, format!("at position {}: {}", damage.position, damage.fault))));
            }
        }
    }
}

fn is_footer(batch: &Batch<'_>, limits: Limits) -> bool {
    let mut decoder = Decoder::default();
    let mut last_type =
        || ControlType::parse(batch.records(&mut decoder, &limits).ok()?.last()?.ok()?.key?).ok();
    batch.header.is_control && last_type() == Some(ControlType::SnapshotFooter)
}

fn copy_file(from: &Path, to: PathBuf) -> Result<(), LogError> {
    let file = files::open(from).map_err(|error| LogError::io(from, "open", error))?;
    let mut copy = NewFile::create(to)?;
    let (mut piece, mut position) = (vec![0; PIECE], 0);
    loop {
        let read = files::read_full(&file, &mut piece, position);
        let read = read.map_err(|error| LogError::io(from, "read", error))?;
        copy.write(&piece[..read])?;
        position += read as u64;
        if read < PIECE {
            return copy.finish(None);
        }
    }
}
