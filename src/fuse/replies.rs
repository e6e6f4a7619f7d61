//! Converts results of the file system to fuser's replies.

use std::ffi::OsStr;
use std::io::IoSlice;
use std::time::{Duration, UNIX_EPOCH};

use fuser::{
    Errno, FileAttr, FileType, FopenFlags, Generation, INodeNo, ReplyAttr, ReplyData, ReplyEmpty, ReplyEntry,
    ReplyLseek, ReplyXattr, Whence,
};

use super::calls::call;
use super::requests::{Answer, Reply};
use crate::fs::attributes::caching::{ReadMode, Validity};
use crate::fs::attributes::{Attributes, blocks};
use crate::fs::metrics::requests::Operation;
use crate::fs::mounted::Fs;
use crate::view::caches::reply_bytes::ReplyBytes;

/// Replies to a look-up. The kernel counts successful look-ups, so a result that can't be delivered is
/// forgotten again.
pub(super) fn look_up(fs: &Fs, parent: u64, name: &OsStr, answer: &Answer<ReplyEntry>) {
    let caller = &answer.caller;
    let found = call("lookup", parent, || {
        // Without a caller the work is skipped, since it may wait for a dead source or build an index.
        if caller.is_waiting() {
            fs.refresh_before_lookup(caller, parent, name);
            fs.wait_before_lookup(parent, name, caller)?;
        }
        let found = caller.is_waiting().then(|| fs.lookup(caller, parent, name));
        // A look-up stops its download with an error if the calling program has exited. The mount doesn't report that error.
        found.filter(|found| found.is_ok() || caller.is_waiting()).transpose()
    });
    match (found, answer.take()) {
        (Ok(Some((found, name_ttl))), Some(reply)) => {
            fs.note_answer(parent, name, Some(&found));
            // Programs see the attributes of a look-up only if the kernel caches them.
            let found =
                if found.lasting == Validity::Final { blocks::shown_to(caller, found) } else { found };
            reply_entry(fs, reply, &found, name_ttl);
        }
        (Ok(Some((found, _))), None) => fs.forget(found.ino, 1),
        (Err(errno), Some(reply)) => {
            fs.note_answer(parent, name, None);
            reply.error(errno);
        }
        (Ok(None), _) | (Err(_), None) => {}
    }
}

/// Replies to a look-up that takes too long with a provisional inode. Gives the reply back if that isn't possible.
pub(super) fn defer_look_up(fs: &Fs, parent: u64, name: &OsStr, reply: ReplyEntry) -> Option<ReplyEntry> {
    let Ok(Some(found)) = call("lookup", parent, || Ok(fs.defer_lookup(parent, name))) else {
        return Some(reply);
    };
    reply_entry(fs, reply, &found, fs.name_ttl(parent, name));
    None
}

/// Finds the node of an inode, if it is a provisional one. Returns whether the request can be served, and otherwise answers it.
pub(super) fn finish_look_up(fs: &Fs, operation: Operation, ino: u64, answer: &Answer<impl Reply>) -> bool {
    let finished = call(operation.name(), ino, || match fs.finish_lookup(&answer.caller, ino) {
        Err(_) if !answer.caller.is_waiting() => Ok(false),
        finished => finished.map(|()| true),
    });
    finished.inspect_err(|errno| answer.error(*errno)).unwrap_or(false)
}

/// Replies to the look-up of a secret name, see [`exact_sizes`](super::exact_sizes).
pub(super) fn look_up_again(fs: &Fs, found: Option<Attributes>, reply: ReplyEntry) {
    match found {
        Some(found) => reply_entry(fs, reply, &fs.look_up_again(found), Duration::ZERO),
        None => reply.error(Errno::ENOENT),
    }
}

pub(super) fn reply_entry(fs: &Fs, reply: ReplyEntry, found: &Attributes, name_ttl: Duration) {
    let generation = Generation(fs.names.generation(found.ino));
    reply.entry_with_ttls(&found.lasting.attributes_ttl(), &name_ttl, &attr(found), generation);
}

pub(super) fn reply_attributes(reply: ReplyAttr, found: Attributes) {
    reply.attr(&found.lasting.attributes_ttl(), &attr(&found));
}

/// Replies to a search for data or a hole from position `at` on, in a file without holes. Without a size, the answer is
/// that of a file system which doesn't support the search.
pub(super) fn reply_seek(reply: ReplyLseek, size: Option<u64>, at: u64, whence: Whence) {
    match size {
        Some(size) if at < size => reply.offset(if whence == Whence::Hole { size } else { at }),
        Some(_) => reply.error(Errno::ENXIO),
        None => reply.error(Errno::EINVAL),
    }
}

/// Replies to a request that returns no data.
pub(super) fn reply_done(reply: ReplyEmpty, (): ()) {
    reply.ok();
}

/// Replies with an attribute or the list of attribute names. If the caller's buffer has size 0, the reply is
/// the size of the data. It is an error if the data doesn't fit.
pub(super) fn reply_xattr(reply: ReplyXattr, bytes: &[u8], size: u32) {
    match (size, u32::try_from(bytes.len())) {
        (0, Ok(len)) => reply.size(len),
        (room, Ok(len)) if len <= room => reply.data(bytes),
        _ => reply.error(Errno::ERANGE),
    }
}

/// Converts attributes to fuser's type. The link count is always 1, which `find` takes as "unknown".
pub(super) fn attr(attributes: &Attributes) -> FileAttr {
    FileAttr {
        ino: INodeNo(attributes.ino),
        size: attributes.size,
        blocks: attributes.blocks,
        atime: attributes.mtime,
        mtime: attributes.mtime,
        ctime: attributes.mtime,
        crtime: UNIX_EPOCH,
        kind: if attributes.is_dir { FileType::Directory } else { FileType::RegularFile },
        perm: attributes.mode,
        nlink: 1,
        uid: attributes.uid,
        gid: attributes.gid,
        rdev: 0,
        blksize: block_size(attributes),
        flags: 0,
    }
}

/// `cat` and `cp` read in pieces of this size. Each piece costs a request, so large files get large pieces.
fn block_size(attributes: &Attributes) -> u32 {
    const SMALL: u32 = 128 * 1024;
    const LARGE: u32 = 512 * 1024;
    if attributes.is_sized && attributes.size <= u64::from(LARGE) { SMALL } else { LARGE }
}

/// Replies with bytes, without copying them into one buffer.
pub(super) fn reply_bytes(reply: ReplyData, bytes: &ReplyBytes) {
    let slices: Vec<_> = bytes.iter().map(IoSlice::new).collect();
    reply.data_vectored(&slices);
}

/// The flags that tell the kernel how to read an open file.
pub(super) fn open_flags(read_mode: ReadMode) -> FopenFlags {
    let own = match read_mode {
        ReadMode::Cached => FopenFlags::FOPEN_KEEP_CACHE,
        ReadMode::Direct | ReadMode::Source => FopenFlags::FOPEN_DIRECT_IO,
        // Older kernels don't know FOPEN_STREAM and use FOPEN_NONSEEKABLE.
        ReadMode::Stream => {
            FopenFlags::FOPEN_DIRECT_IO | FopenFlags::FOPEN_STREAM | FopenFlags::FOPEN_NONSEEKABLE
        }
    };
    own | FopenFlags::FOPEN_NOFLUSH
}
