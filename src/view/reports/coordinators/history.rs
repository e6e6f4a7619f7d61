//! Renders `commits.jsonl`: the commits of a group that `__consumer_offsets` still has, the oldest first.

use std::collections::VecDeque;
use std::ops::ControlFlow;

use serde::Serialize;

use crate::catalog::coordinators::last_records::is_commit_of;
use crate::format::batch::Header;
use crate::format::record::Record;
use crate::format::schema::{InternalTopic, decode_key, decode_value};
use crate::log::transactions::TransactionOutcomes;
use crate::units::{Offset, ProducerId, Timestamp};
use crate::view::error::ViewError;
use crate::view::find::cursor::Cursor;
use crate::view::records::snapshot::Snapshot;
use crate::view::reports::coordinators::files::push_json_line;

/// The file is made in memory. A commit takes about 150 bytes in it.
const MAX_COMMITS: usize = 200_000;

/// A record of the group, before it is decoded.
struct Written {
    offset: Offset,
    time: Timestamp,
    key: Vec<u8>,
    value: Option<Vec<u8>>,
    /// The producer, if the record belongs to a transaction.
    transaction: Option<ProducerId>,
}

#[derive(Serialize, Default)]
struct CommitLine {
    timestamp: Option<i64>,
    topic: Option<String>,
    partition: Option<i64>,
    /// Null if the commit was deleted.
    offset: Option<i64>,
    metadata: Option<String>,
    transaction: Option<&'static str>,
    /// The offset of the record in `__consumer_offsets`.
    record: Option<i64>,
    /// Says which commits the file lacks.
    #[serde(skip_serializing_if = "Option::is_none")]
    unknown: Option<String>,
}

/// `snapshot` is the group's partition of `__consumer_offsets`.
pub(crate) fn commits_jsonl(snapshot: &Snapshot, group: &[u8]) -> Result<Vec<u8>, ViewError> {
    let (mut commits, mut left_out) = (VecDeque::new(), 0_u64);
    let mut cursor = Cursor::new(snapshot.view().clone(), snapshot.start()?..snapshot.end()?);
    cursor.read_to_end(snapshot, |batch, records| {
        let own = records.filter(|record| record.key.is_some_and(|key| is_commit_of(key, group)));
        commits.extend(own.map(|record| Written::new(&batch.header, &record)));
        left_out += commits.drain(..commits.len().saturating_sub(MAX_COMMITS)).len() as u64;
        ControlFlow::Continue(())
    })?;
    let has_transactions = commits.iter().any(|commit| commit.transaction.is_some());
    let is_scanned = has_transactions && !snapshot.partition.is_live();
    let outcomes = is_scanned.then(|| snapshot.transactions_now()).transpose()?.unwrap_or_default();
    let (mut out, name) = (Vec::new(), &snapshot.partition.name);
    let earlier = (left_out > 0).then(|| {
        format!(
            "{left_out} earlier commits are left out; {}/{}/log.jsonl has them",
            name.topic, name.partition
        )
    });
    let damage = (!snapshot.problems.is_empty()).then(|| format!("corrupt data in {name} may hide commits"));
    for unknown in earlier.into_iter().chain(damage) {
        push_json_line(&CommitLine { unknown: Some(unknown), ..CommitLine::default() }, &mut out);
    }
    let open = outcomes.open();
    let is_open =
        |producer, offset| open.iter().any(|open| open.producer == producer && open.first <= offset);
    commits.into_iter().for_each(|commit| push_json_line(&commit.line(&outcomes, is_open), &mut out));
    Ok(out)
}

impl Written {
    fn new(header: &Header, record: &Record<'_>) -> Self {
        Self {
            offset: record.offset,
            time: record.timestamp,
            key: record.key.unwrap_or_default().to_vec(),
            value: record.value.map(<[u8]>::to_vec),
            transaction: header.producer_id.filter(|_| header.is_transactional),
        }
    }

    fn line(
        &self,
        outcomes: &TransactionOutcomes,
        is_open: impl Fn(ProducerId, Offset) -> bool,
    ) -> CommitLine {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let key = decode_key(InternalTopic::Offsets, &self.key);
        let value = self.value.as_ref().map(|value| {
            decode_value(InternalTopic::Offsets, key.as_ref().map_err(|fault| *fault)?.number, value)
        });
        let fault = key.as_ref().err().or(value.as_ref().and_then(|value| value.as_ref().err()));
        let (key, value) = (key.as_ref().ok(), value.iter().flatten().next());
        let time = value.and_then(|value| value.data.number("commitTimestamp"));
        CommitLine {
            timestamp: time.or(Some(self.time.0)).filter(|time| *time >= 0),
            topic: key.and_then(|key| key.data.text("topic")).map(text),
            partition: key.and_then(|key| key.data.number("partition")),
            offset: value.and_then(|value| value.data.number("offset")),
            metadata: value.and_then(|value| value.data.text("metadata")).map(text),
            transaction: self.transaction.map(|producer| match outcomes.is_aborted(producer, self.offset) {
                true => "aborted",
                false if is_open(producer, self.offset) => "open",
                false => "committed",
            }),
            record: Some(self.offset.0),
            unknown: fault.map(ToString::to_string),
        }
    }
}
