//! Finds the offset at which consumers of a live cluster can go on behind a corrupt batch.
//!
//! The next valid batch may be out of reach. A broker walks from an index entry to the requested offset, so a corrupt header also
//! hides the batches up to the next entry. Only the broker's answers tell.

use std::ops::Range;

use crate::client::{Cluster, ErrorCode, FetchPosition, Fetched, Isolation, Target};
use crate::format::batch::{Batch, Decoder, Limits};
use crate::log::problem::Kind;
use crate::units::{Offset, TopicPartition};

const CORRUPT_MESSAGE: ErrorCode = ErrorCode(2);
const UNKNOWN_SERVER_ERROR: ErrorCode = ErrorCode(-1);
/// The search gives up after so many corrupt batches in a row.
const MAX_BATCHES: usize = 256;

/// The first batch that a broker sends for an offset.
#[derive(PartialEq, Eq)]
enum Answer {
    Sound,
    /// The text tells one corrupt batch from the next.
    Corrupt(String),
    /// No batch and no reason. Alone this proves no damage: a tiered store may be down.
    Nothing,
}

/// Returns the first of `offsets` that the broker serves, or else their end. `None` if the first one isn't corrupt, or a request fails.
pub(crate) fn first_served(
    cluster: &Cluster,
    name: &TopicPartition,
    offsets: Range<Offset>,
    limits: Limits,
) -> Option<Offset> {
    let ask =
        |offset| if offset < offsets.end { ask(cluster, name, offset, limits) } else { Some(Answer::Sound) };
    let mut offset = offsets.start;
    for _ in 0..MAX_BATCHES {
        let answer = ask(offset)?;
        match answer {
            Answer::Sound | Answer::Nothing if offset == offsets.start => return None,
            Answer::Sound => return Some(offset),
            _ => {}
        }
        // The step doubles while the answer stays the same, and is then halved.
        let mut step: i64 = 1;
        let mut is_growing = true;
        while step > 0 {
            if ask(offset.plus(step))? == answer {
                offset = offset.plus(step);
            } else {
                is_growing = false;
            }
            step = if is_growing { step.saturating_mul(2) } else { step / 2 };
        }
        offset = offset.next();
    }
    None
}

fn ask(cluster: &Cluster, name: &TopicPartition, from: Offset, limits: Limits) -> Option<Answer> {
    let position = FetchPosition { target: Target { partition: name, epoch: None }, from, max_bytes: 1 };
    let answers = cluster.fetch_all(cluster.broker_of(name)?, &[vec![position]], Isolation::ReadUncommitted);
    match answers.ok()?.pop()? {
        Ok(Some(fetched)) if fetched.records.is_empty() => Some(Answer::Nothing),
        Ok(fetched) => Some(fault(&fetched?, limits).map_or(Answer::Sound, Answer::Corrupt)),
        Err(error) if error.code() == Some(CORRUPT_MESSAGE) => Some(Answer::Corrupt(error.to_string())),
        Err(error) => (error.code() == Some(UNKNOWN_SERVER_ERROR)).then_some(Answer::Nothing),
    }
}

fn fault(fetched: &Fetched, limits: Limits) -> Option<String> {
    let batch = match Batch::parse(&fetched.records) {
        Ok(batch) => batch,
        Err(error) => return Some(error.to_string()),
    };
    let last = batch.header.last_offset;
    if last >= fetched.high_watermark {
        return Some(format!("the batch ends at offset {last}, which is not below the high watermark"));
    }
    let mut decoder = Decoder::default();
    let read = batch.records(&mut decoder, &limits).and_then(|mut all| all.try_for_each(|one| one.map(drop)));
    // A batch above the limits of topicfs stops no consumer.
    read.err()
        .filter(|error| Kind::of_records(error) == Kind::BadRecords)
        .map(|error| format!("offset {last}: {error}"))
}
