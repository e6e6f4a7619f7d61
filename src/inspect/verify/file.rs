//! Checks a single file that was named as SOURCE: an index, a snapshot or a checkpoint.

use std::path::Path;

use crate::catalog::{Catalog, SourceOptions};
use crate::format::names::{FileState, FileType, SegmentFile};
use crate::inspect::verify::file_kind::FileKind;
use crate::inspect::verify::index_file::{IndexFile, log_beside};
use crate::inspect::verify::plan::Plan;
use crate::inspect::verify::report::{Counts, Report};
use crate::inspect::verify::{kraft, offset_index, small, time_index, txn_index};
use crate::log::problem::{Kind, Problem};
use crate::storage::files;

/// Checks one file. An index is compared with the log beside it. Without a log, only the order of its entries is checked.
pub fn single_file(path: &Path, options: SourceOptions) -> Report {
    let name = files::name_of(path);
    match FileKind::of(path) {
        None => Report::default(),
        Some(FileKind::Small) => Report::of(small::by_name(path, name)),
        Some(FileKind::Kraft) => Report::of(kraft::check(path, options.limits)),
        Some(FileKind::Index(file)) => match log_beside(path).filter(|_| file.state == FileState::Live) {
            Some(log) => with_log(path, &log, options),
            None => Report::of(alone(path, file)),
        },
    }
}

/// Checks the whole segment, and returns the problems with the index.
fn with_log(path: &Path, log: &Path, options: SourceOptions) -> Report {
    let source = match Catalog::open_together(vec![log.to_string_lossy().into_owned()], options) {
        Ok(source) => source,
        Err(error) => return Report::of([Problem::unreadable(log, &error)]),
    };
    let mut problems = Vec::new();
    let mut counts = Counts::default();
    Plan::new(&source).run(1, &|_| (), &mut |report: Report| {
        counts.add(&report.counts);
        problems.extend(report.problems.into_iter().filter(|problem| problem.file == path));
    });
    let report = Report::of(problems);
    Report {
        counts: Counts { problems: report.counts.problems, notes: report.counts.notes, ..counts },
        ..report
    }
}

fn alone(path: &Path, SegmentFile { base, file_type, .. }: SegmentFile) -> Vec<Problem> {
    let index = match IndexFile::read(path, file_type) {
        Ok(Some(index)) => index,
        Ok(None) => return Vec::new(),
        Err(problem) => return vec![problem],
    };
    let (kind, mut problems) = match file_type {
        FileType::TxnIndex => {
            let entries: Vec<_> = index.transactions().entries().collect();
            (Kind::TxnIndex, index.wrong_txns(txn_index::judge_alone(base, &entries)))
        }
        FileType::TimeIndex => {
            let wrong = time_index::judge_alone(base, index.times(base));
            (Kind::TimeIndex, index.wrong(Kind::TimeIndex, wrong))
        }
        _ => {
            let verdict = offset_index::judge_alone(base, index.offsets(base));
            (Kind::Index, index.wrong(Kind::Index, verdict.wrong))
        }
    };
    problems.extend(index.part_of_entry(kind));
    problems
}
