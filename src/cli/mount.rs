//! `topicfs mount` and `topicfs umount`, and `mount.topicfs` as mount(8) calls it.

use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::{Arc, OnceLock, mpsc};
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow};

use super::args::{HelperArgs, MountArgs, OptionArgs, UmountArgs};
use super::job::with_warnings;
use super::logging::{self, Level, LogDestination, Syslog, open_file};
use super::messages::with_causes;
use super::progress::{Audience, Display};
use super::readers;
use super::status::COULD_NOT_RUN;
use super::{closed, team};
use crate::client::Settings;
use crate::config::{Config, MountOptions, WrittenBy};
use crate::fs::attributes::rights::Team;
use crate::fs::mounted::Fs;
use crate::fs::open_files::follow::is_follow;
use crate::fuse::{Adapter, forget, touch};
use crate::jobs::destination::brokers_for_appending;
use crate::jobs::directories::locking;
use crate::jobs::directories::recovery::lock_for_appending;
use crate::live::{CLUSTER_SCHEME, names_cluster, registry_of};
use crate::mount::MountError;
use crate::mount::background::{self, Process, Reporter};
use crate::mount::checks::{self, MountpointOptions};
use crate::mount::log_file::LogFile;
use crate::mount::ready;
use crate::mount::session::{self, MountPlan, Mounted};
use crate::mount::signals::{Hangup, Signals};
use crate::mount::sys::{self, ClosedPipe};
use crate::mount::unmount::{self, UnmountError, UnmountMode};
use crate::opened::source::Opened;
use crate::reader::opening;
use crate::storage::files::archive_paths;
use crate::threads::side_by_side::Crew;
use crate::write::append::appender::AppendError;
use crate::write::append::remote::RemoteCluster;

/// A mount to make, whose options and mountpoint have been checked.
struct MountJob {
    /// The SOURCE with absolute paths, since a mount in the background leaves the working directory.
    source: String,
    mountpoint: PathBuf,
    config: Config,
    team: Option<Team>,
    log: Log,
}

/// Where the messages of a mount go.
struct Log {
    file: Option<std::fs::File>,
    level: Option<Level>,
}

/// Runs `topicfs mount`.
///
/// # Errors
/// If mounting fails.
pub(crate) fn run(args: &MountArgs, level: Option<Level>) -> anyhow::Result<ExitCode> {
    let (source, mut config) = args.options.load_for(&args.source)?;
    config.mount.append |= args.rw;
    let log = Log { file: log_file(args.log_file.as_deref(), &config)?, level };
    let team = team::of(&source, &config)?;
    let job = prepare(&source, &args.mountpoint, config, team, log)?;
    if args.foreground { serve(job, Reporter::Foreground) } else { in_background(job) }
}

/// Runs `mount.topicfs`, as mount(8) and mount.fuse(8) call it.
///
/// # Errors
/// If mounting fails.
pub(crate) fn run_as_mount_helper(args: &HelperArgs) -> anyhow::Result<ExitCode> {
    let caller = if args.sloppy { WrittenBy::SloppyMountHelper } else { WrittenBy::MountHelper };
    let (source, config) = Config::load_for(&args.source, None, &args.options, caller)?;
    super::args::tunnel::warn_if_local(&source, &config);
    let log = Log { file: log_file(None, &config)?, level: None };
    let team = match team::of(&source, &config) {
        // The automounter may pass `gid=` to all file systems, and `-s` asks them to mount without an option that they can't obey.
        Err(error) if args.sloppy => {
            eprintln!("topicfs: ignored because of -s: {error}");
            None
        }
        team => team?,
    };
    let job = prepare(&source, &args.mountpoint, config, team, log)?;
    if args.verbose {
        println!("topicfs: {} on {}", job.source, job.mountpoint.display());
    }
    if args.fake { Ok(ExitCode::SUCCESS) } else { in_background(job) }
}

/// Runs `topicfs umount`.
///
/// # Errors
/// If unmounting fails, input was not stored, or the logs were not closed cleanly.
pub(crate) fn unmount(args: &UmountArgs) -> anyhow::Result<ExitCode> {
    /// A process that is ending or starting a program still holds its files for a moment.
    const BUSY_TIMEOUT: Duration = Duration::from_secs(2);
    const BUSY_PAUSE: Duration = Duration::from_millis(50);
    let how = if args.lazy { UnmountMode::Detach } else { UnmountMode::IfUnused };
    let found = std::fs::symlink_metadata(&args.mountpoint);
    if found.is_err_and(|error| error.kind() == io::ErrorKind::NotFound) {
        return Err(anyhow!("{} does not exist, so nothing is mounted there", args.mountpoint.display()));
    }
    let deadline = Instant::now() + BUSY_TIMEOUT;
    let mut is_last_attempt = false;
    let (synced, mount) = loop {
        // Each attempt syncs anew, since the program that keeps the mount busy may still be writing.
        let synced = closed::sync(&args.mountpoint);
        match unmount::unmount(&args.mountpoint, how, is_follow) {
            Err(UnmountError::Busy { .. }) if !is_last_attempt => {
                std::thread::sleep(BUSY_PAUSE);
                // Finding the programs that hold a mount can take long, so the last attempt must begin after the deadline.
                is_last_attempt = Instant::now() >= deadline;
            }
            unmounted => break (synced, unmounted?),
        }
    };
    match how {
        _ if !mount.is_writable => {}
        UnmountMode::IfUnused => closed::wait(&mount.source, synced)?,
        UnmountMode::Detach => closed::report(&mount.source, synced)?,
    }
    Ok(ExitCode::SUCCESS)
}

/// Opens a SOURCE as a file system, for a mount and for the commands that need none.
///
/// # Errors
/// If the source can't be read, or contains no Kafka data.
pub(crate) fn open(source: &str, config: &Config) -> anyhow::Result<Arc<Fs>> {
    let (opened, config_text) = open_source(source, config)?;
    Ok(Arc::new(Fs::showing(opened, config_text)))
}

/// Like [`open`], without a file system. Also returns the options in use, as YAML.
pub(super) fn open_source(source: &str, config: &Config) -> anyhow::Result<(Opened, String)> {
    sys::raise_open_files_limit();
    let mut config = config.clone();
    let catalog = opening::open_catalog(source, &mut config.options).or_else(|error| {
        // A source in a topicfs mount explains the error better.
        checks::check_outside_mounts(&source_paths(source))?;
        Err(anyhow::Error::from(error))
    })?;
    let text = config.to_yaml();
    Ok((opening::cached(catalog, config.options), text))
}

/// Like [`open`], for a SOURCE and options as the user has typed them.
pub(super) fn open_named(source: &str, options: &OptionArgs) -> anyhow::Result<Arc<Fs>> {
    let (source, config) = options.load_for(source)?;
    open(&source, &config)
}

fn log_file(named: Option<&Path>, config: &Config) -> anyhow::Result<Option<std::fs::File>> {
    named.or(config.mount.log_file.as_deref()).map(open_file).transpose()
}

fn prepare(
    source: &str,
    mountpoint: &Path,
    config: Config,
    team: Option<Team>,
    log: Log,
) -> anyhow::Result<MountJob> {
    let options =
        MountpointOptions { allow_other: config.mount.allow_other, nonempty: config.mount.nonempty };
    let mountpoint = checks::mountpoint(mountpoint, options)
        .map_err(|error| swapped_arguments(source, mountpoint, &error).unwrap_or_else(|| error.into()))?;
    if let Some(dead) = &mountpoint.removed_mount {
        eprintln!("topicfs: removed the dead mount of {} from {}", dead.source, dead.point.display());
    }
    Ok(MountJob { source: absolute(source)?, mountpoint: mountpoint.path, config, team, log })
}

/// Returns a better error if the refused mountpoint looks like a source.
fn swapped_arguments(source: &str, mountpoint: &Path, error: &MountError) -> Option<anyhow::Error> {
    let text = mountpoint.to_str()?;
    let is_empty = || std::fs::read_dir(source).is_ok_and(|mut entries| entries.next().is_none());
    let is_swapped = match error {
        MountError::Missing(_) => {
            names_cluster(text) || archive_paths::is_bucket(text) || text.starts_with('@')
        }
        MountError::NotADirectory(_) => names_cluster(text) || is_empty(),
        MountError::NotEmpty(_) => is_empty(),
        _ => false,
    };
    let text = if text.starts_with(CLUSTER_SCHEME) { Settings::shown_address(text) } else { text };
    (is_swapped && !names_cluster(source)).then(|| {
        anyhow!("the source comes first, and then the mountpoint; try `topicfs mount {text} {source}`")
    })
}

/// Makes the paths of a SOURCE absolute. A comma separates two of them, unless the whole is an existing path. The address of a
/// cluster stays as it is.
fn absolute(source: &str) -> anyhow::Result<String> {
    if source.starts_with(CLUSTER_SCHEME) {
        return Ok(source.to_owned());
    }
    let one = |path: &str| {
        // The error about a mistyped address needs it as it was typed.
        let is_in_file = || Path::new(path).ancestors().any(Path::is_file);
        if path.contains(':') && !Path::new(path).exists() && !is_in_file() {
            return Ok(path.to_owned());
        }
        let path = std::path::absolute(path).with_context(|| format!("source {source:?}"))?;
        path.into_os_string().into_string().map_err(|path| anyhow!("source {}: not UTF-8", path.display()))
    };
    if Path::new(source).exists() {
        return one(source);
    }
    let paths: anyhow::Result<Vec<String>> = source.split(',').map(str::trim).map(one).collect();
    Ok(paths?.join(","))
}

/// Returns the existing paths of a SOURCE, with links resolved.
fn source_paths(source: &str) -> Vec<PathBuf> {
    std::iter::once(source)
        .chain(source.split(','))
        .filter_map(|path| Path::new(path).canonicalize().ok())
        .collect()
}

fn in_background(job: MountJob) -> anyhow::Result<ExitCode> {
    let client = &job.config.options.client;
    let has_bucket = job.source.split(',').any(archive_paths::is_bucket);
    // This reads the client's file. A warning that it names other brokers would go unseen in the mount's log.
    let registry = logging::with_warnings_on_stderr(|| registry_of(&job.source, client));
    if names_cluster(&job.source) || has_bucket || matches!(registry, Ok(Some(_))) {
        client.log_in()?;
    }
    match background::split().context("can't start in the background")? {
        Process::Parent(waiter) => match waiter.wait() {
            Ok(()) => Ok(ExitCode::SUCCESS),
            Err(text) => Err(anyhow!(text)),
        },
        Process::Child(reporter) => serve(job, reporter),
    }
}

/// Mounts, reports that, and serves until the mount ends.
fn serve(job: MountJob, reporter: Reporter) -> anyhow::Result<ExitCode> {
    let _closing = locking::ClosingAtExit;
    sys::on_closed_pipe(ClosedPipe::Fails);
    match start(job, &reporter) {
        Ok((mounted, fs)) => {
            let ended = until_unmounted(mounted, reporter);
            if is_all_stored(&fs, &fs.stop_writing()) { ended } else { Ok(ExitCode::from(COULD_NOT_RUN)) }
        }
        Err(error) if reporter.report_failure(&with_causes(&error)) => Ok(ExitCode::from(COULD_NOT_RUN)),
        Err(error) => Err(error),
    }
}

/// Whether a mount that has ended has stored all input. If not, logs why. `closed` is the result of closing its logs.
fn is_all_stored(fs: &Fs, closed: &Result<(), AppendError>) -> bool {
    if let Err(error) = closed {
        tracing::error!(%error, "the logs could not be closed; the next mount recovers them");
    }
    if fs.has_lost_input() {
        tracing::error!(
            "not all that was written is stored: see the messages that begin with \"not appended\""
        );
    }
    closed.is_ok() && !fs.has_lost_input()
}

/// Closes the logs when a signal ends the process while programs still use the mount. Exits if input is lost.
fn stop_while_open(fs: &Arc<Fs>) {
    /// The process has to end even if its source doesn't answer.
    const TIMEOUT: Duration = Duration::from_secs(5);
    let (closing, (sender, closed)) = (fs.clone(), mpsc::channel());
    std::thread::spawn(move || sender.send(closing.stop_writing_while_open()));
    let closed = closed.recv_timeout(TIMEOUT).inspect_err(|_| {
        tracing::error!(
            "the source doesn't answer, so records that were queued or under way may not be stored"
        );
    });
    if !closed.is_ok_and(|closed| is_all_stored(fs, &closed)) {
        locking::close_all();
        std::process::exit(COULD_NOT_RUN.into());
    }
}

fn until_unmounted(mounted: Mounted, reporter: Reporter) -> anyhow::Result<ExitCode> {
    if let Err(error) = reporter.report_success() {
        // The command that waited for this mount was interrupted, so the mount is no longer wanted.
        let _ = mounted.unmounter().unmount();
        return Err(error.into());
    }
    ready::notify();
    if let Err(error) = mounted.wait() {
        tracing::error!("{error}");
        return Ok(ExitCode::from(COULD_NOT_RUN));
    }
    tracing::info!("unmounted");
    Ok(ExitCode::SUCCESS)
}

fn start(job: MountJob, reporter: &Reporter) -> anyhow::Result<(Mounted, Arc<Fs>)> {
    sys::share_arenas(Crew::of_all_processors().threads);
    let MountJob { source, mountpoint, mut config, team, log } = job;
    config.options.stops_at_faults = true;
    let destination = log_destination(log.file, reporter);
    let hangup = match reporter {
        Reporter::Foreground => Hangup::Unmounts,
        Reporter::Background(_) => Hangup::Reopens(match &destination {
            Ok(LogDestination::File(file)) => Some(LogFile::of(file)?),
            _ => None,
        }),
    };
    logging::catch_panics();
    let no_log = match destination {
        Ok(destination) => logging::start(destination, log.level, Level::Info).map(|()| None)?,
        Err(error) => Some(error),
    };
    let serving = Arc::new(OnceLock::new());
    let served = serving.clone();
    let signals = Signals::take_with(hangup, move || {
        served.get().into_iter().for_each(stop_while_open);
        locking::close_all();
    })?;
    let display = Display::start(Audience::Terminal);
    let has_directories = config.mount.append && brokers_for_appending(&source, &config)?.is_none();
    let lock = || with_warnings(|observer| lock_for_appending(&source, &config, observer));
    let owned = if has_directories { lock()? } else { Vec::new() };
    let fs = match open(&source, &config) {
        Ok(fs) => fs,
        Err(error) => {
            // A mountpoint in the source explains the error better.
            checks::check_overlap(&mountpoint, &source_paths(&source))?;
            return Err(error);
        }
    };
    drop(display);
    checks::check_overlap(&mountpoint, &fs.source.directories())?;
    if config.mount.append {
        match fs.source.brokers() {
            Some(cluster) => fs.produce_to(RemoteCluster::new(cluster.clone())),
            None => fs.write_to(owned),
        }
        let _ = serving.set(fs.clone());
    }
    if let Some(team) = team {
        fs.share_with(team);
    }
    let MountOptions { allow_other, append: is_writable, .. } = config.mount;
    let plan = MountPlan { path: mountpoint, source_name: source, allow_other, is_writable };
    let mounted = signals.hold_during(|| mount(fs.clone(), &plan))?;
    tracing::info!("{} is mounted on {}", plan.source_name, plan.path.display());
    let access = readers::Access { allow_other, team, follows_links: config.options.reading.follow_symlinks };
    if let Some(line) = readers::line(&fs, &plan.path, access) {
        eprintln!("topicfs: {line}");
    }
    name_known_faults(&fs);
    if let Some(error) = no_log {
        eprintln!(
            "topicfs: the mount keeps no log, unless you give --log-file FILE: {}",
            with_causes(&error)
        );
    }
    Ok((mounted, fs))
}

/// Tells the user of the faults that opening the source has found. The mount's log would go unseen.
fn name_known_faults(fs: &Fs) {
    if fs.source.live().is_some() {
        return;
    }
    let tree = fs.source.tree();
    let faults = [tree.archive_gaps(), &tree.listing_gaps(&|_| true)].concat();
    faults.iter().for_each(|gap| eprintln!("topicfs: {gap}"));
    if !faults.is_empty() && fs.of_topic("").scope().stops_at_faults() {
        eprintln!(
            "topicfs: reads that may lack records will fail; PARTITION@salvaged/ has the valid records"
        );
    }
}

/// Mounts a file system and starts the threads that notify the kernel of changes. Programs that watch files
/// get inotify events if the kernel allows it.
///
/// # Errors
/// If mounting fails.
pub(super) fn mount(fs: Arc<Fs>, plan: &MountPlan) -> Result<Mounted, MountError> {
    let ending = fs.clone();
    let adapter = Adapter::new(fs.clone(), &plan.path);
    let mut mounted = session::mount(adapter, plan, move || ending.end_follows())?;
    forget::begin(&fs, mounted.notifier());
    if let Some(root) = mounted.take_writable() {
        touch::begin(fs, root);
    }
    Ok(mounted)
}

fn log_destination(named: Option<std::fs::File>, reporter: &Reporter) -> anyhow::Result<LogDestination> {
    match (named, reporter) {
        (Some(file), _) => Ok(LogDestination::File(file)),
        (None, Reporter::Foreground) => Ok(LogDestination::Stderr),
        (None, Reporter::Background(_)) => Syslog::connect()
            .map(LogDestination::Syslog)
            .or_else(|_| logging::open_own_file().map(LogDestination::File)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_path_of_a_source_becomes_absolute() {
        let here = std::env::current_dir().unwrap();
        let here = here.display();
        assert_eq!(absolute("/a, b").unwrap(), format!("/a,{here}/b"));
        let directory = tempfile::tempdir().unwrap();
        let comma = directory.path().join("x,y");
        std::fs::create_dir(&comma).unwrap();
        assert_eq!(absolute(comma.to_str().unwrap()).unwrap(), comma.to_str().unwrap());
        assert!(absolute("").is_err());
    }
}
