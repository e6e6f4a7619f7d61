//! `topicfs config check`: checks a configuration file.

use std::collections::BTreeSet;
use std::process::ExitCode;

use super::args::{CheckArgs, ConfigArgs, ConfigCommand};
use crate::config::{Config, WrittenBy};
use crate::opened::options::topic_options::TopicRule;

/// Runs `topicfs config`.
///
/// # Errors
/// If `check` fails.
pub(crate) fn run(args: &ConfigArgs) -> anyhow::Result<ExitCode> {
    match &args.command {
        ConfigCommand::Check(args) => check(args),
    }
}

/// Checks a configuration file, and lists the topics in a source that match its patterns. A pattern without a
/// match is no mistake, since the topic may be created later.
///
/// # Errors
/// If the file has a mistake, or the source can't be opened. The first mistake is reported with its line and column.
fn check(args: &CheckArgs) -> anyhow::Result<ExitCode> {
    let config = Config::load(Some(&args.file), &[], WrittenBy::Person)?;
    let mut lines = vec![format!("{}: fine", args.file.display())];
    if let Some(source) = &args.source {
        let (source, mut own) = Config::load_for(source, Some(&args.file), &[], WrittenBy::Person)?;
        let source = crate::reader::opening::open_catalog(&source, &mut own.options)?;
        let topics: BTreeSet<String> = source.tree().topics.keys().cloned().collect();
        lines.extend(config.options.topics.iter().map(|rule| matched(rule, &topics)));
    }
    for line in lines {
        println!("{line}");
    }
    Ok(ExitCode::SUCCESS)
}

/// Formats a pattern and the topics that match it.
fn matched(rule: &TopicRule, topics: &BTreeSet<String>) -> String {
    let matching: Vec<&str> =
        topics.iter().map(String::as_str).filter(|topic| rule.pattern.matches(topic)).collect();
    let matching = if matching.is_empty() { "no topic".to_owned() } else { matching.join(", ") };
    format!("{}: {matching}", rule.pattern.text())
}
