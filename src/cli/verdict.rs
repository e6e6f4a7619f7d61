//! Prints the verdict of `topicfs verify` on a broker's next start.

use std::borrow::Cow;
use std::collections::HashSet;

use serde::Serialize;

use super::messages::counted;
use crate::inspect::verify::start::{Config, Effect, Prediction, Verdict, cause_of};

/// The text names so many of the partitions that would be dropped.
const SHOWN_PARTITIONS: usize = 10;

/// A verdict in JSON format. `docs/verify.md` documents the keys.
#[derive(Serialize)]
pub(super) struct Start<'a> {
    config: Cow<'a, str>,
    verdict: &'static str,
    findings: Vec<Finding<'a>>,
    dropped: Vec<Dropped<'a>>,
    unknown: &'a [String],
    advice: &'a [String],
}

#[derive(Serialize)]
struct Finding<'a> {
    file: Cow<'a, str>,
    effect: &'static str,
    cause: &'a str,
    remedy: &'a str,
    commands: &'a [String],
}

#[derive(Serialize)]
struct Dropped<'a> {
    topic: &'a str,
    partition: i32,
    bytes: Option<u64>,
}

/// Prints findings for people. A finding that was printed before the check of the segments is not repeated after it.
#[derive(Default)]
pub(super) struct FindingPrinter {
    printed: HashSet<String>,
}

impl<'a> Start<'a> {
    pub(super) fn new(config: &'a Config, prediction: &'a Prediction) -> Self {
        let findings = prediction.findings.iter().map(|finding| Finding {
            file: finding.file.to_string_lossy(),
            effect: name_of(&finding.effect),
            cause: &finding.cause,
            remedy: &finding.remedy,
            commands: &finding.commands,
        });
        let dropped = prediction.dropped().into_iter();
        let dropped =
            dropped.map(|(name, bytes)| Dropped { topic: &name.topic, partition: name.partition, bytes });
        Self {
            config: config.path.to_string_lossy(),
            verdict: match prediction.verdict() {
                Verdict::Starts => "starts",
                Verdict::Unknown => "unknown",
                Verdict::Refuses => "refuses",
                Verdict::Drops => "drops",
            },
            findings: findings.collect(),
            dropped: dropped.collect(),
            unknown: &prediction.unknown,
            advice: &prediction.advice,
        }
    }
}

impl FindingPrinter {
    pub(super) fn print_early(&mut self, config: &Config, refusals: &Prediction) {
        self.print_findings(refusals);
        eprintln!("Verdict for {}: {}.", config.path.display(), sentence(refusals, 0));
        eprintln!("Checking the segments now, which may show more.");
    }

    pub(super) fn print_verdict(&mut self, config: &Config, prediction: &Prediction, problems: u64) {
        eprintln!("Not known here:");
        for sentence in &prediction.unknown {
            eprintln!("  {sentence}");
        }
        self.print_findings(prediction);
        let dropped = prediction.dropped();
        for (name, bytes) in dropped.iter().take(SHOWN_PARTITIONS) {
            let size =
                bytes.map_or_else(|| "an unknown number of bytes".to_owned(), |bytes| counted(bytes, "byte"));
            eprintln!("would be dropped: {name}, {size}");
        }
        if let more @ 1.. = dropped.len().saturating_sub(SHOWN_PARTITIONS) {
            eprintln!("would be dropped: {}, which --json lists", counted(more, "more partition"));
        }
        eprintln!("Verdict for {}: {}.", config.path.display(), sentence(prediction, problems));
    }

    pub(super) fn print_findings(&mut self, prediction: &Prediction) {
        let (mut needs_safe, mut has_repeated) = (false, false);
        for group in prediction.groups() {
            let (first, cause) = (group[0], cause_of(&group));
            let line = format!("{}: {}: {cause}", name_of(&first.effect), first.file.display());
            if !self.printed.insert(line.clone()) {
                has_repeated = true;
                continue;
            }
            eprintln!("{line}");
            eprintln!("  {}", first.remedy);
            for command in group.iter().flat_map(|finding| &finding.commands) {
                // Two findings may have one remedy, and a second `mv` would fail.
                if self.printed.insert(command.clone()) {
                    eprintln!("  $ {command}");
                    needs_safe |= command.contains("SAFE/");
                }
            }
        }
        if has_repeated {
            eprintln!("The top of this report has what stops the broker, with its remedy.");
        }
        if needs_safe {
            eprintln!(
                "SAFE is a directory outside of the data directories. Stop the broker first, and verify again afterwards."
            );
        }
        prediction.advice.iter().for_each(|sentence| eprintln!("{sentence}"));
    }
}

const fn name_of(effect: &Effect) -> &'static str {
    match effect {
        Effect::Refusal => "refusal",
        Effect::Offline(_) => "offline",
        Effect::Loss(_) => "loss",
        Effect::Doubt => "doubt",
        Effect::Risk => "risk",
    }
}

/// People read only the last line. So it gives an all-clear only if the report has neither a problem nor a finding.
fn sentence(prediction: &Prediction, problems: u64) -> String {
    let start = if prediction.has_doubt() {
        "the broker may fail; if it starts, it will"
    } else {
        "the broker will start, and"
    };
    match (prediction.verdict(), prediction.findings.first()) {
        (Verdict::Refuses, Some(first)) => {
            format!("the broker will refuse to start: {}: {}", first.file.display(), first.cause)
        }
        (Verdict::Drops, _) => match prediction.dropped().len() {
            0 => format!("{start} take a directory offline"),
            count => format!("{start} drop records of {}", counted(count, "partition")),
        },
        (Verdict::Starts, _) if problems > 0 => format!(
            "the broker will start, but records may be missing or unreadable: see the {} above",
            counted(problems, "problem")
        ),
        (Verdict::Starts, Some(_)) => {
            format!("the broker will probably start, but see the {} above", counted(prediction.findings.len(), "risk"))
        }
        (Verdict::Starts, None) => {
            "nothing in these files stops the broker. This covers only the files: not the network, most settings or the \
             broker's version".to_owned()
        }
        _ => "unknown, since some files could not be checked or judged".to_owned(),
    }
}
