//! The type [`Fs`]: a mounted source and its parts. Its methods for the calls of the kernel are in `operations`.

use std::collections::HashSet;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::SystemTime;

use crate::decode::TopicSchemas;
use crate::fs::appending::Writing;
use crate::fs::attributes::Owner;
use crate::fs::attributes::profiles::Profiles;
use crate::fs::attributes::rights::{Readers, Rights, Team};
use crate::fs::call::{Call, Listed};
use crate::fs::content::content_cache::ContentCache;
use crate::fs::content::not_text::NotText;
use crate::fs::error::FsError;
use crate::fs::key_partitions;
use crate::fs::metadata;
use crate::fs::metrics::topics::Topics;
use crate::fs::names::grammar::ViewName;
use crate::fs::names::lookup::Resolver;
use crate::fs::names::node::{Node, PartitionKey};
use crate::fs::names::{Names, all};
use crate::fs::open_files::OpenFiles;
use crate::fs::open_files::waiting::Waiting;
use crate::fs::open_files::watches::Watches;
use crate::fs::options::Options;
use crate::fs::options::topic_configs::TopicConfigs;
use crate::units::TopicPartition;

use crate::catalog::Catalog;
use crate::catalog::coordinators::Coordinators;
use crate::fs::silence::Silences;
use crate::fs::views::{OfTopic, Views};
use crate::log::LogError;
use crate::log::metadata::Cluster;
use crate::log::partition::Partition;
use crate::log::sidecar::Sidecars;
use crate::storage::files::page_cache::PageCache;
use crate::storage::watch::Watch;
use crate::threads::signal::Signal;
use crate::view::caches::shared::Shared;
use crate::view::formats::format::Formats;
use crate::view::records::partition_view::PartitionView;

#[doc(hidden)]
pub use crate::fs::open_files::{handles::Read, waiting::IsWanted};

/// A source, and everything that the mount remembers about it.
#[derive(Debug)]
pub struct Fs {
    /// The topics and partitions.
    pub source: Catalog,
    /// The metadata of the source's cluster. It is empty without a cluster.
    pub cluster: Arc<Cluster>,
    /// Consumer groups and transactions.
    pub(super) coordinators: Coordinators,
    /// The user's configuration.
    pub options: Options,
    /// The options in use, as YAML.
    pub config_text: String,
    pub(super) started: SystemTime,
    pub(super) rights: Rights,
    /// The state of each topic and partition that was used.
    pub(super) views: Views,
    /// The names that the kernel knows.
    pub names: Names,
    pub(super) contents: ContentCache,
    pub(super) profiles: Profiles,
    pub(crate) not_text: NotText,
    /// The files that programs have open.
    pub open_files: OpenFiles,
    /// Set in a mount for appending.
    pub(super) writing: OnceLock<Writing>,
    pub(super) topic_counts: Topics,
    pub(super) silences: Silences,
    /// Wakes requests that wait for new records or for a measurement.
    pub signal: Arc<Signal>,
    /// Notices changes of the source.
    pub watch: Watch,
}

impl Fs {
    /// Opens a source by its name. Starts no thread, and opens nothing for writing.
    ///
    /// # Errors
    /// If the source can't be opened, see [`Catalog::open`].
    pub fn open(spec: &str, mut options: Options, config_text: String) -> Result<Self, LogError> {
        let source = options.open_source(spec, &options.archive_access())?;
        source.unpack_in(options.unpack_room());
        Ok(Self::of(source, options, config_text))
    }

    /// Shows the partitions of an open source.
    pub fn of(source: Catalog, options: Options, config_text: String) -> Self {
        PageCache::of_process().set_limit(options.page_cache);
        let shared = Arc::new(Shared::new(
            open_sidecars(&options),
            options.key_space(),
            options.max_read_rate,
            source.pool().unpacked.clone(),
        ));
        let signal = Arc::new(Signal::default());
        let process = std::fs::metadata("/proc/self").ok();
        let (uid, gid) = process.map_or((0, 0), |meta| (meta.uid(), meta.gid()));
        Self {
            cluster: Arc::new(Cluster::of(&source, options.of_source())),
            coordinators: Coordinators::of(&source),
            views: Views::new(shared, options.schema_places(&source), source.archives.transactions.clone()),
            source,
            config_text,
            started: SystemTime::now(),
            rights: Rights::new(Owner::only(uid, gid)),
            names: Names::default(),
            profiles: Profiles::default(),
            not_text: NotText::default(),
            contents: ContentCache::new(options.of_source().limits),
            open_files: OpenFiles::new(signal.clone()),
            writing: OnceLock::new(),
            topic_counts: Topics::default(),
            silences: Silences::default(),
            watch: Watch::new(signal.clone()),
            signal,
            options,
        }
    }

    /// Begins a call, which lists the source again.
    pub(crate) fn call(&self) -> Call<'_> {
        let Self { source, options, views, cluster, coordinators, signal, watch, .. } = self;
        let (started, is_writable, listed) = (self.started, self.is_writable(), Listed::default());
        Call { source, options, views, cluster, coordinators, signal, watch, started, is_writable, listed }
    }

    pub(super) fn resolver<'a>(&'a self, call: &'a Call<'a>) -> Resolver<'a> {
        Resolver {
            call,
            names: &self.names,
            contents: &self.contents,
            handles: &self.open_files.handles,
            rights: &self.rights,
        }
    }

    pub(super) fn waiting<'a>(&'a self, is_wanted: IsWanted<'a>) -> Waiting<'a> {
        Waiting {
            call: self.call(),
            measuring: &self.open_files.measuring,
            inodes: &self.names.inodes,
            is_wanted,
        }
    }

    /// Whether records can be appended.
    pub fn is_writable(&self) -> bool {
        self.writing.get().is_some()
    }

    /// Returns the current configs of a topic.
    pub fn configs_of(&self, topic: &str) -> TopicConfigs {
        metadata::configs_of(&self.call(), topic)
    }

    /// Returns who may list each directory that SOURCE names. Directories that don't answer are left out.
    pub fn readers(&self) -> Vec<Readers> {
        self.rights.readers(&self.call())
    }

    /// Opens the mount to a group. The source must be a cluster or a bucket, since the permissions of its files don't count any more.
    pub(crate) fn share_with(&self, team: Team) {
        self.rights.share_with(team);
    }

    /// Returns the formats. Their extensions are valid in names.
    pub fn formats(&self) -> &Formats {
        &self.options.formats
    }

    /// Returns the options of a topic.
    pub fn of_topic(&self, topic: &str) -> Arc<OfTopic> {
        self.views.of_topic(&self.options, topic)
    }

    /// Returns the lasting state of a partition.
    ///
    /// # Errors
    /// [`FsError::NotFound`] when the partition is gone.
    pub fn view(&self, key: &PartitionKey) -> Result<Arc<PartitionView>, FsError> {
        self.call().view(key)
    }

    /// See [`Call::views_of`].
    pub(crate) fn views_of(&self, topic: &str) -> Result<Vec<Arc<PartitionView>>, FsError> {
        self.call().views_of(topic)
    }

    /// Returns the lasting states of any partitions.
    pub(crate) fn views_of_all<'a>(
        &self,
        partitions: impl Iterator<Item = &'a Partition>,
    ) -> Result<Vec<Arc<PartitionView>>, FsError> {
        let call = self.call();
        partitions.map(|partition| call.view_of(partition)).collect()
    }

    /// See [`key_partitions::ruled_out`].
    pub(crate) fn partitions_without<'a>(
        &self,
        key: &[u8],
        views: impl Iterator<Item = &'a Arc<PartitionView>>,
    ) -> HashSet<TopicPartition> {
        key_partitions::ruled_out(&self.call(), key, views)
    }

    /// Counts the changes of a partition while the result is kept, and raises [`Self::signal`] at each.
    pub(crate) fn watches_of(&self, view: &PartitionView) -> Watches {
        Watches::of_partition(&self.call(), view)
    }

    /// Returns the schemas of a topic, which needn't exist.
    pub(crate) fn schemas_of(&self, topic: &str) -> Arc<TopicSchemas> {
        self.call().schemas_of(topic)
    }

    /// Returns the data directory that a node's records are in, without reading the source; `None` if they are in
    /// several.
    pub fn data_directory_of(&self, ino: u64) -> Option<Arc<Path>> {
        let Some(lookup) = self.names.deferred.pending(ino) else {
            return self.call().data_directory_of(&*self.names.inodes.get(ino).ok()?);
        };
        let (parent, name) = (self.names.inodes.get(lookup.parent).ok()?, lookup.name.to_string_lossy());
        match &*parent {
            Node::Root => self.source.data_directory_of(ViewName::parse(&name).label, None),
            Node::Topic(topic) if all::shortcut(&self.call(), &parent, &name).is_some() => {
                self.source.data_directory_of_all(topic)
            }
            Node::Topic(topic) => self.source.data_directory_of(topic, Some(ViewName::parse(&name).label)),
            node => self.call().data_directory_of(node),
        }
    }
}

/// Opens the cache. Without one, sizes are only measured more often.
fn open_sidecars(options: &Options) -> Option<Sidecars> {
    let directory = options.used_cache_dir()?;
    match Sidecars::open(directory, options.cache_limit) {
        Ok(sidecars) => Some(sidecars),
        Err(error) => {
            tracing::info!(directory = %directory.display(), %error, "no cache: sizes are measured at each mount");
            None
        }
    }
}
