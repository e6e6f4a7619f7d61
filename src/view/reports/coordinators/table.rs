//! The tables of `kafka-consumer-groups --describe`, `kafka-share-groups --describe` and `kafka-streams-groups --describe --verbose`: the same
//! columns in the same order and widths.

use crate::catalog::coordinators::groups::GroupType;
use crate::units::printable::Printable;
use crate::view::reports::coordinators::lag::{GroupLag, GroupPartition};

/// The smallest width of a column that grows with its content.
const WIDTH: usize = 15;

/// Renders the table of one group. Like in Kafka, it begins with an empty line. A group without partitions has no
/// table.
pub(crate) fn render(lag: &GroupLag) -> String {
    if lag.partitions.is_empty() {
        return String::new();
    }
    let row = |partition| {
        let fields = match lag.group.kind {
            GroupType::Share => share_row(lag, partition),
            GroupType::Streams => streams_row(lag, partition),
            GroupType::Classic | GroupType::Consumer => consumer_row(lag, partition),
        };
        fields.iter().map(|field| Printable(field).to_string()).collect()
    };
    let rows: Vec<Vec<String>> = lag.partitions.iter().map(row).collect();
    let columns: &[(&str, Width)] = match lag.group.kind {
        GroupType::Share => &SHARE,
        GroupType::Streams => &STREAMS,
        GroupType::Classic | GroupType::Consumer => &CONSUMER,
    };
    let widths: Vec<usize> = columns.iter().enumerate().map(|(at, column)| column.1.of(at, &rows)).collect();
    let head: Vec<String> = columns.iter().map(|(name, _)| (*name).to_owned()).collect();
    let line = |row: &Vec<String>| {
        let fields: Vec<String> =
            row.iter().zip(&widths).map(|(field, width)| format!("{field:<width$}")).collect();
        // Kafka doesn't pad the last column.
        format!("\n{}", fields.join(" "))
    };
    std::iter::once(&head).chain(&rows).map(line).collect::<String>() + "\n"
}

/// The width of a column.
#[derive(Debug, Clone, Copy)]
enum Width {
    /// Longer texts move the following columns to the right.
    Fixed(usize),
    /// The column is as wide as its longest text.
    Longest,
}

impl Width {
    fn of(self, column: usize, rows: &[Vec<String>]) -> usize {
        match self {
            Self::Fixed(width) => width,
            // Java counts UTF-16 units.
            Self::Longest => {
                let len = |row: &Vec<String>| row.get(column).map_or(0, |text| text.encode_utf16().count());
                rows.iter().map(len).max().unwrap_or(0).max(WIDTH)
            }
        }
    }
}

const CONSUMER: [(&str, Width); 9] = [
    ("GROUP", Width::Longest),
    ("TOPIC", Width::Longest),
    ("PARTITION", Width::Fixed(10)),
    ("CURRENT-OFFSET", Width::Fixed(15)),
    ("LOG-END-OFFSET", Width::Fixed(15)),
    ("LAG", Width::Fixed(15)),
    ("CONSUMER-ID", Width::Longest),
    ("HOST", Width::Longest),
    ("CLIENT-ID", Width::Fixed(0)),
];

const SHARE: [(&str, Width); 5] = [
    ("GROUP", Width::Longest),
    ("TOPIC", Width::Longest),
    ("PARTITION", Width::Fixed(10)),
    ("START-OFFSET", Width::Fixed(13)),
    ("LAG", Width::Fixed(0)),
];

const STREAMS: [(&str, Width); 7] = [
    ("GROUP", Width::Longest),
    ("TOPIC", Width::Longest),
    ("PARTITION", Width::Fixed(10)),
    ("CURRENT-OFFSET", Width::Fixed(15)),
    ("LEADER-EPOCH", Width::Fixed(15)),
    ("LOG-END-OFFSET", Width::Fixed(15)),
    ("OFFSET-LAG", Width::Fixed(15)),
];

fn consumer_row(lag: &GroupLag, partition: &GroupPartition) -> Vec<String> {
    let member = partition.member.as_ref().and_then(|id| Some((id, lag.group.members.get(id)?)));
    let of_member = |text: Option<&String>| text.cloned().unwrap_or_else(|| "-".to_owned());
    vec![
        lag.group.name.clone(),
        partition.topic.clone(),
        partition.partition.to_string(),
        number(partition.offset),
        number(partition.ends.end),
        number(partition.lag),
        of_member(member.map(|(id, _)| id)),
        of_member(member.map(|(_, member)| &member.host)),
        of_member(member.map(|(_, member)| &member.client_id)),
    ]
}

fn share_row(lag: &GroupLag, partition: &GroupPartition) -> Vec<String> {
    vec![
        lag.group.name.clone(),
        partition.topic.clone(),
        partition.partition.to_string(),
        number(partition.offset),
        number(partition.lag),
    ]
}

fn streams_row(lag: &GroupLag, partition: &GroupPartition) -> Vec<String> {
    let GroupPartition { offset, ends, committed, .. } = partition;
    // Kafka counts from the log's start if nothing was committed.
    let uncommitted = ends.end.zip(ends.start).filter(|_| offset.is_none()).map(|(end, start)| end - start);
    vec![
        lag.group.name.clone(),
        partition.topic.clone(),
        partition.partition.to_string(),
        number(*offset),
        number(committed.as_ref().and_then(|committed| committed.leader_epoch)),
        number(ends.end),
        number(partition.lag.or(uncommitted)),
    ]
}

fn number(number: Option<i64>) -> String {
    number.map_or_else(|| "-".to_owned(), |number| number.to_string())
}
