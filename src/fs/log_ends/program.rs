//! Recognises the `tail` of GNU, busybox and uutils. Any program can have that name, so its executable has to prove it.

use std::fs::File;
use std::io::Read as _;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};

use memchr::memmem;
use parking_lot::Mutex;

use crate::caller::{Caller, ThreadId};
use crate::fs::attributes::callers::{name_of, usual_name};
use crate::fs::log_ends::options::TailOptions;

/// The executable with all of uutils' programs is smaller.
const MAX_EXECUTABLE_BYTES: u64 = 32 << 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Maker {
    Gnu,
    Busybox,
    Uutils,
}

/// The device, the inode and the time of the last change.
type ExecutableId = (u64, u64, i64, i64);

/// A real `tail`. It starts no other program, so its options hold until it ends.
#[derive(Debug)]
struct KnownTail {
    thread: ThreadId,
    /// See [`ThreadId::open_name`].
    proc_file: File,
    options: Option<TailOptions>,
}

impl KnownTail {
    fn of(caller: &Caller) -> Option<Self> {
        let thread = caller.thread();
        let options = with_tail_arguments(caller, TailOptions::parse)?;
        let maker = maker_of(thread)?;
        // uutils follows by inotify, and growth is reported only for the inode that all programs share.
        let options = options.filter(|options| maker != Maker::Uutils || !options.follows);
        Some(Self { thread, proc_file: thread.open_name().ok()?, options })
    }

    fn is(&self, thread: ThreadId) -> bool {
        self.thread == thread && self.proc_file.read_at(&mut [0], 0).is_ok()
    }
}

/// Returns the options of the caller, if it is a `tail` that needs only the end of its files.
pub(super) fn options_of(caller: &Caller) -> Option<TailOptions> {
    /// `tail */log` asks several times for each partition, and its command line names all of them.
    static LAST: Mutex<Option<KnownTail>> = Mutex::new(None);
    if let Some(known) = LAST.lock().as_ref().filter(|known| known.is(caller.thread())) {
        return known.options;
    }
    let known = KnownTail::of(caller)?;
    LAST.lock().insert(known).options
}

pub(in crate::fs) fn is_named_tail(caller: &Caller) -> bool {
    with_tail_arguments(caller, |_| ()).is_some()
}

/// Whether the caller is a `tail` that opens its names again while it follows them. The `tail` of uutils never does.
pub(in crate::fs) fn follows_names(caller: &Caller) -> bool {
    let reopens = |word: &&str| match word.strip_prefix("--") {
        Some(long) => long.starts_with("ret") || long.starts_with('f') && long.contains("=n"),
        None => word.starts_with('-') && word.contains('F'),
    };
    with_tail_arguments(caller, |arguments| arguments.iter().take_while(|word| **word != "--").any(reopens))
        .is_some_and(|reopens| reopens && maker_of(caller.thread()) != Some(Maker::Uutils))
}

/// Calls `work` with the arguments of the caller, if it was started as `tail`.
fn with_tail_arguments<T>(caller: &Caller, work: impl FnOnce(&[&str]) -> T) -> Option<T> {
    name_of(caller).filter(|name| matches!(*name, "tail" | "busybox" | "coreutils"))?;
    let words = caller.words()?;
    let (program, rest) = words.split_first()?;
    let (("tail", arguments)
    | ("busybox" | "coreutils", ["tail", arguments @ ..])
    | ("coreutils", ["--coreutils-prog-shebang=tail", _, arguments @ ..])) =
        (usual_name(program.rsplit('/').next()?), rest)
    else {
        return None;
    };
    Some(work(arguments))
}

fn maker_of(thread: ThreadId) -> Option<Maker> {
    /// A script may start `tail` for each partition.
    static LAST: Mutex<Option<(ExecutableId, Option<Maker>)>> = Mutex::new(None);
    let file = thread.open_executable().ok()?;
    let stat = file.metadata().ok()?;
    let id = (stat.dev(), stat.ino(), stat.ctime(), stat.ctime_nsec());
    if let Some((_, maker)) = LAST.lock().filter(|(last, _)| *last == id) {
        return maker;
    }
    let mut executable = Vec::new();
    file.take(MAX_EXECUTABLE_BYTES).read_to_end(&mut executable).ok()?;
    let maker = maker_by_texts(&executable);
    *LAST.lock() = Some((id, maker));
    maker
}

fn maker_by_texts(executable: &[u8]) -> Option<Maker> {
    let has = |text: &str| memmem::find(executable, text.as_bytes()).is_some();
    // Only `tail` has an option of this name.
    match has("max-unchanged-stats") {
        true if has("uutils") => Some(Maker::Uutils),
        true => has("GNU coreutils").then_some(Maker::Gnu),
        false => has("BusyBox v").then_some(Maker::Busybox),
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn options_are_forgotten_when_their_tail_ends() {
        let mut tail =
            Command::new("tail").arg("-n3").stdin(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap();
        // No pipe holds this much, so the program runs when the write returns.
        tail.stdin.as_ref().unwrap().write_all(&vec![b'\n'; 2 << 20]).unwrap();
        assert_eq!(options_of(&Caller::new(ThreadId(tail.id()))).map(|options| options.lines), Some(3));
        tail.wait().unwrap();
        assert_eq!(options_of(&Caller::new(ThreadId(tail.id()))), None);
    }
}
