//! The methods of the first release, as thin wrappers. The crate itself must not call them.

#![expect(deprecated, reason = "some wrappers call those of later releases")]

use std::ffi::OsStr;
use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;
use std::sync::Arc;
use std::sync::mpsc::Receiver;
use std::time::Duration;

use crate::catalog::Catalog;
use crate::fs::attributes::Owner;
use crate::fs::content::record::RecordContent;
use crate::fs::error::FsError;
use crate::fs::metrics::requests::{Operation, Requests};
use crate::fs::mounted::Fs;
use crate::fs::names::forgetting::Forget;
use crate::fs::names::node::{AllKey, AllRecords, DumpOf, KeyRecords, Node, PartitionKey, Records};
use crate::fs::open_files::follow::{FollowFile, SourceChanges};
use crate::fs::open_files::growing::Growing;
use crate::fs::open_files::handles::Read;
use crate::fs::open_files::measuring::Measurement;
use crate::log::metadata::Cluster;
use crate::opened::options::Options;
use crate::storage::files::SourceFile;
use crate::storage::watch::Watch;
use crate::threads::signal::Signal;
use crate::view::dump::file::DumpFile;
use crate::view::files::record_file::RecordFile;
use crate::view::find::filtered::Filtered;
use crate::view::find::key_history::KeyHistory;
use crate::view::find::merged::Merged;
use crate::view::records::partition_view::PartitionView;

#[doc(hidden)]
#[deprecated = "use the field with this name"]
impl Fs {
    pub const fn source(&self) -> &Catalog {
        &self.source
    }

    pub const fn cluster(&self) -> &Arc<Cluster> {
        &self.cluster
    }

    pub const fn options(&self) -> &Options {
        &self.options
    }

    pub fn config_text(&self) -> &str {
        &self.config_text
    }

    pub const fn signal(&self) -> &Arc<Signal> {
        &self.signal
    }

    pub const fn watch(&self) -> &Watch {
        &self.watch
    }
}

#[doc(hidden)]
#[deprecated = "use the field `open_files`"]
impl Fs {
    pub const fn growing(&self) -> &Growing {
        &self.open_files.growing
    }

    pub fn tell_of_growth(&self) {
        self.open_files.growing.enable();
    }

    pub fn is_ending(&self) -> bool {
        self.open_files.is_ending()
    }

    pub fn read_ahead(&self, handle: u64, at: u64, len: usize) {
        self.open_files.read_ahead(handle, at, len);
    }

    pub fn open_source_file(&self, handle: u64) -> Option<Arc<SourceFile>> {
        self.open_files.source_file(handle)
    }

    pub fn follow_file(&self, handle: u64) -> Option<Arc<FollowFile>> {
        self.open_files.follow_file(handle)
    }
}

#[doc(hidden)]
#[deprecated = "use `open_node` and `read`"]
impl Fs {
    pub fn selection(&self, key: &PartitionKey, records: &Records) -> Result<Arc<RecordFile>, FsError> {
        self.request().record_file(key, records)
    }

    pub fn filtered(&self, key: &PartitionKey, node: &Node) -> Result<Arc<Filtered>, FsError> {
        self.request().filtered(key, node)
    }

    pub fn record_content(&self, node: &Node) -> Result<Arc<RecordContent>, FsError> {
        self.request().record_content(node)
    }

    pub fn merged(&self, key: &AllKey, records: &AllRecords) -> Result<Arc<Merged>, FsError> {
        self.request().merged(key, records)
    }

    pub fn key_history(&self, key: &PartitionKey, records: &KeyRecords) -> Result<Arc<KeyHistory>, FsError> {
        self.request().key_history(key, records)
    }

    pub fn dump(&self, key: &PartitionKey, dump: &DumpOf) -> Result<Arc<DumpFile>, FsError> {
        self.request().dump(key, dump)
    }
}

#[doc(hidden)]
impl Fs {
    #[deprecated = "use `wait_before_lookup`"]
    pub fn before_lookup(&self, parent: u64, name: &OsStr) -> Result<Option<Arc<Measurement>>, FsError> {
        self.waiting(&|| true).needed_by_lookup(parent, name)
    }

    #[deprecated = "use `wait_before_opendir`"]
    pub fn before_opendir(&self, ino: u64) -> Result<Option<Arc<Measurement>>, FsError> {
        self.waiting(&|| true).needed_by_opendir(&*self.names.inodes.get(ino)?)
    }

    #[deprecated = "`read` waits by itself"]
    pub fn before_read(&self, handle: u64, at: u64) -> Result<Option<Arc<Measurement>>, FsError> {
        self.waiting(&|| true).needed_by_read(&*self.open_files.handles.get(handle)?, at)
    }

    #[deprecated = "use `read`"]
    pub fn read_on(&self, handle: u64, at: u64, len: usize, begun: &[u8]) -> Result<Read, FsError> {
        let read = self.read(handle, at + begun.len() as u64, len.saturating_sub(begun.len()), &|| true)?;
        let Read::Bytes(rest) = &read else { return Ok(read) };
        let mut bytes = begun.to_vec();
        rest.iter().for_each(|piece| bytes.extend_from_slice(piece));
        Ok(Read::Bytes(bytes.into()))
    }

    #[deprecated = "use `make_directory`"]
    pub fn create_directory(&self, parent: u64, name: &OsStr) -> Result<(), FsError> {
        self.writing()?.make_directory(&self.call(), &*self.names.inodes.get(parent)?, name, None)
    }

    #[deprecated = "use `sync_written`"]
    pub fn sync(&self, handle: u64) -> Result<(), FsError> {
        self.sync_written(handle)
    }

    #[deprecated = "use `Names::forgetting`"]
    pub fn forgetting(&self) -> Receiver<Forget> {
        self.names.forgetting()
    }

    #[deprecated = "use `view`"]
    pub fn known_views(&self) -> Vec<(String, Arc<PartitionView>)> {
        self.views.all()
    }
}

#[doc(hidden)]
#[deprecated = "a mount also heeds ACLs and parent directories; use the attributes of `Fs::lookup`"]
impl Owner {
    pub fn of_source(metadata: &Metadata) -> Self {
        let mode = (metadata.mode() & 0o777) as u16;
        let file_mode = mode & 0o444;
        let dir_mode = if metadata.is_dir() { mode & 0o555 } else { file_mode | file_mode >> 2 };
        Self { uid: metadata.uid(), gid: metadata.gid(), file_mode, dir_mode, append_mode: mode & 0o222 }
    }

    pub fn both(self, other: Self, only: Self) -> Self {
        if (self.uid, self.gid) != (other.uid, other.gid) {
            return only;
        }
        Self {
            file_mode: self.file_mode & other.file_mode,
            dir_mode: self.dir_mode & other.dir_mode,
            append_mode: self.append_mode & other.append_mode,
            ..self
        }
    }
}

#[doc(hidden)]
impl FollowFile {
    #[deprecated = "use `changes`"]
    pub fn seen(&self) -> SourceChanges {
        self.changes()
    }
}

#[doc(hidden)]
impl Growing {
    #[deprecated = "use `OpenFiles::take_grown`"]
    pub fn take_grown(&self) -> (Vec<Arc<str>>, Option<Duration>) {
        self.take_grown_unless(|_| false)
    }
}

#[doc(hidden)]
impl Requests {
    #[deprecated = "use `count_request`"]
    pub fn asked(&self, operation: Operation) {
        self.count_request(operation);
    }

    #[deprecated = "use `count_error`"]
    pub fn failed(&self, operation: Operation, errno: i32) {
        self.count_error(operation, errno);
    }

    #[deprecated = "use `count_error_by_name`"]
    pub fn failed_by_name(&self, operation: &str, errno: i32) {
        self.count_error_by_name(operation, errno);
    }

    #[deprecated = "use `count_panic`"]
    pub fn panicked(&self) {
        self.count_panic();
    }
}
