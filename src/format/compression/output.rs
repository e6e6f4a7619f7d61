//! The output buffer of all codecs. It is reused, grows as needed, and never exceeds the limit.

use zerocopy::FromZeros;

/// The smallest size of the buffer. Most batches need no more.
const FIRST_BYTES: usize = 64 << 10;
/// The buffer doubles up to this size, and then grows in steps of it. So a large batch takes little more than its size.
pub(super) const STEP_BYTES: usize = 4 << 20;

/// The reason why decompression stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stop {
    /// The output reached the limit.
    Full,
    /// The output could not grow to this number of bytes.
    NoMemory(usize),
    /// The data is damaged, with a description for people.
    Bad(&'static str),
}

#[derive(Default)]
pub(super) struct Output {
    /// Fully initialised, so that codecs can write into slices of it.
    bytes: Vec<u8>,
    /// The number of bytes with decompressed data.
    len: usize,
    /// The largest allowed `len`.
    limit: usize,
}

impl Output {
    /// Removes the data and keeps the memory.
    pub(super) fn restart(&mut self, limit: usize) {
        self.len = 0;
        self.limit = limit;
    }

    pub(super) fn filled(&self) -> &[u8] {
        self.bytes.get(..self.len).unwrap_or_default()
    }

    pub(super) const fn len(&self) -> usize {
        self.len
    }

    pub(super) fn capacity(&self) -> usize {
        self.bytes.capacity()
    }

    /// Returns the unused rest of the buffer. It has at least `wanted` bytes, unless the limit is nearer, and
    /// is never empty.
    ///
    /// The buffer ends one byte above the limit. So a codec that fills it has exceeded the limit.
    pub(super) fn spare(&mut self, wanted: usize) -> Result<&mut [u8], Stop> {
        let most = self.limit.saturating_add(1);
        let needed = self.len.saturating_add(wanted.max(1)).min(most);
        if needed > self.bytes.len() {
            let next = self.bytes.len().saturating_add(self.bytes.len().min(STEP_BYTES));
            self.grow(needed.max(next).max(FIRST_BYTES).min(most))?;
        }
        let end = self.bytes.len().min(most);
        self.bytes.get_mut(self.len..end).ok_or(Stop::Full)
    }

    fn grow(&mut self, new_len: usize) -> Result<(), Stop> {
        if self.len == 0 {
            // There is no data to keep. The pages of a new buffer take no memory until they are written to.
            self.bytes = Vec::new();
            self.bytes = u8::new_vec_zeroed(new_len).map_err(|_| Stop::NoMemory(new_len))?;
            return Ok(());
        }
        let more = new_len.saturating_sub(self.bytes.len());
        self.bytes.try_reserve_exact(more).map_err(|_| Stop::NoMemory(new_len))?;
        u8::extend_vec_zeroed(&mut self.bytes, more).map_err(|_| Stop::NoMemory(new_len))
    }

    /// Whether the buffer has reached its largest size.
    pub(super) fn is_at_limit(&self) -> bool {
        self.bytes.len() > self.limit
    }

    /// Adds `written` bytes to the data, which the caller has written to the start of [`Output::spare`].
    pub(super) fn advance(&mut self, written: usize) -> Result<(), Stop> {
        let len = self.len.saturating_add(written);
        if len > self.limit {
            return Err(Stop::Full);
        }
        self.len = len;
        Ok(())
    }

    /// Appends bytes that need no decompression.
    pub(super) fn append(&mut self, data: &[u8]) -> Result<(), Stop> {
        let spare = self.spare(data.len())?.get_mut(..data.len()).ok_or(Stop::Full)?;
        spare.copy_from_slice(data);
        self.advance(data.len())
    }
}
