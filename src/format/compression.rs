//! Decompresses gzip, snappy, lz4 and zstd in the framings that Kafka and its clients write. Memory is
//! bounded by [`Limits`].

use std::fmt;

use flate2::Decompress;
use zstd::zstd_safe::DCtx;

use crate::format::codec::{Codec, Limits};
use crate::format::error::BatchError;

pub(in crate::format) mod bound;
pub mod encoder;
mod gzip;
mod lz4;
mod output;
mod snappy;
#[cfg(test)]
mod tests;
mod zstandard;

use output::{Output, Stop};

/// [`Decoder::shrink`] frees buffers that are larger than this.
const SHRINK_ABOVE_BYTES: usize = 4 << 20;

/// Reuses buffers and contexts between batches. Each thread needs its own decoder.
#[derive(Default)]
pub struct Decoder {
    /// The decompressed records of the last batch.
    output: Output,
    inflate: Option<Decompress>,
    zstd: Option<DCtx<'static>>,
    /// The number of decoded batches, and the bytes of their records.
    decoded: (u64, u64),
    /// The size of an allocation that has failed, see [`Self::take_failed_allocation`].
    failed_allocation: Option<usize>,
    /// See [`Self::begin_reuse`].
    is_reusing: bool,
    /// The address and the length of the data that `output` was made of.
    origin: Option<(usize, usize)>,
}

impl Decoder {
    /// Returns the number of batches decoded since the last call, and the bytes of their uncompressed
    /// records.
    pub fn take_decoded(&mut self) -> (u64, u64) {
        std::mem::take(&mut self.decoded)
    }

    /// Returns the size of an allocation that has failed since the last call. Code that skips batches which it can't
    /// decode has to ask this afterwards, since such a batch is not damaged.
    pub(crate) const fn take_failed_allocation(&mut self) -> Option<usize> {
        self.failed_allocation.take()
    }

    /// Notes that the memory for the records of a batch, or for their text, was not available.
    pub(crate) const fn note_failed_allocation(&mut self, bytes: usize) {
        self.failed_allocation = Some(bytes);
    }

    /// Decompresses the same slice only once from now on. The caller keeps that slice unchanged until [`Self::end_reuse`].
    pub(crate) const fn begin_reuse(&mut self) {
        self.is_reusing = true;
        self.origin = None;
    }

    pub(crate) const fn end_reuse(&mut self) {
        self.is_reusing = false;
    }

    /// Counts a batch whose records have `bytes` bytes.
    pub(super) fn note_decoded(&mut self, bytes: usize) {
        let (batches, total) = self.decoded;
        let bytes = u64::try_from(bytes).unwrap_or(u64::MAX);
        self.decoded = (batches.saturating_add(1), total.saturating_add(bytes));
    }

    /// Frees the buffer if an unusually large batch made it grow above 4 MiB.
    pub fn shrink(&mut self) {
        if self.output.capacity() > SHRINK_ABOVE_BYTES {
            self.output = Output::default();
            self.origin = None;
        }
    }

    /// Decompresses `data`. Some checks depend on the magic: the lz4 header checksum of magic 0 is not
    /// verified.
    ///
    /// # Errors
    /// If the data is damaged, or larger than the limit when decompressed.
    pub fn decode(
        &mut self,
        codec: Codec,
        magic: u8,
        data: &[u8],
        limits: &Limits,
    ) -> Result<&[u8], BatchError> {
        let origin = Some((data.as_ptr().addr(), data.len()));
        if self.is_reusing && self.origin == origin {
            return Ok(self.output.filled());
        }
        self.origin = None;
        self.output.restart(limits.max_decoded_bytes);
        let result = match codec {
            Codec::None => self.output.append(data),
            Codec::Gzip => gzip::decode(
                self.inflate.get_or_insert_with(|| Decompress::new(false)),
                data,
                &mut self.output,
            ),
            Codec::Snappy => snappy::decode(data, &mut self.output),
            Codec::Lz4 => lz4::decode(magic, data, &mut self.output),
            Codec::Zstd => {
                zstandard::decode(self.zstd.get_or_insert_with(DCtx::create), data, &mut self.output)
            }
        };
        match result {
            Ok(()) => {
                self.origin = origin;
                self.note_decoded(self.output.filled().len());
                Ok(self.output.filled())
            }
            Err(Stop::Full) => Err(BatchError::DecodedLimit { limit: limits.max_decoded_bytes }),
            Err(Stop::NoMemory(bytes)) => {
                self.output = Output::default();
                self.note_failed_allocation(bytes);
                Err(BatchError::NoMemory { bytes })
            }
            Err(Stop::Bad(cause)) => Err(BatchError::Decompress { codec, cause }),
        }
    }
}

impl fmt::Debug for Decoder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Decoder").field("buffer", &self.output.capacity()).finish_non_exhaustive()
    }
}
