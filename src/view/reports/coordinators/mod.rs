//! Renders consumer groups and transactions as files.
//!
//! | module | content |
//! |---|---|
//! | [`lag`] | a group's partitions: committed offset, log end, lag and member |
//! | [`files`] | `groups.tsv`, `groups.jsonl`, and the files of a group |
//! | `standing`, `history` | the records that wait for a group, and `offsets.jsonl`; `commits.jsonl` |
//! | [`table`] | the tables of kafka-consumer-groups and kafka-share-groups |
//! | [`transactions`] | `transactions.tsv` |
//!
//! Files have no header lines. An unknown value is `-`, and null in JSON.

pub(crate) mod files;
pub(crate) mod history;
pub(crate) mod lag;
pub(crate) mod standing;
pub(crate) mod table;
pub(crate) mod transactions;

use crate::catalog::coordinators::spread::Spread;
use crate::units::PartitionId;
use crate::units::printable::{Printable, is_printable};
use crate::view::formats::encoding::Encoding;
use crate::view::formats::record_json::iso;
use crate::view::formats::tsv;

/// Appends a text column. Characters that control a terminal become `\xHH`, which PostgreSQL's COPY reads too.
pub(super) fn push_text(text: &str, out: &mut Vec<u8>) {
    let mut buffer = [0; 4];
    for character in text.chars() {
        let bytes = character.encode_utf8(&mut buffer).as_bytes();
        if is_printable(character) || matches!(character, '\t' | '\n' | '\r') {
            tsv::push_field(Encoding::Text, Some(bytes), out);
        } else {
            out.extend(bytes.iter().flat_map(|byte| format!("\\x{byte:02x}").into_bytes()));
        }
    }
}

/// Appends a tab and a number. An unknown one is `-`.
pub(super) fn push_number(number: Option<i64>, out: &mut Vec<u8>) {
    let text = number.map_or_else(|| "-".to_owned(), |number| number.to_string());
    out.extend_from_slice(format!("\t{text}").as_bytes());
}

/// Appends a tab and a time. An unknown one is `-`.
fn push_time(ms: Option<i64>, out: &mut Vec<u8>) {
    out.push(b'\t');
    out.extend_from_slice(ms.and_then(iso).unwrap_or_else(|| "-".to_owned()).as_bytes());
}

/// Appends a line that begins with `#` for each reason why names may be missing or outdated.
fn push_gaps(names: &str, topic: &str, spread: &Spread, out: &mut Vec<u8>) {
    for gap in gaps(names, topic, spread) {
        out.extend_from_slice(format!("# {gap}\n").as_bytes());
    }
}

/// Returns a sentence for each reason why some names may be missing or outdated; none if all partitions of `topic` can
/// be read.
pub(crate) fn gaps(names: &str, topic: &str, spread: &Spread) -> Vec<String> {
    let missing = match spread.count {
        Some(_) if spread.missing.is_empty() => None,
        Some(count) => Some(format!(
            "{names} in these partitions of {topic} are not known, because they can't be read here: {} (of {count}).",
            ranges(&spread.missing)
        )),
        None => Some(format!(
            "{names} may be missing: a part of {topic} can't be read here, and it is unknown which part."
        )),
    };
    let damaged = (!spread.damaged.is_empty()).then(|| {
        format!(
            "Corrupt data may hide newer records in these partitions of {topic}: {}.",
            ranges(&spread.damaged)
        )
    });
    let undescribed = spread.undescribed.first().map(|first| {
        let others = match spread.undescribed.len() - 1 {
            0 => String::new(),
            count => format!(" and {count} more"),
        };
        format!(
            "{names} that can't be described are left out: {}{others}: {}.",
            Printable(&first.name),
            Printable(&first.error)
        )
    });
    missing.into_iter().chain(damaged).chain(undescribed).collect()
}

/// Formats numbers as `0, 2-5`.
fn ranges(numbers: &[PartitionId]) -> String {
    let follows = |a: &PartitionId, b: &PartitionId| a.checked_add(1) == Some(*b);
    let range = |part: &[PartitionId]| match part {
        [first, .., last] => format!("{first}-{last}"),
        [only] => only.to_string(),
        [] => String::new(),
    };
    numbers.chunk_by(follows).map(range).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_that_follow_each_other_are_a_range() {
        assert_eq!(ranges(&[0, 2, 3, 4, 7, 8]), "0, 2-4, 7-8");
        assert_eq!(ranges(&[]), "");
    }
}
