//! `topicfs cat`: prints files without a mount.

use std::collections::VecDeque;
use std::io::IsTerminal;
use std::process::ExitCode;
use std::sync::Arc;

use parking_lot::Mutex;

use super::args::{CatArgs, PrintArgs};
use super::output;
use super::paths::{file_to_print, open_for, paths_to_print, report_invalid_path, stands_for_log};
use super::pretty::Look;
use super::status::FOUND_WRONG;
use super::stream::{Stream, print_whole};
use crate::fs::error::FsError;
use crate::fs::gaps;
use crate::fs::mounted::Fs;
use crate::fs::names::node::Node;
use crate::fs::names::walk::{ExistingPath, ReadError, are_apart};
use crate::log::gap::Deletions;
use crate::log::source::on_demand::Reads;
use crate::opened::hints;
use crate::threads::progress::{self, Step};
use crate::units::printable::Printable;
use crate::view::formats::format::Format;

/// Runs `topicfs cat`. The output is the same as through a mount. If a path can't be read, the command
/// reports it and continues with the next one.
///
/// # Errors
/// If the command can't run. The text says what would work.
pub fn run(args: &CatArgs) -> anyhow::Result<ExitCode> {
    let CatArgs { source, paths, count, print, program, options } = args;
    let (source, config) = print.load(options, source)?;
    output::widen_pipe();
    if *count
        || print.narrows()
        || print.is_arrow(&config.options.formats)
        || program.split.is_some()
        || program.types.is_some()
    {
        return Stream {
            only_counts: *count,
            ..Stream::new(&source, paths.iter().collect(), print, program)
        }
        .run(config);
    }
    let fs = open_for(&source, &config, paths)?;
    let mut cat = Cat {
        fs: &fs,
        print,
        look: Look::of(print),
        repeated_path: None,
        code: ExitCode::SUCCESS,
        hint: None,
        has_header: false,
        deleted: Arc::default(),
    };
    for (index, pattern) in paths.iter().enumerate() {
        let printed = cat.print_matches(pattern, &paths[index + 1..]);
        let deleted = std::mem::take(&mut *cat.deleted.lock());
        if let Some(message) = deleted.message("read") {
            eprintln!("topicfs: {message}");
            cat.code = ExitCode::from(FOUND_WRONG);
        }
        printed?;
    }
    // Before the records, it would scroll out of sight.
    cat.hint.inspect(|hint| eprintln!("topicfs: {}", Printable(hint)));
    Ok(cat.code)
}

/// A command that prints whole files, one after the other.
struct Cat<'a> {
    fs: &'a Fs,
    print: &'a PrintArgs,
    look: Look,
    code: ExitCode,
    hint: Option<String>,
    has_header: bool,
    /// The offsets of logs that have expired before they were printed.
    deleted: Arc<Mutex<Deletions>>,
    /// The last path that was looked up a second time.
    repeated_path: Option<String>,
}

impl Cat<'_> {
    fn print_matches(&mut self, pattern: &str, later_patterns: &[String]) -> anyhow::Result<()> {
        let fs = self.fs;
        let matches = paths_to_print(fs, pattern, &mut self.code);
        if may_go_stale(fs, &matches) {
            let files =
                matches.iter().filter_map(|found| file_to_print(fs, found, self.print, &mut self.code));
            let files = Vec::from_iter(files);
            return self.print_as_stream(&files);
        }
        let is_last_read = are_apart(&matches, later_patterns);
        let _step = begin_step(fs, pattern, &matches);
        let mut matches = VecDeque::from(matches);
        while let Some(found) = matches.pop_front() {
            let Some(file) = file_to_print(fs, &found, self.print, &mut self.code) else { continue };
            // The log of a topic or a partition is only looked up when its turn has come.
            let _step = found.node.is_dir().then(|| begin_step(fs, &found.path, std::slice::from_ref(&file)));
            if is_last_read && file.node.takes_one_pass() {
                fs.source.expect_reads(Reads::Once);
            }
            if file.node.follow_start().is_some() {
                progress::end_all();
                output::end_with_reader()?;
            }
            if let Some(renewed) = self.print_file(&file)? {
                matches.push_front(renewed);
            }
        }
        Ok(())
    }

    /// A stream goes on after retention and compaction, where a file would fail.
    fn print_as_stream(&mut self, files: &[ExistingPath]) -> anyhow::Result<()> {
        let Self { fs, print, .. } = *self;
        let mut out = self.look.output(&fs.options);
        let mut lens = Vec::new();
        let mut sink = |file: usize, bytes: &[u8]| {
            let is_header = file == lens.len();
            lens.extend(is_header.then_some(0));
            fs.not_text.check(&fs.call(), &files[file].node, None, lens[file], std::iter::once(bytes));
            lens[file] += bytes.len() as u64;
            let is_repeated = is_header && self.has_header && print.is_one_table(fs.formats());
            self.has_header |= !bytes.is_empty();
            if is_repeated { Ok(()) } else { out.write_all(bytes) }
        };
        if !print_whole(fs, files, print, &mut sink)? {
            self.code = ExitCode::from(FOUND_WRONG);
            return Ok(());
        }
        for (file, len) in files.iter().zip(lens) {
            if len == 0 { self.explain_empty(file) } else { self.note_hint(file) }
        }
        Ok(())
    }

    /// Returns the file that has to be printed in this one's place, if any.
    fn print_file(&mut self, file: &ExistingPath) -> anyhow::Result<Option<ExistingPath>> {
        let Self { fs, print, .. } = *self;
        let (mut is_empty, mut out) = (true, self.look.output(&fs.options));
        let header =
            if self.has_header && print.is_one_table(fs.formats()) { Format::Csv.header() } else { b"" };
        let read = fs.read_remaining(&file.node, &self.deleted, |piece| {
            let rows = piece.strip_prefix(header).filter(|_| is_empty).unwrap_or(piece);
            is_empty &= piece.is_empty();
            self.has_header |= !is_empty;
            out.write_all(rows)
        });
        fs.source.expect_reads(Reads::Repeated);
        match read {
            Ok(()) if is_empty => self.explain_empty(file),
            Ok(()) => self.note_hint(file),
            Err(ReadError::Fs(error)) => {
                let renew = || self.after_retention(file).or_else(|| self.look_up_again(file, &error));
                match is_empty.then(renew).flatten() {
                    Some(renewed) => return Ok(Some(renewed)),
                    None => self.code = report_invalid_path(fs, &file.path, &error),
                }
            }
            Err(ReadError::Write(error)) => return Err(error.into()),
        }
        Ok(None)
    }

    fn explain_empty(&self, file: &ExistingPath) {
        self.fs.why_empty(&file.node).inspect(|cause| eprintln!("topicfs: {}: {cause}", file.path));
    }

    fn note_hint(&mut self, file: &ExistingPath) {
        if self.hint.is_none() && std::io::stdout().is_terminal() {
            self.hint = self.look.schema_hint(self.fs, file);
        }
    }

    /// Looks a name up once more if its file was outdated before its first byte. In a mount, the kernel does that.
    fn look_up_again(&mut self, file: &ExistingPath, error: &FsError) -> Option<ExistingPath> {
        let is_repeated = self.repeated_path.replace(file.path.clone()).as_ref() == Some(&file.path);
        if is_repeated || error.errno() != libc::ESTALE {
            return None;
        }
        // The name of a period says no offsets, and the deleted ones may have held none of its records.
        let has_lost_offsets = !self.fs.has_first_records(&file.node);
        if has_lost_offsets && !file.node.is_period() {
            return None;
        }
        let node = self.fs.resolve(&file.path).ok()?;
        if has_lost_offsets {
            let path = Printable(&file.path);
            eprintln!(
                "topicfs: {path}: retention has just moved the log start offset; the period is read from there"
            );
        }
        Some(ExistingPath { path: file.path.clone(), node })
    }

    /// Looks a log up again. `None` unless retention has moved its start.
    fn after_retention(&self, file: &ExistingPath) -> Option<ExistingPath> {
        let node = file.node.is_log().then(|| self.fs.resolve(&file.path).ok())??;
        let expired = gaps::expired_between(&self.fs.call(), &file.node, &node);
        for (partition, offsets) in &expired {
            self.deleted.lock().add(partition, offsets.clone());
        }
        (!expired.is_empty()).then(|| ExistingPath { path: file.path.clone(), node })
    }
}

/// Whether the matches are tables or logs whose files would fail if a running broker cleaned them meanwhile.
fn may_go_stale(fs: &Fs, matches: &[ExistingPath]) -> bool {
    let mut nodes = matches.iter().map(|found| &found.node);
    if nodes.clone().all(|node| node.is_log() || stands_for_log(node)) {
        return nodes.any(|node| gaps::has_replaceable_segments(&fs.call(), node));
    }
    nodes.clone().all(Node::is_table) && nodes.any(|node| gaps::is_changing_table(&fs.call(), node))
}

fn begin_step(fs: &Fs, label: &str, files: &[ExistingPath]) -> Step {
    Step::begin(label, fs.extent_of(files)).advising(hints::OF_RECORDS)
}
