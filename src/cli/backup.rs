//! `topicfs backup`: takes a run of a backup, lists its runs, or removes old ones.

use std::ops::Range;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{Context as _, ensure};
use serde::Serialize;
use serde_json::json;

use super::args::BackupArgs;
use super::columns;
use super::job::{print_faults, warn_of_read_rate, with_warnings};
use super::ls::{human, with_unit};
use super::messages::{counted, result_bytes};
use super::source_losses;
use super::status::FOUND_WRONG;
use crate::archive::Access;
use crate::archive::backup::directory::Writers;
use crate::archive::backup::kept::Kept;
use crate::archive::backup::manifest::{Check, Keep, Run, ShorterKeep, Summary};
use crate::archive::backup::names::{RunNumber, shown_run};
use crate::archive::backup::opening::View;
use crate::archive::backup::store::Store;
use crate::archive::backup::survey::ranges_of;
use crate::archive::backup::topics::{LossKind, SourceLoss};
use crate::jobs::backup::draft::Request;
use crate::jobs::backup::listing::{self, Listing};
use crate::jobs::backup::pruning::Plan;
use crate::jobs::backup::run::{self, Outcome};
use crate::jobs::backup::uploading::{self, Uploaded};
use crate::jobs::observer::Observer;
use crate::jobs::selection::Selection;
use crate::jobs::shard::Shard;
use crate::mount::sys;
use crate::net::s3::writing::Encryption;
use crate::opened::source::Opened;
use crate::reader::opening::{archive_access, open_uncached};
use crate::storage::files;
use crate::view::formats::record_json::iso;
use crate::view::reports::coordinators::files::push_json_line;

const CANCELLING: &str = "A run with a longer --keep cancels that";

/// A run for `--json`.
#[derive(Serialize)]
struct Line<'a> {
    run: RunNumber,
    time: Option<String>,
    time_ms: i64,
    complete: bool,
    /// Whether the backup has lost files of the run.
    damaged: bool,
    /// When a run last checked that the files are there, up to this run.
    checked: Option<String>,
    checked_ms: Option<i64>,
    /// The losses that this run noticed. The losses of a removed run are listed with the next kept run.
    source_losses: Vec<&'a SourceLoss>,
    /// Likewise, the topics that were deleted or hidden.
    gone_topics: Vec<&'a str>,
    /// A shorter `--keep` that waits for the end of its grace period.
    waiting_keep: Option<ShorterKeep>,
    /// The number of files in cold storage at the last check.
    cold_files: usize,
    #[serde(flatten)]
    summary: &'a Summary,
}

pub(super) fn run(args: &BackupArgs) -> anyhow::Result<ExitCode> {
    anyhow::ensure!(
        !args.dry_run,
        "--dry-run needs --prune; `topicfs topics SOURCE` shows the sizes of the topics to back up"
    );
    let selection = Selection::new(&args.selection.topics, &args.selection.exclude)?;
    let request = Request {
        selection,
        anew: args.anew,
        keep: args.keep,
        grace: args.grace,
        forget: args.forget.clone(),
    };
    let (store, _) = open_store(args, args.destination.as_deref().unwrap_or_default())?;
    let name = files::name_of(&store.root);
    if store.remote.is_none()
        && !store.root.exists()
        && [".tar", ".tgz", ".gz", ".zst", ".zip"].iter().any(|ending| name.ends_with(ending))
    {
        eprintln!(
            "topicfs: {name} becomes a directory, not an archive; to get one file, run tar on it afterwards"
        );
    }
    sys::raise_open_files_limit();
    let (source, config) = args.options.load_for(&args.source)?;
    warn_of_read_rate(&config);
    let opened = open_uncached(&source, &config)?;
    check_apart(&opened, &store)?;
    let store = Arc::new(store);
    if let Some(shard) = args.shard {
        let upload = |observer: Observer<'_>| uploading::upload(&opened, &store, &request, shard, observer);
        return Ok(report_shard(args, shard, &with_warnings(upload)?));
    }
    let Outcome { run, topics, endangered_runs, faults, is_removal_stopped, removed_runs, deleted_files } =
        with_warnings(|observer| run::take(&opened, &store, &request, observer))?;
    print_faults("not saved", &faults);
    report_spared(&run.kept);
    report_shorter_keep(args, &run, &endangered_runs);
    let mut new_losses = topics.recoverable_losses(&Kept::ALL);
    new_losses.retain(|loss| loss.noticed_by == run.number);
    source_losses::report(&new_losses, &topics, &run.kept, &store.root);
    source_losses::report_last_states(&topics, &run.kept);
    print_runs(args, std::slice::from_ref(&run), run.check.as_ref(), &new_losses);
    if removed_runs > 0 || deleted_files > 0 {
        eprintln!(
            "removed {}, and deleted {} whose grace period is over",
            counted(removed_runs, "run"),
            counted(deleted_files, "file")
        );
    }
    if is_removal_stopped && (args.keep.is_some() || !args.forget.is_empty()) {
        eprintln!("topicfs: the run is incomplete, so it has removed nothing");
    }
    Ok(ExitCode::from(if faults.is_empty() { 0 } else { FOUND_WRONG }))
}

fn report_shard(args: &BackupArgs, shard: Shard, uploaded: &Uploaded) -> ExitCode {
    let Uploaded { run, partitions, segments, bytes, faults } = uploaded;
    print_faults("not uploaded", faults);
    result_bytes(if args.json {
        let line = json!({
            "shard": shard.index,
            "shards": shard.count,
            "next_run": run,
            "partitions": partitions,
            "new_segments": segments,
            "new_bytes": bytes,
            "faults": faults,
        });
        format!("{line}\n")
    } else {
        format!(
            "shard {shard} has uploaded {} of {} for run {run}\n",
            with_unit(*bytes),
            counted(*partitions, "partition")
        )
    });
    eprintln!(
        "topicfs: nothing is committed yet. After all shards have ended, repeat the command without --shard"
    );
    ExitCode::from(if faults.is_empty() { 0 } else { FOUND_WRONG })
}

pub(super) fn list(args: &BackupArgs) -> anyhow::Result<ExitCode> {
    let (store, access) = open_store(args, &args.source)?;
    let store = Arc::new(store);
    let Listing { runs, check, keep, kept, topics, errors } =
        listing::list(&store, access.runs, access.as_of)?;
    let losses = topics.recoverable_losses(&kept);
    print_runs(args, &runs, check.as_ref(), &losses);
    if !args.json {
        source_losses::report(&losses, &topics, &kept, &store.root);
        source_losses::report_last_states(&topics, &kept);
        if let Some((shorter, sentence)) = describe_shorter_keep(keep) {
            let since = columns::cell(iso(shorter.since_ms.0));
            eprintln!(
                "topicfs: {sentence}, and has waited since {since}. After its grace period, it removes the older runs of all topics. {CANCELLING}"
            );
        }
    }
    for former in topics.former.iter().filter(|former| former.is_whole() && !args.json) {
        let time = columns::cell(iso(former.last_run.time_ms.0));
        let source = store.root.join(shown_run(former.last_run.number));
        eprintln!(
            "the last state of the former topic {} is from {time}, in the SOURCE {}",
            former.name,
            source.display()
        );
    }
    errors.iter().for_each(|error| eprintln!("topicfs: {error}"));
    Ok(ExitCode::from(if errors.is_empty() { 0 } else { FOUND_WRONG }))
}

pub(super) fn prune(args: &BackupArgs) -> anyhow::Result<ExitCode> {
    let store = Arc::new(open_store(args, &args.source)?.0);
    let keep = args.keep.context("--prune needs --keep")?;
    let plan = with_warnings(|observer| Plan::new(&store, keep, args.grace, observer))?;
    report_spared(&plan.kept);
    if args.execute {
        plan.execute()?;
    }
    print_plan(args, &plan);
    if !args.execute {
        eprintln!("topicfs: nothing was changed; add --execute to do this");
    }
    Ok(ExitCode::SUCCESS)
}

fn print_plan(args: &BackupArgs, plan: &Plan) {
    if args.json {
        let line = json!({
            "executed": args.execute,
            "kept_runs": plan.kept_runs(),
            "removed_runs": plan.removed_runs(),
            "deleted_files": plan.due.count(),
            "deleted_bytes": plan.due.bytes(),
            "waiting_bytes": plan.waiting_bytes,
            "removed_losses": plan.removed_losses,
        });
        return result_bytes(format!("{line}\n"));
    }
    let mut text = format!(
        "kept runs:    {}\nremoved runs: {}\ndeleted:      {} ({})\n",
        numbers(&plan.kept_runs()),
        numbers(&plan.removed_runs()),
        counted(plan.due.count(), "file"),
        with_unit(plan.due.bytes())
    );
    if plan.waiting_bytes > 0 {
        text += &format!(
            "waiting:      {}, until the grace period is over. --grace 0s deletes them at once\n",
            with_unit(plan.waiting_bytes)
        );
    }
    if !plan.removed_losses.is_empty() {
        let losses = source_losses::describe(&plan.removed_losses);
        text +=
            &format!("last copy:    only the removed runs have records that the source has lost: {losses}\n");
    }
    result_bytes(text);
}

fn report_spared(kept: &Kept) {
    if !kept.spared.is_empty() {
        eprintln!(
            "topicfs: these old runs stay, because each is the newest complete run or has the last readable state of a partition: {}",
            numbers(&kept.spared)
        );
    }
}

/// Returns the `--keep` that waits, and the beginning of a sentence about it.
fn describe_shorter_keep(keep: Option<Keep>) -> Option<(ShorterKeep, String)> {
    let Keep { period_ms, shorter: Some(shorter) } = keep? else { return None };
    let flag = |ms: u64| format!("--keep {}", columns::duration((ms / 1000).cast_signed()));
    let earlier = period_ms
        .map_or_else(|| "the age of this backup".to_owned(), |ms| format!("the earlier {}", flag(ms)));
    Some((shorter, format!("{} is shorter than {earlier}", flag(shorter.period_ms))))
}

fn report_shorter_keep(args: &BackupArgs, run: &Run, endangered: &[RunNumber]) {
    let Some((shorter, sentence)) = describe_shorter_keep(run.keep) else { return };
    let grace_ms = i64::try_from(args.grace.as_millis()).unwrap_or(i64::MAX);
    eprintln!(
        "topicfs: {sentence}, so it waits until {}. Then it will remove the older runs of all topics (so far: {}). \
         {CANCELLING}, and --prune --execute does it now",
        columns::cell(iso(shorter.since_ms.0.saturating_add(grace_ms))),
        numbers(endangered)
    );
}

/// Names runs briefly, as in `3, 7-20`.
fn numbers(runs: &[RunNumber]) -> String {
    let text = |runs: Range<RunNumber>| match runs.len() {
        1 => runs.start.to_string(),
        _ => format!("{}-{}", runs.start, runs.end - 1),
    };
    if runs.is_empty() {
        "none".to_owned()
    } else {
        Vec::from_iter(ranges_of(runs).into_iter().map(text)).join(", ")
    }
}

fn open_store(args: &BackupArgs, place: &str) -> anyhow::Result<(Store, Access)> {
    let (place, config) = if args.list || args.prune {
        args.options.load_for(place)
    } else {
        args.options.load_for_destination(place)
    }?;
    let access = archive_access(&config.options);
    let mut store = access.store(Path::new(&place))?;
    for view in store.root.ancestors().filter(|path| View::parse(files::name_of(path)).is_some()) {
        let root = files::directory_of(view);
        // Another prefix may have such a name, and its user no right above it.
        let is_view = access.store(root).and_then(|above| above.is_backup()).unwrap_or(false);
        ensure!(
            !is_view || store.is_backup()?,
            "{} is a view of the backup {1}, and can only be read. Name {1} itself",
            view.display(),
            root.display()
        );
    }
    let is_directory = !place.is_empty() && !place.contains(":/") && !store.root.is_file();
    ensure!(store.remote.is_some() || is_directory, "a backup must be a directory or s3://BUCKET/PREFIX");
    if let Some(algorithm) = args.sse.clone() {
        let remote = store.remote.as_mut().context("--sse needs a bucket as DESTINATION")?;
        remote.encryption = Some(Encryption { algorithm, kms_key: args.sse_kms_key_id.clone() });
    }
    if args.single_writer {
        store.writers = Writers::Single;
    }
    Ok((store, access))
}

/// A broker doesn't start with an unknown directory among its partitions.
fn check_apart(source: &Opened, store: &Store) -> anyhow::Result<()> {
    let root = std::path::absolute(&store.root)?;
    let real = root.ancestors().find_map(|above| above.canonicalize().ok()).unwrap_or(root);
    let is_inside = store.remote.is_none()
        && source.source.directories().iter().any(|directory| real.starts_with(directory));
    let is_same = source
        .source
        .backup()
        .is_some_and(|run| files::real(&run.runs.store.root) == files::real(&store.root));
    ensure!(
        !is_inside && !is_same,
        "{}: a backup can't be inside its source; choose another DESTINATION",
        store.root.display()
    );
    Ok(())
}

fn print_runs(args: &BackupArgs, runs: &[Run], last_check: Option<&Check>, losses: &[SourceLoss]) {
    let last_check = last_check.or_else(|| runs.iter().rev().find_map(|run| run.check.as_ref()));
    let mut losses = Vec::from_iter(losses);
    let lines = runs.iter().map(|Run { number, times, check, keep, summary, .. }| {
        let damaged = last_check.is_some_and(|check| check.is_damaged(*number));
        let checked_ms = check.as_ref().map(|check| check.time_ms.0);
        let noticed = losses.extract_if(.., |loss| loss.noticed_by <= *number);
        let (gone, source_losses) = noticed.partition::<Vec<_>, _>(|loss| loss.kind == LossKind::Gone);
        Line {
            run: *number,
            time: iso(times.own().0),
            time_ms: times.own().0,
            complete: summary.faults.is_empty() && !damaged,
            damaged,
            checked: checked_ms.and_then(iso),
            checked_ms,
            source_losses,
            gone_topics: gone.into_iter().map(|loss| loss.topic.as_str()).collect(),
            waiting_keep: keep.and_then(|keep| keep.shorter),
            cold_files: check.as_ref().map_or(0, |check| check.cold_files),
            summary,
        }
    });
    if args.json {
        let mut out = Vec::new();
        lines.for_each(|line| push_json_line(&line, &mut out));
        return result_bytes(out);
    }
    let row = |Line { run, time, complete, damaged, summary, .. }| {
        let Summary { topics, partitions, groups, new_bytes, .. } = summary;
        let state = match (complete, damaged) {
            (true, _) => "complete",
            (false, true) => "damaged",
            (false, false) => "incomplete",
        };
        vec![
            run.to_string(),
            columns::cell(time),
            topics.to_string(),
            partitions.to_string(),
            groups.to_string(),
            human(*new_bytes),
            state.to_owned(),
        ]
    };
    result_bytes(columns::table(
        &["RUN", "TIME", "TOPICS", "PARTITIONS", "GROUPS", "ADDED", "STATE"],
        lines.map(row),
    ));
}
