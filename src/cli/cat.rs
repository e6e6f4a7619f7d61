//! `topicfs cat`: prints files without a mount.

use std::io::IsTerminal;
use std::process::ExitCode;

use super::args::CatArgs;
use super::mount;
use super::paths::{existing_paths, file_to_print, report_invalid_path};
use super::pretty::Look;
use super::stream::Stream;
use crate::fs::names::walk::ReadError;
use crate::jobs::stream::Start;
use crate::units::printable::Printable;

/// Runs `topicfs cat`. The output is the same as through a mount. If a path can't be read, the command
/// reports it and continues with the next one.
///
/// # Errors
/// If the command can't run. The text says what would work.
pub fn run(args: &CatArgs) -> anyhow::Result<ExitCode> {
    let CatArgs { source, paths, print, program, options } = args;
    let (source, config) = print.load(options, source)?;
    if print.narrows()
        || print.is_arrow(&config.options.formats)
        || program.split.is_some()
        || program.types.is_some()
    {
        let paths = paths.iter().collect();
        let start = Start::After(0);
        return Stream { source: &source, paths, print, program, start, follows: false, has_titles: false }
            .run(config);
    }
    let fs = mount::open(&source, &config)?;
    let (look, mut code, mut hint) = (Look::of(print), ExitCode::SUCCESS, None);
    let is_terminal = std::io::stdout().is_terminal();
    for pattern in paths {
        for found in existing_paths(&fs, pattern, &mut code) {
            let Some(file) = file_to_print(&fs, &found, print, &mut code) else { continue };
            let (mut is_empty, mut out) = (true, look.output(&fs.options));
            let read = fs.read_whole(&file.node, |piece| {
                is_empty &= piece.is_empty();
                out.write_all(piece)
            });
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
