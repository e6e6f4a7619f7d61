//! The advice at the top of a restore's plan: the earlier runs that have what the chosen one lacks, and the commands that restore them.

use std::collections::{BTreeSet, HashMap};

use serde::Serialize;

use super::args::RestoreArgs;
use super::columns;
use super::ls::with_unit;
use super::messages::counted;
use super::restore_steps::{option_words, rename_flag, source_with_view, with_value, without_as_of};
use super::source_losses::describe;
use crate::archive::backup::names::{RunNumber, history_to, shown_run};
use crate::archive::backup::opening::OpenRun;
use crate::archive::backup::topics::{LossKind, Stamp};
use crate::format::names::MAX_TOPIC_LEN;
use crate::jobs::backup::earlier_runs::{Chosen, Gain, Lack, Replacement};
use crate::jobs::backup::rescues::Rescue;
use crate::jobs::renames;
use crate::jobs::restore::plan::{MAX_LISTED_TOPICS, Request};
use crate::jobs::selection::some_of;
use crate::log::LogError;
use crate::log::pattern::Pattern;
use crate::log::wanted::WantedTopics;
use crate::units::printable::quoted;
use crate::write::append::now;

/// Routine deletions must not hide a truncation, so this limit applies to each kind.
const MAX_PRINTED: usize = 2;
/// The one kind of advice that knows of no accident.
const OLDER_RECORDS: &str = "older_records";
/// Nothing may delete a rescued record. A cut would leave records to a later run, which no longer has them.
const RESCUE_FLAGS: &str = "--no-groups -o cleanup.policy=delete,retention.ms=-1,retention.bytes=-1,nocut";

/// All that the plan says about the other runs of its backup.
#[derive(Default)]
pub(super) struct EarlierRuns {
    /// The most urgent is first.
    pub(super) advice: Vec<Advice>,
    /// The selected topics that only earlier runs have.
    pub(super) gone_topics: Vec<String>,
}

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
    /// Whether the command adds topics under other names. Otherwise it takes the place of the user's own.
    is_rescue: bool,
    /// The topics of a rescue, and the size of their segments if that is known.
    topics: Vec<String>,
    bytes: Option<u64>,
    #[serde(skip)]
    is_printed: bool,
}

/// A restore as the user has typed it.
struct Typed<'a> {
    args: &'a RestoreArgs,
    run: &'a OpenRun,
    chosen: &'a Chosen<'a>,
}

impl EarlierRuns {
    /// `is_accepted` says whether the destination would take the same restore from another run.
    pub(super) fn find(
        args: &RestoreArgs,
        request: &Request,
        run: &OpenRun,
        is_accepted: impl Fn(RunNumber) -> bool,
    ) -> Result<Self, LogError> {
        let Some(chosen) = &Chosen::new(run, &request.selection) else { return Ok(Self::default()) };
        let (typed, rescues) = (Typed { args, run, chosen }, chosen.rescues()?);
        let (mut advice, mut counts) = (Vec::new(), HashMap::new());
        for rescue in &rescues {
            let count = counts.entry(name_of(rescue.kind())).or_insert(0);
            *count += 1;
            advice.push(typed.rescue(rescue, *count <= MAX_PRINTED));
        }
        // Once the load has begun, the destination takes no other run.
        if !args.execute && !args.affected && args.shard.is_none() {
            let first = rescues.first();
            let before_accident = first.map(|rescue| chosen.before_accident(rescue)).transpose()?.flatten();
            let others = before_accident.into_iter().chain(chosen.before_flaw()?);
            advice.extend(
                others
                    .filter(|other| is_accepted(other.stamp.number))
                    .map(|other| typed.replacement(&other, first)),
            );
        }
        if !run.is_history() || !request.is_beside(chosen.selected().map(|(name, _)| name)) {
            advice.extend(typed.older_records());
        }
        Ok(Self { advice, gone_topics: chosen.gone_topics().into_iter().map(str::to_owned).collect() })
    }

    pub(super) fn print(&self) {
        let mut last_reason = None;
        for Advice { reason, effect, command, .. } in self.advice.iter().filter(|advice| advice.is_printed) {
            if last_reason.replace(reason) != Some(reason) {
                println!("{reason}.");
            }
            println!("  {effect}:");
            println!("    {command}");
        }
        if let unprinted @ 1.. = self.advice.iter().filter(|advice| !advice.is_printed).count() {
            println!(
                "--json also lists {} with records that this one lacks",
                counted(unprinted, "older run")
            );
        }
        let rescued = BTreeSet::from_iter(self.advice.iter().flat_map(|advice| &advice.topics));
        let others = Vec::from_iter(
            self.gone_topics.iter().filter(|name| !rescued.contains(name)).map(String::as_str),
        );
        if !others.is_empty() {
            println!(
                "only earlier runs have {}. The plan for such a TOPIC shows how to get it back",
                some_of(&others)
            );
        }
    }

    /// Returns the first step after the load, if a known loss is left. The top of the plan has long scrolled away by then.
    pub(super) fn reminder(&self) -> Option<String> {
        let Advice { run, reason, command, .. } =
            self.advice.first().filter(|first| first.is_rescue && first.kind != OLDER_RECORDS)?;
        Some(format!(
            "Decide whether you need the records up to run {run}, since {reason}. Their plan: {command}"
        ))
    }
}

impl Typed<'_> {
    fn rescue(&self, rescue: &Rescue, is_printed: bool) -> Advice {
        let (end, age) = (rescue.end.number, age_of(rescue.end));
        let merit = if !self.run.runs.kept.contains(end) {
            format!("Run {end} is {age} old and removed, but its last state has these records")
        } else if let Some(later) = rescue.losses.iter().find(|loss| loss.last_run > end) {
            format!(
                "Run {} was removed or can't be read. Run {end} is {age} old, and has the records that existed then",
                later.last_run
            )
        } else {
            format!("Run {end} is {age} old, and its history has these records")
        };
        let opening = match rescue.kind() {
            LossKind::Deletion | LossKind::Gone => "If the deletion was not intended",
            LossKind::Truncation | LossKind::Recreation => "To get them back",
        };
        let effect =
            format!("{merit}. {opening}, restore that history under other names, in addition to this plan");
        Advice {
            kind: name_of(rescue.kind()),
            reason: self.reason_for(rescue),
            ..self.history(end, &rescue.topics(), &effect, is_printed)
        }
    }

    fn reason_for(&self, rescue: &Rescue) -> String {
        format!("run {} lacks records: {}", self.run.stamp.number, describe(&rescue.losses))
    }

    fn older_records(&self) -> Option<Advice> {
        let unjudged = self.chosen.unjudged_topics();
        let (last, topics) = (*unjudged.values().max()?, Vec::from_iter(unjudged.into_keys()));
        let listed = BTreeSet::from_iter(topics.iter().copied().take(MAX_LISTED_TOPICS));
        let example = if listed.len() < topics.len() { ", as this example does for some topics" } else { "" };
        let effect = format!("If you miss records, restore their history under other names{example}");
        let reason = format!(
            "the runs up to run {last} may have older records of {}. The backup can't tell whether retention or compaction was meant to remove them",
            some_of(&topics)
        );
        Some(Advice {
            run: last,
            kind: OLDER_RECORDS,
            reason,
            ..self.history(self.run.stamp.number, &listed, &effect, true)
        })
    }

    /// Returns the one recipe of all rescues. The caller adds the kind and the reason.
    fn history(&self, end: RunNumber, topics: &BTreeSet<&str>, effect: &str, is_printed: bool) -> Advice {
        let wanted = WantedTopics {
            named: topics.iter().map(|name| (*name).to_owned()).collect(),
            schemas: String::new(),
        };
        // Opening a history takes memory, which a load may need.
        let bytes =
            (is_printed && !self.args.execute).then(|| self.run.history_bytes(end, &wanted)).flatten();
        let size = bytes
            .map_or_else(|| "It may be large".to_owned(), |bytes| format!("It has {}", with_unit(bytes)));
        let erased = if self.chosen.may_be_compacted(topics) {
            "Expired records and values that the log cleaner has erased"
        } else {
            "Expired records"
        };
        Advice {
            run: end,
            kind: "",
            reason: String::new(),
            effect: format!(
                "{effect}. {size}, and a flag such as --from last-7d limits it. {erased} return too"
            ),
            command: self.beside(end, topics),
            is_rescue: true,
            topics: wanted.named,
            bytes,
            is_printed,
        }
    }

    /// `accident` is the rescue that a gain of lost records belongs to.
    fn replacement(
        &self,
        Replacement { stamp, gain, lack }: &Replacement,
        accident: Option<&Rescue>,
    ) -> Advice {
        let own = self.run.stamp.number;
        let up_to = |records| format!("up to {}", counted(records, "record"));
        let (kind, reason, gain) = match (gain, accident) {
            (Gain::Lost(records), Some(rescue)) => (
                name_of(rescue.kind()),
                self.reason_for(rescue),
                format!("{} that the source has lost", up_to(*records)),
            ),
            (Gain::Lost(records) | Gain::Missing(records), _) => (
                "incomplete",
                format!("run {own} is incomplete"),
                format!("{} that run {own} lacks", up_to(*records)),
            ),
            (Gain::Cut(doubt), _) => (
                "no_verdict",
                format!("run {own} may have half a transaction: {doubt}"),
                "a consistent cut".to_owned(),
            ),
        };
        Advice {
            run: stamp.number,
            kind,
            reason,
            effect: format!(
                "Run {} is {} old, and gains {gain}. {}. To restore it instead",
                stamp.number,
                age_of(*stamp),
                describe_lack(lack)
            ),
            command: self.instead(&shown_run(stamp.number)),
            is_rescue: false,
            topics: Vec::new(),
            bytes: None,
            is_printed: true,
        }
    }

    /// Returns the same restore from another run.
    fn instead(&self, view: &str) -> String {
        let args = self.args;
        let mut flags =
            Vec::from_iter(args.selection.exclude.iter().map(|topic| with_value("--exclude", topic)));
        flags.extend(args.rename.iter().map(|(old, new)| rename_flag(old, new)));
        flags.extend(args.allow_expired.iter().map(|topic| format!("--allow-expired={}", quoted(topic))));
        flags.extend(args.from.iter().map(|time| with_value("--from", time)));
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

    /// Returns a restore of the history up to `end` into new topics.
    fn beside(&self, end: RunNumber, topics: &BTreeSet<&str>) -> String {
        let suffix = format!("-{}", shown_run(end));
        let room = MAX_TOPIC_LEN - suffix.len();
        let spelled = topics.iter().filter(|topic| topics.len() == 1 || topic.len() > room);
        let mut flags =
            Vec::from_iter(spelled.map(|topic| rename_flag(topic, &format!("{topic:.room$}{suffix}"))));
        flags.extend(
            (topics.len() > 1).then(|| rename_flag(renames::ALL, &format!("{}{suffix}", renames::ALL))),
        );
        flags.push(RESCUE_FLAGS.to_owned());
        if topics.len() <= MAX_LISTED_TOPICS {
            return self.command(&history_to(end), &Vec::from_iter(topics.iter().copied()), flags);
        }
        let selection = &self.args.selection;
        flags.insert(0, "--affected".to_owned());
        flags.extend(selection.exclude.iter().map(|topic| with_value("--exclude", topic)));
        // A name that the earlier run lacks would be refused.
        let is_affected = |text: &&str| {
            Pattern::parse(text).is_ok_and(|pattern| topics.iter().any(|topic| pattern.matches_topic(topic)))
        };
        self.command(
            &history_to(end),
            &Vec::from_iter(selection.topics.iter().map(String::as_str).filter(is_affected)),
            flags,
        )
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

const fn name_of(kind: LossKind) -> &'static str {
    match kind {
        LossKind::Truncation => "truncation",
        LossKind::Deletion => "deletion",
        LossKind::Recreation => "recreation",
        LossKind::Gone => "gone",
    }
}

fn age_of(run: Stamp) -> String {
    columns::duration(now().0.saturating_sub(run.time_ms.0).max(0) / 1000)
}

fn describe_lack(lack: &Lack) -> String {
    const LATER: &str = "later commits of groups";
    match lack {
        Lack { records: 0, partitions: 0 } => {
            "It has all the records of the newest run. Its consumer group offsets are older".to_owned()
        }
        Lack { records, partitions: 0 } => {
            format!("It lacks up to {}, and {LATER}", counted(*records, "newer record"))
        }
        Lack { records, partitions } => {
            format!(
                "It lacks {}, up to {}, and {LATER}",
                counted(*partitions, "partition"),
                counted(*records, "newer record")
            )
        }
    }
}
