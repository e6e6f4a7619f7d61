//! Says under which hash an index finds a record.

use std::{fmt, io};

use crate::format::record::Record;

/// Appends the text of a record's key. Returns false if it has none.
type PushText = Box<dyn Fn(&Record<'_>, &mut Vec<u8>) -> io::Result<bool> + Send + Sync>;

pub(crate) enum Keying {
    /// By the bytes of its key. The index also notes whether `may_be_framed` holds for any record.
    Stored { may_be_framed: fn(&Record<'_>) -> bool },
    /// By a text that the caller makes of its key.
    Shown(PushText),
}

/// Leaves it open for each key whether it names a schema.
impl Default for Keying {
    fn default() -> Self {
        Self::Stored { may_be_framed: |_| true }
    }
}

impl fmt::Debug for Keying {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if matches!(self, Self::Shown(_)) { "Shown" } else { "Stored" })
    }
}
