//! `topicfs splits`: prints pieces of work, each of which `topicfs cat --split` reads.

use std::io::{BufWriter, Write as _};
use std::process::ExitCode;

use super::args::SplitsArgs;
use super::output::Stdout;
use super::paths::open_for;
use super::status::FOUND_WRONG;
use crate::jobs::splits::{self, Request, Split};

pub(super) fn run(args: &SplitsArgs) -> anyhow::Result<ExitCode> {
    let (source, mut config) = args.options.load_for(&args.source)?;
    config.options.stops_at_faults = true;
    args.range.set_isolation(&mut config.options);
    let bounds = args.range.bounds(&config.options, args.topics.first().map_or("", |name| name))?;
    let fs = open_for(&source, &config, &args.topics)?;
    let request = Request {
        names: &args.topics,
        bounds: &bounds.with_groups(&fs.opened)?,
        size: args.size,
        on_fault: &|text| eprintln!("topicfs: {text}"),
    };
    let mut out = BufWriter::new(Stdout);
    let mut print = |split: &Split| writeln!(out, "{}", serde_json::to_string(split)?);
    let is_whole = splits::plan(&fs.opened, &request, &mut print)?;
    out.flush()?;
    Ok(if is_whole { ExitCode::SUCCESS } else { ExitCode::from(FOUND_WRONG) })
}
