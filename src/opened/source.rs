//! An open source with its options. A mount, a command and a job each own one.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;

use crate::catalog::coordinators::Coordinators;
use crate::catalog::{Catalog, Tree};
use crate::decode::TopicSchemas;
use crate::log::gap::Gap;
use crate::log::metadata::Cluster;
use crate::log::partition::Partition;
use crate::log::sidecar::Sidecars;
use crate::opened::error::LookUpError;
use crate::opened::options::Options;
use crate::opened::options::topic_configs::TopicConfigs;
use crate::opened::views::{OfTopic, Views};
use crate::storage::files::page_cache::PageCache;
use crate::storage::watch::{Watch, Watched};
use crate::threads::signal::Signal;
use crate::units::{Offset, TopicPartition};
use crate::view::caches::shared::Shared;
use crate::view::records::partition_view::PartitionView;

/// When a partition was last searched for a hanging transaction, its last stable offset then, and the fault.
type HangingVerdict = (Instant, Offset, Option<Gap>);

/// The parts of an open source.
#[derive(Debug)]
pub struct Opened {
    /// The topics and partitions.
    pub source: Catalog,
    /// The user's configuration.
    pub options: Options,
    /// The metadata of the source's cluster. It is empty without a cluster.
    pub cluster: Arc<Cluster>,
    pub(crate) coordinators: Coordinators,
    pub(super) hanging: Mutex<HashMap<TopicPartition, HangingVerdict>>,
    /// The state of each topic and partition that was used.
    pub(crate) views: Views,
    /// Wakes the threads that wait for a change of the source.
    pub signal: Arc<Signal>,
    /// Notices changes of the source.
    pub watch: Watch,
}

impl Opened {
    pub(crate) fn new(source: Catalog, options: Options) -> Self {
        PageCache::of_process().set_limit(options.reading.page_cache);
        let shared = Arc::new(Shared::new(
            open_sidecars(&options),
            options.key_space(),
            options.reading.max_read_rate,
            source.pool().unpacked.clone(),
        ));
        let signal = Arc::new(Signal::default());
        Self {
            cluster: Arc::new(Cluster::of(&source, options.of_source())),
            coordinators: Coordinators::of(&source),
            hanging: Mutex::default(),
            views: Views::new(shared, &options, &source),
            watch: Watch::new(signal.clone()),
            signal,
            source,
            options,
        }
    }

    /// Lists the topics and partitions, and notices the registry's topic among them.
    pub(crate) fn list(&self) -> Arc<Tree> {
        let tree = self.source.tree();
        self.views.schema_places.topic.notice(&tree);
        tree
    }

    /// Returns the options of a topic.
    pub fn of_topic(&self, topic: &str) -> Arc<OfTopic> {
        self.views.of_topic(&self.options, topic)
    }

    /// Returns the current configs of a topic.
    pub fn configs_of(&self, topic: &str) -> TopicConfigs {
        TopicConfigs::new(&self.options, &self.cluster, topic)
    }

    /// Returns the schemas of a topic, which needn't exist.
    pub(crate) fn schemas_of(&self, topic: &str) -> Arc<TopicSchemas> {
        self.list();
        self.of_topic(topic).schemas.clone()
    }

    /// Returns the lasting state of the partition that `tree` has under the name of this one.
    pub(crate) fn view_in(
        &self,
        tree: &Tree,
        partition: &Partition,
    ) -> Result<Arc<PartitionView>, LookUpError> {
        self.views.get(
            &self.options,
            tree,
            (partition.name.topic.as_str().into(), partition.label.as_str().into()),
        )
    }

    /// Returns the lasting states of a topic's partitions, in order. There are none if the topic doesn't exist.
    pub(crate) fn views_of(&self, topic: &str) -> Result<Vec<Arc<PartitionView>>, LookUpError> {
        self.views_in(&self.list(), topic)
    }

    /// Like [`Self::views_of`], for a caller that has listed the source.
    pub(crate) fn views_in(&self, tree: &Tree, topic: &str) -> Result<Vec<Arc<PartitionView>>, LookUpError> {
        tree.check_listed(topic)?;
        tree.numbered(topic).map(|partition| self.view_in(tree, partition)).collect()
    }

    /// Returns the lasting states of any partitions.
    pub(crate) fn views_of_all<'a>(
        &self,
        partitions: impl Iterator<Item = &'a Partition>,
    ) -> Result<Vec<Arc<PartitionView>>, LookUpError> {
        let tree = std::cell::LazyCell::new(|| self.list());
        partitions.map(|partition| self.view_in(&tree, partition)).collect()
    }

    /// Watches a partition's log, and its high watermark if readers stop there. Each change raises the signal.
    pub(crate) fn watch_partition(&self, view: &PartitionView) -> Vec<Arc<Watched>> {
        let mut watched = vec![view.partition.watch(&self.watch)];
        if view.scope.up_to_high_watermark {
            watched.extend(view.partition.watch_high_watermark(&self.watch));
        }
        watched
    }
}

/// Opens the cache. Without one, sizes are only measured more often.
fn open_sidecars(options: &Options) -> Option<Sidecars> {
    let directory = options.cache.used_directory()?;
    match Sidecars::open(directory, options.cache.limit_bytes) {
        Ok(sidecars) => Some(sidecars),
        Err(error) => {
            tracing::info!(directory = %directory.display(), %error, "no cache: sizes are measured at each mount");
            None
        }
    }
}
