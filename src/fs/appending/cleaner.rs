//! Deletes and compacts old records in a mount for appending, by the policies of their topics.
//!
//! A thread does this at idle I/O priority, one partition at a time. The files of a deleted segment first get another
//! name. They are removed after `file.delete.delay.ms`, or at unmounting.

use std::collections::HashMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, TryRecvError, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::fs::metrics::requests::Requests;
use crate::log::metadata::Cluster;
use crate::opened::due::{Due, DuePartition, Evidence, Trust, has_own_policy};
use crate::opened::options::Options;
use crate::opened::options::topic_configs::TopicConfigs;
use crate::threads::counter::Counter;
use crate::threads::sys;
use crate::units::TopicPartition;
use crate::units::printable::counted;
use crate::write::append::owned::OwnedDirectory;
use crate::write::append::written_down::{self, Checkpoints};
use crate::write::upkeep::compaction::Compacted;
use crate::write::upkeep::removal;
use crate::write::upkeep::work::{Job, RetentionResult};

/// How often the thread checks whether retention or compaction is due.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The running thread. Without a policy for any topic there is none.
#[derive(Debug, Default)]
pub(crate) struct Cleaner {
    directories: Vec<Arc<OwnedDirectory>>,
    /// Counts the records and segments that were deleted or compacted.
    pub(crate) removed: Arc<RemovalCounts>,
    thread: Mutex<Option<(Sender<()>, JoinHandle<()>)>>,
}

impl Cleaner {
    /// Starts the thread if the options name a policy for any topic.
    pub(crate) fn start(
        directories: Vec<Arc<OwnedDirectory>>,
        options: &Options,
        cluster: &Arc<Cluster>,
    ) -> Self {
        let removed = Arc::<RemovalCounts>::default();
        if !options.names_policies() {
            return Self { directories, removed, thread: Mutex::new(None) };
        }
        let (stop, stopped) = channel();
        let (options, cluster) = (options.clone(), cluster.clone());
        let last_errors = HashMap::new();
        let mut work = CleanerThread {
            directories: directories.clone(),
            removed: removed.clone(),
            options,
            cluster,
            last_errors,
        };
        let thread = std::thread::Builder::new().name("cleaner".to_owned()).spawn(move || work.run(&stopped));
        if let Err(error) = &thread {
            tracing::warn!(%error, "nothing is deleted or compacted");
        }
        let thread = thread.ok().map(|thread| (stop, thread));
        Self { directories, removed, thread: Mutex::new(thread) }
    }

    /// Stops the thread, even during a compaction. The next mount begins that compaction again.
    pub(crate) fn stop(&self) {
        for directory in &self.directories {
            directory.upkeep_stop().store(true, Ordering::Relaxed);
        }
        let thread = self.thread.lock().take();
        if let Some((stop, thread)) = thread {
            drop(stop);
            let _ = thread.join();
        }
    }
}

/// The state of the thread.
struct CleanerThread {
    directories: Vec<Arc<OwnedDirectory>>,
    removed: Arc<RemovalCounts>,
    options: Options,
    cluster: Arc<Cluster>,
    /// The last error of each partition, so that the log has a repeated one only once.
    last_errors: HashMap<(Task, TopicPartition), String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Task {
    Retention,
    Compaction,
}

impl CleanerThread {
    fn run(&mut self, stopped: &Receiver<()>) {
        sys::lower_io_priority();
        let retention = Duration::from_millis(self.options.appending.retention_check_interval_ms);
        let compaction = Duration::from_millis(self.options.appending.cleaner_backoff_ms);
        let mut due =
            [(Task::Retention, retention, Instant::now()), (Task::Compaction, compaction, Instant::now())];
        while stopped.recv_timeout(CHECK_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            for (task, interval, last) in &mut due {
                if last.elapsed() >= *interval {
                    self.check_all(*task, stopped);
                    *last = Instant::now();
                }
            }
            self.remove(removal::Due::Now);
        }
        self.remove(removal::Due::All);
    }

    /// Runs `task` for every partition that is due.
    fn check_all(&mut self, task: Task, stopped: &Receiver<()>) {
        let directories = self.directories.clone();
        let all: Vec<_> = directories.iter().flat_map(|owned| self.with_policy(owned, stopped)).collect();
        let Ok(refused) = catch_unwind(AssertUnwindSafe(|| DuePartition::refused_topics(&all))) else {
            Requests::of_process().count_panic();
            return tracing::error!("panic while checking keys for compaction; this is a bug in topicfs");
        };
        for partition in all.iter().take_while(|_| is_running(stopped)) {
            let DuePartition { name, due, .. } = partition;
            match (&due.doubt, refused.get(&*name.topic)) {
                (Some(doubt), _) => self.log_failure(task, name, doubt.to_string()),
                (None, Some(error)) if error.is_passing() => {}
                (None, Some(error)) => self.log_failure(task, name, error.to_string()),
                (None, None) => self.check(task, &partition.job()),
            }
        }
    }

    /// The partitions of a data directory for which the user has named a policy. The policies of a cluster alone delete nothing.
    fn with_policy<'a>(&self, owned: &'a OwnedDirectory, stopped: &Receiver<()>) -> Vec<DuePartition<'a>> {
        let partitions = written_down::current_partitions(owned.path()).unwrap_or_else(|error| {
            tracing::warn!(%error, "nothing is deleted or compacted");
            Vec::new()
        });
        let written = Checkpoints::read(owned.path());
        let with_due = |(name, path): (TopicPartition, PathBuf)| {
            let configs = Some(TopicConfigs::new(&self.options, &self.cluster, &name.topic))
                .filter(TopicConfigs::names_policy)?;
            let (bounds, cluster) = (written.bounds(&name), &self.cluster.now());
            let (metadata, is_named) = (Trust::OfOneNode, has_own_policy(&self.options, &name.topic));
            let due = Due::new(
                configs,
                &Evidence { name: &name, directory: &path, bounds, cluster, metadata, is_named },
            );
            Some(DuePartition::new(owned, name, path, due))
        };
        partitions.into_iter().take_while(|_| is_running(stopped)).filter_map(with_due).collect()
    }

    fn check(&mut self, task: Task, job: &Job<'_>) {
        let Job { name, policy, .. } = *job;
        let is_enabled = match task {
            Task::Retention => policy.delete || policy.compact,
            Task::Compaction => policy.compact,
        };
        if !is_enabled {
            return;
        }
        let map_bytes = self.options.appending.dedupe_buffer_bytes;
        let done = catch_unwind(AssertUnwindSafe(|| match task {
            Task::Retention => job.retain().map(|retained| {
                self.removed.retained(&retained);
                (retained.segments > 0).then(|| format!("deleted {}", counted(retained.segments, "segment")))
            }),
            Task::Compaction => job.compact(map_bytes, &|_| {}).map(|compacted| {
                let compacted = compacted?;
                self.removed.compacted(&compacted);
                let (before, after) = compacted.records;
                Some(format!("compacted: {after} of {before} records are left"))
            }),
        }));
        match done {
            Ok(Ok(text)) => {
                self.last_errors.remove(&(task, name.clone()));
                if let Some(text) = text {
                    tracing::info!(partition = %name, "{text}");
                }
            }
            Ok(Err(error)) if error.is_passing() => {}
            Ok(Err(error)) => self.log_failure(task, name, error.to_string()),
            Err(_) => {
                Requests::of_process().count_panic();
                tracing::error!(partition = %name, "panic during retention or compaction; this is a bug in topicfs");
            }
        }
    }

    /// Logs why a partition is left alone, unless the last attempt failed for the same reason.
    fn log_failure(&mut self, task: Task, name: &TopicPartition, text: String) {
        let key = (task, name.clone());
        if self.last_errors.get(&key) != Some(&text) {
            tracing::warn!(partition = %name, error = %text, "nothing is deleted or compacted");
            self.last_errors.insert(key, text);
        }
    }

    /// Removes the files of deleted segments.
    fn remove(&self, due: removal::Due) {
        for owned in &self.directories {
            if let Err(error) = owned.remove_set_aside(due) {
                tracing::warn!(%error, "can't remove the files of a deleted segment; the next mount removes them");
            }
        }
    }
}

fn is_running(stopped: &Receiver<()>) -> bool {
    stopped.try_recv() == Err(TryRecvError::Empty)
}

/// Counts what a mount for appending has deleted from logs.
#[derive(Debug, Default)]
pub(crate) struct RemovalCounts {
    /// Segments deleted by retention.
    pub retention_segments: Counter,
    /// Bytes in the logs of those segments.
    pub retention_bytes: Counter,
    /// Completed compactions.
    pub compactions: Counter,
    /// Records deleted by compaction.
    pub compaction_records: Counter,
    /// Bytes that compaction has freed.
    pub compaction_bytes: Counter,
}

impl RemovalCounts {
    /// Adds the result of retention in one partition.
    fn retained(&self, retained: &RetentionResult) {
        self.retention_segments.add(retained.segments);
        self.retention_bytes.add(retained.bytes);
    }

    /// Adds the result of one compaction.
    fn compacted(&self, compacted: &Compacted) {
        let taken = |(before, after): (u64, u64)| before.saturating_sub(after);
        self.compactions.add(1);
        self.compaction_records.add(taken(compacted.records));
        self.compaction_bytes.add(taken(compacted.bytes));
    }
}
