//! The partitions of a stream's files, and the offsets that are wanted of each.

use super::request::{Request, Start};
use crate::opened::selected::SelectedFile;
use crate::opened::source::Opened;
use crate::reader::bounds::Bound;
use crate::reader::piece::NO_END;
use crate::reader::plan::{Few, Plan, Wanted};
use crate::units::{PartitionId, Period};
use crate::view::error::ViewError;
use crate::view::find::passing::{Filter, Passing};
use crate::view::find::table::Rows;
use crate::view::formats::format::Format;

/// The partitions of all files.
#[derive(Default)]
pub(crate) struct Lanes {
    pub(super) all: Vec<Lane>,
    /// A message for each file that can't be read.
    pub(super) failures: Vec<String>,
}

/// One partition of one file.
pub(super) struct Lane {
    pub(super) file: usize,
    pub(super) records: Passing,
    pub(super) format: Format,
    /// See [`SelectedFile::ends_with_record`].
    pub(super) ends_with_record: bool,
}

/// A part of the output whose lanes are merged by time: a file, or one partition of a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Section {
    pub(super) file: usize,
    partition: Option<PartitionId>,
}

impl Lanes {
    /// This scans the log of each table.
    pub(crate) fn of(files: &[SelectedFile]) -> Self {
        Self::scanning(files, |_| true)
    }

    /// Like [`Self::of`]. But if all records are read in one go, the tables of a live cluster are scanned on the way.
    pub(crate) fn of_request(request: &Request<'_>) -> Self {
        let reads_all = matches!(request.start, Start::After(_)) && request.limit == u64::MAX;
        Self::scanning(request.files, |rows| !(reads_all && rows.can_wait()))
    }

    fn scanning(files: &[SelectedFile], is_due: impl Fn(&Rows) -> bool) -> Self {
        let mut lanes = Self::default();
        for (file, SelectedFile { path, format, ends_with_record, partitions, .. }) in
            files.iter().enumerate()
        {
            let scanned =
                |partitions| prepared(partitions, &is_due).map_err(|error| format!("{path}: {error}"));
            let lane = |records| Lane { file, records, format: *format, ends_with_record: *ends_with_record };
            match partitions.clone().and_then(scanned) {
                Ok(all) => lanes.all.extend(all.into_iter().map(lane)),
                Err(message) => lanes.failures.push(message),
            }
        }
        lanes
    }
}

fn prepared(partitions: Vec<Passing>, is_due: impl Fn(&Rows) -> bool) -> Result<Vec<Passing>, ViewError> {
    // The last partition of a table has all of them scanned together.
    for records in partitions.iter().rev() {
        match &records.filter {
            Filter::Table(rows) if !rows.is_known() && is_due(rows) => {
                let _step = rows.begin_step();
                rows.find_current()?;
            }
            _ => {}
        }
    }
    Ok(partitions)
}

impl Lane {
    /// `None` unless the file is a table.
    pub(super) const fn rows(&self) -> Option<&Rows> {
        if let Filter::Table(rows) = &self.records.filter { Some(rows) } else { None }
    }

    pub(super) fn section(&self) -> Section {
        Section {
            file: self.file,
            partition: self.rows().map(|_| self.records.view.partition.name.partition),
        }
    }

    pub(super) fn wanted(&self, opened: &Opened, request: &Request<'_>) -> anyhow::Result<Wanted> {
        let Passing { view, isolation, filter, range } = &self.records;
        let name = &view.partition.name;
        let [from, to] = request.bounds.in_topic(&opened.options, &name.topic)?.of(name);
        // A pattern may have matched the file after the request was made. Only logs come that way.
        let is_log = request.files.get(self.file).is_none_or(|file| file.is_log);
        let of_file = match filter {
            Filter::Period(period) if period.from > Period::ALL.from => Some(Bound::Time(period.from)),
            // A lost first segment concerns a file that begins with the log.
            Filter::Everything if !is_log && range.start > view.partition.log_start()? => {
                Some(Bound::Offset(range.start))
            }
            _ => None,
        };
        let takes_all = request.condition.takes_all() && is_log;
        let few = match request.start {
            _ if !takes_all || request.follows => None,
            Start::After(0) => (request.limit < u64::MAX).then_some(Few::First(request.limit)),
            Start::After(_) => None,
            Start::Last(count) | Start::LastNearby(count) => Some(Few::Last(count)),
        };
        let period = Bound::period([from, to]).into_iter().chain(filter.period()).reduce(Period::within);
        Ok(Wanted { from: from.or(of_file), to, period, few, ..Wanted::all(view.clone(), *isolation) })
    }

    /// Leaves out the records that the file or the split doesn't have.
    pub(super) fn narrow(&self, request: &Request<'_>, plan: &mut Plan) {
        // The offsets of a split are fixed, so its period needs no look-up.
        plan.period = request.split.map_or(plan.period, |split| split.period);
        let in_file = self.rows().map_or_else(|| self.records.range.clone(), Rows::offsets);
        plan.offsets.start = plan.offsets.start.max(in_file.start);
        // A table finds its own end.
        if self.rows().is_some() || in_file.end < NO_END {
            plan.overtaking = None;
        }
        plan.end_at(in_file.end);
    }
}
