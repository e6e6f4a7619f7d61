//! Linux system calls that `std` doesn't have.

use std::fs::{File, Metadata, OpenOptions};
use std::io;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// Returns the position of the first byte at or after `position` that is not in a hole. `None` if only a hole
/// is left.
///
/// # Errors
/// If lseek(2) fails, for example because the file system doesn't support `SEEK_DATA`.
pub fn next_data(file: &File, position: u64) -> io::Result<Option<u64>> {
    let Ok(start) = libc::off_t::try_from(position) else { return Ok(None) };
    // SAFETY: `file` keeps the descriptor open, and lseek accesses no memory. It moves the descriptor's file
    // offset, but nothing depends on that, because all reads of the file give a position.
    let found = unsafe { libc::lseek(file.as_raw_fd(), start, libc::SEEK_DATA) };
    if found >= 0 {
        return Ok(u64::try_from(found).ok());
    }
    let error = io::Error::last_os_error();
    if error.raw_os_error() == Some(libc::ENXIO) { Ok(None) } else { Err(error) }
}

/// Returns the heap's free pages to the system. Otherwise glibc keeps them for the thread that has allocated them.
pub(crate) fn return_free_memory() {
    #[cfg(target_env = "gnu")]
    // SAFETY: malloc_trim takes a number, locks each arena, and touches only free memory.
    unsafe {
        libc::malloc_trim(0);
    }
}

/// Whether any page of a byte range is in the page cache. The range must start at a multiple of
/// [`page_size`]. If the caller neither owns the file nor may write to it, the result may always be true.
///
/// # Errors
/// If neither cachestat(2) nor mincore(2) works on the file.
pub fn is_any_cached(file: &File, span: &Range<u64>) -> io::Result<bool> {
    match cachestat(file, span) {
        Ok(cached) => Ok(cached > 0),
        // Linux before 6.5 has no cachestat.
        Err(_) => is_any_resident(file, span),
    }
}

/// Returns the number of pages that are in the page cache.
fn cachestat(file: &File, span: &Range<u64>) -> io::Result<u64> {
    // The number is the same on all architectures (asm-generic/unistd.h), but libc doesn't define it for all.
    const SYS_CACHESTAT: libc::c_long = 451;
    // `struct cachestat_range`: position and length; `struct cachestat`: five counts, this one first.
    let range = [span.start, span.end.saturating_sub(span.start)];
    let mut counts = [0_u64; 5];
    // SAFETY: `file` keeps the descriptor open. The call reads and writes the two structs, which have the
    // sizes that the kernel expects.
    let status =
        unsafe { libc::syscall(SYS_CACHESTAT, file.as_raw_fd(), range.as_ptr(), counts.as_mut_ptr(), 0_u32) };
    if status == 0 { Ok(counts[0]) } else { Err(io::Error::last_os_error()) }
}

/// Does the same as [`is_any_cached`] with mincore(2), which takes several times as long.
fn is_any_resident(file: &File, span: &Range<u64>) -> io::Result<bool> {
    let too_large = |_| io::Error::from(io::ErrorKind::InvalidInput);
    let len = usize::try_from(span.end.saturating_sub(span.start)).map_err(too_large)?;
    let at = libc::off_t::try_from(span.start).map_err(too_large)?;
    let page = usize::try_from(page_size()).map_err(too_large)?;
    let mut pages = vec![0_u8; len.div_ceil(page)];
    // SAFETY: this creates a new mapping of an open file, at an address that the kernel chooses. Its memory
    // is never accessed.
    let address = unsafe {
        libc::mmap(std::ptr::null_mut(), len, libc::PROT_READ, libc::MAP_SHARED, file.as_raw_fd(), at)
    };
    if address == libc::MAP_FAILED {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: the mapping is `len` bytes long, and `pages` has one byte for each page of it.
    let status = unsafe { libc::mincore(address, len, pages.as_mut_ptr().cast()) };
    let error = io::Error::last_os_error();
    // SAFETY: this is the mapping from above, and there are no references into it.
    unsafe { libc::munmap(address, len) };
    if status == 0 { Ok(pages.iter().any(|page| page & 1 == 1)) } else { Err(error) }
}

/// The size of a memory page in bytes.
pub fn page_size() -> u64 {
    // SAFETY: sysconf takes a number and touches no memory of ours.
    u64::try_from(unsafe { libc::sysconf(libc::_SC_PAGESIZE) }).unwrap_or(4096)
}

/// Starts to write a part of a file to the disk, without waiting for it. Errors are ignored.
pub fn begin_writing_out(file: &File, position: u64, len: u64) {
    let (Ok(position), Ok(len)) = (libc::off64_t::try_from(position), libc::off64_t::try_from(len)) else {
        return;
    };
    // SAFETY: `file` keeps the descriptor open; the call takes numbers and touches no memory.
    let _ = unsafe { libc::sync_file_range(file.as_raw_fd(), position, len, libc::SYNC_FILE_RANGE_WRITE) };
}

/// Tries to lock a whole file for writing. Returns whether it worked: `false` means that another process or
/// another open file has a lock. The lock belongs to this open file, not to the process (`F_OFD_SETLK` in
/// fcntl(2)).
///
/// # Errors
/// If fcntl(2) fails, for example because the file system doesn't support locks.
pub fn try_lock(file: &File) -> io::Result<bool> {
    let lock = whole_file(libc::F_WRLCK);
    // SAFETY: `file` keeps the descriptor open. The call reads the struct, which lives until the call returns.
    if unsafe { libc::fcntl(file.as_raw_fd(), libc::F_OFD_SETLK, &raw const lock) } == 0 {
        return Ok(true);
    }
    let error = io::Error::last_os_error();
    match error.raw_os_error() {
        Some(libc::EAGAIN | libc::EACCES) => Ok(false),
        _ => Err(error),
    }
}

/// Releases a lock of [`try_lock`]. Closing the file isn't enough if a child process that is being started
/// still has a copy of the descriptor.
pub fn unlock(file: &File) {
    let lock = whole_file(libc::F_UNLCK);
    // SAFETY: `file` keeps the descriptor open. The call reads the struct, which lives until the call returns.
    let _ = unsafe { libc::fcntl(file.as_raw_fd(), libc::F_OFD_SETLK, &raw const lock) };
}

/// Returns the id of the process whose lock prevents ours. Returns -1 if the lock belongs to an open file and
/// not to a process, and `None` if there is no such lock.
pub fn lock_on(file: &File) -> Option<i32> {
    let mut lock = whole_file(libc::F_WRLCK);
    // SAFETY: `file` keeps the descriptor open. The call reads and writes the struct, which lives until it
    // returns.
    let status = unsafe { libc::fcntl(file.as_raw_fd(), libc::F_OFD_GETLK, &raw mut lock) };
    (status == 0 && libc::c_int::from(lock.l_type) != libc::F_UNLCK).then_some(lock.l_pid)
}

/// Describes a lock of this type on a whole file, including bytes that are appended later.
fn whole_file(lock_type: libc::c_int) -> libc::flock {
    libc::flock {
        l_type: libc::c_short::try_from(lock_type).unwrap_or_default(),
        l_whence: 0,
        l_start: 0,
        l_len: 0,
        l_pid: 0,
    }
}

/// The effective user id of this process.
pub fn effective_uid() -> u32 {
    // SAFETY: geteuid has no arguments, touches no memory and can't fail.
    unsafe { libc::geteuid() }
}

/// Opens a regular file of the source read-only, and returns its metadata. Doesn't change the access time where that is allowed,
/// doesn't follow a symbolic link, and never waits: a FIFO that is named like a segment must not hang the mount.
///
/// # Errors
/// If the file can't be opened; `InvalidInput` if it is no regular file.
pub(in crate::storage) fn open_without_trace(path: &Path) -> io::Result<(File, Metadata)> {
    let flags = libc::O_NOFOLLOW | libc::O_NONBLOCK | libc::O_CLOEXEC;
    let open = |extra| OpenOptions::new().read(true).custom_flags(flags | extra).open(path);
    let file = open(libc::O_NOATIME)
        .or_else(|error| if error.raw_os_error() == Some(libc::EPERM) { open(0) } else { Err(error) })?;
    let metadata = file.metadata()?;
    if !metadata.is_file() {
        return Err(io::Error::new(io::ErrorKind::InvalidInput, "not a regular file"));
    }
    Ok((file, metadata))
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::os::unix::fs::FileExt;

    use rustix::fs::{Advice, fadvise};

    use super::*;

    const PIECE: u64 = 256 * 1024;

    /// Whether any page of each piece of a file is cached. Checks that both system calls agree.
    fn cached(file: &File) -> [bool; 4] {
        let len = file.metadata().unwrap().len();
        [0, 1, 2, 3].map(|piece| {
            let span = piece * PIECE..len.min((piece + 1) * PIECE);
            let is_any = is_any_cached(file, &span).unwrap();
            assert_eq!(is_any, is_any_resident(file, &span).unwrap(), "piece {piece}");
            is_any
        })
    }

    #[test]
    fn cachestat_and_mincore_agree() {
        let mut file = tempfile::tempfile_in(env!("CARGO_MANIFEST_DIR")).unwrap();
        // The last page is incomplete.
        file.write_all(&[7; 4 * PIECE as usize - 5000]).unwrap();
        file.sync_all().unwrap();
        assert_eq!(cached(&file), [true; 4]);
        fadvise(&file, 0, None, Advice::Random).unwrap();
        fadvise(&file, 0, None, Advice::DontNeed).unwrap();
        let emptied = cached(&file);
        file.read_exact_at(&mut [0; 1], 2 * PIECE + 9999).unwrap();
        // Some file systems, such as tmpfs, always keep all pages in memory.
        let expected = if emptied == [false; 4] { [false, false, true, false] } else { emptied };
        assert_eq!(cached(&file), expected);
    }
}
