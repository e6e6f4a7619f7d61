//! Calls the file system: counts requests and errors, and turns a panic into EIO.

use std::panic::{AssertUnwindSafe, catch_unwind};

use fuser::{Errno, INodeNo};

use crate::fs::error::FsError;
use crate::fs::metrics::requests::{Operation, Requests};

/// Serves a request. After a panic the reply is dropped, which answers EIO.
pub(super) fn guard(operation: Operation, ino: INodeNo, work: impl FnOnce()) {
    let _ = call(operation.name(), ino.0, || {
        work();
        Ok(())
    });
}

pub(super) fn count_request(operation: Operation) {
    Requests::of_process().count_request(operation);
}

/// Counts a request that fails without a call of the file system, and returns its error.
pub(super) fn count_error(operation: Operation, errno: Errno) -> Errno {
    Requests::of_process().count_error(operation, errno.code());
    errno
}

/// Counts a request that is refused at once, and returns its error.
pub(super) fn count_refusal(operation: Operation, errno: Errno) -> Errno {
    count_request(operation);
    count_error(operation, errno)
}

/// Calls the file system. An error is logged at its own level and becomes an errno, a panic becomes EIO.
pub(super) fn call<T>(
    name: &'static str,
    ino: u64,
    work: impl FnOnce() -> Result<T, FsError>,
) -> Result<T, Errno> {
    match catch_unwind(AssertUnwindSafe(work)) {
        Ok(Ok(value)) => Ok(value),
        Ok(Err(error)) => {
            let logged = || error.without_quotes();
            match error.level() {
                tracing::Level::WARN => tracing::warn!(ino, error = %logged(), "{name} failed"),
                tracing::Level::INFO => tracing::info!(ino, error = %logged(), "{name} failed"),
                _ => tracing::debug!(ino, error = %logged(), "{name} failed"),
            }
            let errno = error.errno();
            Requests::of_process().count_error_by_name(name, errno);
            Err(Errno::from_i32(errno))
        }
        Err(_) => {
            Requests::of_process().count_panic();
            Requests::of_process().count_error_by_name(name, libc::EIO);
            tracing::error!(ino, "{name} panicked; this is a bug in topicfs, but the mount keeps running");
            Err(Errno::EIO)
        }
    }
}
