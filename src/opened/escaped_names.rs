//! Parses the escaped names of keys and groups. `fs/names/key_names.rs` has their grammar, and builds them.

use crate::log::keys::hash::{LONG_KEY, hash, of_long};

/// Precedes the hash in a shortened name. No escape begins like this.
pub(crate) const CUT: &str = "%~";
/// The number of hex digits in that hash.
pub(crate) const HASH_DIGITS: usize = 16;
/// The name of the empty key.
pub(crate) const EMPTY: &str = "%";

/// The part of a key that its name contains.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NamedKey {
    /// The whole key.
    Whole(Vec<u8>),
    /// The first bytes of the key, and its hash.
    Cut(Vec<u8>, u64),
}

impl NamedKey {
    /// Whether the name stands for `key`.
    pub fn is(&self, key: &[u8]) -> bool {
        match self {
            Self::Whole(whole) => key == whole,
            Self::Cut(beginning, hash) => {
                key.len() > LONG_KEY && key.starts_with(beginning) && of_long(key) == *hash
            }
        }
    }

    /// Returns the hash by which the index finds the key.
    pub fn hash(&self) -> u64 {
        match self {
            Self::Whole(key) => hash(key),
            Self::Cut(_, hash) => *hash,
        }
    }
}

/// Parses a name that has no format, so that its last dot belongs to the key.
pub fn parse_whole(name: &[u8]) -> Option<NamedKey> {
    if name.first().is_none_or(|first| *first == b'.') { None } else { named(name) }
}

pub(crate) fn named(stem: &[u8]) -> Option<NamedKey> {
    if stem == EMPTY.as_bytes() {
        return Some(NamedKey::Whole(Vec::new()));
    }
    let cut = stem.windows(CUT.len()).position(|two| two == CUT.as_bytes());
    let Some(cut) = cut else { return unescaped(stem).map(NamedKey::Whole) };
    let digits = stem.get(cut + CUT.len()..)?;
    let is_hash = digits.len() == HASH_DIGITS && digits.iter().all(u8::is_ascii_hexdigit);
    let hash = std::str::from_utf8(digits).ok().filter(|_| is_hash)?;
    Some(NamedKey::Cut(unescaped(stem.get(..cut)?)?, u64::from_str_radix(hash, 16).ok()?))
}

fn unescaped(name: &[u8]) -> Option<Vec<u8>> {
    let mut bytes = Vec::with_capacity(name.len());
    let mut rest = name.iter();
    while let Some(byte) = rest.next() {
        bytes.push(match byte {
            b'%' => digit(*rest.next()?)? << 4 | digit(*rest.next()?)?,
            other => *other,
        });
    }
    Some(bytes)
}

fn digit(byte: u8) -> Option<u8> {
    char::from(byte).to_digit(16).and_then(|digit| u8::try_from(digit).ok())
}
