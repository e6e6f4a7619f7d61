//! `topicfs truncate`: truncates a partition at an offset.

use std::fmt::Write as _;
use std::io::{BufRead, IsTerminal, Write as _};
use std::path::Path;
use std::process::ExitCode;

use anyhow::anyhow;
use serde_json::json;

use super::args::TruncateArgs;
use super::job::with_warnings;
use super::messages::counted;
use super::output::Stderr;
use super::report::print_json_of;
use super::{named, signals};
use crate::jobs::directories::truncate::{self, LockedPartition, Request};
use crate::units::printable::escape_lines;
use crate::units::{Offset, Timestamp};
use crate::write::upkeep::truncation::{RemovedBatches, Truncation};

/// Runs `topicfs truncate`.
///
/// # Errors
/// If the command can't run, or the user doesn't confirm.
pub(crate) fn run(args: &TruncateArgs) -> anyhow::Result<ExitCode> {
    let (source, config) = args.options.load_for(&args.source)?;
    let name = named::parse(&args.partition)?;
    let request = Request { name: &name, to: Offset(args.to), keep: args.keep.as_deref() };
    if args.dry_run {
        let truncation = with_warnings(|observer| truncate::dry_run(&source, &config, &request, observer))?;
        if args.report.json {
            print_json(&truncation, args);
        } else {
            print!("{}", text(&truncation, "would be "));
        }
    } else {
        signals::close_on_signals()?;
        truncate::with_locked(&source, &config, &request, |partition| cut(args, partition))?;
    }
    Ok(ExitCode::SUCCESS)
}

fn cut(args: &TruncateArgs, partition: &LockedPartition<'_>) -> anyhow::Result<()> {
    // The question comes first, since preparing the cut already repairs the end of the log.
    let is_confirmed = !args.yes && ask(partition, args.keep.as_deref())?;
    let truncation = partition.prepare()?;
    if !is_confirmed && !args.report.json {
        print!("{}", text(&truncation, ""));
    }
    partition.cut(&truncation)?;
    if args.report.json {
        print_json(&truncation, args);
    }
    Ok(())
}

/// Shows what will be cut, and asks the user. Returns false if there is nothing to cut.
fn ask(partition: &LockedPartition<'_>, keep: Option<&Path>) -> anyhow::Result<bool> {
    let truncation = partition.preview()?;
    if truncation.is_empty() {
        return Ok(false);
    }
    let question = text(&truncation, "will be ") + &warning(partition, keep);
    let input = std::io::stdin();
    confirm(input.is_terminal(), input.lock(), &question).map(|()| true)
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
fn warning(partition: &LockedPartition<'_>, keep: Option<&Path>) -> String {
    let mut text = match keep {
        Some(keep) => format!("The removed data is saved in {}.\n", keep.display()),
        None => "The removed data is not saved; --keep DIR saves it.\n".to_owned(),
    };
    if let Some(cluster) = partition.cluster() {
        let _ = writeln!(
            text,
            "{} belongs to a broker of cluster {cluster}: as a follower, it fetches the removed records again from the leader;\n\
             as the leader, it makes its followers truncate too.",
            partition.data_directory().display()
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
