//! `topicfs recover --repair`: replaces corrupt segments by their valid batches.

use std::path::Path;
use std::process::ExitCode;

use anyhow::ensure;
use serde_json::{Value, json};

use super::args::RecoverArgs;
use super::job::with_warnings;
use super::report::print_json_of;
use super::signals;
use super::status::FOUND_WRONG;
use crate::jobs::directories::repair;
use crate::units::TopicPartition;
use crate::write::upkeep::repair::{Loss, Repair};

pub(super) fn run(args: &RecoverArgs) -> anyhow::Result<ExitCode> {
    let (source, config) = args.options.load_for(&args.source)?;
    ensure!(
        args.dry_run || args.quarantine.is_some(),
        "--repair needs --quarantine DIR, which keeps the corrupt segments"
    );
    if !args.dry_run {
        signals::close_on_signals()?;
    }
    let request = repair::Request {
        names: &args.repair,
        quarantine: args.quarantine.as_deref(),
        is_dry_run: args.dry_run,
    };
    let mut code = ExitCode::SUCCESS;
    let report = |name: &TopicPartition, repair: &Repair| {
        print(args, name, repair);
        if repair.in_doubt().next().is_some() {
            code = ExitCode::from(FOUND_WRONG);
        }
    };
    with_warnings(|observer| repair::run(&source, &config, &request, observer, report))?;
    Ok(code)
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
