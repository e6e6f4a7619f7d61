//! Recognises the files of Redpanda, which speaks Kafka's protocol but stores its logs in a format of its own.
//!
//! Its segments are `NAMESPACE/TOPIC/PARTITION_REVISION/OFFSET-TERM-v1.log` below the data directory.

use std::path::Path;

use crate::storage::files;

pub(super) const REFUSAL: &str = "this is Redpanda's data, whose file format topicfs can't read. Read the running \
    cluster instead: kafka://HOST:PORT";

/// The levels of directories to search: those above, and one for `/var/lib/redpanda`, which has `data`.
const LEVELS: usize = 5;
/// The number of entries to examine. A home directory or a disk may have many.
const MOST_ENTRIES: usize = 2000;

/// Whether a name is that of a segment or of its index.
pub(super) fn is_segment_file(name: &str) -> bool {
    let Some((stem, extension)) = name.split_once('.') else { return false };
    let is_number = |text: &str| text.parse::<u64>().is_ok();
    let has_stem = matches!(stem.split('-').collect::<Vec<_>>()[..],
        [offset, term, "v1" | "v2"] if is_number(offset) && is_number(term));
    has_stem && ["log", "base_index", "compaction_index"].contains(&extension)
}

/// Whether a name is that of a segment in a bucket: `BASE-TERM-v1.log` or `BASE-LAST-SIZE-TERM-v1.log`, and the term of the upload.
pub(super) fn is_uploaded_segment(name: &str) -> bool {
    let is_numbers =
        |text: &str| text.split(['-', '.']).all(|part| part.is_empty() || part.parse::<u64>().is_ok());
    name.split_once("-v1.log")
        .is_some_and(|(stem, term)| stem.contains('-') && is_numbers(stem) && is_numbers(term))
}

/// Whether there are segments in a directory or a few levels below it.
pub(super) fn has_segments(directory: &Path) -> bool {
    search(directory, LEVELS, &mut MOST_ENTRIES.clone())
}

fn search(directory: &Path, levels: usize, entries_left: &mut usize) -> bool {
    for entry in files::read_dir(directory).into_iter().flatten().flatten() {
        let Some(left) = entries_left.checked_sub(1) else { return false };
        *entries_left = left;
        let is_directory = levels > 1 && entry.file_type().is_ok_and(rustix::fs::FileType::is_dir);
        if entry.file_name().to_str().is_some_and(is_segment_file)
            || is_directory && search(&entry.path(), levels - 1, entries_left)
        {
            return true;
        }
    }
    false
}
