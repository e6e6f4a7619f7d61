//! Prints the verdict of `topicfs verify` on a broker's next start.

use std::borrow::Cow;

use serde::Serialize;

use super::messages::counted;
use crate::inspect::verify::start::{Config, Effect, Prediction, Verdict};

/// A verdict in JSON format. `docs/verify.md` documents the keys.
#[derive(Serialize)]
pub(super) struct Start<'a> {
    config: Cow<'a, str>,
    verdict: &'static str,
    findings: Vec<Finding<'a>>,
    dropped: Vec<Dropped<'a>>,
    unknown: &'a [String],
    #[serde(skip)]
    sentence: String,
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

impl<'a> Start<'a> {
    pub(super) fn new(config: &'a Config, prediction: &'a Prediction) -> Self {
        let findings = prediction.findings.iter().map(|finding| Finding {
            file: finding.file.to_string_lossy(),
            effect: match finding.effect {
                Effect::Refusal => "refusal",
                Effect::Offline(_) => "offline",
                Effect::Loss(_) => "loss",
                Effect::Doubt => "doubt",
                Effect::Risk => "risk",
            },
            cause: &finding.cause,
            remedy: &finding.remedy,
            commands: &finding.commands,
        });
        let findings: Vec<_> = findings.collect();
        let dropped = prediction.dropped().into_iter();
        let dropped: Vec<_> = dropped
            .map(|(name, bytes)| Dropped { topic: &name.topic, partition: name.partition, bytes })
            .collect();
        let (verdict, sentence) = match prediction.verdict() {
            Verdict::Starts => ("starts", "nothing in these files stops the broker".to_owned()),
            Verdict::Unknown => {
                ("unknown", "unknown, since some files could not be checked or judged".to_owned())
            }
            Verdict::Refuses => (
                "refuses",
                format!("the broker will refuse to start: {}: {}", findings[0].file, findings[0].cause),
            ),
            Verdict::Drops if dropped.is_empty() => {
                ("drops", "the broker will start with a directory offline".to_owned())
            }
            Verdict::Drops => (
                "drops",
                format!("the broker will start, and drop records of {}", counted(dropped.len(), "partition")),
            ),
        };
        Self {
            config: config.path.to_string_lossy(),
            verdict,
            findings,
            dropped,
            unknown: &prediction.unknown,
            sentence,
        }
    }

    pub(super) fn print(&self, problems: u64) {
        eprintln!("Not known here:");
        for sentence in self.unknown {
            eprintln!("  {sentence}");
        }
        for Finding { file, effect, cause, remedy, commands } in &self.findings {
            eprintln!("{effect}: {file}: {cause}");
            eprintln!("  {remedy}");
            for command in *commands {
                eprintln!("  $ {command}");
            }
        }
        if self.findings.iter().flat_map(|finding| finding.commands).any(|command| command.contains("SAFE/"))
        {
            eprintln!(
                "SAFE is an empty directory outside of the data directories. Stop the broker first, and verify again afterwards."
            );
        }
        for Dropped { topic, partition, bytes } in &self.dropped {
            let size =
                bytes.map_or_else(|| "an unknown number of bytes".to_owned(), |bytes| counted(bytes, "byte"));
            eprintln!("would be dropped: {topic}-{partition}, {size}");
        }
        if problems > 0 && self.verdict == "starts" {
            eprintln!(
                "The problems in the report don't stop a start, but records may be missing or unreadable."
            );
        }
        eprintln!("Verdict for {}: {}.", self.config, self.sentence);
    }
}
