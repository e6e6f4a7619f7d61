//! Predicts the size of a file of records from its measured part, and from samples of the rest.

use std::ops::Range;

use crate::fs::attributes::estimates;
use crate::fs::attributes::profiles::Sampling;
use crate::fs::call::Call;
use crate::fs::mounted::Fs;
use crate::fs::names::node::Node;
use crate::fs::names::tails::begins_at_opening;
use crate::units::{Offset, Period};
use crate::view::files::profile::Excerpt;
use crate::view::files::progress::Progress;
use crate::view::records::snapshot::Snapshot;

/// Finding a period in a bucket takes some requests for each partition. A file with more partitions counts as their whole logs.
const MAX_SEARCHED_IN_BUCKET: usize = 4;

/// The sizes of a file in bytes.
#[derive(Debug, Clone, Copy)]
pub(in crate::fs) struct Forecast {
    pub(super) measured: u64,
    /// The output after the measured part.
    pub(super) rest: u64,
    /// The batches that have to be read to measure the rest.
    pub(in crate::fs) rest_stored: u64,
}

impl Forecast {
    /// `None` if the file has no records, or its topic no samples.
    pub(in crate::fs) fn of(fs: &Fs, call: &Call<'_>, node: &Node, sampling: Sampling) -> Option<Self> {
        // Such a tail begins elsewhere when it is opened again.
        let progress = if begins_at_opening(node) { Progress::default() } else { fs.contents.progress(node) };
        Self::after(&progress, fs, call, node, sampling)
    }

    /// Ignores the measured part of a remote file. Its readers may hold their locks during an outage, and a listing must not wait for them.
    pub(super) fn for_listing(fs: &Fs, call: &Call<'_>, node: &Node) -> Option<Self> {
        if call.source.read_cost().is_far() {
            Self::after(&Progress::default(), fs, call, node, Sampling::Local)
        } else {
            Self::of(fs, call, node, Sampling::Local)
        }
    }

    fn after(progress: &Progress, fs: &Fs, call: &Call<'_>, node: &Node, sampling: Sampling) -> Option<Self> {
        let format = node.shown(node.format()?);
        let selections = estimates::selections(call, node).ok()?;
        let may_search = match sampling {
            Sampling::Local => !call.source.read_cost().is_far(),
            Sampling::Anywhere => !call.source.has_far_files() || selections.len() <= MAX_SEARCHED_IN_BUCKET,
        };
        let period = if may_search { node.period() } else { None };
        let mut rest = format.header().len() as f64;
        let mut rest_stored = 0.0;
        for (index, (key, offsets)) in selections.into_iter().enumerate() {
            let log = call.partition(&key).ok()?;
            let mut offsets =
                period.map_or_else(|| offsets.clone(), |period| narrowed(period, &log, &offsets));
            offsets.start =
                progress.next_offsets.get(index).map_or(offsets.start, |next| offsets.start.max(*next));
            let last_records =
                begins_at_opening(node).then(|| call.of_topic(&key.topic).options.tail_records);
            let sizes = fs.profiles.predict(&log, format, &Excerpt { offsets, last_records }, sampling)?;
            rest += sizes.output;
            rest_stored += sizes.stored;
        }
        Some(Self { measured: progress.len, rest: rest as u64, rest_stored: rest_stored as u64 })
    }

    /// Returns a size that is probably not too small, even if the samples are off.
    pub(super) const fn generous_size(self) -> u64 {
        self.measured.saturating_add(self.rest.saturating_mul(2))
    }
}

/// Narrows the offsets that a file may have to those that it probably has.
fn narrowed(period: Period, log: &Snapshot, offsets: &Range<Offset>) -> Range<Offset> {
    let start = log.partition.offsets_around(period.from).map_or(offsets.start, |around| around.start);
    let end = log.partition.offsets_around(period.to).map_or(offsets.end, |around| around.end);
    start.max(offsets.start)..end.min(offsets.end)
}
