//! Which size a program needs, judged by its name.
//!
//! The kernel sends the same request for `stat`, for `fstat`, and for the check of permissions in `open`. Finding an
//! exact size may mean reading a whole log, and `head` and `ls` must not wait for that. A program that isn't listed
//! here gets the exact size of an open file.

use crate::caller::Caller;
use std::path::Path;

/// Why a file's attributes are wanted. The kernel names the handle for `lseek(SEEK_END)`, but not for `fstat`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// `stat`, `fstat`, or the check of permissions in `open`.
    Stat,
    /// `lseek(SEEK_END)`.
    SeekFromEnd,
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
    pub(in crate::fs) fn of(caller: &Caller) -> Self {
        let Some(name) = name_of(caller) else { return Self::ExactWhenOpen };
        if !matches!(name, "busybox" | "toybox" | "coreutils" | "head" | "wc" | "rg" | "stat") {
            return Self::of_command(name, &[]);
        }
        let words = caller.words().unwrap_or_default();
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
            "stat" if arguments.iter().any(|word| prints_size(word)) => Self::Exact,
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

/// Returns the name by which the program is recognised. `None` if the mount can't see it.
pub(in crate::fs) fn name_of(caller: &Caller) -> Option<&str> {
    caller.name().map(usual_name)
}

/// Whether the caller shows the names of a directory to a person. Other programs may read each name that they find.
pub(in crate::fs) fn shows_names(caller: &Caller) -> bool {
    matches!(name_of(caller), Some("ls" | "tree" | "eza" | "lsd"))
}

/// Removes the prefix under which Ubuntu installs GNU's programs: `gnutail` is `tail`.
pub(in crate::fs) fn usual_name(program: &str) -> &str {
    program.strip_prefix("gnu").unwrap_or(program)
}

/// Whether the standard input of the caller is known to be a terminal, a pipe or `/dev/null`.
pub(super) fn has_no_input_file(caller: &Caller) -> bool {
    let Some(input) = caller.thread().input() else { return false };
    input.is_relative()
        || input.parent().is_some_and(|parent| parent == Path::new("/dev") || parent == Path::new("/dev/pts"))
}

/// Returns the numbers at the start of a command line. The rest may be thousands of file names.
pub(super) fn numbers_in_command(caller: &Caller) -> Vec<u64> {
    const MAX_WORDS: usize = 256;
    let words = caller.words().unwrap_or_default().into_iter().take(MAX_WORDS);
    let numbers = words.flat_map(|word| word.split(|letter: char| !letter.is_ascii_digit()));
    numbers.filter_map(|digits| digits.parse().ok()).collect()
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

/// Whether this format of `stat` has `%s`, perhaps with a width. Scripts compute with that number.
fn prints_size(word: &str) -> bool {
    let is_flag = |letter: char| letter.is_ascii_digit() || "-+' #".contains(letter);
    word.split('%').skip(1).any(|field| field.trim_start_matches(is_flag).starts_with('s'))
}
