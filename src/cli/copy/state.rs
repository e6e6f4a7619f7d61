//! How far a copy is. The state is saved in `$XDG_STATE_HOME/topicfs/copies`, so that `--resume` needn't compare all records.
//!
//! The saved state never runs ahead of the destination. It stays after the copy, which can then be resumed for new records.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirBuilder, File};
use std::hash::Hasher as _;
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail};
use rustix::fs::{FlockOperation, flock};
use serde::{Deserialize, Serialize};
use siphasher::sip::SipHasher13;

use crate::format::batch::Header;
use crate::log::files::disk::{self, SystemDisk};
use crate::log::gap::Gap;
use crate::units::{Offset, PartitionId, Timestamp};

/// The state of a copy.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct State {
    /// The ids of the two topics, as far as they are known.
    pub(super) source_id: Option<String>,
    pub(super) destination_id: Option<String>,
    /// `--from` as it was typed.
    pub(super) from: Option<String>,
    pub(super) isolation: String,
    /// The producer's id and epoch in a live cluster.
    pub(super) producer: Option<(i64, i16)>,
    #[serde(default)]
    pub(super) open_requests: OpenRequests,
    pub(super) partitions: BTreeMap<PartitionId, Place>,
    /// Describes records of the source that the copy has passed over.
    pub(super) left_out: BTreeSet<String>,
    /// The time in milliseconds up to which all records of the source are copied, or else that of the copy's start.
    pub(super) caught_up_ms: Option<i64>,
    #[serde(skip)]
    pub(super) run: Run,
}

/// The requests that may have got no answer, and that a cluster may still store. A later variant is the greater risk.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum OpenRequests {
    None,
    /// A broker recognises their records while it remembers the producer.
    #[default]
    OfThisProducer,
    OfAnotherProducer,
}

/// The findings of one run. They are not saved.
#[derive(Debug, Default)]
pub(super) struct Run {
    /// Describes records that this run can't copy, but a later one may. They are left out for good when the copy passes
    /// their offset.
    pub(super) unavailable: BTreeMap<String, Option<(PartitionId, Offset)>>,
    /// The warnings that were given. Each attempt finds their reasons again.
    warnings: BTreeSet<String>,
    /// The oldest timestamp of the batches that were sent.
    pub(super) oldest_sent: Option<Timestamp>,
    /// Whether the destination has records behind the last one of the copy.
    pub(super) has_late_records: bool,
    /// Whether the run has reached the end of the source. Then it has sent the records of all open requests again.
    pub(super) has_caught_up: bool,
    /// The warning to give at the first offset that compaction has removed.
    pub(super) if_compacted: Option<String>,
}

/// The state of one partition.
#[derive(Debug, Default, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Place {
    /// The source's offsets from `first` to `next` are copied.
    pub(super) first: i64,
    pub(super) next: i64,
    /// They have the destination's offsets from `start` to `end`.
    pub(super) start: i64,
    pub(super) end: i64,
    pub(super) records: u64,
    /// How many of the records an earlier producer id has sent.
    pub(super) of_earlier_producers: u64,
    /// `None` before the first batch, and in the first version of the state.
    pub(super) last: Option<LastBatch>,
}

/// The last batch that was read of a partition. The source has to go on from it.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct LastBatch {
    /// Its last offset.
    pub(super) offset: i64,
    pub(super) leader_epoch: Option<i32>,
    /// `None` if compaction has rewritten the batch.
    pub(super) crc: Option<u32>,
}

/// The file of one pair of topics.
pub(super) struct StateFile {
    /// `None` if there is no directory for it.
    path: Option<PathBuf>,
    _lock: Option<File>,
}

impl Run {
    pub(super) fn warn(&mut self, text: &str) {
        if self.warnings.insert(text.to_owned()) {
            eprintln!("topicfs: {text}");
        }
    }
}

impl LastBatch {
    pub(super) fn of(header: &Header) -> Self {
        let leader_epoch = header.leader_epoch.map(|epoch| epoch.0);
        Self { offset: header.last_offset.0, leader_epoch, crc: header.is_as_written().then_some(header.crc) }
    }
}

impl State {
    /// Notes a gap of a partition, or of the whole source. `status` is the exit code that it gives the copy.
    pub(super) fn add_gap(&mut self, id: Option<PartitionId>, gap: &Gap, status: u8) {
        if status == 0 {
            self.run.warn(&gap.to_string());
            return;
        }
        // A gap without an offset, such as an unreadable log start, stays with a copy that has begun under it.
        let unbegun = id.and_then(|id| self.partitions.get(&id)).filter(|place| place.next == place.first);
        let offset = gap.problem.offset.or(unbegun.map(|place| Offset(place.first)));
        self.run.unavailable.entry(gap.to_string()).or_insert(id.zip(offset));
    }

    /// Keeps the gaps that the copy has passed, since no later run will meet them.
    pub(super) fn keep_passed_gaps(&mut self) {
        let is_passed = |(id, offset): (PartitionId, Offset)| {
            self.partitions.get(&id).is_some_and(|place| place.next > offset.0)
        };
        let passed = self.run.unavailable.iter().filter(|(_, start)| start.is_some_and(is_passed));
        self.left_out.extend(passed.map(|(text, _)| text.clone()));
    }

    /// Notes that all records are copied which the source had at `time`.
    pub(super) const fn note_caught_up(&mut self, time: Timestamp) {
        self.caught_up_ms = Some(time.0);
        self.run.has_caught_up = true;
    }

    /// Describes all records that the copy lacks.
    pub(super) fn lacking(&self) -> BTreeSet<&String> {
        self.left_out.iter().chain(self.run.unavailable.keys()).collect()
    }

    /// The number of offsets in the copy that it hasn't written itself.
    pub(super) fn foreign_records(&self) -> u64 {
        self.partitions
            .values()
            .map(|place| place.end.abs_diff(place.start).saturating_sub(place.records))
            .sum()
    }

    pub(super) fn records(&self) -> u64 {
        self.partitions.values().map(|place| place.records).sum()
    }
}

impl StateFile {
    /// Finds the file for these arguments, and keeps other processes from using it.
    pub(super) fn lock([source, topic, destination, new_topic]: [&str; 4]) -> anyhow::Result<Self> {
        let mut hasher = SipHasher13::new();
        let whole = |spec: &str| Path::new(spec).canonicalize().unwrap_or_else(|_| spec.into());
        for part in [whole(source), topic.into(), whole(destination), new_topic.into()] {
            hasher.write(part.as_os_str().as_bytes());
            hasher.write_u8(0);
        }
        let opened = directory().and_then(|directory| {
            let path = directory.join(format!("{:016x}.json", hasher.finish()));
            Ok((File::create(path.with_extension("lock"))?, path))
        });
        match opened {
            Ok((lock, _))
                if flock(&lock, FlockOperation::NonBlockingLockExclusive)
                    == Err(rustix::io::Errno::WOULDBLOCK) =>
            {
                bail!("another process is copying {topic} to this destination")
            }
            Ok((lock, path)) => Ok(Self { path: Some(path), _lock: Some(lock) }),
            Err(error) => {
                eprintln!(
                    "topicfs: the state of the copy can't be saved in XDG_STATE_HOME, so --resume will compare all records: {error}"
                );
                Ok(Self { path: None, _lock: None })
            }
        }
    }

    pub(super) fn read(&self) -> anyhow::Result<Option<State>> {
        let Some(path) = self.path.as_ref().filter(|path| path.exists()) else { return Ok(None) };
        let read = || anyhow::Ok(serde_json::from_slice(&fs::read(path)?)?);
        read()
            .with_context(|| format!("{}: without this file, --resume compares all records", path.display()))
    }

    pub(super) fn write(&self, state: &State) -> anyhow::Result<()> {
        let Some(path) = &self.path else { return Ok(()) };
        Ok(disk::replace(&SystemDisk, path, &serde_json::to_vec(state)?)?)
    }
}

fn directory() -> io::Result<PathBuf> {
    let parent = crate::config::directories::state().ok_or_else(|| io::Error::other("HOME is not set"))?;
    let directory = parent.join("copies");
    DirBuilder::new().recursive(true).mode(0o700).create(&directory)?;
    Ok(directory)
}
