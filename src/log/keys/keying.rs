//! Says under which hash an index finds a record.

use std::{fmt, io};

use crate::format::record::Record;

/// Appends the text of a record's key. Returns false if it has none.
type PushText = Box<dyn Fn(&Record<'_>, &mut Vec<u8>) -> io::Result<bool> + Send + Sync>;

/// A bit for each of the caller's types that a key is not of.
pub(crate) type Misfits = u8;

pub(crate) enum Keying {
    /// By the bytes of its key. The index also notes where `may_be_framed` and `may_be_envelope` hold, and the `misfits` of all keys.
    Stored {
        may_be_framed: fn(&Record<'_>) -> bool,
        may_be_envelope: fn(&[u8]) -> bool,
        misfits: fn(&[u8]) -> Misfits,
    },
    /// By a text that the caller makes of its key.
    Shown(PushText),
}

/// Leaves it open for each key whether it names a schema, and which type it has.
impl Default for Keying {
    fn default() -> Self {
        Self::Stored { may_be_framed: |_| true, may_be_envelope: |_| false, misfits: |_| Misfits::MAX }
    }
}

impl fmt::Debug for Keying {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if matches!(self, Self::Shown(_)) { "Shown" } else { "Stored" })
    }
}
