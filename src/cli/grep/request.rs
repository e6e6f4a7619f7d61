//! Turns the arguments of `topicfs grep` into a search. The source is not opened yet, so mistakes are reported at once.

use std::io::{self, IsTerminal};
use std::path::Path;

use anyhow::{Context as _, anyhow, bail, ensure};
use sha2::{Digest as _, Sha256};

use crate::cli::args::{GrepArgs, RecordPart};
use crate::config::{self, Config};
use crate::decode::Part;
use crate::jobs::bookmark::Purpose;
use crate::query::search::findings::{Output, Search};
use crate::query::search::line::Lines;
use crate::query::search::pattern::{Pattern, Syntax};
use crate::query::search::query::Query;
use crate::reader::bounds::Bounds;
use crate::view::formats::format::Formats;

const USAGE: &str =
    "grep needs a pattern and a source, as in `topicfs grep order-4711 kafka://localhost:9092`";
const OPTION_HINT: &str = "-o sets options here, and --only-matching prints only the matches";

/// The search that the user has asked for.
pub(super) struct Request<'a> {
    pub(super) args: &'a GrepArgs,
    pub(super) source: String,
    pub(super) config: Config,
    /// The topics and partitions, as the user has typed them.
    pub(super) names: Vec<String>,
    pub(super) search: Search,
    pub(super) is_on_terminal: bool,
    pub(super) bounds: Bounds,
    patterns: Vec<String>,
}

impl<'a> Request<'a> {
    /// Whether a pattern may be written for `grep` without `-E`.
    pub(super) fn has_basic_alternative(&self) -> bool {
        !self.args.fixed_strings && self.patterns.iter().any(|pattern| pattern.contains(r"\|"))
    }

    pub(super) fn new(args: &'a GrepArgs) -> anyhow::Result<Self> {
        let mut words = args.first.iter().chain(&args.second).chain(&args.others).cloned();
        let mut patterns = args.patterns.clone();
        if patterns.is_empty() && args.files.is_empty() {
            patterns.extend(words.next());
        }
        // With grep's habit, `-o PATTERN` takes the pattern for an option.
        let may_be_pattern = args.options.options.iter().any(|option| !option.contains('='));
        let with_hint =
            |error: anyhow::Error| if may_be_pattern { anyhow!("{error:#}; {OPTION_HINT}") } else { error };
        let source = words.next().ok_or_else(|| with_hint(anyhow!(USAGE)))?;
        let (source, config) = args.print.load(&args.options, &source).map_err(with_hint)?;
        for file in &args.files {
            patterns.extend(patterns_in(file).with_context(|| format!("-f {}", file.display()))?);
        }
        let search = search(args, &patterns, &config.options.formats)?;
        let names = Vec::from_iter(words);
        let bounds =
            args.print.choice.range.bounds(&config.options, names.first().map_or("", |name| name))?;
        Ok(Self {
            args,
            source,
            config,
            names,
            search,
            is_on_terminal: io::stdout().is_terminal(),
            bounds,
            patterns,
        })
    }

    /// Returns the arguments to which a bookmark belongs. Later releases must spell them in the same way.
    pub(super) fn purpose(&self) -> Purpose {
        let args = self.args;
        let flags = [
            ("-F", args.fixed_strings),
            ("-i", args.ignore_case),
            ("-v", args.invert_match),
            ("-w", args.word_regexp),
            ("-x", args.line_regexp),
            ("--in=key", args.parts.contains(&RecordPart::Key)),
            ("--in=value", args.parts.contains(&RecordPart::Value)),
            ("--in=headers", args.parts.contains(&RecordPart::Headers)),
        ];
        let flags = flags.into_iter().filter(|(_, is_set)| *is_set).map(|(flag, _)| flag.to_owned());
        let patterns = match self.patterns.as_slice() {
            [only] => format!("--regexp={only}"),
            several => format!("--file=sha256:{}", hex::encode(Sha256::digest(several.join("\n")))),
        };
        let names = self.names.iter().map(|name| name.trim_matches('/').to_owned());
        Purpose { selection: names.chain(flags).chain([patterns]).collect(), start: None }
    }
}

/// Returns the lines of a file. Unlike ripgrep, it leaves out empty ones, which would match each record.
fn patterns_in(file: &Path) -> anyhow::Result<Vec<String>> {
    let text = config::read_text(if file == Path::new("-") { Path::new("/dev/stdin") } else { file })?;
    let patterns: Vec<_> =
        text.split(['\r', '\n']).filter(|line| !line.is_empty()).map(str::to_owned).collect();
    ensure!(!patterns.is_empty(), "the file has no pattern");
    Ok(patterns)
}

fn search(args: &GrepArgs, patterns: &[String], formats: &Formats) -> anyhow::Result<Search> {
    let GrepArgs { ignore_case, fixed_strings, word_regexp, line_regexp, .. } = *args;
    let is_searched = |part| args.parts.is_empty() || args.parts.contains(&part);
    let query = Query {
        pattern: Pattern::new(patterns, Syntax { ignore_case, fixed_strings, word_regexp, line_regexp })?,
        parts: Part::BOTH
            .into_iter()
            .filter(|part| is_searched(part.choose([RecordPart::Key, RecordPart::Value])))
            .collect(),
        has_headers: is_searched(RecordPart::Headers),
        is_inverted: args.invert_match,
        condition: args.print.choice.condition()?,
    };
    let output = output(args, formats)?;
    let context = match output {
        Output::Nothing => [0, 0],
        _ => [args.before_context, args.after_context].map(|own| own.or(args.context).unwrap_or(0).into()),
    };
    if matches!(output, Output::Format(format) if format.is_of_batches())
        && (args.newest_first || context != [0, 0])
    {
        bail!("a format of whole batches can't be combined with --newest-first, -A, -B or -C");
    }
    let most = args.max_count.unwrap_or(u64::MAX);
    let enough_hits = if args.quiet || args.files_with_matches { most.min(1) } else { most };
    Ok(Search { query, output, context, enough_hits })
}

fn output(args: &GrepArgs, formats: &Formats) -> anyhow::Result<Output> {
    ensure!(
        !args.print.is_arrow(formats),
        "--format arrow needs cat or tail, which choose records with --where"
    );
    Ok(match args.print.format(formats)? {
        _ if args.quiet || args.count || args.files_with_matches => Output::Nothing,
        Some(format) if args.print.decoded => Output::Format(format.decoded()),
        Some(format) => Output::Format(format),
        None => Output::Lines(lines(args)),
    })
}

pub(super) fn lines(args: &GrepArgs) -> Lines {
    Lines { has_colours: args.print.has_colours(), only_matching: args.only_matching }
}
