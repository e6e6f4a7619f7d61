//! Batches without the state of the cluster that has written them: no producer, no transaction, and the leader epoch 0.

use std::io;
use std::ops::Range;

use zerocopy::{FromBytes, FromZeros};

use crate::format::batch::{Batch, HEADER_V2_LEN, Header, RawHeader, TRANSACTIONAL};
use crate::format::batch_builder::seal;
use crate::format::batch_rewriter::BatchRewriter;
use crate::format::record::Record;
use crate::units::{Offset, Timestamp};

pub(crate) struct FlatBatch {
    pub(crate) bytes: Vec<u8>,
    pub(crate) header: Header,
}

impl FlatBatch {
    /// Returns the part of a batch within `offsets`, where it has these `records`. A whole batch of magic 2 is not compressed again.
    pub(crate) fn of(batch: &Batch<'_>, offsets: &Range<Offset>, records: &[Record<'_>]) -> io::Result<Self> {
        let old = batch.header;
        let header = Header {
            base_offset: old.base_offset.map(|base| base.max(offsets.start)),
            last_offset: old.last_offset.min(offsets.end.plus(-1)),
            ..old
        };
        let mut bytes = Vec::new();
        if old.magic == 2 && header == old {
            bytes.extend_from_slice(batch.bytes);
        } else {
            let delete_horizon = old.has_delete_horizon.then_some(old.base_timestamp);
            BatchRewriter::default().rewrite(&header, records, delete_horizon, &mut bytes)?;
        }
        let (header, _) = RawHeader::read_from_prefix(&bytes).map_err(|_| io::ErrorKind::InvalidData)?;
        sealed(&header, bytes)
    }

    /// Returns a batch without records, as the cleaner leaves it.
    pub(crate) fn empty(offset: Offset, time: Timestamp) -> io::Result<Self> {
        let header = RawHeader {
            base_offset: offset.0.into(),
            magic: 2,
            base_timestamp: Timestamp::NONE.0.into(),
            max_timestamp: time.0.into(),
            ..RawHeader::new_zeroed()
        };
        sealed(&header, vec![0; HEADER_V2_LEN])
    }
}

fn sealed(header: &RawHeader, mut bytes: Vec<u8>) -> io::Result<FlatBatch> {
    let header = RawHeader {
        leader_epoch: 0.into(),
        attributes: header.attributes & !TRANSACTIONAL,
        producer_id: (-1).into(),
        producer_epoch: (-1).into(),
        base_sequence: (-1).into(),
        ..*header
    };
    seal(header, &mut bytes)?;
    Ok(FlatBatch { header: Header::peek(&bytes).map_err(io::Error::other)?, bytes })
}
