//! `.topicfs/manifest`. Its lines are generated while a program reads them, so that opening the file is cheap and
//! `head` examines only a few files. They stay in memory while the manifest is open: a few hundred bytes for each file
//! of the source.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::format::batch::Limits;
use crate::fs::call::Call;
use crate::inspect::manifest::{self, Examination, Item, Links};
use crate::storage::files::pool::FilePool;
use crate::view::reports::manifest::Form;

/// An open manifest.
#[derive(Debug)]
pub struct ManifestText {
    form: Form,
    limits: Limits,
    pool: Arc<FilePool>,
    lines: Mutex<GeneratedLines>,
}

/// The generated lines, and the files that have no line yet.
#[derive(Debug)]
struct GeneratedLines {
    text: Vec<u8>,
    left: VecDeque<Item>,
}

impl ManifestText {
    /// Lists the files of the source as they are now.
    pub(crate) fn new(call: &Call<'_>, form: Form) -> Self {
        let options = &call.options;
        let links = if options.reading.follow_symlinks { Links::Followed } else { Links::Listed };
        let left = call.source.paths().into_iter().flat_map(|path| manifest::list(path, links)).collect();
        let limits = options.of_source().limits;
        let pool = call.source.pool().clone();
        Self {
            form,
            limits,
            pool,
            lines: Mutex::new(GeneratedLines { text: form.head().into_bytes(), left }),
        }
    }

    /// Appends up to `len` bytes at `at` to `out`. Returns fewer rather than generate another line, and none only at the end.
    pub fn read(&self, at: u64, len: usize, out: &mut Vec<u8>) {
        let at = usize::try_from(at).unwrap_or(usize::MAX);
        let mut lines = self.lines.lock();
        let GeneratedLines { text, left } = &mut *lines;
        let how =
            Examination { depth: self.form.depth(), limits: self.limits, unpacked: &self.pool.unpacked };
        while text.len() <= at {
            let Some(item) = left.pop_front() else { return };
            self.form.render(&manifest::examine(&item, how, &|_| ()), text);
        }
        let end = text.len().min(at.saturating_add(len));
        out.extend_from_slice(text.get(at..end).unwrap_or_default());
    }
}
