//! One partition's part of a merged file.

use std::ops::Range;
use std::sync::Arc;

use crate::log::LogError;
use crate::log::partition::{ALL_OFFSETS, Partition, announce};
use crate::units::Offset;
use crate::view::error::ViewError;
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
    /// Creates one of so many shares. It grows with the log if its range ends at `i64::MAX`.
    pub(crate) fn new(passing: Passing, format: Format, shares: usize) -> Self {
        let Passing { view, isolation, range, .. } = &passing;
        let whole = || Arc::new(RecordFile::new(view.clone(), *isolation, format, range.start, None));
        let growing = (range.end == Offset(i64::MAX)).then(whole);
        Self { records: Filtered::new(passing, format, shares), growing }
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

    /// Obeys `on_damage` if the share ends with a log that has lost its end. The lost records may be the next ones of the merge.
    pub(super) fn check_lost_end(&self) -> Result<(), ViewError> {
        let (passing, Range { start, end }) = (self.records.passing(), self.range());
        if !passing.view.scope.stops_at_faults() || self.partition().is_live() {
            return Ok(());
        }
        let snapshot = passing.snapshot()?;
        if snapshot.end_up_to(end.next())? <= end && self.partition().may_lack_end()? {
            snapshot.obey(snapshot.gaps_after(&(start..ALL_OFFSETS.end))?)?;
        }
        Ok(())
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
