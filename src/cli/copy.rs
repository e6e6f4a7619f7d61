//! `topicfs copy`: copies a topic from any source to a cluster or a stopped directory.

use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use serde_json::json;

use super::args::CopyArgs;
use super::choice::{report_filter, watch_filter};
use super::job::{Interruption, load_sides};
use super::messages::{counted, with_causes};
use super::mount;
use super::report::{ReportArgs, print_json};
use super::status::FOUND_WRONG;
use super::{named, paths};
use crate::config::Config;
use crate::format::names::is_valid_topic;
use crate::jobs::copy;
use crate::jobs::copy::request::Request;
use crate::jobs::copy::source::Source;
use crate::jobs::copy::state::{Place, State};
use crate::jobs::destination::{Destination, brokers_for_appending, check_topic};
use crate::jobs::directories::output::create_empty_directory;
use crate::live::names_cluster;
use crate::log::pattern::has_wildcards;
use crate::log::source::local::data_directories;
use crate::mount::sys;

/// Runs `topicfs copy`.
pub(super) fn run(args: &CopyArgs) -> anyhow::Result<ExitCode> {
    let interruption = Interruption::catch()?;
    let begun = Instant::now();
    let [(source_spec, mut source_config), (spec, config)] =
        load_sides(&args.options, &args.source, &args.destination)?;
    args.choice.range.set_isolation(&mut source_config.options);
    let source = open_source(&source_spec, &source_config, args)?;
    let topic = args.new_topic.as_deref().unwrap_or(&source.topic);
    check_topic(topic)?;
    if args.create && is_new_directory(&spec) {
        let sources = data_directories(&source_spec).unwrap_or_default();
        create_empty_directory("the destination", Path::new(&spec), &sources)?;
        eprintln!("topicfs: created the data directory {spec}");
    }
    let CopyArgs { create, append, resume, layout, .. } = *args;
    let request = Request {
        from: args.choice.range.from.clone(),
        create,
        partitions: layout.partitions,
        replicas: layout.replicas,
        append,
        resume,
    };
    sys::raise_open_files_limit();
    let open =
        |brokers| interruption.observe(|observer| Destination::open(&spec, &config, brokers, observer));
    let destination = match brokers_for_appending(&spec, &config).and_then(open) {
        Err(error) if is_new_directory(&spec) => {
            let may_be_topic =
                args.new_topic.is_none() && is_valid_topic(&spec) && names_cluster(&source_spec);
            let advice = may_be_topic
                .then(|| format!("; for a topic in the same cluster, write `{} {spec}`", args.source));
            anyhow::bail!(
                "{}; --create makes a new data directory{}",
                with_causes(&error),
                advice.unwrap_or_default()
            )
        }
        destination => destination?,
    };
    let state = destination.close_after(|destination| {
        interruption.observe(|observer| copy::run(&source, destination, topic, &request, observer))
    })?;
    report_filter(&source.condition);
    print_partitions(&state, args.report);
    report(&state, begun.elapsed());
    interruption.obey();
    let is_exact = state.lacking().is_empty()
        && (args.append || state.foreign_records() == 0 && !state.run.has_late_records);
    Ok(ExitCode::from(if is_exact { 0 } else { FOUND_WRONG }))
}

fn open_source(spec: &str, config: &Config, args: &CopyArgs) -> anyhow::Result<Source> {
    anyhow::ensure!(
        !has_wildcards(&args.topic),
        "{}: copy takes one topic; `topicfs restore` copies a pattern into a cluster, and `topicfs backup` into a directory",
        args.topic
    );
    let name = args.topic.contains('/').then(|| named::parse(&args.topic)).transpose()?;
    let (topic, partition) =
        name.map_or_else(|| (args.topic.clone(), None), |name| (name.topic, Some(name.partition)));
    let condition = args.choice.condition()?;
    let bounds = args.choice.range.bounds(&config.options, &topic)?;
    let mut narrowed = config.clone();
    paths::want_only(&mut narrowed.options, [&topic]);
    let (opened, _) = mount::open_source(spec, &narrowed)?;
    let whole = Source::new(opened.into(), &topic, config.options.chosen_for(&topic).isolation);
    let bounds = bounds.with_groups(&whole.opened)?.in_topic(&config.options, &topic)?;
    if args.follow {
        watch_filter(&condition)?;
    }
    let source = Source { partition, bounds, condition, follows: args.follow, ..whole };
    source.opened.source.begin_scan();
    source.check_usable().map(|()| source)
}

/// Whether nothing has this name, and it doesn't look like a mistyped address or client's file.
pub(super) fn is_new_directory(spec: &str) -> bool {
    let is_file = [".properties", ".conf", ".config", ".yaml", ".yml"].iter().any(|end| spec.ends_with(end));
    !is_file && !spec.contains([',', ':']) && Path::new(spec).symlink_metadata().is_err()
}

/// Prints the counts of the whole copy, also those of earlier runs.
fn print_partitions(state: &State, report: ReportArgs) {
    if !report.json {
        println!("PARTITION       RECORDS  SOURCE-OFFSETS            COPY-OFFSETS");
    }
    for (partition, Place { records, first, next, start, end, .. }) in &state.partitions {
        if report.json {
            print_json(&json!({
                "partition": partition,
                "records": records,
                "source": {"start_offset": first, "end_offset": next},
                "copy": {"start_offset": start, "end_offset": end},
            }));
            continue;
        }
        println!("{partition:<9} {records:>13}  {:<25} {start}..{end}", format!("{first}..{next}"));
    }
}

fn report(state: &State, time: Duration) {
    // The filter has reported its own failures.
    for note in state.lacking().into_iter().filter(|note| Some(*note) != state.run.filter_failure.as_ref()) {
        eprintln!("topicfs: not copied: {note}");
    }
    let foreign = state.foreign_records();
    if foreign > 0 {
        eprintln!(
            "topicfs: other producers have written {} between those of the copy, or a broker has stored a delayed batch twice",
            counted(foreign, "record")
        );
    }
    let offsets = match state.keeps_offsets() {
        true => "",
        false => ". Offsets differ in the copy, so the offsets of consumer groups don't apply to it",
    };
    eprintln!(
        "copied {} of {} in {:.1} s{offsets}",
        counted(state.records(), "record"),
        counted(state.partitions.len(), "partition"),
        time.as_secs_f64()
    );
}
