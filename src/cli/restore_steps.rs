//! Words the steps after a restore, with a command that the user can paste into a shell.

use std::path::Path;
use std::sync::Arc;

use super::args::{OptionArgs, RestoreArgs};
use crate::archive::backup::opening::{OpenRun, View};
use crate::config::split_at_commas;
use crate::jobs::renames;
use crate::jobs::restore::plan::Step;
use crate::units::printable::quoted;

/// The restore that the steps follow.
pub(super) struct Steps<'a> {
    pub(super) args: &'a RestoreArgs,
    /// The restored run, if the source is a backup.
    pub(super) run: Option<Arc<OpenRun>>,
}

impl Steps<'_> {
    pub(super) fn all(&self, steps: &[Step]) -> Vec<String> {
        steps.iter().map(|step| self.text(step)).collect()
    }

    /// The general steps need `--verbose`.
    pub(super) fn shown(&self, steps: &[Step]) -> Vec<String> {
        let shown = steps.iter().filter(|step| self.args.verbose || !matches!(step, Step::General(_)));
        shown.map(|step| self.text(step)).collect()
    }

    fn text(&self, step: &Step) -> String {
        match step {
            Step::Needed(text) | Step::General(text) => text.clone(),
            Step::Compare(topics) => {
                let topics = topics.as_ref().unwrap_or(&self.args.selection.topics);
                format!("Check the records before anybody writes: {}", self.diff_command(topics))
            }
        }
    }

    fn diff_command(&self, topics: &[String]) -> String {
        let (source, options) =
            self.pinned_source().unwrap_or_else(|| (self.args.source.clone(), self.args.options.clone()));
        let operands = Vec::from_iter([&source, &self.args.destination].into_iter().chain(topics));
        let mut words = vec!["topicfs diff --ignore-offsets".to_owned()];
        words.extend(self.args.cut.then(|| "--cut".to_owned()));
        let renames = self.args.rename.iter().filter(|(old, _)| old == renames::ALL || topics.contains(old));
        words.extend(renames.map(|(old, new)| rename_flag(old, new)));
        words.extend(option_words(&options));
        words.extend(operands.iter().any(|word| word.starts_with('-')).then(|| "--".to_owned()));
        words.extend(operands.into_iter().map(quoted));
        words.join(" ")
    }

    /// Names the run itself, since a timer may add newer ones. That would conflict with an `as_of` in a configuration file.
    fn pinned_source(&self) -> Option<(String, OptionArgs)> {
        let run =
            self.run.as_ref().map(|run| source_with_view(&self.args.source, run, &run.pinned_name()))?;
        let options = without_as_of(&self.args.options);
        let (_, config) = options.load_for_destination(&run).ok()?;
        config.options.archives.as_of.is_none().then_some((run, options))
    }
}

/// Returns the typed `source` with a `view` of its backup, such as `run-3`, in the place of `run`.
pub(super) fn source_with_view(source: &str, run: &OpenRun, view: &str) -> String {
    // A name brings its own options, such as the endpoint of a bucket.
    let backup = match source.trim_end_matches('/').rsplit_once('/') {
        _ if !source.starts_with('@') => &run.runs.store.root,
        Some((backup, own_view)) if View::parse(own_view).is_some() => Path::new(backup),
        _ => Path::new(source),
    };
    backup.join(view).display().to_string()
}

pub(super) fn rename_flag(old: &str, new: &str) -> String {
    with_value("--rename", &format!("{old}={new}"))
}

pub(super) fn with_value(flag: &str, value: &str) -> String {
    format!("{flag}{}{}", if value.starts_with('-') { '=' } else { ' ' }, quoted(value))
}

/// A SOURCE that names a run doesn't allow `as_of`.
pub(super) fn without_as_of(options: &OptionArgs) -> OptionArgs {
    let kept = settings(options).filter(|setting| !setting.starts_with("as_of="));
    OptionArgs { options: kept.collect(), ..options.clone() }
}

/// Returns the options for a shell, each with its flag.
pub(super) fn option_words(options: &OptionArgs) -> Vec<String> {
    let files = [("--config", &options.config), ("--command-config", &options.command_config)];
    let files =
        files.into_iter().filter_map(|(flag, path)| Some((flag, path.as_ref()?.display().to_string())));
    let properties = options.client_properties.iter().map(|property| ("-X", without_secret(property)));
    let all =
        files.chain(properties).chain(settings(options).map(|setting| ("-o", without_secret(&setting))));
    all.map(|(flag, value)| format!("{flag} {}", quoted(&value))).collect()
}

/// Splits the arguments of `-o` at their commas. An escaped comma stays as it is.
fn settings(options: &OptionArgs) -> impl Iterator<Item = String> {
    let all = options.options.iter().flat_map(|list| split_at_commas(list));
    all.map(|setting| setting.replace('\\', r"\\").replace(',', r"\,"))
}

/// The command line refuses plain passwords. A command, a login module's options and a URL may still contain one.
fn without_secret(setting: &str) -> String {
    let Some((name, value)) = setting.split_once('=') else { return setting.to_owned() };
    let has_login = value.split_once("://").is_some_and(|(_, rest)| rest.contains(['@', '?']));
    if name == "client_property" {
        format!("{name}={}", without_secret(value))
    } else if name == "token_command" || name.trim().ends_with(".config") || has_login {
        format!("{name}=...")
    } else {
        setting.to_owned()
    }
}
