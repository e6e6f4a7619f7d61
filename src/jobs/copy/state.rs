//! How far a copy is. The state is saved in `$XDG_STATE_HOME/topicfs/copies`, so that `--resume` needn't compare all records.
//!
//! The saved state never runs ahead of the destination. It stays after the copy, which can then be resumed for new records.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirBuilder, File};
use std::hash::Hasher as _;
use std::io;
use std::ops::Range;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail};
use rustix::fs::{FlockOperation, flock};
use serde::{Deserialize, Serialize};
use siphasher::sip::SipHasher13;

use crate::archive::backup::topics::LastBatch;
use crate::jobs::observer::Observer;
use crate::jobs::tombstones::recount::Recount;
use crate::log::gap::{Deletions, Gap};
use crate::storage::files::disk::{self, SystemDisk};
use crate::units::{Offset, PartitionId, Period, ProducerId, Timestamp, TopicPartition};

/// The state of a copy.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct State {
    /// The ids of the two topics, as far as they are known.
    pub(crate) source_id: Option<String>,
    pub(crate) destination_id: Option<String>,
    /// `--from` as it was typed.
    pub(crate) from: Option<String>,
    /// The timestamps that are copied. The start is that of the first run, since a time such as `last-1h` moves on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) period: Option<Period>,
    pub(crate) isolation: String,
    /// `--key` and `--where` as they were typed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) condition: Vec<String>,
    /// The producer's id and epoch in a live cluster.
    pub(crate) producer: Option<(i64, i16)>,
    #[serde(default)]
    pub(crate) open_requests: OpenRequests,
    pub(crate) partitions: BTreeMap<PartitionId, Place>,
    /// Describes records of the source that the copy has passed over.
    pub(crate) left_out: BTreeSet<String>,
    /// The time in milliseconds up to which all records of the source are copied, or else that of the copy's start.
    pub(crate) caught_up_ms: Option<i64>,
    /// The reason why a tombstone may be missing, if the run has ended before it could find out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) open_doubt: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) restore: Option<RestoreState>,
    #[serde(skip)]
    pub(crate) run: Run,
}

/// The part of the state that only a restore has.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct RestoreState {
    /// Describes all else that decides which records the destination gets. With another text, the state needs `sequel`.
    pub(crate) variant: String,
    /// The length of the offset map at this state.
    pub(crate) map_bytes: u64,
    /// The topic's own configuration after the restore. Meanwhile it has another one.
    pub(crate) configs: BTreeMap<String, String>,
    /// `None` in the first version of the state.
    #[serde(default)]
    pub(crate) sequel: Option<Sequel>,
}

/// The facts with which a restore goes on from a later state of its source.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Sequel {
    /// The settings that differ from the real ones during the load.
    pub(crate) loading: BTreeMap<String, String>,
    /// The first offset of the transactions that were left out because they were open.
    pub(crate) open_transactions: BTreeMap<PartitionId, Offset>,
    /// The new schema ids by the old ones. `None` without `--register-schemas`.
    pub(crate) new_ids: Option<BTreeMap<String, u32>>,
}

/// The requests that may have got no answer, and that a cluster may still store. A later variant is the greater risk.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum OpenRequests {
    None,
    /// A broker recognises their records while it remembers the producer.
    #[default]
    OfThisProducer,
    OfAnotherProducer,
}

/// The findings of one run. They are not saved.
#[derive(Debug, Clone, Default)]
pub(crate) struct Run {
    /// Describes records that this run can't copy, but a later one may. They are left out for good when the copy passes
    /// their offset.
    pub(crate) unavailable: BTreeMap<String, Option<(PartitionId, Offset)>>,
    /// The offsets that retention has taken from this run. They share one entry of `left_out`.
    deleted: Deletions,
    /// The warnings that were given. Each attempt finds their reasons again.
    warnings: BTreeSet<String>,
    /// The oldest timestamp of the batches that were sent.
    pub(crate) oldest_sent: Option<Timestamp>,
    /// Whether the destination has records behind the last one of the copy.
    pub(crate) has_late_records: bool,
    /// Whether the run has reached the end of the source. Then it has sent the records of all open requests again.
    pub(crate) has_caught_up: bool,
    /// Whether the user was told that tombstones may have expired.
    pub(crate) doubts_tombstones: bool,
    pub(crate) recount: Recount,
    /// The entry of `left_out` that counts the records on which `--where` has failed in this run.
    pub(crate) filter_failure: Option<String>,
}

/// The state of one partition.
#[derive(Debug, Default, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Place {
    /// The source's offsets from `first` to `next` are copied.
    pub(crate) first: i64,
    pub(crate) next: i64,
    /// The first offset whose record is later than the period. The copy passes it only for late records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) first_later: Option<i64>,
    /// They have the destination's offsets from `start` to `end`.
    pub(crate) start: i64,
    pub(crate) end: i64,
    pub(crate) records: u64,
    /// How many of the records an earlier producer id has sent.
    pub(crate) of_earlier_producers: u64,
    /// `None` before the first batch, and in the first version of the state.
    pub(crate) last: Option<LastBatch>,
    /// Identifies the log from which the first records came, until the copy has caught up. Earlier releases have not saved it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) origin: Option<u64>,
}

/// The file of one pair of topics.
pub(crate) struct StateFile {
    /// An error if there is no directory for it.
    pub(crate) path: io::Result<PathBuf>,
    _lock: Option<File>,
}

impl Run {
    pub(crate) fn warn(&mut self, text: &str, observer: Observer<'_>) {
        if self.warnings.insert(text.to_owned()) {
            observer.warn(text);
        }
    }
}

impl State {
    /// Goes on with another producer id, or without one.
    pub(crate) fn change_producer(&mut self, identity: Option<(ProducerId, i16)>) {
        if self.open_requests != OpenRequests::None {
            self.open_requests = OpenRequests::OfAnotherProducer;
        }
        self.producer = identity.map(|(ProducerId(id), epoch)| (id, epoch));
        self.partitions.values_mut().for_each(|place| place.of_earlier_producers = place.records);
    }

    /// Notes records that the copy lacks, of a partition or of the whole source.
    pub(crate) fn add_gap(&mut self, id: Option<PartitionId>, gap: &Gap) {
        // A gap without an offset, such as an unreadable log start, stays with a copy that has begun under it.
        let unbegun = id.and_then(|id| self.partitions.get(&id)).filter(|place| place.next == place.first);
        let offset = gap.problem.offset.or(unbegun.map(|place| Offset(place.first)));
        self.run.unavailable.entry(gap.to_string()).or_insert(id.zip(offset));
    }

    /// Notes offsets that retention has deleted. No later run can copy them.
    pub(super) fn add_deleted(&mut self, partition: &TopicPartition, offsets: Range<Offset>) {
        if let Some(outdated) = self.run.deleted.message("copied") {
            self.left_out.remove(&outdated);
        }
        self.run.deleted.add(partition, offsets);
        self.left_out.extend(self.run.deleted.message("copied"));
    }

    /// Gives a resumed copy another end time. That fails if it has passed records that were later than the old one.
    pub(super) fn move_end(&mut self, to: Timestamp) -> anyhow::Result<()> {
        let earlier = self.period.unwrap_or(Period::ALL);
        let has_passed = |place: &Place| place.first_later.is_some_and(|later| later < place.next);
        anyhow::ensure!(
            to == earlier.to || !self.partitions.values().any(has_passed),
            "the earlier copy has passed newer records to get the late ones of its time range, so --resume needs the same end: --to @{}",
            earlier.to.0
        );
        self.period = Some(Period { to, ..earlier }).filter(|period| *period != Period::ALL);
        Ok(())
    }

    /// Keeps the gaps that the copy has passed, since no later run will meet them.
    pub(crate) fn keep_passed_gaps(&mut self) {
        let is_passed = |(id, offset): (PartitionId, Offset)| {
            self.partitions.get(&id).is_some_and(|place| place.next > offset.0)
        };
        let passed = self.run.unavailable.iter().filter(|(_, start)| start.is_some_and(is_passed));
        self.left_out.extend(passed.map(|(text, _)| text.clone()));
    }

    /// Keeps the count of the records that this run's filter has not judged, in place of its earlier count.
    pub(super) fn keep_filter_failure(&mut self, failure: Option<String>) {
        if let Some(outdated) = std::mem::replace(&mut self.run.filter_failure, failure.clone()) {
            self.left_out.remove(&outdated);
        }
        self.left_out.extend(failure);
    }

    /// Notes that all records are copied which the source had at `time`.
    pub(crate) fn note_caught_up(&mut self, time: Timestamp) {
        self.partitions.values_mut().for_each(|place| place.origin = None);
        self.caught_up_ms = Some(time.0);
        self.run.has_caught_up = true;
    }

    /// Describes all records that the copy lacks.
    pub(crate) fn lacking(&self) -> BTreeSet<&String> {
        self.left_out.iter().chain(self.run.unavailable.keys()).collect()
    }

    /// The number of offsets in the copy that it hasn't written itself.
    pub(crate) fn foreign_records(&self) -> u64 {
        self.partitions
            .values()
            .map(|place| place.end.abs_diff(place.start).saturating_sub(place.records))
            .sum()
    }

    /// Whether each record has the same offset in the copy as in the source.
    pub(crate) fn keeps_offsets(&self) -> bool {
        let is_same = |place: &Place| (place.first, place.next) == (place.start, place.end);
        self.partitions.values().all(is_same) && self.foreign_records() == 0
    }

    pub(crate) fn records(&self) -> u64 {
        self.partitions.values().map(|place| place.records).sum()
    }
}

impl StateFile {
    /// Finds the file for these arguments, and keeps other processes from using it.
    pub(crate) fn lock([source, topic, destination, new_topic]: [&str; 4]) -> anyhow::Result<Self> {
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
            Ok((lock, path)) => Ok(Self { path: Ok(path), _lock: Some(lock) }),
            Err(error) => Ok(Self { path: Err(error), _lock: None }),
        }
    }

    pub(crate) fn warning(&self) -> Option<String> {
        let error = self.path.as_ref().err()?;
        Some(format!(
            "the state of the copy can't be saved in XDG_STATE_HOME, so --resume will compare all records: {error}"
        ))
    }

    pub(crate) fn read(&self) -> anyhow::Result<Option<State>> {
        let Some(path) = self.path.as_ref().ok().filter(|path| path.exists()) else { return Ok(None) };
        let read = || anyhow::Ok(serde_json::from_slice(&fs::read(path)?)?);
        read().with_context(|| {
            format!(
                "can't read the saved state {} (delete it, and --resume compares all records instead)",
                path.display()
            )
        })
    }

    pub(crate) fn write(&self, state: &State) -> anyhow::Result<()> {
        let Ok(path) = &self.path else { return Ok(()) };
        Ok(disk::replace(&SystemDisk, path, &serde_json::to_vec(state)?)?)
    }
}

fn directory() -> io::Result<PathBuf> {
    let parent = crate::config::directories::state().ok_or_else(|| io::Error::other("HOME is not set"))?;
    let directory = parent.join("copies");
    DirBuilder::new().recursive(true).mode(0o700).create(&directory)?;
    Ok(directory)
}
