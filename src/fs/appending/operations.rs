//! The calls of [`Fs`] that write. They find the open file or the node, and call the part that appends.

use std::ffi::OsStr;
use std::sync::Arc;

use crate::caller::{Caller, Life, ThreadId};
use crate::fs::appending::Writing;
use crate::fs::appending::file::AppendFile;
use crate::fs::attributes::Attributes;
use crate::fs::error::FsError;
use crate::fs::mounted::Fs;
use crate::fs::names::grammar::append_format;
use crate::fs::names::node::{Item, Node};
use crate::fs::open_files::handles::Content;
use crate::input::LineFormat;
use crate::write::append::appender::AppendError;
use crate::write::append::owned::OwnedDirectory;
use crate::write::append::remote::RemoteCluster;

impl Fs {
    /// Begins to append to these directories, which must belong to the source.
    pub fn write_to(&self, directories: Vec<OwnedDirectory>) {
        self.source.keep_first_copies();
        let _ = self.writing.set(Writing::new(directories, &self.options, &self.cluster));
    }

    /// Begins to append to the live cluster that the source reads.
    pub fn produce_to(&self, cluster: RemoteCluster) {
        let _ = self.writing.set(Writing::without_threads(Some(cluster)));
    }

    /// Whether a writer may take refused input for stored.
    pub(crate) fn has_lost_input(&self) -> bool {
        self.writing.get().is_some_and(|writing| writing.refusals.has_losses())
    }

    /// Closes all logs and data directories that [`Self::write_to`] has opened.
    ///
    /// # Errors
    /// If some of it could not be written. The logs are recovered when they are next opened for writing.
    pub fn stop_writing(&self) -> Result<(), AppendError> {
        self.writing.get().map_or(Ok(()), |writing| writing.stop(&self.topic_counts))
    }

    /// Like [`Self::stop_writing`], while programs still have files open. Their unfinished records are lost.
    pub(crate) fn stop_writing_while_open(&self) -> Result<(), AppendError> {
        self.writing.get().map_or(Ok(()), Writing::stop_while_open)
    }

    /// Appends the complete lines in `bytes`, and returns the number of bytes taken. `at` is the position in the file, or `None` with `O_APPEND`.
    pub(crate) fn write_at(
        &self,
        handle: u64,
        at: Option<u64>,
        bytes: &[u8],
        caller: &Caller,
    ) -> Result<usize, FsError> {
        let handle = self.open_files.handles.get(handle)?;
        self.writing()?.write(&self.call(), &handle, (at, bytes), caller)
    }

    /// Notes a write of `thread`. Call this before the request can be interrupted, so that it comes before the thread's last close.
    pub(crate) fn expect_write(&self, handle: u64, thread: ThreadId) {
        self.append_file(handle).inspect(|file| file.expect_write(thread));
    }

    /// Notes that the caller of a write gets its result. Call this once the request can't be interrupted, and before the reply is sent.
    pub(crate) fn note_answered_write(&self, handle: u64) {
        self.append_file(handle).inspect(|file| file.note_answer());
    }

    /// Fails if a program can't give an append file this size. Only a blob has content that could change by that.
    pub(crate) fn check_size(&self, ino: u64, handle: Option<u64>, size: u64) -> Result<(), FsError> {
        if let Some(file) = handle.and_then(|handle| self.append_file(handle)) {
            return self.writing()?.check_size(&self.call(), &file, size);
        }
        match *self.names.inodes.get(ino)? {
            Node::Of(_, Item::Append(LineFormat::Blob)) | Node::TopicAppend(_, LineFormat::Blob)
                if size > 0 =>
            {
                Err(FsError::refused("a blob can't be extended by its name; write it from start to end"))
            }
            _ => Ok(()),
        }
    }

    /// Returns a new inode if a name is that of an append file. Doesn't access the source.
    ///
    /// The kernel locks an inode during a write, and not even SIGKILL ends the wait for that lock. So writers must not share one.
    pub(crate) fn own_append_inode(&self, parent: u64, name: &OsStr) -> Option<Attributes> {
        let format = append_format(name.to_str()?).filter(|_| self.is_writable())?;
        let node = match &*self.names.inodes.get(parent).ok()? {
            Node::Partition(key) => Node::Of(key.clone(), Item::Append(format)),
            Node::Topic(topic) => Node::TopicAppend(topic.clone(), format),
            _ => return None,
        };
        let found = self.provisional_inode(parent, name, false)?;
        self.names.deferred.finish(&self.names.inodes, found.ino, node);
        Some(found)
    }

    fn append_file(&self, handle: u64) -> Option<Arc<AppendFile>> {
        let Content::Append(file) = &self.open_files.handles.get(handle).ok()?.content else { return None };
        Some(file.clone())
    }

    /// Makes the complete lines durable that were written to the file's partition. An unfinished line stays unfinished,
    /// so that a program with `O_SYNC` may write a line in pieces.
    ///
    /// # Errors
    /// If the log can't be synced, or the data directory was moved away.
    pub fn sync_written(&self, handle: u64) -> Result<(), FsError> {
        let handle = self.open_files.handles.get(handle)?;
        self.writing.get().map_or(Ok(()), |writing| writing.sync_written(&self.call(), &handle))
    }

    /// Makes everything durable that was written to the file's partition, through any descriptor. For a file outside of
    /// partitions, that is its topic or the whole mount. An unfinished line of this handle becomes a record. Unfinished
    /// lines of other handles stay as they are, since ending them here would cut a record in two.
    ///
    /// # Errors
    /// If input is not stored, or if a log can't be synced.
    pub fn fsync(&self, handle: u64) -> Result<(), FsError> {
        let handle = self.open_files.handles.get(handle)?;
        self.writing.get().map_or(Ok(()), |writing| writing.fsync(&self.call(), &handle))
    }

    /// Makes everything durable that was written below a directory of the mount, and checks that this process still
    /// holds the locks of the data directories. `.topicfs` stands for the whole mount.
    ///
    /// # Errors
    /// The first error. For `.topicfs`, also if any input of this mount is lost or still unfinished.
    pub fn fsync_directory(&self, ino: u64) -> Result<(), FsError> {
        self.writing.get().map_or(Ok(()), |writing| writing.fsync_directory(&*self.names.inodes.get(ino)?))
    }

    /// Notes that `thread` closes a descriptor. Never waits. `None` if [`Self::check_at_close`] is needless.
    pub(crate) fn note_close(&self, handle: u64, thread: ThreadId) -> Option<Life> {
        self.writing.get()?.note_close(&*self.append_file(handle)?, thread)
    }

    /// Waits for queued records after [`Self::note_close`]. Fails if it is certain that input won't be stored.
    pub(crate) fn check_at_close(&self, handle: u64, thread: ThreadId, life: Life) -> Result<(), FsError> {
        self.append_file(handle).map_or(Ok(()), |file| Writing::check_at_close(&file, thread, life))
    }

    /// Creates a topic with one partition if `parent` is the root, or a topic's next partition if `parent` is that
    /// topic. `mode` is the argument of mkdir(2) without the bits of the caller's umask. A new partition is never more
    /// open than the topic's others.
    ///
    /// # Errors
    /// [`FsError::Refused`] where no directory can be made, [`FsError::Topic`] if the name is not allowed.
    pub fn make_directory(&self, parent: u64, name: &OsStr, mode: u32) -> Result<(), FsError> {
        self.writing()?.make_directory(&self.call(), &*self.names.inodes.get(parent)?, name, Some(mode))
    }

    /// Deletes a topic, or its last partition.
    ///
    /// # Errors
    /// [`FsError::Refused`] where nothing can be deleted.
    pub fn remove_directory(&self, parent: u64, name: &OsStr) -> Result<(), FsError> {
        let writing = self.writing()?;
        let parent = self.names.inodes.get(parent)?;
        let directory = self.child(&parent, name);
        writing.remove_directory(&self.call(), &parent, name)?;
        if let Ok(directory) = directory {
            self.names.inodes.removed(&directory);
        }
        Ok(())
    }

    pub(in crate::fs) fn writing(&self) -> Result<&Writing, FsError> {
        self.writing.get().ok_or(FsError::ReadOnly)
    }
}
