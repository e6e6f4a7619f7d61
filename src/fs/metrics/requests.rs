//! Counts the kernel's requests, their errors, and how long they wait.

use std::time::Instant;

use crate::threads::counter::Counter;

/// Declares an enum whose variants have names in the metrics.
macro_rules! kinds {
    ($(#[$doc:meta])* $name:ident { $($(#[$variant_doc:meta])* $variant:ident = $word:literal,)+ }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub(crate) enum $name {
            $($(#[$variant_doc])* #[doc = concat!("`", $word, "`.")] $variant,)+
        }

        impl $name {
            /// All variants, in order.
            pub(crate) const ALL: &'static [Self] = &[$(Self::$variant),+];

            /// The name in the metrics.
            pub(crate) const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $word,)+
                }
            }
        }
    };
}

kinds! {
    /// The operation that the kernel requests.
    Operation {
        Lookup = "lookup",
        Forget = "forget",
        Getattr = "getattr",
        Setattr = "setattr",
        Open = "open",
        Read = "read",
        Write = "write",
        Fsync = "fsync",
        Flush = "flush",
        Release = "release",
        Opendir = "opendir",
        Readdir = "readdir",
        Releasedir = "releasedir",
        Getxattr = "getxattr",
        Listxattr = "listxattr",
        Setxattr = "setxattr",
        Removexattr = "removexattr",
        Mkdir = "mkdir",
        Rmdir = "rmdir",
        Mknod = "mknod",
        Create = "create",
        Unlink = "unlink",
        Symlink = "symlink",
        Link = "link",
        Rename = "rename",
        Fallocate = "fallocate",
        Lseek = "lseek",
        Poll = "poll",
        Ioctl = "ioctl",
        Access = "access",
    }
}

kinds! {
    /// What a request waits for.
    WaitsFor {
        /// A `stat` of an open file whose size is being measured:
        Size = "size",
        /// A look-up that needs an index, or a time in a large log:
        Name = "name",
        /// Opening a directory that lists keys from an index:
        Directory = "directory",
        /// A read far beyond the measured part of a file:
        Place = "place",
        /// No longer used. The metric stays for existing dashboards:
        Room = "room",
        /// A reader of `follow`:
        Records = "records",
    }
}

/// The errors that have a name in the metrics. Not all of them occur.
const ERRORS: [(i32, &str); 24] = [
    (libc::EPERM, "EPERM"),
    (libc::ENOENT, "ENOENT"),
    (libc::EINTR, "EINTR"),
    (libc::EIO, "EIO"),
    (libc::ENOMEM, "ENOMEM"),
    (libc::EACCES, "EACCES"),
    (libc::EEXIST, "EEXIST"),
    (libc::ENOTDIR, "ENOTDIR"),
    (libc::EISDIR, "EISDIR"),
    (libc::EINVAL, "EINVAL"),
    (libc::ENFILE, "ENFILE"),
    (libc::EMFILE, "EMFILE"),
    (libc::EFBIG, "EFBIG"),
    (libc::ENOSPC, "ENOSPC"),
    (libc::EROFS, "EROFS"),
    (libc::ENAMETOOLONG, "ENAMETOOLONG"),
    (libc::ENOSYS, "ENOSYS"),
    (libc::ENOTEMPTY, "ENOTEMPTY"),
    (libc::ENODATA, "ENODATA"),
    (libc::EMSGSIZE, "EMSGSIZE"),
    (libc::EOPNOTSUPP, "EOPNOTSUPP"),
    (libc::ESTALE, "ESTALE"),
    (libc::EDQUOT, "EDQUOT"),
    // All other errors.
    (0, "other"),
];

/// The counters of all requests.
#[derive(Debug)]
pub(crate) struct Requests {
    begun: [Counter; Operation::ALL.len()],
    errors: [[Counter; ERRORS.len()]; Operation::ALL.len()],
    waits: [Waits; WaitsFor::ALL.len()],
    panics: Counter,
}

/// The counters of requests that wait for the same thing.
#[derive(Debug)]
struct Waits {
    begun: Counter,
    ended: Counter,
    ended_ns: Counter,
}

/// Measures how long a request waits, until this is dropped.
#[derive(Debug)]
pub(crate) struct Wait {
    waits: &'static Waits,
    since: Instant,
}

impl Drop for Wait {
    fn drop(&mut self) {
        let waited = self.since.elapsed().as_nanos();
        self.waits.ended_ns.add(u64::try_from(waited).unwrap_or(u64::MAX));
        self.waits.ended.add(1);
    }
}

static OF_PROCESS: Requests = Requests::new();

impl Requests {
    const fn new() -> Self {
        let waits = [const { Waits { begun: Counter::new(), ended: Counter::new(), ended_ns: Counter::new() } };
            WaitsFor::ALL.len()];
        Self {
            begun: [const { Counter::new() }; Operation::ALL.len()],
            errors: [const { [const { Counter::new() }; ERRORS.len()] }; Operation::ALL.len()],
            waits,
            panics: Counter::new(),
        }
    }

    /// Returns the counters of this process, which serves one mount.
    pub(crate) const fn of_process() -> &'static Self {
        &OF_PROCESS
    }

    /// Counts a request.
    pub(crate) fn count_request(&self, operation: Operation) {
        if let Some(begun) = self.begun.get(operation as usize) {
            begun.add(1);
        }
    }

    /// Counts a request that got an error.
    pub(crate) fn count_error(&self, operation: Operation, errno: i32) {
        let error = ERRORS.iter().position(|(known, _)| *known == errno).unwrap_or(ERRORS.len() - 1);
        if let Some(errors) = self.errors.get(operation as usize)
            && let Some(count) = errors.get(error)
        {
            count.add(1);
        }
    }

    /// Counts an error of the operation with this name.
    pub(crate) fn count_error_by_name(&self, operation: &str, errno: i32) {
        if let Some(operation) = Operation::ALL.iter().find(|known| known.name() == operation) {
            self.count_error(*operation, errno);
        }
    }

    /// Counts a request that begins to wait.
    pub(crate) fn waits(&'static self, waits_for: WaitsFor) -> Wait {
        let waits = &self.waits[waits_for as usize];
        waits.begun.add(1);
        Wait { waits, since: Instant::now() }
    }

    /// Counts a caught panic.
    pub(crate) fn count_panic(&self) {
        self.panics.add(1);
    }

    /// Returns how often each operation was requested.
    pub(super) fn request_counts(&self) -> impl Iterator<Item = (&'static str, u64)> {
        Operation::ALL.iter().zip(&self.begun).map(|(operation, begun)| (operation.name(), begun.get()))
    }

    /// Returns how often each operation got each error, without the errors that never occurred.
    pub(super) fn errors(&self) -> impl Iterator<Item = (&'static str, &'static str, u64)> {
        Operation::ALL
            .iter()
            .zip(&self.errors)
            .flat_map(|(operation, errors)| {
                let counts = ERRORS.iter().zip(errors);
                counts.map(|((_, error), count)| (operation.name(), *error, count.get()))
            })
            .filter(|(.., count)| *count > 0)
    }

    /// Returns for each thing that requests wait for: how many have begun to wait, how many seconds the finished ones
    /// have waited, and how many wait now.
    pub(super) fn wait_counts(&self) -> impl Iterator<Item = (&'static str, u64, f64, u64)> {
        WaitsFor::ALL.iter().zip(&self.waits).map(|(waits_for, waits)| {
            let ended = waits.ended.get();
            let begun = waits.begun.get();
            let seconds = waits.ended_ns.get() as f64 / 1e9;
            (waits_for.name(), begun, seconds, begun.saturating_sub(ended))
        })
    }

    /// Returns how many panics were caught.
    pub(super) fn panics(&self) -> u64 {
        self.panics.get()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Other tests don't count here.
    static OWN: Requests = Requests::new();

    #[test]
    fn errors_are_counted_by_operation_and_name() {
        OWN.count_request(Operation::Access);
        OWN.count_error(Operation::Lookup, libc::ENOENT);
        OWN.count_error_by_name("lookup", libc::ENOENT);
        OWN.count_error_by_name("no such operation", libc::EIO);
        OWN.count_error(Operation::Access, libc::ELOOP);
        let errors: Vec<_> = OWN.errors().collect();
        assert_eq!(errors, [("lookup", "ENOENT", 2), ("access", "other", 1)]);
        assert_eq!(OWN.request_counts().filter(|(_, count)| *count > 0).collect::<Vec<_>>(), [("access", 1)]);
    }

    #[test]
    fn a_wait_ends_when_it_is_dropped() {
        let waiting = || OWN.wait_counts().map(|(.., now)| now).collect::<Vec<_>>();
        let (size, records) = (OWN.waits(WaitsFor::Size), OWN.waits(WaitsFor::Records));
        assert_eq!(waiting(), [1, 0, 0, 0, 0, 1]);
        drop(size);
        assert_eq!(waiting(), [0, 0, 0, 0, 0, 1]);
        drop(records);
        assert_eq!(waiting(), [0; 6]);
        assert!(OWN.wait_counts().all(|(_, begun, seconds, _)| (begun > 0) == (seconds > 0.0)));
    }
}
