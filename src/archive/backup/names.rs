//! The paths in a backup.
//!
//! ```text
//! runs/00000042.json                        the manifest of run 42
//! runs/pruned.TIME.30.7                     an empty file: of the runs below 30, only run 7 stays
//! data/00000042/manifest.json               its copy, which shows the loss of the newest manifest
//! data/00000042/topics.RANDOM.json          a document
//! data/00000042/copy-of-topics.RANDOM.json  its copy
//! data/00000042/orders-0/BASE.FACTS.log     a segment
//! data/00000042/summary.RANDOM.json.zst     a derived file
//! ```

use std::fmt;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use siphasher::sip::SipHasher13;

use crate::format::names::{BACKUP_DATA, BACKUP_RUNS};
use crate::units::{Offset, Timestamp};

/// Runs count from 1.
pub(crate) type RunNumber = u32;

/// The names have room for eight digits.
pub(super) const MAX_RUN: RunNumber = 99_999_999;

/// The name under which all runs are shown as one data directory. The backup has no such file.
pub(crate) const HISTORY: &str = "history";
/// Begins the name of a file in which an attempt at a run describes its segments.
pub(crate) const JOURNAL: &str = "journal";
/// Begins the name of a local file that is being written.
pub(crate) const DRAFT: &str = ".draft-";

/// All that a run has to know of a segment. So a listing is enough to take over the segments of a run that has died.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) struct SegmentName {
    pub(crate) base: Offset,
    /// The offset behind the last batch.
    pub(crate) end: Offset,
    pub(crate) crc32c: u32,
    /// The largest timestamp, and the last offset of the first batch that has it.
    pub(crate) newest: (Timestamp, Offset),
    /// The leader epoch of the last batch.
    pub(crate) last_epoch: Option<i32>,
    /// The checksum of the last batch, unless compaction has rewritten that.
    pub(crate) last_crc: Option<u32>,
    pub(crate) has_transactions: bool,
    /// Keeps two writers from using one name. The segments that one reading of a partition has written share it.
    pub(crate) random: u32,
    /// See [`Self::linked`].
    pub(crate) link: u32,
}

pub(crate) fn manifest(run: RunNumber) -> String {
    before_manifest(run) + ".json"
}

/// Returns the name from which a listing has the manifest of this run and the later ones.
pub(super) fn before_manifest(run: RunNumber) -> String {
    format!("{BACKUP_RUNS}/{run:08}")
}

pub(crate) fn manifest_copy(run: RunNumber) -> String {
    format!("{}/manifest.json", directory(run))
}

pub(crate) fn directory(run: RunNumber) -> String {
    format!("{BACKUP_DATA}/{run:08}")
}

pub(crate) fn new_document(run: RunNumber, kind: &str) -> String {
    format!("{}/{kind}.{:016x}.json", directory(run), random())
}

/// Returns a path for compressed JSON that only saves time, and so has no copy.
pub(crate) fn new_derived(run: RunNumber, kind: &str) -> String {
    new_document(run, kind) + ".zst"
}

pub(crate) fn segment(run: RunNumber, partition: &str, name: &SegmentName) -> String {
    format!("{}/{partition}/{name}", directory(run))
}

pub(crate) fn document_copy(path: &str) -> String {
    let (directory, name) = path.split_at(path.rfind('/').map_or(0, |slash| slash + 1));
    format!("{directory}copy-of-{name}")
}

pub(crate) fn pruning(time: Timestamp, first_run: RunNumber, spared: &[RunNumber]) -> String {
    let spared: String = spared.iter().map(|run| format!(".{run}")).collect();
    format!("{BACKUP_RUNS}/pruned.{}.{first_run}{spared}", time.0)
}

/// The reverse of [`pruning`].
pub(super) fn parse_pruning(key: &str) -> Option<(Timestamp, RunNumber, Vec<RunNumber>)> {
    let mut parts = key.strip_prefix(BACKUP_RUNS)?.strip_prefix("/pruned.")?.split('.');
    let time = Timestamp(parts.next()?.parse().ok()?);
    let first_run = parts.next()?.parse().ok()?;
    Some((time, first_run, parts.map(|run| run.parse().ok()).collect::<Option<_>>()?))
}

/// Returns the run whose manifest this is, or in whose directory the file lies.
pub(crate) fn run_of(key: &str) -> Option<RunNumber> {
    let digits = match key.split_once('/')? {
        (BACKUP_RUNS, name) => name.strip_suffix(".json")?,
        (BACKUP_DATA, rest) => rest.split_once('/')?.0,
        _ => return None,
    };
    digits.parse().ok().filter(|_| digits.len() == 8)
}

/// Returns the name under which a run is shown as a data directory. The backup has no such file.
pub(crate) fn shown_run(run: RunNumber) -> String {
    format!("run-{run}")
}

/// Returns the name under which the runs up to this one are shown as one data directory.
pub(crate) fn history_to(run: RunNumber) -> String {
    format!("{HISTORY}-to-{run}")
}

pub(super) fn parse_history_to(name: &str) -> Option<RunNumber> {
    name.strip_prefix(HISTORY)?.strip_prefix("-to-")?.parse().ok()
}

pub(crate) fn parse_shown_run(name: &str) -> Option<RunNumber> {
    name.strip_prefix("run-")?.parse().ok()
}

pub(crate) fn random() -> u64 {
    RandomState::new().hash_one(())
}

/// Returns the link for a text. It is the same on all machines.
pub(crate) fn link_of(text: &str) -> u32 {
    hash_of(text) as u32
}

/// Returns what takes the place of the previous link, for a segment whose writer may have missed a tombstone.
pub(crate) const fn doubted(link: u32) -> u32 {
    !link
}

pub(crate) fn hash_of(text: &str) -> u64 {
    let mut hasher = SipHasher13::new();
    hasher.write(text.as_bytes());
    hasher.finish()
}

impl SegmentName {
    pub(crate) const fn empty(base: Offset) -> Self {
        Self {
            base,
            end: base,
            crc32c: 0,
            newest: (Timestamp::NONE, base),
            last_epoch: None,
            last_crc: None,
            has_transactions: false,
            random: 0,
            link: 0,
        }
    }

    /// Ties the name to the segment's size, and to the link of the segment before it. So it fits behind no other history.
    pub(crate) fn linked(self, previous: u32, bytes: u64) -> Self {
        let link = link_of(&format!("{} {bytes}", Self { link: previous, ..self }));
        Self { link, ..self }
    }

    fn parse(name: &str) -> Option<Self> {
        fn optional<T: FromStr>(text: &str) -> Option<Option<T>> {
            if text == "x" { Some(None) } else { text.parse().ok().map(Some) }
        }
        let hex = |text| u32::from_str_radix(text, 16).ok();
        let mut parts = name.split(['.', '_']);
        let [base, end, crc32c, time, offset, epoch, crc, transactions, random, link, suffix] =
            std::array::from_fn(|_| parts.next().unwrap_or_default());
        if suffix != "log" || parts.next().is_some() {
            return None;
        }
        Some(Self {
            base: Offset(base.parse().ok()?),
            end: Offset(end.parse().ok()?),
            crc32c: hex(crc32c)?,
            newest: (Timestamp(time.parse().ok()?), Offset(offset.parse().ok()?)),
            last_epoch: optional(epoch)?,
            last_crc: optional(crc)?,
            has_transactions: transactions == "1",
            random: hex(random)?,
            link: hex(link)?,
        })
    }
}

/// kafka-dump-log takes the digits before the first dot for the base offset.
impl fmt::Display for SegmentName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fn optional(number: Option<impl ToString>) -> String {
            number.map_or_else(|| "x".to_owned(), |number| number.to_string())
        }
        let Self { base: Offset(base), end, crc32c, newest: (Timestamp(time), offset), random, link, .. } =
            self;
        let epoch = optional(self.last_epoch);
        let crc = optional(self.last_crc);
        let transactions = u8::from(self.has_transactions);
        write!(
            f,
            "{base:020}.{end}_{crc32c:08x}_{time}_{offset}_{epoch}_{crc}_{transactions}_{random:08x}_{link:08x}.log"
        )
    }
}

impl TryFrom<String> for SegmentName {
    type Error = String;

    fn try_from(name: String) -> Result<Self, String> {
        Self::parse(&name).ok_or_else(|| format!("{name} is not the name of a segment"))
    }
}

impl From<SegmentName> for String {
    fn from(name: SegmentName) -> Self {
        name.to_string()
    }
}
