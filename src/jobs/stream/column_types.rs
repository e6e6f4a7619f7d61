//! Finds the types of decoded keys and values, before the first record is written.
//!
//! The versions of a topic's subject give the types. Without a subject, only the records name their schemas, so all are read.
//! Only the records tell which messages of a Protobuf schema they have, too.

use std::collections::BTreeMap;

use anyhow::{anyhow, bail, ensure};

use super::lanes::{Lane, Lanes};
use super::request::Request;
use crate::decode::{ColumnSchemas, ColumnType, Part, Subject};
use crate::jobs::observer::path_of;
use crate::log::LogError;
use crate::opened::source::Opened;
use crate::query::columns::Types;
use crate::query::condition::Condition;
use crate::reader::piece::{Piece, Progress, Turn};
use crate::reader::plan::{self, Plan, Wanted};
use crate::reader::rounds::{self, Receiver};
use crate::reader::work::{InBatch, Order, Work};
use crate::view::records::visible::BatchDamage;
use crate::view::scope::Isolation;

/// Local logs with at most this many offsets are read whole, which also finds the schemas that their subject lacks.
const CHEAP_OFFSETS: u64 = 10_000_000;
/// In larger or remote logs, both ends of a few partitions tell whether the records use their subject.
const PROBED_PARTITIONS: usize = 8;
const PROBED_OFFSETS: i64 = 256;

/// Collects the schemas that records name.
struct Search<'a> {
    lanes: &'a [Lane],
    parts: &'a [Part],
    condition: &'a Condition,
    subjects: &'a BTreeMap<&'a str, [Subject; 2]>,
}

/// The subjects of keys and of values, and the schemas that records use, by topic.
struct Found<'a>(BTreeMap<&'a str, (&'a [Subject; 2], [ColumnSchemas; 2])>);

/// Returns `given` with a type for each part that has none.
pub(crate) fn find(
    opened: &Opened,
    request: &Request<'_>,
    lanes: &Lanes,
    mut given: Types,
) -> anyhow::Result<Types> {
    let parts = &Vec::from_iter(Part::BOTH.into_iter().filter(|part| given.of(*part).is_none()));
    if parts.is_empty() {
        return Ok(given);
    }
    let Lanes { all: lanes, failures } = lanes;
    ensure!(failures.is_empty(), "{}", failures.join("; "));
    let search = Search { lanes, parts, condition: request.condition, subjects: &subjects_of(lanes) };
    let found = search.run(opened, plans_of(opened, request, lanes)?)?;
    parts.iter().try_for_each(|part| found.set_type(*part, &mut given))?;
    for (topic, (subjects, used)) in &found.0 {
        for (subject, used) in subjects.iter().zip(used) {
            subject.warn_of_failure(used);
            used.check_versions(subject, &given);
        }
        let ids = opened.of_topic(topic).schemas.latest_ids().map_err(anyhow::Error::msg)?;
        given.latest_ids.extend((!ids.is_empty()).then(|| ((*topic).to_owned(), ids)));
    }
    // Without a schema, a column would be text.
    for view in lanes.iter().map(|lane| &lane.records.view) {
        if let Some(cause) = request.condition.undecoded_among(&view.renderer, parts) {
            bail!("{}: {cause}", path_of(&view.partition.name));
        }
    }
    Ok(given)
}

fn subjects_of(lanes: &[Lane]) -> BTreeMap<&str, [Subject; 2]> {
    let mut subjects = BTreeMap::new();
    for renderer in lanes.iter().map(|lane| &lane.records.view.renderer) {
        if let Some(decoder) = renderer.column_decoder() {
            let both = || Part::BOTH.map(|part| Subject::new(decoder.clone(), part));
            subjects.entry(renderer.name.topic.as_str()).or_insert_with(both);
        }
    }
    subjects
}

/// Aborted records count too, since the search for them may download a whole log.
fn plans_of(opened: &Opened, request: &Request<'_>, lanes: &[Lane]) -> anyhow::Result<Vec<Plan>> {
    let wanted =
        |lane: &Lane| Ok(Wanted { isolation: Isolation::ReadUncommitted, ..lane.wanted(opened, request)? });
    let plans = plan::plan(opened, &lanes.iter().map(wanted).collect::<anyhow::Result<Vec<_>>>()?);
    let mut plans = plans.into_iter().collect::<Result<Vec<_>, _>>().map_err(|gap| anyhow!("{gap}"))?;
    plans.iter_mut().zip(lanes).for_each(|(plan, lane)| lane.narrow(request, plan));
    Ok(plans)
}

impl<'a> Search<'a> {
    fn run(&self, opened: &Opened, plans: Vec<Plan>) -> anyhow::Result<Found<'a>> {
        let offsets = plans.iter().map(|plan| plan::count(&plan.offsets)).fold(0, u64::saturating_add);
        let is_far =
            opened.source.has_far_files() || plans.iter().any(|plan| plan.snapshot.partition.is_live());
        if is_far || offsets > CHEAP_OFFSETS {
            let probed = self.read(opened, &Condition::default(), self.probes(&plans))?;
            if self
                .parts
                .iter()
                .all(|part| probed.is_enough(*part) && probed.has_all_messages(*part, offsets))
            {
                return Ok(probed);
            }
        }
        if offsets > CHEAP_OFFSETS {
            tracing::warn!(
                "no subject has one type for these records, so all are read once to find their schemas"
            );
        }
        self.read(
            opened,
            self.condition,
            plans.into_iter().enumerate().filter_map(|(lane, plan)| plan.into_piece(lane)).collect(),
        )
    }

    fn probes(&self, plans: &[Plan]) -> Vec<Piece> {
        let mut counts = BTreeMap::<&str, usize>::new();
        let mut probes = Vec::new();
        for (lane, plan) in plans.iter().enumerate().filter(|(_, plan)| !plan.offsets.is_empty()) {
            let count = counts.entry(&self.lanes[lane].records.view.partition.name.topic).or_default();
            *count += 1;
            if *count <= PROBED_PARTITIONS {
                let first = plan.offsets.start..plan.offsets.start.plus(PROBED_OFFSETS).min(plan.offsets.end);
                let last = plan.offsets.end.plus(-PROBED_OFFSETS).max(first.end)..plan.offsets.end;
                let ends = [first, last].into_iter().filter(|offsets| !offsets.is_empty());
                probes.extend(ends.map(|offsets| plan.window(lane, offsets)));
            }
        }
        probes
    }

    fn read(&self, opened: &Opened, condition: &Condition, pieces: Vec<Piece>) -> anyhow::Result<Found<'a>> {
        let topics = self.subjects.iter().map(|(topic, subjects)| (*topic, (subjects, Default::default())));
        let mut found = Found(topics.collect());
        rounds::read(opened, &Search { condition, ..*self }, pieces, &mut found)?;
        Ok(found)
    }
}

impl Work for Search<'_> {
    type Output = [ColumnSchemas; 2];

    const DONE: &'static str = "read";

    fn order(&self) -> Order {
        Order::Consecutive
    }

    fn begin(&self, _partitions: usize) -> Self::Output {
        Default::default()
    }

    fn add(&self, input: InBatch<'_>, out: &mut Self::Output) -> Result<Option<BatchDamage>, LogError> {
        let records = &self.lanes[input.lane].records;
        let renderer = &records.view.renderer;
        let Some(decoder) = renderer.column_decoder() else { return Ok(None) };
        let parts = Vec::from_iter(self.parts.iter().copied().filter(|part| !renderer.is_encoded(*part)));
        let mut chooser = self.condition.chooser(renderer);
        let reader = input.reader;
        let mut result = Ok(());
        let damage = input.visit(|mut visible| {
            result = visible.try_for_each(|record| {
                parts.iter().try_for_each(|part| {
                    let is_chosen = || records.filter.passes(renderer, &record) && chooser.takes(&record);
                    out[*part as usize].add_record(&decoder, &record, *part, is_chosen)
                })
            });
        })?;
        result.map(|()| damage).map_err(|error| reader.error(error))
    }

    fn is_full(&self, _out: &Self::Output) -> bool {
        false
    }
}

impl Receiver<[ColumnSchemas; 2]> for Found<'_> {
    type Error = anyhow::Error;

    /// The gaps that reading can pass are reported when the records are written.
    fn take(&mut self, piece: &Piece, turn: Turn<[ColumnSchemas; 2]>) -> anyhow::Result<()> {
        if piece.progress == Progress::Failed {
            bail!("{}", Vec::from_iter(turn.gaps.iter().map(ToString::to_string)).join("; "));
        }
        if let Some((_, known)) = self.0.get_mut(piece.snapshot.partition.name.topic.as_str()) {
            known.iter_mut().zip(turn.output).for_each(|(known, new)| known.extend(new));
        }
        Ok(())
    }

    fn is_done(&self) -> bool {
        false
    }
}

impl Found<'_> {
    /// Whether the subjects have all schemas that were found, and one type takes all their versions.
    fn is_enough(&self, part: Part) -> bool {
        let has_versions = |(subjects, used): &(&[Subject; 2], [ColumnSchemas; 2])| {
            used[part as usize].is_among(&used[part as usize].versions(&subjects[part as usize]))
        };
        let all = self.with_versions(part);
        self.0.values().all(has_versions) && all.merged().is_ok() && all.hidden_by_union(&all).is_none()
    }

    /// Whether the records that were not probed can have no other Protobuf message.
    ///
    /// A large topic is not read twice for a message that is a field of another. The stream warns if a record has one.
    fn has_all_messages(&self, part: Part, offsets: u64) -> bool {
        self.0.values().all(|(subjects, used)| {
            let subject = &subjects[part as usize];
            let has_outer = || subject.outer_messages().is_subset(&used[part as usize].names());
            subject.messages().len() <= 1 || offsets > CHEAP_OFFSETS && has_outer()
        })
    }

    /// Versions that conflict don't matter if no record uses them.
    fn set_type(&self, part: Part, types: &mut Types) -> anyhow::Result<()> {
        let own = part.name();
        let column = if part == Part::Key { &mut types.key } else { &mut types.value };
        let all = self.with_versions(part);
        if all.is_empty() {
            let plain = self.0.values().find_map(|(subjects, _)| subjects[part as usize].plain_column());
            *column = Some(plain.unwrap_or(ColumnType::Text));
            return Ok(());
        }
        let used = self.used(part);
        let schemas = if used.is_empty() || all.merged().is_ok() { &all } else { &used };
        *column = Some(schemas.merged().map_err(|misfit| {
            anyhow!(
                "{}; -o reader_schema=latest reads compatible versions as one. Or select records whose \
                 versions agree, or use the type text to get their JSON; see docs/python.md",
                misfit.below(own)
            )
        })?);
        if let Some(misfit) = used.hidden_by_union(schemas) {
            tracing::warn!(
                "{}, so some rows have their fields beside the branches; -o reader_schema=latest puts them into their branch",
                misfit.below(own)
            );
        }
        types.complete.push(own.to_owned());
        if let Ok([name]) = <[String; 1]>::try_from(Vec::from_iter(schemas.names())) {
            types.only_types.insert(own.to_owned(), name);
        }
        Ok(())
    }

    fn used(&self, part: Part) -> ColumnSchemas {
        let mut all = ColumnSchemas::default();
        self.0.values().for_each(|(_, used)| all.extend(used[part as usize].clone()));
        all
    }

    fn with_versions(&self, part: Part) -> ColumnSchemas {
        let mut all = self.used(part);
        for (subjects, used) in self.0.values() {
            all.extend(used[part as usize].versions(&subjects[part as usize]));
        }
        all
    }
}
