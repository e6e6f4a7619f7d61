//! Connects the file system to fuser.
//!
//! | module | content |
//! |---|---|
//! | `callbacks` | turns each request of the kernel into one call of [`Fs`] and a reply |
//! | `requests` | answers callers that are killed while their request is running |
//! | `calls` | counts requests, logs errors, and catches panics |
//! | `replies` | converts results to fuser's types |
//! | `threads` | chooses the thread for a request, so that a source that hangs only affects its own readers |
//! | `followers` | reads of `follow` that wait for records |
//! | `exact_sizes` | makes the kernel take an exact size in place of an estimate |
//! | `connection` | what a mount asks the kernel for |
//! | `locks` | requests for file locks |
//! | `backing` | source files that the kernel reads directly |
//! | [`forget`], [`touch`] | notify the kernel of changes |
//!
//! Every call runs inside `catch_unwind` and a panic is answered with EIO. Otherwise a panic in a callback
//! would unmount the file system, since fuser joins its threads.

mod backing;
mod callbacks;
mod calls;
mod connection;
mod exact_sizes;
mod followers;
pub(crate) mod forget;
mod locks;
mod replies;
mod requests;
mod threads;
pub(crate) mod touch;

use std::path::Path;
use std::sync::Arc;

use fuser::{Errno, FileHandle, INodeNo, LockOwner, LockType, ReplyEmpty, Request};

use crate::fs::metrics::requests::Operation;
use crate::fs::mounted::Fs;
use crate::fs::open_files::locks::{Lock, LockFamily};
use backing::Backing;
use calls::{call, count_refusal, count_request, guard};
use exact_sizes::ExactSizes;
use followers::Followers;
use locks::{Locks, lock_mode};
use replies::finish_look_up;
use requests::{Answer, Reply, Requests as RunningRequests};
use threads::Threads;

/// The number of threads that read requests from the kernel.
pub(crate) fn request_threads() -> usize {
    let cores = std::thread::available_parallelism().map_or(2, usize::from);
    (2 * cores).clamp(4, 16) + threads::RESERVED
}

/// Answers the kernel's requests with a file system.
#[derive(Debug)]
pub(crate) struct Adapter {
    fs: Arc<Fs>,
    running: RunningRequests,
    threads: Arc<Threads>,
    followers: Arc<Followers>,
    backing: Arc<Backing>,
    exact_sizes: Arc<ExactSizes>,
    locks: Locks,
}

impl Adapter {
    /// Creates an adapter for `fs`, and starts to close its idle files.
    pub(crate) fn new(fs: Arc<Fs>, mountpoint: &Path) -> Self {
        fs.close_idle_files();
        let notified_fs = fs.clone();
        let threads = Arc::new(Threads::new(request_threads(), move |source| {
            notified_fs.note_silence(source.as_deref());
        }));
        Self {
            running: RunningRequests::default(),
            followers: Arc::new(Followers::new(fs.clone(), threads.clone())),
            threads,
            backing: Arc::default(),
            exact_sizes: Arc::new(ExactSizes::new(mountpoint.to_owned())),
            locks: Locks::default(),
            fs,
        }
    }

    /// Serves a request that may access the source, on this thread or on a spare one.
    fn serve<R: Reply>(
        &self,
        request: &Request,
        operation: Operation,
        ino: INodeNo,
        reply: R,
        work: impl FnOnce(&Arc<Fs>, Answer<R>) + Send + 'static,
    ) {
        self.serve_begun(operation, ino, self.running.begin(request, operation, reply), work);
    }

    fn serve_begun<R: Reply>(
        &self,
        operation: Operation,
        ino: INodeNo,
        answer: Answer<R>,
        work: impl FnOnce(&Arc<Fs>, Answer<R>) + Send + 'static,
    ) {
        count_request(operation);
        let work = move |fs: &Arc<Fs>, mut answer: Answer<R>| {
            answer.caller = answer.caller.clone().with_download_limit(fs.options.reading.download_limit);
            let _entered = answer.caller.enter();
            if finish_look_up(fs, operation, ino.0, &answer) {
                work(fs, answer);
            }
        };
        if let Some(_busy) = self.threads.take() {
            return guard(operation, ino, || work(&self.fs, answer));
        }
        let fs = self.fs.clone();
        self.threads.serve_on_spare_thread(fs.data_directory_of(ino.0), move || {
            guard(operation, ino, || work(&fs, answer));
        });
    }

    /// Whether the file accepts appended records.
    fn is_append(&self, ino: u64) -> bool {
        call("open", ino, || Ok(self.fs.is_append(ino))).unwrap_or(false)
    }

    /// Describes a request for a lock of fcntl(2).
    fn lock(
        &self,
        (ino, handle): (INodeNo, FileHandle),
        owner: LockOwner,
        (first, last): (u64, u64),
        kind: LockType,
        pid: u32,
    ) -> Lock {
        let (file, family) = (self.fs.names.shown_number(ino.0), LockFamily::Fcntl);
        Lock { file, owner: owner.0, handle: handle.0, pid, family, mode: lock_mode(kind), first, last }
    }

    fn set_lock(&self, request: &Request, wanted: Lock, may_wait: bool, reply: ReplyEmpty) {
        // The metrics have no operation for locks, so their errors count with the other requests that wait for programs.
        self.locks.set(wanted, may_wait, self.running.begin(request, Operation::Poll, reply));
    }

    /// Counts a refused change to a read-only file, and returns the error for it.
    fn refuse_change(&self, operation: Operation) -> Errno {
        count_refusal(operation, if self.fs.is_writable() { Errno::EPERM } else { Errno::EROFS })
    }
}

#[cfg(test)]
mod tests {
    use std::ffi::OsStr;
    use std::time::{Duration, UNIX_EPOCH};

    use fuser::{Filesystem, ReplyAttr, ReplyEntry};

    use super::replies::attr;
    use super::*;
    use crate::fs::attributes::Attributes;
    use crate::fs::attributes::caching::Validity;
    use crate::fs::error::FsError;

    /// A file system whose look-ups panic. It makes its calls like the adapter.
    struct Panics;

    impl Filesystem for Panics {
        fn getattr(&self, _: &Request, ino: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
            let (mtime, mode) = (UNIX_EPOCH, 0o500);
            let root = Attributes {
                ino: ino.0,
                is_dir: true,
                size: 0,
                blocks: 0,
                is_sized: true,
                lasting: Validity::Final,
                mtime,
                mode,
                uid: 0,
                gid: 0,
            };
            reply.attr(&Duration::ZERO, &attr(&root));
        }

        fn lookup(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
            let panics = || -> Result<(), FsError> { panic!("looked for {}", name.display()) };
            if let Err(errno) = call("lookup", parent.0, panics) {
                reply.error(errno);
            }
        }
    }

    #[test]
    fn a_panic_becomes_eio_and_the_mount_continues() {
        let directory = tempfile::tempdir().unwrap();
        let session = match fuser::Session::new(Panics, directory.path(), &fuser::Config::default()) {
            Ok(session) => session.spawn().unwrap(),
            Err(error) => return crate::skipping::skip(&format!("FUSE can't be used: {error}")),
        };
        for number in 0..10 {
            let error = std::fs::metadata(directory.path().join(number.to_string())).unwrap_err();
            assert_eq!(error.raw_os_error(), Some(libc::EIO));
        }
        assert!(std::fs::metadata(directory.path()).unwrap().is_dir());
        session.umount_and_join().unwrap();
    }

    #[test]
    fn every_call_is_named_like_an_operation() {
        let text =
            [include_str!("callbacks.rs"), include_str!("followers.rs"), include_str!("exact_sizes.rs")]
                .concat();
        let calls: Vec<_> = text.split("call(\"").skip(1).collect();
        for call in &calls {
            let (name, _) = call.split_once('"').unwrap();
            assert!(Operation::ALL.iter().any(|operation| operation.name() == name), "{name}");
        }
        assert!(calls.len() >= 20, "{}", calls.len());
    }
}
