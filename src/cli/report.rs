//! The two forms of a command's report: text for people, or a line of JSON for each item.

use serde::Serialize;
use serde_json::{Value, json};

use super::messages::result_bytes;
use crate::units::TopicPartition;
use crate::view::reports::coordinators::files::push_json_line;

#[derive(Debug, Clone, Copy, Default, clap::Args)]
pub(crate) struct ReportArgs {
    /// Print the report as lines of JSON
    #[arg(long)]
    pub(super) json: bool,
}

pub(super) fn print_json(object: &impl Serialize) {
    let mut line = Vec::new();
    push_json_line(object, &mut line);
    result_bytes(line);
}

/// Prints an object with two more members, which name the partition.
pub(super) fn print_json_of(name: &TopicPartition, mut object: Value) {
    object["topic"] = json!(name.topic);
    object["partition"] = json!(name.partition);
    print_json(&object);
}
