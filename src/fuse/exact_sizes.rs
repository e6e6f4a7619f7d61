//! Makes the kernel take the exact size of an open file in place of an estimate.
//!
//! `lseek(SEEK_END)` and `mmap` go by the size in the kernel's inode. Linux doesn't store the answer to a GETATTR there if another answer
//! about the inode has come since the request, and no notification can lower a size. So before it answers, the mount looks the inode up
//! itself, under a secret name. That request begins after the measurement, so any answer that overtakes it has an exact size too.

use std::collections::HashMap;
use std::ffi::{OsStr, OsString};
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use fuser::ReplyAttr;
use parking_lot::Mutex;
use rustix::fs::{Mode, OFlags};

use super::calls::call;
use super::replies::reply_attributes;
use super::requests::Answer;
use crate::fs::attributes::callers::Purpose;
use crate::fs::attributes::{Attributes, blocks};
use crate::fs::error::FsError;
use crate::fs::mounted::Fs;
use crate::threads::sys;

/// No topic has a space in its name.
const PREFIX: &str = ".topicfs size ";

#[derive(Debug)]
pub(super) struct ExactSizes {
    mountpoint: PathBuf,
    /// The secret names in the root.
    names: Mutex<HashMap<OsString, Attributes>>,
}

/// Replies to a GETATTR.
pub(super) fn get_attributes(
    fs: &Arc<Fs>,
    exact_sizes: Arc<ExactSizes>,
    ino: u64,
    purpose: Purpose,
    answer: Answer<ReplyAttr>,
) {
    if purpose == Purpose::SeekFromEnd {
        fs.note_seek_from_end(ino);
    }
    let caller = &answer.caller;
    let found = call("getattr", ino, || fs.stat_for(caller, ino, purpose));
    match found.map(|found| blocks::shown_to(caller, found)) {
        Ok(found) if found.is_sized && fs.may_use_guess(caller, ino, purpose) => {
            exact_sizes.answer(fs.clone(), ino, purpose, found, answer);
        }
        found => answer.send(found, reply_attributes),
    }
}

impl ExactSizes {
    pub(super) fn new(mountpoint: PathBuf) -> Self {
        Self { mountpoint, names: Mutex::default() }
    }

    pub(super) fn is_secret(name: &OsStr) -> bool {
        name.as_encoded_bytes().starts_with(PREFIX.as_bytes())
    }

    pub(super) fn get(&self, name: &OsStr) -> Option<Attributes> {
        self.names.lock().get(name).copied()
    }

    /// Answers a GETATTR of the inode `ino` once the kernel has its size. This takes a new thread, since the look-up needs one of those
    /// that serve requests.
    fn answer(
        self: Arc<Self>,
        fs: Arc<Fs>,
        ino: u64,
        purpose: Purpose,
        attributes: Attributes,
        answer: Answer<ReplyAttr>,
    ) {
        let body = move || {
            // If the process is killed meanwhile, only closing `/dev/fuse` ends the look-up. So its thread must not keep that open.
            let found = sys::without_descriptors(|| self.look_up(Attributes { ino, ..attributes }));
            let settled = call("getattr", ino, || {
                fs.open_files.reported_sizes.note_exact_in_kernel(ino);
                // After `umount --lazy`, no path leads to the mount. The answer to `stat` is right in any case.
                let failure = found.err().filter(|_| purpose == Purpose::SeekFromEnd);
                failure.map_or(Ok(attributes), |source| {
                    Err(FsError::Source { path: self.mountpoint.display().to_string(), source })
                })
            });
            answer.send(settled, reply_attributes);
        };
        // Without the thread, the dropped answer becomes `EIO`.
        let _ = std::thread::Builder::new().name("exact size".into()).spawn(body);
    }

    fn look_up(&self, attributes: Attributes) -> io::Result<()> {
        // Another user must not guess the name, since it leads past the permissions of directories.
        let name = OsString::from(format!("{PREFIX}{:x}", RandomState::new().hash_one(attributes.ino)));
        let path = self.mountpoint.join(&name);
        let look_up = || rustix::fs::open(&path, OFlags::PATH | OFlags::CLOEXEC, Mode::empty()).map(drop);
        self.names.lock().insert(name.clone(), attributes);
        // An estimate that is still on its way can overtake the first look-up. The kernel then drops all others of its age.
        let found = look_up().and_then(|()| look_up());
        self.names.lock().remove(&name);
        // This one fails, so the kernel forgets the name.
        let _ = look_up();
        Ok(found?)
    }
}
