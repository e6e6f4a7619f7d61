//! The methods of earlier releases, as thin wrappers.

use crate::input::writer::{LineWriter, WriteError};
use crate::units::Timestamp;

#[doc(hidden)]
impl LineWriter {
    #[deprecated = "use `end_record`"]
    pub fn finish(&mut self, now: Timestamp) -> Result<(), WriteError> {
        let ended = self.end_record(now);
        // `end_record` keeps the beginning of a line whose continuation was refused.
        let is_lost = self.has_unfinished();
        self.drop_unfinished();
        ended.and(if is_lost { Err(WriteError::Ended) } else { Ok(()) })
    }
}
