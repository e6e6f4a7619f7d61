//! Lets the kernel read source files directly (`FUSE_PASSTHROUGH`, Linux 6.9). We register a descriptor, and
//! the kernel sends no requests while the file is open.
//!
//! This needs CAP_SYS_ADMIN. If the kernel refuses, it reads the files through us.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use fuser::{BackingId, FileHandle, FopenFlags, INodeNo, ReplyOpen};
use parking_lot::Mutex;

use super::replies::open_flags;
use crate::fs::attributes::caching::ReadMode;
use crate::storage::files::SourceFile;

/// The open source files.
#[derive(Debug, Default)]
pub(super) struct Backing {
    open: Mutex<OpenFiles>,
    /// Set after the kernel has refused once, so that we don't try again.
    is_refused: AtomicBool,
}

#[derive(Debug, Default)]
struct OpenFiles {
    files: HashMap<INodeNo, OpenFile>,
    handles: HashMap<FileHandle, INodeNo>,
}

/// An open file. The kernel requires that all handles of an inode are read in the same way, so the first
/// handle decides.
#[derive(Debug)]
struct OpenFile {
    /// The kernel's id of the registered descriptor. `None` if the file is read through us.
    id: Option<Arc<BackingId>>,
    handles: u64,
}

impl Backing {
    /// Replies to an `open`. The kernel reads the file directly if `may_pass` is true, or if other handles of
    /// the file are already read like that.
    pub(super) fn opened(
        &self,
        ino: INodeNo,
        handle: FileHandle,
        file: &SourceFile,
        may_pass: bool,
        reply: ReplyOpen,
    ) {
        let mut open = self.open.lock();
        let opened = open.files.entry(ino).or_insert_with(|| {
            let id = may_pass.then(|| self.register(ino, file, &reply)).flatten();
            OpenFile { id, handles: 0 }
        });
        opened.handles += 1;
        let id = opened.id.clone();
        open.handles.insert(handle, ino);
        drop(open);
        match id {
            Some(id) => reply.opened_passthrough(handle, FopenFlags::FOPEN_NOFLUSH, &id),
            None => reply.opened(handle, open_flags(ReadMode::Direct)),
        }
    }

    /// Registers a descriptor that the kernel can read from.
    fn register(&self, ino: INodeNo, file: &SourceFile, reply: &ReplyOpen) -> Option<Arc<BackingId>> {
        if self.is_refused.load(Ordering::Relaxed) {
            return None;
        }
        match reply.open_backing(file) {
            Ok(id) => Some(Arc::new(id)),
            Err(error) => {
                let is_forbidden = error.kind() == io::ErrorKind::PermissionDenied;
                self.is_refused.fetch_or(is_forbidden, Ordering::Relaxed);
                tracing::info!(ino = ino.0, %error, "can't use FUSE passthrough for a source file");
                None
            }
        }
    }

    /// Must be called when a handle is closed. The last handle of a file unregisters its descriptor.
    pub(super) fn released(&self, handle: FileHandle) {
        let mut open = self.open.lock();
        let Some(ino) = open.handles.remove(&handle) else { return };
        if let Some(file) = open.files.get_mut(&ino) {
            file.handles -= 1;
            if file.handles == 0 {
                open.files.remove(&ino);
            }
        }
    }
}
