//! The `.rsm-manifest` of Aiven's plug-in: where the chunks of a segment lie, and how they were transformed.
//!
//! The lengths of compressed chunks are base64 of a zstd frame with this content. All integers are big-endian:
//!
//! ```text
//! 4  count
//! 4  base, and 1 width, and (count - 1) numbers of that width to add to the base     only if count > 1
//! 4  the length of the last chunk
//! ```

use std::collections::BTreeMap;
use std::ops::Range;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;

use crate::format::names::FileType;
use crate::units::{LeaderEpoch, Offset, Timestamp};

/// A segment of 2 GiB in chunks of 1 KiB has this many.
const MAX_CHUNKS: u64 = 2 << 20;

/// The members of a manifest that reading needs.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Manifest {
    chunk_index: Option<ChunkIndex>,
    segment_indexes: Option<Indexes>,
    /// It only spares a read, so a form that we don't know must not make the manifest malformed.
    #[serde(default)]
    remote_log_segment_metadata: serde_json::Value,
    #[serde(default)]
    pub(super) compression: bool,
    pub(super) encryption: Option<Encryption>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Encryption {
    /// The id of the key pair, a colon and base64.
    pub(super) data_key: String,
    pub(super) aad: String,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ChunkIndex {
    original_chunk_size: u32,
    original_file_size: u32,
    /// Only if the lengths differ.
    transformed_chunks: Option<String>,
    transformed_chunk_size: Option<u32>,
    final_transformed_chunk_size: Option<u32>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Indexes {
    producer_snapshot: Option<Span>,
    offset: Option<Span>,
    timestamp: Option<Span>,
    transaction: Option<Span>,
}

#[derive(Debug, Clone, Copy, Deserialize)]
struct Span {
    position: u32,
    size: u32,
}

/// The broker's description of a segment.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct SegmentMetadata {
    end_offset: i64,
    max_timestamp_ms: i64,
    /// The first offset of each epoch.
    segment_leader_epochs: BTreeMap<i32, i64>,
}

/// The last batch of a segment in a tiered store.
#[derive(Debug, Clone, Copy)]
pub(crate) struct UploadEnd {
    pub(crate) epoch: Option<LeaderEpoch>,
    pub(crate) last_offset: Offset,
    pub(crate) time: Timestamp,
}

/// The chunks of a segment.
#[derive(Debug)]
pub(super) struct Chunks {
    /// The length of each chunk but the last in the broker's file.
    pub(super) chunk_len: u64,
    /// The length of the broker's file.
    pub(super) len: u64,
    /// Where each chunk begins in the stored file, and where the last one ends.
    pub(super) bounds: Vec<u64>,
}

impl Manifest {
    pub(super) fn end(&self) -> Option<UploadEnd> {
        let stated = SegmentMetadata::deserialize(&self.remote_log_segment_metadata).ok()?;
        let (epoch, _) =
            stated.segment_leader_epochs.iter().rfind(|(_, first)| **first <= stated.end_offset)?;
        Some(UploadEnd {
            epoch: Some(LeaderEpoch(*epoch)),
            last_offset: Offset(stated.end_offset),
            time: Timestamp(stated.max_timestamp_ms),
        })
    }

    /// Returns where an index lies in the `.indexes` file.
    pub(super) fn index(&self, file_type: FileType) -> Option<Range<u64>> {
        let indexes = self.segment_indexes.as_ref()?;
        let Span { position, size } = match file_type {
            FileType::OffsetIndex => indexes.offset?,
            FileType::TimeIndex => indexes.timestamp?,
            FileType::TxnIndex => indexes.transaction?,
            FileType::Snapshot => indexes.producer_snapshot?,
            _ => return None,
        };
        Some(position.into()..u64::from(position) + u64::from(size))
    }

    /// `None` if the chunk index is missing or contradicts itself.
    pub(super) fn chunks(&self) -> Option<Chunks> {
        let index = self.chunk_index.as_ref()?;
        let (chunk_len, len) = (u64::from(index.original_chunk_size), u64::from(index.original_file_size));
        let count = (chunk_len > 0).then(|| len.div_ceil(chunk_len)).filter(|count| *count <= MAX_CHUNKS)?;
        let others = usize::try_from(count.checked_sub(1)?).ok()?;
        let lens = match &index.transformed_chunks {
            Some(text) => variable_lens(text, others)?,
            None if self.compression => return None,
            None => [vec![index.transformed_chunk_size?; others], vec![index.final_transformed_chunk_size?]]
                .concat(),
        };
        let ends = lens.into_iter().scan(0, |end, len| {
            *end += u64::from(len);
            Some(*end)
        });
        Some(Chunks { chunk_len, len, bounds: std::iter::once(0).chain(ends).collect() })
    }
}

/// Decodes the lengths of the last chunk and of the `others` before it.
fn variable_lens(text: &str, others: usize) -> Option<Vec<u32>> {
    let bytes = zstd::bulk::decompress(&STANDARD.decode(text).ok()?, 13 + 4 * others).ok()?;
    let number = |bytes: &[u8]| bytes.iter().fold(0, |sum, byte| sum << 8 | u32::from(*byte));
    let (count, rest) = bytes.split_at_checked(4)?;
    let (middle, last) = rest.split_last_chunk::<4>()?;
    let mut lens = match middle {
        [] => Vec::new(),
        [a, b, c, d, width @ 1..=4, steps @ ..] => {
            let base = number(&[*a, *b, *c, *d]);
            steps
                .chunks(usize::from(*width))
                .map(|step| base.checked_add(number(step)))
                .collect::<Option<_>>()?
        }
        _ => return None,
    };
    lens.push(number(last));
    (lens.len() == others + 1 && number(count) as usize == lens.len()).then_some(lens)
}
