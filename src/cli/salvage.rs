//! `topicfs salvage`: copies undamaged data to clean data directories.

use std::fmt::Write as _;
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::bail;
use serde_json::{Value, json};

use super::args::{ReportFormat, SalvageArgs};
use super::job::with_warnings;
use super::messages::counted;
use super::status::FOUND_WRONG;
use crate::archive::backup::manifest::Verdict;
use crate::config::{Config, WrittenBy};
use crate::inspect::salvage::plan::{self, Job, Plan};
use crate::inspect::salvage::report::{
    CopiedCounts, LostPart, Offsets, OmittedFile, PartitionReport, Report,
};
use crate::inspect::salvage::{self, LeaderEpochs, Writing, copy};
use crate::jobs::flatten;
use crate::log::LogError;
use crate::reader::overtaking::FixedEnds;
use crate::threads::progress::{Step, Total};
use crate::threads::side_by_side::Crew;
use crate::units::printable::{Printable, escape_json};

/// Runs `topicfs salvage`, and prints what was copied and what was left out.
///
/// # Errors
/// If the command can't run. The text says what would work.
pub(crate) fn run(args: &SalvageArgs) -> anyhow::Result<ExitCode> {
    let (spec, config) =
        Config::load_for(&args.source, args.config.as_deref(), &args.options, WrittenBy::Person)?;
    super::args::tunnel::warn_if_local(&spec, &config);
    let mut config = config.options;
    let source = crate::reader::opening::open_catalog(&spec, &mut config)?;
    if !source.has_local_files() {
        bail!(
            "{}: a live cluster has no files to salvage; use `topicfs copy` or `topicfs backup`",
            args.source
        );
    }
    let plan = plan::plan(&source, &args.partitions, &args.out)?;
    plan::check_destination(&source, &args.out)?;
    if let Some(job) = plan.jobs.iter().find(|job| job.partition.is_in_use()) {
        eprintln!(
            "topicfs: a broker or a mount is running on {}, so the copy lacks the records that come later. If the copy is to \
             replace these files, stop the broker first, and salvage again",
            Printable(job.partition.origin.path().display())
        );
    }
    let writing = if args.dry_run { Writing::Nothing } else { Writing::Files };
    let leader_epochs = if args.reset_epochs { LeaderEpochs::Reset } else { LeaderEpochs::Keep };
    let options = salvage::Options { writing, leader_epochs, ..salvage::Options::default() };
    let ends = FixedEnds::watch(plan.jobs.iter().map(|job| &job.partition));
    let (report, verdict) = if args.flatten {
        let opened = crate::reader::opening::uncached(source, config);
        let request = flatten::Request { out: &args.out, options, cuts_disks: args.cut };
        let (report, verdict) = with_warnings(|observer| flatten::run(&opened, plan, &request, observer))?;
        (report, Some(verdict))
    } else {
        if args.reset_epochs {
            eprintln!(
                "topicfs: the batches keep their producer ids. In another cluster, a broker may then drop a record \
                 that it has acknowledged; use --flatten there"
            );
        }
        if writing == Writing::Files {
            plan.create(&args.out)?;
        }
        let partitions = copy_all(&plan, &options, source.archives.crew())?;
        (plan.finish(partitions, &options)?, None)
    };
    let text = match args.format {
        ReportFormat::Text => text_of(&report, writing, verdict.as_ref()),
        ReportFormat::Json => escape_json(&format!("{:#}\n", json_of(&report, writing, verdict.as_ref()))),
    };
    print!("{text}");
    if let Some(partition) = ends.first_overtaken() {
        eprintln!(
            "topicfs: the broker has compacted {} during the salvage, so keys that were written again meanwhile may be \
             missing. Other partitions may be affected too. Stop the broker, and salvage again with another --out",
            Printable(&partition.name)
        );
    }
    Ok(if report.is_whole() { ExitCode::SUCCESS } else { ExitCode::from(FOUND_WRONG) })
}

/// Copies all partitions, several in parallel. The first error stops it.
fn copy_all(plan: &Plan, options: &salvage::Options, crew: Crew) -> Result<Vec<PartitionReport>, LogError> {
    let step = Step::begin("salvaging", Total::Bytes(bytes_of(plan)?));
    let has_failed = AtomicBool::new(false);
    let copy_one = |job: &Job| {
        // The error is only returned after the results of earlier partitions. So don't start further copies
        // now.
        if has_failed.load(Ordering::Relaxed) {
            return Ok(None);
        }
        step.set_label(&job.partition.name.to_string());
        let report = copy::partition(job, options, &|bytes| step.advance(bytes));
        has_failed.fetch_or(report.is_err(), Ordering::Relaxed);
        report.map(Some)
    };
    let mut reports = Vec::new();
    let copied = crew.each(&plan.jobs, copy_one, |report| {
        reports.extend(report?);
        Ok(())
    });
    copied.map(|()| reports)
}

/// The total size of the logs to read.
fn bytes_of(plan: &Plan) -> Result<u64, LogError> {
    let mut bytes = 0;
    for job in &plan.jobs {
        for segment in job.partition.segments()?.iter() {
            bytes += segment.stored_len()?;
        }
    }
    Ok(bytes)
}

fn text_of(report: &Report, writing: Writing, verdict: Option<&Verdict>) -> String {
    let mut text = String::new();
    for partition in &report.partitions {
        add_partition(&mut text, partition);
    }
    for left in &report.left_out {
        let _ = writeln!(text, "left out: {}: {}", Printable(left.path.display()), Printable(&left.cause));
    }
    text.extend(verdict.map(|verdict| format!("transactions: {}\n", Printable(verdict))));
    let (kept, (pieces, bytes)) = (report.kept(), report.left());
    let verb = if writing == Writing::Files { "kept" } else { "would keep" };
    let partitions = report.partitions.len();
    let _ = writeln!(text, "{verb} {}, {}", counted(partitions, "partition"), counts(&kept));
    let _ = writeln!(text, "skipped {}, {bytes} bytes", counted(pieces, "byte range"));
    text
}

fn add_partition(text: &mut String, partition: &PartitionReport) {
    let PartitionReport { partition: name, kept, log_start, log_end, .. } = partition;
    let _ =
        write!(text, "{}: kept {}, log start {log_start}, log end {log_end}", Printable(name), counts(kept));
    if kept.absent > 0 {
        let verb = if kept.absent == 1 { "is" } else { "are" };
        let _ = write!(text, ", {} in that range {verb} in no batch", counted(kept.absent, "offset"));
    }
    text.push('\n');
    for left in &partition.left {
        let LostPart { file, position, bytes, cause, .. } = left;
        let offsets = left.offsets.map_or_else(|| "no offsets".to_owned(), range);
        let _ = writeln!(
            text,
            "  skipped {} at position {position}, {bytes} bytes, {offsets}: {}",
            Printable(file),
            Printable(cause)
        );
    }
    if let (pieces @ 1.., bytes) = partition.more_left {
        let _ = writeln!(text, "  skipped {pieces} more byte ranges, {bytes} bytes");
    }
    for (first, producer) in &partition.open {
        let _ = writeln!(text, "  open transaction of producer {} since offset {first}", producer.0);
    }
    for note in &partition.notes {
        let _ = writeln!(text, "  note: {}", Printable(note));
    }
}

fn counts(kept: &CopiedCounts) -> String {
    let CopiedCounts { segments, batches, records, bytes, .. } = kept;
    format!(
        "{}, {}, {}, {bytes} bytes",
        counted(*segments, "segment"),
        counted(*batches, "batch"),
        counted(*records, "record")
    )
}

fn range(offsets: Offsets) -> String {
    match offsets.last {
        Some(last) => format!("offsets {} to {last}", offsets.first),
        None => format!("offsets from {}", offsets.first),
    }
}

fn json_of(report: &Report, writing: Writing, verdict: Option<&Verdict>) -> Value {
    let (pieces, bytes) = report.left();
    let left_out = |left: &OmittedFile| json!({"path": left.path.to_string_lossy(), "name": left.name, "cause": left.cause});
    let mut json = json!({
        "written": writing == Writing::Files,
        "partitions": report.partitions.iter().map(partition_json).collect::<Vec<_>>(),
        "left_out": report.left_out.iter().map(left_out).collect::<Vec<_>>(),
        "kept": kept_json(&report.kept()),
        "left": {"pieces": pieces, "bytes": bytes},
    });
    if let Some(verdict) = verdict {
        json["transactions"] = json!(verdict);
    }
    json
}

fn partition_json(partition: &PartitionReport) -> Value {
    let open = |(first, producer): &(_, _)| open_json(*first, *producer);
    json!({
        "topic": partition.partition.topic,
        "partition": partition.partition.partition,
        "source": partition.source.to_string_lossy(),
        "directory": partition.directory.to_string_lossy(),
        "kept": kept_json(&partition.kept),
        "first_offset": partition.kept.offsets.map(|(first, _)| first.0),
        "last_offset": partition.kept.offsets.map(|(_, last)| last.0),
        "absent_offsets": partition.kept.absent,
        "start_offset": partition.log_start.0,
        "end_offset": partition.log_end.0,
        "high_watermark": partition.high_watermark.map(|mark| mark.0),
        "left": partition.left.iter().map(left_json).collect::<Vec<_>>(),
        "more_left": {"pieces": partition.more_left.0, "bytes": partition.more_left.1},
        "open_transactions": partition.open.iter().map(open).collect::<Vec<_>>(),
        "notes": partition.notes,
    })
}

fn open_json(first: crate::units::Offset, producer: crate::units::ProducerId) -> Value {
    json!({"first_offset": first.0, "producer_id": producer.0})
}

fn kept_json(kept: &CopiedCounts) -> Value {
    let CopiedCounts { segments, batches, records, bytes, .. } = kept;
    json!({"segments": segments, "batches": batches, "records": records, "bytes": bytes})
}

fn left_json(left: &LostPart) -> Value {
    json!({
        "file": left.file,
        "position": left.position,
        "bytes": left.bytes,
        "first_offset": left.offsets.map(|offsets| offsets.first.0),
        "last_offset": left.offsets.and_then(|offsets| offsets.last).map(|last| last.0),
        "cause": left.cause,
    })
}
