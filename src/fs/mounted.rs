//! The type [`Fs`]: a mounted source, with one method for each call of the kernel.

use std::ffi::OsStr;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use crate::fs::appending::Appending;
use crate::fs::attributes::caching::{NAME_TTL, ReadMode};
use crate::fs::attributes::rights::Rights;
use crate::fs::attributes::{Attributes, Owner};
use crate::fs::content::content_cache::ContentCache;
use crate::fs::content::not_text::NotText;
use crate::fs::error::FsError;
use crate::fs::metrics::topics::Topics;
use crate::fs::names::Names;
use crate::fs::names::lookup::COMMITTED;
use crate::fs::names::node::{Node, PartitionKey};
use crate::fs::open_files::OpenFiles;
use crate::fs::open_files::follow::{FollowFile, FollowRead, SourceChanges};
use crate::fs::open_files::handles::{Content, Entry, Handle};
use crate::fs::options::topic_options::OfTopic;
use crate::fs::options::{Isolation, Options};
use crate::fs::request::Request;
use crate::fs::silence::Silences;
use crate::fs::views::Views;
use crate::log::LogError;
use crate::log::catalog::Catalog;
use crate::log::cluster::Cluster;
use crate::log::coordinators::Coordinators;
use crate::log::files::page_cache::PageCache;
use crate::log::sidecar::Sidecars;
use crate::log::signal::Signal;
use crate::log::watch::Watch;
use crate::view::ahead::Reader;
use crate::view::format::Formats;
use crate::view::partition_view::{CHEAP_BYTES, PartitionView};
use crate::view::record_file::Effort;
use crate::view::reply_bytes::ReplyBytes;
use crate::view::shared::Shared;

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
    pub(super) not_text: NotText,
    /// The files that programs have open.
    pub open_files: OpenFiles,
    pub(super) appending: Appending,
    pub(super) topic_counts: Topics,
    pub(super) silences: Silences,
    /// Wakes requests that wait for new records or for a measurement.
    pub signal: Arc<Signal>,
    /// Notices changes of the source.
    pub watch: Watch,
}

/// The result of reading an open file.
#[derive(Debug)]
pub enum Read {
    /// The bytes that were read.
    Bytes(ReplyBytes),
    /// There are no new records. The reader has to wait.
    Waits(Arc<FollowFile>, SourceChanges),
}

/// Returns whether the program still waits for the answer. Long work stops if it doesn't.
pub type IsWanted<'a> = &'a dyn Fn() -> bool;

impl Fs {
    /// Opens a source by its name. Starts no thread, and opens nothing for writing.
    ///
    /// # Errors
    /// If the source can't be opened, see [`Catalog::open`].
    pub fn open(spec: &str, options: Options, config_text: String) -> Result<Self, LogError> {
        let source = Catalog::open(spec, options.of_source())?;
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
            source,
            config_text,
            started: SystemTime::now(),
            rights: Rights::new(Owner::only(uid, gid)),
            views: Views::new(shared),
            names: Names::default(),
            not_text: NotText::default(),
            contents: ContentCache::new(options.of_source().limits),
            open_files: OpenFiles::new(signal.clone()),
            appending: Appending::default(),
            topic_counts: Topics::default(),
            silences: Silences::default(),
            watch: Watch::new(signal.clone()),
            signal,
            options,
        }
    }

    /// Returns the formats. Their extensions are valid in names.
    pub fn formats(&self) -> &Formats {
        &self.options.formats
    }

    /// Returns the options of a topic.
    pub fn of_topic(&self, topic: &str) -> Arc<OfTopic> {
        self.views.of_topic(&self.options, topic)
    }

    /// Returns which records of transactions a topic shows, unless the path says `@committed`.
    pub(super) fn isolation_of(&self, topic: &str) -> Isolation {
        self.of_topic(topic).options.isolation
    }

    /// Returns the lasting state of a partition.
    ///
    /// # Errors
    /// [`FsError::NotFound`] when the partition is gone.
    pub fn view(&self, key: &PartitionKey) -> Result<Arc<PartitionView>, FsError> {
        self.views.get(&self.options, &self.source.tree(), key)
    }

    /// Returns the node for `name` in the directory `parent`.
    ///
    /// # Errors
    /// [`FsError::NotFound`], or if the source can't be read.
    pub fn child(&self, parent: &Node, name: &OsStr) -> Result<Node, FsError> {
        let request = self.request();
        request.retry_if_source_changed(|| request.child(parent, name))
    }

    /// Returns the entries of the directory with inode number `ino`. `.` and `..` come first.
    ///
    /// # Errors
    /// [`FsError::NotADirectory`], or if the source can't be read.
    pub fn list(&self, ino: u64, node: &Node) -> Result<Vec<Entry>, FsError> {
        let request = self.request();
        request.retry_if_source_changed(|| request.list(ino, node))
    }

    /// Returns the attributes of a node. The size is 0 if finding it would cost more than `effort`.
    ///
    /// # Errors
    /// If the source can't be read.
    pub fn attributes(&self, ino: u64, node: &Node, effort: Effort) -> Result<Attributes, FsError> {
        self.request().attributes(ino, node, effort)
    }

    /// Makes the content of a node.
    ///
    /// # Errors
    /// If the source can't be read.
    pub fn content(&self, ino: u64, node: &Node) -> Result<Content, FsError> {
        self.request().content(ino, node)
    }

    /// Looks up `name` in a directory. Returns the attributes, and how long the kernel may cache the name.
    ///
    /// # Errors
    /// [`FsError::NotFound`], or if the source can't be read.
    pub fn lookup(&self, parent: u64, name: &OsStr) -> Result<(Attributes, Duration), FsError> {
        self.lookup_for(0, parent, name)
    }

    /// Like [`Self::lookup`], for the thread `caller`.
    pub(crate) fn lookup_for(
        &self,
        caller: u32,
        parent: u64,
        name: &OsStr,
    ) -> Result<(Attributes, Duration), FsError> {
        let request = self.request();
        let directory = self.names.inodes.get(parent)?;
        let answer = |node: Node| {
            let ino = self.names.look_up(parent, &directory, name, &node);
            let attributes = request.attributes(ino, &node, Effort::Bytes(CHEAP_BYTES));
            attributes.inspect_err(|_| self.names.inodes.forget(ino, 1))
        };
        let attributes = request
            .retry_if_source_changed(|| answer(request.child_for(caller, &directory, name)?))
            .or_else(|error| answer(request.stand_in(&directory, name, error)?))?;
        // With a cached name, a program that has a tail open could get that one again, see `open_for`.
        let is_open_tail =
            self.names.inodes.get(attributes.ino).is_ok_and(|node| self.names.tails.is_open(&node));
        let name_ttl = if is_open_tail { Duration::ZERO } else { NAME_TTL };
        Ok((self.open_files.reported_sizes.answer_unseen(attributes), name_ttl))
    }

    /// Notes the answer that the kernel gets to a look-up; `None` for an error.
    pub(crate) fn note_answer(&self, parent: u64, name: &OsStr, found: Option<&Attributes>) {
        self.names.note_answer(parent, name, found);
    }

    /// Subtracts `count` look-ups of an inode that the kernel no longer uses.
    pub fn forget(&self, ino: u64, count: u64) {
        self.names.forget(ino, count);
        self.open_files.reported_sizes.forget(ino);
    }

    /// Opens a file or directory. Returns the number of the handle, and how the kernel has to read it.
    ///
    /// # Errors
    /// If the source can't be read.
    pub fn open_node(&self, ino: u64) -> Result<(u64, ReadMode), FsError> {
        let request = self.request();
        let node = self.names.inodes.get(ino)?;
        let content = request.content(ino, &node)?;
        Ok(self.add_handle(&request, ino, node, content))
    }

    /// Like [`Self::open_node`], for the thread `caller`.
    ///
    /// `tail -F` opens its name again now and then, and starts anew if that fails. So if retention deletes records of
    /// the tail between the look-up and this call, such a program gets the tail that it follows once more.
    pub(crate) fn open_for(&self, caller: u32, ino: u64) -> Result<(u64, ReadMode), FsError> {
        if let Some(text) = self.open_files.reported_sizes.take_promised(caller, ino) {
            return Ok(self.add_handle(&self.request(), ino, self.names.inodes.get(ino)?, text));
        }
        self.names.inodes.get(ino).iter().for_each(|node| self.request().forget_outdated(node));
        let opened = self.open_node(ino).or_else(|error| {
            let request = self.request();
            let followed = request.followed_tails(caller, ino).first().copied();
            let content = self.open_files.handles.content_of(|handle| Some(handle.ino) == followed);
            match followed.zip(content) {
                Some((own, content)) if error.errno() == libc::ESTALE => {
                    Ok(self.add_handle(&request, own, self.names.inodes.get(own)?, content))
                }
                _ => Err(error),
            }
        })?;
        self.note_caller(opened.0, caller);
        self.open_files.reported_sizes.note_opener(ino, opened.0, caller);
        Ok(opened)
    }

    fn add_handle(
        &self,
        request: &Request<'_>,
        ino: u64,
        node: Arc<Node>,
        content: Content,
    ) -> (u64, ReadMode) {
        let read_mode = request.read_mode(ino, &node, &content);
        self.names.inodes.opened(ino);
        request.growing_opened(ino, &node);
        self.names.tails.opened(&node);
        let counts = self.topic_counts.of(node.topic().filter(|_| !node.is_dir()));
        let handle = Handle { ino, node, content, read_mode, reader: Reader::default(), counts };
        self.report_first_size(&handle);
        (self.open_files.handles.add(handle), read_mode)
    }

    /// Notes the thread that has opened a handle, or that writes to it. 0 stands for one in another container.
    pub(crate) fn note_caller(&self, number: u64, thread: u32) {
        let Ok(handle) = self.open_files.handles.get(number) else { return };
        if let Content::Append(file) = &handle.content {
            file.note_caller(thread);
        }
        self.names.tails.note_opener(number, &handle, thread);
    }

    /// Closes a handle.
    pub fn release(&self, number: u64) {
        let Some(handle) = self.open_files.handles.remove(number) else { return };
        self.names.tails.released(number, &handle.node);
        if let Content::Append(file) = &handle.content {
            self.appending.finish(file, &handle.counts);
        }
        self.open_files.growing.released(handle.ino);
        self.names.inodes.released(handle.ino);
        self.open_files.reported_sizes.released(handle.ino, number, || self.names.inodes.opens(handle.ino));
    }

    /// Reads up to `len` bytes at `at`. Returns fewer only at the end of the file.
    ///
    /// # Errors
    /// If the source can't be read.
    pub fn read(&self, handle: u64, at: u64, len: usize, is_wanted: IsWanted<'_>) -> Result<Read, FsError> {
        let handle = self.open_files.handles.get(handle)?;
        self.wait_before_read(&handle, at, is_wanted)?;
        let out = match &handle.content {
            Content::Follow(file) => {
                return Ok(match self.read_follow(file, len)? {
                    FollowRead::Bytes(bytes) => Read::Bytes(bytes.into()),
                    FollowRead::Nothing(seen) => Read::Waits(file.clone(), seen),
                });
            }
            content => self.read_reply(content, at, len)?,
        };
        self.check_text(&handle.node, &handle.content, at, out.iter());
        handle.counts.read_bytes.add(out.len() as u64);
        if handle.read_mode == ReadMode::Cached {
            PageCache::of_process().filled_mount(handle.ino, at..at + out.len() as u64);
        }
        Ok(Read::Bytes(out))
    }

    /// Returns the data directory that a node's records are in, without reading the source; `None` if they are in
    /// several.
    pub fn data_directory_of(&self, ino: u64) -> Option<Arc<Path>> {
        let Some((parent, name)) = self.names.pending_name(ino) else {
            return self.data_directory_of_node(&*self.names.inodes.get(ino).ok()?);
        };
        let (parent, name) = (self.names.inodes.get(parent).ok()?, name.to_string_lossy());
        match &*parent {
            Node::Root => self.source.data_directory_of(&name, None),
            Node::Topic(topic) => {
                self.source.data_directory_of(topic, Some(name.trim_end_matches(COMMITTED)))
            }
            node => self.data_directory_of_node(node),
        }
    }

    fn data_directory_of_node(&self, node: &Node) -> Option<Arc<Path>> {
        match node {
            Node::Topic(topic) => self.source.data_directory_of(topic, None),
            // Readers of a dead topic must not take the threads that serve the root.
            Node::All(key) | Node::OfAll(key, _) => self.source.data_directory_of_all(&key.topic),
            node => {
                let key = node.partition()?;
                self.source.data_directory_of(&key.topic, Some(&key.label))
            }
        }
    }
}

/// Opens the cache. Without one, sizes are only measured more often.
fn open_sidecars(options: &Options) -> Option<Sidecars> {
    let directory = options.cache_dir.as_deref()?;
    match Sidecars::open(directory, options.cache_limit) {
        Ok(sidecars) => Some(sidecars),
        Err(error) => {
            tracing::info!(directory = %directory.display(), %error, "no cache: sizes are measured at each mount");
            None
        }
    }
}
