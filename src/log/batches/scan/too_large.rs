//! Tells sound batches above a limit from damage, for commands that change or copy logs.
//!
//! A reader skips such a batch and reports it. A writer must stop there: if it took the batch for damage, it would cut it, leave it
//! out of a copy, or give its offsets to other records. A damaged length also looks too large, so the checksum decides. It is
//! computed in pieces, which keeps memory within the limit.

use std::io;

use crate::format::batch::{BatchError, HEADER_V2_LEN, Header, PREFIX_LEN, Prefix};
use crate::log::batches::scan::{Damage, Fault, NextStep, Scanner, Step, Tail};
use crate::storage::files::{ReadAt, read_full};
use crate::units::Position;

/// A batch whose checksum is right, and that a limit keeps from being read.
#[derive(Debug, thiserror::Error)]
#[error("at position {position}: {fault}. Its checksum is valid, so raise that option")]
pub(crate) struct TooLarge {
    position: Position,
    fault: Fault,
}

impl TooLarge {
    /// Fails if `error` says that the records of the batch at `position` exceed a limit, and not that they are malformed.
    ///
    /// # Errors
    /// If they exceed a limit.
    pub(crate) fn check(position: Position, error: &BatchError) -> io::Result<()> {
        match error {
            BatchError::DecodedLimit { .. } => {
                Err(io::Error::other(Self { position, fault: Fault::Batch(*error) }))
            }
            BatchError::NoMemory { .. } => Err(io::Error::new(io::ErrorKind::OutOfMemory, *error)),
            _ => Ok(()),
        }
    }

    /// Whether a batch above a limit has caused `error`.
    pub(crate) fn is_cause_of(error: &io::Error) -> bool {
        matches!(error.get_ref(), Some(cause) if cause.is::<Self>())
    }
}

impl<F: ReadAt> Scanner<F> {
    /// Like [`Self::step`], but never returns damage that contains a sound batch above `max_batch_bytes`.
    ///
    /// # Errors
    /// If the file can't be read, or has such a batch here.
    pub(crate) fn step_within_limit(&mut self) -> io::Result<Step<'_>> {
        let mut next = self.find_next()?;
        if let NextStep::Damage(damage) | NextStep::End(Tail::Torn(damage) | Tail::Bad(damage)) = &mut next {
            self.check_damage(damage)?;
        }
        Ok(self.take(next))
    }

    /// Fails if a sound batch above the limit begins in `damage`. If its first entry only seems too large, corrects the fault.
    fn check_damage(&mut self, damage: &mut Damage) -> io::Result<()> {
        if let Fault::TooLarge { size, .. } = damage.fault {
            damage.fault = self.fault_of_large(damage.position.0, size)?.into();
        }
        let limit = self.limits.max_batch_bytes as u64;
        let until = damage.position.plus(damage.len).0.min(self.len.saturating_sub(limit));
        let mut position = damage.position.0 + 1;
        while let Some((at, size)) = self.next_candidate(position, until)? {
            if at < until && size > limit && self.may_end_at(at + size)? {
                self.fault_of_large(at, size)?;
            }
            position = at + 1;
        }
        Ok(())
    }

    /// Whether the file ends at `end`, or goes on with zeros or something like an entry. Random bytes often look like the beginning of
    /// a large batch, and this spares most of their checksums.
    fn may_end_at(&self, end: u64) -> io::Result<bool> {
        let mut bytes = [0; PREFIX_LEN];
        let read = read_full(&self.file, &mut bytes, end)?;
        let is_near = |prefix: &Prefix| prefix.offset.0.abs_diff(self.at.expected.0) <= u64::from(u32::MAX);
        Ok(Prefix::read(&bytes[..read]).is_none_or(|prefix| {
            bytes == [0; PREFIX_LEN] || (0..=2).contains(&prefix.magic) && is_near(&prefix)
        }))
    }

    /// Returns what is wrong with the entry of `size` bytes at `position`.
    ///
    /// # Errors
    /// [`TooLarge`] if nothing is wrong with it.
    fn fault_of_large(&mut self, position: u64, size: u64) -> io::Result<BatchError> {
        self.window.need(&self.file, position, HEADER_V2_LEN)?;
        let header = match Header::peek(self.window.get(position, HEADER_V2_LEN)) {
            Ok(header) => header,
            Err(error) => return Ok(error),
        };
        let got = self.window.checksum(&self.file, position, size, header.magic == 2)?;
        if got != header.crc {
            return Ok(BatchError::Checksum { expected: header.crc, got });
        }
        let fault = Fault::TooLarge { size, limit: self.limits.max_batch_bytes as u64 };
        Err(io::Error::other(TooLarge { position: Position(position), fault }))
    }
}
