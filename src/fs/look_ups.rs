//! The methods of [`Fs`] that answer the kernel's look-ups. Which file a name stands for may depend on the program that asks.

use std::ffi::OsStr;
use std::time::Duration;

use crate::caller::{Caller, Freshness};
use crate::fs::attributes::caching::{NAME_TTL, Validity};
use crate::fs::attributes::callers::SizeNeed;
use crate::fs::attributes::{Attributes, Owner, exact, stat};
use crate::fs::call::Call;
use crate::fs::error::FsError;
use crate::fs::mounted::Fs;
use crate::fs::names::node::Node;
use crate::fs::names::reach::{Reach, ends_with_log, names_file_of_partitions};
use crate::fs::names::{Names, current, lookup, unreadable};
use crate::fs::open_files::name_followers::{Course, resumed};
use crate::fs::renewal;
use crate::view::scope::{CHEAP_BYTES, Effort};

/// A name that the kernel asks for.
#[derive(Clone, Copy)]
struct Question<'a> {
    caller: &'a Caller,
    parent: u64,
    directory: &'a Node,
    name: &'a OsStr,
}

impl Fs {
    /// Looks up `name` in a directory. Returns the attributes, and how long the kernel may cache the name.
    ///
    /// # Errors
    /// [`FsError::NotFound`], or if the source can't be read.
    pub fn lookup(
        &self,
        caller: &Caller,
        parent: u64,
        name: &OsStr,
    ) -> Result<(Attributes, Duration), FsError> {
        if self.needs_own_inode(caller, parent, name)
            && let Some(own) = self.defer_lookup(parent, name)
        {
            return Ok((own, self.name_ttl(parent, name)));
        }
        let directory = &*self.names.inodes.get(parent)?;
        let question = Question { caller, parent, directory, name };
        let call = self.call();
        let reservations = &self.names.reservations;
        let answer = |node: Node| {
            let _running = reservations.begin_request(caller.thread(), &node);
            let ino = self.names.look_up(parent, directory, name, &node);
            let found =
                stat::attributes(self, &call, ino, &node, Effort::Bytes(CHEAP_BYTES)).inspect_err(|_| {
                    self.forget(ino, 1);
                    reservations.end(caller.thread(), &node);
                })?;
            // The kernel has to ask again, since the answer to a look-up can't show another number.
            let is_renewed = self.note_found(question, &node);
            Ok(if is_renewed { Attributes { lasting: Validity::Changing, ..found } } else { found })
        };
        let mut attributes = call
            .retry_if_source_changed(|| answer(self.node_for(&call, question)?))
            .or_else(|error| answer(unreadable::stand_in(&call, directory, name, error)?))?;
        exact::take_size_of_open_text(self, &mut attributes);
        Ok((self.open_files.reported_sizes.answer_unseen(attributes), self.name_ttl(parent, name)))
    }

    /// Notes the result of a look-up. Returns whether the program that asks sees the inode number of an earlier file.
    fn note_found(&self, Question { caller, parent, name, .. }: Question<'_>, node: &Node) -> bool {
        let Names { copiers, inodes, .. } = &self.names;
        if !renewal::is_file_of_partitions(node) {
            return false;
        }
        copiers.note(caller, (parent, name), node, inodes.number(node));
        copiers.number_of(caller.thread(), node).is_some()
    }

    /// Returns the node that a name stands for in the program that asks.
    fn node_for(&self, call: &Call<'_>, question: Question<'_>) -> Result<Node, FsError> {
        let Question { caller, parent, directory, name } = question;
        let text = name.to_string_lossy();
        let reach = Reach::of(call, directory, &text);
        let may_change =
            reach.moves() || call.source.live().is_some() && names_file_of_partitions(call, directory, &text);
        if !may_change {
            return unreadable::child_for(self, call, caller, directory, name);
        }
        let need = SizeNeed::of(caller);
        let freshness =
            if need == SizeNeed::Lists { Freshness::Loose } else { reach.freshness(call, directory) };
        let _entered = caller.clone().demanding(freshness).enter();
        if need.only_looks() {
            return unreadable::child_for(self, call, caller, directory, name);
        }
        let (reservations, handles) = (&self.names.reservations, &self.open_files.handles);
        if let Some(reserved) = reservations.node_of(caller.thread(), parent, name) {
            if current::is_current(call, handles, &reserved).unwrap_or(false) {
                return Ok(reserved);
            }
            reservations.end(caller.thread(), &reserved);
        }
        let mut node = unreadable::child_for(self, call, caller, directory, name)?;
        // The last known end is good enough for `head-3` in an outage, unless it has cut the file short.
        if freshness == Freshness::Recent && ends_with_log(call, &node)? {
            let _entered = caller.clone().demanding(Freshness::Current).enter();
            call.look_again();
            node = unreadable::child_for(self, call, caller, directory, name)?;
        }
        match self.open_files.name_followers.course(call, caller.thread(), &node) {
            Some(Course::ReadsOn(open)) if !self.open_files.end_readers.contains(open.ino) => {
                return Ok(Node::clone(&open.node));
            }
            Some(Course::ReadsOn(_)) => return Ok(node),
            Some(Course::Resumes(places)) => return resumed(call, node, &places),
            Some(Course::StartsOver) | None => {}
        }
        // `tail` reads only the end of a log. The other programs must get their last node now, and not when they open it.
        if call.source.live().is_some() && !self.needs_own_inode(caller, parent, name) {
            renewal::settle_lost_records(self, call, &node)?;
            if !current::is_current(call, handles, &node)? {
                return Err(FsError::Renewed);
            }
        }
        Ok(reservations.reserve(caller, Some((parent, name)), node))
    }

    /// Lets a live cluster drop outdated records before a reader looks a name up. Afterwards that would change the file's inode.
    pub(crate) fn refresh_before_lookup(&self, caller: &Caller, parent: u64, name: &OsStr) {
        let call = self.call();
        if let Ok(parent) = self.names.inodes.get(parent)
            && call.source.live().is_some()
            && names_file_of_partitions(&call, &parent, &name.to_string_lossy())
            && !SizeNeed::of(caller).only_looks()
        {
            renewal::forget_outdated(self, &call, &parent);
        }
    }

    /// Returns how long the kernel may cache a name at most.
    pub(crate) fn name_ttl(&self, parent: u64, name: &OsStr) -> Duration {
        let call = self.call();
        let depends_on_end = |parent: &Node| {
            let reach = Reach::of(&call, parent, &name.to_string_lossy());
            reach.moves() || reach.freshness(&call, parent) != Freshness::Loose
        };
        if self.names.inodes.get(parent).is_ok_and(|parent| depends_on_end(&parent)) {
            Duration::ZERO
        } else {
            NAME_TTL
        }
    }

    /// Makes a provisional inode for a name, without a look at the source. `None` if the look-up has to go on.
    pub(crate) fn defer_lookup(&self, parent: u64, name: &OsStr) -> Option<Attributes> {
        let directory = self.names.inodes.get(parent).ok()?;
        let is_dir = lookup::is_directory_name(&self.call(), &directory, &name.to_string_lossy())?;
        self.provisional_inode(parent, name, is_dir)
    }

    pub(super) fn provisional_inode(&self, parent: u64, name: &OsStr, is_dir: bool) -> Option<Attributes> {
        let Names { inodes, deferred, .. } = &self.names;
        let ino = deferred.add(inodes, parent, name, is_dir)?;
        let attributes =
            Attributes { is_dir, mode: 0, ..Attributes::new(ino, None, self.started, Owner::only(0, 0)) };
        deferred.note_answer(parent, name, Some(&attributes));
        Some(attributes)
    }

    /// Finds the node of a provisional inode for the caller. Does nothing for other inodes.
    ///
    /// # Errors
    /// If the name doesn't exist, or the topics can't be listed.
    pub(crate) fn finish_lookup(&self, caller: &Caller, ino: u64) -> Result<(), FsError> {
        let Some(lookup) = self.names.deferred.pending(ino) else { return Ok(()) };
        self.wait_before_lookup(lookup.parent, &lookup.name, caller)?;
        if !caller.is_waiting() {
            return Err(FsError::Abandoned);
        }
        let call = self.call();
        let directory = &*self.names.inodes.get(lookup.parent)?;
        let question = Question { caller, parent: lookup.parent, directory, name: &lookup.name };
        // As in any look-up, a file whose attributes can't be read gets a stand-in. Otherwise each `stat` would fail with `ESTALE`.
        let readable_node = || {
            let node = self.node_for(&call, question)?;
            if renewal::is_file_of_partitions(&node) {
                stat::attributes(self, &call, ino, &node, Effort::Bytes(CHEAP_BYTES))?;
            }
            Ok(node)
        };
        let node = call
            .retry_if_source_changed(readable_node)
            .or_else(|error| unreadable::stand_in(&call, directory, &lookup.name, error))?;
        // A new topic may have taken the name of a file in the root.
        if node.is_dir() != lookup.is_dir {
            return Err(FsError::Renewed);
        }
        self.note_found(question, &node);
        self.names.deferred.finish(&self.names.inodes, ino, node);
        Ok(())
    }
}
