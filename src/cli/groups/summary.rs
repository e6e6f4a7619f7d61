//! Prints one line for each group, once or again and again.

use std::collections::{BTreeSet, HashMap};
use std::io::{self, IsTerminal};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use serde::Serialize;

use super::look::{look, print_gaps};
use super::rates::{Progress, Rates};
use crate::catalog::coordinators::next_records::NextRecords;
use crate::cli::args::GroupsArgs;
use crate::cli::columns::{cell, duration, table};
use crate::cli::messages::{counted, result_bytes, with_causes};
use crate::cli::output;
use crate::fs::coordinators::GroupsNow;
use crate::fs::coordinators::answers::Depth;
use crate::fs::mounted::Fs;
use crate::jobs::selection::some_of;
use crate::threads::progress;
use crate::view::formats::record_json::iso;
use crate::view::reports::coordinators::files::push_json_line;
use crate::view::reports::coordinators::lag::GroupLag;
use crate::view::reports::coordinators::standing::GroupStanding;
use crate::write::append::now;

/// The lines of a terminal that are left for the time and for messages.
const SPARE_LINES: usize = 7;
/// The most causes of unknown partitions that are named.
const MAX_CAUSES: usize = 3;

#[derive(Serialize)]
struct Row<'a> {
    /// When the group was looked at, in milliseconds since 1970.
    time: i64,
    #[serde(flatten)]
    standing: GroupStanding<'a>,
    #[serde(flatten)]
    rates: Option<Rates>,
}

/// Prints the summary once.
pub(super) fn print(fs: &Fs, args: &GroupsArgs, groups: &GroupsNow) {
    print_rows(&rows(fs, groups, &mut NextRecords::new()), args, usize::MAX);
}

/// Renews the summary until a signal ends the process. An outage is reported, and doesn't end it.
pub(super) fn watch(fs: &Fs, args: &GroupsArgs, first: GroupsNow) -> anyhow::Result<ExitCode> {
    progress::end_all();
    let (mut known, mut progress) = (NextRecords::new(), HashMap::<String, Progress>::new());
    let (mut looked, interval) = (Ok(first), Duration::from_secs(args.interval));
    while output::failure().is_none() {
        let at = Instant::now();
        match &looked {
            Ok(groups) => {
                let (mut rows, mut before) = (rows(fs, groups, &mut known), std::mem::take(&mut progress));
                for Row { standing, rates, .. } in &mut rows {
                    let own = before.remove(standing.group).unwrap_or_default();
                    *rates = Some(progress.entry(standing.group.to_owned()).or_insert(own).add(standing, at));
                }
                print_rows(&rows, args, begin_screen(args));
                print_gaps(fs, args, groups);
            }
            Err(error) => eprintln!("topicfs: {}", with_causes(error)),
        }
        std::thread::sleep(interval.saturating_sub(at.elapsed()));
        looked = look(fs, args, Depth::PendingCommits);
    }
    Ok(ExitCode::SUCCESS)
}

/// Prints the heading of a renewed summary. Returns how many groups fit below it.
fn begin_screen(args: &GroupsArgs) -> usize {
    let is_terminal = io::stdout().is_terminal() && !args.json;
    if is_terminal {
        output::clear_screen();
    }
    if !args.json {
        result_bytes(format!("{}{}\n", if is_terminal { "" } else { "\n" }, cell(iso(now().0))));
    }
    let height = rustix::termios::tcgetwinsize(io::stdout()).ok().map(|size| usize::from(size.ws_row));
    height
        .filter(|height| is_terminal && *height > SPARE_LINES)
        .map_or(usize::MAX, |height| height - SPARE_LINES)
}

/// Returns the groups, the worst first. `known` has the records of the last look, and gets those of this one.
fn rows<'a>(fs: &Fs, groups: &'a GroupsNow, known: &mut NextRecords) -> Vec<Row<'a>> {
    *known = fs.next_records(groups.groups.iter().flat_map(GroupLag::with_pending), known);
    let time = now();
    let row = |lag| Row { time: time.0, standing: GroupStanding::new(lag, known, time), rates: None };
    let mut rows: Vec<_> = groups.groups.iter().map(row).collect();
    rows.sort_by_key(|row| row.standing.rank());
    rows
}

fn print_rows(rows: &[Row<'_>], args: &GroupsArgs, most: usize) {
    if args.json {
        let mut out = Vec::new();
        rows.iter().for_each(|row| push_json_line(row, &mut out));
        result_bytes(out);
    } else if !rows.is_empty() {
        let of_rates: &[_] = if args.watch { &["IN/S", "OUT/S", "CAUGHT-UP"] } else { &[] };
        let header =
            [&["GROUP", "STATE", "MEMBERS", "LAG", "WAITING", "AGE"], of_rates, &["OLDEST-UNREAD", "NOTE"]]
                .concat();
        result_bytes(table(&header, rows.iter().take(most).map(cells)));
        if rows.len() > most {
            println!("and {}", counted(rows.len() - most, "more group"));
        }
    }
    let partitions = rows.iter().flat_map(|row| &row.standing.partitions);
    let mut topics = BTreeSet::new();
    let unknown = partitions
        .filter_map(|one| Some((one, one.unknown.as_ref()?)))
        .filter(|(one, _)| topics.insert(one.topic));
    for (one, cause) in unknown.take(MAX_CAUSES) {
        eprintln!("topicfs: {}/{} is unknown: {cause}", one.topic, one.partition);
    }
}

fn cells(Row { standing, rates, .. }: &Row<'_>) -> Vec<String> {
    let GroupStanding { group, state, members, lag, waiting, age_ms, oldest_unread, .. } = standing;
    let at_least = if standing.unknown_partitions > 0 { ">=" } else { "" };
    let age = age_ms.map(|age| format!("{at_least}{}", duration(age / 1000)));
    let waiting = waiting.map(|waiting| if waiting { "yes" } else { "no" });
    let mut cells =
        vec![cell(Some(group)), cell(Some(state)), cell(*members), cell(*lag), cell(waiting), cell(age)];
    if let Some(Rates { produced_per_s, consumed_per_s, caught_up_in_s }) = rates {
        cells
            .extend([produced_per_s, consumed_per_s].map(|rate| cell(rate.map(|rate| format!("{rate:.1}")))));
        let is_stuck =
            produced_per_s.zip(*consumed_per_s).is_some_and(|(produced, consumed)| consumed <= produced);
        cells.push(cell(
            caught_up_in_s
                .map(|seconds| duration(seconds.ceil() as i64))
                .or(is_stuck.then(|| "never".to_owned())),
        ));
    }
    cells.extend([cell(oldest_unread.as_ref()), note(standing)]);
    cells
}

fn note(standing: &GroupStanding<'_>) -> String {
    let counts = [
        ("no commit", standing.uncommitted_partitions),
        ("overtaken by retention", standing.overtaken_partitions),
        ("a commit waits in a transaction", standing.pending_partitions),
        ("unknown", standing.unknown_partitions),
    ];
    let notes = counts
        .into_iter()
        .filter(|(_, count)| *count > 0)
        .map(|(note, count)| format!("{note} in {}", counted(count, "partition")));
    let empty = standing.partitions.is_empty().then(|| "no commit and no assignment".to_owned());
    let left = Vec::from_iter(standing.left_topics.iter().copied());
    let left = (!left.is_empty()).then(|| format!("has left {}, which no member reads", some_of(&left)));
    notes.chain(left).chain(empty).collect::<Vec<_>>().join("; ")
}
