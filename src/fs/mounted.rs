//! The type [`Fs`]: a mounted source and its parts. Its methods for the calls of the kernel are in `operations`.

use std::ops::Deref;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::SystemTime;

use rustix::process::{getegid, geteuid};

use crate::caller::Caller;
use crate::fs::appending::Writing;
use crate::fs::attributes::Owner;
use crate::fs::attributes::profiles::Profiles;
use crate::fs::attributes::rights::{Readers, Rights, Team};
use crate::fs::call::{Call, Listed};
use crate::fs::content::content_cache::ContentCache;
use crate::fs::content::not_text::NotText;
use crate::fs::error::FsError;
use crate::fs::metrics::topics::Topics;
use crate::fs::names::grammar::ViewName;
use crate::fs::names::lookup::Resolver;
use crate::fs::names::node::{Node, PartitionKey};
use crate::fs::names::{Names, all};
use crate::fs::open_files::OpenFiles;
use crate::fs::open_files::waiting::Waiting;

use crate::fs::silence::Silences;
use crate::opened::source::Opened;
use crate::view::formats::format::Formats;
use crate::view::records::partition_view::PartitionView;

/// A source, and everything that the mount remembers about it.
#[derive(Debug)]
pub struct Fs {
    pub(crate) opened: Opened,
    /// The options in use, as YAML.
    pub config_text: String,
    pub(super) started: SystemTime,
    pub(super) rights: Rights,
    /// The names that the kernel knows.
    pub names: Names,
    pub(super) contents: ContentCache,
    pub(super) profiles: Profiles,
    pub(crate) not_text: NotText,
    /// The files that programs have open.
    pub open_files: OpenFiles,
    /// Set in a mount for appending.
    pub(super) writing: OnceLock<Writing>,
    pub(super) topic_counts: Topics,
    pub(super) silences: Silences,
}

impl Deref for Fs {
    type Target = Opened;

    fn deref(&self) -> &Opened {
        &self.opened
    }
}

impl Fs {
    pub(crate) fn showing(opened: Opened, config_text: String) -> Self {
        Self {
            config_text,
            started: SystemTime::now(),
            rights: Rights::new(Owner::only(geteuid().as_raw(), getegid().as_raw())),
            names: Names::default(),
            profiles: Profiles::default(),
            not_text: NotText::default(),
            contents: ContentCache::new(opened.options.of_source().limits),
            open_files: OpenFiles::new(opened.signal.clone()),
            writing: OnceLock::new(),
            topic_counts: Topics::default(),
            silences: Silences::default(),
            opened,
        }
    }

    /// Begins a call, which lists the source again.
    pub(crate) fn call(&self) -> Call<'_> {
        let (started, is_writable, listed) = (self.started, self.is_writable(), Listed::default());
        Call { opened: &self.opened, started, is_writable, listed }
    }

    pub(super) fn resolver<'a>(&'a self, call: &'a Call<'a>) -> Resolver<'a> {
        Resolver {
            call,
            names: &self.names,
            contents: &self.contents,
            handles: &self.open_files.handles,
            rights: &self.rights,
        }
    }

    pub(super) fn waiting<'a>(&'a self, caller: &'a Caller) -> Waiting<'a> {
        Waiting {
            call: self.call(),
            measuring: &self.open_files.measuring,
            inodes: &self.names.inodes,
            caller,
        }
    }

    /// Whether records can be appended.
    pub fn is_writable(&self) -> bool {
        self.writing.get().is_some()
    }

    /// Returns who may list each directory that SOURCE names. Directories that don't answer are left out.
    pub fn readers(&self) -> Vec<Readers> {
        self.rights.readers(&self.call())
    }

    /// Opens the mount to a group. The source must be a cluster or a bucket, since the permissions of its files don't count any more.
    pub(crate) fn share_with(&self, team: Team) {
        self.rights.share_with(team);
    }

    /// Returns the formats. Their extensions are valid in names.
    pub fn formats(&self) -> &Formats {
        &self.options.formats
    }

    /// Returns the lasting state of a partition.
    ///
    /// # Errors
    /// [`FsError::NotFound`] when the partition is gone.
    pub fn view(&self, key: &PartitionKey) -> Result<Arc<PartitionView>, FsError> {
        self.call().view(key)
    }

    /// Returns the data directory that a node's records are in, without reading the source; `None` if they are in
    /// several.
    pub fn data_directory_of(&self, ino: u64) -> Option<Arc<Path>> {
        let Some(lookup) = self.names.deferred.pending(ino) else {
            return self.call().data_directory_of(&*self.names.inodes.get(ino).ok()?);
        };
        let (parent, name) = (self.names.inodes.get(lookup.parent).ok()?, lookup.name.to_string_lossy());
        match &*parent {
            Node::Root => self.source.data_directory_of(ViewName::parse(&name).label, None),
            Node::Topic(topic) if all::shortcut(&self.call(), &parent, &name).is_some() => {
                self.source.data_directory_of_all(topic)
            }
            Node::Topic(topic) => self.source.data_directory_of(topic, Some(ViewName::parse(&name).label)),
            node => self.call().data_directory_of(node),
        }
    }
}
