//! What `/proc` says of a thread of another program. See proc_pid(5).
//!
//! All files are read as bytes. A name need not be UTF-8, and Linux cuts it at 15 bytes, also within a letter.
//! Each answer is missing if the thread has ended, is in another container, or is hidden by `hidepid`.

use std::fmt;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::PathBuf;

/// The id of a thread. The id of a process is that of its first thread.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct ThreadId(pub u32);

/// The process of a thread that waits for the mount.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Process {
    pub(crate) id: ThreadId,
    pub(crate) life: Life,
}

/// What the process is doing that closes a descriptor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Life {
    /// It goes on, or the mount can't see it.
    Running,
    /// It exits by itself, or the mount may not see why.
    Exiting,
    /// This signal ends it.
    Killed(u8),
}

impl ThreadId {
    /// The kernel gives this id to all threads of other containers.
    pub(crate) const UNKNOWN: Self = Self(0);

    /// Returns the ids of all visible processes.
    pub(crate) fn of_all_processes() -> io::Result<impl Iterator<Item = Self>> {
        Ok(fs::read_dir("/proc")?
            .flatten()
            .filter_map(|entry| entry.file_name().to_str()?.parse().ok().map(Self)))
    }

    pub(crate) fn is_known(self) -> bool {
        self != Self::UNKNOWN
    }

    pub(crate) fn exists(self) -> bool {
        self.path("").exists()
    }

    /// Whether two threads belong to the same process.
    pub(crate) fn is_same_process(self, other: Self) -> bool {
        self == other || self.path(&format!("task/{other}")).exists()
    }

    /// Returns the name as `ps` shows it.
    pub(crate) fn name(self) -> Option<String> {
        // Most requests ask for it, so it takes a single read.
        let mut name = [0; 64];
        let len = self.open_name().ok()?.read(&mut name).ok()?;
        Some(String::from_utf8_lossy(name[..len].trim_ascii_end()).into_owned())
    }

    /// Opens the file with the name. Reading it fails once the thread has ended, even if another one has its id by then.
    pub(crate) fn open_name(self) -> io::Result<File> {
        File::open(self.path("comm"))
    }

    /// Returns the words of the command line, each followed by a NUL.
    pub(super) fn command_line(self) -> Option<String> {
        self.text("cmdline")
    }

    /// Only root can open the executable of another user's process.
    pub(crate) fn open_executable(self) -> io::Result<File> {
        File::open(self.path("exe"))
    }

    /// Returns the path of the standard input. The path is relative for a pipe or a socket.
    pub(crate) fn input(self) -> Option<PathBuf> {
        fs::read_link(self.path("fd/0")).ok()
    }

    pub(crate) fn stat_output(self) -> io::Result<fs::Metadata> {
        fs::metadata(self.path("fd/1"))
    }

    /// Returns the paths of the open files. No link is followed, so a dead or slow mount can't block this.
    pub(crate) fn open_files(self) -> Option<impl Iterator<Item = PathBuf>> {
        let descriptors = fs::read_dir(self.path("fd")).ok()?.flatten();
        Some(descriptors.filter_map(|descriptor| fs::read_link(descriptor.path()).ok()))
    }

    /// Returns the working directory and the root directory.
    pub(crate) fn directories(self) -> impl Iterator<Item = PathBuf> {
        ["cwd", "root"].into_iter().filter_map(move |link| fs::read_link(self.path(link)).ok())
    }

    /// Returns the signals that are pending, and neither blocked nor ignored. Bit 0 stands for signal 1.
    pub(crate) fn pending_signals(self) -> Option<u64> {
        let status = self.text("status")?;
        let mask = |name| u64::from_str_radix(field(&status, name)?, 16).ok();
        let pending = mask("SigPnd:")? | mask("ShdPnd:")?;
        Some(pending & !(mask("SigBlk:")? | mask("SigIgn:")?))
    }

    pub(crate) fn process(self) -> Option<Process> {
        let status = self.text("status")?;
        let id = Self(field(&status, "Tgid:")?.parse().ok()?);
        // An exiting thread gives up its memory before its files. `stat` would block on a thread that closes files in `exec`.
        let life = match field(&status, "VmSize:") {
            Some(_) => Life::Running,
            None => self.ending_signal().map_or(Life::Exiting, Life::Killed),
        };
        Some(Process { id, life })
    }

    /// Returns the signal in the exit status of the whole process. The flags of a thread would mislead: at a normal exit, the kernel
    /// ends all other threads by a signal.
    fn ending_signal(self) -> Option<u8> {
        /// The place of `exit_code` among the fields after the program's name.
        const EXIT_CODE: usize = 49;
        let stat = self.text("stat")?;
        let status: u32 = stat.rsplit_once(") ")?.1.split_whitespace().nth(EXIT_CODE)?.parse().ok()?;
        u8::try_from(status & 0x7f).ok().filter(|signal| *signal != 0)
    }

    fn text(self, file: &str) -> Option<String> {
        // These files have no size, so an empty buffer would take a dozen reads for a long command line.
        let mut bytes = Vec::with_capacity(32 << 10);
        File::open(self.path(file)).ok()?.read_to_end(&mut bytes).ok()?;
        Some(String::from_utf8_lossy(&bytes).into_owned())
    }

    fn path(self, file: &str) -> PathBuf {
        format!("/proc/{self}/{file}").into()
    }
}

impl fmt::Display for ThreadId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Returns a value of `status`. The kernel escapes a newline in the program's name, so the name can't pass for another field.
fn field<'a>(status: &'a str, name: &str) -> Option<&'a str> {
    status.lines().find_map(|line| line.strip_prefix(name)).map(str::trim)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_answers_are_the_same_for_any_name() {
        let mut random = fastrand::Rng::with_seed(1);
        let tricky =
            ["загрузка-заказов", "\nSigPnd: ff", "\nTgid: 1", ") R 1 ("].map(|name| name.as_bytes().to_vec());
        let random_names = (0..200).map(|_| Vec::from_iter((0..random.usize(1..20)).map(|_| random.u8(1..))));
        let names = Vec::from_iter(tricky.into_iter().chain(random_names));
        let check = move || {
            let link = fs::read_link("/proc/thread-self").unwrap();
            let thread = ThreadId(link.file_name().unwrap().to_str().unwrap().parse().unwrap());
            for name in names {
                fs::write(thread.path("comm"), &name).unwrap();
                assert!(thread.name().is_some(), "{name:?}");
                // Other tests of this process have children, so SIGCHLD may be pending.
                assert_eq!(thread.pending_signals().map(|mask| mask & 0xff), Some(0), "{name:?}");
                let process = Process { id: ThreadId(std::process::id()), life: Life::Running };
                assert_eq!(thread.process(), Some(process), "{name:?}");
            }
        };
        std::thread::spawn(check).join().unwrap();
    }

    #[test]
    fn nothing_is_known_of_a_thread_in_another_container() {
        let thread = ThreadId::UNKNOWN;
        assert_eq!((thread.name(), thread.pending_signals(), thread.process()), (None, None, None));
    }
}
