//! `topicfs diff`: compares two copies of partitions.

use std::fmt::Write as _;
use std::io::Write as _;
use std::process::ExitCode;

use serde_json::{Value, json};

use super::args::{DiffArgs, ReportFormat};
use super::diff_pairs::{Pairing, check_apart};
use super::diff_records;
use super::messages::counted;
use super::named::{Named, Partitions};
use super::output::Stdout;
use super::source_losses;
use super::status::{COULD_NOT_RUN, FOUND_WRONG};
use crate::catalog::Catalog;
use crate::config::WrittenBy;
use crate::inspect::diff::exchange::PredictedTruncation;
use crate::inspect::diff::{Comparison, Copy, Count, Divergence};
use crate::jobs::observer::path_of;
use crate::log::LogError;
use crate::log::derived::epochs::Epochs;
use crate::log::partition::Partition;
use crate::opened::options::Options;
use crate::reader::opening;
use crate::threads::progress::{Step, Total};
use crate::threads::side_by_side::Crew;
use crate::units::LeaderEpoch;
use crate::units::printable::{Printable, escape_json};

/// The names of the two copies in the report.
const NAMES: [&str; 2] = ["A", "B"];

pub(super) fn run(args: &DiffArgs) -> anyhow::Result<ExitCode> {
    let pairing = Pairing::new(args)?;
    let named = &pairing.named;
    let sides = open_both(args, &pairing)?;
    for run in sides.iter().filter_map(|(source, _)| source.backup()) {
        source_losses::report_of_run(run, named);
    }
    if args.ignore_offsets {
        return diff_records::run(
            args,
            &pairing,
            &sides.map(|(source, options)| opening::uncached(source, options)),
        );
    }
    let sources = sides.map(|(source, _)| source);
    let specs = [&args.a, &args.b].map(|spec| Printable(spec).to_string());
    let everything = Named::new(&[])?;
    let [a, b] = pairing.select(sources.each_ref(), |source| partitions(source, &everything))?;
    check_apart(args, sources.each_ref(), [&a, &b])?;
    for source in sources.iter().filter(|source| source.data_directories().next().is_some()) {
        named.warn_of_abandoned(source, "not compared");
    }
    let is_one_partition =
        |source: &Catalog| source.has_local_files() && source.data_directories().next().is_none();
    let are_alone = sources.iter().all(is_one_partition) && a.len() == 1 && b.len() == 1;
    let pairs = if are_alone { pair(&a, &b) } else { pairs(&a, &b) };
    let step = Step::begin("comparing", Total::Partitions(pairs.len() as u64));
    let mut code = 0;
    let crew = if sources.iter().any(Catalog::has_far_files) { Crew::FOR_REQUESTS } else { Crew::of(1) };
    let compare = |(name, pair): &Pair<'_>| {
        step.set_label(name);
        (name.clone(), report(name, *pair, args.format, specs.each_ref().map(String::as_str)))
    };
    crew.each(&pairs, compare, |(name, compared)| {
        match compared {
            Ok((text, are_equal)) => {
                Stdout.write_all(text.as_bytes())?;
                code = code.max(if are_equal { 0 } else { FOUND_WRONG });
            }
            Err(error) => {
                eprintln!("topicfs: {name}: {error}");
                code = COULD_NOT_RUN;
            }
        }
        step.advance(1);
        std::io::Result::Ok(())
    })?;
    Ok(ExitCode::from(code))
}

/// `as_of` applies to each source that is a backup, and at least one must be.
fn open_both(args: &DiffArgs, pairing: &Pairing) -> anyhow::Result<[(Catalog, Options); 2]> {
    let common = args.options.load(WrittenBy::Person)?;
    let open = |spec: &str, topics: &[String]| {
        let (spec, config) = args.options.resolve(spec, &common)?;
        let mut options = config.into_owned().options;
        super::paths::want_only(&mut options, topics);
        let access = opening::archive_access(&options);
        options.archives.as_of.take_if(|_| common.options.archives.as_of.is_some());
        anyhow::Ok((options.open_source(&spec, &access)?, options))
    };
    let in_b = |name: &String| pairing.renames.new_name(name.split('/').next().unwrap_or(name));
    let sides =
        [open(&args.a, &args.partitions)?, open(&args.b, &Vec::from_iter(args.partitions.iter().map(in_b)))?];
    if sides.iter().all(|(source, _)| source.backup().is_none()) {
        common.options.archives.refuse_as_of()?;
    }
    Ok(sides)
}

/// Compares the copies of a partition. Returns the report, and whether they are equal.
fn report(
    name: &str,
    pair: [Option<&Partition>; 2],
    format: ReportFormat,
    specs: [&str; 2],
) -> Result<(String, bool), LogError> {
    let line = |json: Value| format!("{}\n", escape_json(&json.to_string()));
    let [Some(a), Some(b)] = pair else {
        pair.into_iter().flatten().try_for_each(|only| only.segments().map(drop))?;
        let which = NAMES[usize::from(pair[0].is_none())];
        let text = match format {
            ReportFormat::Text => format!("{name}: only in {which}\n"),
            ReportFormat::Json => line(json!({"partition": name, "only_in": which})),
        };
        return Ok((text, false));
    };
    let compared = Comparison::new(a, b)?;
    let text = match format {
        ReportFormat::Text => text_of(name, &compared, specs, [a, b]),
        ReportFormat::Json => line(json_of(name, &compared)),
    };
    Ok((text, compared.are_equal()))
}

/// The name of a partition, and its copies in the two sources.
type Pair<'a> = (String, [Option<&'a Partition>; 2]);

/// The selected partitions of a source. If the source is a single partition directory, it is compared
/// whatever its suffix is: `-future` is a copy that is being moved to another disk, `-delete` and `-stray`
/// were set aside.
fn partitions(source: &Catalog, named: &Named) -> Partitions {
    if source.data_directories().next().is_some() {
        return named.partitions(source);
    }
    named.among(source.tree().topics.values().flatten())
}

/// Pairs the partitions of both sources by name.
fn pairs<'a>(a: &'a Partitions, b: &'a Partitions) -> Vec<Pair<'a>> {
    let mut names: Vec<&String> = a.keys().chain(b.keys()).collect();
    names.sort_unstable();
    names.dedup();
    let of = |name: &String| [a, b].map(|all| all.get(name).map(|partition| &**partition));
    names.into_iter().map(|name| (name.clone(), of(name))).collect()
}

/// Pairs two partition directories or segments that the user named directly, even if their names differ.
fn pair<'a>(a: &'a Partitions, b: &'a Partitions) -> Vec<Pair<'a>> {
    match (a.first_key_value(), b.values().next()) {
        (Some((name, one)), Some(other)) => vec![(name.clone(), [Some(one), Some(other)])],
        _ => pairs(a, b),
    }
}

/// The path of a partition in a mount of its source.
fn path(partition: &Partition) -> String {
    format!("{}/{}", partition.name.topic, partition.label)
}

fn text_of(name: &str, compared: &Comparison, specs: [&str; 2], copies: [&Partition; 2]) -> String {
    let paths = copies.map(path);
    let mut text = format!("{name}: {}\n", headline(compared));
    let same = &compared.same;
    if !compared.are_equal() && !same.is_empty() {
        let _ = writeln!(text, "  the same: {}", count(same));
    }
    for (which, copy) in compared.copies.iter().enumerate() {
        let (own, other) = (NAMES[which], NAMES[1 - which]);
        let see = |count: &Count| match count.offsets {
            Some((first, last)) => {
                let (spec, path) = (specs[which], &paths[which]);
                format!("topicfs cat {spec} '{path}/by-offset/{first}..{}.jsonl'", last.next())
            }
            None => String::new(),
        };
        if !copy.only.is_empty() {
            let _ = writeln!(text, "  only in {own}: {}: {}", count(&copy.only), see(&copy.only));
        }
        if !copy.lacking_in_other.is_empty() {
            let lacking = count(&copy.lacking_in_other);
            let _ = writeln!(text, "  missing in {other}, by compaction, deletion or corruption: {lacking}");
        }
        if !copy.in_front_of_other.is_empty() {
            let _ = writeln!(
                text,
                "  before the log start offset of {other}: {}",
                count(&copy.in_front_of_other)
            );
        }
        if copy.damaged > 0 {
            let _ = writeln!(
                text,
                "  {own} is corrupt in {}: see topicfs verify {}",
                counted(copy.damaged, "place"),
                specs[which]
            );
        }
    }
    let [a, b] = &compared.copies;
    if a.epochs != b.epochs {
        for (copy, name) in compared.copies.iter().zip(NAMES) {
            let _ = writeln!(text, "  epochs of {name}: {}", epochs(&copy.epochs));
        }
    }
    if compared.divergence.is_some() && compared.are_replicas == Some(false) {
        text.push_str("  they differ in topic id or partition, so they are not replicas, and their offsets needn't agree\n");
    } else if compared.divergence.is_some() {
        for (which, predicted) in compared.predicted.iter().enumerate() {
            let (own, leader) = (NAMES[which], NAMES[1 - which]);
            let cut = cut(own, &compared.copies[which], predicted);
            let _ = writeln!(text, "  if {leader} leads: {cut}");
            if let Some(offset) = compared.hidden_from(predicted) {
                let command = format!(
                    "topicfs truncate {} {} --to {offset}",
                    specs[which],
                    path_of(&copies[which].name)
                );
                let _ = writeln!(
                    text,
                    "    not enough, since the leader epochs don't show the divergence: {command}"
                );
            }
        }
    }
    text
}

fn headline(compared: &Comparison) -> String {
    let [a, b] = &compared.copies;
    match &compared.divergence {
        Some(Divergence { offset, epochs: [Some(one), Some(other)] }) => {
            format!("they diverge at offset {offset}: epoch {} in A, {} in B", one.0, other.0)
        }
        Some(Divergence { .. }) if b.end <= a.end => format!("B ends at {}, A at {}", b.end, a.end),
        Some(Divergence { .. }) => format!("A ends at {}, B at {}", a.end, b.end),
        None if compared.are_equal() => format!("the same: {}", count(&compared.same)),
        None => "they don't diverge, but records are missing".to_owned(),
    }
}

fn count(count: &Count) -> String {
    let mut text = counted(count.records, "record");
    if count.control_records > 0 {
        text = format!("{text} and {}", counted(count.control_records, "control record"));
    }
    match count.offsets {
        Some((first, last)) if first == last => format!("{text}, offset {first}"),
        Some((first, last)) => format!("{text}, offsets {first} to {last}"),
        None => text,
    }
}

fn epochs(epochs: &Epochs) -> String {
    let entries = epochs.entries().iter();
    let entries: Vec<String> =
        entries.map(|entry| format!("{} from {}", entry.epoch.0, entry.start_offset)).collect();
    if entries.is_empty() { "none".to_owned() } else { entries.join(", ") }
}

/// Describes where a copy would truncate its log as a follower of the other one, and why.
fn cut(name: &str, copy: &Copy, predicted: &PredictedTruncation) -> String {
    let mut text = if predicted.to < copy.end {
        format!("{name} truncates to {}", predicted.to)
    } else {
        format!("{name} truncates nothing")
    };
    for asked in &predicted.queries {
        let (epoch, answer) = (asked.epoch.0, asked.answer.0);
        let _ = write!(text, "; asks for epoch {epoch}, the answer is epoch {answer} to {}", asked.end);
    }
    if predicted.queries.is_empty() {
        text.push_str("; it has no leader epochs, so its high watermark decides");
    }
    if let Some(start) = predicted.begins_at {
        let _ = write!(text, "; then it starts again at {start}, where the leader's log starts");
    }
    text
}

fn json_of(name: &str, compared: &Comparison) -> Value {
    let count = |count: &Count| {
        json!({
            "records": count.records,
            "control_records": count.control_records,
            "first": count.offsets.map(|(first, _)| first.0),
            "last": count.offsets.map(|(_, last)| last.0),
        })
    };
    let epoch = |epoch: Option<LeaderEpoch>| epoch.map(|epoch| epoch.0);
    let copy = |which: usize| {
        let (copy, predicted) = (&compared.copies[which], &compared.predicted[which]);
        let epochs = copy.epochs.entries().iter().map(|entry| json!([entry.epoch.0, entry.start_offset.0]));
        let asked = predicted.queries.iter().map(|asked| {
            json!({"epoch": asked.epoch.0, "answer": asked.answer.0, "end": asked.end.0, "cut": asked.cut.0})
        });
        json!({
            "start": copy.start.0,
            "end": copy.end.0,
            "high_watermark": copy.high_watermark.map(|offset| offset.0),
            "epochs": epochs.collect::<Vec<_>>(),
            "only": count(&copy.only),
            "missing_in_other": count(&copy.lacking_in_other),
            "in_front_of_other": count(&copy.in_front_of_other),
            "damaged": copy.damaged,
            "truncates_to": predicted.to.0,
            "should_truncate_to": compared.hidden_from(predicted).map(|offset| offset.0),
            "begins_at": predicted.begins_at.map(|offset| offset.0),
            "asked": asked.collect::<Vec<_>>(),
        })
    };
    let divergence = compared.divergence.map(|Divergence { offset, epochs: [a, b] }| {
        json!({"offset": offset.0, "epoch_a": epoch(a), "epoch_b": epoch(b)})
    });
    json!({
        "partition": name,
        "equal": compared.are_equal(),
        "replicas": compared.are_replicas,
        "parts": divergence,
        "same": count(&compared.same),
        "a": copy(0),
        "b": copy(1),
    })
}
