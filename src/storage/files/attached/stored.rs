//! Describes a file so that another process can read it without a listing, and notices if it has changed.

use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use serde::{Deserialize, Serialize};

use crate::storage::files::identity::FileState;

/// A file on a disk, an object in a bucket, or a member of a tar file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredFile {
    /// An absolute path, or `s3://BUCKET/KEY`.
    pub(crate) path: PathBuf,
    pub(crate) bytes: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) version: Option<Version>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) tar: Option<Box<InTar>>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Version {
    Etag(String),
    Modified(SystemTime),
    /// The file may grow. This is the checksum of the last bytes that it had.
    EndCrc32c(u32),
}

/// The place of a member. Its parts are stored one behind the other.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct InTar {
    pub(crate) file: StoredFile,
    pub(crate) start: u64,
    /// The position in the member and the length of each part. Between them are zeros.
    pub(crate) parts: Vec<(u64, u64)>,
}

impl StoredFile {
    pub(crate) fn on_disk(path: &Path, state: FileState) -> Self {
        Self {
            path: path.to_owned(),
            bytes: state.len,
            version: Some(Version::Modified(state.modified)),
            tar: None,
        }
    }
}

/// The error for a file that is not as it was described.
pub(crate) fn changed() -> io::Error {
    io::Error::other("it has changed since the split was planned")
}
