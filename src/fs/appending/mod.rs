//! Append files: lines that a program writes to them become records. They exist only in mounts for appending, see
//! `Fs::write_to` and `Fs::produce_to`. These calls are in `operations`, and [`Writing`] does their work.
//!
//! | file | |
//! |---|---|
//! | `append`, `append.jsonl`, `append.tsv`, `append.csv`, `append.nul`, `append.blob`, in a partition or a topic | see [`crate::input`]; size 0, nothing to read, and nothing to truncate: `>` appends as `>>` does |
//!
//! A handle keeps an unfinished line until the program writes the rest. `Fs::fsync` and the last close append it as
//! it is, unless it is `torn`.
//!
//! | callback of FUSE | call |
//! |---|---|
//! | write | `Fs::write`; with `O_SYNC` or `O_DSYNC` `Fs::sync_written` after it; `Fs::note_answered_write` before the reply |
//! | fsync | `Fs::fsync` |
//! | fsyncdir | `Fs::fsync_directory` |
//! | flush | `Fs::note_close` and `Fs::check_at_close`: it comes at each close of a descriptor, also of one that a child process had, so it ends no record |
//! | release | `Fs::release`: comes once, a moment after the last close |

pub(crate) mod cleaner;
mod closing;
mod cluster;
pub(super) mod file;
mod operations;
mod refusals;
pub(crate) mod topics;
mod torn;
pub(crate) mod whole_topic;
mod write_behind;

use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicU64;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::sync::{Arc, OnceLock};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::caller::Caller;
use crate::decode::Encoder;
use crate::fs::appending::cleaner::Cleaner;
use crate::fs::appending::file::AppendFile;
use crate::fs::appending::file::WriteKind;
use crate::fs::appending::refusals::{Audience, Destination, Refusals};
use crate::fs::appending::whole_topic::{line_options, topic_sink};
use crate::fs::call::Call;
use crate::fs::error::FsError;
use crate::fs::names::node::PartitionKey;
use crate::fs::open_files::handles::{Content, Handle};
use crate::input::writer::{LineWriter, WriteError};
use crate::log::metadata::Cluster;
use crate::opened::options::Options;
use crate::opened::remarks::Remarks;
use crate::opened::writers::replicas_warning;
use crate::view::find::newest::newest_keys;
use crate::write::append::appender::{AppendError, Appender};
use crate::write::append::backlog::Backlog;
use crate::write::append::now;
use crate::write::append::owned::OwnedDirectory;
use crate::write::append::remote::RemoteCluster;
use crate::write::append::sink::Sink;
use crate::write::append::topic_log::TopicLog;

/// How often `flush.ms` is checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// How often checkpoint files are written. Brokers use the same interval.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(60);
const INTERRUPTED_WRITE: &str = "a signal has interrupted a write, but its bytes were accepted. The next write has other \
    bytes. If the program repeats the first ones later, they are stored twice";

/// The data directories, or the live cluster, that a mount appends to.
#[derive(Debug)]
pub(crate) struct Writing {
    /// The open files that were written to, with the paths of their partitions.
    written: Mutex<Vec<(Arc<AppendFile>, PathBuf)>>,
    /// Empty if the source is a live cluster.
    pub(crate) directories: Vec<Arc<OwnedDirectory>>,
    cluster: Option<RemoteCluster>,
    pub(super) refusals: Arc<Refusals>,
    /// The bytes that all files have queued with `write_behind`.
    queued_bytes: Arc<AtomicU64>,
    /// Set once the log has named that option.
    write_behind_advice: OnceLock<()>,
    pub(super) remarks: Remarks,
    upkeep: Mutex<Option<(Sender<()>, JoinHandle<()>)>>,
    /// Whether the logs were closed in order. A signal may ask for that while another thread is closing them.
    is_closed: Mutex<bool>,
    pub(crate) cleaner: Cleaner,
}

impl Writing {
    /// Appends to these directories from now on. A thread flushes logs and writes checkpoints.
    pub(crate) fn new(directories: Vec<OwnedDirectory>, options: &Options, cluster: &Arc<Cluster>) -> Self {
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
            tracing::warn!(%error, "can't start a thread, so logs are flushed and checkpointed only at unmount");
        }
        let upkeep = thread.ok().map(|thread| (stop, thread));
        let cleaner = Cleaner::start(directories.clone(), options, cluster);
        Self { directories, upkeep: Mutex::new(upkeep), cleaner, ..Self::without_threads(None) }
    }

    /// With a live cluster, no thread is needed: its brokers look after the logs.
    fn without_threads(cluster: Option<RemoteCluster>) -> Self {
        let (written, directories, refusals, remarks, upkeep, is_closed, cleaner) = Default::default();
        let (queued_bytes, write_behind_advice) = Default::default();
        Self {
            written,
            directories,
            cluster,
            refusals,
            queued_bytes,
            write_behind_advice,
            remarks,
            upkeep,
            is_closed,
            cleaner,
        }
    }

    /// Returns the data directory that holds the directory of a partition.
    pub(crate) fn directory_of(&self, partition: &Path) -> Option<&Arc<OwnedDirectory>> {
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

    /// Appends the complete lines in `bytes`. Returns the number of bytes taken. `at` is `None` with `O_APPEND`.
    pub(super) fn write(
        &self,
        call: &Call<'_>,
        handle: &Handle,
        (at, bytes): (Option<u64>, &[u8]),
        caller: &Caller,
    ) -> Result<usize, FsError> {
        let Handle { content: Content::Append(file), counts, .. } = handle else {
            return Err(FsError::ReadOnly);
        };
        let mut writer = self.lock_writer(file);
        // A killed caller may have closed the file already. Then these bytes would continue a record that is dropped.
        if !caller.is_waiting() {
            return Ok(0);
        }
        let kind = file.begin_write(bytes);
        file.check_failure()?;
        match kind {
            WriteKind::New => {}
            WriteKind::Repeats(len) => return Ok(len),
            WriteKind::FollowsInterrupted => {
                tracing::warn!(partition = %file.destination.path(call).display(), "{INTERRUPTED_WRITE}");
            }
        }
        at.map_or(Ok(()), |at| self.check_position(call, file, at))?;
        let writer = match &mut *writer {
            Some(writer) => writer,
            none => none.insert(self.new_writer(call, file)?),
        };
        let (before, began) = (writer.records(), Instant::now());
        let written = writer.write(bytes, now());
        self.note_waiting(call, file, began);
        counts.appended_records.add(writer.records() - before);
        counts.appended_bytes.add(written.bytes as u64);
        self.warn(writer);
        if file.note_write(bytes, &written, writer.has_unfinished()) {
            self.refusals.note_loss(&file.destination, Audience::AnySync);
        }
        if let Some(error) = &written.refused {
            self.refusals.report(writer, error);
        }
        file.note_unanswered(bytes.get(..written.bytes).unwrap_or_default());
        match written.refused {
            Some(error) if written.bytes == 0 => Err(error.into()),
            _ => Ok(written.bytes),
        }
    }

    /// Makes the writer of a file, for its first write.
    fn new_writer(&self, call: &Call<'_>, file: &Arc<AppendFile>) -> Result<LineWriter, FsError> {
        let Destination { topic, partition } = &file.destination;
        let backlog = self.backlog_for(call, file);
        let sink = match partition {
            Some(key) => self.sink(call, key, backlog),
            None => self.topic_sink(call, topic, backlog),
        };
        let sink = sink.inspect_err(|error| {
            file.progress.lock().is_refused = true;
            self.refusals.add(&file.destination.path(call), &error.to_string());
        })?;
        self.written.lock().push((file.clone(), sink.path().to_owned()));
        let options = line_options(&call.options, topic, &call.configs_of(topic));
        Ok(LineWriter::new(file.format, sink).with_options(options).with_encoder(encoder(call, topic)))
    }

    /// Logs the warnings about the lines since the last call.
    fn warn(&self, writer: &mut LineWriter) {
        for warning in writer.take_warnings() {
            tracing::warn!(partition = %writer.sink().path().display(), "{warning}");
        }
        for remark in writer.take_remarks() {
            self.remarks.add(writer.sink().path(), &remark);
            tracing::warn!(partition = %writer.sink().path().display(), "{remark}");
        }
    }

    /// Opens a topic for one writer.
    fn topic_sink(
        &self,
        call: &Call<'_>,
        topic: &str,
        backlog: Option<Arc<Backlog>>,
    ) -> Result<Sink, FsError> {
        if !call.is_topic_appendable(topic) {
            return Err(FsError::ReadOnly);
        }
        let (config, views) = (call.configs_of(topic).log_config(), call.views_of(topic)?);
        let first = &views.first().ok_or(FsError::NotFound)?.partition;
        let (mut log, metadata) = match &self.cluster {
            Some(cluster) => {
                (cluster.topic(topic, config).map_err(|error| WriteError::Append(error.into()))?, None)
            }
            None => {
                if let Some(warning) = replicas_warning(&call.cluster, &first.name)
                    .filter(|_| self.appenders(Some(topic)).is_empty())
                {
                    tracing::warn!("{warning}");
                }
                (TopicLog::in_directories(&self.directories, topic, config)?, Some(call.cluster.now()))
            }
        };
        log.backlog = backlog;
        let path = first.origin.path().with_file_name(topic);
        let sample = move || newest_keys(&views).map_err(|error| error.to_string());
        Ok(topic_sink(path, log, &call.of_topic(topic).options, metadata.as_deref(), sample))
    }

    /// Syncs the complete lines that were written to the file's partition.
    pub(super) fn sync_written(&self, call: &Call<'_>, handle: &Handle) -> Result<(), FsError> {
        let Content::Append(file) = &handle.content else { return Ok(()) };
        file.wait_until_stored(None)?;
        let sink = match &*file.writer.lock() {
            Some(writer) => Some(writer.sink().clone()),
            None => file
                .destination
                .partition
                .as_ref()
                .map_or(Ok(None), |key| self.opened_appender(call, key))?
                .map(Sink::Log),
        };
        Ok(sink.map_or(Ok(()), |sink| sink.flush()).map_err(WriteError::from)?)
    }

    /// Opens the partition for appending, if that wasn't done before.
    fn sink(
        &self,
        call: &Call<'_>,
        key: &PartitionKey,
        backlog: Option<Arc<Backlog>>,
    ) -> Result<Sink, FsError> {
        if !call.is_appendable(key) {
            return Err(FsError::ReadOnly);
        }
        let partition = call.view(key)?.partition.clone();
        if let Some(cluster) = &self.cluster {
            let shared = cluster::producer(call, cluster, key, &partition)?;
            let own = backlog.map(|backlog| Arc::new(shared.with_backlog(backlog)));
            return Ok(Sink::Cluster(own.unwrap_or(shared)));
        }
        let directory = partition.origin.directory().ok_or(FsError::ReadOnly)?;
        let owned = self.directory_of(directory).ok_or(FsError::ReadOnly)?;
        let config = call.configs_of(&key.topic).log_config();
        if self.opened_appender(call, key)?.is_none()
            && let Some(warning) = replicas_warning(&call.cluster, &partition.name)
        {
            tracing::warn!("{warning}");
        }
        Ok(Sink::Log(owned.appender(&partition.name, directory, &config)?))
    }

    /// Returns the partition's appender if the partition is open for appending. Otherwise nothing was written to it.
    fn opened_appender(&self, call: &Call<'_>, key: &PartitionKey) -> Result<Option<Arc<Appender>>, FsError> {
        let name = &call.view(key)?.partition.name;
        Ok(self.appenders(Some(&key.topic)).into_iter().find(|appender| appender.name() == name))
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
            tracing::warn!(directory = %directory.path().display(), %error, "can't write the checkpoint files");
        }
    }
}

fn encoder(call: &Call<'_>, topic: &str) -> Encoder {
    let (schemas, of_topic) = (call.schemas_of(topic), call.of_topic(topic));
    let fresh = of_topic.last_sample.fresh();
    let views = if fresh.is_some() { Vec::new() } else { call.views_of(topic).unwrap_or_default() };
    let sample = move || {
        fresh.clone().unwrap_or_else(|| of_topic.last_sample.renew(of_topic.schemas.clone(), views.clone()))
    };
    Encoder::new(move || Ok(schemas.clone()), sample)
}
