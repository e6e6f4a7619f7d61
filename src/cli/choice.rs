//! Obeys the flags that choose and show records, for `cat`, `tail`, `grep` and `copy`.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, anyhow};

use super::args::{ChoiceArgs, OptionArgs, PrintArgs, RangeArgs};
use super::{local_time, output};
use crate::config::Config;
use crate::fs::mounted::Fs;
use crate::fs::names::grammar::ViewName;
use crate::jobs::bookmark::{Bookmark, Purpose};
use crate::opened::options::Options;
use crate::query::condition::{Condition, MissingSchemas, Variable};
use crate::reader::bounds::Bounds;
use crate::view::formats::format::{Format, Formats};
use crate::view::formats::template::Template;
use crate::view::scope::Isolation;

const ARROW: &str = "arrow";
/// The name of the format that `--format` spells out.
const TYPED_FORMAT: &str = "format-string";
pub(super) const PARQUET_ADVICE: &str = "topicfs doesn't write Parquet, but you can convert its Arrow output: \
    `topicfs cat --format arrow --decoded SOURCE TOPIC | python3 -c \
    'import sys, pyarrow.ipc as i, pyarrow.parquet as p; p.write_table(i.open_stream(sys.stdin.buffer).read_all(), sys.argv[1])' out.parquet`";
/// How often a command without an end looks at its filter, and how long it stays silent after a failure.
const LOOK_INTERVAL: Duration = Duration::from_millis(200);
const FAILURE_INTERVAL: Duration = Duration::from_secs(10);

impl ChoiceArgs {
    pub(super) fn condition(&self) -> anyhow::Result<Arc<Condition>> {
        let missing_schemas =
            if self.ignore_missing_schemas { MissingSchemas::BinaryData } else { MissingSchemas::Fault };
        let filter = match self.filters.as_slice() {
            [] | [_] => self.filters.first().cloned(),
            // The newline ends a comment.
            several => Some(format!("({}\n)", several.join("\n) and ("))),
        };
        let text = filter.as_deref().unwrap_or_default();
        let condition =
            Condition::new(self.key.clone(), filter.as_deref(), self.variables()?, missing_schemas);
        condition.map(Arc::new).map_err(|error| {
            let advice = error.advice(text).map(|advice| format!("; {advice}")).unwrap_or_default();
            anyhow!("--where '{text:.200}': {error}{advice}")
        })
    }

    fn variables(&self) -> anyhow::Result<Vec<Variable>> {
        let mut variables = Vec::new();
        for [name, text] in self.text_variables.as_chunks().0 {
            variables.push(Variable { name: format!("${name}"), json: serde_json::to_string(text)? });
        }
        for [name, json] in self.json_variables.as_chunks().0 {
            serde_json::from_str::<serde_json::Value>(json).with_context(|| format!("--argjson {name}"))?;
            variables.push(Variable { name: format!("${name}"), json: json.clone() });
        }
        Ok(variables)
    }
}

impl RangeArgs {
    /// Parses `--from` and `--to`. `path` is the first of those that the user has named.
    pub(super) fn bounds(&self, options: &Options, path: &str) -> anyhow::Result<Bounds> {
        let texts = [self.from.clone(), self.to.clone()];
        let bounds = Bounds::parse(texts.clone(), options)?;
        let topic = ViewName::parse(path.split('/').next().unwrap_or_default()).label;
        local_time::note_bounds(options, topic, texts.iter().flatten());
        Ok(bounds)
    }

    pub(super) fn set_isolation(&self, options: &mut Options) {
        if self.committed {
            read_committed(options);
        }
    }
}

impl PrintArgs {
    /// Like [`OptionArgs::load_for`], with the options that the flags stand for.
    pub(super) fn load(&self, options: &OptionArgs, source: &str) -> anyhow::Result<(String, Config)> {
        let (source, mut config) = options.load_for(source)?;
        self.choice.range.set_isolation(&mut config.options);
        if self.pretty {
            config.options.topic.readable.get_or_insert(true);
        }
        if let Some(text) = self.format.as_ref().filter(|text| text.contains('%')) {
            let template = Template::parse(text).with_context(|| format!("--format '{text}'"))?;
            Arc::make_mut(&mut config.options.formats).add(TYPED_FORMAT, template)?;
        }
        // Like the files of a mount, these formats show what is stored.
        if self.format(&config.options.formats)?.is_some_and(Format::is_of_batches) {
            config.options.topic.isolation.get_or_insert(Isolation::ReadUncommitted);
        }
        Ok((source, config))
    }

    /// Whether the flags leave out records of a file.
    pub(super) const fn narrows(&self) -> bool {
        let ChoiceArgs { range: RangeArgs { from, to, .. }, key, filters, .. } = &self.choice;
        from.is_some() || to.is_some() || key.is_some() || !filters.is_empty() || self.bookmark.is_some()
    }

    /// A user's own format of that name wins.
    pub(super) fn is_arrow(&self, formats: &Formats) -> bool {
        self.format.as_ref().is_some_and(|name| name.trim_start_matches('.') == ARROW)
            && formats.of_extension(ARROW).is_none()
    }

    /// Returns the format that the flags ask for. `--pretty` is made from `.jsonl`, and Arrow from the records of a text file.
    pub(super) fn format(&self, formats: &Formats) -> anyhow::Result<Option<Format>> {
        if self.is_arrow(formats) {
            return Ok(Some(Format::Text));
        }
        let Some(name) = &self.format else { return Ok(self.pretty.then_some(Format::Jsonl)) };
        let unknown = || {
            if name == "parquet" {
                return anyhow!("--format {name}: {PARQUET_ADVICE}");
            }
            anyhow!(
                r"--format {name}: expected one of {}, {ARROW}, or a kcat format string such as '%k %s\n'",
                Vec::from_iter(formats.extensions()).join(", ")
            )
        };
        let extension = if name.contains('%') { TYPED_FORMAT } else { name.trim_start_matches('.') };
        formats.of_extension(extension).map(Some).ok_or_else(unknown)
    }

    /// Whether all files make one table, with one header and no titles.
    pub(super) fn is_one_table(&self, formats: &Formats) -> bool {
        matches!(self.format(formats), Ok(Some(Format::Csv)))
    }

    /// `purpose` has the command's own arguments.
    pub(super) fn open_bookmark(
        &self,
        fs: &Fs,
        condition: &Condition,
        mut purpose: Purpose,
    ) -> anyhow::Result<Option<Bookmark>> {
        let Some(path) = &self.bookmark else { return Ok(None) };
        purpose.selection.extend(condition.words());
        let from = self.choice.range.from.as_ref().map(|from| format!("--from={from}"));
        purpose.start = from.into_iter().chain(purpose.start).reduce(|from, other| format!("{from} {other}"));
        let bookmark = Bookmark::open(path, &fs.opened, purpose, output::settle);
        bookmark.map(Some).with_context(|| format!("--bookmark {}", path.display()))
    }
}

/// `--committed` wins over the rules for single topics.
pub(super) fn read_committed(options: &mut Options) {
    let rules = options.topics.iter_mut().map(|rule| &mut rule.choices);
    rules.chain([&mut options.topic]).for_each(|choices| choices.isolation = Some(Isolation::ReadCommitted));
}

/// Prints the failures of a filter and its hints, unless they were printed before. Returns whether it has judged all records.
pub(super) fn report_filter(condition: &Condition) -> bool {
    condition.tell_news(|text| eprintln!("topicfs: {text}"));
    condition.failure().is_none()
}

/// Reports a filter from time to time, for a command that only a signal ends.
pub(super) fn watch_filter(condition: &Arc<Condition>) -> anyhow::Result<()> {
    let condition = Arc::downgrade(condition);
    let watch = move || {
        while let Some(is_sound) = condition.upgrade().as_deref().map(report_filter) {
            std::thread::sleep(if is_sound { LOOK_INTERVAL } else { FAILURE_INTERVAL });
        }
    };
    std::thread::Builder::new().name("filter".to_owned()).spawn(watch).context("starting a thread")?;
    Ok(())
}
