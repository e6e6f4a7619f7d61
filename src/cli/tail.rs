//! `topicfs tail`: prints the last lines of files without a mount.

use std::io::{IsTerminal, Write};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::ensure;

use super::args::{Lines, PrintArgs, ProgramArgs, TailArgs};
use super::output::{self, Stdout};
use super::paths::{
    Followed, Operands, file_in_format, file_to_print, open_for, paths_to_print, report_invalid_path,
};
use super::pretty::{Look, Output};
use super::status::report_path_error;
use super::stream::Stream;
use crate::fs::error::FsError;
use crate::fs::gaps::Moment;
use crate::fs::mounted::Fs;
use crate::fs::names::node::Node;
use crate::fs::names::walk::{ExistingPath, ReadError};
use crate::fs::open_files::follow::FollowRead;
use crate::fs::open_files::handles::Content;
use crate::fs::open_files::watches::Watches;
use crate::jobs::stream::Start;
use crate::log::retry::{Attempts, retry_if_overtaken};
use crate::threads::progress;
use crate::units::printable::Printable;
use crate::view::formats::format::{Encodable, Format};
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
    // Only these two formats have exactly one line for each record.
    if print.narrows()
        || !matches!(print.format(&config.options.formats)?, None | Some(Format::Jsonl | Format::Tsv))
    {
        ensure!(
            args.follow || print.bookmark.is_none(),
            "tail takes --bookmark only with -f; cat prints all new records and ends"
        );
        // If a filter rarely matches, the search for earlier records could read the whole topic before following begins.
        let is_filtered = print.choice.key.is_some() || !print.choice.filters.is_empty();
        let is_nearby = args.follow && is_filtered && typed_lines.is_none();
        let start = match lines {
            Lines::Last(count) if is_nearby => Start::LastNearby(count),
            Lines::Last(count) => Start::Last(count),
            Lines::From(first) => Start::After(first.saturating_sub(1)),
        };
        let program = &ProgramArgs::default();
        return Stream {
            start,
            follows: args.follow,
            has_titles,
            ..Stream::new(&source, paths, print, program)
        }
        .run(config);
    }
    let fs = open_for(&source, &config, paths.iter().copied())?;
    let (look, mut code, mut found) = (Look::of(print), ExitCode::SUCCESS, Vec::new());
    for pattern in &paths {
        found.extend(paths_to_print(&fs, pattern, &mut code));
    }
    let (mut followed, mut hint) = (Vec::new(), None);
    let titled = found.len() > 1 && has_titles;
    for (index, found) in found.iter().enumerate() {
        let Some((file, opened)) = open_last_lines(&fs, found, print, &mut code, lines) else { continue };
        if titled {
            writeln!(Stdout, "{}==> {} <==", if index > 0 { "\n" } else { "" }, Printable(&file.path))?;
        }
        let (shown, mut opened) = match opened {
            Ok((node, opened)) => (ExistingPath { node, ..file }, opened),
            Err(error) => {
                code = report_invalid_path(&fs, &file.path, &error);
                continue;
            }
        };
        let has_earlier_lines = opened.end > 0;
        let check = |moment| fs.check_gaps(&shown.node, moment).map_err(ReadError::Fs);
        match check(Moment::Start)
            .and_then(|()| opened.print_new(&fs, None))
            .and_then(|()| check(Moment::End))
        {
            Ok(()) => {
                // Only one file is checked, since each may cost a round trip.
                if followed.is_empty() && std::io::stdout().is_terminal() {
                    hint = look.schema_hint(&fs, &shown);
                }
                if has_earlier_lines && hint.is_none() {
                    hint = lines_hint(&fs, &shown, lines);
                }
                if args.follow {
                    opened.follow_on(&fs);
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
        follow(&fs, followed, Followed::new(&paths, &found), print, has_titles)?;
        code = ExitCode::FAILURE;
    }
    Ok(code)
}

/// The node that has the requested lines of a file, and the file, open at the first of them.
type LastLines<'a> = (Node, OpenFile<'a>);

/// Returns the file that a path stands for, and opens it. `None` if an error was reported.
///
/// The last lines are searched again if retention, the cleaner or a comparison of uploads outdates the file before its first line.
fn open_last_lines<'a>(
    fs: &'a Fs,
    found: &ExistingPath,
    print: &PrintArgs,
    code: &mut ExitCode,
    lines: Lines,
) -> Option<(ExistingPath, Result<LastLines<'a>, FsError>)> {
    let mut attempts = Attempts::default();
    let mut found = found.clone();
    loop {
        let file = match lines {
            // Opening compares only the uploads to a tiered store that have these lines.
            Lines::Last(_) => file_in_format(fs, &found, print, code)?,
            Lines::From(_) => file_to_print(fs, &found, print, code)?,
        };
        let opened = last_records(fs, &found, &file, lines).and_then(|node| {
            let (content, start) = open_at_lines(fs, &node, lines)?;
            Ok((node, OpenFile::new(fs, print, file.clone(), content, start).with_first_bytes(fs)?))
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
    /// Bytes from `end` on that are already read.
    unprinted: Vec<u8>,
    out: Output<'a>,
}

impl<'a> OpenFile<'a> {
    fn new(fs: &'a Fs, print: &PrintArgs, file: ExistingPath, content: Content, end: u64) -> Self {
        Self { out: print.output(&fs.opened), file, content, end, unprinted: Vec::new() }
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

/// Returns a file that ends like `file`, and begins shortly before the requested lines. `found` is what the user has named.
///
/// Timestamps may be out of order, so the exact last lines of a merged log need a merge of the whole topic. We only do that if the
/// user names `log` of a local source. A topic's name, and a cluster's merged log, give the records of `tail-N` instead.
fn last_records(fs: &Fs, found: &ExistingPath, file: &ExistingPath, lines: Lines) -> Result<Node, FsError> {
    let tail = match (lines, &file.node) {
        (Lines::From(_), _) => None,
        (Lines::Last(count), Node::OfAll(..)) if found.node.is_dir() || fs.source.read_cost().is_far() => {
            fs.with_last_records(&file.node, count)?
        }
        (Lines::Last(count), node) => fs.with_last_lines(node, count)?,
    };
    Ok(tail.unwrap_or_else(|| file.node.clone()))
}

/// Says how to get whole records, if one of the counted values has several lines. `.tsv` shows that, with one line for each record.
fn lines_hint(fs: &Fs, file: &ExistingPath, lines: Lines) -> Option<String> {
    let format = file.node.format().filter(|_| !matches!(lines, Lines::Last(0)))?;
    let hint = |cause: &str| {
        let extension = fs.formats().extension(format);
        Some(format!(
            "{}: {cause}, and -n counts lines; with --format {extension} it counts records",
            file.path
        ))
    };
    let table = match format {
        Format::Log => return hint("the file has batches"),
        Format::Text | Format::Csv | Format::Template(_) => file.node.in_format(Format::Tsv)?,
        Format::Decoded(Encodable::Text | Encodable::Csv) => file.node.in_format(Format::Tsv.decoded())?,
        _ => return None,
    };
    let ((content, mut position), mut rows_left) = match lines {
        Lines::From(first) => (open_at_lines(fs, &table, Lines::From(1)).ok()?, first.saturating_sub(1)),
        Lines::Last(count) => {
            let shorter = fs
                .with_last_records(&table, count)
                .ok()?
                .or_else(|| fs.with_last_lines(&table, count).ok()?);
            (open_at_lines(fs, &shorter.unwrap_or(table), lines).ok()?, count)
        }
    };
    let mut rows = Vec::new();
    while rows_left > 0 {
        let begun = rows.len();
        fs.read_content(&content, position, PIECE, &mut rows).ok().filter(|()| rows.len() > begun)?;
        position += (rows.len() - begun) as u64;
        let whole = memchr::memrchr(b'\n', &rows).map_or(0, |last| last + 1);
        for row in rows.drain(..whole).as_slice().split_inclusive(|byte| *byte == b'\n') {
            let value = String::from_utf8_lossy(row.rsplit(|byte| *byte == b'\t').next()?);
            if rows_left > 0 && value.split(r"\\").any(|part| part.contains(r"\n")) {
                return hint("values have several lines");
            }
            rows_left = rows_left.saturating_sub(1);
        }
    }
    None
}

/// Opens a file and finds the position at which the requested lines begin.
fn open_at_lines(fs: &Fs, node: &Node, lines: Lines) -> Result<(Content, u64), FsError> {
    let lines = match lines {
        Lines::Last(lines) => lines,
        Lines::From(line) => {
            let content = fs.content(0, node)?;
            let start = line_start(fs, &content, line)?;
            return Ok((content, start));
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
