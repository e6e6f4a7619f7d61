//! The methods of the first release, as thin wrappers. The crate itself must not call them.

use std::ops::Range;
use std::sync::Arc;

use crate::format::names::PackedSegment;
use crate::log::batches::scan::{BatchHead, LastBatchRead, Scanner};
use crate::log::metadata::metadata_log::MetadataLog;
use crate::log::partition::Partition;
use crate::log::segment::Segment;
use crate::log::sidecar::Sidecars;
use crate::log::transactions::{TransactionOutcomes, Transactions};
use crate::storage::error::LogError;
use crate::storage::files::unpacked::UnpackedFiles;
use crate::storage::files::{FileId, ReadAt};
use crate::units::Offset;

#[doc(hidden)]
impl BatchHead {
    #[deprecated = "use `LEN`"]
    pub const HEAD: usize = Self::LEN;
}

#[doc(hidden)]
impl<F: ReadAt> Scanner<F> {
    #[deprecated = "use `noting`"]
    pub fn telling(self, last_read: Arc<LastBatchRead>) -> Self {
        self.noting(last_read)
    }
}

#[doc(hidden)]
impl MetadataLog {
    #[deprecated = "use `refresh`"]
    pub fn look(&mut self) -> bool {
        self.refresh()
    }
}

#[doc(hidden)]
impl UnpackedFiles {
    #[deprecated = "use `find`"]
    pub fn has(&self, id: FileId) -> bool {
        self.find(id.into()).is_some()
    }
}

#[doc(hidden)]
impl Partition {
    #[deprecated = "compare the field `id`"]
    pub fn is_in(&self, directory: Option<FileId>) -> bool {
        self.id == directory.map(Into::into)
    }

    #[deprecated = "use `check_in_place_changes`"]
    pub fn look_over(&self, offsets: Range<Offset>) {
        self.check_in_place_changes(offsets);
    }
}

#[doc(hidden)]
impl Segment {
    #[deprecated = "use `next_segment_offset`"]
    pub fn below(&self) -> Offset {
        self.next_segment_offset()
    }

    #[deprecated = "use `set_next_segment_offset`"]
    pub fn set_below(&self, below: Offset) {
        self.set_next_segment_offset(below);
    }

    #[deprecated = "use `is_local`"]
    pub fn is_at_hand(&self) -> bool {
        self.is_local()
    }

    #[deprecated = "use `is_fetched`"]
    pub fn is_packed(&self) -> bool {
        PackedSegment::parse(&self.file_name()).is_some()
    }
}

#[doc(hidden)]
impl Transactions {
    #[deprecated = "use `outcomes`"]
    pub fn decided(
        &self,
        partition: &Partition,
        sidecars: Option<&Sidecars>,
    ) -> Result<Arc<TransactionOutcomes>, LogError> {
        self.outcomes(partition, sidecars)
    }
}
