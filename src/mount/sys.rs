//! Safe wrappers of libc calls. No other file of this layer contains `unsafe`.

use std::ffi::CString;
use std::fs::{File, OpenOptions};
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::process::ExitStatus;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{AtFlags, CWD, StatxFlags, statx};

pub use crate::storage::files::sys::effective_uid;

/// Makes glibc return buffers above 1 MiB to the system when they are freed. By default it learns to keep
/// them, up to 32 MiB in the arena of each thread. Smaller buffers, which every request needs, are still
/// kept.
pub fn return_large_buffers() {
    #[cfg(target_env = "gnu")]
    {
        const LARGE: libc::c_int = 1024 * 1024;
        // SAFETY: mallopt takes two numbers; it is called before there is a second thread.
        unsafe { libc::mallopt(libc::M_MMAP_THRESHOLD, LARGE) };
        // The call above also freezes this threshold at 128 KiB, so that even small buffers would be returned.
        // SAFETY: as above.
        unsafe { libc::mallopt(libc::M_TRIM_THRESHOLD, 4 * LARGE) };
    }
}

/// Undoes [`return_large_buffers`], for a stream that would have the kernel clear new pages for each of its buffers. Buffers
/// above 8 MiB are still returned, or a huge record would leave its outgrown ones behind.
pub(crate) fn keep_large_buffers() {
    #[cfg(target_env = "gnu")]
    for (parameter, bytes) in [(libc::M_MMAP_THRESHOLD, 8 << 20), (libc::M_TRIM_THRESHOLD, 64 << 20)] {
        // SAFETY: mallopt takes two numbers; it is called before there is a second thread.
        unsafe { libc::mallopt(parameter, bytes) };
    }
}

/// Has all threads share so many of glibc's arenas, instead of eight for each core. Each arena keeps the free memory at its end, even
/// after `malloc_trim`. So a process with many short-lived threads keeps much free memory.
pub(crate) fn share_arenas(count: usize) {
    #[cfg(target_env = "gnu")]
    // SAFETY: mallopt takes two numbers; it is called before there is a second thread.
    unsafe {
        libc::mallopt(libc::M_ARENA_MAX, libc::c_int::try_from(count).unwrap_or(libc::c_int::MAX));
    }
}

/// Requests the attributes of `path` from the process behind the mount. This bypasses the kernel's cache,
/// which answers for a dead mount for a moment.
///
/// # Errors
/// If the request fails. ENOTCONN means that the process has ended.
pub fn request_attributes(path: &Path) -> io::Result<()> {
    let flags = AtFlags::SYMLINK_NOFOLLOW | AtFlags::STATX_FORCE_SYNC;
    Ok(statx(CWD, path, flags, StatxFlags::BASIC_STATS).map(drop)?)
}

/// The process in which [`fork`] returned.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fork {
    /// The original process, with the id of the new one.
    Parent(i32),
    /// The new process.
    Child,
}

/// Forks the process.
///
/// # Errors
/// If the process has several threads. The child would inherit their locks, but not the threads that release
/// them.
pub fn fork() -> io::Result<Fork> {
    if std::fs::read_dir("/proc/self/task")?.count() != 1 {
        return Err(io::Error::other("a process with threads can't go to the background"));
    }
    // SAFETY: this is the only thread, so the child is a full copy in which every lock is free.
    match unsafe { libc::fork() } {
        -1 => Err(io::Error::last_os_error()),
        0 => Ok(Fork::Child),
        pid => Ok(Fork::Parent(pid)),
    }
}

/// Waits until a child process ends.
pub fn wait_for(pid: i32) -> io::Result<ExitStatus> {
    use std::os::unix::process::ExitStatusExt;
    let mut status = 0;
    loop {
        // SAFETY: `status` is a valid place for an int for the whole call.
        match unsafe { libc::waitpid(pid, &raw mut status, 0) } {
            -1 if io::Error::last_os_error().kind() == io::ErrorKind::Interrupted => {}
            -1 => return Err(io::Error::last_os_error()),
            _ => return Ok(ExitStatus::from_raw(status)),
        }
    }
}

/// Leaves the terminal's session. Then ^C and the closing of the terminal no longer send signals to this
/// process.
pub fn leave_session() -> io::Result<()> {
    // SAFETY: setsid takes no arguments.
    check(unsafe { libc::setsid() })
}

/// Connects stdin, stdout and stderr to `/dev/null`.
pub fn drop_stdio() -> io::Result<()> {
    let null = OpenOptions::new().read(true).write(true).open("/dev/null")?;
    for standard in 0..=2 {
        // SAFETY: `null` is open, and no Rust value owns the descriptors 0, 1 and 2.
        check(unsafe { libc::dup2(null.as_raw_fd(), standard) })?;
    }
    Ok(())
}

/// Makes the open descriptor `old` refer to the file `new`, for everything that uses it.
pub fn replace_descriptor(old: RawFd, new: &File) -> io::Result<()> {
    // SAFETY: `new` is open, and `old` stays open: its owner writes to the new file from now on.
    check(unsafe { libc::dup3(new.as_raw_fd(), old, libc::O_CLOEXEC) })
}

/// The effect of writing to a closed pipe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClosedPipe {
    /// Ends the process silently, like `cat`.
    Ends,
    /// Returns an error. Servers need this.
    Fails,
}

/// Sets the effect of writing to a closed pipe.
pub fn on_closed_pipe(what: ClosedPipe) {
    let action = match what {
        ClosedPipe::Ends => libc::SIG_DFL,
        ClosedPipe::Fails => libc::SIG_IGN,
    };
    // SAFETY: neither action is a function that could be called; SIGPIPE is a valid signal.
    unsafe { libc::signal(libc::SIGPIPE, action) };
}

/// Makes a write beyond `ulimit -f` fail with EFBIG. By default the kernel kills the process with SIGXFSZ,
/// without a message.
pub fn fail_at_file_size_limit() {
    // SAFETY: SIG_IGN is no function that could be called; SIGXFSZ is a valid signal.
    unsafe { libc::signal(libc::SIGXFSZ, libc::SIG_IGN) };
}

/// Unmounts `path`. With `detach`, a busy mount disappears at once and ends when it is no longer used.
pub fn unmount(path: &Path, detach: bool) -> io::Result<()> {
    let path = CString::new(path.as_os_str().as_bytes())?;
    let detach = if detach { libc::MNT_DETACH } else { 0 };
    // SAFETY: `path` is a NUL-terminated string that lives through the call.
    check(unsafe { libc::umount2(path.as_ptr(), detach | libc::UMOUNT_NOFOLLOW) })
}

/// The signals that other programs send, and that end a process unless it handles them.
pub(crate) fn ending_signals() -> Vec<i32> {
    use libc::{SIGABRT, SIGALRM, SIGHUP, SIGINT, SIGIO, SIGPWR, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2};
    let usual = [SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGABRT, SIGALRM, SIGIO, SIGPWR, SIGUSR1, SIGUSR2];
    let timers = [libc::SIGXCPU, libc::SIGVTALRM, libc::SIGPROF];
    usual.into_iter().chain(timers).chain(libc::SIGRTMIN()..=libc::SIGRTMAX()).collect()
}

/// Lets signals end the first process of a container. Linux drops the signals for which that process has no handler.
/// A command that blocks them still gets them from [`SignalSet::wait`].
pub(crate) fn obey_signals_as_first_process() {
    extern "C" fn end(signal: libc::c_int) {
        // SAFETY: _exit is async-signal-safe.
        unsafe { libc::_exit(128 + signal) }
    }
    if std::process::id() != 1 {
        return;
    }
    for signal in ending_signals().into_iter().filter(|signal| !is_ignored(*signal)) {
        // SAFETY: the handler has the type that signal expects, and touches no memory.
        unsafe { libc::signal(signal, end as extern "C" fn(libc::c_int) as libc::sighandler_t) };
    }
}

/// Allows as many open files as the system does. Each partition that is appended to keeps three open, and its key index a few.
pub(crate) fn raise_open_files_limit() {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    let maximum = getrlimit(Resource::Nofile).maximum;
    let _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
}

/// Ends the process by a signal that [`SignalSet::wait`] has returned, so that a shell sees why it ended.
pub(crate) fn end_by(signal: i32) -> ! {
    if let Ok(SignalSet(set)) = SignalSet::block(&[signal]) {
        // SAFETY: `set` is initialised; a null old set is allowed.
        unsafe { libc::pthread_sigmask(libc::SIG_UNBLOCK, &raw const set, std::ptr::null_mut()) };
        // SAFETY: raise takes a number, and the only handler of these signals ends the process.
        unsafe { libc::raise(signal) };
    }
    std::process::exit(128 + signal)
}

/// Signals that are received with [`SignalSet::wait`] instead of interrupting the process.
#[derive(Clone, Copy)]
pub struct SignalSet(libc::sigset_t);

impl SignalSet {
    /// Blocks `signals` in this thread and in all threads that it starts. Signals that were ignored at the
    /// start of the process stay ignored, as `nohup` and background jobs of scripts expect.
    pub fn block(signals: &[i32]) -> io::Result<Self> {
        let mut set = MaybeUninit::uninit();
        // SAFETY: sigemptyset initialises the set that it is given.
        unsafe { libc::sigemptyset(set.as_mut_ptr()) };
        // SAFETY: it has just been initialised.
        let mut set = unsafe { set.assume_init() };
        for signal in signals.iter().filter(|signal| !is_ignored(**signal)) {
            // SAFETY: `set` is an initialised signal set.
            unsafe { libc::sigaddset(&raw mut set, *signal) };
        }
        // SAFETY: `set` is initialised; a null old set is allowed.
        match unsafe { libc::pthread_sigmask(libc::SIG_BLOCK, &raw const set, std::ptr::null_mut()) } {
            0 => Ok(Self(set)),
            error => Err(io::Error::from_raw_os_error(error)),
        }
    }

    /// Waits until one of the signals is pending, at most for `limit`. Unlike [`Self::wait`], it leaves the signal for other threads to see.
    pub(crate) fn is_pending_within(&self, limit: Option<&Timespec>) -> bool {
        // SAFETY: the set is initialised.
        let number = unsafe { libc::signalfd(-1, &raw const self.0, libc::SFD_CLOEXEC) };
        // SAFETY: signalfd has just opened this descriptor, and nothing else owns it.
        let Some(pending) = (number >= 0).then(|| unsafe { OwnedFd::from_raw_fd(number) }) else {
            return false;
        };
        rustix::io::retry_on_intr(|| poll(&mut [PollFd::new(&pending, PollFlags::IN)], limit)) == Ok(1)
    }

    /// Waits for the next signal, at most for `limit`. Returns `None` after that time.
    pub fn wait(&self, limit: Option<Duration>) -> Option<i32> {
        loop {
            let signal = match limit {
                // SAFETY: the set is initialised; a null info is allowed.
                None => unsafe { libc::sigwaitinfo(&raw const self.0, std::ptr::null_mut()) },
                Some(limit) => {
                    let limit = libc::timespec {
                        tv_sec: limit.as_secs().try_into().unwrap_or(i32::MAX.into()),
                        tv_nsec: limit.subsec_nanos().into(),
                    };
                    // SAFETY: the set and the time are initialised; a null info is allowed.
                    unsafe { libc::sigtimedwait(&raw const self.0, std::ptr::null_mut(), &raw const limit) }
                }
            };
            match signal {
                -1 if io::Error::last_os_error().kind() == io::ErrorKind::Interrupted => {}
                -1 => return None,
                signal => return Some(signal),
            }
        }
    }
}

/// Stops ignoring a signal that the process was started to ignore, as `nohup` does with SIGHUP.
pub fn stop_ignoring(signal: i32) {
    // SAFETY: no handler is installed, and the default action needs none.
    unsafe { libc::signal(signal, libc::SIG_DFL) };
}

fn is_ignored(signal: i32) -> bool {
    let mut action = MaybeUninit::<libc::sigaction>::zeroed();
    // SAFETY: a null new action changes nothing; `action` is a valid place for the old one.
    let result = unsafe { libc::sigaction(signal, std::ptr::null(), action.as_mut_ptr()) };
    // SAFETY: zeroed, and filled by the call where that succeeded; all fields are plain integers.
    result == 0 && unsafe { action.assume_init() }.sa_sigaction == libc::SIG_IGN
}

fn check(result: i32) -> io::Result<()> {
    if result == -1 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_with_threads_does_not_fork() {
        // The test harness itself has threads.
        let error = fork().unwrap_err();
        assert_eq!(error.to_string(), "a process with threads can't go to the background");
    }

    #[test]
    fn waiting_for_a_signal_times_out() {
        let signals = SignalSet::block(&[libc::SIGUSR2]).unwrap();
        assert_eq!(signals.wait(Some(Duration::from_millis(1))), None);
    }

    #[test]
    fn unmounting_an_ordinary_directory_is_an_error() {
        let directory = tempfile::tempdir().unwrap();
        assert!(unmount(directory.path(), false).is_err());
        assert!(unmount(directory.path(), true).is_err());
    }
}
