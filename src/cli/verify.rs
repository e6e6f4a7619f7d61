//! `topicfs verify`: checks all files of a source.

use std::io::{self, Write};
use std::process::ExitCode;

use serde::Serialize;

use super::args::{ReportFormat, VerifyArgs};
use super::job::warn_of_read_rate;
use super::messages::counted;
use super::named::Named;
use super::output::Stdout;
use super::paths::want_only;
use super::status::FOUND_WRONG;
use super::verdict::{FindingPrinter, Start};
use crate::catalog::Catalog;
use crate::config::WrittenBy;
use crate::inspect::verify::sources::Sources;
use crate::inspect::verify::start::{self, Evidence};
use crate::inspect::verify::{self, Counts, Plan, Report};
use crate::log::problem::{Problem, Severity};
use crate::reader::opening::archive_access;
use crate::units::printable::escape_json;

/// A problem in JSON format. `docs/verify.md` documents the keys and their order.
#[derive(Serialize)]
struct Line<'a> {
    file: &'a str,
    position: u64,
    length: u64,
    offset: Option<i64>,
    kind: &'static str,
    severity: &'static str,
    cause: &'a str,
}

/// The summary in JSON format.
#[derive(Serialize)]
struct Summary<'a> {
    partitions: u64,
    segments: u64,
    batches: u64,
    records: u64,
    bytes: u64,
    problems: u64,
    notes: u64,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    start: &'a [Start<'a>],
}

pub(super) fn run(args: &VerifyArgs) -> anyhow::Result<ExitCode> {
    let common = args.options.load(WrittenBy::Person)?;
    warn_of_read_rate(&common);
    let (mut specs, mut options) = (Vec::new(), common.options.of_source());
    for spec in &args.sources {
        let (spec, config) = args.options.resolve(spec, &common)?;
        // Several sources are checked together, so only a single one can bring its own limits.
        if args.sources.len() == 1 {
            options = config.options.of_source();
        }
        let cluster = config.options.cluster_settings(&spec)?;
        let mut narrowed = config.options.clone();
        want_only(&mut narrowed, &args.topics);
        specs.push((spec, cluster, archive_access(&narrowed)));
    }
    let is_limited = specs.iter().any(|(_, _, access)| access.runs.is_limited());
    let sources = Sources::open(specs, options)?;
    anyhow::ensure!(
        !is_limited || sources.catalogs.iter().any(|source| source.backup().is_some()),
        "-o last_runs and -o runs_since choose the runs of a backup, but SOURCE is not a backup"
    );
    let named = choose(&sources, &args.topics)?;
    let mut total = Counts::default();
    let mut out = io::BufWriter::new(Stdout);
    for file in &sources.files {
        print(args, &mut out, &verify::single_file(file, options), &mut total)?;
    }
    let is_for_people = !args.quiet && args.format == ReportFormat::Text;
    let mut printer = FindingPrinter::default();
    for node in sources.nodes.iter().filter(|_| is_for_people) {
        start::foresee(node, options.limits).inspect(|early| printer.print_early(node, early));
    }
    let (mut evidence, mut guessed) = (Evidence::default(), Vec::new());
    for source in &sources.catalogs {
        if sources.nodes.is_empty() {
            let nodes = start::guessed_nodes(source.data_directories());
            print(args, &mut out, &Report::of(start::notes(&nodes, options.limits)), &mut total)?;
            guessed.extend(nodes);
        }
        let has_nodes = !sources.nodes.is_empty() || !guessed.is_empty();
        check(args, source, &named, &mut out, &mut total, has_nodes.then_some(&mut evidence))?;
    }
    let predictions: Vec<_> =
        sources.nodes.iter().map(|node| start::predict(node, &evidence, options.limits)).collect();
    for prediction in &predictions {
        total.add(&Report::of(start::problems(prediction, &evidence, false)).counts);
        let shown = Report::of(start::problems(prediction, &evidence, is_for_people));
        print(args, &mut out, &shown, &mut Counts::default())?;
    }
    out.flush()?;
    if !args.quiet {
        let starts: Vec<_> =
            sources.nodes.iter().zip(&predictions).map(|(node, one)| Start::new(node, one)).collect();
        eprintln!("{}", summary(args.format, &total, &starts));
    }
    for node in guessed.iter().filter(|_| is_for_people && total.problems > 0) {
        printer.print_findings(&start::repairs(node, &evidence, options.limits));
    }
    for (node, prediction) in sources.nodes.iter().zip(&predictions).filter(|_| is_for_people) {
        printer.print_verdict(node, prediction, total.problems);
    }
    Ok(if total.problems > 0 { ExitCode::from(FOUND_WRONG) } else { ExitCode::SUCCESS })
}

/// Fails unless each value of `--topic` selects a partition.
fn choose(sources: &Sources, topics: &[String]) -> anyhow::Result<Named> {
    let named = Named::new(topics)?;
    if !topics.is_empty() {
        anyhow::ensure!(
            sources.nodes.is_empty(),
            "--topic: whether a broker starts depends on all topics; name its data directories instead of its server.properties"
        );
        let found =
            Vec::from_iter(sources.catalogs.iter().flat_map(|source| named.partitions(source).into_values()));
        let rescue_advice =
            |name: &str| sources.catalogs.iter().find_map(|source| source.rescue_advice(name));
        named.check(found.iter().map(|partition| &partition.name), rescue_advice)?;
    }
    Ok(named)
}

/// Checks one source.
fn check(
    args: &VerifyArgs,
    source: &Catalog,
    named: &Named,
    out: &mut (impl Write + Send),
    total: &mut Counts,
    mut evidence: Option<&mut Evidence>,
) -> anyhow::Result<()> {
    let mut plan = Plan::of_partitions(source, &|name| named.has(name));
    for limit in plan.limit_runs()? {
        if !args.quiet && matches!(args.format, ReportFormat::Text) {
            eprintln!("topicfs: {limit}");
        }
    }
    let threads = source.archives.crew().threads;
    let mut result = Ok(());
    plan.run_for(&|name| named.has(name), threads, &|_| (), &mut |report| {
        if result.is_ok() && !report.problems.is_empty() {
            result = print(args, out, &report, &mut Counts::default()).and_then(|()| out.flush());
        }
        total.add(&report.counts);
        if let Some(evidence) = &mut evidence {
            evidence.add(&report.problems);
        }
    });
    Ok(result?)
}

/// Prints the problems of a report and adds its counts to `total`.
fn print(args: &VerifyArgs, out: &mut impl Write, report: &Report, total: &mut Counts) -> io::Result<()> {
    total.add(&report.counts);
    for problem in &report.problems {
        if args.quiet && problem.kind.severity() == Severity::Note {
            continue;
        }
        let file = problem.file.to_string_lossy();
        match args.format {
            ReportFormat::Text => out.write_all(problem.line(&file).as_bytes())?,
            ReportFormat::Json => {
                let Problem { position, len, kind, cause, .. } = problem;
                let line = Line {
                    file: &file,
                    position: position.0,
                    length: *len,
                    offset: problem.offset.map(|offset| offset.0),
                    kind: kind.name(),
                    severity: kind.severity().name(),
                    cause,
                };
                writeln!(out, "{}", escape_json(&serde_json::to_string(&line)?))?;
            }
        }
    }
    Ok(())
}

/// Formats the counts of checked items and problems.
fn summary(format: ReportFormat, counts: &Counts, start: &[Start<'_>]) -> String {
    let Counts { partitions, segments, batches, records, bytes, problems, notes } = *counts;
    if let ReportFormat::Json = format {
        let summary = Summary { partitions, segments, batches, records, bytes, problems, notes, start };
        return escape_json(&serde_json::to_string(&summary).unwrap_or_default());
    }

    format!(
        "{}, {}, {} with {}, {}: {}, {}",
        counted(partitions, "partition"),
        counted(segments, "segment"),
        counted(batches, "batch"),
        counted(records, "record"),
        counted(bytes, "byte"),
        counted(problems, "problem"),
        counted(notes, "note"),
    )
}
