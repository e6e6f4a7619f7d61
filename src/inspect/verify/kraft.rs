//! Checks KRaft snapshots (KIP-630). A snapshot has batches from offset 0 on; the first one has a header record, the last one a footer.

use std::path::{Path, PathBuf};

use crate::format::batch::{Batch, Decoder, Limits};
use crate::format::control::ControlType;
use crate::format::names::KraftSnapshot;
use crate::log::batches::scan::{Fault, Scanner, Start, Step};
use crate::log::problem::{Kind, Problem};
use crate::storage::files;
use crate::units::{Offset, Position};

/// Returns a problem if a metadata log begins at `start` and no snapshot reaches that offset. A part of the cluster's metadata is
/// missing then.
pub(super) fn missing_beginning(directory: &Path, start: Offset, snapshots: &[PathBuf]) -> Option<Problem> {
    let end = |path: &PathBuf| Some(KraftSnapshot::parse(path.file_name()?.to_str()?)?.end_offset);
    let newest = snapshots.iter().filter_map(end).max();
    if start == Offset(0) || newest >= Some(start) {
        return None;
    }
    let newest = match newest {
        Some(end) => format!("the newest snapshot ends at {end}"),
        None => "there is no snapshot".to_owned(),
    };
    let cause = format!(
        "the log begins at {start}, and {newest}: the metadata before {start} is missing, and a broker refuses to start. Restore a \
         snapshot that ends at {start} or later"
    );
    Some(Problem::of_file(directory, Kind::Metadata, cause).about(start))
}

/// Checks a snapshot of the metadata partition, or `bootstrap.checkpoint`.
pub(super) fn check(path: &Path, limits: Limits) -> Vec<Problem> {
    let mut problems = Vec::new();
    if let Err(error) = scan(path, limits, &mut problems) {
        problems.push(Problem::unreadable(path, &error));
    }
    problems
}

fn scan(path: &Path, limits: Limits, problems: &mut Vec<Problem>) -> std::io::Result<()> {
    let (file, metadata) = files::open_with_stat(path)?;
    let mut scanner = Scanner::new(file, metadata.len(), Start::ANY, limits);
    let (mut decoder, mut last) = (Decoder::default(), None);
    let tail = loop {
        match scanner.step()? {
            Step::Batch { position, batch } => match read(&batch, &mut decoder, limits) {
                Ok(control) => last = control,
                Err((kind, cause)) => {
                    let problem = Problem::of_file(path, kind, cause);
                    problems.push(
                        problem.at(position, batch.bytes.len() as u64).about(batch.header.first_known()),
                    );
                }
            },
            Step::Damage(damage) => {
                problems.push(Problem::of_damage(path, &damage, Kind::of_fault(&damage.fault)));
            }
            Step::End(tail) => break tail,
        }
    };
    if let Some(damage) = tail.damage() {
        let is_torn = matches!(damage.fault, Fault::Torn { .. });
        let kind = if is_torn { Kind::TornTail } else { Kind::of_fault(&damage.fault) };
        problems.push(Problem::of_damage(path, damage, kind));
    } else if last != Some(ControlType::SnapshotFooter) {
        let cause = "the snapshot ends without its SNAPSHOT_FOOTER record";
        problems.push(Problem::of_file(path, Kind::TornTail, cause).at(Position(metadata.len()), 0));
    }
    Ok(())
}

/// Reads all records of a batch. Returns the type of the last one if they are control records.
fn read(
    batch: &Batch<'_>,
    decoder: &mut Decoder,
    limits: Limits,
) -> Result<Option<ControlType>, (Kind, String)> {
    let to_problem = |error: crate::format::batch::BatchError| (Kind::of_records(&error), error.to_string());
    let mut last = None;
    for record in batch.records(decoder, &limits).map_err(to_problem)? {
        let record = record.map_err(to_problem)?;
        if batch.header.is_control {
            let of = ControlType::parse(record.key.unwrap_or_default());
            last = Some(of.map_err(|error| (Kind::BadRecords, error.to_string()))?);
        }
    }
    Ok(last)
}
