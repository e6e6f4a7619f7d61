//! The door through which this repository's tests, fuzz targets and benchmarks reach the layers.
//!
//! Nothing here is promised to other programs. An item has the same path below this module as below the crate.
//! CI also checks the library without this module, so that the compiler reports code that only tests call.

use crate::catalog::Catalog;
use crate::fs::mounted::Fs;
use crate::log::LogError;
use crate::opened::options::Options;
use crate::opened::source::Opened;

/// The commands open their source through `reader`, which also sets up the user's cache.
impl Fs {
    /// Opens a source by its name. Starts no thread, and opens nothing for writing.
    ///
    /// # Errors
    /// If the source can't be opened, see [`Catalog::open`].
    pub fn open(spec: &str, mut options: Options, config_text: String) -> Result<Self, LogError> {
        let source = options.open_source(spec, &options.archive_access())?;
        source.unpack_in(options.cache.unpack_room());
        Ok(Self::of(source, options, config_text))
    }

    /// Shows the partitions of an open source.
    pub fn of(source: Catalog, options: Options, config_text: String) -> Self {
        Self::showing(Opened::new(source, options), config_text)
    }
}

pub mod caller {
    pub use crate::caller::{Caller, ThreadId};
}

pub mod catalog {
    pub use crate::catalog::{Catalog, SourceOptions, coordinators};
}

pub mod client {
    pub use crate::client::{
        At, Broker, Cluster, Config, ConfigSource, ErrorKind, FetchOptions, Fetched, Isolation, Partial,
        Settings,
    };
}

pub mod cli {
    pub use crate::cli::args::TopicFs;
}

pub mod config {
    pub use crate::config::{Config, WrittenBy};
}

pub mod decode {
    pub use crate::decode::{AvroJson, Decoded, IdKind, Part, RecordDecoder, SchemaId, Schemas, trial};
}

pub mod format {
    pub use crate::format::{
        batch, batch_builder, checkpoint, compression, control, index, metadata_record, names,
        partition_metadata, properties, record, schema, snapshot, uuid,
    };
}

pub mod fs {
    pub use crate::fs::{attributes, error, mounted, names, open_files};
}

pub mod input {
    pub use crate::input::{LineFormat, assembler, parse, writer};
}

pub mod inspect {
    pub use crate::inspect::{salvage, verify};
}

pub mod log {
    pub use crate::log::{
        LogError, batches, derived, metadata, partition, problem, segment, sidecar, source,
    };
}

pub mod mount {
    pub use crate::mount::sys;
}

pub mod opened {
    pub use crate::opened::options;
}

pub mod storage {
    pub use crate::storage::{files, watch};
}

pub mod units {
    pub use crate::units::{LeaderEpoch, Offset, Position, ProducerId, Timestamp, TopicPartition, printable};
}

pub mod view {
    pub use crate::view::{caches, dump, error, files, formats, records, scope};
}

pub mod write {
    pub use crate::write::{append, upkeep};
}
