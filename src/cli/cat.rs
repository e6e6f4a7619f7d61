//! `topicfs cat`: prints files without a mount.

use std::io::IsTerminal;
use std::process::ExitCode;

use super::args::{CatArgs, PrintArgs};
use super::output;
use super::paths::{
    file_to_print, file_to_stream, open_for, paths_to_print, report_invalid_path, stands_for_log,
};
use super::pretty::Look;
use super::printer::FilePrinter;
use super::status::{FOUND_WRONG, after_reading};
use super::stream::{Stream, print_whole};
use crate::fs::mounted::Fs;
use crate::fs::names::walk::{ExistingPath, ReadError, are_read_once};
use crate::log::retry::Attempts;
use crate::log::source::live::Reads;
use crate::mount::sys;
use crate::opened::hints;
use crate::threads::progress::{self, Step};
use crate::units::printable::Printable;

/// Runs `topicfs cat`. The output is the same as through a mount. If a path can't be read, the command
/// reports it and continues with the next one.
///
/// # Errors
/// If the command can't run. The text says what would work.
pub(crate) fn run(args: &CatArgs) -> anyhow::Result<ExitCode> {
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
    sys::keep_large_buffers();
    let fs = open_for(&source, &config, paths)?;
    let printer = FilePrinter::new(&fs, print);
    let mut cat = Cat { fs: &fs, print, printer, code: ExitCode::SUCCESS, hint: None };
    for (index, pattern) in paths.iter().enumerate() {
        cat.print_matches(pattern, &paths[index + 1..])?;
    }
    // Before the records, it would scroll out of sight.
    cat.hint.inspect(|hint| eprintln!("topicfs: {}", Printable(hint)));
    Ok(after_reading(&fs, cat.code))
}

/// A command that prints whole files, one after the other.
struct Cat<'a> {
    fs: &'a Fs,
    print: &'a PrintArgs,
    printer: FilePrinter<'a>,
    code: ExitCode,
    hint: Option<String>,
}

impl Cat<'_> {
    fn print_matches(&mut self, pattern: &str, later_patterns: &[String]) -> anyhow::Result<()> {
        let Self { fs, print, .. } = *self;
        let matches = paths_to_print(fs, pattern, &mut self.code);
        for alike in matches.chunk_by(|one, next| is_streamed(one) == is_streamed(next)) {
            if is_streamed(&alike[0]) {
                let files = alike.iter().filter_map(|found| file_to_stream(fs, found, print, &mut self.code));
                let files = Vec::from_iter(files);
                self.print_stream(
                    &files,
                    alike.len() == matches.len() && are_read_once(&files, later_patterns),
                )?;
                continue;
            }
            let _step = Step::begin(pattern, fs.extent_of(alike)).advising(hints::OF_RECORDS);
            for found in alike {
                let Some(file) = file_to_print(fs, found, print, &mut self.code) else { continue };
                self.print_file(&file, Attempts::default())?;
            }
        }
        Ok(())
    }

    fn print_stream(&mut self, files: &[ExistingPath], is_last_read: bool) -> anyhow::Result<()> {
        if is_last_read {
            self.fs.source.expect_reads(Reads::Once);
        }
        let is_whole = print_whole(self.fs, files, self.print, &mut self.printer)?;
        self.fs.source.expect_reads(Reads::Repeated);
        if is_whole {
            files.iter().for_each(|file| self.note_hint(file));
        } else {
            self.code = ExitCode::from(FOUND_WRONG);
        }
        Ok(())
    }

    fn print_file(&mut self, file: &ExistingPath, mut attempts: Attempts) -> anyhow::Result<()> {
        if file.node.follow_start().is_some() {
            progress::end_all();
            output::end_with_reader()?;
        }
        let mut is_empty = true;
        let read = self.fs.read_whole(&file.node, |piece| {
            let begins_file = is_empty;
            is_empty &= piece.is_empty();
            self.printer.write(piece, begins_file)
        });
        match read {
            Ok(()) if is_empty => self.explain_empty(file),
            Ok(()) => self.note_hint(file),
            Err(ReadError::Fs(error)) => {
                let renewed = (is_empty && error.is_outdated()).then(|| self.look_up_again(file)).flatten();
                let error = match renewed {
                    Some(renewed) => match attempts.retry(error) {
                        Ok(()) => return self.print_file(&renewed, attempts),
                        Err(error) => error,
                    },
                    None => error,
                };
                self.code = report_invalid_path(self.fs, &file.path, &error);
            }
            Err(ReadError::Write(error)) => return Err(error.into()),
        }
        Ok(())
    }

    fn explain_empty(&self, file: &ExistingPath) {
        self.fs.why_empty(&file.node).inspect(|cause| eprintln!("topicfs: {}: {cause}", file.path));
    }

    fn note_hint(&mut self, file: &ExistingPath) {
        if self.hint.is_none() && std::io::stdout().is_terminal() {
            self.hint = Look::of(self.print).schema_hint(self.fs, file);
        }
    }

    fn look_up_again(&mut self, file: &ExistingPath) -> Option<ExistingPath> {
        let node = self.fs.resolve_again(&file.path, &file.node).ok()?;
        file_to_print(self.fs, &ExistingPath { path: file.path.clone(), node }, self.print, &mut self.code)
    }
}

/// A stream goes on after retention and compaction, where a file would fail. It also needs no measuring.
fn is_streamed(found: &ExistingPath) -> bool {
    stands_for_log(&found.node) || found.node.is_log() || found.node.is_table()
}
