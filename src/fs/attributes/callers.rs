//! Which size a program needs, judged by its name.
//!
//! The kernel sends the same request for `stat`, for `fstat`, and for the check of permissions in `open`. Finding an
//! exact size may mean reading a whole log, and `head` and `ls` must not wait for that. A program that isn't listed
//! here gets the exact size of an open file.

use std::fs::{self, File};
use std::io::Read as _;
use std::path::Path;

/// Why a file's attributes are wanted. The kernel names the handle for `lseek(SEEK_END)`, but not for `fstat`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    Stat,
    SeekFromEnd,
    /// A program calls the library, and may be making a listing. So no samples are downloaded.
    Library,
}

/// The size that a program needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::fs) enum SizeNeed {
    /// It reads from the start until it has enough, and ignores the size.
    Streams,
    /// It believes any size of a file that it has opened, but streams the file if `fstat` fails. With an estimate, `rg` would map too few
    /// bytes, and the `G` of `less` would stop early.
    ExactOrNone,
    /// It only checks that a file exists or isn't empty, as a shell does for a pattern.
    Checks,
    /// It shows sizes to people, so an estimate will do.
    Lists,
    /// It may rely on the size of a file that it has opened.
    ExactWhenOpen,
    /// It relies on the size from before it opens the file.
    Exact,
}

impl SizeNeed {
    /// Returns the need of the thread `caller`. 0 stands for a thread in another container.
    pub(in crate::fs) fn of(caller: u32) -> Self {
        name_of(caller).map_or(Self::ExactWhenOpen, |name| Self::of_named(caller, &name))
    }

    pub(in crate::fs) fn of_named(caller: u32, name: &str) -> Self {
        if !matches!(name, "busybox" | "toybox" | "coreutils" | "head" | "wc" | "rg") {
            return Self::of_command(name, &[]);
        }
        let line = proc_text(caller, "cmdline").unwrap_or_default();
        let words: Vec<_> = line.split_terminator('\0').collect();
        match (name, words.as_slice()) {
            ("busybox" | "toybox" | "coreutils", [_, name, arguments @ ..]) => {
                Self::of_command(name, arguments)
            }
            (_, [_, arguments @ ..]) => Self::of_command(name, arguments),
            _ => Self::ExactWhenOpen,
        }
    }

    fn of_command(name: &str, arguments: &[&str]) -> Self {
        match name {
            "head" if counts_from_the_end(arguments) => Self::ExactWhenOpen,
            "wc" if arguments.iter().any(|word| counts_bytes(word)) => Self::Exact,
            "cat" | "head" | "wc" | "grep" | "jq" | "awk" | "gawk" | "mawk" | "sed" | "cut" => Self::Streams,
            "bat" | "batcat" => Self::Streams,
            "rg" if arguments.iter().any(|word| word.starts_with("--max-filesize")) => Self::ExactWhenOpen,
            "less" | "rg" | "file" => Self::ExactOrNone,
            // `touch` is also the thread of topicfs that reports growth.
            "sh" | "bash" | "dash" | "ash" | "zsh" | "fish" | "test" | "[" | "touch" => Self::Checks,
            "ls" | "du" | "find" | "stat" | "tree" | "eza" | "lsd" | "ncdu" => Self::Lists,
            "tar" | "bsdtar" | "cpio" | "diff" | "git" => Self::Exact,
            _ => Self::ExactWhenOpen,
        }
    }

    /// Whether the program only looks at files. It should not wait long for a broker that is down.
    pub(in crate::fs) const fn only_looks(self) -> bool {
        matches!(self, Self::Checks | Self::Lists)
    }
}

/// Returns the name by which the program of the thread `caller` is recognised. `None` if the mount can't see it.
pub(in crate::fs) fn name_of(caller: u32) -> Option<String> {
    shown_name_of(caller).map(|name| usual_name(&name).to_owned())
}

/// Removes the prefix under which Ubuntu installs GNU's programs: `gnutail` is `tail`.
pub(in crate::fs) fn usual_name(program: &str) -> &str {
    program.strip_prefix("gnu").unwrap_or(program)
}

/// Returns the name of the thread `caller` as `ps` shows it, for messages.
pub(super) fn shown_name_of(caller: u32) -> Option<String> {
    // Most requests ask for it, so it takes a single read.
    let mut name = [0; 64];
    let len = File::open(format!("/proc/{caller}/comm")).ok()?.read(&mut name).ok()?;
    Some(String::from_utf8_lossy(name[..len].trim_ascii_end()).into_owned())
}

/// Whether the standard input of the thread `caller` is known to be a terminal, a pipe or `/dev/null`.
pub(super) fn has_no_input_file(caller: u32) -> bool {
    let Ok(input) = fs::read_link(format!("/proc/{caller}/fd/0")) else { return false };
    input.is_relative()
        || input.parent().is_some_and(|parent| parent == Path::new("/dev") || parent == Path::new("/dev/pts"))
}

/// Reads a file that describes the thread `caller`.
pub(in crate::fs) fn proc_text(caller: u32, file: &str) -> Option<String> {
    // These files have no size, so an empty buffer would take a dozen reads for a long command line.
    let mut bytes = Vec::with_capacity(32 << 10);
    File::open(format!("/proc/{caller}/{file}")).ok()?.read_to_end(&mut bytes).ok()?;
    Some(String::from_utf8_lossy(&bytes).into_owned())
}

/// Returns the numbers at the start of a command line. The rest may be thousands of file names.
pub(super) fn numbers_in_command(caller: u32) -> Option<Vec<u64>> {
    let mut start = [0; 4096];
    let len = File::open(format!("/proc/{caller}/cmdline")).ok()?.read(&mut start).ok()?;
    let numbers = start[..len].split(|byte| !byte.is_ascii_digit());
    Some(numbers.filter_map(|digits| str::from_utf8(digits).ok()?.parse().ok()).collect())
}

/// Whether two threads belong to the same process.
pub(in crate::fs) fn is_same_process(caller: u32, other: u32) -> bool {
    caller == other || Path::new(&format!("/proc/{caller}/task/{other}")).exists()
}

/// Whether `head` has a negative count: `-n -5`, `-c-5` or `--lines=-5`.
fn counts_from_the_end(arguments: &[&str]) -> bool {
    let is_joined =
        |word: &&str| word.starts_with('-') && ["n-", "c-", "=-"].iter().any(|sign| word.contains(sign));
    let is_separate = |pair: &[&str]| {
        matches!(pair, [option, count] if option.starts_with('-')
            && count.strip_prefix('-').is_some_and(|count| count.starts_with(|first: char| first.is_ascii_digit())))
    };
    arguments.iter().any(is_joined) || arguments.windows(2).any(is_separate)
}

/// Whether this option of `wc` asks for bytes, which `wc` takes from the size.
fn counts_bytes(word: &str) -> bool {
    word.starts_with("--b") || word.starts_with('-') && word.contains('c')
}
