//! Handles reads and polls of `follow` files that wait for new records.
//!
//! They don't need a thread each while they wait. One thread waits for changes. It then lets one spare thread
//! answer the waiting readers of each data directory.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use fuser::{FileHandle, PollNotifier, ReplyData};
use parking_lot::Mutex;

use super::calls::call;
use super::replies::reply_bytes;
use super::requests::Answer;
use super::threads::{SourceName, Threads};
use crate::fs::metrics::requests::{Requests, Wait, WaitsFor};
use crate::fs::mounted::Fs;
use crate::fs::open_files::follow::{FollowFile, FollowRead, ReadTurn, SourceChanges};
use crate::view::caches::reply_bytes::ReplyBytes;

/// The waiting reads and polls, and the thread that watches for changes.
#[derive(Debug)]
pub(super) struct Followers(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    fs: Arc<Fs>,
    threads: Arc<Threads>,
    state: Mutex<FollowersState>,
}

#[derive(Debug, Default)]
struct FollowersState {
    waiting: Vec<Follower>,
    /// Data directories whose readers are being answered by a spare thread.
    busy: HashSet<SourceName>,
    has_thread: bool,
    is_closed: bool,
}

/// A read or a poll that waits for new records.
#[derive(Debug)]
struct Follower {
    request: FollowRequest,
    file: Arc<FollowFile>,
    changes: SourceChanges,
    source: SourceName,
}

#[derive(Debug)]
enum FollowRequest {
    /// A read of up to `len` bytes.
    Read { answer: Answer<ReplyData>, len: usize, _wait: Wait },
    /// A poll. The kernel is notified when a read would not block any more.
    Poll { handle: FileHandle, notifier: PollNotifier },
}

impl Follower {
    /// Whether to handle this follower now: there may be new records, or the caller was killed.
    fn is_ready(&self) -> bool {
        self.file.has_changed(self.changes)
            || matches!(&self.request, FollowRequest::Read { answer, .. } if !answer.caller.is_waiting())
    }
}

impl Followers {
    pub(super) fn new(fs: Arc<Fs>, threads: Arc<Threads>) -> Self {
        Self(Arc::new(Shared { fs, threads, state: Mutex::default() }))
    }

    /// Answers a read when there are records after `changes`, or when the caller gets a signal.
    pub(super) fn read(
        &self,
        answer: Answer<ReplyData>,
        file: Arc<FollowFile>,
        changes: SourceChanges,
        len: usize,
        source: SourceName,
    ) {
        answer.end_by_any_signal();
        let _wait = Requests::of_process().waits(WaitsFor::Records);
        self.0.add(Follower { request: FollowRequest::Read { answer, len, _wait }, file, changes, source });
    }

    /// Notifies the kernel when a read of this handle would not block any more.
    pub(super) fn poll(
        &self,
        handle: FileHandle,
        notifier: PollNotifier,
        file: Arc<FollowFile>,
        changes: SourceChanges,
        source: SourceName,
    ) {
        self.forget_poll(handle);
        self.0.add(Follower { request: FollowRequest::Poll { handle, notifier }, file, changes, source });
    }

    /// Removes the poll of a closed handle.
    pub(super) fn forget_poll(&self, closed: FileHandle) {
        let is_closed = |request: &FollowRequest| matches!(request, FollowRequest::Poll { handle, .. } if *handle == closed);
        self.0.state.lock().waiting.retain(|follower| !is_closed(&follower.request));
    }
}

impl Drop for Followers {
    fn drop(&mut self) {
        self.0.state.lock().is_closed = true;
        self.0.fs.signal.raise();
    }
}

impl Shared {
    fn add(self: &Arc<Self>, follower: Follower) {
        let mut state = self.state.lock();
        state.waiting.push(follower);
        if !state.has_thread {
            let shared = self.clone();
            let started = std::thread::Builder::new().name("follow".into()).spawn(move || shared.watch());
            state.has_thread = started.is_ok();
        }
        drop(state);
        // Records may have arrived after the caller checked and before the follower was added. So check
        // again.
        self.fs.signal.raise();
    }

    fn watch(self: &Arc<Self>) {
        loop {
            let count = self.fs.signal.count();
            let ready = {
                let mut state = self.state.lock();
                if state.is_closed {
                    return;
                }
                state.take_ready()
            };
            for (source, followers) in ready {
                let busy_source = BusySource { shared: self.clone(), source: source.clone() };
                self.threads.serve_on_spare_thread(source, move || busy_source.answer(followers));
            }
            self.fs.signal.wait_beyond(count, None);
        }
    }

    /// Answers a follower if it has new records. Returns it if it has to wait on.
    fn answer(&self, follower: Follower) -> Option<Follower> {
        let Follower { request, file, .. } = &follower;
        match request {
            FollowRequest::Read { answer, .. } if !answer.caller.is_waiting() => {}
            FollowRequest::Read { answer, len, .. } => {
                let turn = file.take_turn();
                match call("read", 0, || self.fs.read_follow(file, *len)) {
                    Ok(FollowRead::Nothing(changes)) => {
                        drop(turn);
                        return Some(Follower { changes, ..follower });
                    }
                    Ok(FollowRead::Bytes(bytes)) => deliver(&self.fs, turn, answer, &bytes.into()),
                    Err(errno) => answer.error(errno),
                }
            }
            FollowRequest::Poll { handle, .. } => {
                let changes = file.changes();
                if let Ok(false) = call("poll", 0, || Ok(file.is_ready_or_new(&self.fs.call()))) {
                    return self
                        .fs
                        .open_files
                        .follow_file(handle.0)
                        .map(|_| Follower { changes, ..follower });
                }
            }
        }
        if let FollowRequest::Poll { notifier, .. } = follower.request
            && let Err(error) = notifier.notify()
        {
            tracing::debug!(%error, "a poll could not be answered");
        }
        None
    }
}

/// Replies with the bytes of a `follow` file. They can't be read again, so the file keeps them if a signal has ended the read.
pub(super) fn deliver(fs: &Fs, turn: ReadTurn<'_>, answer: &Answer<ReplyData>, bytes: &ReplyBytes) {
    if let Some(reply) = answer.take() {
        drop(turn);
        return reply_bytes(reply, bytes);
    }
    turn.give_back(bytes);
    // The program may wait in a poll by now.
    fs.signal.raise();
}

/// Marks the readers of a data directory as being answered, until this is dropped.
struct BusySource {
    shared: Arc<Shared>,
    source: SourceName,
}

impl BusySource {
    /// Answers the followers. Those without new records continue to wait.
    fn answer(self, followers: Vec<Follower>) {
        for follower in followers {
            let waiting = self.shared.answer(follower);
            self.shared.state.lock().waiting.extend(waiting);
        }
    }
}

impl Drop for BusySource {
    fn drop(&mut self) {
        self.shared.state.lock().busy.remove(&self.source);
        // Records that arrived in the meantime were not handled. So check again.
        self.shared.fs.signal.raise();
    }
}

impl FollowersState {
    /// Takes the followers that can be answered now. A data directory that is still being read keeps its followers.
    fn take_ready(&mut self) -> HashMap<SourceName, Vec<Follower>> {
        let busy = &self.busy;
        let is_ready = |follower: &mut Follower| !busy.contains(&follower.source) && follower.is_ready();
        let mut ready: HashMap<_, Vec<_>> = HashMap::new();
        for follower in self.waiting.extract_if(.., is_ready) {
            ready.entry(follower.source.clone()).or_default().push(follower);
        }
        self.busy.extend(ready.keys().cloned());
        ready
    }
}
