//! The manifest of a run. It is small, and names the documents that have the rest.

use std::ops::Range;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::archive::backup::clock::RunTimes;
use crate::archive::backup::kept::Kept;
use crate::archive::backup::names::{self, RunNumber};
use crate::format::crc32c::crc32c;
use crate::log::notes::check_version;
use crate::units::Timestamp;

const VERSION: u64 = 1;

/// A committed run.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Run {
    pub(crate) number: RunNumber,
    /// Random digits. A writer recognises its own manifest by its bytes, so two writers must never write the same ones.
    #[serde(default)]
    pub(crate) attempt: String,
    #[serde(flatten)]
    pub(crate) times: RunTimes,
    pub(crate) cluster_id: Option<String>,
    /// The other runs are removed, even if their files are still there.
    #[serde(flatten)]
    pub(crate) kept: Kept,
    /// `None` until a run has `--keep`, and for a writer that doesn't record it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) keep: Option<Keep>,
    /// So many runs right before this one are incomplete, at least.
    #[serde(default)]
    pub(crate) incomplete_before: RunNumber,
    /// `None` for a writer that has neither checked files nor copied documents.
    pub(crate) check: Option<Check>,
    pub(crate) contents: Contents,
    pub(crate) removal: Option<Removal>,
    pub(crate) summary: Summary,
}

/// The time for which runs stay.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct Keep {
    /// `None` keeps all runs.
    pub(crate) period_ms: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) shorter: Option<ShorterKeep>,
}

/// A `--keep` that waits for the end of the grace period.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct ShorterKeep {
    pub(crate) period_ms: u64,
    pub(crate) since_ms: Timestamp,
}

/// The documents of a run. Those that have not changed are the ones of earlier runs.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Contents {
    pub(crate) topics: Document,
    /// The oldest is first.
    pub(crate) inventories: Vec<Document>,
    /// The schemas of a registry.
    pub(crate) schemas: Option<Document>,
    /// `None` if no run has found an authorizer whose ACLs it may read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) acls: Option<Document>,
    /// The paths of the segments that the last check has missed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) lost: Option<Document>,
    /// The index of the summaries. It is derived, so it has no copy and is not among [`Self::documents`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) summaries: Option<Document>,
}

/// The last comparison of a backup's listing with the files that its runs need.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Check {
    pub(crate) time_ms: Timestamp,
    /// The size of the listing.
    pub(crate) files: usize,
    /// The number of those files that are in cold storage.
    #[serde(default)]
    pub(crate) cold_files: usize,
    /// The runs that lack a file.
    pub(crate) damaged_runs: Vec<Range<RunNumber>>,
    /// The next check, if it has begun and has found nothing new so far.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) unfinished: Option<UnfinishedCheck>,
}

/// A check that goes on with a slice in each run.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct UnfinishedCheck {
    pub(crate) time_ms: Timestamp,
    pub(crate) files: usize,
    #[serde(default)]
    pub(crate) cold_files: usize,
    /// The first run of the next slice.
    pub(crate) next_run: RunNumber,
}

/// A file of the backup, and what it must contain.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Document {
    pub(crate) path: String,
    pub(crate) bytes: u64,
    pub(crate) crc32c: u32,
}

/// Removed runs whose files wait for the end of the grace period.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Removal {
    /// The first run that stays.
    pub(crate) below: RunNumber,
    /// See [`Kept::spared`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) spared: Vec<RunNumber>,
    pub(crate) since_ms: Timestamp,
    /// The documents of the run `below`. A writer that has stalled must not read them from its manifest, which another may have replaced.
    pub(crate) needed: Contents,
}

/// The figures for people and for monitoring.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Summary {
    pub(crate) duration_ms: u64,
    pub(crate) topics: usize,
    pub(crate) partitions: usize,
    pub(crate) groups: usize,
    pub(crate) new_segments: usize,
    pub(crate) new_bytes: u64,
    /// The first reasons why the run is incomplete.
    pub(crate) faults: Vec<String>,
    #[serde(default)]
    pub(crate) transactions: Verdict,
}

/// Whether each transaction is whole or absent, and the groups' offsets agree with the output.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "verdict", rename_all = "snake_case")]
pub(crate) enum Verdict {
    Consistent {
        /// The condition that no record can prove, if there is one.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        assumption: Option<String>,
    },
    Unknown {
        reason: String,
    },
}

impl Verdict {
    pub(crate) fn consistent(assumption: Option<&str>) -> Self {
        Self::Consistent { assumption: assumption.map(str::to_owned) }
    }

    pub(crate) fn unknown(reason: impl Into<String>) -> Self {
        Self::Unknown { reason: reason.into() }
    }

    pub(crate) const fn is_unknown(&self) -> bool {
        matches!(self, Self::Unknown { .. })
    }
}

impl std::fmt::Display for Verdict {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Consistent { assumption: Some(condition) } => write!(f, "consistent, if {condition}"),
            Self::Consistent { assumption: None } => f.write_str("consistent"),
            Self::Unknown { reason } => write!(f, "unknown: {reason}"),
        }
    }
}

impl Default for Verdict {
    fn default() -> Self {
        Self::unknown("the run was made by an earlier release of topicfs")
    }
}

#[derive(Deserialize)]
struct Envelope<'a> {
    version: u64,
    crc32c: u32,
    #[serde(borrow)]
    run: &'a RawValue,
}

impl Run {
    pub(super) fn encode(&self) -> serde_json::Result<String> {
        let run = serde_json::to_string(self)?;
        Ok(format!("{{\"version\":{VERSION},\"crc32c\":{},\"run\":{run}}}\n", crc32c(run.as_bytes())))
    }

    pub(super) fn check_not_newer(bytes: &[u8]) -> Result<(), String> {
        check_version(bytes, VERSION)
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, String> {
        Self::check_not_newer(bytes)?;
        let damaged = |error| format!("it is corrupt: {error}");
        let envelope: Envelope<'_> = serde_json::from_slice(bytes).map_err(damaged)?;
        if envelope.version != VERSION || crc32c(envelope.run.get().as_bytes()) != envelope.crc32c {
            return Err("it was changed: its checksum is wrong".to_owned());
        }
        serde_json::from_str(envelope.run.get()).map_err(damaged)
    }
}

impl Contents {
    pub(crate) fn documents(&self) -> impl Iterator<Item = &Document> {
        self.inventories.iter().chain(&self.schemas).chain(&self.acls).chain(&self.lost).chain([&self.topics])
    }
}

impl Document {
    pub(crate) fn copy(&self) -> Self {
        Self { path: names::document_copy(&self.path), ..*self }
    }
}

impl Check {
    pub(crate) fn is_damaged(&self, run: RunNumber) -> bool {
        self.damaged_runs.iter().any(|runs| runs.contains(&run))
    }
}

impl Removal {
    pub(crate) fn kept(&self) -> Kept {
        Kept { first_run: self.below, spared: self.spared.clone() }
    }
}
