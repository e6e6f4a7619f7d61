//! Measures memory, threads, file descriptors and processor time of this process.

use procfs::FromRead;
use procfs::process::Status;
use rustix::time::{ClockId, clock_gettime};

/// Returns the current use of memory, in KiB, and the number of threads. `None` without `/proc`.
pub(super) fn status() -> Option<Status> {
    parse(&std::fs::read("/proc/self/status").ok()?)
}

/// `procfs` reads only UTF-8, but the kernel cuts the name of a process after 15 bytes, even within a letter.
fn parse(bytes: &[u8]) -> Option<Status> {
    Status::from_read(String::from_utf8_lossy(bytes).as_bytes()).ok()
}

/// Counts the open file descriptors, without the one that counting needs.
pub(super) fn open_descriptors() -> Option<u64> {
    Some((std::fs::read_dir("/proc/self/fd").ok()?.count() as u64).saturating_sub(1))
}

/// Returns the processor time that all threads have used, in seconds.
pub(super) fn cpu_seconds() -> f64 {
    let time = clock_gettime(ClockId::ProcessCPUTime);
    time.tv_sec as f64 + time.tv_nsec as f64 / 1e9
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_threads_and_time_are_measured() {
        let now = status().unwrap();
        assert!(now.rssanon < now.vmrss && now.vmrss <= now.vmhwm);
        assert!(now.rssanon > Some(100) && now.threads > 0);
        assert!(open_descriptors() > Some(2));
        let before = cpu_seconds();
        assert!(cpu_seconds() >= before && before > 0.0);
    }

    #[test]
    fn the_name_of_the_process_may_be_cut_within_a_letter() {
        let own = std::fs::read_to_string("/proc/self/status").unwrap();
        let (_, rest) = own.split_once('\n').unwrap();
        let renamed = [b"Name:\t\xd1\x8f\xd1\n", rest.as_bytes()].concat();
        assert!(parse(&renamed).unwrap().vmrss > Some(100));
    }
}
