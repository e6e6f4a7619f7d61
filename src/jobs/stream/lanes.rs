//! The partitions of a stream's files, and the offsets that are wanted of each.

use anyhow::anyhow;

use super::request::Request;
use crate::fs::mounted::Fs;
use crate::fs::names::walk::ExistingPath;
use crate::reader::bounds::Bound;
use crate::reader::plan::{Plan, Wanted};
use crate::units::{PartitionId, Period};
use crate::view::find::passing::{Filter, Passing};
use crate::view::formats::format::Format;

/// One partition of one file.
pub(super) struct Lane {
    pub(super) file: usize,
    pub(super) records: Passing,
    pub(super) format: Format,
}

/// A part of the output whose lanes are merged by time: a file, or one partition of a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Section {
    pub(super) file: usize,
    partition: Option<PartitionId>,
}

pub(super) fn of_file(fs: &Fs, request: &Request<'_>, file: usize) -> anyhow::Result<Vec<Lane>> {
    let found = &request.files[file];
    let prepared = fs.records_in(&found.node).and_then(|all| {
        all.iter().try_for_each(|records| records.filter.prepare(u64::MAX).map(drop))?;
        Ok(all)
    });
    let all = prepared.map_err(|error| anyhow!("{}: {error}", found.path))?;
    Ok(all.into_iter().map(|records| Lane { file, records, format: format_of(found) }).collect())
}

pub(super) fn format_of(file: &ExistingPath) -> Format {
    file.node.shown(file.node.format().unwrap_or(Format::Text))
}

impl Lane {
    pub(super) fn section(&self) -> Section {
        let is_table = matches!(self.records.filter, Filter::Table(_));
        Section { file: self.file, partition: is_table.then(|| self.records.view.partition.name.partition) }
    }

    pub(super) fn wanted(&self, fs: &Fs, request: &Request<'_>) -> anyhow::Result<Wanted> {
        let Passing { view, isolation, filter, range } = &self.records;
        let name = &view.partition.name;
        let [from, to] = request.bounds.in_topic(&fs.options, &name.topic)?.of(name);
        let of_file = match filter {
            Filter::Period(period) if period.from > Period::ALL.from => Some(Bound::Time(period.from)),
            // A lost first segment concerns a file that begins with the log.
            Filter::Everything
                if !request.files[self.file].node.is_log() && range.start > view.partition.log_start()? =>
            {
                Some(Bound::Offset(range.start))
            }
            _ => None,
        };
        Ok(Wanted { from: from.or(of_file), to, ..Wanted::all(view.clone(), *isolation) })
    }

    /// Leaves out the offsets that the file doesn't have.
    pub(super) fn narrow(&self, plan: &mut Plan) {
        let in_file = &self.records.range;
        plan.offsets.start = plan.offsets.start.max(in_file.start);
        if in_file.end < plan.offsets.end {
            plan.offsets.end = in_file.end;
            plan.limit = in_file.end;
        }
    }
}
