//! `topicfs tail`: prints the last records of files without a mount. Of a file without records, it prints the last lines.

use std::io::{IsTerminal, Write};
use std::ops::Range;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::ensure;

use super::args::{Lines, PrintArgs, ProgramArgs, TailArgs};
use super::output::{self, Stdout};
use super::paths::{
    Followed, Operands, file_in_format, file_to_print, open_for, paths_to_print, report_invalid_path,
    stands_for_log,
};
use super::pretty::{Look, Output};
use super::status::{after_reading, report_path_error};
use super::stream::Stream;
use crate::fs::error::FsError;
use crate::fs::gaps::Moment;
use crate::fs::mounted::Fs;
use crate::fs::names::node::Node;
use crate::fs::names::records::LastRecords;
use crate::fs::names::walk::{ExistingPath, ReadError};
use crate::fs::open_files::follow::FollowRead;
use crate::fs::open_files::handles::Content;
use crate::fs::open_files::watches::Watches;
use crate::jobs::stream::Start;
use crate::log::retry::{Attempts, retry_if_overtaken};
use crate::threads::progress;
use crate::units::printable::Printable;
use crate::view::formats::format::Format;
use crate::view::scope::Effort;

/// The help of `-n` names this number too.
const DEFAULT_LINES: u64 = 10;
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
pub(crate) fn run(args: &TailArgs) -> anyhow::Result<ExitCode> {
    let Operands { source, paths, count } = Operands::of("tail", &args.source, &args.paths)?;
    let TailArgs { print, options, .. } = args;
    let typed_lines = count.map(Lines::Last).or(args.lines);
    let has_start = print.choice.range.from.is_some() || print.bookmark.is_some();
    let lines = typed_lines.unwrap_or(if has_start { Lines::From(1) } else { Lines::Last(DEFAULT_LINES) });
    // Each record of `--pretty` names its partition.
    let has_titles = !args.quiet && !print.pretty;
    let (source, config) = print.load(options, source)?;
    let program = &ProgramArgs::default();
    let start = start_of(args, lines, typed_lines.is_some());
    let stream = Stream {
        start,
        follows: args.follow,
        has_titles,
        ..Stream::new(&source, paths.clone(), print, program)
    };
    // Only these two formats have exactly one line for each record.
    let format = print.format(&config.options.formats)?;
    if print.narrows() || !matches!(format, None | Some(Format::Jsonl | Format::Tsv)) {
        ensure!(
            args.follow || print.bookmark.is_none(),
            "tail takes --bookmark only with -f; cat prints all new records and ends"
        );
        return stream.run(config);
    }
    let fs = open_for(&source, &config, paths.iter().copied())?;
    let (mut code, mut found) = (ExitCode::SUCCESS, Vec::new());
    for pattern in &paths {
        found.extend(paths_to_print(&fs, pattern, &mut code));
    }
    let has_records = |one: &ExistingPath| stands_for_log(&one.node) || one.node.format().is_some();
    let needs_stream = format.is_none() && found.iter().any(|one| needs_stream(&one.node, lines));
    if needs_stream && code == ExitCode::SUCCESS && found.iter().all(has_records) {
        return Stream { opened: Some(fs), ..stream }.run(config);
    }
    print_files(&fs, args, (&paths, &found), lines, code)
}

fn start_of(args: &TailArgs, lines: Lines, is_typed: bool) -> Start {
    // If a filter rarely matches, the search for earlier records could read the whole topic before following begins.
    let is_filtered = args.print.choice.key.is_some() || !args.print.choice.filters.is_empty();
    match lines {
        Lines::Last(count) if args.follow && is_filtered && !is_typed => Start::LastNearby(count),
        Lines::Last(count) => Start::Last(count),
        Lines::From(first) => Start::After(first.saturating_sub(1)),
    }
}

/// Whether only a stream can count the records of a file, since they may have several lines.
fn needs_stream(node: &Node, lines: Lines) -> bool {
    let format = if stands_for_log(node) { Some(Format::Text) } else { node.format() };
    match (format, lines) {
        (None | Some(Format::Jsonl | Format::Tsv), _) | (_, Lines::Last(0) | Lines::From(0 | 1)) => false,
        (Some(Format::Text), Lines::Last(_)) if stands_for_log(node) || node.is_log() => false,
        _ => node.follow_start().is_none(),
    }
}

/// Prints the files that the patterns have found. `code` is the exit code so far.
fn print_files(
    fs: &Fs,
    args: &TailArgs,
    (paths, found): (&[&String], &[ExistingPath]),
    lines: Lines,
    mut code: ExitCode,
) -> anyhow::Result<ExitCode> {
    let print = &args.print;
    let (look, has_titles) = (Look::of(print), !args.quiet);
    let (mut followed, mut hint) = (Vec::new(), None);
    let titled = found.len() > 1 && has_titles;
    for (index, found) in found.iter().enumerate() {
        let Some((file, opened)) = open_last_lines(fs, found, args, &mut code, lines) else { continue };
        if titled {
            writeln!(Stdout, "{}==> {} <==", if index > 0 { "\n" } else { "" }, Printable(&file.path))?;
        }
        let (shown, mut opened) = match opened {
            Ok((node, opened)) => (ExistingPath { node, ..file }, opened),
            Err(error) => {
                code = report_invalid_path(fs, &file.path, &error);
                continue;
            }
        };
        let check = |moment| fs.check_gaps(&shown.node, moment).map_err(ReadError::Fs);
        match check(Moment::Start).and_then(|()| opened.print_new(fs, None)).and_then(|()| check(Moment::End))
        {
            Ok(()) => {
                // Only one file is checked, since each may cost a round trip.
                if followed.is_empty() && std::io::stdout().is_terminal() {
                    hint = look.schema_hint(fs, &shown);
                }
                if args.follow {
                    opened.follow_on(fs);
                }
                followed.push(opened);
            }
            Err(ReadError::Fs(error)) => code = report_path_error(&opened.file.path, &error),
            Err(ReadError::Write(error)) => return Err(error.into()),
        }
    }
    hint.inspect(|hint| eprintln!("topicfs: {hint}"));
    // With no readable file, `-f` would wait for ever.
    if args.follow && !followed.is_empty() {
        progress::end_all();
        output::end_with_reader()?;
        follow(fs, followed, Followed::new(paths, found), print, has_titles)?;
        code = ExitCode::FAILURE;
    }
    Ok(after_reading(fs, code))
}

/// The node that has the requested lines of a file, and the file, open at the first of them.
type LastLines<'a> = (Node, OpenFile<'a>);

/// Returns the file that a path stands for, and opens it. `None` if an error was reported.
///
/// The last lines are searched again if retention, the cleaner or a comparison of uploads outdates the file before its first line.
fn open_last_lines<'a>(
    fs: &'a Fs,
    found: &ExistingPath,
    args: &TailArgs,
    code: &mut ExitCode,
    lines: Lines,
) -> Option<(ExistingPath, Result<LastLines<'a>, FsError>)> {
    let print = &args.print;
    let mut attempts = Attempts::default();
    let mut found = found.clone();
    loop {
        let file = match lines {
            // Opening compares only the uploads to a tiered store that have these lines.
            Lines::Last(_) => file_in_format(fs, &found, print, code)?,
            Lines::From(_) => file_to_print(fs, &found, print, code)?,
        };
        let opened = last_records(fs, &found, &file, lines, args).and_then(|tail| {
            // Such a file has only the wanted records.
            let lines = if tail.is_some() && lines != Lines::Last(0) { Lines::Last(u64::MAX) } else { lines };
            let node = tail.unwrap_or_else(|| file.node.clone());
            let (content, Range { start, end }) = open_at_lines(fs, &node, lines)?;
            let limit = if args.follow || node.follow_start().is_some() { u64::MAX } else { end };
            Ok((
                node,
                OpenFile { limit, ..OpenFile::new(fs, print, file.clone(), content, start) }
                    .with_first_bytes(fs)?,
            ))
        });
        let error = match opened {
            // `-n +N` asks for the first records too, so their loss is an error.
            Err(error) if error.is_outdated() && matches!(lines, Lines::Last(_)) => error,
            opened => return Some((file, opened)),
        };
        let Ok(node) = fs.resolve(&found.path) else { return Some((file, Err(error))) };
        if let Err(error) = attempts.retry(error) {
            return Some((file, Err(error)));
        }
        found.node = node;
    }
}

/// A file that is printed up to the position `end`.
struct OpenFile<'a> {
    file: ExistingPath,
    content: Content,
    end: u64,
    /// Bytes from this position on were appended after the lines were counted.
    limit: u64,
    /// Bytes from `end` on that are already read.
    unprinted: Vec<u8>,
    out: Output<'a>,
}

impl<'a> OpenFile<'a> {
    fn new(fs: &'a Fs, print: &PrintArgs, file: ExistingPath, content: Content, end: u64) -> Self {
        Self { out: print.output(&fs.opened), file, content, end, limit: u64::MAX, unprinted: Vec::new() }
    }

    /// Fails only if the file is outdated. The next read meets any other error again.
    fn with_first_bytes(mut self, fs: &Fs) -> Result<Self, FsError> {
        if self.file.node.follow_start().is_none()
            && let Err(error) = fs.read_content(&self.content, self.end, PIECE, &mut self.unprinted)
            && error.is_outdated()
        {
            return Err(error);
        }
        Ok(self)
    }

    /// Prints the rest of the file, below a title if there are new lines.
    fn print_new(&mut self, fs: &Fs, mut title: Option<&str>) -> Result<(), ReadError> {
        let mut piece = std::mem::take(&mut self.unprinted);
        loop {
            if piece.is_empty() {
                self.read_new(fs, &mut piece)?;
            }
            piece.truncate(usize::try_from(self.limit.saturating_sub(self.end)).unwrap_or(usize::MAX));
            if piece.is_empty() {
                return Ok(());
            }
            if let Some(title) = title.take() {
                writeln!(Stdout, "\n==> {} <==", Printable(title)).map_err(ReadError::Write)?;
            }
            fs.not_text.check(
                &fs.call(),
                &self.file.node,
                Some(&self.content),
                self.end,
                std::iter::once(&piece[..]),
            );
            self.out.write_all(&piece).map_err(ReadError::Write)?;
            self.end += piece.len() as u64;
            piece.clear();
        }
    }

    /// Fills the empty `piece` with the next bytes, if there are any yet.
    fn read_new(&self, fs: &Fs, piece: &mut Vec<u8>) -> Result<(), FsError> {
        let Content::Follow(file) = &self.content else {
            return fs.read_content(&self.content, self.end, PIECE, piece);
        };
        loop {
            match fs.read_follow(file, PIECE)? {
                FollowRead::Bytes(bytes) => *piece = bytes,
                FollowRead::Nothing(changes) if file.has_changed(changes) => continue,
                FollowRead::Nothing(_) => {}
            }
            return Ok(());
        }
    }

    /// Changes from a file that is printed to its end to the stream of its new records.
    fn follow_on(&mut self, fs: &Fs) {
        if let Some(stream) = fs.follow_after(&self.file.node, &self.content, self.end) {
            self.content = stream;
        }
    }
}

/// Prints new lines of the files, until the process is interrupted or none of the files can be read any more.
fn follow<'a>(
    fs: &'a Fs,
    mut files: Vec<OpenFile<'a>>,
    mut patterns: Followed<'_>,
    print: &PrintArgs,
    has_titles: bool,
) -> anyhow::Result<()> {
    let mut last = files.last().map(|open| open.file.path.clone());
    let mut watches: Vec<_> = files.iter().map(|open| Watches::of(&fs.call(), &open.file.node)).collect();
    while !files.is_empty() {
        let count = fs.signal.count();
        for file in patterns.take_new(fs, print) {
            watches.push(Watches::of(&fs.call(), &file.node));
            match fs.content(0, &file.node) {
                Ok(content) => files.push(OpenFile::new(fs, print, file, content, 0)),
                Err(error) => _ = report_path_error(&file.path, &error),
            }
        }
        let limit = if watches.iter().all(Option::is_some) { FALLBACK_INTERVAL } else { POLL_INTERVAL };
        watches.iter().flatten().for_each(|watches| watches.watch_new_partitions(&fs.call()));
        let mut write_error = None;
        files.retain_mut(|open| {
            if write_error.is_some() {
                return true;
            }
            let is_other = has_titles && last.as_ref() != Some(&open.file.path);
            let (title, end) = (is_other.then(|| open.file.path.clone()), open.end);
            match open.print_new(fs, title.as_deref()) {
                Ok(()) if open.end > end => last = Some(open.file.path.clone()),
                Ok(()) => {}
                Err(ReadError::Fs(error)) => {
                    let _ = report_path_error(&open.file.path, &error);
                    return false;
                }
                Err(ReadError::Write(error)) => write_error = Some(error),
            }
            open.follow_on(fs);
            true
        });
        if let Some(error) = write_error {
            return Err(error.into());
        }
        fs.signal.wait_beyond(count, Some(limit));
    }
    Ok(())
}

/// Returns a file with the requested records, if `file` is a log. `found` is what the user has named.
///
/// Timestamps may be out of order, so the exact last records of a merged log need a merge of the whole topic. We only do that if the
/// user names `log` of a local source. A topic's name, and a cluster's merged log, give the records of `tail-N` instead.
fn last_records(
    fs: &Fs,
    found: &ExistingPath,
    file: &ExistingPath,
    lines: Lines,
    args: &TailArgs,
) -> Result<Option<Node>, FsError> {
    let Lines::Last(count) = lines else { return Ok(None) };
    let merges_all = !found.node.is_dir() && !fs.source.read_cost().is_far();
    fs.with_last_records(&file.node, LastRecords { count, grows: args.follow, merges_all })
}

/// Opens a file and finds the positions of the requested lines.
fn open_at_lines(fs: &Fs, node: &Node, lines: Lines) -> Result<(Content, Range<u64>), FsError> {
    let lines = match lines {
        Lines::Last(lines) => lines,
        Lines::From(line) => {
            let content = fs.content(0, node)?;
            let start = line_start(fs, &content, line)?;
            return Ok((content, start..u64::MAX));
        }
    };
    let content = fs.content(0, node)?;
    let size = match &content {
        Content::Directory(_) => return Err(FsError::IsADirectory),
        // The `tail` of a live cluster only has a size while it is open.
        _ => match retry_if_overtaken(|| content.size(Effort::All))? {
            Some(size) => size,
            None => fs.attributes(0, node, Effort::All)?.size,
        },
    };
    match lines {
        0 => return Ok((content, size..size)),
        u64::MAX => return Ok((content, 0..size)),
        _ => {}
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
                return Ok((content, start + at as u64 + 1..size));
            }
        }
        end = start;
    }
    Ok((content, 0..size))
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
