//! Makes the entries of batches.

use std::io;

use super::entry::{DAMAGE, ENVELOPED, Entry, FRAMED, MISFITS};
use super::hash::hash;
use super::keying::{Keying, Misfits};
use crate::format::batch::{Batch, Decoder, Limits};
use crate::log::transactions::events::TxnEvent;
use crate::units::{Offset, Position};

/// Collects the entries of batches.
#[derive(Debug, Default)]
pub(super) struct EntryCollector {
    pub(super) entries: Vec<Entry>,
    pub(super) has_damage: bool,
    /// Each of these has an entry already, and one is enough.
    misfits: Misfits,
    text: Vec<u8>,
}

impl EntryCollector {
    pub(super) fn add_damage(&mut self, offset: Offset, position: Position) {
        self.entries.push(Entry::new(DAMAGE, offset, position));
        self.has_damage = true;
    }

    /// Adds an entry for each record with a key. If a record of the batch can't be decoded, marks it as damage, since readers don't
    /// see such a batch either. `position_of` gets the offset of the first record.
    pub(super) fn add(
        &mut self,
        keying: &Keying,
        batch: &Batch<'_>,
        decoder: &mut Decoder,
        limits: &Limits,
        position_of: impl Fn(Offset) -> Position,
    ) -> io::Result<()> {
        let begun = self.entries.len();
        let is_readable = if batch.header.is_control {
            TxnEvent::of(batch, decoder, limits).is_ok()
        } else {
            self.add_records(keying, batch, decoder, limits, &position_of)?
        };
        if !is_readable {
            let first = batch.header.first_known();
            self.entries.truncate(begun);
            self.add_damage(first, position_of(first));
        }
        Ok(())
    }

    /// Returns whether all records could be decoded.
    fn add_records(
        &mut self,
        keying: &Keying,
        batch: &Batch<'_>,
        decoder: &mut Decoder,
        limits: &Limits,
        position_of: impl Fn(Offset) -> Position,
    ) -> io::Result<bool> {
        let Ok(records) = batch.readable_records(decoder, limits) else { return Ok(false) };
        let mut known_position = None;
        let mut framed = None;
        let mut enveloped = None;
        for record in records {
            let Ok(record) = record else { return Ok(false) };
            let position = *known_position.get_or_insert_with(|| position_of(record.offset));
            let Some(key) = record.key else { continue };
            let entry = |hash| Entry::new(hash, record.offset, position);
            match keying {
                Keying::Stored { may_be_framed, may_be_envelope, misfits } => {
                    self.entries.push(entry(hash(key)));
                    self.add_misfits(misfits(key), entry);
                    if may_be_framed(&record) {
                        framed = Some(entry(FRAMED));
                    }
                    if may_be_envelope(key) {
                        enveloped = Some(entry(ENVELOPED));
                    }
                }
                Keying::Shown(push_text) => {
                    self.text.clear();
                    if push_text(&record, &mut self.text)? {
                        self.entries.push(entry(hash(&self.text)));
                    }
                }
            }
        }
        self.entries.extend(framed.into_iter().chain(enveloped));
        Ok(true)
    }

    fn add_misfits(&mut self, misfits: Misfits, entry: impl Fn(u64) -> Entry) {
        let new = misfits & !self.misfits;
        if new != 0 {
            self.misfits |= new;
            self.entries.extend(MISFITS.filter(|hash| new >> (hash - MISFITS.start) & 1 == 1).map(entry));
        }
    }
}
