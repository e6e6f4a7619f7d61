//! Finds out from `/proc` which process writes or closes an append file, and how it ends. See proc_pid_stat(5).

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

/// The process of a thread that waits for the mount.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Process {
    pub(super) id: u32,
    pub(super) life: Life,
}

impl Process {
    /// Returns `None` for a thread in another container, whose id is 0 here.
    pub(super) fn of(thread: u32) -> Option<Self> {
        // A program's name need not be UTF-8.
        let read = |name| {
            Some(String::from_utf8_lossy(&std::fs::read(format!("/proc/{thread}/{name}")).ok()?).into_owned())
        };
        let status = read("status")?;
        let field = |name| status.lines().find_map(|line| line.strip_prefix(name));
        let id = field("Tgid:")?.trim().parse().ok()?;
        // An exiting thread gives up its memory before its files. `stat` would block on a thread that closes files in `exec`.
        let life = match field("VmSize:") {
            Some(_) => Life::Running,
            None => read("stat").as_deref().and_then(ending_signal).map_or(Life::Exiting, Life::Killed),
        };
        Some(Self { id, life })
    }
}

/// Returns the signal in the exit status of a whole process. The flags of a thread would mislead: at a normal exit, the kernel ends
/// all other threads by a signal.
fn ending_signal(stat: &str) -> Option<u8> {
    /// The place of `exit_code` among the fields after the program's name.
    const EXIT_CODE: usize = 49;
    let status: u32 = stat.rsplit_once(") ")?.1.split_whitespace().nth(EXIT_CODE)?.parse().ok()?;
    u8::try_from(status & 0x7f).ok().filter(|signal| *signal != 0)
}
