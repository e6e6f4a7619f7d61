//! `topicfs cat`: prints files without a mount.

use std::io::IsTerminal;
use std::process::ExitCode;

use super::args::CatArgs;
use super::output;
use super::paths::{file_to_print, open_for, paths_to_print, report_invalid_path};
use super::pretty::Look;
use super::stream::Stream;
use crate::fs::mounted::Fs;
use crate::fs::names::walk::{ExistingPath, ReadError, are_apart};
use crate::fs::narrowing;
use crate::log::source::on_demand::Reads;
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
    let (look, mut code, mut hint) = (Look::of(print), ExitCode::SUCCESS, None);
    let is_terminal = std::io::stdout().is_terminal();
    let mut has_header = false;
    for (index, pattern) in paths.iter().enumerate() {
        let matches = paths_to_print(&fs, pattern, &mut code);
        let is_last_read = are_apart(&matches, &paths[index + 1..]);
        let _step = begin_step(&fs, pattern, &matches);
        for found in matches {
            let Some(file) = file_to_print(&fs, &found, print, &mut code) else { continue };
            // The log of a topic or a partition is only looked up when its turn has come.
            let _step =
                found.node.is_dir().then(|| begin_step(&fs, &found.path, std::slice::from_ref(&file)));
            if is_last_read && file.node.takes_one_pass() {
                fs.source.expect_reads(Reads::Once);
            }
            if file.node.follow_start().is_some() {
                progress::end_all();
                output::end_with_reader()?;
            }
            let (mut is_empty, mut out) = (true, look.output(&fs.options));
            let header =
                if has_header && print.is_one_table(fs.formats()) { Format::Csv.header() } else { b"" };
            let read = fs.read_whole(&file.node, |piece| {
                let rows = piece.strip_prefix(header).filter(|_| is_empty).unwrap_or(piece);
                is_empty &= piece.is_empty();
                has_header |= !is_empty;
                out.write_all(rows)
            });
            fs.source.expect_reads(Reads::Repeated);
            match read {
                Ok(()) if is_empty => {
                    fs.why_empty(&file.node).inspect(|cause| eprintln!("topicfs: {}: {cause}", file.path));
                }
                Ok(()) if is_terminal && hint.is_none() => hint = look.schema_hint(&fs, &file),
                Ok(()) => {}
                Err(ReadError::Fs(error)) => code = report_invalid_path(&fs, &file.path, &error),
                Err(ReadError::Write(error)) => return Err(error.into()),
            }
        }
    }
    // Before the records, it would scroll out of sight.
    hint.inspect(|hint| eprintln!("topicfs: {}", Printable(hint)));
    Ok(code)
}

fn begin_step(fs: &Fs, label: &str, files: &[ExistingPath]) -> Step {
    Step::begin(label, fs.extent_of(files)).advising(narrowing::OF_RECORDS)
}
