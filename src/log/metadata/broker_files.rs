//! Finds the directories that may have the metadata log of a source's cluster, and reads the broker's own files.

use std::collections::{BTreeSet, HashSet};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use crate::format::names::{self, METADATA_TOPIC, METADATA_TOPIC_2_8, PartitionDir};
use crate::format::properties::{MetaProperties, Properties};
use crate::log::metadata::image::Configs;
use crate::log::metadata::synonyms;
use crate::log::problem::{Kind, Problem};
use crate::log::source::spec::CLUSTER_SCHEME;
use crate::log::source::spec::{MAX_PROPERTIES_BYTES, data_directories_of, properties_of, split_spec};
use crate::storage::files;

/// The topic in which brokers store metadata of tiered segments.
const REMOTE_LOG_METADATA: &str = "__remote_log_metadata";

/// The directories and files that a source names.
#[derive(Debug, Default)]
pub struct BrokerFiles {
    /// Data directories, and the `metadata.log.dir` of `server.properties`.
    directories: Vec<PathBuf>,
    /// Defaults for topics from `server.properties`.
    pub server: Configs,
    /// The `offsets.retention.minutes` of `server.properties`, in milliseconds.
    pub offsets_retention_ms: Option<i64>,
    /// Whether the source names a `server.properties`.
    pub has_server: bool,
    /// The paths of these files.
    pub(crate) server_files: Vec<PathBuf>,
    /// The problems that occurred while the files were read.
    pub problems: Vec<Problem>,
    has_tiered_store: OnceLock<bool>,
}

impl BrokerFiles {
    /// Reads the broker's files that the source `spec` names.
    pub fn of(spec: &str) -> Self {
        if spec.starts_with(CLUSTER_SCHEME) { Self::default() } else { Self::of_parts(&split_spec(spec)) }
    }

    /// Like [`Self::of`], for the directories and files of a source.
    pub(super) fn of_parts(parts: &[String]) -> Self {
        let mut broker_files = Self::default();
        for part in parts {
            match properties_of(part) {
                Some(Ok(properties)) => {
                    broker_files.add_broker(&properties);
                    broker_files.server_files.push(part.into());
                }
                Some(Err(error)) => broker_files.problems.push(Problem::of_file(
                    Path::new(part),
                    Kind::Metadata,
                    error.to_string(),
                )),
                None => broker_files.directories.push(around(PathBuf::from(part))),
            }
        }
        broker_files
    }

    fn add_broker(&mut self, properties: &Properties) {
        self.has_server = true;
        let minutes =
            properties.get("offsets.retention.minutes").and_then(|text| text.trim().parse::<i64>().ok());
        self.offsets_retention_ms =
            self.offsets_retention_ms.or(minutes.map(|minutes| minutes.saturating_mul(60_000)));
        self.directories.extend(properties.get("metadata.log.dir").map(|path| path.trim().into()));
        self.directories.extend(data_directories_of(properties));
        for (name, value) in properties.iter().filter(|(name, _)| synonyms::is_default_of_topics(name)) {
            self.server.entry(name.to_owned()).or_insert_with(|| value.to_owned());
        }
    }

    /// The existing metadata partitions. Symbolic links only count if `follows_links` is set.
    pub fn metadata_partitions(&self, follows_links: bool) -> BTreeSet<PathBuf> {
        let is_one = |path: &PathBuf| files::is_dir(path) && (follows_links || !path.is_symlink());
        let partition = |directory: &PathBuf| {
            [METADATA_TOPIC, METADATA_TOPIC_2_8].map(|topic| directory.join(format!("{topic}-0")))
        };
        self.directories.iter().flat_map(partition).filter(is_one).collect()
    }

    /// The broker's id; `None` if the directories have different ones.
    pub fn node_id(&self) -> Option<String> {
        let ids = self.meta_properties().filter_map(|meta| meta?.node_id);
        let mut ids = ids.collect::<HashSet<_>>().into_iter();
        let id = ids.next()?;
        ids.next().is_none().then(|| id.to_string())
    }

    /// Whether a directory belongs to a cluster. If its `meta.properties` can't be read, assumes that it does.
    pub fn is_cluster(&self) -> bool {
        self.meta_properties().any(|meta| meta.is_none_or(|meta| meta.cluster_id.is_some()))
    }

    /// Whether a directory has files or topics of tiered storage. The directories are listed only once.
    pub fn has_tiered_store(&self) -> bool {
        *self
            .has_tiered_store
            .get_or_init(|| self.directories.iter().any(|directory| has_tiered_store(directory)))
    }

    /// The `meta.properties` of all directories that have one; `None` for a file that can't be read.
    fn meta_properties(&self) -> impl Iterator<Item = Option<MetaProperties>> {
        let paths = self.directories.iter().map(|directory| directory.join(names::META_PROPERTIES));
        paths.filter(|path| files::exists(path)).map(|path| {
            let bytes = files::read_small(&path, MAX_PROPERTIES_BYTES).ok()?;
            MetaProperties::parse(&bytes).ok()
        })
    }
}

/// The data directory around a partition or segment. Any other path is returned unchanged.
fn around(path: PathBuf) -> PathBuf {
    let Ok(real) = files::canonical(&path) else { return path };
    let directory = if files::is_file(&real) { real.parent().unwrap_or(&real) } else { &real };
    let is_partition = directory.file_name().and_then(|name| PartitionDir::parse(name.to_str()?)).is_some();
    match directory.parent() {
        Some(parent) if is_partition => parent.to_owned(),
        _ => path,
    }
}

/// Whether a data directory shows that its broker uses tiered storage.
pub(in crate::log) fn has_tiered_store(directory: &Path) -> bool {
    let is_of_store = |name: &str| {
        let partition = PartitionDir::parse(name).map(|parsed| parsed.partition.topic);
        name == names::REMOTE_INDEX_CACHE || partition.is_some_and(|topic| topic == REMOTE_LOG_METADATA)
    };
    let mut entries = files::read_dir(directory).into_iter().flatten().flatten();
    entries.any(|entry| entry.file_name().to_str().is_some_and(is_of_store))
}
