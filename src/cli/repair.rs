//! `topicfs recover --repair`: replaces corrupt segments by their valid batches.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context as _, ensure};
use serde_json::{Value, json};

use super::args::RecoverArgs;
use super::own::{self, Configs};
use super::reindex::{bytes_of, selected_partitions, sizes};
use super::report::print_json_of;
use super::status::FOUND_WRONG;
use crate::log::source::local::data_directories;
use crate::threads::progress::{Step, Total};
use crate::units::TopicPartition;
use crate::write::append::owned::OwnedDirectory;
use crate::write::append::written_down::Checkpoints;
use crate::write::upkeep::repair::{Loss, Repair};

/// Repairs the partitions that `--repair` names. The others stay as they are, even after an unclean shutdown.
pub(super) fn run(args: &RecoverArgs) -> anyhow::Result<ExitCode> {
    let (source, config) = args.options.load_for(&args.source)?;
    ensure!(
        args.dry_run || args.quarantine.is_some(),
        "--repair needs --quarantine DIR, which keeps the corrupt segments"
    );
    let directories = if args.dry_run { own::check_lock(&source)? } else { data_directories(&source)? };
    if let Some(quarantine) = &args.quarantine {
        own::check_empty_directory("quarantine", quarantine, &directories)?;
    }
    let owned = if args.dry_run { Vec::new() } else { own::lock(&source, &config)? };
    let selected = selected_partitions(directories.iter().map(PathBuf::as_path), &source, &args.repair)?;
    let (configs, limits) = (Configs::new(&source, &config), config.options.of_source().limits);
    let step =
        Step::begin("repairing", Total::Bytes(bytes_of(selected.iter().flatten().map(|(_, path)| &**path))));
    let mut code = ExitCode::SUCCESS;
    for (index, partitions) in selected.iter().enumerate() {
        let (owned, mut checkpoints) = (owned.get(index), Checkpoints::read(&directories[index]));
        // The lock has set the mark of a clean shutdown aside.
        checkpoints.is_clean |= owned.is_some_and(OwnedDirectory::is_sound);
        for (name, path) in partitions {
            if !path.ends_with(name.to_string()) {
                // It would keep the hole, even if its original has the records.
                eprintln!(
                    "topicfs: {} is not repaired, since it is the unfinished copy of a move between disks",
                    path.display()
                );
                continue;
            }
            let repair = Repair::plan(name, path, &checkpoints, limits, &|bytes| step.advance(bytes))?;
            for loss in &repair.earlier {
                eprintln!("topicfs: {name}, from an earlier run: {}", loss.cause);
            }
            if !repair.losses.is_empty() {
                warn_of_replicas(&configs, name);
            }
            if let Some((directory, quarantine)) = owned.zip(args.quarantine.as_deref()) {
                if !quarantine.is_dir() {
                    own::create_empty_directory("quarantine", quarantine, &directories)?;
                }
                let done = directory.repair_segments(&repair, quarantine, sizes(&configs, name));
                done.with_context(|| format!("repairing {name}"))?;
            }
            print(args, name, &repair);
            if repair.in_doubt().next().is_some() {
                code = ExitCode::from(FOUND_WRONG);
            }
        }
    }
    owned.iter().try_for_each(OwnedDirectory::close)?;
    Ok(code)
}

fn warn_of_replicas(configs: &Configs<'_>, name: &TopicPartition) {
    if let Some(replicas @ 2..) = configs.cluster.now().replicas(&name.topic, name.partition) {
        eprintln!(
            "topicfs: {name} has {replicas} replicas, and another one probably has these records. If it does, move this \
             partition out of the data directory before you start the broker, which then fetches all records again. It never \
             fetches offsets that a repair has left out"
        );
    }
}

fn print(args: &RecoverArgs, name: &TopicPartition, repair: &Repair) {
    if args.report.json {
        return print_json_of(name, json_of(repair, !args.dry_run));
    }
    match args.quarantine.as_deref().filter(|_| !args.dry_run).map(Path::display) {
        _ if repair.losses.is_empty() => println!("{name}: no corrupt segment"),
        Some(quarantine) => println!("{name}: repaired; the original segments are in {quarantine}"),
        None => println!("{name}: would be repaired"),
    }
    for loss @ Loss { file, position, bytes, cause, .. } in &repair.losses {
        let lost = loss.lost_offsets().unwrap_or_else(|| "no offsets".to_owned());
        println!("  lost: {lost}: {bytes} bytes at position {position} of {} ({cause})", file.display());
    }
    for marker in &repair.markers {
        match marker.known {
            Some(_) if marker.is_in_log => println!("  assumed: {marker}"),
            Some((_, offset)) => println!("  marker: {marker}; the new one has offset {offset}"),
            None => println!("  in doubt: {marker}"),
        }
    }
}

fn json_of(repair: &Repair, is_executed: bool) -> Value {
    let losses = repair.losses.iter().map(|loss| {
        json!({
            "file": loss.file.to_string_lossy(),
            "position": loss.position.0,
            "bytes": loss.bytes,
            "cause": loss.cause,
            "start_offset": loss.offsets.start,
            "end_offset": loss.offsets.end,
            "open_ended": loss.is_open_ended,
        })
    });
    let transactions = repair.markers.iter().map(|marker| {
        json!({
            "producer_id": marker.txn.producer,
            "first_offset": marker.txn.first,
            "marker": marker.known.map(|(control, _)| control.to_string()),
            "marker_offset": marker.known.map(|(_, offset)| offset),
            "marker_is_new": marker.known.is_some() && !marker.is_in_log,
        })
    });
    json!({"executed": is_executed, "losses": Vec::from_iter(losses), "transactions": Vec::from_iter(transactions)})
}
