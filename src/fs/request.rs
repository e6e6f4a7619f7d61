//! Thin wrappers for methods that earlier releases had. The crate itself calls the parts of [`Fs`] directly.

use std::ffi::OsStr;
use std::ops::Deref;
use std::sync::Arc;

use crate::fs::attributes::{Attributes, stat};
use crate::fs::call::Call;
use crate::fs::content::manifest::ManifestText;
use crate::fs::content::opening;
use crate::fs::content::record::RecordContent;
use crate::fs::error::FsError;
use crate::fs::mounted::Fs;
use crate::fs::names::inodes::Entry;
use crate::fs::names::node::{AllKey, AllRecords, DumpOf, KeyRecords, Node, PartitionKey, Records};
use crate::fs::names::{listing, unreadable};
use crate::fs::open_files::handles::Content;
use crate::view::dump::file::DumpFile;
use crate::view::files::record_file::RecordFile;
use crate::view::find::filtered::Filtered;
use crate::view::find::key_history::KeyHistory;
use crate::view::find::merged::Merged;
use crate::view::reports::manifest::Form;
use crate::view::scope::Effort;

/// A request. It sees the source as it was when each part was first needed.
#[derive(Debug)]
pub struct Request<'a> {
    fs: &'a Fs,
    call: Call<'a>,
}

impl Deref for Request<'_> {
    type Target = Fs;

    fn deref(&self) -> &Fs {
        self.fs
    }
}

impl Fs {
    /// Begins a request, which lists the source again.
    #[deprecated = "use the methods of `Fs`"]
    pub fn request(&self) -> Request<'_> {
        Request { fs: self, call: self.call() }
    }
}

impl ManifestText {
    /// Lists the files of the source as they are now.
    #[deprecated = "use `Fs::content`"]
    pub fn new(fs: &Fs, form: Form) -> Self {
        Self::from_source(&fs.call(), form)
    }
}

impl Request<'_> {
    /// Returns the node for `name` in the directory `parent`.
    pub fn child(&self, parent: &Node, name: &OsStr) -> Result<Node, FsError> {
        unreadable::child(self, &self.call, parent, name)
    }

    /// Returns the entries of a directory.
    pub fn list(&self, ino: u64, node: &Node) -> Result<Vec<Entry>, FsError> {
        listing::list(&self.resolver(&self.call), ino, node)
    }

    /// Returns the attributes of a node.
    pub fn attributes(&self, ino: u64, node: &Node, effort: Effort) -> Result<Attributes, FsError> {
        stat::attributes(self, &self.call, ino, node, effort)
    }

    /// Returns the content of a node.
    pub fn content(&self, ino: u64, node: &Node) -> Result<Content, FsError> {
        opening::content(self, &self.call, ino, node)
    }

    /// Returns the records of a file.
    pub fn record_file(&self, key: &PartitionKey, records: &Records) -> Result<Arc<RecordFile>, FsError> {
        self.contents.record_file(&self.call, &self.open_files.handles, key, records)
    }

    /// Returns the records that pass the filter of a file.
    pub fn filtered(&self, key: &PartitionKey, node: &Node) -> Result<Arc<Filtered>, FsError> {
        self.contents.filtered(&self.call, key, node)
    }

    /// Returns the content of a single record's file.
    pub fn record_content(&self, node: &Node) -> Result<Arc<RecordContent>, FsError> {
        self.contents.record_content(&self.call, node)
    }

    /// Returns the merged records of a file.
    pub fn merged(&self, key: &AllKey, records: &AllRecords) -> Result<Arc<Merged>, FsError> {
        self.contents.merged(&self.call, &self.open_files.handles, key, records)
    }

    /// Returns all records of a key.
    pub fn key_history(&self, key: &PartitionKey, records: &KeyRecords) -> Result<Arc<KeyHistory>, FsError> {
        self.contents.key_history(&self.call, key, records)
    }

    /// Returns the dump of a file.
    pub fn dump(&self, key: &PartitionKey, dump: &DumpOf) -> Result<Arc<DumpFile>, FsError> {
        self.contents.dump(&self.call, &self.open_files.handles, key, dump)
    }
}
