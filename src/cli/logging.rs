//! The destination of log messages: stderr, a file, or syslog for a background mount.

use std::fs::{DirBuilder, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use anyhow::Context;
use syslog::{Facility, Formatter3164, Logger, LoggerBackend};
use tracing::{Event, Metadata, Subscriber};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields, MakeWriter};
use tracing_subscriber::registry::LookupSpan;

use super::output::Stderr;
use crate::mount::sys;
use crate::units::printable::Printable;

/// Which messages are logged. Each level includes those above it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Level {
    /// Failures
    Error,
    /// Also what looks wrong
    Warn,
    /// Also events, such as mounting
    Info,
    /// Also details of the work
    Debug,
    /// Everything
    Trace,
}

/// The destination of log messages.
pub(crate) enum LogDestination {
    /// Standard error, which is the terminal or the service manager's journal.
    Stderr,
    /// A file that was opened with [`open_file`].
    File(File),
    /// The system's log daemon.
    Syslog(Syslog),
}

/// Starts logging, for the rest of the process.
///
/// `--log-level` wins over the variable RUST_LOG, and RUST_LOG over `usual`.
///
/// # Errors
/// If RUST_LOG is not a log filter.
pub(crate) fn start(to: LogDestination, level: Option<Level>, usual: Level) -> anyhow::Result<()> {
    start_filtered(to, level, directives(usual))
}

/// Starts logging for a command other than a mount.
pub(super) fn start_for_command(level: Option<Level>) -> anyhow::Result<()> {
    start_with_warnings(level, directives(Level::Warn))
}

/// Starts logging for a command that names damage and undecoded records itself.
pub(super) fn start_without_misses(level: Option<Level>) -> anyhow::Result<()> {
    let usual = directives(Level::Warn)
        + ",topicfs::view::records::damage=error,topicfs::log::gap=error,topicfs::decode::notes=error";
    start_with_warnings(level, usual)
}

/// Does some work before logging has started.
pub(super) fn with_warnings_on_stderr<T>(work: impl FnOnce() -> T) -> T {
    tracing::subscriber::with_default(warnings(&directives(Level::Warn)), work)
}

/// Only a user who asks for a log gets times and levels.
fn start_with_warnings(level: Option<Level>, usual: String) -> anyhow::Result<()> {
    if level.is_some() || std::env::var_os("RUST_LOG").is_some_and(|filter| !filter.is_empty()) {
        return start_filtered(LogDestination::Stderr, level, usual);
    }
    // A second start (in tests) keeps the first destination.
    let _ = tracing_subscriber::util::SubscriberInitExt::try_init(warnings(&usual));
    Ok(())
}

fn warnings(filter: &str) -> impl Subscriber + Send + Sync + use<> {
    let lines =
        tracing_subscriber::fmt().with_env_filter(filter).with_ansi(false).event_format(CommandWarning);
    lines.with_writer(Printing(|| Stderr)).finish()
}

/// Gives the warnings of all layers the form of a command's own messages.
struct CommandWarning;

impl<S: Subscriber + for<'a> LookupSpan<'a>, N: for<'a> FormatFields<'a> + 'static> FormatEvent<S, N>
    for CommandWarning
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> std::fmt::Result {
        writer.write_str("topicfs: ")?;
        context.format_fields(writer, event)
    }
}

fn start_filtered(to: LogDestination, level: Option<Level>, usual: String) -> anyhow::Result<()> {
    let from_env = std::env::var("RUST_LOG").ok().filter(|text| level.is_none() && !text.is_empty());
    let text = from_env.or(level.map(directives)).unwrap_or(usual);
    let filter = EnvFilter::try_new(&text).with_context(|| format!("RUST_LOG={text} is not a log filter"))?;
    let lines = tracing_subscriber::fmt().with_env_filter(filter).with_target(false).with_ansi(false);
    // A second start (in tests) keeps the first destination.
    let _ = match to {
        LogDestination::Stderr => lines.with_writer(Printing(|| Stderr)).try_init(),
        LogDestination::File(file) => lines.with_writer(Printing(Mutex::new(file))).try_init(),
        LogDestination::Syslog(syslog) => {
            lines.without_time().with_level(false).with_writer(Printing(syslog)).try_init()
        }
    };
    Ok(())
}

/// Makes writers that keep each message on one line of printable text.
struct Printing<M>(M);

impl<'a, M: MakeWriter<'a>> MakeWriter<'a> for Printing<M> {
    type Writer = PrintableEntry<M::Writer>;

    fn make_writer(&'a self) -> Self::Writer {
        PrintableEntry(self.0.make_writer())
    }

    fn make_writer_for(&'a self, event: &Metadata<'_>) -> Self::Writer {
        PrintableEntry(self.0.make_writer_for(event))
    }
}

/// The writer of one message, which `tracing_subscriber` writes at once, with the newline that ends it.
struct PrintableEntry<W>(W);

impl<W: Write> Write for PrintableEntry<W> {
    fn write(&mut self, message: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(message);
        self.0.write_all(format!("{}\n", Printable(text.trim_end())).as_bytes())?;
        Ok(message.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

/// Returns the filter directives of a level. fuser's own messages are limited to warnings, since it logs
/// every request at `debug`. RUST_LOG=fuser=debug shows them.
fn directives(level: Level) -> String {
    let level = format!("{level:?}").to_lowercase();
    format!("{level},fuser=warn")
}

/// Opens a log file for appending. Only the user can read a new file, since messages may quote data.
///
/// # Errors
/// If the file can't be opened for writing.
pub(crate) fn open_file(path: &Path) -> anyhow::Result<File> {
    let opened = OpenOptions::new().append(true).create(true).mode(0o600).open(path);
    opened.with_context(|| format!("log file {}", path.display()))
}

/// Opens the log file that a user's mounts share if there is no syslog. A large one becomes `mount.log.old` first.
pub(super) fn open_own_file() -> anyhow::Result<File> {
    const LARGE_BYTES: u64 = 10 << 20;
    // sudo may keep the caller's HOME. A log of root in there would block the caller's own mounts from logging.
    let directory = match sys::effective_uid() {
        0 => PathBuf::from("/var/log/topicfs"),
        _ => crate::config::directories::state().context("syslog is not available, and HOME is not set")?,
    };
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(&directory)
        .with_context(|| directory.display().to_string())?;
    let path = directory.join("mount.log");
    if path.metadata().is_ok_and(|found| found.len() > LARGE_BYTES) {
        // If that fails, the file only grows further.
        let _ = std::fs::rename(&path, path.with_extension("log.old"));
    }
    open_file(&path)
}

/// Logs panics, since the stderr of a mount in the background is not visible.
pub(crate) fn catch_panics() {
    std::panic::set_hook(Box::new(|panic| tracing::error!("internal error: {panic}")));
}

/// A connection to syslog.
pub(crate) struct Syslog(Mutex<Logger<LoggerBackend, Formatter3164>>);

impl Syslog {
    /// Connects to syslog.
    ///
    /// # Errors
    /// If no syslog daemon is running, as in most containers.
    pub(crate) fn connect() -> Result<Self, syslog::Error> {
        let formatter = Formatter3164 {
            facility: Facility::LOG_DAEMON,
            hostname: None,
            process: "topicfs".to_owned(),
            pid: std::process::id(),
        };
        syslog::unix(formatter).map(|logger| Self(Mutex::new(logger)))
    }
}

impl<'a> MakeWriter<'a> for Syslog {
    type Writer = Entry<'a>;

    fn make_writer(&'a self) -> Entry<'a> {
        Entry { log: self, level: tracing::Level::INFO }
    }

    fn make_writer_for(&'a self, event: &Metadata<'_>) -> Entry<'a> {
        Entry { log: self, level: *event.level() }
    }
}

/// A writer for one message to syslog.
pub(crate) struct Entry<'a> {
    log: &'a Syslog,
    level: tracing::Level,
}

impl Write for Entry<'_> {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(line);
        let text = text.trim_end();
        let mut log = self.log.0.lock().unwrap_or_else(PoisonError::into_inner);
        // A failure is ignored, since there is no other place to report it.
        let _ = match self.level {
            tracing::Level::ERROR => log.err(text),
            tracing::Level::WARN => log.warning(text),
            tracing::Level::INFO => log.info(text),
            _ => log.debug(text),
        };
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_are_filters() {
        for level in [Level::Error, Level::Warn, Level::Info, Level::Debug, Level::Trace] {
            assert!(EnvFilter::try_new(directives(level)).is_ok());
        }
        assert_eq!(directives(Level::Debug), "debug,fuser=warn");
    }

    #[test]
    fn log_files_are_private_and_appended_to() {
        use std::os::unix::fs::PermissionsExt;
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("log");
        open_file(&path).unwrap().write_all(b"a\n").unwrap();
        open_file(&path).unwrap().write_all(b"b\n").unwrap();
        assert_eq!(std::fs::read(&path).unwrap(), b"a\nb\n");
        assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        let error = open_file(&directory.path().join("no/log")).unwrap_err();
        assert!(format!("{error:#}").contains("no/log: No such file"), "{error:#}");
    }
}
