//! `topicfs completions` and `topicfs man`. Both are generated from the definition of the command line, so
//! they are always up to date.

use std::io::Write;
use std::process::ExitCode;

use anyhow::Context;
use clap::CommandFactory;

use super::args::{CompletionsArgs, ManArgs, TopicFs};
use super::output::Stdout;

/// Runs `topicfs completions`.
///
/// # Errors
/// If writing to standard output fails.
pub fn completions(args: &CompletionsArgs) -> anyhow::Result<ExitCode> {
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut TopicFs::command(), "topicfs", &mut script);
    Stdout.write_all(&script)?;
    Ok(ExitCode::SUCCESS)
}

/// Runs `topicfs man`.
///
/// # Errors
/// If writing to standard output or to the directory fails.
pub fn man(args: &ManArgs) -> anyhow::Result<ExitCode> {
    let command = TopicFs::command();
    match &args.out {
        Some(directory) => {
            let context = || format!("writing manual pages to {}", directory.display());
            std::fs::create_dir_all(directory).with_context(context)?;
            clap_mangen::generate_to(command, directory).with_context(context)?;
        }
        None => {
            let mut page = Vec::new();
            clap_mangen::Man::new(command).render(&mut page)?;
            Stdout.write_all(&page)?;
        }
    }
    Ok(ExitCode::SUCCESS)
}
