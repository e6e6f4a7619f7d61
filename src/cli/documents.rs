//! `topicfs completions` and `topicfs man`. Both follow the definition of the command line, so they are always up to date.
//! The scripts for bash, zsh and fish ask `completion` at each Tab.

use std::io::Write;
use std::process::ExitCode;

use anyhow::Context;
use clap::CommandFactory;
use clap_complete::Shell;

use super::args::{CompletionsArgs, ManArgs, TopicFs};
use super::output::Stdout;

/// Runs `topicfs completions`.
///
/// # Errors
/// If writing to standard output fails.
pub(crate) fn completions(args: &CompletionsArgs) -> anyhow::Result<ExitCode> {
    let mut script = Vec::new();
    match args.shell {
        Shell::Bash => script.extend(include_bytes!("completion/topicfs.bash")),
        Shell::Zsh => script.extend(include_bytes!("completion/topicfs.zsh")),
        Shell::Fish => script.extend(include_bytes!("completion/topicfs.fish")),
        other => clap_complete::generate(other, &mut TopicFs::command(), "topicfs", &mut script),
    }
    Stdout.write_all(&script)?;
    Ok(ExitCode::SUCCESS)
}

/// Runs `topicfs man`.
///
/// # Errors
/// If writing to standard output or to the directory fails.
pub(crate) fn man(args: &ManArgs) -> anyhow::Result<ExitCode> {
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
