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

use crate::log::files::disk::{self, SystemDisk};
use crate::units::{PartitionId, Timestamp};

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
    /// Whether the last attempt has got an answer to each of its requests.
    #[serde(default)]
    pub(super) is_answered: bool,
    pub(super) partitions: BTreeMap<PartitionId, Place>,
    /// Describes records of the source that the copy has passed over.
    pub(super) left_out: BTreeSet<String>,
    /// Describes records that this run can't copy, but a later one may.
    #[serde(skip)]
    pub(super) unavailable: BTreeSet<String>,
    /// The oldest timestamp of the batches that this run has sent.
    #[serde(skip)]
    pub(super) oldest_sent: Option<Timestamp>,
    /// Whether this run has found records behind its last one.
    #[serde(skip)]
    pub(super) has_late_records: bool,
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
}

/// The file of one pair of topics.
pub(super) struct StateFile {
    /// `None` if there is no directory for it.
    path: Option<PathBuf>,
    _lock: Option<File>,
}

impl State {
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
    let parent = crate::cli::directories::state().ok_or_else(|| io::Error::other("HOME is not set"))?;
    let directory = parent.join("copies");
    DirBuilder::new().recursive(true).mode(0o700).create(&directory)?;
    Ok(directory)
}
