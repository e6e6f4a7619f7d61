//! The dump of a file as a virtual file, with a size and positioned reads.

use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;

use crate::format::batch::Limits;
use crate::log::LogError;
use crate::log::segment::Segment;
use crate::log::segment::beside::WholeFile;
use crate::view::caches::layout::to_index;
use crate::view::caches::shared::Shared;
use crate::view::dump::entry::ShownParts;
use crate::view::dump::index::{IndexFile, Mode};
use crate::view::dump::kind::Kind;
use crate::view::dump::measured::MeasuredLog;
use crate::view::dump::whole;
use crate::view::scope::Effort;

/// The dump of a log, an index or another file of a data directory.
#[derive(Debug)]
pub struct DumpFile {
    dump: Dump,
    shared: Arc<Shared>,
}

#[derive(Debug)]
enum Dump {
    /// The dump of a log or KRaft snapshot. It is rendered block by block, as far as it is needed.
    Log(Box<MeasuredLog>),
    /// The dump of another file. All of it is rendered when it is first needed.
    Small(Small),
}

/// The dump of a small file. It is rendered once, and doesn't follow later changes of the file.
#[derive(Debug)]
struct Small {
    file: WholeFile,
    named: Named,
    limits: Limits,
    cost: u64,
    text: OnceLock<Arc<Vec<u8>>>,
    making: Mutex<()>,
}

/// The name of a file and its kind.
#[derive(Debug, Clone)]
pub struct Named {
    /// The path, as it is printed.
    pub path: String,
    /// The name without directories.
    pub name: String,
    /// The kind of file, which follows from the name.
    pub kind: Kind,
}

impl DumpFile {
    /// Creates the dump of a log or KRaft snapshot.
    pub fn of_log(segment: Segment, named: Named, shown: ShownParts, shared: Arc<Shared>) -> Self {
        let Named { path, name, kind } = named;
        Self { dump: Dump::Log(Box::new(MeasuredLog::new(segment, path, name, kind, shown))), shared }
    }

    /// Creates the dump of any other file. Messages that Kafka prints on standard error are at the end.
    pub fn of_other(file: WholeFile, named: Named, limits: Limits, shared: Arc<Shared>) -> Self {
        let (cost, text, making) = (file.cost(), OnceLock::new(), Mutex::default());
        Self { dump: Dump::Small(Small { file, named, limits, cost, text, making }), shared }
    }

    /// Whether the log is still the same file. It may have grown. Always true for other files.
    pub fn is_current(&self) -> bool {
        match &self.dump {
            Dump::Log(log) => log.is_current(),
            Dump::Small(_) => true,
        }
    }

    /// Returns the size in bytes. `None` if measuring it needs more than `effort`.
    ///
    /// # Errors
    /// If the file can't be read.
    pub fn size(&self, effort: Effort) -> Result<Option<u64>, LogError> {
        let most = match effort {
            Effort::Bytes(bytes) => bytes,
            Effort::All | Effort::Background => u64::MAX,
        };
        match &self.dump {
            Dump::Log(log) => log.size(most, |read| {
                if effort == Effort::Background {
                    self.shared.pace(read);
                }
            }),
            Dump::Small(other) if other.text.get().is_none() && other.cost > most => Ok(None),
            Dump::Small(other) => Ok(Some(other.text()?.len() as u64)),
        }
    }

    /// Appends up to `len` bytes at position `at` to `out`. Fewer only at the end of the dump.
    ///
    /// # Errors
    /// If the file can't be read.
    pub fn read(&self, at: u64, len: usize, out: &mut Vec<u8>) -> Result<(), LogError> {
        match &self.dump {
            Dump::Log(log) => log.read(at, len, out),
            Dump::Small(other) => {
                let text = other.text()?;
                let from = to_index(at).min(text.len());
                let to = from.saturating_add(len).min(text.len());
                out.extend_from_slice(text.get(from..to).unwrap_or_default());
                Ok(())
            }
        }
    }
}

impl Small {
    fn text(&self) -> Result<Arc<Vec<u8>>, LogError> {
        let _one_at_a_time = self.making.lock();
        if let Some(text) = self.text.get() {
            return Ok(text.clone());
        }
        let (bytes, beside) = self.file.read()?;
        let Named { path, name, kind } = &self.named;
        let file = IndexFile { path, name, bytes: &bytes };
        let mut dumped =
            whole(*kind, &file, &beside, Mode::Print, self.limits).map_err(|error| self.file.error(error))?;
        dumped.text.append(&mut dumped.reports);
        Ok(self.text.get_or_init(|| Arc::new(dumped.text)).clone())
    }
}
