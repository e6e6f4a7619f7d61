//! Append files: lines that a program writes to them become records. They exist only in mounts for appending, see
//! [`Fs::write_to`] and [`Fs::produce_to`].
//!
//! | file | |
//! |---|---|
//! | `append`, `append.jsonl`, `append.tsv`, `append.nul`, `append.blob` | see [`crate::view::lines`]; size 0, nothing to read, and nothing to truncate: `>` appends as `>>` does |
//!
//! A handle keeps an unfinished line until the program writes the rest. [`Fs::fsync`] and the last close append it as
//! it is.
//!
//! | callback of FUSE | call |
//! |---|---|
//! | write | [`Fs::write`]; with `O_SYNC` or `O_DSYNC` [`Fs::sync_written`] after it |
//! | fsync | [`Fs::fsync`] |
//! | fsyncdir | [`Fs::fsync_directory`] |
//! | flush | `Fs::close_descriptor`: it comes at each close of a descriptor, also of one that a child process had, so it ends no record |
//! | release | [`Fs::release`]: comes once, a moment after the last close |

pub(in crate::fs) mod cleaner;
mod closing;
mod cluster;
pub mod due;
mod refusals;
pub mod topics;

pub use cluster::chosen_config;

use std::path::{Path, PathBuf};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::sync::{Arc, OnceLock};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::format::names;
use crate::fs::appending::cleaner::Cleaner;
use crate::fs::appending::closing::Progress;
use crate::fs::appending::refusals::Refusals;
use crate::fs::error::FsError;
use crate::fs::mounted::Fs;
use crate::fs::names::node::{Item, Node, PartitionKey};
use crate::fs::open_files::handles::{Content, Handle};
use crate::fs::options::Options;
use crate::log::append::appender::{AppendError, Appender};
use crate::log::append::now;
use crate::log::append::owned::OwnedDirectory;
use crate::log::append::remote::RemoteCluster;
use crate::log::append::sink::Sink;
use crate::log::cluster::Cluster;
use crate::log::counter::Counter;
use crate::log::problem::Problem;
use crate::units::TopicPartition;
use crate::view::lines::LineFormat;
use crate::view::lines::writer::{LineWriter, WriteError};

/// How often `flush.ms` is checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// How often checkpoint files are written. Brokers use the same interval.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(60);

/// The state of a mount with `--rw`.
#[derive(Debug, Default)]
pub(super) struct Appending {
    writing: OnceLock<Writing>,
    /// The number of refused lines.
    pub(super) refusals: Counter,
}

/// The data directories, or the live cluster, that a mount appends to.
#[derive(Debug)]
pub struct Writing {
    /// The open files that were written to, with the paths of their partitions.
    written: Mutex<Vec<(Arc<AppendFile>, PathBuf)>>,
    /// Empty if the source is a live cluster.
    pub(in crate::fs) directories: Vec<Arc<OwnedDirectory>>,
    cluster: Option<RemoteCluster>,
    refusals: Refusals,
    upkeep: Mutex<Option<(Sender<()>, JoinHandle<()>)>>,
    /// Whether the logs were closed in order. A signal may ask for that while another thread is closing them.
    is_closed: Mutex<bool>,
    pub(in crate::fs) cleaner: Cleaner,
}

/// An open append file.
#[derive(Debug)]
pub struct AppendFile {
    key: PartitionKey,
    format: LineFormat,
    /// Created by the first write, so that opening the file is cheap and never fails.
    writer: Mutex<Option<LineWriter>>,
    /// If both are locked, this is locked after `writer`.
    progress: Mutex<Progress>,
}

impl Appending {
    /// Returns the destination of appended records; `None` in a mount that only reads.
    pub(super) fn writing(&self) -> Option<&Writing> {
        self.writing.get()
    }

    /// Returns the most recently refused lines.
    pub(in crate::fs) fn refused_lines(&self) -> Vec<Problem> {
        self.writing().map(|writing| writing.refusals.problems()).unwrap_or_default()
    }

    /// Reports in the mount's log and in `.topicfs/problems` why a record isn't appended.
    fn report_refusal(&self, writer: &LineWriter, error: &WriteError) {
        let text = match writer.records() {
            0 => error.to_string(),
            records => format!("{error}. Of the same file, {records} records before it were appended"),
        };
        self.report_refused(writer.sink().path(), &text);
    }

    fn report_refused(&self, partition: &Path, text: &str) {
        tracing::warn!(partition = %partition.display(), "not appended: {text}");
        self.refusals.add(1);
        if let Some(writing) = self.writing() {
            writing.refusals.add(partition, text);
        }
    }
}

impl AppendFile {
    pub(in crate::fs) fn new(key: PartitionKey, format: LineFormat) -> Self {
        Self { key, format, writer: Mutex::new(None), progress: Mutex::default() }
    }
}

impl Writing {
    /// Appends to these directories from now on. A thread flushes logs and writes checkpoints.
    pub(in crate::fs) fn new(
        directories: Vec<OwnedDirectory>,
        options: &Options,
        cluster: &Arc<Cluster>,
    ) -> Self {
        let directories: Vec<_> = directories.into_iter().map(Arc::new).collect();
        let (stop, stopped) = channel();
        let kept = directories.clone();
        let body = move || {
            let mut last = Instant::now();
            while stopped.recv_timeout(CHECK_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                flush_and_checkpoint(&kept, &mut last);
            }
        };
        let thread = std::thread::Builder::new().name("upkeep".to_owned()).spawn(body);
        if let Err(error) = &thread {
            tracing::warn!(%error, "logs are flushed and checkpointed at unmounting only");
        }
        let upkeep = thread.ok().map(|thread| (stop, thread));
        let cleaner = Cleaner::start(directories.clone(), options, cluster);
        let (written, refusals) = (Mutex::default(), Refusals::default());
        let (upkeep, is_closed) = (Mutex::new(upkeep), Mutex::default());
        Self { written, directories, cluster: None, refusals, upkeep, is_closed, cleaner }
    }

    /// Appends to a live cluster from now on. Its brokers look after the logs, so no thread is needed.
    fn to_cluster(cluster: RemoteCluster) -> Self {
        Self {
            written: Mutex::default(),
            directories: Vec::new(),
            cluster: Some(cluster),
            refusals: Refusals::default(),
            upkeep: Mutex::default(),
            is_closed: Mutex::default(),
            cleaner: Cleaner::idle(),
        }
    }

    /// Returns the data directory that holds the directory of a partition.
    pub(in crate::fs) fn directory_of(&self, partition: &Path) -> Option<&Arc<OwnedDirectory>> {
        let parent = partition.parent()?;
        self.directories.iter().find(|directory| directory.path() == parent)
    }

    /// Returns the partitions of a topic, or of all topics, that are open for appending.
    fn appenders(&self, topic: Option<&str>) -> Vec<Arc<Appender>> {
        let all = self.directories.iter().flat_map(|directory| directory.appenders());
        all.filter(|appender| topic.is_none_or(|topic| appender.name().topic == topic)).collect()
    }

    /// Closes all logs, and marks the data directories as cleanly stopped. Waits for records that are on their way to a
    /// cluster.
    ///
    /// # Errors
    /// The first error. All other directories are closed nevertheless.
    fn close(&self) -> Result<(), AppendError> {
        let mut is_closed = self.is_closed.lock();
        if *is_closed {
            return Ok(());
        }
        self.cleaner.stop();
        if let Some(cluster) = &self.cluster {
            cluster.close();
        }
        if let Some((stop, thread)) = self.upkeep.lock().take() {
            drop(stop);
            let _ = thread.join();
        }
        // Collected first, so that an error doesn't keep the other directories open.
        let closed: Vec<_> = self.directories.iter().map(|directory| directory.close()).collect();
        *is_closed = closed.iter().all(Result::is_ok);
        closed.into_iter().collect()
    }
}

/// Flushes logs that `flush.ms` says are due, and writes checkpoints every minute. Errors are logged here, and the next
/// write fails with the same error.
fn flush_and_checkpoint(directories: &[Arc<OwnedDirectory>], last: &mut Instant) {
    for appender in directories.iter().flat_map(|directory| directory.appenders()) {
        appender.begin_sync();
        if let Err(error) = appender.flush_if_due() {
            tracing::error!(partition = %appender.directory().display(), %error, "a log could not be flushed");
        }
    }
    if last.elapsed() < CHECKPOINT_INTERVAL {
        return;
    }
    *last = Instant::now();
    for directory in directories {
        if let Err(error) = directory.checkpoint() {
            tracing::warn!(directory = %directory.path().display(), %error, "no checkpoints");
        }
    }
}

impl Fs {
    /// Begins to append to these directories, which must belong to the source.
    pub fn write_to(&self, directories: Vec<OwnedDirectory>) {
        let _ = self.appending.writing.set(Writing::new(directories, &self.options, &self.cluster));
    }

    /// Begins to append to the live cluster that the source reads.
    pub fn produce_to(&self, cluster: RemoteCluster) {
        let _ = self.appending.writing.set(Writing::to_cluster(cluster));
    }

    /// Whether records can be appended.
    pub fn is_writable(&self) -> bool {
        self.appending.writing().is_some()
    }

    /// Closes all logs and data directories that [`Self::write_to`] has opened.
    ///
    /// # Errors
    /// If some of it could not be written. The logs are recovered when they are next opened for writing.
    pub fn stop_writing(&self) -> Result<(), AppendError> {
        self.finish_closed_files();
        self.stop_writing_while_open()
    }

    /// Like [`Self::stop_writing`], while programs still have files open. Their unfinished records are lost.
    pub(crate) fn stop_writing_while_open(&self) -> Result<(), AppendError> {
        self.give_up_open_files();
        let closed = self.appending.writing().map_or(Ok(()), Writing::close);
        // A program may have begun a record while the logs were being closed.
        self.give_up_open_files();
        closed
    }

    /// Writes to an append file. Returns the number of bytes taken: all, or those before a refused line. Every complete
    /// line is in the log when this returns.
    ///
    /// # Errors
    /// If the first line is refused.
    pub fn write(&self, handle: u64, bytes: &[u8]) -> Result<usize, FsError> {
        let handle = self.open_files.handles.get(handle)?;
        let Handle { content: Content::Append(file), counts, .. } = &*handle else {
            return Err(FsError::ReadOnly);
        };
        let mut writer = file.writer.lock();
        let writer = match &mut *writer {
            Some(writer) => writer,
            none => none.insert(self.new_writer(file)?),
        };
        let before = writer.records();
        let written = writer.write(bytes, now());
        counts.appended_records.add(writer.records() - before);
        counts.appended_bytes.add(written.bytes as u64);
        for warning in writer.take_warnings() {
            tracing::warn!(partition = %writer.sink().path().display(), "{warning}");
        }
        let is_lost = file.note_write(bytes, &written, writer.has_unfinished());
        if let Some(writing) = self.appending.writing().filter(|_| is_lost) {
            writing.refusals.note_loss(&file.key);
        }
        if let Some(error) = &written.refused {
            self.appending.report_refusal(writer, error);
        }
        match written.refused {
            Some(error) if written.bytes == 0 => Err(error.into()),
            _ => Ok(written.bytes),
        }
    }

    /// Makes the writer of a file, for its first write.
    fn new_writer(&self, file: &Arc<AppendFile>) -> Result<LineWriter, FsError> {
        let writing = self.appending.writing().ok_or(FsError::ReadOnly)?;
        let sink = self.sink(&file.key).inspect_err(|error| {
            let path = self.view(&file.key).map(|view| view.partition.origin.path().to_owned());
            let path = path.unwrap_or_else(|_| Path::new(&*file.key.topic).join(&*file.key.label));
            file.progress.lock().is_refused = true;
            self.appending.report_refused(&path, &error.to_string());
        })?;
        writing.written.lock().push((file.clone(), sink.path().to_owned()));
        Ok(LineWriter::new(file.format, sink))
    }

    /// Makes the complete lines durable that were written to the file's partition. An unfinished line stays unfinished,
    /// so that a program with `O_SYNC` may write a line in pieces.
    ///
    /// # Errors
    /// If the log can't be synced, or the data directory was moved away.
    pub fn sync_written(&self, handle: u64) -> Result<(), FsError> {
        let handle = self.open_files.handles.get(handle)?;
        let Content::Append(file) = &handle.content else { return Ok(()) };
        let sink = match &*file.writer.lock() {
            Some(writer) => Some(writer.sink().clone()),
            None => self.opened_appender(&file.key)?.map(Sink::Log),
        };
        Ok(sink.map_or(Ok(()), |sink| sink.flush()).map_err(WriteError::from)?)
    }

    /// Whether `ino` is an append file.
    pub fn is_append(&self, ino: u64) -> bool {
        self.names.inodes.get(ino).is_ok_and(|node| matches!(*node, Node::Of(_, Item::Append(_))))
    }

    /// Whether a partition has append files.
    pub(in crate::fs) fn is_appendable(&self, key: &PartitionKey) -> bool {
        let is_internal = names::INTERNAL_TOPICS.contains(&&*key.topic);
        self.is_writable() && !is_internal && key.label.bytes().all(|byte| byte.is_ascii_digit())
    }

    /// The append files of a partition, and their names.
    pub(in crate::fs) fn append_names(&self, key: &PartitionKey) -> Vec<(std::ffi::OsString, Node)> {
        if !self.is_appendable(key) {
            return Vec::new();
        }
        let node = |format| Node::Of(key.clone(), Item::Append(format));
        LineFormat::ALL.into_iter().map(|format| (append_name(format).into(), node(format))).collect()
    }

    /// Opens the partition for appending, if that wasn't done before.
    fn sink(&self, key: &PartitionKey) -> Result<Sink, FsError> {
        let writing = self.appending.writing().ok_or(FsError::ReadOnly)?;
        if !self.is_appendable(key) {
            return Err(FsError::ReadOnly);
        }
        let partition = self.view(key)?.partition.clone();
        if let Some(cluster) = &writing.cluster {
            return self.producer(cluster, key, &partition).map(Sink::Cluster);
        }
        let directory = partition.origin.directory().ok_or(FsError::ReadOnly)?;
        let owned = writing.directory_of(directory).ok_or(FsError::ReadOnly)?;
        let config = self.configs_of(&key.topic).log_config();
        if self.opened_appender(key)?.is_none()
            && let Some(warning) = replicas_warning(&self.cluster, &partition.name)
        {
            tracing::warn!("{warning}");
        }
        Ok(Sink::Log(owned.appender(&partition.name, directory, &config)?))
    }

    /// Returns the partition's appender if the partition is open for appending. Otherwise nothing was written to it.
    fn opened_appender(&self, key: &PartitionKey) -> Result<Option<Arc<Appender>>, FsError> {
        let Some(writing) = self.appending.writing() else { return Ok(None) };
        let name = &self.view(key)?.partition.name;
        Ok(writing.appenders(Some(&key.topic)).into_iter().find(|appender| appender.name() == name))
    }
}

/// Returns a warning for appending to one of several replicas; `None` if the cluster's metadata knows no other replica.
pub fn replicas_warning(cluster: &Cluster, name: &TopicPartition) -> Option<String> {
    let TopicPartition { topic, partition } = name;
    let count = cluster.now().replicas(topic, *partition).filter(|count| *count > 1)?;
    Some(format!(
        "{topic}/{partition} has {count} replicas, and the others don't have what is appended here. If one of them leads before it has \
         fetched the records, they are cut off: start this broker first, and let it lead"
    ))
}

fn append_name(format: LineFormat) -> String {
    format.extension().map_or_else(|| "append".to_owned(), |extension| format!("append.{extension}"))
}

/// Returns the format of the append file `name`.
pub(in crate::fs) fn append_format(name: &str) -> Option<LineFormat> {
    LineFormat::ALL.into_iter().find(|format| append_name(*format) == name)
}
