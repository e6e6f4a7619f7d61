//! Rebuilds a corrupt segment of the history from the same batches in other runs. Only a result with the segment's checksum counts.

use std::ops::Range;

use crate::archive::backup::inventory::{Inventory, LogId, Starts};
use crate::archive::backup::manifest::Document;
use crate::archive::backup::names::RunNumber;
use crate::archive::backup::runs::Runs;
use crate::archive::backup::store::or_damage;
use crate::format::batch::Batch;
use crate::format::crc32c::crc32c;
use crate::log::LogError;
use crate::units::Offset;

/// The places that have offsets of a segment in other files.
#[derive(Debug)]
pub(in crate::archive) struct Copies {
    pub(super) offsets: Range<Offset>,
    /// Each log with a run that shows it. There is at least one.
    pub(super) logs: Vec<(RunNumber, LogId)>,
}

impl Copies {
    /// Returns the bytes that `file` should have. Warns in any case.
    pub(in crate::archive) fn rebuild(
        &self,
        runs: &Runs,
        file: &Document,
    ) -> Result<Option<Vec<u8>>, LogError> {
        let path = runs.store.root.join(&file.path);
        let corrupt = or_damage(runs.store.get(&file.path))?.ok().flatten().unwrap_or_default();
        for (run, log) in &self.logs {
            let copy = or_damage(self.read(runs, *run, log))?.unwrap_or_default();
            let bytes = self.combine(&corrupt, &copy);
            if bytes.len() as u64 == file.bytes && crc32c(&bytes) == file.crc32c {
                tracing::warn!(
                    "{}: this file of the backup is corrupt or missing, so its copy in run {run} is used",
                    path.display()
                );
                return Ok(Some(bytes));
            }
        }
        let others = Vec::from_iter(self.logs.iter().map(|(run, _)| runs.address_of(*run))).join(", ");
        tracing::warn!(
            "{}: this file of the backup is corrupt or missing. Some of its records may be in {others}",
            path.display()
        );
        Ok(None)
    }

    /// Returns the valid segments of a log that have some of the offsets.
    fn read(&self, runs: &Runs, run: RunNumber, log: &LogId) -> Result<Vec<u8>, LogError> {
        let needed = Starts::from([(log.clone(), self.offsets.start)]);
        let inventory = Inventory::read(&runs.store, &runs.get(run)?.contents.inventories, &needed)?;
        let mut bytes = Vec::new();
        for segment in inventory.of(log).iter().take_while(|segment| segment.name.base < self.offsets.end) {
            bytes.extend(or_damage(runs.store.get_checked(&log.file(segment)))?.unwrap_or_default());
        }
        Ok(bytes)
    }

    /// Keeps the valid batches of `corrupt`, since retention or the cleaner may have taken them from the copy.
    fn combine(&self, corrupt: &[u8], copy: &[u8]) -> Vec<u8> {
        let mut copies = batches(copy).map(|(_, batch)| batch).peekable();
        let mut bytes = Vec::new();
        let mut next = self.offsets.start;
        while next < self.offsets.end {
            while copies.next_if(|batch| batch.header.last_offset < next).is_some() {}
            let own = corrupt.get(bytes.len()..).and_then(|rest| Batch::parse(rest).ok());
            // The checksum of a batch covers neither its base offset nor its leader epoch.
            let is_better = |copy: &Batch<'_>| {
                own.as_ref().is_none_or(|own| {
                    own.header.crc == copy.header.crc
                        && (own.header.first_known() != next || copy.header.first_known() == next)
                })
            };
            let Some(batch) = copies.next_if(is_better).or(own) else { break };
            bytes.extend_from_slice(batch.bytes);
            next = batch.header.last_offset.next();
        }
        bytes
    }
}

/// Returns the batches of a segment, each with its positions.
pub(crate) fn batches(bytes: &[u8]) -> impl Iterator<Item = (Range<u64>, Batch<'_>)> {
    let mut position = 0;
    std::iter::from_fn(move || {
        let start = position;
        let batch = Batch::peek(&bytes[start..]).ok()?;
        position += batch.bytes.len();
        Some((start as u64..position as u64, batch))
    })
}
