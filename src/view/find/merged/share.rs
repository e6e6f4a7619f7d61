//! One partition's part of a merged file.

use std::ops::Range;
use std::sync::Arc;

use crate::log::LogError;
use crate::log::partition::{Partition, announce};
use crate::units::Offset;
use crate::view::files::record_file::RecordFile;
use crate::view::find::filtered::Filtered;
use crate::view::find::passing::{Filter, Passing};
use crate::view::formats::format::Format;

/// The records of one partition in the file.
#[derive(Debug)]
pub struct Share {
    /// The records to merge.
    pub records: Filtered,
    /// If the file grows with the log: the same records as a selection, which is used to compute the size.
    pub growing: Option<Arc<RecordFile>>,
}

impl Share {
    /// Creates a share. It grows with the log if its range ends at `i64::MAX`.
    pub(crate) fn new(passing: Passing, format: Format) -> Self {
        let Passing { view, isolation, range, .. } = &passing;
        let whole = || Arc::new(RecordFile::new(view.clone(), *isolation, format, range.start, None));
        let growing = (range.end == Offset(i64::MAX)).then(whole);
        Self { records: Filtered::new(passing, format), growing }
    }

    pub(super) fn partition(&self) -> &Arc<Partition> {
        &self.records.passing().view.partition
    }

    /// Whether the share has all records of its partition.
    pub(super) fn is_whole_log(&self) -> Result<bool, LogError> {
        let Passing { filter, range, .. } = self.records.passing();
        Ok(self.growing.is_some()
            && *filter == Filter::Everything
            && range.start <= self.partition().log_start()?)
    }

    pub(super) fn range(&self) -> Range<Offset> {
        let passing = self.records.passing();
        passing.range.start..passing.limit()
    }
}

/// Tells the source that these shares will be read side by side, each from its offset on.
pub(super) fn announce_shares<'a>(shares: impl Iterator<Item = (&'a Share, Offset)>) -> Result<(), LogError> {
    let mut wants = Vec::new();
    for (share, from) in shares.filter(|(share, from)| *from < share.range().end) {
        let first = match share.records.passing().filter {
            Filter::Period(_) => share.records.first_offset()?,
            Filter::Everything | Filter::Key(_) | Filter::ShownKey(_) => Some(from),
            // A table is read one partition after the other.
            Filter::Table(_) => None,
        };
        wants.extend(first.map(|first| (&**share.partition(), first.max(from)..share.range().end)));
    }
    announce(wants.into_iter().filter(|(_, offsets)| !offsets.is_empty()));
    Ok(())
}
