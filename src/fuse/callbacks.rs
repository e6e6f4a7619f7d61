//! The kernel's requests. Each callback is one call of [`Fs`] and a reply; `fs` decides.

use std::ffi::OsStr;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use fuser::{
    AccessFlags, Errno, FallocateFlags, FileHandle, FileType, Filesystem, FopenFlags, INodeNo, IoctlFlags,
    KernelConfig, LockOwner, LockType, Mode, OpenFlags, Owner, PollEvents, PollNotifier, RenameFlags,
    ReplyAttr, ReplyCreate, ReplyData, ReplyDirectory, ReplyEmpty, ReplyEntry, ReplyIoctl, ReplyLock,
    ReplyLseek, ReplyOpen, ReplyPoll, ReplyStatx, ReplyWrite, ReplyXattr, Request, RequestId,
    SecurityContext, SetAttr, StatxMask, Whence, WriteFlags, XattrFlags,
};

use crate::caller::{Caller, ThreadId};
use crate::fs::attributes::caching::ReadMode;
use crate::fs::attributes::callers::Purpose;
use crate::fs::metrics::requests::Operation;
use crate::fs::mounted::Fs;
use crate::fs::names::inodes::Entry;
use crate::fs::open_files::follow::FollowFile;
use crate::fs::open_files::handles::Read;
use crate::fs::open_files::locks::{Lock, LockFamily};
use crate::fuse::Adapter;
use crate::fuse::calls::{call, count_refusal, count_request, guard};
use crate::fuse::connection::negotiate;
use crate::fuse::exact_sizes::{ExactSizes, get_attributes};
use crate::fuse::followers::deliver;
use crate::fuse::replies::{
    defer_look_up, look_up, look_up_again, open_flags, reply_attributes, reply_bytes, reply_done,
    reply_entry, reply_seek, reply_xattr,
};
use crate::fuse::requests::Answer;

impl Filesystem for Adapter {
    fn init(&mut self, _: &Request, config: &mut KernelConfig) -> io::Result<()> {
        negotiate(config, self.fs.is_writable());
        Ok(())
    }

    fn lookup(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        if parent == INodeNo::ROOT && ExactSizes::is_secret(name) {
            return look_up_again(&self.fs, self.exact_sizes.get(name), reply);
        }
        if let Some(own) = self.fs.own_append_inode(parent.0, name) {
            count_request(Operation::Lookup);
            return reply_entry(&self.fs, reply, &own, Duration::ZERO);
        }
        let (name, answer) =
            (Arc::<OsStr>::from(name), self.running.begin(request, Operation::Lookup, reply));
        let (fs, deferred) = (self.fs.clone(), name.clone());
        answer.set_substitute(move |reply| defer_look_up(&fs, parent.0, &deferred, reply));
        self.serve_begun(Operation::Lookup, parent, answer, move |fs, answer| {
            look_up(fs, parent.0, &name, &answer);
        });
    }

    fn forget(&self, _: &Request, ino: INodeNo, count: u64) {
        count_request(Operation::Forget);
        guard(Operation::Forget, ino, || self.fs.forget(ino.0, count));
    }

    fn getattr(&self, request: &Request, ino: INodeNo, handle: Option<FileHandle>, reply: ReplyAttr) {
        let purpose = if handle.is_some() { Purpose::SeekFromEnd } else { Purpose::Stat };
        let exact_sizes = self.exact_sizes.clone();
        self.serve(request, Operation::Getattr, ino, reply, move |fs, answer| {
            get_attributes(fs, exact_sizes, ino.0, purpose, answer);
        });
    }

    fn setattr(
        &self,
        request: &Request,
        ino: INodeNo,
        changes: SetAttr,
        handle: Option<FileHandle>,
        _: bool,
        reply: ReplyAttr,
    ) {
        let SetAttr { mode, uid, gid, size, .. } = changes;
        // Ignore changes of timestamps, and truncation of an append file, which has no content.
        if mode.is_some() || uid.is_some() || gid.is_some() || size.is_some_and(|_| !self.is_append(ino.0)) {
            return reply.error(self.refuse_change(Operation::Setattr));
        }
        self.serve(request, Operation::Setattr, ino, reply, move |fs, answer| {
            let touched = call("setattr", ino.0, || {
                size.map_or(Ok(()), |size| fs.check_size(ino.0, handle.map(|handle| handle.0), size))?;
                fs.touched(ino.0)
            });
            answer.send(touched, reply_attributes);
        });
    }

    fn open(&self, request: &Request, ino: INodeNo, flags: OpenFlags, _: bool, reply: ReplyOpen) {
        // The file's mode already keeps everybody out except root.
        if flags.0 & (libc::O_WRONLY | libc::O_RDWR | libc::O_TRUNC) != 0 && !self.is_append(ino.0) {
            return reply.error(count_refusal(Operation::Open, Errno::EACCES));
        }
        let backing = self.backing.clone();
        self.serve(request, Operation::Open, ino, reply, move |fs, answer| {
            let opened = call("open", ino.0, || {
                let (handle, read_mode) = fs.open_for(&answer.caller, ino.0)?;
                Ok((handle, read_mode, fs.open_files.source_file(handle)))
            });
            match (opened, answer.take()) {
                (Ok((handle, read_mode, Some(file))), Some(reply)) => {
                    backing.opened(ino, FileHandle(handle), &file, read_mode == ReadMode::Source, reply);
                }
                (Ok((handle, read_mode, None)), Some(reply)) => {
                    let mut flags = open_flags(read_mode);
                    // Only these files have something to do, or to report, when a descriptor is closed.
                    let flushes = fs.is_append(ino.0) || fs.open_files.needs_close(handle);
                    flags.set(FopenFlags::FOPEN_NOFLUSH, !flushes);
                    reply.opened(FileHandle(handle), flags);
                }
                (Ok((handle, ..)), None) => fs.release(handle),
                (Err(errno), Some(reply)) => reply.error(errno),
                (Err(_), None) => {}
            }
        });
    }

    fn read(
        &self,
        request: &Request,
        ino: INodeNo,
        handle: FileHandle,
        offset: u64,
        size: u32,
        flags: OpenFlags,
        lock_owner: Option<LockOwner>,
        reply: ReplyData,
    ) {
        let (size, may_wait) = (size as usize, flags.0 & libc::O_NONBLOCK == 0);
        let followers = self.followers.clone();
        self.serve(request, Operation::Read, ino, reply, move |fs, answer| {
            // The kernel names the lock owner in reads of a program, but not in those of its page cache.
            let followed = fs.open_files.follow_file(handle.0);
            if lock_owner.is_none() && followed.is_some() {
                // This tells a program that uses sendfile(2) or splice(2) to use read(2). So it isn't counted as an error.
                return answer.error(Errno::EINVAL);
            }
            let read = if lock_owner.is_some() { Fs::read_for_program } else { Fs::read_for_page_cache };
            let turn = followed.as_deref().map(FollowFile::take_turn);
            match (call("read", ino.0, || read(fs, handle.0, offset, size, &answer.caller)), turn) {
                (Ok(Read::Bytes(bytes)), Some(turn)) => deliver(fs, turn, &answer, &bytes),
                (Ok(Read::Bytes(bytes)), None) => {
                    answer.send(Ok(&bytes), reply_bytes);
                    let len = bytes.len();
                    drop((bytes, answer));
                    // The reader has its reply and doesn't wait for this.
                    guard(Operation::Read, ino, || fs.open_files.read_ahead(handle.0, offset, len));
                }
                (Ok(Read::Waits(file, seen)), _) if may_wait => {
                    followers.read(answer, file, seen, size, fs.data_directory_of(ino.0));
                }
                (Ok(Read::Waits(..)), _) => answer.error(Errno::EAGAIN),
                (Err(errno), _) => answer.error(errno),
            }
        });
    }

    fn write(
        &self,
        request: &Request,
        ino: INodeNo,
        handle: FileHandle,
        offset: u64,
        data: &[u8],
        _: WriteFlags,
        flags: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        let (is_durable, at) =
            (flags.0 & libc::O_DSYNC != 0, (flags.0 & libc::O_APPEND == 0).then_some(offset));
        let write = move |fs: &Fs, answer: &Answer<ReplyWrite>, data: &[u8]| {
            let _entered = answer.caller.enter();
            let written = call("write", ino.0, || {
                let written = fs.write_at(handle.0, at, data, &answer.caller)?;
                if is_durable {
                    fs.sync_written(handle.0)?;
                }
                Ok(u32::try_from(written).unwrap_or(u32::MAX))
            });
            let Some(reply) = answer.take() else { return };
            fs.note_answered_write(handle.0);
            match written {
                Ok(len) => reply.written(len),
                Err(errno) => reply.error(errno),
            }
        };
        count_request(Operation::Write);
        self.fs.expect_write(handle.0, ThreadId(request.pid()));
        let answer = self.running.begin(request, Operation::Write, reply);
        if let Some(_busy) = self.threads.take() {
            return write(&self.fs, &answer, data);
        }
        // Copy the bytes only if another thread needs them.
        let (fs, data) = (self.fs.clone(), data.to_vec());
        self.threads.serve_on_spare_thread(fs.data_directory_of(ino.0), move || write(&fs, &answer, &data));
    }

    fn fsync(&self, request: &Request, ino: INodeNo, handle: FileHandle, _: bool, reply: ReplyEmpty) {
        self.serve(request, Operation::Fsync, ino, reply, move |fs, answer| {
            answer.send(call("fsync", ino.0, || fs.fsync(handle.0)), reply_done);
        });
    }

    fn fsyncdir(&self, request: &Request, ino: INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        self.serve(request, Operation::Fsync, ino, reply, move |fs, answer| {
            answer.send(call("fsync", ino.0, || fs.fsync_directory(ino.0)), reply_done);
        });
    }

    fn mkdir(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: Mode,
        _: Mode,
        _: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let name = name.to_owned();
        self.serve(request, Operation::Mkdir, parent, reply, move |fs, answer| {
            match call("mkdir", parent.0, || fs.make_directory(parent.0, &name, mode.bits().into())) {
                Ok(()) => look_up(fs, parent.0, &name, &answer),
                Err(errno) => answer.error(errno),
            }
        });
    }

    fn rmdir(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let name = name.to_owned();
        self.serve(request, Operation::Rmdir, parent, reply, move |fs, answer| {
            answer.send(call("rmdir", parent.0, || fs.remove_directory(parent.0, &name)), reply_done);
        });
    }

    fn mknod(
        &self,
        _: &Request,
        _: INodeNo,
        _: &OsStr,
        _: FileType,
        _: Mode,
        _: Mode,
        _: u32,
        _: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        reply.error(self.refuse_change(Operation::Mknod));
    }

    fn create(
        &self,
        _: &Request,
        _: INodeNo,
        _: &OsStr,
        _: Mode,
        _: Mode,
        _: OpenFlags,
        _: bool,
        _: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyCreate,
    ) {
        reply.error(self.refuse_change(Operation::Create));
    }

    fn unlink(&self, _: &Request, _: INodeNo, _: &OsStr, reply: ReplyEmpty) {
        reply.error(self.refuse_change(Operation::Unlink));
    }

    fn symlink(
        &self,
        _: &Request,
        _: INodeNo,
        _: &OsStr,
        _: &Path,
        _: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        reply.error(self.refuse_change(Operation::Symlink));
    }

    fn link(&self, _: &Request, _: INodeNo, _: INodeNo, _: &OsStr, reply: ReplyEntry) {
        reply.error(self.refuse_change(Operation::Link));
    }

    fn rename(
        &self,
        _: &Request,
        _: INodeNo,
        _: &OsStr,
        _: INodeNo,
        _: &OsStr,
        _: RenameFlags,
        _: Option<Owner>,
        reply: ReplyEmpty,
    ) {
        reply.error(self.refuse_change(Operation::Rename));
    }

    fn fallocate(
        &self,
        _: &Request,
        _: INodeNo,
        _: FileHandle,
        _: u64,
        _: u64,
        _: FallocateFlags,
        reply: ReplyEmpty,
    ) {
        reply.error(count_refusal(Operation::Fallocate, Errno::EOPNOTSUPP));
    }

    fn flush(
        &self,
        request: &Request,
        ino: INodeNo,
        handle: FileHandle,
        owner: LockOwner,
        reply: ReplyEmpty,
    ) {
        let file = self.fs.names.shown_number(ino.0);
        self.locks
            .release_if(|lock| (lock.file, lock.owner, lock.family) == (file, owner.0, LockFamily::Fcntl));
        let thread = ThreadId(request.pid());
        // Kernels before 5.16 send this for every file. Closing the others must not wait for a thread.
        if !self.is_append(ino.0) {
            count_request(Operation::Flush);
            return match call("flush", ino.0, || self.fs.open_files.close(thread, handle.0)) {
                Ok(()) => reply.ok(),
                Err(errno) => reply.error(errno),
            };
        }
        let Some(life) = self.fs.note_close(handle.0, thread) else {
            count_request(Operation::Flush);
            return reply.ok();
        };
        self.serve(request, Operation::Flush, ino, reply, move |fs, answer| {
            answer.send(call("flush", ino.0, || fs.check_at_close(handle.0, thread, life)), reply_done);
        });
    }

    fn getlk(
        &self,
        _: &Request,
        ino: INodeNo,
        handle: FileHandle,
        owner: LockOwner,
        first: u64,
        last: u64,
        kind: LockType,
        reply: ReplyLock,
    ) {
        self.locks.test(&self.lock((ino, handle), owner, (first, last), kind, 0), reply);
    }

    fn setlk(
        &self,
        request: &Request,
        ino: INodeNo,
        handle: FileHandle,
        owner: LockOwner,
        first: u64,
        last: u64,
        kind: LockType,
        pid: u32,
        may_wait: bool,
        reply: ReplyEmpty,
    ) {
        self.set_lock(request, self.lock((ino, handle), owner, (first, last), kind, pid), may_wait, reply);
    }

    fn flock(
        &self,
        request: &Request,
        ino: INodeNo,
        handle: FileHandle,
        owner: LockOwner,
        kind: LockType,
        pid: u32,
        may_wait: bool,
        reply: ReplyEmpty,
    ) {
        let whole = self.lock((ino, handle), owner, (0, u64::MAX), kind, pid);
        self.set_lock(request, Lock { family: LockFamily::Flock, ..whole }, may_wait, reply);
    }

    fn release(
        &self,
        request: &Request,
        ino: INodeNo,
        handle: FileHandle,
        _: OpenFlags,
        _: Option<LockOwner>,
        _: bool,
        reply: ReplyEmpty,
    ) {
        self.locks.release_if(|lock| lock.handle == handle.0);
        self.followers.forget_poll(handle);
        self.backing.released(handle);
        // This can take long: it writes an unfinished last line of an append file and closes source files.
        self.serve(request, Operation::Release, ino, reply, move |fs, answer| {
            let released = call("release", ino.0, || {
                fs.release(handle.0);
                Ok(())
            });
            answer.send(released, reply_done);
        });
    }

    fn opendir(&self, request: &Request, ino: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        self.serve(request, Operation::Opendir, ino, reply, move |fs, answer| {
            let opened = call("opendir", ino.0, || {
                fs.wait_before_opendir(ino.0, &answer.caller)?;
                Ok(fs.open_node(&answer.caller, ino.0)?.number)
            });
            match opened {
                Ok(handle) => match answer.take() {
                    Some(reply) => reply.opened(FileHandle(handle), FopenFlags::empty()),
                    None => fs.release(handle),
                },
                Err(errno) => answer.error(errno),
            }
        });
    }

    fn readdir(&self, by: &Request, ino: INodeNo, open: FileHandle, offset: u64, mut reply: ReplyDirectory) {
        count_request(Operation::Readdir);
        if ino == INodeNo::ROOT && offset == 0 {
            self.fs.note_root_read(&Caller::new(ThreadId(by.pid())));
        }
        let add = |cookie: u64, entry: &Entry| {
            let kind = if entry.is_dir { FileType::Directory } else { FileType::RegularFile };
            reply.add(INodeNo(entry.ino), cookie, kind, &entry.name)
        };
        match call("readdir", ino.0, || self.fs.read_directory(open.0, offset, add)) {
            Ok(()) => reply.ok(),
            Err(errno) => reply.error(errno),
        }
    }

    fn releasedir(&self, _: &Request, ino: INodeNo, handle: FileHandle, _: OpenFlags, reply: ReplyEmpty) {
        count_request(Operation::Releasedir);
        guard(Operation::Releasedir, ino, || self.fs.release(handle.0));
        reply.ok();
    }

    fn getxattr(&self, request: &Request, ino: INodeNo, name: &OsStr, size: u32, reply: ReplyXattr) {
        let name = name.to_owned();
        self.serve(request, Operation::Getxattr, ino, reply, move |fs, answer| {
            answer.send(call("getxattr", ino.0, || fs.xattr(ino.0, &name)), |reply, bytes| {
                reply_xattr(reply, &bytes, size);
            });
        });
    }

    fn listxattr(&self, request: &Request, ino: INodeNo, size: u32, reply: ReplyXattr) {
        self.serve(request, Operation::Listxattr, ino, reply, move |fs, answer| {
            answer.send(call("listxattr", ino.0, || fs.xattr_names(ino.0)), |reply, bytes| {
                reply_xattr(reply, &bytes, size);
            });
        });
    }

    fn setxattr(
        &self,
        _: &Request,
        _: INodeNo,
        _: &OsStr,
        _: &[u8],
        _: XattrFlags,
        _: u32,
        _: bool,
        reply: ReplyEmpty,
    ) {
        reply.error(count_refusal(Operation::Setxattr, Errno::EOPNOTSUPP));
    }

    fn removexattr(&self, _: &Request, _: INodeNo, _: &OsStr, reply: ReplyEmpty) {
        reply.error(count_refusal(Operation::Removexattr, Errno::EOPNOTSUPP));
    }

    fn statx(&self, _: &Request, _: INodeNo, _: Option<FileHandle>, _: StatxMask, reply: ReplyStatx) {
        // After this error the kernel uses `getattr` for statx(2).
        reply.error(Errno::ENOSYS);
    }

    fn lseek(
        &self,
        request: &Request,
        ino: INodeNo,
        _: FileHandle,
        at: u64,
        whence: Whence,
        reply: ReplyLseek,
    ) {
        self.serve(request, Operation::Lseek, ino, reply, move |fs, answer| {
            let size = call("lseek", ino.0, || fs.size_for_holes(&answer.caller, ino.0));
            answer.send(size, |reply, size| reply_seek(reply, size, at, whence));
        });
    }

    fn poll(
        &self,
        request: &Request,
        ino: INodeNo,
        handle: FileHandle,
        events: PollEvents,
        notifier: Option<PollNotifier>,
        reply: ReplyPoll,
    ) {
        let followers = self.followers.clone();
        self.serve(request, Operation::Poll, ino, reply, move |fs, answer| {
            let ready = call("poll", ino.0, || {
                let Some(file) = fs.open_files.follow_file(handle.0) else { return Ok(true) };
                let changes = file.changes();
                let is_ready = file.is_ready_or_new(&fs.call());
                if !is_ready && let Some(notifier) = notifier {
                    followers.poll(handle, notifier, file, changes, fs.data_directory_of(ino.0));
                }
                Ok(is_ready)
            });
            // Files that never block are always ready, as on other file systems.
            let always =
                PollEvents::POLLIN | PollEvents::POLLRDNORM | PollEvents::POLLOUT | PollEvents::POLLWRNORM;
            answer.send(ready, |reply, is_ready| {
                reply.poll(if is_ready { events & always } else { PollEvents::empty() });
            });
        });
    }

    fn interrupt(&self, _: &Request, request: RequestId) -> Result<(), Errno> {
        self.running.interrupt(request);
        // Wake the reader if it waits for new records.
        self.fs.signal.raise();
        // Makes fuser repeat this until the request is answered: it may not be registered yet.
        Err(Errno::EAGAIN)
    }

    fn ioctl(
        &self,
        _: &Request,
        _: INodeNo,
        _: FileHandle,
        _: IoctlFlags,
        _: u32,
        _: &[u8],
        _: u32,
        reply: ReplyIoctl,
    ) {
        count_request(Operation::Ioctl);
        // Programs use ioctl to find out whether a file is a terminal.
        reply.error(Errno::ENOTTY);
    }

    fn access(&self, _: &Request, _: INodeNo, _: AccessFlags, reply: ReplyEmpty) {
        count_request(Operation::Access);
        // The kernel checks permissions itself, by the mount option `default_permissions`.
        reply.ok();
    }
}
