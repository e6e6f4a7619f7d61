//! `salvage --flatten`: writes the records that a restore would load as files for a broker, each at its old offset.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::{anyhow, bail, ensure};

use super::cut::disks;
use super::cut::verdict::Findings;
use super::observer::Observer;
use crate::archive::backup::manifest::Verdict;
use crate::format::flat::FlatBatch;
use crate::format::names::INTERNAL_TOPICS;
use crate::inspect::salvage::flat::FlatLog;
use crate::inspect::salvage::plan::{Job, Plan};
use crate::inspect::salvage::report::{OmittedFile, PartitionReport, Report, Weight};
use crate::inspect::salvage::{Options, Writing};
use crate::log::LogError;
use crate::log::gap::Gap;
use crate::opened::source::Opened;
use crate::reader::piece::{Piece, Progress, Turn};
use crate::reader::plan::{self, Wanted, count};
use crate::reader::rounds::{self, Receiver};
use crate::reader::work::{InBatch, Order, Work};
use crate::view::records::visible::BatchDamage;
use crate::view::scope::Isolation;

pub(crate) struct Request<'a> {
    pub(crate) out: &'a Path,
    pub(crate) options: Options,
    pub(crate) cuts_disks: bool,
}

struct Flattening;

#[derive(Default)]
struct FlatBatches {
    all: Vec<FlatBatch>,
    has_transactions: bool,
}

/// A partition that is written.
struct Written {
    report: PartitionReport,
    gaps: Vec<Gap>,
    has_transactions: bool,
}

struct Writer<'a> {
    log: FlatLog<'a>,
    gaps: Vec<Gap>,
    has_transactions: bool,
    observer: Observer<'a>,
}

pub(crate) fn run(
    opened: &Opened,
    mut plan: Plan,
    request: &Request<'_>,
    observer: Observer<'_>,
) -> anyhow::Result<(Report, Verdict)> {
    // The internal topics and `meta.properties` belong to the old cluster.
    plan.jobs.retain(|job| !INTERNAL_TOPICS.contains(&job.partition.name.topic.as_str()));
    plan.directories.iter_mut().for_each(|directory| directory.source = None);
    ensure!(
        !plan.jobs.is_empty(),
        "--flatten leaves Kafka's internal topics out, and no other partition is chosen"
    );
    if request.cuts_disks {
        let topics: BTreeSet<_> = plan.jobs.iter().map(|job| job.partition.name.topic.as_str()).collect();
        disks::apply(opened, &Vec::from_iter(topics))?;
    }
    let views = opened.views_of_all(plan.jobs.iter().map(|job| &*job.partition))?;
    let logs = plan::plan(opened, &Vec::from_iter(views.iter().map(Wanted::committed)));
    let logs: Vec<_> = logs.into_iter().collect::<Result<_, _>>().map_err(|gap| anyhow!("{gap}"))?;
    if request.options.writing == Writing::Files {
        plan.create(request.out)?;
    }
    observer.begin("flattening", logs.iter().map(|log| count(&log.offsets)).sum());
    let mut gaps = opened.source.tree().archive_gaps().to_vec();
    let mut reports = Vec::new();
    let mut has_transactions = BTreeMap::new();
    for (job, log) in plan.jobs.iter().zip(logs) {
        let written = write(opened, job, log, request.options, observer)?;
        reports.push(written.report);
        gaps.extend(written.gaps);
        *has_transactions.entry(job.partition.name.topic.as_str()).or_default() |= written.has_transactions;
    }
    let has_faults =
        gaps.iter().any(Gap::is_fault) || plan.left_out.iter().any(|file| file.weight == Weight::Loss);
    let verdict = Findings { has_transactions, has_faults, is_cut: request.cuts_disks }.verdict(opened);
    plan.left_out.extend(gaps.iter().map(|gap| OmittedFile {
        path: gap.place().to_owned(),
        name: None,
        cause: gap.problem.cause.clone(),
        weight: if gap.is_fault() { Weight::Loss } else { Weight::Harmless },
    }));
    plan.left_out.dedup();
    Ok((plan.finish(reports, &request.options)?, verdict))
}

fn write(
    opened: &Opened,
    job: &Job,
    plan: plan::Plan,
    options: Options,
    observer: Observer<'_>,
) -> anyhow::Result<Written> {
    let whole = plan.snapshot.with_isolation(Isolation::ReadCommitted)?;
    let unfinished = whole
        .transactions()
        .and_then(|all| all.open().iter().map(|open| open.first).chain(all.first_of_cut()).min());
    let gaps = plan.gaps.iter().cloned().chain(plan.behind_open_transaction()).collect();
    let mut writer = Writer {
        log: FlatLog::create(job, options, plan.offsets.clone())?,
        gaps,
        has_transactions: false,
        observer,
    };
    rounds::read(opened, &Flattening, Vec::from_iter(plan.into_piece(0)), &mut writer)?;
    let mut report = writer.log.finish()?;
    report.notes.extend(
        unfinished.map(|first| format!("unfinished transactions from offset {first} on are left out")),
    );
    Ok(Written { report, gaps: writer.gaps, has_transactions: writer.has_transactions })
}

impl Work for Flattening {
    type Output = FlatBatches;

    const DONE: &'static str = "copied";

    fn order(&self) -> Order {
        Order::Consecutive
    }

    fn begin(&self, _partitions: usize) -> Self::Output {
        FlatBatches::default()
    }

    fn add(&self, input: InBatch<'_>, batches: &mut Self::Output) -> Result<Option<BatchDamage>, LogError> {
        let InBatch { reader, batch, end, .. } = input;
        let mut flat = None;
        let damage = input.visit(|records| {
            let records = Vec::from_iter(records);
            flat =
                (!records.is_empty()).then(|| FlatBatch::of(batch, &(reader.offsets.start..end), &records));
        })?;
        batches.has_transactions |= batch.header.is_transactional;
        batches
            .all
            .extend(flat.transpose().map_err(|error| LogError::io(&reader.segment.path, "flatten", error))?);
        Ok(damage)
    }

    /// The reader ends a turn by the bytes that it has read, and the output is no larger.
    fn is_full(&self, _batches: &Self::Output) -> bool {
        false
    }
}

impl Receiver<FlatBatches> for Writer<'_> {
    type Error = anyhow::Error;

    fn take(&mut self, piece: &Piece, mut turn: Turn<FlatBatches>) -> anyhow::Result<()> {
        if let (Progress::Failed, Some(gap)) = (piece.progress, turn.gaps.last()) {
            bail!("{gap}. A salvage without --flatten reads on, and its result can be flattened");
        }
        self.observer.advance(count(&turn.offsets));
        self.gaps.append(&mut turn.gaps);
        self.has_transactions |= turn.output.has_transactions;
        Ok(turn.output.all.iter().try_for_each(|batch| self.log.add(batch))?)
    }

    fn is_done(&self) -> bool {
        false
    }
}
