//! The topics and partitions of all sources that the user has named.
//!
//! | module | content |
//! |---|---|
//! | `replicas` | chooses among several copies of a partition |
//! | `abandoned` | finds stray and deleted partitions, and gives the line that rescues them |
//! | `known_partitions` | finds the partitions that were added to a topic while it is read |
//! | `past_damage` | finds where consumers of a live cluster can go on behind a corrupt batch |
//! | [`coordinators`] | reads consumer groups and transactions from Kafka's internal topics |
//! | `tree` | all topics and partitions at one moment |
//! | `excerpts` | the catalog of a split |

pub(crate) mod abandoned;
pub mod coordinators;
pub(crate) mod excerpts;
pub(crate) mod known_partitions;
pub(crate) mod past_damage;
mod replicas;
mod tree;

use std::collections::{BTreeSet, HashMap, HashSet};
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use parking_lot::{Mutex, RwLock};

use crate::archive::backup::opening::OpenRun;
use crate::archive::{Access, Archives};
use crate::catalog::replicas::labels::Labels;
use crate::catalog::replicas::{Choices, Sources};
use crate::client::Cluster;
use crate::client::Settings;
use crate::format::batch::Limits;
use crate::format::names;
use crate::live::{ClusterSource, settings_of};
use crate::log::LogError;
use crate::log::gap::{Cause, Gap};
use crate::log::listed::{Listings, SharedSource};
use crate::log::metadata;
use crate::log::partition::Partition;
use crate::log::problem::{Kind as ProblemKind, Problem};
use crate::log::segment::SegmentUid;
use crate::log::source::live::{LiveSource, Reads};
use crate::log::source::local::directory::cluster_id;
use crate::log::source::local::roots::Root;
use crate::log::source::local::{LocalSource, layouts};
use crate::log::source::spec::{expand, not_a_source, split_spec};
use crate::log::source::{PartitionInfo, PartitionList, ReadCost, Source};
use crate::storage::files::pool::FilePool;
use crate::storage::files::real;
use crate::storage::files::tiered::keys::Keys;
use crate::storage::files::unpacked::Room;
use crate::storage::touches::Touches;
use crate::storage::watch::{Watch, Watched};

pub use crate::log::source::spec::SourceOptions;
pub(crate) use tree::Tree;

/// How many files of the source stay open at most.
const OPEN_FILES: usize = 256;

/// The partitions of one source or several, by topic.
#[derive(Debug)]
pub struct Catalog {
    /// SOURCE, as the user wrote it.
    pub spec: String,
    /// The directories and files that the user named. The directories in an archive stand in its place.
    pub(crate) parts: Vec<String>,
    sources: Vec<Arc<SharedSource>>,
    /// The sources that have files.
    local: Vec<Arc<LocalSource>>,
    /// The tar files and buckets that these lie in.
    pub(crate) archives: Archives,
    pool: Arc<FilePool>,
    listings: Arc<Listings>,
    limits: Limits,
    merged: RwLock<Option<Merged>>,
    /// Locked while the partitions of all sources are merged. Nothing is read from a source meanwhile.
    merging: Mutex<()>,
    /// See [`Self::keep_first_copies`].
    keeps_first_copies: AtomicBool,
}

/// A tree, and the lists that it was made from.
#[derive(Debug)]
struct Merged {
    tree: Arc<Tree>,
    lists: Vec<Arc<PartitionList>>,
}

impl Merged {
    fn is_of(&self, lists: &[Arc<PartitionList>]) -> bool {
        self.lists.len() == lists.len() && self.lists.iter().zip(lists).all(|(a, b)| Arc::ptr_eq(a, b))
    }
}

/// Closes the files and frees the listings of deleted partitions.
fn retire_gone(old: Option<&Tree>, new: &Tree) {
    let here: HashSet<_> = new.all().map(Arc::as_ptr).collect();
    for partition in old.into_iter().flat_map(Tree::all) {
        if !here.contains(&Arc::as_ptr(partition)) {
            partition.retire();
        }
    }
}

/// Returns the directories and files that the parts of a SOURCE stand for.
fn paths_of(parts: &[String]) -> Result<Vec<PathBuf>, LogError> {
    let mut paths = Vec::new();
    parts.iter().try_for_each(|part| expand(part, &mut paths))?;
    if paths.is_empty() {
        let reason =
            "SOURCE is empty: name a cluster as kafka://HOST:PORT, or a data directory as in log.dirs";
        return Err(not_a_source(Path::new(&parts.join(",")), reason));
    }
    Ok(paths)
}

/// Returns the directories that a part of SOURCE stands for if it lies in one of the archives, or else the part itself.
pub(crate) fn parts_in(part: String, archives: &Archives) -> Result<Vec<String>, LogError> {
    if !archives.has(Path::new(&part)) {
        return Ok(vec![part]);
    }
    let text = |root: PathBuf| {
        root.to_str().map(str::to_owned).ok_or_else(|| not_a_source(&root, "the name is not UTF-8"))
    };
    layouts::roots_in(Path::new(&part))?.into_iter().map(text).collect()
}

impl metadata::Cluster {
    /// The cluster of an open source.
    pub fn of(source: &Catalog, options: SourceOptions) -> Self {
        let of_files = if source.archives.is_empty() {
            Self::new(&source.spec, options)
        } else {
            Self::of_parts(&source.parts, options)
        };
        of_files.reported_by(source.brokers())
    }
}

impl Catalog {
    /// Opens a SOURCE: a live cluster, or directories, files and buckets, separated by commas.
    ///
    /// # Errors
    /// [`LogError::NotASource`] with the reason, or the I/O error.
    pub fn open(spec: &str, options: SourceOptions) -> Result<Self, LogError> {
        Self::open_with(spec, settings_of(spec, options.cluster_timeout)?, options, &Access::default())
    }

    /// Opens a SOURCE whose settings are known. `cluster` is `None` if it names directories or files.
    pub(crate) fn open_with(
        spec: &str,
        cluster: Option<Settings>,
        options: SourceOptions,
        access: &Access,
    ) -> Result<Self, LogError> {
        if let Some(settings) = cluster {
            let source = Arc::new(ClusterSource::open(settings, options.limits)?);
            let name = source.path().clone();
            return Ok(Self::of(spec, vec![(source, name)], options.limits));
        }
        let (mut parts, mut archives) = (Vec::new(), Archives::default());
        for part in split_spec(spec) {
            let part = archives.attach_source(part, access)?;
            parts.extend(parts_in(part, &archives)?);
        }
        if !archives.backups.is_empty() && parts.len() > 1 {
            return Err(not_a_source(
                Path::new(spec),
                "a backup can't be one of several sources; pass it as the only SOURCE",
            ));
        }
        let paths = paths_of(&parts)?;
        // An archive may have loose segments beside data directories.
        let several = |path: &Path| paths.len() > 1 && !archives.has(path);
        let roots = paths.iter().map(|path| Root::open(path.clone(), several(path), options));
        Self::of_roots(spec, parts, roots.collect::<Result<_, _>>()?, options).with(archives, access)
    }

    /// Opens directories and files of any kind as one source. One that is named twice counts once. Their archives must be
    /// attached.
    pub(crate) fn open_together(parts: Vec<String>, options: SourceOptions) -> Result<Self, LogError> {
        let (mut paths, mut seen) = (paths_of(&parts)?, HashSet::new());
        paths.retain(|path| seen.insert(real(path)));
        let roots = paths.into_iter().map(|path| Root::open(path, false, options));
        Ok(Self::of_roots(&parts.join(","), parts, roots.collect::<Result<_, _>>()?, options))
    }

    /// Keeps the archives of the sources attached, and reads the keys for encrypted segments.
    pub(crate) fn with(self, archives: Archives, access: &Access) -> Result<Self, LogError> {
        self.pool.unpacked.tiered.use_keys(Keys::read(&access.options.keys)?);
        Ok(Self { archives, ..self })
    }

    fn of_roots(spec: &str, parts: Vec<String>, roots: Vec<Root>, options: SourceOptions) -> Self {
        let pool = Arc::new(FilePool::new(NonZeroUsize::new(OPEN_FILES).unwrap_or(NonZeroUsize::MIN)));
        let source =
            |root| Arc::new(LocalSource::new(root, options.follow_symlinks, pool.clone(), options.limits));
        let local: Vec<_> = roots.into_iter().map(source).collect();
        let sources = local.iter().map(|one| (one.clone() as Arc<dyn Source>, one.path().clone())).collect();
        Self { parts, local, pool, ..Self::of(spec, sources, options.limits) }
    }

    /// A catalog of any sources, each with a name for people.
    pub fn of(spec: &str, sources: Vec<(Arc<dyn Source>, Arc<Path>)>, limits: Limits) -> Self {
        let listings = Arc::new(Listings::default());
        let share = |(source, name)| SharedSource::new(source, name, listings.clone(), limits);
        Self {
            spec: spec.to_owned(),
            parts: Vec::new(),
            sources: sources.into_iter().map(share).collect(),
            local: Vec::new(),
            archives: Archives::default(),
            pool: Arc::new(FilePool::new(NonZeroUsize::MIN)),
            listings,
            limits,
            merged: RwLock::default(),
            merging: Mutex::default(),
            keeps_first_copies: AtomicBool::new(false),
        }
    }

    /// The open and unpacked files of this machine's sources.
    pub const fn pool(&self) -> &Arc<FilePool> {
        &self.pool
    }

    /// Unpacks compressed segments in this room from now on, not in the system's directory for temporary files.
    pub fn unpack_in(&self, room: Room) {
        self.sources.iter().for_each(|shared| shared.source.keep_in(&room));
        self.pool.unpacked.move_to(room);
    }

    /// The directories and files that SOURCE named.
    pub fn paths(&self) -> Vec<&Path> {
        self.local.iter().map(|source| &**source.path()).collect()
    }

    /// Whether SOURCE named directories or files, also in an archive.
    pub(crate) fn has_local_files(&self) -> bool {
        !self.local.is_empty()
    }

    /// Whether some partition may have [files that are read over the network](Partition::has_far_files).
    pub(crate) fn has_far_files(&self) -> bool {
        self.sources.iter().any(|shared| shared.source.read_cost().is_far() && shared.source.live().is_none())
    }

    /// The directories and files that SOURCE named, as absolute paths without links.
    pub fn directories(&self) -> Vec<PathBuf> {
        self.local.iter().map(|source| real(source.path())).collect()
    }

    /// The data directories that SOURCE named.
    pub fn data_directories(&self) -> impl Iterator<Item = &Path> {
        self.local.iter().filter(|source| source.is_data_directory()).map(|source| &**source.path())
    }

    /// Watches the data directories. A directory that may stop answering is not asked, and counts as changed now and then.
    pub fn watch_data_directories(&self, watch: &Watch) -> Vec<Arc<Watched>> {
        let tree = self.tree();
        let watched = |path| match tree.remote_device(path) {
            None if !self.archives.has(path) => watch.watch(path),
            _ => watch.watch_remote(path),
        };
        self.data_directories().map(watched).collect()
    }

    /// Names the source that holds a partition, or any partition of the topic without a `label`, as listed last. A partition on
    /// a remote file system of its own counts as a source. Makes no system call.
    pub fn data_directory_of(&self, topic: &str, label: Option<&str>) -> Option<Arc<Path>> {
        let tree = self.last_tree()?;
        let partition = match label {
            Some(label) => tree.partition(topic, label)?,
            None => tree.topics.get(topic)?.first()?,
        };
        Some(tree.source_of(partition))
    }

    /// Like [`Self::data_directory_of`], for all partitions of a topic. `None` if they are in several sources.
    pub(crate) fn data_directory_of_all(&self, topic: &str) -> Option<Arc<Path>> {
        self.last_tree()?.common_sources.get(topic).cloned()
    }

    /// The highest cost of a read in any of the sources.
    pub fn read_cost(&self) -> ReadCost {
        self.sources.iter().map(|shared| shared.source.read_cost()).max().unwrap_or_default()
    }

    /// Returns the client that reaches the coordinators, with the name of its source for messages.
    pub(in crate::catalog) fn coordinators(&self) -> Option<(&Cluster, &Arc<Path>)> {
        self.sources.iter().find_map(|shared| Some((shared.source.live()?.brokers(), &shared.name)))
    }

    /// Returns the live cluster, if the source is one.
    pub(crate) fn live(&self) -> Option<&dyn LiveSource> {
        self.sources.iter().find_map(|shared| shared.source.live())
    }

    /// Returns the client of the brokers, if the source is a live cluster.
    pub fn brokers(&self) -> Option<&Cluster> {
        self.live().map(LiveSource::brokers)
    }

    /// See [`LiveSource::begin_scan`].
    pub(crate) fn begin_scan(&self) {
        self.live().inspect(|source| source.begin_scan());
    }

    /// See [`LiveSource::expect_reads`].
    pub(crate) fn expect_reads(&self, reads: Reads) {
        self.live().inspect(|source| source.expect_reads(reads));
    }

    /// The run that is read, if SOURCE is a backup.
    pub(crate) fn backup(&self) -> Option<&Arc<OpenRun>> {
        self.archives.backups.first()
    }

    /// Returns the ids of the clusters that the source's data is from.
    pub(crate) fn cluster_ids(&self) -> BTreeSet<String> {
        let live = self.brokers().and_then(|cluster| cluster.last_metadata().cluster_id.clone());
        let saved = self.backup().and_then(|run| run.holder.cluster_id.clone());
        self.data_directories().filter_map(cluster_id).chain(live).chain(saved).collect()
    }

    /// How much memory one batch may cost.
    pub const fn limits(&self) -> Limits {
        self.limits
    }

    /// The topics and partitions as they are now. In directories that may stop answering, as they were a second ago.
    pub fn tree(&self) -> Arc<Tree> {
        let lists: Vec<_> = self.sources.iter().map(|shared| shared.source.partitions()).collect();
        self.merged(lists)
    }

    /// Makes the next request look at all directories. Called after topics or partitions were created or removed here, which a listing of
    /// a remote directory would show a second late.
    pub fn look_again(&self) {
        self.local.iter().for_each(|source| source.look_again());
    }

    fn last_tree(&self) -> Option<Arc<Tree>> {
        let merged = self.merged.read();
        merged.as_ref().map(|merged| merged.tree.clone())
    }

    /// The partitions of all sources as one tree.
    fn merged(&self, lists: Vec<Arc<PartitionList>>) -> Arc<Tree> {
        let current = || {
            let merged = self.merged.read();
            merged.as_ref().filter(|merged| merged.is_of(&lists)).map(|merged| merged.tree.clone())
        };
        if let Some(tree) = current() {
            return tree;
        }
        let choices = self.choose_replicas(&lists);
        // One at a time: a new partition must not become two.
        let _one_at_a_time = self.merging.lock();
        if let Some(tree) = current() {
            return tree;
        }
        let old = self.last_tree();
        let tree = Arc::new(self.merge(&lists, choices, old.as_deref()));
        retire_gone(old.as_deref(), &tree);
        *self.merged.write() = Some(Merged { tree: tree.clone(), lists });
        tree
    }

    /// Gives the plain number to the first copy of each partition. A command that writes must not switch to another copy.
    pub(crate) fn keep_first_copies(&self) {
        self.keeps_first_copies.store(true, Ordering::Relaxed);
        if let Some(merged) = &mut *self.merged.write() {
            merged.lists.clear();
        }
    }

    fn choose_replicas(&self, lists: &[Arc<PartitionList>]) -> Choices {
        if self.keeps_first_copies.load(Ordering::Relaxed) || self.live().is_some() {
            return Choices::new();
        }
        let configs = LazyLock::new(|| {
            // The metadata of one cluster says nothing about the topics of another.
            let clusters: HashSet<_> = self.data_directories().filter_map(cluster_id).collect();
            let options =
                SourceOptions { limits: self.limits, follow_symlinks: false, cluster_timeout: None };
            (clusters.len() <= 1).then(|| metadata::Cluster::of_parts(&self.parts, options).now())
        });
        let current_id = |topic: &str| configs.as_ref()?.of_topic(topic).id;
        let sources =
            Sources { shared: &self.sources, lists, crew: self.archives.crew(), current_id: &current_id };
        sources.choose(&self.last_tree().unwrap_or_default().choices)
    }

    /// Closes files and ends watches that were unused for `idle`.
    pub fn close_idle(&self, idle: Duration) {
        self.sources.iter().for_each(|shared| shared.source.expire(idle));
        self.archives.close_idle(idle);
        Touches::expire(idle);
    }

    /// The segments that were deleted or replaced since the last call.
    pub fn take_gone(&self) -> Vec<SegmentUid> {
        self.listings.take_gone()
    }

    fn merge(&self, lists: &[Arc<PartitionList>], choices: Choices, old: Option<&Tree>) -> Tree {
        let mut tree = Tree { notes: self.archives.problems(), choices, ..Tree::default() };
        tree.archive_gaps =
            tree.notes.iter().map(|fault| Gap::new(Cause::CutArchive, fault.clone())).collect();
        let mut known: HashMap<(&Path, &str), &Arc<Partition>> = HashMap::new();
        for partition in old.into_iter().flat_map(Tree::all) {
            known.insert((partition.origin.path(), &partition.label), partition);
        }
        lists.iter().for_each(|list| tree.add_problems(list));
        self.note_cluster_ids(lists, &mut tree.notes);
        let mut labels = Labels::default();
        for (index, (source, list)) in self.sources.iter().zip(lists).enumerate() {
            *source.cut.lock() = tree.archive_gaps.first().cloned();
            for listed in &list.partitions {
                let labelled = |label| {
                    let info = PartitionInfo { label, ..listed.clone() };
                    if let Some(same) =
                        known.get(&(info.origin.path(), &*info.label)).filter(|old| old.is_of(&info))
                    {
                        return Arc::clone(same);
                    }
                    let new = Partition::new(info, source.clone());
                    // It may be the second partition of its name.
                    Arc::new(if old.is_some() { new.made_later() } else { new })
                };
                let (label, alias) = labels.assign(index, listed, &tree.choices);
                tree.topics.entry(listed.name.topic.clone()).or_default().push(labelled(label));
                if let Some(alias) = alias {
                    tree.aliases.entry(listed.name.topic.clone()).or_default().push(labelled(alias));
                }
            }
        }
        for partitions in tree.topics.values_mut().chain(tree.aliases.values_mut()) {
            partitions.sort_by(|a, b| (a.name.partition, &a.label).cmp(&(b.name.partition, &b.label)));
        }
        tree.common_sources = tree.find_common_sources();
        tree
    }

    /// Notes when sources say that they belong to more than one cluster.
    fn note_cluster_ids(&self, lists: &[Arc<PartitionList>], notes: &mut Vec<Problem>) {
        let ids = self.sources.iter().zip(lists);
        let mut ids = ids.filter_map(|(source, list)| Some((&source.name, list.cluster_id.as_ref()?)));
        let Some((first, cluster)) = ids.next() else { return };
        for (directory, other) in ids.filter(|(_, other)| *other != cluster) {
            let first = first.join(names::META_PROPERTIES);
            let cause = format!(
                "cluster.id is {other}, but {} has {cluster}: the directories belong to different clusters",
                first.display()
            );
            let path = directory.join(names::META_PROPERTIES);
            notes.push(Problem::of_file(&path, ProblemKind::Cluster, cause));
        }
    }
}
