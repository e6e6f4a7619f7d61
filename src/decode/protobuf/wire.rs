//! Splits a message into its fields, and sorts them by number.
//!
//! Fields may come in any order, and the parts of one message may be spread over several fields. JSON needs them together. An index
//! has four bytes for each field, and a field has at least two. So it takes at most twice the size of the payload.

use std::ops::Range;

use crate::decode::fault::Fault;
use crate::decode::varint;

/// The deepest nesting of messages and groups, as in Google's libraries.
pub(super) const MAX_DEPTH: usize = 100;

/// The value of a field, as far as the bytes tell it without a schema.
#[derive(Debug, Clone, Copy)]
pub(super) enum Wire<'a> {
    Varint(u64),
    Fixed64(u64),
    Fixed32(u32),
    Delimited(&'a [u8]),
    /// The fields between the start and the end of a group.
    Group(&'a [u8]),
}

/// A stack of the fields of nested messages. A range of it stands for the fields of one message, or for those with one number.
pub(super) struct FieldIndex<'a> {
    payload: &'a [u8],
    /// The position of each field's tag in the payload.
    positions: Vec<u32>,
    /// The tag of the last field since the last sorting, or `None` if one of them had a smaller tag than the one before it.
    last_tag: Option<u32>,
}

impl<'a> FieldIndex<'a> {
    /// The payload must be smaller than 4 GiB.
    pub(super) fn new(payload: &'a [u8]) -> Self {
        Self { payload, positions: Vec::with_capacity(64), last_tag: Some(0) }
    }

    pub(super) const fn len(&self) -> usize {
        self.positions.len()
    }

    /// Adds the fields of a message, which must be a part of the payload.
    pub(super) fn push(&mut self, mut message: &'a [u8]) -> Result<(), Fault> {
        while !message.is_empty() {
            self.positions.push((message.as_ptr().addr() - self.payload.as_ptr().addr()) as u32);
            let tag = take_tag(&mut message).ok_or(Fault::NotProtobuf)?;
            self.last_tag = self.last_tag.filter(|last| *last <= tag).and(Some(tag));
            take_value(tag, &mut message, 0).ok_or(Fault::NotProtobuf)?;
        }
        Ok(())
    }

    /// Sorts the fields from `start` on, and returns their range. Those with the same number keep their order.
    pub(super) fn sort_from(&mut self, start: usize) -> Range<usize> {
        let payload = self.payload;
        if self.last_tag.replace(0).is_none() {
            self.positions[start..]
                .sort_unstable_by_key(|position| (number_at(payload, *position), *position));
        }
        start..self.len()
    }

    pub(super) fn truncate(&mut self, len: usize) {
        self.positions.truncate(len);
    }

    /// Takes the fields with this number from sorted ones, and drops those before them.
    #[inline(always)]
    pub(super) fn take(&self, sorted: &mut Range<usize>, number: u32) -> Range<usize> {
        let mut start = sorted.start;
        while sorted.start < sorted.end {
            let own = self.number(sorted.start);
            if own > number {
                break;
            }
            sorted.start += 1;
            start += usize::from(own < number);
        }
        start..sorted.start
    }

    #[inline]
    pub(super) fn number(&self, index: usize) -> u32 {
        number_at(self.payload, self.positions[index])
    }

    pub(super) fn position(&self, index: usize) -> u32 {
        self.positions[index]
    }

    #[inline(always)]
    pub(super) fn value(&self, index: usize) -> Wire<'a> {
        self.value_at(self.positions[index])
    }

    /// Returns the value of a field that [`Self::push`] has checked.
    #[inline(always)]
    pub(super) fn value_at(&self, position: u32) -> Wire<'a> {
        let rest = &mut &self.payload[position as usize..];
        take_tag(rest).and_then(|tag| take_value(tag, rest, 0)).unwrap_or(Wire::Varint(0))
    }
}

#[inline]
fn number_at(payload: &[u8], position: u32) -> u32 {
    take_tag(&mut &payload[position as usize..]).map_or(0, |tag| tag >> 3)
}

#[inline]
fn take_tag(rest: &mut &[u8]) -> Option<u32> {
    u32::try_from(varint::take_unsigned(rest).ok()?).ok().filter(|tag| tag >> 3 != 0)
}

/// A value that a call returns passes through memory, which takes longer than reading it. So the way to the printer is inlined.
#[inline(always)]
fn take_value<'a>(tag: u32, rest: &mut &'a [u8], depth: usize) -> Option<Wire<'a>> {
    match tag & 7 {
        0 => varint::take_unsigned(rest).ok().map(Wire::Varint),
        1 => varint::take_array(rest).ok().map(u64::from_le_bytes).map(Wire::Fixed64),
        2 => varint::take_delimited(rest).ok().map(Wire::Delimited),
        3 if depth < MAX_DEPTH => take_group(rest, tag + 1, depth + 1).map(Wire::Group),
        5 => varint::take_array(rest).ok().map(u32::from_le_bytes).map(Wire::Fixed32),
        _ => None,
    }
}

#[inline(never)]
fn take_group<'a>(rest: &mut &'a [u8], end_tag: u32, depth: usize) -> Option<&'a [u8]> {
    let all = *rest;
    loop {
        let fields = &all[..all.len() - rest.len()];
        match take_tag(rest)? {
            tag if tag == end_tag => return Some(fields),
            tag => take_value(tag, rest, depth)?,
        };
    }
}
