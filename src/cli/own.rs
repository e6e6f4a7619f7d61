//! Locks data directories for writing, and recovers them after an unclean shutdown. Finds out whether a SOURCE is a
//! live cluster, which has no directories.

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock, mpsc};
use std::time::{Duration, Instant};

use anyhow::{Context as _, anyhow, bail};
use rustix::event::Timespec;

use crate::client::Settings;
use crate::config::Config;
use crate::jobs::destination::Destination;
use crate::log::LogError;
use crate::log::metadata::Cluster;
use crate::log::source::local::data_directories;
use crate::mount::sys::{self, SignalSet};
use crate::opened::options::Options;
use crate::opened::options::topic_configs::TopicConfigs;
use crate::opened::writers::cluster_of;
use crate::storage::files::access::Access;
use crate::storage::files::disk::{self, SystemDisk};
use crate::threads::progress::{Step, Total};
use crate::units::TopicPartition;
use crate::write::append::closing::close_before_exit;
use crate::write::append::lock::{DirectoryLock, LockError};
use crate::write::append::owned::{OwnError, OwnedDirectory, plan_recovery};
use crate::write::append::recovery::{Plan, RecoveryError};
use crate::write::append::written_down::{self, Checkpoints};
use crate::write::upkeep::destination;

/// How long closing logs may take: longer than a disk needs to write its cache.
const CLOSING_TIME: Duration = Duration::from_secs(60);

/// The signals that wait until the data directories are closed.
static HANDLED_SIGNALS: OnceLock<SignalSet> = OnceLock::new();

/// The configs of the topics in a SOURCE: the user's options take precedence over the cluster's metadata.
pub(super) struct Configs<'a> {
    pub(super) options: &'a Options,
    pub(super) cluster: Cluster,
}

impl<'a> Configs<'a> {
    pub(super) fn new(source: &str, config: &'a Config) -> Self {
        let options = &config.options;
        Self { options, cluster: Cluster::new(source, options.of_source()) }
    }

    /// The configs of the partition's topic.
    pub(super) fn of(&self, name: &TopicPartition) -> TopicConfigs {
        TopicConfigs::new(self.options, &self.cluster, &name.topic)
    }

    /// The `index.interval.bytes` of the partition's topic.
    pub(super) fn interval_of(&self, name: &TopicPartition) -> u64 {
        self.of(name).log_config().index_interval_bytes
    }
}

/// Returns the settings for appending through the brokers that a SOURCE names. `None` if it names data directories.
///
/// # Errors
/// If the address can't be used, or names the replicas of one broker.
pub(super) fn brokers_for_appending(source: &str, config: &Config) -> anyhow::Result<Option<Settings>> {
    let settings = config.options.cluster_settings(source)?;
    match settings.as_ref().and_then(|settings| settings.replica) {
        Some(id) => {
            Err(anyhow!("{source}: a single replica can only be read; leave out /broker-{id} to append"))
        }
        None => Ok(settings),
    }
}

/// Opens a place that takes records. `lock` locks and recovers its data directories, unless it is a live cluster.
pub(super) fn destination<'a>(
    spec: &'a str,
    config: &'a Config,
    lock: fn(&str, &Config) -> anyhow::Result<Vec<OwnedDirectory>>,
) -> anyhow::Result<Destination<'a>> {
    let brokers = brokers_for_appending(spec, config)?;
    let owned = if brokers.is_some() { Vec::new() } else { lock(spec, config)? };
    owned.iter().for_each(warn_about_cluster);
    crate::mount::sys::raise_open_files_limit();
    Ok(Destination::new(spec, config, brokers, owned))
}

/// Closes all data directories that are still open. The process must end next. It does so even if a disk doesn't answer.
pub(super) fn close_all() {
    let (running, ended) = mpsc::channel::<()>();
    let close = move || {
        close_before_exit();
        drop(running);
    };
    if std::thread::Builder::new().spawn(close).is_ok() {
        let _ = ended.recv_timeout(CLOSING_TIME);
    }
}

/// Calls [`close_all`] when it is dropped. The threads of a mount may still hold the directories after an error or a panic.
pub(super) struct ClosingAtExit;

impl Drop for ClosingAtExit {
    fn drop(&mut self) {
        close_all();
    }
}

/// Locks the data directories of a SOURCE like [`lock`], and recovers them after an unclean shutdown. Recovery may only cut
/// torn and zero tails here.
///
/// # Errors
/// If another process has locked a directory, or recovery would cut more than such tails.
pub(super) fn lock_and_recover(source: &str, config: &Config) -> anyhow::Result<Vec<OwnedDirectory>> {
    close_on_signals()?;
    lock_for_mount(source, config)
}

/// Like [`lock_and_recover`], for a mount, which handles signals itself.
///
/// # Errors
/// If another process has locked a directory, or recovery would cut more than torn and zero tails.
pub(super) fn lock_for_mount(source: &str, config: &Config) -> anyhow::Result<Vec<OwnedDirectory>> {
    let owned = open_all(source, config, |_| Ok(false))?;
    recover_tails(source, config, &owned)?;
    Ok(owned)
}

/// Recovers locked directories after an unclean shutdown. Fails if that would cut more than torn and zero tails.
pub(super) fn recover_tails(source: &str, config: &Config, owned: &[OwnedDirectory]) -> anyhow::Result<()> {
    let configs = Configs::new(source, config);
    for directory in owned.iter().filter(|directory| !directory.is_sound()) {
        let mut obstacles = Obstacles::default();
        recover(directory, &configs, None, |name, plan| obstacles.add(name, plan))?;
        obstacles.refuse(source, directory.path())?;
    }
    Ok(())
}

/// For dry runs: makes the checks of [`lock_and_recover`] without a change. Returns the data directories.
///
/// # Errors
/// Like [`lock_and_recover`], except that a broker may be running.
pub(super) fn check_lock_and_recovery(source: &str, config: &Config) -> anyhow::Result<Vec<PathBuf>> {
    let directories = check_lock(source)?;
    let (configs, limits) = (Configs::new(source, config), config.options.of_source().limits);
    // A running broker has no mark, and writes it when it stops.
    let is_unclean = |path: &&PathBuf| !Checkpoints::read(path).is_clean && !DirectoryLock::is_taken(path);
    for directory in directories.iter().filter(is_unclean) {
        let mut obstacles = Obstacles::default();
        for partition in plan_recovery(directory, limits, &|name| configs.interval_of(name))? {
            obstacles.add(&partition.name, &partition.plan);
        }
        obstacles.refuse(source, directory)?;
    }
    Ok(directories)
}

/// For dry runs: makes the checks of [`lock`] without a change. Returns the data directories.
///
/// # Errors
/// Like [`lock`], except that a broker may be running.
pub(super) fn check_lock(source: &str) -> anyhow::Result<Vec<PathBuf>> {
    let directories = data_directories(source)?;
    for directory in &directories {
        Checkpoints::read_for_writing(directory)?;
        if DirectoryLock::is_taken(directory) {
            eprintln!(
                "topicfs: {} is locked by a broker or a mount: stop that before you run the command without --dry-run",
                directory.display()
            );
        }
        if disk::is_full(directory) {
            eprintln!(
                "topicfs: the disk of {} is full: `topicfs clean` can still delete expired segments. Any other change \
                 needs a little free space, so do that first, or move some other file off that disk",
                directory.display()
            );
        }
    }
    Ok(directories)
}

/// The reasons why a data directory isn't recovered unasked.
#[derive(Default)]
struct Obstacles {
    /// Cuts that need a quarantine.
    cuts: Vec<String>,
    /// Partitions for which a quarantine is of no use.
    errors: Vec<String>,
}

impl Obstacles {
    fn add(&mut self, name: &TopicPartition, plan: &Result<Plan, RecoveryError>) {
        let reasons = if plan.is_ok() { &mut self.cuts } else { &mut self.errors };
        reasons.extend(quarantine_reason(name, plan));
    }

    fn refuse(&self, source: &str, directory: &Path) -> anyhow::Result<()> {
        let directory = directory.display();
        if !self.errors.is_empty() {
            bail!(
                "{directory}: had an unclean shutdown, and its logs can't be checked: {}",
                self.errors.join("; ")
            );
        }
        if !self.cuts.is_empty() {
            bail!(
                "{directory}: had an unclean shutdown, and log recovery would truncate more than an incomplete last batch: {}. \
                 `topicfs recover --dry-run {source}` shows the plan; `topicfs recover --quarantine DIR {source}` carries it out, and \
                 keeps the truncated bytes. With --repair TOPIC/N, the valid batches stay in the log",
                self.cuts.join("; "),
            );
        }
        Ok(())
    }
}

/// Locks the data directories of a SOURCE. From now on, a signal closes them before it ends the process. Call this before the
/// process has other threads, since they would receive the signal.
///
/// # Errors
/// If another process has locked a directory.
pub(super) fn lock(source: &str, config: &Config) -> anyhow::Result<Vec<OwnedDirectory>> {
    lock_with(source, config, |_| Ok(false))
}

/// Like [`lock`]. While a directory is too full to be locked, `make_room` is called for it, until it returns false.
pub(super) fn lock_with(
    source: &str,
    config: &Config,
    make_room: impl Fn(&Path) -> anyhow::Result<bool>,
) -> anyhow::Result<Vec<OwnedDirectory>> {
    close_on_signals()?;
    open_all(source, config, make_room)
}

/// Whether a signal has arrived that will end the process once its logs are closed.
pub(super) fn is_interrupted() -> bool {
    HANDLED_SIGNALS.get().is_some_and(|signals| signals.is_pending_within(Some(&Timespec::default())))
}

fn close_on_signals() -> anyhow::Result<()> {
    let signals = SignalSet::block(&sys::ending_signals()).context("blocking signals")?;
    let _ = HANDLED_SIGNALS.set(signals);
    let close = move || {
        // The signal stays pending until the logs are closed, see `is_interrupted`.
        let is_closed = signals.is_pending_within(None).then(close_all).is_some();
        if let Some(signal) = signals.wait(None) {
            if !is_closed {
                close_all();
            }
            sys::end_by(signal);
        }
    };
    std::thread::Builder::new().name("signals".to_owned()).spawn(close).context("starting a thread")?;
    Ok(())
}

fn open_all(
    source: &str,
    config: &Config,
    make_room: impl Fn(&Path) -> anyhow::Result<bool>,
) -> anyhow::Result<Vec<OwnedDirectory>> {
    let limits = config.options.of_source().limits;
    let directories = data_directories(source)?;
    let open = |path: &PathBuf| loop {
        match OwnedDirectory::open(path, Arc::new(SystemDisk), limits) {
            Err(
                OwnError::Lock(LockError::Io { source, .. }) | OwnError::Log(LogError::Io { source, .. }),
            ) if disk::lacks_space(&source) && make_room(path)? => {}
            opened => return anyhow::Ok(opened?),
        }
    };
    directories.iter().map(open).collect()
}

/// Waits until the process of an unmounted file system has closed its logs. Then a broker may start.
pub(super) fn wait_until_closed(source: &str) {
    const CHECK_INTERVAL: Duration = Duration::from_millis(5);
    let begun = Instant::now();
    for directory in data_directories(source).unwrap_or_default() {
        while DirectoryLock::is_taken(&directory) {
            if begun.elapsed() > CLOSING_TIME {
                eprintln!("topicfs: {}: logs are still being closed", directory.display());
                return;
            }
            std::thread::sleep(CHECK_INTERVAL);
        }
    }
}

/// Recovers all partitions of a directory and calls `report` for each. Marks the directory as recovered,
/// unless a plan needs a quarantine and none is given.
///
/// # Errors
/// If reading or writing a file fails.
pub(super) fn recover(
    directory: &OwnedDirectory,
    configs: &Configs<'_>,
    quarantine: Option<&Path>,
    mut report: impl FnMut(&TopicPartition, &Result<Plan, RecoveryError>),
) -> anyhow::Result<()> {
    let partitions = written_down::partitions(directory.path())?;
    let step = Step::begin("recovering", Total::Partitions(partitions.len() as u64));
    let mut all_done = true;
    for (name, path) in &partitions {
        step.set_label(&name.to_string());
        let interval = configs.interval_of(name);
        let plan = directory
            .recover(name, path, interval, quarantine)
            .with_context(|| format!("recovering {name}"))?;
        all_done &= is_recoverable(name, &plan, quarantine);
        if let Ok(plan) = &plan
            && (quarantine.is_some() || !plan.needs_quarantine())
        {
            for cut in &plan.cuts {
                tracing::warn!(partition = %name, "recovery cuts {cut}");
            }
        }
        report(name, &plan);
        step.advance(1);
    }
    if all_done {
        directory.recovered()?;
    }
    Ok(())
}

/// Creates a directory for data from the data directories `sources`. It may exist if it is empty. A new
/// directory is not accessible to users who can't access the first source.
///
/// # Errors
/// If the directory is not empty, or lies inside a data directory.
pub(super) fn create_empty_directory(what: &str, path: &Path, sources: &[PathBuf]) -> anyhow::Result<()> {
    check_empty_directory(what, path, sources)?;
    let explain = || format!("{what} {}", path.display());
    if !path.is_dir() {
        std::fs::create_dir_all(path).with_context(explain)?;
        let around = sources.first().map(|source| Access::below_all(source)).transpose();
        around
            .and_then(|access| access.map_or(Ok(()), |access| access.narrow(path)))
            .with_context(explain)?;
    }
    Ok(())
}

/// For dry runs: makes the checks of [`create_empty_directory`].
///
/// # Errors
/// If the directory is not empty, lies inside a data directory, or can't be written to.
pub(super) fn check_empty_directory(what: &str, path: &Path, sources: &[PathBuf]) -> anyhow::Result<()> {
    destination::check(path, sources).context(what.to_owned())
}

/// Whether a partition can be recovered with this quarantine, or needs no recovery.
pub(super) fn is_recoverable(
    name: &TopicPartition,
    plan: &Result<Plan, RecoveryError>,
    quarantine: Option<&Path>,
) -> bool {
    quarantine.is_some() && plan.is_ok() || quarantine_reason(name, plan).is_none()
}

/// Describes why a partition can't be recovered without a quarantine. `None` if it can.
fn quarantine_reason(name: &TopicPartition, plan: &Result<Plan, RecoveryError>) -> Option<String> {
    match plan {
        Ok(plan) if plan.needs_quarantine() => {
            plan.cuts.iter().find(|cut| !cut.is_expected()).map(ToString::to_string)
        }
        // Compressed segments are never changed, so nothing would be lost.
        Err(RecoveryError::Packed { .. }) | Ok(_) => None,
        Err(error) => Some(format!("{name}: {error}")),
    }
}

/// Warns the user about the consequences of appending to a directory of a cluster.
pub(super) fn warn_about_cluster(directory: &OwnedDirectory) {
    if let Some(cluster) = cluster_of(directory) {
        eprintln!(
            "topicfs: {} belongs to a broker of cluster {cluster}. No other replica gets the records that you append here. Start this broker \
             before another one becomes the leader, or it truncates them. You can't create topics here: the broker would treat them \
             as stray.",
            directory.path().display()
        );
    }
}
