//! Takes apart and builds elements of DER, for the few structures that no library here exposes. An element has at most 64 KiB.

pub(super) const OCTET_STRING: u8 = 0x04;
pub(super) const SEQUENCE: u8 = 0x30;

/// Splits after the first element, which keeps its tag and its length.
pub(super) fn element(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (header, len) = match *bytes.get(1)? {
        short @ 0..=0x7f => (2, usize::from(short)),
        0x81 => (3, usize::from(*bytes.get(2)?)),
        0x82 => (4, usize::from(u16::from_be_bytes([*bytes.get(2)?, *bytes.get(3)?]))),
        _ => return None,
    };
    bytes.split_at_checked(usize::checked_add(header, len)?)
}

/// The content of the first element, if it has this tag, and what follows the element.
pub(super) fn content(bytes: &[u8], tag: u8) -> Option<(&[u8], &[u8])> {
    let (element, rest) = element(bytes)?;
    let header = match element.get(1)? {
        0..=0x7f => 2,
        0x81 => 3,
        _ => 4,
    };
    (element.first() == Some(&tag)).then_some((element.get(header..)?, rest))
}

pub(super) fn encode(tag: u8, content: &[u8]) -> Option<Vec<u8>> {
    let len = u16::try_from(content.len()).ok()?.to_be_bytes();
    let header = match len {
        [0, short @ 0..=0x7f] => vec![tag, short],
        [0, long] => vec![tag, 0x81, long],
        [high, low] => vec![tag, 0x82, high, low],
    };
    Some([&header, content].concat())
}
