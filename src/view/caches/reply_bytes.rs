//! The bytes of a reply to a read request. They consist of pieces, so that cached blocks need not be copied.

use std::ops::Range;
use std::sync::Arc;

use crate::view::caches::buffers::Buffer;

/// Shorter pieces are copied, because that is as fast as sharing them. Besides, a system call accepts at most
/// 1024 pieces.
const SHORT: usize = 4096;

/// A sequence of bytes in several pieces.
#[derive(Debug, Default)]
pub struct ReplyBytes {
    pieces: Vec<Piece>,
    /// The total length of `pieces`.
    before: usize,
    /// The bytes after `pieces`.
    last: Vec<u8>,
}

#[derive(Debug)]
enum Piece {
    Own(Vec<u8>),
    Shared(Arc<Buffer>, Range<usize>),
}

impl Piece {
    fn bytes(&self) -> &[u8] {
        match self {
            Self::Own(bytes) => bytes,
            Self::Shared(buffer, range) => buffer.get(range.clone()).unwrap_or_default(),
        }
    }
}

impl ReplyBytes {
    /// The total number of bytes.
    pub fn len(&self) -> usize {
        self.before + self.last.len()
    }

    /// Whether there are no bytes.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns a buffer to append bytes to.
    pub fn own(&mut self) -> &mut Vec<u8> {
        &mut self.last
    }

    /// Appends a part of a buffer without copying it, unless it is short. A part behind the end of the buffer
    /// is left out.
    pub fn share(&mut self, buffer: &Arc<Buffer>, part: Range<usize>) {
        let part = part.start.min(buffer.len())..part.end.min(buffer.len());
        if part.len() < SHORT {
            self.last.extend_from_slice(buffer.get(part).unwrap_or_default());
            return;
        }
        self.before += self.last.len() + part.len();
        if !self.last.is_empty() {
            self.pieces.push(Piece::Own(std::mem::take(&mut self.last)));
        }
        self.pieces.push(Piece::Shared(buffer.clone(), part));
    }

    /// Returns the pieces in order.
    pub fn iter(&self) -> impl Iterator<Item = &[u8]> {
        let last = Some(self.last.as_slice()).filter(|last| !last.is_empty());
        self.pieces.iter().map(Piece::bytes).chain(last)
    }
}

impl From<Vec<u8>> for ReplyBytes {
    fn from(last: Vec<u8>) -> Self {
        Self { last, ..Self::default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view::caches::buffers::Buffers;

    fn concat(pieces: &ReplyBytes) -> Vec<u8> {
        pieces.iter().collect::<Vec<_>>().concat()
    }

    #[test]
    fn pieces_follow_each_other_and_short_ones_are_copied() {
        let mut buffer = Buffers::default().take();
        buffer.extend((0..3 * SHORT).map(|number| number as u8));
        let buffer = Arc::new(buffer);
        let mut pieces = ReplyBytes::default();
        pieces.own().extend_from_slice(b"own");
        pieces.share(&buffer, 1..2 * SHORT);
        pieces.share(&buffer, 5..7);
        pieces.share(&buffer, 3 * SHORT - 2..4 * SHORT);
        let expected =
            [b"own".as_slice(), &buffer[1..2 * SHORT], &buffer[5..7], &buffer[3 * SHORT - 2..]].concat();
        assert_eq!((concat(&pieces), pieces.len()), (expected.clone(), expected.len()));
        assert_eq!(pieces.iter().map(<[u8]>::len).collect::<Vec<_>>(), [3, 2 * SHORT - 1, 4]);
        assert!(!pieces.is_empty() && ReplyBytes::default().is_empty());
    }
}
