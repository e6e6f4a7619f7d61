//! `topicfs restore`: prints the plan of a restore, and with `--execute` performs it.

use std::process::ExitCode;
use std::time::Instant;

use anyhow::{Context as _, bail, ensure};
use serde_json::{Value, json};

use super::args::RestoreArgs;
use super::columns::{self, cell};
use super::earlier_runs::EarlierRuns;
use super::job::{Interruption, load_sides, print_faults};
use super::local_time;
use super::ls::with_unit;
use super::messages::{counted, result_bytes};
use super::paths::want_only;
use super::report::print_json;
use super::restore_steps::Steps;
use super::status::FOUND_WRONG;
use crate::archive::backup::manifest::Verdict;
use crate::config::Config;
use crate::jobs::backup::rescues::affected_topics;
use crate::jobs::destination::{Destination, brokers_for_appending};
use crate::jobs::observer::{Observer, with_causes};
use crate::jobs::renames::Renames;
use crate::jobs::restore::configs::listed;
use crate::jobs::restore::execution::Outcome;
use crate::jobs::restore::plan::{Plan, Remarks, Request, Restore, Stage, Step, TopicPlan};
use crate::jobs::selection::{Selection, some_of};
use crate::mount::sys;
use crate::opened::time_names::Clock;
use crate::opened::typed_times::argument;
use crate::reader::opening::open_uncached;
use crate::view::formats::record_json::iso;

/// One slow core of a new broker checks about so many fillers.
const FILLERS_PER_SECOND: u64 = 8_000_000;

pub(super) fn run(args: &RestoreArgs) -> anyhow::Result<ExitCode> {
    sys::share_arenas(2);
    let interruption = if args.execute { Interruption::catch()? } else { Interruption::default() };
    let begun = Instant::now();
    let [(source_spec, mut source_config), (spec, config)] =
        load_sides(&args.options, &args.source, &args.destination)?;
    local_time::note_bounds(
        &source_config.options,
        "",
        args.from.iter().chain(&args.to).chain(&source_config.options.archives.as_of),
    );
    let mut request = request(args, &source_config)?;
    sys::raise_open_files_limit();
    // A directory is refused, so none is locked.
    let destination = Destination::new(&spec, &config, brokers_for_appending(&spec, &config)?, Vec::new());
    want_only(&mut source_config.options, &args.selection.topics);
    let source = open_uncached(&source_spec, &source_config)?;
    if args.affected {
        let run = source
            .source
            .backup()
            .context("--affected needs a backup as SOURCE, as in BACKUP/history-to-42")?;
        let topics = affected_topics(run, &request.selection)?;
        ensure!(
            !topics.is_empty(),
            "--affected: no selected topic has lost records after run {}",
            run.stamp.number
        );
        request.selection.within = Some(topics);
    }
    let advice = source.source.backup().map(|run| {
        let is_accepted = |other| {
            is_accepted(args, &run.runs.address_of(other), &source_config, &destination).unwrap_or(false)
        };
        EarlierRuns::find(args, &request, run, is_accepted)
    });
    let advice = advice.transpose()?.unwrap_or_default();
    request.leaves_loss = advice.reminder().is_some();
    if let Some(run) = source.source.backup().filter(|_| !args.report.json) {
        println!("{} was taken at {}", run.address(), cell(iso(run.stamp.time_ms.0)));
        advice.print();
    }
    let wording = Steps { args, run: source.source.backup().cloned() };
    let outcome = interruption.observe(|observer| {
        let restore = Restore::new(source.into(), &destination, &request, observer)?;
        let plan = match restore.plan() {
            // If the topics are gone, their rescue is all that the plan has to say.
            Err(error) if args.report.json && !advice.advice.is_empty() => {
                Plan::refused(Remarks::default(), with_causes(&error))
            }
            plan => plan?,
        };
        if args.report.json {
            print_json(&json!({"plan": json_of(&plan, &request, &wording, &advice)}));
        } else if plan.remarks.cold_keys.is_empty() {
            print_plan(&plan, args);
            print_offsets(&plan, &request);
            print_transactions(&plan);
            print_unread(&plan);
            print_caveats(&plan, &wording);
        }
        if !plan.remarks.obstacles.is_empty() {
            print_faults("refused", &plan.remarks.obstacles);
            bail!("nothing is changed");
        }
        if args.execute {
            restore.execute(plan)
        } else {
            Ok(Outcome {
                faults: plan.remarks.faults.into_iter().chain(plan.remarks.unread).collect(),
                ..Outcome::default()
            })
        }
    });
    interruption.obey();
    let Outcome { records, groups, faults, steps } = outcome?;
    let steps = Vec::from_iter(advice.reminder().map(Step::Needed).into_iter().chain(steps));
    print_faults("not restored", &faults);
    if args.execute && args.report.json {
        let steps = wording.all(&steps);
        print_json(
            &json!({"result": {"records": records, "groups": groups, "faults": faults, "next_steps": steps}}),
        );
    } else if args.execute {
        eprintln!(
            "restored {} and {} in {:.1} s",
            counted(records, "record"),
            counted(groups, "group"),
            begun.elapsed().as_secs_f64()
        );
        println!("next steps:");
        for (number, step) in (1..).zip(wording.shown(&steps)) {
            println!("{number}. {step}");
        }
    } else {
        eprintln!("topicfs: nothing is changed; --execute performs this plan");
    }
    Ok(ExitCode::from(if faults.is_empty() { 0 } else { FOUND_WRONG }))
}

/// Whether the plan of the same restore from another `run` has no obstacle.
fn is_accepted(
    args: &RestoreArgs,
    run: &str,
    config: &Config,
    destination: &Destination<'_>,
) -> anyhow::Result<bool> {
    let mut config = config.clone();
    config.options.archives.as_of = None;
    let request = Request { resume: false, scans_all: false, ..request(args, &config)? };
    let silent = Observer { on_event: &|_| (), is_stopped: &|| false };
    Ok(Restore::new(open_uncached(run, &config)?.into(), destination, &request, silent)?.is_accepted())
}

fn request(args: &RestoreArgs, config: &Config) -> anyhow::Result<Request> {
    let options = &config.options;
    // For other commands, a bare number is an offset.
    let time = |flag: &str, text: &String| {
        let parsed = argument(text, &Clock::now(options.of_topic("").timezone))
            .filter(|_| text.parse::<u64>().is_err());
        parsed.with_context(|| {
            format!("{flag} {text}: expected a time such as 2026-11-28T10:05 or @1795391861")
        })
    };
    let from = args.from.as_ref().map(|text| time("--from", text)).transpose()?;
    let to = args.to.as_ref().map(|text| time("--to", text)).transpose()?;
    ensure!(from.zip(to).is_none_or(|(from, to)| from < to), "--from must be earlier than --to");
    let only = args.only.as_deref().map(|stage| match stage {
        "topics" => Stage::Topics,
        "groups" => Stage::Groups,
        _ => Stage::Acls,
    });
    Ok(Request {
        selection: Selection::new(&args.selection.topics, &args.selection.exclude)?,
        renames: Renames::new(&args.rename)?,
        from,
        to,
        replicas: args.replicas,
        resume: args.resume,
        restores_groups: !args.no_groups,
        registers_schemas: args.register_schemas,
        restores_acls: args.acls || only == Some(Stage::Acls),
        allows_expired: (!args.allow_expired.is_empty())
            .then(|| Selection::new(&args.allow_expired, &[]))
            .transpose()?,
        offsets_file: args.offsets_file.clone(),
        keeps_offsets: args.keep_offsets,
        cuts_disks: args.cut,
        is_interim: args.interim,
        only,
        shard: args.shard,
        scans_all: args.scan,
        leaves_loss: false,
    })
}

fn json_of(plan: &Plan, request: &Request, wording: &Steps<'_>, advice: &EarlierRuns) -> Value {
    let of_topic =
        |topic @ TopicPlan { source, name, description, target, extent, filling, .. }: &TopicPlan| {
            json!({
                "topic": name,
                "source_topic": source.topic,
                "exists": target.present_partitions.is_some(),
                "partitions": description.partitions,
                "replicas": target.replicas,
                "offsets": topic.offsets(),
                "configs": target.configs,
                "configs_during_load": target.loading,
                "overdue_records": extent.overdue,
                "older_records_left_out": extent.older_left_out,
                "cut_records": extent.cut_records,
                "unread_bytes": extent.unread_bytes,
                "offsets_change": if request.keeps_offsets { !filling.exact_from.is_empty() } else { extent.is_moved },
                "fillers": filling.count,
                "exact_from": filling.exact_from,
                "new_schemas": Vec::from_iter(topic.conflicts.iter().map(|conflict| conflict.id.to_string())),
            })
        };
    json!({
        "topics": Vec::from_iter(plan.topics.iter().map(of_topic)),
        "groups": plan.groups(),
        "acls": Vec::from_iter(plan.acls.iter().map(ToString::to_string)),
        "transactions": plan.verdict,
        "earlier_runs": advice.advice,
        "gone_topics": advice.gone_topics,
        "cold_keys": plan.remarks.cold_keys,
        "unchecked": plan.remarks.unchecked,
        "obstacles": plan.remarks.obstacles,
        "faults": Vec::from_iter(plan.remarks.faults.iter().chain(&plan.remarks.unread)),
        "next_steps": wording.all(&plan.outside),
    })
}

fn print_plan(plan: &Plan, args: &RestoreArgs) {
    let row = |topic @ TopicPlan { source, name, description, target, .. }: &TopicPlan| {
        vec![
            if source.topic == *name { name.clone() } else { format!("{}={name}", source.topic) },
            if target.present_partitions.is_some() { "fill" } else { "create" }.to_owned(),
            description.partitions.to_string(),
            cell(target.replicas),
            topic.offsets().to_string(),
            listed(&target.configs),
        ]
    };
    result_bytes(columns::table(
        &["TOPIC", "ACTION", "PARTITIONS", "REPLICAS", "OFFSETS", "CONFIGURATION"],
        plan.topics.iter().map(row),
    ));
    let groups = plan.groups();
    if args.verbose || groups.len() < 2 {
        for (group, offsets) in groups {
            println!("the group {group} gets {}", counted(offsets, "offset"));
        }
    } else {
        println!(
            "{} groups get their offsets: {}",
            groups.len(),
            some_of(&Vec::from_iter(groups.into_keys()))
        );
    }
    for TopicPlan { name, target, extent, conflicts, .. } in &plan.topics {
        if !target.loading.is_empty() {
            println!("{name}: during the load it has {}", listed(&target.loading));
        }
        if extent.overdue > 0 {
            println!(
                "{name}: retention may delete {} that had passed its limit in the source too",
                counted(extent.overdue, "record")
            );
        }
        if extent.older_left_out > 0 {
            println!(
                "{name}: --to leaves out {} stored after a newer one",
                counted(extent.older_left_out, "older record")
            );
        }
        for conflict in conflicts.iter().filter(|_| plan.remarks.obstacles.is_empty()) {
            println!("{name}: the schema {} will be registered, and values get its new id", conflict.id);
        }
    }
    for acl in &plan.acls {
        println!("a new ACL: {acl}");
    }
}

/// With `--execute`, the steps come at the end instead.
fn print_caveats(plan: &Plan, wording: &Steps<'_>) {
    if !plan.remarks.obstacles.is_empty() {
        return;
    }
    for step in wording.shown(&plan.outside).iter().filter(|_| !wording.args.execute) {
        println!("afterwards: {step}");
    }
    if wording.args.verbose {
        plan.remarks.unchecked.iter().for_each(|question| println!("not known beforehand: {question}"));
    } else if plan.outside.iter().any(|step| matches!(step, Step::General(_))) {
        println!("--verbose adds general caveats, such as for programs that keep state outside Kafka");
    } else if !plan.remarks.unchecked.is_empty() {
        println!("--verbose adds what the plan can't check");
    }
}

fn print_offsets(plan: &Plan, request: &Request) {
    if !request.keeps_offsets {
        let moved = Vec::from_iter(
            plan.topics.iter().filter(|topic| topic.extent.is_moved).map(|topic| topic.name.as_str()),
        );
        if !moved.is_empty() {
            println!(
                "offsets change in {}; --keep-offsets keeps them, and --offsets-file maps them",
                some_of(&moved)
            );
        }
    } else if plan.remarks.obstacles.is_empty() {
        for TopicPlan { name, filling, .. } in &plan.topics {
            for (partition, offset) in &filling.exact_from {
                println!("{name}/{partition} has gaps, so its offsets are exact from {offset} on");
            }
        }
        let count = plan.topics.iter().map(|topic| topic.filling.count).fold(0, u64::saturating_add);
        let bytes = plan.topics.iter().map(|topic| topic.filling.bytes).fold(0, u64::saturating_add);
        println!("partitions without gaps keep all their offsets");
        println!(
            "filling takes {} (written to skip offsets, then deleted), {} of traffic to each replica, and about {} s of broker CPU time",
            counted(count, "filler record"),
            with_unit(bytes),
            count.div_ceil(FILLERS_PER_SECOND)
        );
    }
}

fn print_unread(plan: &Plan) {
    if let bytes @ 1.. = plan.topics.iter().map(|topic| topic.extent.unread_bytes).sum() {
        println!(
            "the plan has not read {} of segments, and relies on the backup's metadata for them. The load \
             reports corrupt ones, and --scan finds them now",
            with_unit(bytes)
        );
    }
}

fn print_transactions(plan: &Plan) {
    for TopicPlan { name, extent, .. } in plan.topics.iter().filter(|topic| topic.extent.cut_records > 0) {
        println!(
            "{name}: the cut leaves out {} of unfinished transactions",
            counted(extent.cut_records, "record")
        );
    }
    match &plan.verdict {
        Verdict::Unknown { reason } => println!("transaction consistency not guaranteed: {reason}"),
        verdict @ Verdict::Consistent { .. } => println!("transactions: {verdict}"),
    }
}
