//! The two ways to write numbers that many readers of JSON would change.

/// The JSON of decimals, of Protobuf's 64-bit integers, and of floats that are not finite.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Numbers {
    /// Strings, since many readers of JSON would round them.
    #[default]
    Quoted,
    /// Numbers, since a filter sorts each string above each number. NaN is null, which sorts as jq's NaN does.
    Bare,
}

impl Numbers {
    /// Appends the mark that stands before and behind such a number.
    #[inline]
    pub(super) fn push_quote(self, out: &mut Vec<u8>) {
        if self == Self::Quoted {
            out.push(b'"');
        }
    }
}
