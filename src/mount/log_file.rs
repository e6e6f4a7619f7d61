//! The log file of a background mount. It can be reopened after logrotate(8) has renamed it.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::fd::{AsRawFd, RawFd};
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;

use super::sys;

/// A log file that the logger keeps open until the process ends.
#[derive(Debug)]
pub(crate) struct LogFile {
    path: PathBuf,
    descriptor: RawFd,
}

impl LogFile {
    /// Wraps the file that the logger writes to. The logger must keep `file` open.
    ///
    /// # Errors
    /// If `/proc` doesn't tell the path of the file.
    pub(crate) fn of(file: &File) -> io::Result<Self> {
        let descriptor = file.as_raw_fd();
        Ok(Self { path: std::fs::read_link(format!("/proc/self/fd/{descriptor}"))?, descriptor })
    }

    /// Redirects the logger to the file that now has the path. Creates the file if necessary.
    ///
    /// # Errors
    /// If the file can't be opened. The logger then continues with the old file.
    pub(crate) fn reopen(&self) -> io::Result<()> {
        let file = OpenOptions::new().append(true).create(true).mode(0o600).open(&self.path)?;
        sys::replace_descriptor(self.descriptor, &file)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn after_a_rename_the_next_line_goes_to_a_new_file() {
        let directory = tempfile::tempdir().unwrap();
        let (path, old) = (directory.path().join("log"), directory.path().join("log.1"));
        let mut file = OpenOptions::new().append(true).create(true).open(&path).unwrap();
        let log = LogFile::of(&file).unwrap();
        file.write_all(b"one\n").unwrap();
        std::fs::rename(&path, &old).unwrap();
        log.reopen().unwrap();
        file.write_all(b"two\n").unwrap();
        assert_eq!(std::fs::read(&old).unwrap(), b"one\n");
        assert_eq!(std::fs::read(&path).unwrap(), b"two\n");
    }
}
