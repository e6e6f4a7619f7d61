//! Keeps the options of each topic and the view of each partition, from their first use until they are deleted.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::archive::SavedTransactions;
use crate::catalog::{Catalog, Tree};
use crate::decode::places::Places;
use crate::decode::{Style, TopicSchemas};
use crate::log::partition::Partition;
use crate::opened::error::LookUpError;
use crate::opened::options::topic_options::TopicOptions;
use crate::opened::options::{ByTime, From, OnDamage, Options, UpTo};
use crate::opened::remarks::Remarks;
use crate::opened::sampling::LastSample;
use crate::view::caches::shared::Shared;
use crate::view::formats::encoding::Encodings;
use crate::view::formats::format::{Format, Formats};
use crate::view::formats::renderer::Rendering;
use crate::view::records::partition_view::PartitionView;
use crate::view::scope::Scope;

/// A topic, and the directory name of one of its partitions.
pub(crate) type PartitionName = (Arc<str>, Arc<str>);

/// The state of topics and partitions that outlives a request.
#[derive(Debug)]
pub(crate) struct Views {
    topics: Mutex<HashMap<Arc<str>, Arc<OfTopic>>>,
    /// If both are locked, this is locked before `topics`.
    partitions: Mutex<HashMap<PartitionName, Arc<PartitionView>>>,
    /// The pools and caches that all views use.
    pub(crate) shared: Arc<Shared>,
    pub(crate) schema_places: Arc<Places>,
    pub(crate) remarks: Remarks,
    transactions: SavedTransactions,
    /// With `nocut`, a reader may resume from the end of a backup's log, so it must not pass an open transaction.
    is_uncut: bool,
}

impl Views {
    pub(crate) fn new(shared: Arc<Shared>, options: &Options, source: &Catalog) -> Self {
        Self {
            topics: Mutex::default(),
            partitions: Mutex::default(),
            shared,
            schema_places: Arc::new(options.schema_places(source)),
            remarks: Remarks::default(),
            transactions: source.archives.transactions.clone(),
            is_uncut: options.archives.nocut,
        }
    }

    /// Returns the options of a topic. The first call derives them from the mount's `options`.
    pub(crate) fn of_topic(&self, options: &Options, topic: &str) -> Arc<OfTopic> {
        let mut topics = self.topics.lock();
        if let Some(known) = topics.get(topic) {
            return known.clone();
        }
        let of_topic = Arc::new(OfTopic::new(options, topic, self.schema_places.clone()));
        topics.insert(topic.into(), of_topic.clone());
        of_topic
    }

    /// Returns the view of a partition. Creates it at the first use, and after the partition was replaced.
    pub(crate) fn get(
        &self,
        options: &Options,
        tree: &Tree,
        name: PartitionName,
    ) -> Result<Arc<PartitionView>, LookUpError> {
        let partition = tree.partition(&name.0, &name.1).ok_or(LookUpError::PartitionGone)?;
        let mut views = self.partitions.lock();
        if let Some(view) = views.get(&name).filter(|view| Arc::ptr_eq(&view.partition, partition)) {
            return Ok(view.clone());
        }
        let view = self.create(&self.of_topic(options, &name.0), partition);
        views.insert(name, view.clone());
        Ok(view)
    }

    /// Returns the view of a partition that was used before, or else a new view that isn't stored.
    pub(crate) fn get_or_temporary(
        &self,
        topic: &Arc<str>,
        of_topic: &OfTopic,
        partition: &Arc<Partition>,
    ) -> Arc<PartitionView> {
        let name = (topic.clone(), Arc::from(partition.label.as_str()));
        let stored =
            self.partitions.lock().get(&name).filter(|view| Arc::ptr_eq(&view.partition, partition)).cloned();
        stored.unwrap_or_else(|| self.create(of_topic, partition))
    }

    /// Returns the view of a partition, if it was used before.
    pub(crate) fn stored(&self, partition: &Partition) -> Option<Arc<PartitionView>> {
        let name = (partition.name.topic.as_str().into(), partition.label.as_str().into());
        self.partitions.lock().get(&name).filter(|view| std::ptr::eq(&*view.partition, partition)).cloned()
    }

    /// Returns the stored views with their paths, sorted by path.
    pub(crate) fn all(&self) -> Vec<(String, Arc<PartitionView>)> {
        let views = self.partitions.lock();
        let mut all: Vec<_> =
            views.iter().map(|((topic, label), view)| (format!("{topic}/{label}"), view.clone())).collect();
        drop(views);
        all.sort_unstable_by(|(a, _), (b, _)| a.cmp(b));
        all
    }

    /// Drops the state of partitions that were deleted or replaced, and returns their names.
    pub(crate) fn forget_gone(&self, tree: &Tree) -> Vec<PartitionName> {
        self.schema_places.topic.notice(tree);
        let is_gone = |(topic, label): &PartitionName, view: &mut Arc<PartitionView>| {
            tree.partition(topic, label).is_none_or(|partition| !Arc::ptr_eq(partition, &view.partition))
        };
        let gone: Vec<_> = self.partitions.lock().extract_if(is_gone).map(|(name, _)| name).collect();
        if !gone.is_empty() {
            self.topics.lock().retain(|topic, _| tree.topics.contains_key(&**topic));
        }
        gone
    }

    fn create(&self, of_topic: &OfTopic, partition: &Arc<Partition>) -> Arc<PartitionView> {
        let (scope, rendering) = (of_topic.scope(), of_topic.rendering());
        let mut view = PartitionView::new(partition.clone(), scope, rendering, self.shared.clone());
        view.renderer = view.renderer.with_schemas(of_topic.schemas.clone());
        if let Some(saved) = self.transactions.of(partition.origin.path()) {
            saved.outcomes.into_iter().for_each(|outcomes| view.assume_transactions(outcomes));
            view.set_cut(saved.cut);
            if self.is_uncut {
                view.stop_at_cut();
            }
        }
        Arc::new(view)
    }
}

/// The options of one topic, in the form that the file system needs.
#[derive(Debug)]
pub struct OfTopic {
    /// The topic's options, with defaults for those that are not set.
    pub options: TopicOptions,
    /// The formats that directories list.
    pub formats_listed: Vec<Format>,
    /// See [`Options::stops_at_faults`].
    stops_at_faults: bool,
    /// Whether the user has set `isolation`.
    pub(crate) is_isolation_chosen: bool,
    formats: Arc<Formats>,
    pub(crate) schemas: Arc<TopicSchemas>,
    pub(crate) last_sample: LastSample,
    /// Locked while outdated records are dropped, so that no program opens a file between the check and the drop.
    pub(crate) renewal: Mutex<()>,
}

impl OfTopic {
    fn new(options: &Options, topic: &str, places: Arc<Places>) -> Self {
        let stops_at_faults = options.stops_at_faults;
        let is_isolation_chosen = options.chosen_for(topic).isolation.is_some();
        let (options, formats) = (options.of_topic(topic), options.formats.clone());
        let listed = options.formats_listed.iter();
        let formats_listed = listed.filter_map(|name| formats.of_extension(name)).collect();
        let style = Style { avro_json: options.avro_json, is_readable: options.readable, ..Style::default() };
        let schemas = TopicSchemas::new(places, topic, [&options.key_schema, &options.value_schema], style)
            .with_reader(&options.reader_schema);
        Self {
            options,
            formats_listed,
            stops_at_faults,
            is_isolation_chosen,
            formats,
            schemas: Arc::new(schemas),
            last_sample: LastSample::default(),
            renewal: Mutex::default(),
        }
    }

    /// Returns which records of a partition are shown.
    pub fn scope(&self) -> Scope {
        Scope {
            up_to_high_watermark: self.options.up_to == UpTo::HighWatermark,
            from_first_segment: self.options.from == From::FirstSegment,
            on_damage: match self.options.on_damage {
                OnDamage::Report if self.stops_at_faults => OnDamage::Error,
                chosen => chosen,
            },
            exact_periods: self.options.by_time == ByTime::Exact,
            near_periods: self.options.by_time == ByTime::Near,
        }
    }

    /// Returns how records are rendered.
    pub fn rendering(&self) -> Rendering {
        let TopicOptions { key, value, ref timezone, csv_guard, .. } = self.options;
        let (encodings, timezone) = (Encodings { key, value }, timezone.clone());
        Rendering { encodings, timezone, csv_guard, formats: self.formats.clone() }
    }
}
