//! `topicfs groups`: shows consumer groups, and moves their offsets.
//!
//! | module | content |
//! |---|---|
//! | `look` | gets the groups, and says which may be missing |
//! | `rates` | how fast a group's partitions are written and read |
//! | `summary` | `--summary` and `--watch` |
//! | `offsets_file` | reads the CSV of kafka-consumer-groups |
//! | `plan`, `reset` | choose new offsets; show and commit them |

mod look;
mod offsets_file;
mod plan;
mod rates;
mod reset;
mod summary;

use std::process::ExitCode;

use super::args::GroupsArgs;
use super::messages::{counted, result_bytes};
use super::mount::open_named;
use super::status::{FOUND_WRONG, after_reading};
use crate::catalog::coordinators::groups::GroupType;
use crate::catalog::coordinators::next_records::NextRecords;
use crate::fs::coordinators::answers::Depth;
use crate::fs::mounted::Fs;
use crate::fs::names::node::{CoordinatorNode, GroupFile, Node};
use crate::view::reports::coordinators::lag::GroupLag;
use crate::view::reports::coordinators::standing::GroupStanding;
use crate::view::reports::coordinators::table;
use crate::write::append::now;
use look::{look, new_group, print_gaps};

/// Runs `topicfs groups`. By default it prints the tables of Kafka's tools.
///
/// # Errors
/// If the source can't be read, or can't tell of its groups.
pub(crate) fn run(args: &GroupsArgs) -> anyhow::Result<ExitCode> {
    let fs = open_named(&args.source, &args.options)?;
    let is_reset = args.reset.is_wanted();
    let is_table = !(args.summary || args.watch || args.json);
    let groups = look(&fs, args, if is_table || is_reset { Depth::Commits } else { Depth::PendingCommits })?;
    if let Some(name) = args.group.as_ref().filter(|_| groups.groups.is_empty()) {
        if args.reset.create {
            return reset::run(&fs, args, &new_group(name));
        }
        print_gaps(&fs, args, &groups);
        return Ok(ExitCode::from(FOUND_WRONG));
    }
    match groups.groups.first() {
        Some(group) if is_reset => return reset::run(&fs, args, group),
        _ if args.watch => return summary::watch(&fs, args, groups),
        _ if args.summary => summary::print(&fs, args, &groups),
        _ if args.json => {
            let known =
                fs.next_records(groups.groups.iter().flat_map(GroupLag::with_pending), &NextRecords::new());
            groups
                .groups
                .iter()
                .for_each(|lag| result_bytes(GroupStanding::new(lag, &known, now()).offsets_jsonl()));
        }
        _ => groups.groups.iter().for_each(|lag| print_table(&fs, args, lag)),
    }
    print_gaps(&fs, args, &groups);
    Ok(after_reading(&fs, ExitCode::SUCCESS))
}

/// As in Kafka's tools, a group without members is named on standard error.
fn print_table(fs: &Fs, args: &GroupsArgs, lag: &GroupLag) {
    let (name, kind) = (&lag.group.name, lag.group.kind);
    let subject = if kind == GroupType::Share { "Share group" } else { "Consumer group" };
    match lag.group.state() {
        "Empty" => eprintln!("{subject} '{name}' has no active members."),
        "Assigning" | "Reconciling" => eprintln!("Warning: {subject} '{name}' is rebalancing."),
        _ => {}
    }
    print!("{}", table::render(lag));
    if lag.partitions.is_empty() && args.reset.topics.is_empty() {
        let offsets = Node::Coordinator(CoordinatorNode::OfGroup(name.as_bytes().into(), GroupFile::Offsets));
        fs.why_empty(&offsets).inspect(|cause| eprintln!("topicfs: {name}: {cause}"));
    }
    let deleted: Vec<_> =
        lag.with_pending().filter_map(|one| one.deleted_unread().filter(|count| *count > 0)).collect();
    if !deleted.is_empty() {
        let offsets = counted(deleted.iter().copied().fold(0, i64::saturating_add), "unread offset");
        eprintln!(
            "topicfs: {name}: retention has deleted {offsets} in {}; the lag includes them",
            counted(deleted.len(), "partition")
        );
    }
}
