//! `topicfs truncate`: truncates a partition at an offset.

use std::fmt::Write as _;
use std::io::{BufRead, IsTerminal, Write as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::anyhow;
use serde_json::json;

use super::args::TruncateArgs;
use super::messages::counted;
use super::output::Stderr;
use super::own::Configs;
use super::report::print_json_of;
use super::{named, own};
use crate::config::Config;
use crate::log::source::local::data_directories;
use crate::opened::writers::cluster_of;
use crate::units::printable::escape_lines;
use crate::units::{Offset, Timestamp, TopicPartition};
use crate::write::append::owned::{OwnedDirectory, recovery_input_in};
use crate::write::append::written_down;
use crate::write::upkeep::truncation::{RemovedBatches, Truncation};

/// Runs `topicfs truncate`.
///
/// # Errors
/// If the command can't run, or the user doesn't confirm.
pub(crate) fn run(args: &TruncateArgs) -> anyhow::Result<ExitCode> {
    let (source, config) = args.options.load_for(&args.source)?;
    let args = &TruncateArgs { source, ..args.clone() };
    let name = named::parse(&args.partition)?;
    if args.dry_run {
        dry_run(args, &name, &config)?;
        return Ok(ExitCode::SUCCESS);
    }
    if let Some(keep) = &args.keep {
        own::create_empty_directory("keep", keep, &data_directories(&args.source)?)?;
    }
    let owned = own::lock_and_recover(&args.source, &config)?;
    let cut = cut(args, &name, &config, &owned);
    let closed = owned.iter().try_for_each(OwnedDirectory::close);
    cut?;
    closed?;
    Ok(ExitCode::SUCCESS)
}

/// Prints what would be cut. This works while a broker is running.
fn dry_run(args: &TruncateArgs, name: &TopicPartition, config: &Config) -> anyhow::Result<()> {
    let interval = Configs::new(&args.source, config).interval_of(name);
    if let Some(keep) = &args.keep {
        own::check_empty_directory("keep", keep, &data_directories(&args.source)?)?;
    }
    for directory in own::check_lock_and_recovery(&args.source, config)? {
        if let Some(path) = find(&directory, name)? {
            let known = recovery_input_in(&directory, name, interval, config.options.of_source().limits);
            let truncation = Truncation::new(&path, name, Offset(args.to), &known)?;
            if args.report.json {
                print_json(&truncation, args);
            } else {
                print!("{}", text(&truncation, "would be "));
            }
            return Ok(());
        }
    }
    Err(no_partition(&args.source, name))
}

fn cut(
    args: &TruncateArgs,
    name: &TopicPartition,
    config: &Config,
    owned: &[OwnedDirectory],
) -> anyhow::Result<()> {
    let interval = Configs::new(&args.source, config).interval_of(name);
    for directory in owned {
        let Some(path) = find(directory.path(), name)? else { continue };
        // The question comes first, since preparing the cut already repairs the end of the log.
        let is_confirmed = !args.yes && ask(args, name, directory, &path, interval)?;
        let truncation = directory.truncation(name, &path, Offset(args.to), interval)?;
        if !is_confirmed && !args.report.json {
            print!("{}", text(&truncation, ""));
        }
        directory.truncate(&truncation, args.keep.as_deref())?;
        if args.report.json {
            print_json(&truncation, args);
        }
        return Ok(());
    }
    Err(no_partition(&args.source, name))
}

/// Shows what will be cut, and asks the user. Returns false if there is nothing to cut.
fn ask(
    args: &TruncateArgs,
    name: &TopicPartition,
    directory: &OwnedDirectory,
    path: &Path,
    interval: u64,
) -> anyhow::Result<bool> {
    let truncation =
        Truncation::new(path, name, Offset(args.to), &directory.recovery_input_of(name, interval))?;
    if truncation.is_empty() {
        return Ok(false);
    }
    let question = text(&truncation, "will be ") + &warning(directory, args.keep.as_deref());
    let input = std::io::stdin();
    confirm(input.is_terminal(), input.lock(), &question).map(|()| true)
}

/// Finds the directory of a partition.
fn find(directory: &Path, name: &TopicPartition) -> anyhow::Result<Option<PathBuf>> {
    let found = written_down::current_partitions(directory)?.into_iter().find(|(found, _)| found == name);
    Ok(found.map(|(_, path)| path))
}

fn no_partition(source: &str, name: &TopicPartition) -> anyhow::Error {
    let name = named::text(name);
    anyhow!("{name}: {}", named::rescue_advice(source, &name).as_deref().unwrap_or(named::NO_PARTITION))
}

/// Asks the user for confirmation.
fn confirm(is_terminal: bool, mut input: impl BufRead, question: &str) -> anyhow::Result<()> {
    if !is_terminal {
        return Err(anyhow!(
            "can't ask for confirmation, since standard input is not a terminal; check with --dry-run, then use --yes"
        ));
    }
    write!(Stderr, "{}Type yes to cut it: ", escape_lines(question))?;
    let mut answer = String::new();
    input.read_line(&mut answer)?;
    if answer.trim() == "yes" { Ok(()) } else { Err(anyhow!("not confirmed: nothing was cut")) }
}

/// The consequences that the user must know before confirming.
fn warning(directory: &OwnedDirectory, keep: Option<&Path>) -> String {
    let mut text = match keep {
        Some(keep) => format!("The removed data is saved in {}.\n", keep.display()),
        None => "The removed data is not saved; --keep DIR saves it.\n".to_owned(),
    };
    if let Some(cluster) = cluster_of(directory) {
        let _ = writeln!(
            text,
            "{} belongs to a broker of cluster {cluster}: as a follower, it fetches the removed records again from the leader;\n\
             as the leader, it makes its followers truncate too.",
            directory.path().display()
        );
    }
    text
}

fn print_json(Truncation { name, before, after, gone, open, .. }: &Truncation, args: &TruncateArgs) {
    let open = open.iter().map(|(since, producer)| json!({"producer_id": producer.0, "first_offset": since}));
    let object = json!({
        "executed": !args.dry_run,
        "start_offset": after.start,
        "end_offset": after.end,
        "former_end_offset": before.end,
        "removed_records": gone.records,
        "removed_bytes": gone.bytes,
        "removed_markers": gone.markers.commits + gone.markers.aborts,
        "open_transactions": Vec::from_iter(open),
    });
    print_json_of(name, object);
}

/// Describes what is cut.
fn text(truncation: &Truncation, would_be: &str) -> String {
    let Truncation { name, before, after, gone, to, .. } = truncation;
    let name = named::text(name);
    if truncation.is_empty() {
        return format!("{name}: nothing to cut, the log ends at {}\n", before.end);
    }
    if !truncation.cuts() {
        return format!("{name}: epochs without a record {would_be}cut, the log ends at {}\n", before.end);
    }
    let mut text = format!(
        "{name}: {would_be}cut at {}: offsets {} to {}, before {} to {}\n",
        after.end, after.start, after.end, before.start, before.end
    );
    let reaches_across = gone.offsets.is_some_and(|(first, _)| first < *to);
    if after.end < *to && reaches_across {
        let _ = writeln!(
            text,
            "  the batch that contains offset {to} is removed as a whole: the log ends at {}",
            after.end
        );
    } else if after.end < *to {
        let _ =
            writeln!(text, "  no record is between {} and {to}: the log ends at {}", after.end, after.end);
    }
    text.push_str(&text_of_gone(gone, truncation.segments()));
    for (since, producer) in &truncation.open {
        let _ = writeln!(
            text,
            "  open at the new end: a transaction of producer {} since offset {since}: consumers with read_committed \
             see nothing after it until it ends",
            producer.0
        );
    }
    text
}

fn text_of_gone(gone: &RemovedBatches, segments: usize) -> String {
    let mut text = format!(
        "  cut: {} in {} of {} bytes",
        counted(gone.records, "record"),
        counted(gone.batches, "batch"),
        gone.bytes
    );
    if let Some((first, last)) = gone.offsets {
        let _ = write!(text, ", offsets {first} to {last}");
    }
    if let Some((from, to)) = gone.times {
        let _ = write!(text, ", times {} to {}", time(from), time(to));
    }
    match segments {
        0 => {}
        1 => text.push_str("; this includes 1 whole segment"),
        _ => {
            let _ = write!(text, "; this includes {segments} whole segments");
        }
    }
    text.push('\n');
    let (commits, aborts) = (gone.markers.commits, gone.markers.aborts);
    if commits + aborts > 0 {
        let _ = writeln!(text, "  cut: the markers of {commits} committed and {aborts} aborted transactions");
    }
    text
}

fn time(time: Timestamp) -> String {
    jiff::Timestamp::from_millisecond(time.0).map_or_else(|_| time.to_string(), |time| time.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_yes_on_a_terminal_confirms() {
        let said = |is_terminal, answer: &str| confirm(is_terminal, answer.as_bytes(), "").is_ok();
        assert!(said(true, "yes\n"));
        assert!(said(true, " yes"));
        for answer in ["", "\n", "y\n", "no\n", "YES\n"] {
            assert!(!said(true, answer), "{answer:?}");
        }
        assert!(!said(false, "yes\n"));
    }
}
