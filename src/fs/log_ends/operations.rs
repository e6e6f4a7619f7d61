//! Gives `tail` the end of a log when it opens the file, and the whole log if it turns out to need that.

use std::ffi::OsStr;
use std::sync::Arc;

use crate::caller::Caller;
use crate::fs::call::Call;
use crate::fs::error::FsError;
use crate::fs::gaps;
use crate::fs::log_ends::options::TailOptions;
use crate::fs::log_ends::program;
use crate::fs::log_ends::readers::EndReader;
use crate::fs::log_ends::search::Log;
use crate::fs::mounted::Fs;
use crate::fs::names::node::Node;
use crate::fs::names::{current, deferred, grammar};
use crate::fs::open_files::handles::{Content, Handle};
use crate::log::retry::retry_if_overtaken;
use crate::view::error::ViewError;
use crate::view::files::ahead::Reader;
use crate::view::scope::{CHEAP_BYTES, Effort};

impl Fs {
    /// Whether a name is a partition's `log`.
    fn names_log(&self, parent: u64, name: &OsStr) -> bool {
        name.to_str().is_some_and(|name| grammar::format_of(name, "log", self.formats()).is_some())
            && self.names.inodes.get(parent).is_ok_and(|parent| matches!(*parent, Node::Partition(_)))
    }

    /// Whether the caller needs an inode of its own for a name.
    pub(in crate::fs) fn needs_own_inode(&self, caller: &Caller, parent: u64, name: &OsStr) -> bool {
        self.names_log(parent, name) && program::options_of(caller).is_some()
    }

    /// Opens the end of a log for `tail`. `None` for other programs and files.
    pub(in crate::fs) fn open_log_end(
        &self,
        caller: &Caller,
        ino: u64,
    ) -> Result<Option<Arc<Handle>>, FsError> {
        // Only `/proc/PID/fd` leads to such an inode again.
        if self.open_files.end_readers.contains(ino) {
            return Err(FsError::Renewed);
        }
        let inodes = &self.names.inodes;
        let log = inodes.get(ino)?;
        let is_own = deferred::is_provisional(ino) && inodes.opens(ino) == 0 && self.log_at(&log).is_some();
        let Some(options) = is_own.then(|| program::options_of(caller)).flatten() else { return Ok(None) };
        let call = self.call();
        let (shown_ino, (node, content)) = match self.followed_log(caller, &log) {
            Some((shown_ino, open)) => (shown_ino, (open.node.clone(), open.content.clone())),
            None => (inodes.number(&log), self.find_end(&call, &log, options, caller)?),
        };
        inodes.replace(ino, node.clone());
        let handle = self.add_handle(&call, caller, ino, node, content);
        let reader = EndReader { handle: handle.number, log, shown_ino, is_undecided: options.reopens };
        self.open_files.end_readers.add(ino, reader);
        Ok(Some(handle))
    }

    fn find_end(
        &self,
        call: &Call<'_>,
        node: &Node,
        options: TailOptions,
        caller: &Caller,
    ) -> Result<(Arc<Node>, Content), FsError> {
        let log = self.log_at(node).ok_or(FsError::NotFound)?;
        current::confirm_ends(call, node)?;
        current::check_in_place_changes(call, node)?;
        let end = match log.end_for(call, options, caller) {
            // The program's own reads decide whether the damage concerns it.
            Err(FsError::View(ViewError::Damaged { .. })) => log.whole(call)?,
            end => end?,
        };
        gaps::check_opened(call, node)?;
        Ok((Arc::new(end.node), end.content))
    }

    /// Returns the inode number that `tail` sees for a log. It stays the same while the open file can be read on. Otherwise
    /// `tail -F` would print the whole log again whenever retention deletes a segment.
    pub(in crate::fs) fn number_of_log_end(&self, caller: &Caller, ino: u64) -> Option<u64> {
        let node = deferred::is_provisional(ino).then(|| self.names.inodes.get(ino).ok())??;
        match self.open_files.end_readers.get(ino) {
            Some(reader) => Some(reader.shown_ino),
            None => self.followed_log(caller, &node).map(|(shown_ino, _)| shown_ino),
        }
    }

    /// Returns the file that `caller` has open under the name of `log` and can read on, with the inode number that it sees.
    fn followed_log(&self, caller: &Caller, log: &Node) -> Option<(u64, Arc<Handle>)> {
        let own = |reader: EndReader| {
            let open = self.open_files.handles.get(reader.handle).ok()?;
            (open.opener.thread == caller.thread()).then_some((reader.shown_ino, open))
        };
        let readers = log.is_log().then(|| self.open_files.end_readers.of_name(log))?;
        let (shown_ino, open) = readers.into_iter().find_map(own)?;
        retry_if_overtaken(|| open.content.size(Effort::Bytes(CHEAP_BYTES))).ok()?;
        Some((shown_ino, open))
    }

    /// Notes that a program seeks from the end of an open file.
    pub(crate) fn note_seek_from_end(&self, ino: u64) {
        self.open_files.end_readers.decide(ino);
    }

    /// Returns the open file from which to read at `at`. That becomes the whole log if `tail -F` begins at the start.
    pub(in crate::fs) fn handle_to_read(&self, number: u64, at: u64) -> Result<Arc<Handle>, FsError> {
        let open = self.open_files.handles.get(number)?;
        let reader =
            deferred::is_provisional(open.ino).then(|| self.open_files.end_readers.get(open.ino)).flatten();
        if !reader.is_some_and(|reader| reader.is_undecided) {
            return Ok(open);
        }
        if at == 0 {
            let whole = self.log_at(&open.node).ok_or(FsError::NotFound)?.whole(&self.call())?;
            let node = Arc::new(whole.node);
            self.names.inodes.replace(open.ino, node.clone());
            let counts = open.counts.clone();
            let handle = Handle {
                node,
                content: whole.content,
                reader: Reader::default(),
                counts,
                opener: open.opener.clone(),
                ..*open
            };
            self.open_files.handles.replace(handle);
        }
        self.open_files.end_readers.decide(open.ino);
        self.open_files.handles.get(number)
    }

    /// Makes an inode that `tail` has closed stand for the whole log again.
    pub(in crate::fs) fn release_log_end(&self, ino: u64) {
        if let Some(reader) = self.open_files.end_readers.get(ino) {
            self.names.inodes.replace(ino, reader.log);
            self.open_files.end_readers.remove(ino);
        }
    }

    fn log_at<'a>(&'a self, node: &'a Node) -> Option<Log<'a>> {
        Some(Log { fs: self, key: node.partition().filter(|_| node.is_log())?, format: node.format()? })
    }
}
