//! Reads the CSV of `kafka-consumer-groups --reset-offsets --export`: `TOPIC,PARTITION,OFFSET`, or the same behind a group.
//!
//! The file may have been through a spreadsheet, so a header, quotes, empty rows, semicolons and tabs are accepted.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context as _, anyhow, ensure};

use crate::cli::named;
use crate::config;
use crate::units::{Offset, TopicPartition};

const SEPARATORS: [char; 3] = [',', ';', '\t'];

/// An offset in the file. -1 stands for no commit.
#[derive(Debug, Clone, Copy)]
pub(super) struct Row {
    pub(super) offset: Offset,
    pub(super) line: usize,
}

/// Returns the rows of one group.
pub(super) fn read(path: &Path, group: &str) -> anyhow::Result<BTreeMap<TopicPartition, Row>> {
    let offsets = config::read_text(path).map_err(anyhow::Error::from).and_then(|text| parse(&text, group));
    offsets.with_context(|| format!("--from-file {}", path.display()))
}

fn parse(text: &str, group: &str) -> anyhow::Result<BTreeMap<TopicPartition, Row>> {
    let (mut offsets, mut columns) = (BTreeMap::new(), None);
    for (number, line) in (1..).zip(text.replace("\r\n", "\n").split(['\n', '\r'])) {
        let line = line.trim_matches(|sign: char| sign.is_whitespace() || SEPARATORS.contains(&sign));
        // Only the name of a group can contain a separator, and it comes first.
        let cells: Vec<_> = line.rsplitn(4, SEPARATORS).map(unquoted).collect();
        let (name, offset) = match cells.as_slice() {
            _ if line.is_empty() => continue,
            [offset, partition, ..]
                if offset.eq_ignore_ascii_case("offset") && partition.eq_ignore_ascii_case("partition") =>
            {
                continue;
            }
            [offset, partition, topic, owner @ ..] => {
                let parsed = partition.parse().ok().zip(offset.parse().ok().filter(|offset| *offset >= -1));
                let (partition, offset) = parsed.ok_or_else(|| malformed(number, line))?;
                // Otherwise `orders,0,1,005` would pass for a line of the group `orders`.
                let expected = *columns.get_or_insert(cells.len());
                ensure!(
                    cells.len() == expected,
                    "line {number}: found {} columns, but the earlier lines have {expected}",
                    cells.len()
                );
                if owner.first().is_some_and(|owner| owner != group) {
                    continue;
                }
                (TopicPartition { topic: topic.clone(), partition }, Offset(offset))
            }
            _ => return Err(malformed(number, line)),
        };
        let first = offsets.entry(name.clone()).or_insert(Row { offset, line: number }).offset;
        ensure!(
            first == offset,
            "line {number}: {} is listed twice, with the offsets {first} and {offset}",
            named::text(&name)
        );
    }
    ensure!(!offsets.is_empty(), "the file has no offset for the group {group}");
    Ok(offsets)
}

fn malformed(number: usize, line: &str) -> anyhow::Error {
    let shown: String = line.chars().take(80).collect();
    anyhow!("line {number}: expected TOPIC,PARTITION,OFFSET with whole numbers, got `{shown}`")
}

fn unquoted(cell: &str) -> String {
    let cell = cell.trim();
    cell.strip_prefix('"')
        .and_then(|rest| rest.strip_suffix('"'))
        .map_or_else(|| cell.to_owned(), |inner| inner.replace("\"\"", "\""))
}
