//! `topicfs cat`: prints files without a mount.

use std::io::Write;
use std::process::ExitCode;

use super::args::CatArgs;
use super::mount::open_named;
use super::output::Stdout;
use super::paths::{existing_paths, report_invalid_path};
use crate::fs::names::walk::ReadError;

/// Runs `topicfs cat`. The output is the same as through a mount. If a path can't be read, the command
/// reports it and continues with the next one.
///
/// # Errors
/// If the command can't run. The text says what would work.
pub fn run(args: &CatArgs) -> anyhow::Result<ExitCode> {
    let fs = open_named(&args.source, &args.options)?;
    let mut code = ExitCode::SUCCESS;
    for pattern in &args.paths {
        for file in existing_paths(&fs, pattern, &mut code) {
            match fs.read_whole(&file.node, |piece| Stdout.write_all(piece)) {
                Ok(()) => {}
                Err(ReadError::Fs(error)) => code = report_invalid_path(&fs, &file.path, &error),
                Err(ReadError::Write(error)) => return Err(error.into()),
            }
        }
    }
    Ok(code)
}
