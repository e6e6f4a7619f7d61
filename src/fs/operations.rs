//! The methods of [`Fs`] for the calls of the kernel. Look-ups are in `look_ups.rs`, and the methods for writing in
//! `appending/operations.rs`.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use parking_lot::Mutex;

use crate::caller::{Caller, Entered};
use crate::fs::attributes::caching::{ReadMode, Validity};
use crate::fs::attributes::callers::{Purpose, SizeNeed};
use crate::fs::attributes::forecast::Forecast;
use crate::fs::attributes::profiles::Sampling;
use crate::fs::attributes::sizes::Copied;
use crate::fs::attributes::{Attributes, exact, stat, xattrs};
use crate::fs::call::Call;
use crate::fs::content::opening;
use crate::fs::content::record::RecordContent;
use crate::fs::error::FsError;
use crate::fs::gaps::{self, Moment};
use crate::fs::log_ends::program::{follows_names, is_named_tail};
use crate::fs::mounted::Fs;
use crate::fs::names::inodes::Entry;
use crate::fs::names::node::{Item, Node};
use crate::fs::names::reach::freshness_at_opening;
use crate::fs::names::tails::{self, begins_at_opening};
use crate::fs::open_files::OpenFiles;
use crate::fs::open_files::follow::{FollowFile, FollowRead};
use crate::fs::open_files::handles::{Content, Handle, Read};
use crate::fs::open_files::name_followers::{Course, report_change, resumed};
use crate::fs::open_files::opener::Opener;
use crate::fs::open_files::waiting::NEAR_BYTES;
use crate::fs::renewal;
use crate::log::source::live::Visit;
use crate::storage::files::page_cache::PageCache;
use crate::view::caches::reply_bytes::ReplyBytes;
use crate::view::error::ViewError;
use crate::view::files::ahead::Reader;
use crate::view::scope::Effort;

impl Fs {
    /// Whether the caller may go by a guess that the kernel still has for an open file.
    pub(crate) fn may_use_guess(&self, caller: &Caller, ino: u64, purpose: Purpose) -> bool {
        self.open_files.reported_sizes.may_have_guess(ino)
            && (purpose == Purpose::SeekFromEnd || SizeNeed::of(caller) != SizeNeed::Streams)
    }

    /// Counts a look-up by which the mount tells the kernel an exact size. Returns its answer.
    pub(crate) fn look_up_again(&self, attributes: Attributes) -> Attributes {
        self.names.inodes.look_up_again(attributes.ino);
        // Another program may have got a newer size meanwhile.
        let size = self.open_files.reported_sizes.exact(attributes.ino).unwrap_or(0).max(attributes.size);
        Attributes { size, lasting: Validity::Changing, ..attributes }
    }

    /// Notes the answer that the kernel gets to a look-up; `None` for an error.
    pub(crate) fn note_answer(&self, parent: u64, name: &OsStr, found: Option<&Attributes>) {
        self.names.deferred.note_answer(parent, name, found);
    }

    /// Subtracts `count` look-ups of an inode that the kernel no longer uses.
    pub fn forget(&self, ino: u64, count: u64) {
        self.names.deferred.forget(&self.names.inodes, ino, count);
        self.open_files.reported_sizes.forget(ino, || self.names.inodes.get(ino).is_ok());
    }

    /// Opens a file or directory, in the same way for all programs.
    ///
    /// # Errors
    /// If the source can't be read.
    pub fn open_node(&self, caller: &Caller, ino: u64) -> Result<Arc<Handle>, FsError> {
        let call = self.call();
        let node = self.names.inodes.get(ino)?;
        if node.is_dir() {
            renewal::check_permission(&call, &node)?;
        }
        let content = opening::content(self, &call, ino, &node)?;
        gaps::check_opened(&call, &node)?;
        Ok(self.add_handle(&call, caller, ino, node, content))
    }

    /// Opens a file as this program needs it. Returns the number of the handle, and how the kernel has to read it.
    pub(crate) fn open_for(&self, caller: &Caller, ino: u64) -> Result<(u64, ReadMode), FsError> {
        let call = self.call();
        let node = self.names.inodes.get(ino)?;
        renewal::check_permission(&call, &node)?;
        if let Some(text) = self.open_files.reported_sizes.take_promised(caller.thread(), ino) {
            return Ok(opened_as(&self.add_handle(&call, caller, ino, node, text)));
        }
        let reservations = &self.names.reservations;
        if call.source.live().is_some() && renewal::is_file_of_partitions(&node) {
            renewal::forget_outdated(self, &call, &node);
            renewal::reserve_for_opening(self, &call, caller, &node);
        }
        let _running = reservations.begin_request(caller.thread(), &node);
        let course = self.open_files.name_followers.course(&call, caller.thread(), &node);
        // A program that only compares inodes needs no new end, and must not fail in an outage.
        let is_new = !matches!(course, Some(Course::ReadsOn(_)));
        let _entered = is_new.then(|| caller.clone().demanding(freshness_at_opening(&node)).enter());
        let opened = match &course {
            Some(Course::ReadsOn(open))
                if open.node == node && !self.open_files.end_readers.contains(open.ino) =>
            {
                Ok(self.add_handle(&call, caller, ino, node.clone(), open.content.clone()))
            }
            Some(Course::Resumes(places)) if resumed(&call, Node::clone(&node), places)? != *node => {
                Err(FsError::Renewed)
            }
            Some(Course::Resumes(_)) => self.open_shared(caller, ino),
            _ => self.open_log_end(caller, ino).transpose().unwrap_or_else(|| self.open_shared(caller, ino)),
        };
        reservations.end(caller.thread(), &node);
        let handle = opened?;
        if node.is_growing() {
            self.note_follower(&call, caller, &handle, course);
        }
        Ok(opened_as(&handle))
    }

    /// Notes the file from which `tail -F` prints from now on, unless it has only opened its name to compare the inode.
    fn note_follower(&self, call: &Call<'_>, caller: &Caller, handle: &Arc<Handle>, course: Option<Course>) {
        let places = match course {
            Some(Course::ReadsOn(_)) => return,
            None if !follows_names(caller) => return,
            None => None,
            Some(course) => {
                let starts = handle.content.first_places();
                let missed = report_change(call, caller.thread(), &handle.node, &course, &starts);
                // After a failed `open`, `tail -F` would only try again.
                if let Err(FsError::View(ViewError::Incomplete(gap))) = gaps::obey(call, &handle.node, missed)
                {
                    handle.opener.missed.get_or_init(|| gap);
                }
                matches!(course, Course::Resumes(_)).then_some(starts)
            }
        };
        self.open_files.name_followers.follow(call, handle, places);
    }

    /// Opens a file that all programs share.
    ///
    /// A follower opens its name again now and then, and starts anew if that fails. So if retention deletes records of
    /// the tail between the look-up and this call, it gets the tail that it follows once more. `tail` also gets its file
    /// once more during an outage.
    fn open_shared(&self, caller: &Caller, ino: u64) -> Result<Arc<Handle>, FsError> {
        renewal::settle_lost_records(self, &self.call(), &*self.names.inodes.get(ino)?)?;
        let handle = self.open_node(caller, ino).or_else(|error| {
            let call = self.call();
            let followed = self.followed_tails(&call, caller, ino).first().copied();
            let is_replaced = error.is_outdated();
            let followed =
                if is_replaced { followed } else { self.followed_in_outage(caller, ino, followed, &error) };
            let content = self.open_files.handles.content_of(|handle| Some(handle.ino) == followed);
            match followed.zip(content) {
                Some((own, content)) => {
                    Ok(self.add_handle(&call, caller, own, self.names.inodes.get(own)?, content))
                }
                None => Err(error),
            }
        })?;
        self.note_opener(caller, &handle);
        Ok(handle)
    }

    /// Finds out what the program will need of a handle that it has just opened.
    fn note_opener(&self, caller: &Caller, handle: &Handle) {
        let OpenFiles { handles, reported_sizes, estimates, .. } = &self.open_files;
        let thread = caller.thread();
        if let Content::Append(file) = &handle.content {
            file.note_caller(thread);
        }
        let is_earlier = |other: &Handle| {
            other.ino == handle.ino && other.number != handle.number && other.opener.thread == thread
        };
        if reported_sizes.last_exact(thread, handle.ino).is_some() && handles.first(is_earlier).is_none() {
            reported_sizes.forget_exact(thread, handle.ino);
        }
        handle.opener.recognise(caller);
        let known_size = || handle.content.size(Effort::Bytes(0)).ok().flatten();
        if let Some(copy) = estimates.copy_by(caller, &handle.node, known_size) {
            handle.opener.copy.get_or_init(|| Mutex::new(copy));
        }
    }

    /// Returns the inode under which `tail` already has a file open, if `error` says that its source is unreadable.
    fn followed_in_outage(
        &self,
        caller: &Caller,
        ino: u64,
        replaced: Option<u64>,
        error: &FsError,
    ) -> Option<u64> {
        let node =
            self.names.inodes.get(ino).ok().filter(|_| error.is_unreadable() && is_named_tail(caller))?;
        let is_own = |handle: &Handle| handle.opener.is_watched_in(caller.thread()) && handle.node == node;
        replaced.or_else(|| self.open_files.handles.first(is_own).map(|handle| handle.ino))
    }

    /// Returns the inodes under which the process of the caller has the name of `ino` open, and can read on.
    fn followed_tails(&self, call: &Call<'_>, caller: &Caller, ino: u64) -> Vec<u64> {
        let Ok(node) = self.names.inodes.get(ino) else { return Vec::new() };
        match self.open_files.name_followers.course(call, caller.thread(), &node) {
            Some(Course::ReadsOn(open)) if !self.open_files.end_readers.contains(open.ino) => vec![open.ino],
            Some(_) => Vec::new(),
            None => tails::followed(call, &self.open_files.handles, caller.thread(), &node),
        }
    }

    pub(super) fn add_handle(
        &self,
        call: &Call<'_>,
        caller: &Caller,
        ino: u64,
        node: Arc<Node>,
        content: Content,
    ) -> Arc<Handle> {
        let read_mode = stat::read_mode(self, call, ino, &node, &content);
        self.names.inodes.opened(ino);
        self.open_files.growing.opened(call, ino, &node);
        self.names.tails.opened(&node);
        let counts = self.topic_counts.of(node.topic().filter(|_| !node.is_dir()));
        let number = self.open_files.handles.next_number();
        let opener = Arc::new(Opener::new(caller.thread()));
        let mut handle =
            Handle { number, opener, ino, node, content, read_mode, reader: Reader::default(), counts };
        handle.read_mode = self.open_files.reported_sizes.report_first_size(call, &handle);
        if !begins_at_opening(&handle.node) {
            return self.open_files.handles.add(handle);
        }
        // Programs that open such a tail at the same time may have found different starts.
        let handle = self.open_files.handles.add_sharing(handle);
        self.contents.forget(|kept| *kept == *handle.node);
        handle
    }

    /// Closes a handle.
    pub fn release(&self, number: u64) {
        let Some(handle) = self.open_files.handles.remove(number) else { return };
        // A program that keeps looking up a tail while it has it open would otherwise never let it move up.
        if handle.opener.thread.is_known() && tails::is_tail(&handle.node) {
            self.names.reservations.end(handle.opener.thread, &handle.node);
        }
        self.names.tails.released(&handle.node);
        if let (Content::Append(file), Some(writing)) = (&handle.content, self.writing.get()) {
            writing.finish(file, &handle.counts);
        }
        self.release_log_end(handle.ino);
        self.open_files.name_followers.released(&handle);
        self.open_files.growing.released(handle.ino);
        self.names.inodes.released(handle.ino);
        self.open_files.reported_sizes.released(handle.ino, number, || self.names.inodes.opens(handle.ino));
    }

    /// Reads up to `len` bytes at `at`. Returns fewer only at the end of the file.
    ///
    /// # Errors
    /// If the source can't be read.
    pub fn read(&self, handle: u64, at: u64, len: usize, caller: &Caller) -> Result<Read, FsError> {
        let handle = self.handle_to_read(handle, at)?;
        if let Some(gap) = handle.opener.missed.get() {
            return Err(ViewError::Incomplete(gap.clone()).into());
        }
        let waiting = self.waiting(caller);
        let _entered = self.allowance_of_read(&waiting.call, caller, &handle, at);
        waiting.before_read(&handle, at)?;
        let out = match &handle.content {
            Content::Follow(file) => {
                return Ok(match self.read_follow(file, len)? {
                    FollowRead::Bytes(bytes) => Read::Bytes(bytes.into()),
                    FollowRead::Nothing(seen) => Read::Waits(file.clone(), seen),
                });
            }
            _ => match self.open_files.name_followers.read(&waiting.call, &handle, at, len) {
                // A failed read would end `tail -F`. Its next `fstat` fails instead, and it goes on in a new file.
                Err(error) if error.is_outdated() && self.can_resume(&waiting.call, &handle) => {
                    return Ok(Read::Bytes(ReplyBytes::default()));
                }
                read => read?,
            },
        };
        // The page cache takes a short answer for the end, and doesn't read again.
        let is_at_end = out.len() < len && (out.is_empty() || handle.read_mode == ReadMode::Cached);
        // `tar` stops at the size that `stat` has reported.
        let may_be_last =
            is_at_end || self.open_files.reported_sizes.is_reported_end(handle.ino, at + out.len() as u64);
        if may_be_last
            && !matches!(handle.content, Content::Bytes(_))
            && gaps::has_records(&handle.node)
            && !handle.reader.has_ended.load(Ordering::Relaxed)
        {
            match gaps::check(&waiting.call, &handle.node, Moment::End) {
                Ok(()) => handle.reader.has_ended.store(true, Ordering::Relaxed),
                Err(error) if is_at_end => return Err(error),
                // The bytes before the gap are delivered first.
                Err(_) => {}
            }
        }
        self.not_text.check(&waiting.call, &handle.node, Some(&handle.content), at, out.iter());
        if self.open_files.name_followers.is_printed(&handle) {
            let end = at + out.len() as u64;
            let size = self
                .open_files
                .reported_sizes
                .last_exact(handle.opener.thread, handle.ino)
                .map(|last| last.size);
            let is_at_place = out.len() < len || size == Some(end) || handle.content.len_to_place(end) == 0;
            self.open_files.name_followers.note_position(&handle, is_at_place.then_some(end));
        }
        handle.counts.read_bytes.add(out.len() as u64);
        handle.reader.furthest.fetch_max(at + out.len() as u64, Ordering::Relaxed);
        if handle.read_mode == ReadMode::Cached {
            PageCache::of_process().filled_mount(handle.ino, at..at + out.len() as u64);
        }
        Ok(Read::Bytes(out))
    }

    /// Whether `tail -F` prints from a handle that has to be replaced, and can go on exactly where it is. A program that reads
    /// again instead has to get the error, or it would wait for ever.
    fn can_resume(&self, call: &Call<'_>, handle: &Handle) -> bool {
        let followers = &self.open_files.name_followers;
        followers.note_first_failure(handle)
            && matches!(
                followers.course(&call.anew(), handle.opener.thread, &handle.node),
                Some(Course::Resumes(_))
            )
    }

    /// Lifts `download_limit` for a program that streams, while the result is kept. Some files need the whole log for their first byte.
    fn allowance_of_read(
        &self,
        call: &Call<'_>,
        caller: &Caller,
        handle: &Handle,
        at: u64,
    ) -> Option<Entered> {
        let furthest = handle.reader.furthest.load(Ordering::Relaxed);
        if furthest == 0 && (handle.node.is_table() || matches!(handle.content, Content::Suspects(_))) {
            let forecast = || Forecast::of(self, call, &handle.node, Sampling::Anywhere);
            caller.expect_download(|| forecast().map_or(0, |forecast| forecast.rest_stored));
            return None;
        }
        (at <= furthest.saturating_add(NEAR_BYTES)).then(|| caller.clone().with_download_limit(None).enter())
    }

    /// Like [`Self::read`], for a program's own read. It fails if the program is about to cut the file at an estimate.
    pub(crate) fn read_for_program(
        &self,
        handle: u64,
        at: u64,
        len: usize,
        caller: &Caller,
    ) -> Result<Read, FsError> {
        let read = self.read(handle, at, len, caller)?;
        if let Read::Bytes(bytes) = &read
            && let Ok(handle) = self.open_files.handles.get(handle)
        {
            let end = at + bytes.len() as u64;
            let size = self.open_files.reported_sizes.exact(handle.ino);
            // `tar` would take a read that ends before a fault for a file that has shrunk, and would pad it.
            let is_cut = (1..len).contains(&bytes.len()) && size.is_some_and(|size| end < size);
            if is_cut && SizeNeed::of(caller) == SizeNeed::Exact {
                self.read(handle.number, end, 1, caller)?;
            }
            if let Some(copy) = handle.opener.copy.get() {
                copy.lock().note_read(at..end, len, size.filter(|size| *size == end))?;
            }
        }
        Ok(read)
    }

    /// Reads up to `len` bytes without waiting.
    ///
    /// # Errors
    /// If the source can't be read. `ESTALE` if the log was cut or its front deleted, so that the records after the
    /// last read are missing.
    pub fn read_follow(&self, file: &FollowFile, len: usize) -> Result<FollowRead, FsError> {
        file.read(&self.call(), len)
    }

    /// Ends all `follow` files, including those that are opened later. Otherwise their readers would keep the mount
    /// from being unmounted.
    pub fn end_follows(&self) {
        self.open_files.is_ending.store(true, Ordering::Release);
        self.signal.raise();
    }

    /// Answers `stat`, and waits if the program needs an exact size. A program that follows a tail sees the inode number with
    /// which it has opened the tail.
    ///
    /// # Errors
    /// If the source can't be read.
    pub fn stat_for(&self, caller: &Caller, ino: u64, purpose: Purpose) -> Result<Attributes, FsError> {
        let call = self.call();
        let node = self.names.inodes.get(ino)?;
        let _running = self.names.reservations.begin_request(caller.thread(), &node);
        let name_followers = &self.open_files.name_followers;
        let printed_from = name_followers.handle_of(caller.thread(), ino);
        // After a failed `fstat`, `tail -F` opens the name again. A failed read would end it.
        if printed_from.is_some()
            && matches!(name_followers.course(&call, caller.thread(), &node), Some(Course::Resumes(_)))
        {
            return Err(FsError::Renewed);
        }
        let followed = self.followed_tails(&call, caller, ino);
        let stat =
            |ino| exact::stat_or_last(self, &exact::Stat { caller, ino, purpose, followed: &followed });
        let attributes = match (stat(ino), followed.first()) {
            // See `open_shared`.
            (Err(error), Some(own)) if error.is_outdated() => stat(*own)?,
            (Err(error), replaced) => {
                let own = self.followed_in_outage(caller, ino, replaced.copied(), &error);
                stat(own.filter(|own| *own != ino).ok_or(error)?)?
            }
            (Ok(attributes), _) => attributes,
        };
        if let Some(handle) = printed_from.filter(|_| purpose == Purpose::SeekFromEnd && attributes.is_sized)
        {
            name_followers.note_position(&self.open_files.handles.get(handle.number)?, Some(attributes.size));
        }
        if let Some(ino) = self.names.copiers.number_of(caller.thread(), &node) {
            return Ok(Attributes { ino, lasting: Validity::Changing, ..attributes });
        }
        let usual_number = || self.names.shown_number(followed.first().copied().unwrap_or(ino));
        Ok(Attributes { ino: self.number_of_log_end(caller, ino).unwrap_or_else(usual_number), ..attributes })
    }

    /// Returns the size from which `lseek` finds data and holes. `None` for a program that reads as a stream: `grep`
    /// takes a file for binary if it has a hole before the estimate that `grep` was given.
    pub(crate) fn size_for_holes(&self, caller: &Caller, ino: u64) -> Result<Option<u64>, FsError> {
        if SizeNeed::of(caller) == SizeNeed::Streams {
            return Ok(None);
        }
        Ok(Some(self.stat_for(caller, ino, Purpose::Stat)?.size))
    }

    /// Answers `setattr`, which changes nothing.
    ///
    /// # Errors
    /// If the source can't be read.
    pub fn touched(&self, ino: u64) -> Result<Attributes, FsError> {
        let attributes =
            self.open_files.reported_sizes.answer_unseen(exact::unmeasured(self, &self.call(), ino, &[])?);
        // Other programs must not get these attributes from the kernel's cache, see `blocks`.
        Ok(Attributes { ino: self.names.shown_number(ino), lasting: Validity::Changing, ..attributes })
    }

    /// Returns the value of an extended attribute. Names without the prefix are refused without a look at the file,
    /// since `ls -l` asks for two of them per file.
    ///
    /// # Errors
    /// [`FsError::NoAttribute`] if the file has no such attribute, [`FsError::NoAttributes`] if the mount has none at
    /// all, or if the source can't be read.
    pub fn xattr(&self, ino: u64, name: &OsStr) -> Result<Vec<u8>, FsError> {
        let record = self.record_with_xattrs(ino, name.as_bytes().starts_with(xattrs::PREFIX.as_bytes()))?;
        record.and_then(|record| record.xattrs.get(name).map(<[u8]>::to_vec)).ok_or(FsError::NoAttribute)
    }

    /// Returns the names of a file's extended attributes, each followed by a NUL.
    ///
    /// # Errors
    /// [`FsError::NoAttributes`] if the mount has none, or if the source can't be read.
    pub fn xattr_names(&self, ino: u64) -> Result<Vec<u8>, FsError> {
        Ok(self.record_with_xattrs(ino, true)?.map(|record| record.xattrs.names()).unwrap_or_default())
    }

    /// Returns the record of a file that has extended attributes; `None` for other files, or unless `is_needed`.
    fn record_with_xattrs(&self, ino: u64, is_needed: bool) -> Result<Option<Arc<RecordContent>>, FsError> {
        if self.options.reading.noxattr {
            return Err(FsError::NoAttributes);
        }
        let node = is_needed.then(|| self.names.inodes.get(ino)).transpose()?;
        let record = node.filter(|node| matches!(**node, Node::Of(_, Item::Record(..))));
        let Some(node) = record else { return Ok(None) };
        let call = self.call();
        renewal::check_permission(&call, &node)?;
        self.contents.record_content(&call, &node).map(Some)
    }

    /// Whether `ino` is an append file.
    pub fn is_append(&self, ino: u64) -> bool {
        self.names
            .inodes
            .get(ino)
            .is_ok_and(|node| matches!(*node, Node::Of(_, Item::Append(_)) | Node::TopicAppend(..)))
    }

    /// Calls `add` with the entries of an open directory after `cookie`, and with the cookie of each, until it returns
    /// true. The entries are those at the time of opening.
    ///
    /// # Errors
    /// [`FsError::NotADirectory`], or if the source can't be read.
    pub fn read_directory(
        &self,
        handle: u64,
        cookie: u64,
        mut add: impl FnMut(u64, &Entry) -> bool,
    ) -> Result<(), FsError> {
        match &self.open_files.handles.get(handle)?.content {
            Content::Directory(entries) => {
                let skip = usize::try_from(cookie).unwrap_or(usize::MAX);
                let mut entries = entries.iter().enumerate().skip(skip);
                entries.any(|(index, entry)| add(index as u64 + 1, entry));
                Ok(())
            }
            Content::Keys(listing) => listing.read(&self.names.inodes, cookie, &mut add),
            _ => Err(FsError::NotADirectory),
        }
    }

    /// Notes that the caller reads the names of the topics, so that it may walk through all of them.
    pub(crate) fn note_root_read(&self, caller: &Caller) {
        let _entered = caller.enter();
        self.call().note_visit(Visit::Root);
    }

    /// Records that the waiting requests of a data directory have failed. `None` stands for requests that concern
    /// several directories.
    pub fn note_silence(&self, directory: Option<&Path>) {
        self.silences.note(directory.unwrap_or(Path::new(&self.source.spec)));
    }

    /// Waits for the index or the time that is needed to look up `name`.
    ///
    /// # Errors
    /// If the partition can't be listed.
    pub fn wait_before_lookup(&self, parent: u64, name: &OsStr, caller: &Caller) -> Result<(), FsError> {
        self.waiting(caller).before_lookup(parent, name)
    }

    /// Waits for the index whose keys a directory lists.
    ///
    /// # Errors
    /// If the partition can't be listed.
    pub fn wait_before_opendir(&self, ino: u64, caller: &Caller) -> Result<(), FsError> {
        self.waiting(caller).before_opendir(&*self.names.inodes.get(ino)?)
    }

    /// Lets `store` raise sizes in the kernel, by storing the last byte of a file in its page cache.
    pub fn raise_sizes_by(&self, store: impl Fn(u64, u64, &[u8]) + Send + Sync + 'static) {
        self.open_files.reported_sizes.raise_by(store);
    }

    /// Reads `len` bytes at `at` for the kernel's page cache, which takes a shorter answer for the end of the file.
    ///
    /// # Errors
    /// If the file can't be read.
    pub fn read_for_page_cache(
        &self,
        handle: u64,
        at: u64,
        len: usize,
        caller: &Caller,
    ) -> Result<Read, FsError> {
        let open = self.handle_to_read(handle, at)?;
        let read = |at, len, caller: &Caller| self.read(handle, at, len, caller);
        let file = Copied { handle: &open, caller, read: &read };
        self.open_files.reported_sizes.read_for_page_cache(&file, at, len)
    }
}

/// Returns the number of a new handle, and how the kernel has to read it.
fn opened_as(handle: &Handle) -> (u64, ReadMode) {
    // The page cache would hide where a copy stops.
    let read_mode = if handle.opener.copy.get().is_some() { ReadMode::Direct } else { handle.read_mode };
    (handle.number, read_mode)
}
