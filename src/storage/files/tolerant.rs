//! Reads files on a broken disk. Unreadable pages are replaced with zeros, and their positions are
//! remembered.

use std::io;

use parking_lot::Mutex;

use crate::storage::files::ReadAt;

/// The unit in which unreadable bytes are skipped.
const PAGE: u64 = 4096;
/// The largest number of unreadable ranges that are remembered for a file.
const MAX_STRETCHES: usize = 1000;

/// Reads `file`, and replaces bytes with zeros if the disk returns `EIO`.
#[derive(Debug)]
pub(crate) struct Tolerant<F> {
    file: F,
    unreadable: Mutex<Vec<Stretch>>,
}

/// A range of unreadable bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Stretch {
    pub(crate) from: u64,
    pub(crate) to: u64,
    pub(crate) error: String,
}

impl<F> Tolerant<F> {
    pub(crate) const fn new(file: F) -> Self {
        Self { file, unreadable: Mutex::new(Vec::new()) }
    }

    /// Returns the ranges that could not be read so far, in order.
    pub(crate) fn unreadable(&self) -> Vec<Stretch> {
        let mut stretches = self.unreadable.lock().clone();
        stretches.sort_by_key(|stretch| stretch.from);
        stretches.dedup_by(|next, before| {
            let joins = next.from <= before.to;
            before.to = if joins { before.to.max(next.to) } else { before.to };
            joins
        });
        stretches
    }

    fn add_unreadable(&self, from: u64, to: u64, error: &io::Error) {
        let mut stretches = self.unreadable.lock();
        let is_full = stretches.len() >= MAX_STRETCHES;
        match stretches.last_mut() {
            Some(last) if last.from <= from && from <= last.to => last.to = last.to.max(to),
            _ if is_full => {}
            _ => stretches.push(Stretch { from, to, error: error.to_string() }),
        }
    }
}

impl<F: ReadAt> ReadAt for Tolerant<F> {
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        match self.file.read_at(buffer, position) {
            Err(error) if error.raw_os_error() == Some(libc::EIO) => {}
            read => return read,
        }
        let left = PAGE - position % PAGE;
        let len = usize::try_from(left).unwrap_or(buffer.len()).min(buffer.len());
        let page = &mut buffer[..len];
        match self.file.read_at(page, position) {
            Ok(read) => Ok(read),
            Err(error) => {
                page.fill(0);
                self.add_unreadable(position, position + len as u64, &error);
                Ok(len)
            }
        }
    }

    fn next_data(&self, position: u64) -> Option<u64> {
        self.file.next_data(position)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::files::read_full;

    /// A file of 20,000 bytes, all 1. Some of them can't be read.
    struct Disk;

    impl ReadAt for Disk {
        fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
            let len = buffer.len().min(usize::try_from(20_000_u64.saturating_sub(position)).unwrap());
            if position < 12_288 && position + len as u64 > 5000 {
                return Err(io::Error::from_raw_os_error(libc::EIO));
            }
            buffer[..len].fill(1);
            Ok(len)
        }
    }

    #[test]
    fn only_unreadable_pages_become_zeros() {
        let file = Tolerant::new(Disk);
        let mut bytes = vec![9; 30_000];
        assert_eq!(read_full(&file, &mut bytes, 0).unwrap(), 20_000);
        assert!(bytes[..4096].iter().all(|byte| *byte == 1));
        assert!(bytes[4096..12_288].iter().all(|byte| *byte == 0));
        assert!(bytes[12_288..20_000].iter().all(|byte| *byte == 1));
        let unreadable = file.unreadable();
        assert_eq!(
            unreadable.iter().map(|stretch| (stretch.from, stretch.to)).collect::<Vec<_>>(),
            [(4096, 12_288)]
        );
    }
}
