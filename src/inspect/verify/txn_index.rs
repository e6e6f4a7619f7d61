//! Checks a transaction index against the markers in the log.
//!
//! `read_committed` consumers skip the aborted transactions that the index lists. So each ABORT marker whose transaction has records
//! needs an entry in its own segment, and each entry needs its marker. Compaction first removes the records of aborted transactions, then
//! the entry and the marker. Transactions that began before the log's start or in damaged bytes can't be judged.

use std::collections::HashMap;

use crate::format::index::AbortedTxn;
use crate::units::{Offset, ProducerId};

/// The state of a producer while a segment is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Producer {
    /// The first offset of its open transaction in this segment.
    open: Option<Offset>,
    /// Its last marker in this segment. Its next transaction begins after that.
    marker: Option<Offset>,
}

/// An ABORT or COMMIT marker whose transaction may have begun in an earlier segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FirstMarker {
    producer: ProducerId,
    /// The first offset of the transaction's records in the marker's own segment.
    first: Option<Offset>,
    /// For an ABORT marker: its offset, and its entry in the index if there is one.
    abort: Option<(Offset, Option<AbortedTxn>)>,
}

/// The transaction state that the checks of later segments need.
#[derive(Debug, Default)]
pub struct CarriedTxns {
    markers: Vec<FirstMarker>,
    open: HashMap<ProducerId, Offset>,
    has_damage: bool,
}

/// A wrong or missing entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WrongTxn {
    /// The number of the entry in the file; `None` if it is missing.
    pub entry: Option<usize>,
    /// The offset of the marker.
    pub offset: Offset,
    /// Describes the fault.
    pub cause: String,
}

/// Checks a transaction index. Takes the transactional batches of a segment in order.
#[derive(Debug)]
pub struct TxnIndexCheck {
    entries: Vec<AbortedTxn>,
    has_marker: Vec<bool>,
    producers: HashMap<ProducerId, Producer>,
    carried: CarriedTxns,
    wrong: Vec<WrongTxn>,
}

impl TxnIndexCheck {
    /// Creates the check of an index with these entries.
    pub fn new(entries: Vec<AbortedTxn>) -> Self {
        let has_marker = vec![false; entries.len()];
        let (producers, carried, wrong) = (HashMap::new(), CarriedTxns::default(), Vec::new());
        Self { entries, has_marker, producers, carried, wrong }
    }

    /// Adds records of a transaction.
    pub fn data(&mut self, producer: ProducerId, first: Offset) {
        let state = self.producers.entry(producer).or_insert(Producer { open: None, marker: None });
        state.open.get_or_insert(first);
    }

    /// Adds a COMMIT marker.
    pub fn commit(&mut self, producer: ProducerId, offset: Offset) {
        let ended = self.close(producer, offset);
        if ended.marker.is_none() {
            self.carried.markers.push(FirstMarker { producer, first: ended.open, abort: None });
        }
    }

    /// Adds an ABORT marker.
    pub fn abort(&mut self, producer: ProducerId, offset: Offset) {
        let entry = self.take_entry(producer, offset);
        let ended = self.close(producer, offset);
        if ended.marker.is_some() {
            self.wrong.extend(compare(producer, ended, offset, entry.as_ref()));
        } else {
            let abort = Some((offset, entry));
            self.carried.markers.push(FirstMarker { producer, first: ended.open, abort });
        }
    }

    /// Notes damaged bytes, which may have had markers and records.
    pub fn damage(&mut self) {
        self.carried = CarriedTxns { has_damage: true, ..CarriedTxns::default() };
        self.producers.clear();
    }

    /// Ends a producer's transaction with the marker at `offset`. Returns its previous state.
    fn close(&mut self, producer: ProducerId, offset: Offset) -> Producer {
        let ended = Producer { open: None, marker: Some(offset) };
        self.producers.insert(producer, ended).unwrap_or(Producer { open: None, marker: None })
    }

    /// Finds the entry of a marker.
    fn take_entry(&mut self, producer: ProducerId, offset: Offset) -> Option<AbortedTxn> {
        let from = self.entries.partition_point(|entry| entry.last_offset < offset);
        let same = self.entries[from..].iter().take_while(|entry| entry.last_offset == offset);
        let at = from + same.into_iter().position(|entry| entry.producer_id == producer)?;
        self.has_marker[at] = true;
        self.entries.get(at).copied()
    }

    /// Returns the problems of this segment, and what later segments need.
    pub fn finish(mut self) -> (Vec<WrongTxn>, CarriedTxns) {
        if !self.carried.has_damage {
            for (number, entry) in
                self.entries.iter().enumerate().filter(|(number, _)| !self.has_marker[*number])
            {
                let AbortedTxn { producer_id, last_offset, .. } = entry;
                let cause = format!(
                    "says that producer {} aborted at offset {last_offset}, where it has no ABORT marker",
                    producer_id.0
                );
                self.wrong.push(WrongTxn { entry: Some(number), offset: *last_offset, cause });
            }
        }
        for (producer, state) in &self.producers {
            self.carried.open.extend(state.open.map(|first| (*producer, first)));
        }
        (self.wrong, self.carried)
    }
}

/// The transactions that are open between two segments.
#[derive(Debug, Default)]
pub struct OpenTxns {
    first: HashMap<ProducerId, Offset>,
}

impl OpenTxns {
    /// Adds the next segment. Returns the problems with markers whose transactions began in earlier segments.
    pub fn pass(&mut self, segment: CarriedTxns) -> Vec<WrongTxn> {
        if segment.has_damage {
            self.first.clear();
        }
        let mut wrong = Vec::new();
        for marker in segment.markers {
            let open = self.first.remove(&marker.producer).or(marker.first);
            if let Some((offset, entry)) = marker.abort {
                let state = Producer { open, marker: None };
                wrong.extend(compare(marker.producer, state, offset, entry.as_ref()));
            }
        }
        for (producer, first) in segment.open {
            self.first.entry(producer).or_insert(first);
        }
        wrong
    }
}

/// Checks the entry for the ABORT marker at `offset`. It must hide all records of its transaction, and none of the previous one.
fn compare(
    producer: ProducerId,
    state: Producer,
    offset: Offset,
    entry: Option<&AbortedTxn>,
) -> Option<WrongTxn> {
    let ProducerId(id) = producer;
    let cause = match (entry, state.open, state.marker) {
        (None, Some(first), _) => format!(
            "has no entry for the transaction of producer {id} that was aborted at offset {offset} and has records \
             from {first} on: read_committed consumers get them"
        ),
        (Some(entry), Some(first), _) if entry.first_offset > first => format!(
            "says that the transaction of producer {id} that was aborted at offset {offset} begins at {}, but it has \
             records from {first} on: read_committed consumers get them",
            entry.first_offset
        ),
        (Some(entry), _, Some(marker)) if entry.first_offset <= marker => format!(
            "says that the transaction of producer {id} that was aborted at offset {offset} begins at {}, but the \
             previous one ends at {marker}: read_committed consumers miss that one",
            entry.first_offset
        ),
        _ => return None,
    };
    Some(WrongTxn { entry: None, offset, cause })
}

/// Finds entries that are wrong in themselves, for an index without its log. `base` is the segment's base offset.
pub fn judge_alone(base: Offset, entries: &[AbortedTxn]) -> Vec<WrongTxn> {
    let mut before = Offset(-1);
    let mut wrong = Vec::new();
    for (number, entry) in entries.iter().enumerate() {
        let AbortedTxn {
            version, first_offset: first, last_offset: last, last_stable_offset: stable, ..
        } = *entry;
        let cause = if version != 0 {
            Some(format!("unknown version {version}; expected 0"))
        } else if last < base {
            Some(format!("the marker's offset {last} is below the segment's base offset {base}"))
        } else if first > last || first.0 < 0 {
            Some(format!("a transaction from offset {first} to {last}"))
        } else if stable > last.next() {
            Some(format!("last stable offset {stable} after a marker at {last}"))
        } else if last <= before {
            Some(format!("a marker at offset {last} after one at {before}"))
        } else {
            None
        };
        before = before.max(last);
        wrong.extend(cause.map(|cause| WrongTxn { entry: Some(number), offset: last, cause }));
    }
    wrong
}

#[cfg(test)]
mod tests {
    use super::*;

    const P: ProducerId = ProducerId(7);

    fn entry(first: i64, last: i64) -> AbortedTxn {
        let (first_offset, last_offset) = (Offset(first), Offset(last));
        AbortedTxn {
            version: 0,
            producer_id: P,
            first_offset,
            last_offset,
            last_stable_offset: last_offset.next(),
        }
    }

    #[test]
    fn each_aborted_transaction_with_records_needs_an_entry() {
        let run = |entries: &[AbortedTxn]| {
            let mut check = TxnIndexCheck::new(entries.to_vec());
            check.data(P, Offset(1));
            check.commit(P, Offset(2));
            check.data(P, Offset(4));
            check.data(P, Offset(6));
            check.abort(P, Offset(9));
            check.abort(P, Offset(10));
            let (mut wrong, carried) = check.finish();
            wrong.extend(OpenTxns::default().pass(carried));
            wrong.len()
        };
        assert_eq!(run(&[entry(4, 9)]), 0);
        assert_eq!(run(&[]), 1, "missing");
        assert_eq!(run(&[entry(5, 9)]), 1, "begins too late");
        assert_eq!(run(&[entry(3, 9)]), 0, "compaction took its first record");
        assert_eq!(run(&[entry(1, 9)]), 1, "hides the one before");
        assert_eq!(run(&[entry(4, 9), entry(11, 12)]), 1, "without a marker");
    }

    #[test]
    fn transactions_that_cross_segments_are_followed() {
        let segment = |entries: &[AbortedTxn], work: &dyn Fn(&mut TxnIndexCheck)| {
            let mut check = TxnIndexCheck::new(entries.to_vec());
            work(&mut check);
            check.finish().1
        };
        let mut open = OpenTxns::default();
        assert_eq!(open.pass(segment(&[], &|check| check.data(P, Offset(3)))), []);
        assert_eq!(open.pass(segment(&[], &|_| {})), []);
        let late = segment(&[entry(21, 25)], &|check| {
            check.data(P, Offset(21));
            check.abort(P, Offset(25));
        });
        assert_eq!(open.pass(late).len(), 1, "it begins at 3");
        // Records from before the log's start are not known.
        assert_eq!(open.pass(segment(&[], &|check| check.abort(P, Offset(30)))), []);
    }

    #[test]
    fn impossible_entries_are_wrong_without_a_log() {
        assert_eq!(judge_alone(Offset(0), &[entry(1, 2), entry(3, 5)]), []);
        for wrong in
            [&[entry(3, 2)][..], &[entry(1, 5), entry(1, 5)], &[AbortedTxn { version: 3, ..entry(1, 2) }]]
        {
            assert_eq!(judge_alone(Offset(0), wrong).len(), 1);
        }
        assert_eq!(judge_alone(Offset(9), &[entry(1, 2)]).len(), 1);
    }
}
