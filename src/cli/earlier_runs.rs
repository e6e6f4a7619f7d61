//! The advice at the top of a restore's plan: the earlier runs that have what the chosen one lacks, and the commands that restore them.

use std::collections::{BTreeSet, HashMap};

use serde::Serialize;

use super::args::RestoreArgs;
use super::columns;
use super::messages::counted;
use super::restore_steps::{option_words, source_with_view, without_as_of};
use super::source_losses::describe;
use crate::format::names::MAX_TOPIC_LEN;
use crate::jobs::backup::earlier_runs::{Chosen, EarlierRun, Lack, Reason};
use crate::jobs::selection::{Selection, some_of};
use crate::log::LogError;
use crate::log::backup::names::{HISTORY, RunNumber, shown_run};
use crate::log::backup::opening::OpenRun;
use crate::log::backup::topics::LossKind;
use crate::units::printable::quoted;
use crate::write::append::now;

/// Routine deletions must not hide a truncation, so this limit applies to each kind.
const MAX_PRINTED: usize = 2;
/// The one kind of advice that knows of no accident.
const OLDER_RECORDS: &str = "older_records";

#[derive(Serialize)]
pub(super) struct Advice {
    run: RunNumber,
    kind: &'static str,
    /// The flaw of the chosen run.
    reason: String,
    /// What the command restores, and what it doesn't.
    effect: String,
    /// It only prints a plan.
    command: String,
}

/// A restore as the user has typed it.
struct Typed<'a> {
    args: &'a RestoreArgs,
    run: &'a OpenRun,
}

/// Returns the most urgent advice first.
pub(super) fn advise(
    args: &RestoreArgs,
    run: &OpenRun,
    selection: &Selection,
) -> Result<Vec<Advice>, LogError> {
    let Some(chosen) = Chosen::new(run, selection) else { return Ok(Vec::new()) };
    let typed = Typed { args, run };
    let mut all = Vec::from_iter(chosen.earlier_runs()?.iter().map(|earlier| typed.advice(earlier)));
    let unjudged = chosen.unjudged_topics();
    if let Some(&last) = unjudged.values().max() {
        let topics = Vec::from_iter(unjudged.into_keys());
        all.push(Advice {
            run: last,
            kind: OLDER_RECORDS,
            reason: format!(
                "the runs up to run {last} may have older records of {}. The backup can't tell whether they have simply expired",
                some_of(&topics)
            ),
            effect: "If you miss records, restore their topic from all runs, under another name, for example".to_owned(),
            command: typed.beside(HISTORY, &topics[..1]),
        });
    }
    Ok(all)
}

pub(super) fn print(all: &[Advice]) {
    let mut counts = HashMap::new();
    let mut unprinted = 0_usize;
    for Advice { kind, reason, effect, command, .. } in all {
        let count = counts.entry(kind).or_insert(0);
        *count += 1;
        if *count <= MAX_PRINTED {
            println!("{reason}.");
            println!("  {effect}:");
            println!("    {command}");
        } else {
            unprinted += 1;
        }
    }
    if unprinted > 0 {
        println!("--json also lists {} with records that this one lacks", counted(unprinted, "older run"));
    }
}

/// The top of the plan has long scrolled away when the load ends.
pub(super) fn reminder(all: &[Advice]) -> Option<String> {
    let Advice { run, reason, command, .. } = all.first().filter(|first| first.kind != OLDER_RECORDS)?;
    Some(format!("Decide whether you need run {run}, since {reason}. Its plan: {command}"))
}

impl Typed<'_> {
    fn advice(&self, EarlierRun { stamp, reason, lacks }: &EarlierRun) -> Advice {
        let own = self.run.stamp.number;
        let age = columns::duration(now().0.saturating_sub(stamp.time_ms.0).max(0) / 1000);
        let earlier = format!("Run {} is {age} old", stamp.number);
        let view = shown_run(stamp.number);
        let lack = describe_lack(lacks.as_ref());
        let instead = |kind, reason, merit| Advice {
            run: stamp.number,
            kind,
            reason,
            effect: format!("{earlier}, and {merit}. {lack}. To restore it instead"),
            command: self.instead(&view),
        };
        let (last_run, losses) = match reason {
            Reason::Incomplete(fault) => {
                return instead("incomplete", format!("run {own} is incomplete: {fault}"), "complete");
            }
            Reason::NoVerdict(doubt) => {
                return instead(
                    "no_verdict",
                    format!("run {own} may have half a transaction: {doubt}"),
                    "consistent",
                );
            }
            Reason::Losses(last_run, losses) => (*last_run, losses),
        };
        let merit = if last_run == stamp.number {
            "has these records".to_owned()
        } else {
            format!("has those of them that existed then. Run {last_run} was removed or can't be read")
        };
        let (kind, opening) = if losses.iter().any(|loss| loss.kind == LossKind::Truncation) {
            ("truncation", "To get them back, restore")
        } else {
            ("deletion", "If the deletion was not intended, restore")
        };
        let (remedy, command) = if *lacks == Some(Lack::default()) {
            ("that run instead", self.instead(&view))
        } else {
            let topics: BTreeSet<_> = losses.iter().map(|loss| loss.topic.as_str()).collect();
            (
                "only the affected topics from it, under other names, in addition to this plan",
                self.beside(&view, &Vec::from_iter(topics)),
            )
        };
        Advice {
            run: stamp.number,
            kind,
            reason: format!("run {own} lacks records: {}", describe(last_run, losses)),
            effect: format!("{earlier}, and {merit}. {lack}. {opening} {remedy}"),
            command,
        }
    }

    /// Returns the same restore from another run.
    fn instead(&self, view: &str) -> String {
        let args = self.args;
        let mut flags =
            Vec::from_iter(args.selection.exclude.iter().map(|topic| with_value("--exclude", topic)));
        flags.extend(args.rename.iter().map(|(old, new)| with_value("--rename", &format!("{old}={new}"))));
        flags.extend(args.allow_expired.iter().map(|topic| format!("--allow-expired={}", quoted(topic))));
        flags.extend(args.to.iter().map(|time| with_value("--to", time)));
        flags.extend(args.only.iter().map(|stage| with_value("--only", stage)));
        flags.extend(
            args.offsets_file.iter().map(|path| with_value("--offsets-file", &path.to_string_lossy())),
        );
        let switches = [
            ("--no-groups", args.no_groups),
            ("--keep-offsets", args.keep_offsets),
            ("--interim", args.interim),
            ("--acls", args.acls),
        ];
        flags.extend(switches.into_iter().filter(|(_, is_set)| *is_set).map(|(flag, _)| flag.to_owned()));
        self.command(view, &Vec::from_iter(args.selection.topics.iter().map(String::as_str)), flags)
    }

    /// Returns a restore into new topics. These get no retention, which would delete old records at once.
    fn beside(&self, view: &str, topics: &[&str]) -> String {
        let room = MAX_TOPIC_LEN - 1 - view.len();
        let mut flags = Vec::from_iter(
            topics.iter().map(|topic| with_value("--rename", &format!("{topic}={topic:.room$}-{view}"))),
        );
        flags.push("--no-groups -o retention.ms=-1,retention.bytes=-1".to_owned());
        self.command(view, topics, flags)
    }

    /// `flags` are quoted for a shell.
    fn command(&self, view: &str, topics: &[&str], flags: Vec<String>) -> String {
        let RestoreArgs { source, destination, options, replicas, register_schemas, .. } = self.args;
        let operands = [source_with_view(source, self.run, view), destination.clone()];
        let operands =
            Vec::from_iter(operands.iter().map(String::as_str).chain(topics.iter().copied()).map(quoted))
                .join(" ");
        let mut words = option_words(&without_as_of(options));
        words.extend(replicas.iter().map(|count| format!("--replicas {count}")));
        words.extend(register_schemas.then(|| "--register-schemas".to_owned()));
        words.extend(flags);
        if topics.iter().any(|topic| topic.starts_with('-')) {
            words.push(format!("-- {operands}"));
        } else {
            words.insert(0, operands);
        }
        format!("topicfs restore {}", words.join(" "))
    }
}

fn with_value(flag: &str, value: &str) -> String {
    format!("{flag}{}{}", if value.starts_with('-') { '=' } else { ' ' }, quoted(value))
}

fn describe_lack(lack: Option<&Lack>) -> String {
    const LATER: &str = "later commits of groups";
    match lack {
        None => "It lacks all newer records".to_owned(),
        Some(Lack { records: 0, partitions: 0 }) => format!("It lacks no newer record, only any {LATER}"),
        Some(Lack { records, partitions: 0 }) => {
            format!("It lacks up to {}, and {LATER}", counted(*records, "newer record"))
        }
        Some(Lack { records, partitions }) => {
            format!(
                "It lacks {}, up to {}, and {LATER}",
                counted(*partitions, "partition"),
                counted(*records, "newer record")
            )
        }
    }
}
