//! `topicfs clean --dry-run`: makes the decisions of `topicfs clean` with the same functions, and explains them.

use std::sync::atomic::AtomicBool;

use parking_lot::Mutex;
use serde_json::json;

use super::explained;
use crate::catalog::Catalog;
use crate::cli::args::upkeep::CleanArgs;
use crate::cli::job::with_warnings;
use crate::cli::named::Named;
use crate::cli::report::print_json_of;
use crate::config::Config;
use crate::jobs::clean::Selected;
use crate::jobs::clean::cleaning::{self, Request};
use crate::opened::due::{Due, ReasonToKeep, refused_topics};
use crate::threads::progress::{Step, Total};
use crate::threads::side_by_side::Crew;
use crate::units::printable::Printable;
use crate::write::append::now;
use crate::write::upkeep::compaction::{Callbacks, CompactionError, RoundCounts, Settings};
use crate::write::upkeep::policy::Policy;
use crate::write::upkeep::survey::Survey;
use crate::write::upkeep::work::UpkeepError;

/// The number of threads. They mostly wait for the disk.
const THREADS: usize = 8;

/// Explains what is due, without changes. Returns false if `topicfs clean` would skip a partition, or fail there.
///
/// # Errors
/// If `topicfs clean` couldn't run.
pub(super) fn run(args: &CleanArgs, request: &Request<'_>) -> anyhow::Result<bool> {
    let config = request.config;
    let all = with_warnings(|observer| cleaning::select(request, observer))?;
    let explainer = Explainer { config, key_map_lock: Mutex::new(()) };
    let check_keys = |one: &Selected| explainer.check_keys(&one.survey()?, &one.due);
    let refused = refused_topics(&all, |one| (&one.name, &one.due), check_keys);
    let explain = |one: &Selected| (one.name.clone(), explainer.explain(one, refused.get(&*one.name.topic)));
    let step = Step::begin("planning", Total::Partitions(all.len() as u64));
    let mut all_done = true;
    let printed: Result<(), std::convert::Infallible> =
        Crew::of(THREADS).each(&all, explain, |(name, (text, is_done))| {
            all_done &= is_done;
            step.advance(1);
            if args.report.json {
                let explanation = Vec::from_iter(text.lines().map(str::trim));
                print_json_of(&name, json!({"would_succeed": is_done, "explanation": explanation}));
                return Ok(());
            }
            // Print several lines. Only the partition's name comes from outside and must be escaped.
            print!("{}: {text}\n", Printable(&name));
            Ok(())
        });
    let Ok(()) = printed;
    // Stray and deleted partitions take space that no policy frees.
    if let Ok(source) = Catalog::open(request.source, config.options.of_source()) {
        Named::new(&args.partitions)?.warn_of_abandoned(&source, "not cleaned");
    }
    Ok(all_done)
}

/// Explains the state of partitions without changing them.
struct Explainer<'a> {
    config: &'a Config,
    /// Locked while records are counted, since the map of keys can take much memory.
    key_map_lock: Mutex<()>,
}

impl Explainer<'_> {
    /// Explains a broker's retention and compaction of a partition. The last line says what `topicfs clean` would do. Also returns
    /// whether it would succeed. `refused` is why it would leave the whole topic alone.
    fn explain(&self, one: &Selected, refused: Option<&UpkeepError>) -> (String, bool) {
        let survey = match one.survey() {
            Ok(survey) => survey,
            Err(error) => return (Printable(error).to_string(), false),
        };
        let mut lines = vec![explained::log(&survey, &one.due)];
        let counted = self.explain_broker(&survey, &one.due, &mut lines);
        lines.extend(counted.as_ref().err().map(|error| Printable(error).to_string()));
        let mut steps = Vec::new();
        let failure = match (&one.due.doubt, refused) {
            (Some(doubt), _) => Some(format!("nothing: {doubt}")),
            (None, Some(error)) => Some(explained::failure(&survey, error, &steps)),
            (None, None) => {
                let planned = self.plan(one, &survey, counted.ok().flatten(), &mut steps);
                planned.err().map(|error| explained::failure(&survey, &error, &steps))
            }
        };
        let is_done = failure.is_none();
        steps.extend(failure);
        let steps = if steps.is_empty() { "nothing is due".to_owned() } else { steps.join(", ") };
        lines.push(format!("topicfs clean: {}", Printable(steps)));
        (lines.join("\n  "), is_done)
    }

    /// Adds lines that say what a broker does. Returns the counts of its compaction.
    fn explain_broker(
        &self,
        survey: &Survey,
        due: &Due,
        lines: &mut Vec<String>,
    ) -> Result<Option<RoundCounts>, UpkeepError> {
        let (brokers, _) = &due.brokers;
        // If the policy can't be read, retention and compaction can't be predicted.
        if matches!(due.doubt, Some(ReasonToKeep::Unreadable(_))) {
            return Ok(None);
        }
        lines.extend(explained::retention(survey, brokers, now())?);
        if !brokers.compact {
            return Ok(None);
        }
        let counted = self.count(survey, due, brokers)?;
        lines.push(explained::compaction(survey, brokers, now(), counted.as_ref())?);
        Ok(counted)
    }

    /// Adds the steps of `topicfs clean`, up to the first one that would fail. `of_broker` are the counts of a broker's compaction.
    fn plan(
        &self,
        one: &Selected,
        survey: &Survey,
        of_broker: Option<RoundCounts>,
        steps: &mut Vec<String>,
    ) -> Result<(), UpkeepError> {
        let Due { policy, brokers, .. } = &one.due;
        if !one.has_policy() {
            steps.push("nothing, until you set a policy with -o cleanup.policy=...".to_owned());
            return Ok(());
        }
        if survey.is_half_done()? {
            one.check_repair()?;
            steps.push("finishes an interrupted compaction, then does what is due".to_owned());
            return Ok(());
        }
        let count = survey.segments_to_remove(policy, now())?;
        let rest = survey.without(count);
        if count > 0 {
            one.check_repair()?;
            steps.push(explained::deleting(survey, count));
        }
        let counted = match of_broker {
            _ if !policy.compact || rest.segments.is_empty() => None,
            Some(counted) if count == 0 && brokers.0 == *policy => Some(counted),
            _ => self.count(&rest, &one.due, policy)?,
        };
        let Some(counted) = counted else { return Ok(()) };
        one.check_repair()?;
        let has_more_rounds = counted.end < rest.cleanable(policy, now())?.first_uncleanable;
        if has_more_rounds || counted.without_key.is_some() {
            self.check_keys(&rest, &one.due)?;
        }
        let at_least = if has_more_rounds { "at least " } else { "" };
        steps.push(format!("removes {at_least}{} superseded records", counted.gone()));
        Ok(())
    }

    fn check_keys(&self, survey: &Survey, due: &Due) -> Result<(), UpkeepError> {
        if survey.is_half_done()? {
            return Ok(());
        }
        Ok(survey.check_keys(&due.policy, self.settings(due, &due.policy), &AtomicBool::new(false))?)
    }

    fn count(
        &self,
        survey: &Survey,
        due: &Due,
        policy: &Policy,
    ) -> Result<Option<RoundCounts>, CompactionError> {
        let callbacks = Callbacks { stop: &AtomicBool::new(false), read: &|_| {}, set_aside: &|_| {} };
        let _one_at_a_time = self.key_map_lock.lock();
        survey.count_compacted(policy, self.settings(due, policy), &callbacks)
    }

    fn settings(&self, due: &Due, policy: &Policy) -> Settings {
        let options = &self.config.options;
        let limits = options.of_source().limits;
        Settings::new(policy, &due.configs.log_config(), now(), options.appending.dedupe_buffer_bytes, limits)
    }
}
