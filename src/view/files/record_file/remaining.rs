//! Lets a command that reads a log once go on where retention has overtaken it. A file in a mount can't, since its bytes must not change.

use std::ops::Range;

use super::RecordFile;
use crate::log::LogError;
use crate::units::{Offset, TopicPartition};
use crate::view::caches::reply_bytes::ReplyBytes;
use crate::view::error::ViewError;

/// The offset before which all records are printed. `None` in the middle of a huge block, where a line may be cut.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Printed(pub(super) Option<Offset>);

pub(crate) enum Remaining {
    Bytes(ReplyBytes),
    Expired(Box<Expiry>),
}

/// The offsets that retention has taken from a reader.
pub(crate) struct Expiry {
    pub(crate) partition: TopicPartition,
    pub(crate) offsets: Range<Offset>,
    /// The file with the later records, and the position of the first one.
    pub(crate) rest: (RecordFile, u64),
}

impl Printed {
    pub(crate) const NOTHING: Self = Self(Some(Offset(0)));
}

impl RecordFile {
    /// Like [`Self::read`], for a caller that prints all bytes in their order. It may return more than `len` bytes.
    pub(crate) fn read_remaining(
        &self,
        at: u64,
        len: usize,
        printed: &mut Printed,
    ) -> Result<Remaining, ViewError> {
        let (mut out, mut reached) = (ReplyBytes::default(), *printed);
        match self.read_noting(at, len, &mut out, Some(&mut reached)) {
            // The next read meets the error again.
            Err(ViewError::Log(LogError::Stale { .. })) if !out.is_empty() => {}
            Err(stale @ ViewError::Log(LogError::Stale { .. })) => {
                return self
                    .expiry_after(reached)
                    .map(|expiry| Remaining::Expired(Box::new(expiry)))
                    .ok_or(stale);
            }
            read => read?,
        }
        *printed = reached;
        Ok(Remaining::Bytes(out))
    }

    /// Returns `None` if retention doesn't explain the failure.
    fn expiry_after(&self, printed: Printed) -> Option<Expiry> {
        let partition = &self.view.partition;
        let offsets = printed.0?.max(self.start)..partition.log_start().ok()?;
        (!offsets.is_empty() && partition.has_running_broker()).then(|| {
            let file = Self::new(self.view.clone(), self.isolation, self.format, offsets.end, self.end);
            Expiry {
                partition: partition.name.clone(),
                offsets,
                rest: (file, self.format.header().len() as u64),
            }
        })
    }
}
