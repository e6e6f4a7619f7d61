//! `topicfs tail`: prints the last lines of files without a mount.

use std::io::Write;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::bail;

use super::args::{Lines, TailArgs};
use super::mount::open_named;
use super::output::Stdout;
use super::paths::{existing_paths, report_invalid_path};
use super::status::{missing_path, report_path_error};
use crate::fs::error::{FsError, retry_if_transactions_changed};
use crate::fs::mounted::Fs;
use crate::fs::names::node::Node;
use crate::fs::names::walk::{ExistingPath, ReadError};
use crate::fs::open_files::handles::Content;
use crate::fs::open_files::watches::Watches;
use crate::units::printable::Printable;
use crate::view::scope::Effort;

/// How many bytes are read at once.
const PIECE: usize = 128 * 1024;
/// How often to check files for new lines: the first interval is for files that can't be watched by inotify,
/// the second is a fallback for all others.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const FALLBACK_INTERVAL: Duration = Duration::from_secs(1);

/// Runs `topicfs tail`. With `-f`, it prints new lines until it is interrupted.
///
/// # Errors
/// If the command can't run. The text says what would work.
pub fn run(args: &TailArgs) -> anyhow::Result<ExitCode> {
    let TailRequest { source, paths, lines } = TailRequest::of(args)?;
    let fs = open_named(source, &args.options)?;
    let mut out = Stdout;
    let mut code = ExitCode::SUCCESS;
    let mut files = Vec::new();
    for pattern in paths {
        files.extend(existing_paths(&fs, pattern, &mut code));
    }
    let mut followed = Vec::new();
    let titled = files.len() > 1;
    for (index, file) in files.iter().enumerate() {
        if titled {
            writeln!(out, "{}==> {} <==", if index > 0 { "\n" } else { "" }, Printable(&file.path))?;
        }
        match open_at_lines(&fs, file, lines) {
            Ok((content, start)) => match copy(&fs, (&file.node, &content), start, None, &mut out) {
                Ok(end) => followed.push((file, content, end)),
                Err(ReadError::Fs(error)) => code = report_path_error(&file.path, &error),
                Err(ReadError::Write(error)) => return Err(error.into()),
            },
            Err(error) => code = report_invalid_path(&fs, &file.path, &error),
        }
    }
    // With no readable file, `-f` would wait for ever.
    if args.follow && !followed.is_empty() {
        follow(&fs, followed, titled, &mut out)?;
        code = ExitCode::FAILURE;
    }
    Ok(code)
}

/// The parsed arguments.
struct TailRequest<'a> {
    source: &'a str,
    paths: Vec<&'a String>,
    lines: Lines,
}

impl<'a> TailRequest<'a> {
    /// Accepts the old form `tail -5 SOURCE PATH` for `tail -n 5 SOURCE PATH`. The number can be in any
    /// position.
    fn of(args: &'a TailArgs) -> anyhow::Result<Self> {
        let number = |word: &str| word.strip_prefix('-')?.parse().ok().map(Lines::Last);
        let words = || std::iter::once(&args.source).chain(&args.paths);
        let lines = words().find_map(|word| number(word)).unwrap_or(args.lines);
        let mut paths: Vec<_> = words().filter(|word| number(word).is_none()).collect();
        if paths.len() < 2 {
            bail!("{}", missing_path("tail"));
        }
        let source = paths.remove(0);
        Ok(Self { source, paths, lines })
    }
}

/// Prints new lines of the files, until the process is interrupted or none of the files can be read any more.
fn follow(
    fs: &Fs,
    mut files: Vec<(&ExistingPath, Content, u64)>,
    titled: bool,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    let mut last = files.last().map(|(file, ..)| file.path.clone());
    let watches: Vec<_> = files.iter().filter_map(|(file, ..)| Watches::of(&fs.call(), &file.node)).collect();
    let limit = if watches.len() == files.len() { FALLBACK_INTERVAL } else { POLL_INTERVAL };
    while !files.is_empty() {
        let count = fs.signal.count();
        watches.iter().for_each(|watches| watches.watch_new_partitions(&fs.call()));
        let mut write_error = None;
        files.retain_mut(|(file, content, end)| {
            if write_error.is_some() {
                return true;
            }
            let is_other = titled && last.as_ref() != Some(&file.path);
            let printed = copy(fs, (&file.node, content), *end, is_other.then_some(&file.path), out);
            match printed {
                Ok(new_end) if new_end > *end => (*end, last) = (new_end, Some(file.path.clone())),
                Ok(_) => {}
                Err(ReadError::Fs(error)) => {
                    report_path_error(&file.path, &error);
                    return false;
                }
                Err(ReadError::Write(error)) => write_error = Some(error),
            }
            true
        });
        if let Some(error) = write_error {
            return Err(error.into());
        }
        fs.signal.wait_beyond(count, Some(limit));
    }
    Ok(())
}

/// Opens a file and finds the position at which the requested lines begin.
fn open_at_lines(fs: &Fs, file: &ExistingPath, lines: Lines) -> Result<(Content, u64), FsError> {
    let lines = match lines {
        Lines::Last(lines) => lines,
        Lines::From(line) => {
            let content = fs.content(0, &file.node)?;
            let start = line_start(fs, &content, line)?;
            return Ok((content, start));
        }
    };
    let tail = fs.with_last_lines(&file.node, lines)?;
    let node = tail.as_ref().unwrap_or(&file.node);
    let content = fs.content(0, node)?;
    let size = match &content {
        Content::Directory(_) => return Err(FsError::IsADirectory),
        // The `tail` of a live cluster only has a size while it is open.
        _ => match retry_if_transactions_changed(|| Ok(content.size(Effort::All)?))? {
            Some(size) => size,
            None => fs.attributes(0, node, Effort::All)?.size,
        },
    };
    if lines == 0 {
        return Ok((content, size));
    }
    // The file ends with a newline, which must not be counted as the start of another line.
    let (mut end, mut left) = (size, lines.saturating_add(1));
    let mut piece = Vec::new();
    while end > 0 {
        let start = end.saturating_sub(PIECE as u64);
        piece.clear();
        fs.read_content(&content, start, usize::try_from(end - start).unwrap_or(PIECE), &mut piece)?;
        if end == size && piece.last() != Some(&b'\n') {
            left = left.saturating_sub(1);
        }
        for at in memchr::memrchr_iter(b'\n', &piece) {
            left = left.saturating_sub(1);
            if left == 0 {
                return Ok((content, start + at as u64 + 1));
            }
        }
        end = start;
    }
    Ok((content, 0))
}

/// The position at which a line begins. Lines are counted from 1. If there are fewer lines, this is the end
/// of the file.
fn line_start(fs: &Fs, content: &Content, line: u64) -> Result<u64, FsError> {
    let (mut at, mut left, mut piece) = (0, line.saturating_sub(1), Vec::new());
    while left > 0 {
        piece.clear();
        fs.read_content(content, at, PIECE, &mut piece)?;
        if piece.is_empty() {
            break;
        }
        let newline = memchr::memchr_iter(b'\n', &piece).nth(usize::try_from(left - 1).unwrap_or(usize::MAX));
        if let Some(newline) = newline {
            return Ok(at + newline as u64 + 1);
        }
        left -= memchr::memchr_iter(b'\n', &piece).count() as u64;
        at += piece.len() as u64;
    }
    Ok(at)
}

/// Prints the file from position `at` to its end, below a title if there are new lines. Returns the position of the end.
fn copy(
    fs: &Fs,
    (node, content): (&Node, &Content),
    mut at: u64,
    mut title: Option<&String>,
    out: &mut impl Write,
) -> Result<u64, ReadError> {
    let mut piece = Vec::new();
    loop {
        piece.clear();
        fs.read_content(content, at, PIECE, &mut piece)?;
        if piece.is_empty() {
            return Ok(at);
        }
        if let Some(title) = title.take() {
            writeln!(out, "\n==> {} <==", Printable(title)).map_err(ReadError::Write)?;
        }
        fs.not_text.check(&fs.call(), node, content, at, std::iter::once(&piece[..]));
        out.write_all(&piece).map_err(ReadError::Write)?;
        at += piece.len() as u64;
    }
}
