//! Finds the segments that a lifecycle rule has moved to cold storage, before a job needs them.

use crate::archive::backup::manifest::Document;
use crate::archive::backup::runs::Runs;
use crate::archive::backup::store::is_cold;
use crate::archive::backup::survey::listed_as_cold;
use crate::log::LogError;
use crate::threads::progress::{Step, Total};
use crate::threads::side_by_side::Crew;

/// A backup with up to this many files is always listed. A larger one may take thousands of requests, so it is listed only if a
/// cold file has been seen.
const SMALL_LISTING_FILES: usize = 3000;
/// By default, the lifecycle rules of AWS leave smaller objects alone.
const LEAST_MOVED_BYTES: u64 = 128 << 10;

impl Runs {
    /// Returns the keys in the bucket of those files that have to be thawed.
    pub(crate) fn cold_keys(
        &self,
        files: impl Iterator<Item = Document> + Clone,
    ) -> Result<Vec<String>, LogError> {
        let Some(remote) = &self.store.remote else { return Ok(Vec::new()) };
        let _step = Step::begin("looking for files in cold storage", Total::Bytes(0));
        // Only a read tells whether a file has been thawed. The job reports any other error.
        let is_frozen = |file: &Document| {
            self.store.get_part(&file.path, file.bytes, 0..1).is_err_and(|error| is_cold(&error))
        };
        let oldest = || files.clone().min_by_key(|file| (file.bytes < LEAST_MOVED_BYTES, file.path.clone()));
        let check = self.newest.as_ref().and_then(|newest| newest.check.as_ref());
        let is_worth_listing = check
            .is_none_or(|check| check.cold_files > 0 || check.files <= SMALL_LISTING_FILES)
            || oldest().as_ref().is_some_and(is_frozen);
        let listed = if is_worth_listing { listed_as_cold(self, files)? } else { Vec::new() };
        let mut keys = Vec::new();
        Crew::FOR_REQUESTS.each(
            &listed,
            |file| is_frozen(file).then(|| remote.key(&file.path)),
            |key| {
                keys.extend(key);
                Ok::<(), LogError>(())
            },
        )?;
        Ok(keys)
    }
}
