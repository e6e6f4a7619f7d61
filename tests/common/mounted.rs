//! Mounts that the real binary makes. They are unmounted when dropped.
//!
//! Where nothing can be mounted, tests are skipped with a message. With `CI=true` they fail instead.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use tempfile::TempDir;

use super::process::Run;
pub(crate) use super::skipping::skip;

/// An operation that takes longer than this counts as hanging. The limit stays below a minute, after which several
/// caches of topicfs expire and could hide a fault.
pub const PATIENCE: Duration = Duration::from_secs(50);

/// Whether this process can mount. If not, the test is reported as skipped.
pub fn can_mount() -> bool {
    static TRIAL: LazyLock<io::Result<()>> = LazyLock::new(mount_empty_file_system);
    TRIAL.as_ref().inspect_err(|error| skip(&format!("FUSE can't be used: {error}"))).is_ok()
}

/// Access to `/dev/fuse` is not enough: a user also needs `fusermount3`, and root in a container `CAP_SYS_ADMIN`. This
/// trial doesn't use topicfs, so that a fault in topicfs can't make tests skip.
fn mount_empty_file_system() -> io::Result<()> {
    struct Empty;
    impl fuser::Filesystem for Empty {}
    OpenOptions::new().read(true).write(true).open("/dev/fuse")?;
    let point = tempfile::tempdir()?;
    fuser::Session::new(Empty, point.path(), &fuser::Config::default())?.spawn()?.umount_and_join()
}

/// If not, the test is reported as skipped.
pub fn is_root() -> bool {
    let root = fs::metadata("/proc/self").is_ok_and(|meta| std::os::unix::fs::MetadataExt::uid(&meta) == 0);
    if !root {
        skip("needs root");
    }
    root
}

/// Whether a program is installed. If not, the test is reported as skipped.
pub fn has(program: &str) -> bool {
    let found = find_program(program).is_some();
    if !found {
        skip(&format!("{program} is not installed"));
    }
    found
}

fn find_program(program: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).map(|directory| directory.join(program)).find(|file| file.is_file())
}

/// Runs the binary without environment variables and ignored signals that would change its behaviour.
pub fn topicfs() -> Command {
    let mut command = interruptible(env!("CARGO_BIN_EXE_topicfs"));
    command.env_remove("RUST_LOG").env_remove("NOTIFY_SOCKET").stdin(Stdio::null());
    command
}

/// Runs the binary with an empty cache. Returns its exit code, and its output followed by its messages.
pub fn run(words: &[&str]) -> (i32, String) {
    let cache = tempfile::tempdir().expect("temporary directory");
    let option = format!("cache_dir={}", cache.path().display());
    let (code, output, said) = topicfs().args(words).args(["-o", &option]).outcome();
    (code, output + &said)
}

/// Runs a program that signals can end, even if this process ignores them, as under `nohup` or behind `&`.
///
/// Use this too for a program that gets another `PATH`. Rust would search for it in a fork of this process, and copying its
/// page tables takes longer than most programs run.
pub fn interruptible(program: &str) -> Command {
    static IGNORES_SIGNALS: LazyLock<bool> = LazyLock::new(ignores_signals);
    let mut command;
    if !*IGNORES_SIGNALS && let Some(file) = find_program(program) {
        command = Command::new(file);
        command.arg0(program);
    } else {
        command = Command::new("/usr/bin/env");
        command.args(["--default-signal", program]);
    }
    // Cargo sets this to its own directories. Each program would search them for its shared libraries.
    command.env_remove("LD_LIBRARY_PATH");
    command
}

/// Whether children would inherit an ignored signal. Rust resets SIGPIPE for them, and no test sends real-time signals.
fn ignores_signals() -> bool {
    let status = fs::read_to_string("/proc/self/status").expect("this process's status");
    let digits = status.lines().find_map(|line| line.strip_prefix("SigIgn:\t")).expect("the ignored signals");
    let mask = u128::from_str_radix(digits, 16).expect("a mask");
    (1..32).any(|signal| signal != libc::SIGPIPE && mask & (1 << (signal - 1)) != 0)
}

/// Sends a signal, by name or number, to a process. Returns whether the process exists.
pub fn signal(process: &str, signal: &str) -> bool {
    // Every shell has `kill` built in. Small systems don't have it as a program.
    let mut sh = Command::new("sh");
    sh.args(["-c", r#"kill -s "$1" -- "$0""#, process, signal]).stderr(Stdio::null());
    sh.status().expect("sh can be started").success()
}

/// Polls until the condition is true. Panics after [`PATIENCE`].
#[track_caller]
pub fn wait_until(what: &str, mut condition: impl FnMut() -> bool) {
    let begun = Instant::now();
    while !condition() {
        assert!(begun.elapsed() < PATIENCE, "not within {PATIENCE:?}: {what}");
        std::thread::sleep(begun.elapsed().clamp(Duration::from_millis(1), Duration::from_millis(10)));
    }
}

/// Deletes a directory of a cache that is in use. topicfs saves the last batches after their reader has got them, so one try may
/// meet a new file.
#[track_caller]
pub fn delete_cache(directory: &Path) {
    wait_until("the cache is deleted", || fs::remove_dir_all(directory).is_ok());
}

/// A mount in the background, with its own cache and log file.
#[derive(Debug)]
pub struct Mounted {
    directory: TempDir,
    point: PathBuf,
}

impl Mounted {
    /// Returns `None` where nothing can be mounted.
    pub fn new(source: impl AsRef<Path>) -> Option<Self> {
        Self::with(source, "")
    }

    /// `options` has the syntax of `-o`.
    pub fn with(source: impl AsRef<Path>, options: &str) -> Option<Self> {
        Self::by(topicfs(), source, options)
    }

    /// The same, but `command` runs topicfs, directly or through another program.
    pub fn by(mut command: Command, source: impl AsRef<Path>, options: &str) -> Option<Self> {
        if !can_mount() {
            return None;
        }
        let directory = tempfile::tempdir().expect("temporary directory");
        let root = directory.path().canonicalize().expect("a path");
        let point = root.join("mnt");
        fs::create_dir(&point).expect("directory can be made");
        let cache = format!("cache_dir={}", root.join("cache").display());
        let options = if options.is_empty() { cache } else { format!("{cache},{options}") };
        let mounted = Self { directory, point };
        command
            .args(["mount", "-o", &options, "--log-file"])
            .arg(root.join("log"))
            .arg(source.as_ref())
            .arg(&mounted.point)
            .succeed();
        Some(mounted)
    }

    pub fn point(&self) -> &Path {
        &self.point
    }

    pub fn path(&self, path: &str) -> PathBuf {
        self.point.join(path)
    }

    pub fn log(&self) -> String {
        fs::read_to_string(self.directory.path().join("log")).unwrap_or_default()
    }

    /// Reads a sample of `.topicfs/metrics`. `name` includes its labels.
    pub fn metric(&self, name: &str) -> u64 {
        let metrics = fs::read_to_string(self.path(".topicfs/metrics")).expect("metrics");
        let value = metrics.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok());
        value.unwrap_or_else(|| panic!("no metric {name}"))
    }

    /// The largest resident memory of the mount's process so far (`VmHWM`).
    pub fn peak_memory_kib(&self) -> u64 {
        self.memory_kib("VmHWM:")
    }

    /// Reads a memory value from `/proc/PID/status`; `figure` is its name, such as `VmRSS:`.
    pub fn memory_kib(&self, figure: &str) -> u64 {
        let status = fs::read_to_string(self.process().join("status")).expect("its status");
        let line = status.lines().find_map(|line| line.strip_prefix(figure)).expect("a figure");
        line.trim().trim_end_matches(" kB").parse().expect("a number")
    }

    pub fn pid(&self) -> u32 {
        let process = self.process();
        process.file_name().and_then(|name| name.to_str()).expect("a name").parse().expect("a number")
    }

    /// Stops the mount's process until the result is dropped, so that it sees several changes as one.
    pub fn pause(&self) -> Paused {
        let paused = Paused(self.pid().to_string());
        assert!(signal(&paused.0, "STOP"));
        let is_stopped = |thread: fs::DirEntry| {
            fs::read_to_string(thread.path().join("stat")).is_ok_and(|stat| stat.contains(") T "))
        };
        let threads = self.process().join("task");
        wait_until("all threads stop", || {
            fs::read_dir(&threads).expect("its threads").flatten().all(is_stopped)
        });
        paused
    }

    /// Whether the mount's process still runs.
    pub fn is_running(&self) -> bool {
        self.find_process().is_some()
    }

    /// The mount's directory in `/proc`.
    pub fn process(&self) -> PathBuf {
        self.find_process().expect("the mount's process")
    }

    fn find_process(&self) -> Option<PathBuf> {
        let point = self.point.to_str().expect("UTF-8").as_bytes();
        let mut processes = fs::read_dir("/proc").expect("processes");
        let is_it = |path: &PathBuf| {
            let line = fs::read(path.join("cmdline")).unwrap_or_default();
            let mut words = line.split(|byte| *byte == 0);
            words.next().is_some_and(|program| program.ends_with(b"topicfs"))
                && words.any(|word| word == point)
        };
        processes.find_map(|entry| Some(entry.ok()?.path()).filter(is_it))
    }

    /// The files below `directory` that the mount's process has open. Deleted files have ` (deleted)` at the
    /// end of their names.
    pub fn descriptors_below(&self, directory: &Path) -> Vec<PathBuf> {
        let directory = directory.canonicalize().unwrap_or_else(|_| directory.to_owned());
        let entries = fs::read_dir(self.process().join("fd")).expect("its descriptors");
        let names = entries.flatten().filter_map(|entry| fs::read_link(entry.path()).ok());
        names.filter(|name| name.starts_with(&directory)).collect()
    }

    fn is_mounted(&self) -> bool {
        let field = format!(" {} ", self.point.display());
        fs::read_to_string("/proc/self/mountinfo").expect("mountinfo").contains(&field)
    }

    fn umount(&self, lazily: bool) -> Output {
        let lazy = lazily.then_some("--lazy");
        topicfs().arg("umount").args(lazy).arg(&self.point).output().expect("topicfs can be started")
    }
}

impl Drop for Mounted {
    fn drop(&mut self) {
        let begun = Instant::now();
        let failed = std::thread::panicking();
        // A program that was killed, or that another test starts, may hold our files for a moment.
        while !failed && self.is_mounted() && begun.elapsed() < PATIENCE {
            self.umount(false);
        }
        if failed {
            eprintln!("log of the mount:\n{}", self.log());
        }
        if self.is_mounted() {
            let why = self.umount(false);
            self.umount(true);
            assert!(failed, "{}", String::from_utf8_lossy(&why.stderr));
        }
    }
}

/// The id of a stopped process, which continues when this is dropped.
pub struct Paused(String);

impl Drop for Paused {
    fn drop(&mut self) {
        signal(&self.0, "CONT");
    }
}

/// Reads a whole file of a mount and checks its size. Before the file is opened, `stat` may report an estimate,
/// which is a multiple of 4096 and never 0.
pub fn read(path: &Path) -> Vec<u8> {
    let describe = |error: std::io::Error| -> ! { panic!("{}: {error}", path.display()) };
    let before = fs::metadata(path).unwrap_or_else(|error| describe(error)).len();
    let mut file = File::open(path).unwrap_or_else(|error| describe(error));
    let open = file.metadata().unwrap_or_else(|error| describe(error)).len();
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes).unwrap_or_else(|error| describe(error));
    let len = bytes.len() as u64;
    assert!(
        before == len || before > 0 && before.is_multiple_of(4096),
        "{}: stat {before}, {len} bytes",
        path.display()
    );
    assert_eq!(open, len, "{}: stat of the open file", path.display());
    assert_eq!(fs::metadata(path).unwrap_or_else(|error| describe(error)).len(), len, "{}", path.display());
    bytes
}

/// The names in a directory, sorted.
pub fn names(path: &Path) -> Vec<String> {
    let entries = fs::read_dir(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    let name = |entry: std::io::Result<fs::DirEntry>| {
        entry.expect("an entry").file_name().into_string().expect("a name in UTF-8")
    };
    let mut names: Vec<_> = entries.map(name).collect();
    names.sort();
    names
}

/// A mounted file system. It is unmounted when dropped.
pub struct Volume {
    point: PathBuf,
}

impl Volume {
    pub fn mount(words: &[&str], point: &Path) -> Option<Self> {
        let output = Command::new("mount").args(words).arg(point).output().expect("mount can be started");
        if !output.status.success() {
            skip(&format!("mount {words:?}: {}", String::from_utf8_lossy(&output.stderr)));
            return None;
        }
        Some(Self { point: point.to_owned() })
    }
}

impl Drop for Volume {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("--lazy").arg(&self.point).output();
    }
}
