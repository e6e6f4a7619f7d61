//! Parses `.index`, `.timeindex` and `.txnindex`. A simple loop over the entries finds the expected usable
//! part and look-up results.

use topicfs::internals::format::index::{
    OFFSET_ENTRY_LEN, OffsetIndex, TIME_ENTRY_LEN, TXN_ENTRY_LEN, TimeIndex, TxnIndex,
};
use topicfs::internals::units::Offset;

use crate::oracle::number;

/// Splits an input into a base offset, a target to look up, and the file.
fn split(data: &[u8]) -> Option<(i64, i64, &[u8])> {
    let (head, file) = data.split_first_chunk::<6>()?;
    // Include bases near the largest offset, where adding a relative offset could overflow.
    let base = if head[0] == 0xff { i64::MAX - i64::from(head[1]) } else { number(&head[..3]) };
    Some((base, number(&head[3..]), file))
}

/// Parses an offset index.
pub fn offset_index(data: &[u8]) {
    let Some((base, target, file)) = split(data) else { return };
    let index = OffsetIndex::new(Offset(base), file);
    let stored: Vec<_> =
        file.as_chunks::<OFFSET_ENTRY_LEN>().0.iter().map(|e| (number(&e[..4]), number(&e[4..]))).collect();
    let seen = index.stored().iter().map(|e| (i64::from(e.relative_offset()), i64::from(e.position())));
    assert!(seen.eq(stored.iter().copied()));
    let mut used: Vec<(i64, i64)> = Vec::new();
    for entry in &stored {
        let before = used.last().copied().unwrap_or((-1, -1));
        if *entry == (0, 0) || entry.0 <= before.0 || entry.1 <= before.1 {
            break;
        }
        used.push(*entry);
    }
    let plain =
        |entry: topicfs::internals::format::index::OffsetEntry| (entry.offset.0, entry.position.0 as i64);
    let resolved: Vec<_> = used.iter().map(|(offset, at)| (base.saturating_add(*offset), *at)).collect();
    assert!(index.entries().map(plain).eq(resolved.iter().copied()));
    assert_eq!(index.last().map(plain), resolved.last().copied());
    for target in [target, base, i64::MAX, i64::MIN, base.saturating_add(target)] {
        let floor = resolved.iter().rev().find(|(offset, _)| *offset <= target);
        assert_eq!(index.floor(Offset(target)).map(plain), floor.copied());
    }
}

/// Parses a time index.
pub fn time_index(data: &[u8]) {
    let Some((base, _, file)) = split(data) else { return };
    let index = TimeIndex::new(Offset(base), file);
    let stored: Vec<_> =
        file.as_chunks::<TIME_ENTRY_LEN>().0.iter().map(|e| (number(&e[..8]), number(&e[8..]))).collect();
    let seen = index.stored().iter().map(|e| (e.timestamp().0, i64::from(e.relative_offset())));
    assert!(seen.eq(stored.iter().copied()));
    let mut used: Vec<(i64, i64)> = Vec::new();
    for entry in &stored {
        let before = used.last().copied().unwrap_or((-1, 0));
        if *entry == (0, 0) || entry.0 <= before.0 || entry.1 < before.1 {
            break;
        }
        used.push(*entry);
    }
    let plain = |entry: topicfs::internals::format::index::TimeEntry| (entry.timestamp.0, entry.offset.0);
    let resolved: Vec<_> = used.iter().map(|(time, offset)| (*time, base.saturating_add(*offset))).collect();
    assert!(index.entries().map(plain).eq(resolved.iter().copied()));
    assert_eq!(index.last().map(plain), resolved.last().copied());
}

/// Parses a transaction index.
pub fn txn_index(data: &[u8]) {
    let entries: Vec<_> = TxnIndex::new(data).entries().collect();
    assert_eq!(entries.len(), data.len() / TXN_ENTRY_LEN);
    let mut written = Vec::new();
    for entry in entries {
        written.extend(entry.version.to_be_bytes());
        for number in
            [entry.producer_id.0, entry.first_offset.0, entry.last_offset.0, entry.last_stable_offset.0]
        {
            written.extend(number.to_be_bytes());
        }
    }
    assert!(data.starts_with(&written), "written anew, the entries are other bytes");
}
