//! `topicfs groups`: shows consumer groups.

use std::process::ExitCode;

use super::args::GroupsArgs;
use super::mount::open_named;
use super::status::{COULD_NOT_RUN, FOUND_WRONG};
use crate::fs::error::FsError;
use crate::log::coordinators::OFFSETS_TOPIC;
use crate::log::coordinators::groups::GroupType;
use crate::view::reports::coordinators::lag::GroupLag;
use crate::view::reports::coordinators::{gaps, table};

/// Prints the tables of groups as Kafka's tools do: a group without members is named on standard error.
///
/// # Errors
/// If the source can't be read, or has no groups.
pub fn run(args: &GroupsArgs) -> anyhow::Result<ExitCode> {
    let fs = open_named(&args.source, &args.options)?;
    let now = match args.group.as_ref().map_or_else(|| fs.groups(), |name| fs.group(name)) {
        Ok(now) => now,
        Err(FsError::NotFound) => {
            anyhow::bail!("{} has no topic {OFFSETS_TOPIC}, in which Kafka keeps its groups", args.source)
        }
        Err(error) => return Err(error.into()),
    };
    let Some(name) = &args.group else {
        now.groups.iter().for_each(print);
        for gap in gaps("Groups", OFFSETS_TOPIC, &now.spread) {
            eprintln!("topicfs: {gap}");
        }
        return Ok(ExitCode::SUCCESS);
    };
    if let Some(group) = now.groups.iter().find(|lag| lag.group.name == *name) {
        print(group);
        return Ok(ExitCode::SUCCESS);
    }
    match now.spread.missing_for(name) {
        Some(partition) => {
            eprintln!(
                "topicfs: group {name} is not known: partition {partition} of {OFFSETS_TOPIC} would have it, and can't be read here"
            );
            Ok(ExitCode::from(COULD_NOT_RUN))
        }
        None => {
            eprintln!("topicfs: there is no group {name}");
            Ok(ExitCode::from(FOUND_WRONG))
        }
    }
}

fn print(lag: &GroupLag) {
    let (name, kind) = (&lag.group.name, lag.group.kind);
    let subject = if kind == GroupType::Share { "Share group" } else { "Consumer group" };
    match lag.group.state() {
        "Empty" => eprintln!("{subject} '{name}' has no active members."),
        "Assigning" | "Reconciling" => eprintln!("Warning: {subject} '{name}' is rebalancing."),
        _ => {}
    }
    print!("{}", table::render(lag));
}
