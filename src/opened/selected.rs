//! The records of a file, without its name in a mount. `fs` makes this from a path, and a stream reads it.

use std::sync::Arc;

use crate::view::find::passing::Passing;
use crate::view::formats::format::Format;

pub(crate) struct SelectedFile {
    /// Names the file in messages.
    pub(crate) path: String,
    pub(crate) format: Format,
    /// Whether its path has `@decoded`.
    pub(crate) is_decoded: bool,
    /// Whether it is a whole `log`.
    pub(crate) is_log: bool,
    /// Whether its look-up has found a record at the last offset of each range, as for a single record or a key.
    pub(crate) ends_with_record: bool,
    /// The topic, if the file merges all its partitions.
    pub(crate) merged_topic: Option<Arc<str>>,
    /// The records of each partition, or the message that says why they can't be read.
    pub(crate) partitions: Result<Vec<Passing>, String>,
}
