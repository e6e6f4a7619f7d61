//! Reads the headers of a tar file: ustar, GNU and pax. The members stay where they are.
//!
//! The library parses single headers. Its own walk would hide where the parts of a sparse file lie, knows no sparse
//! files of pax, and ends at the first damage. This one goes on at the next sound header, and behind end markers, as
//! `tar --ignore-zeros` does.

use std::ffi::OsStr;
use std::io;
use std::ops::Range;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use rustix::fs::FileType;
use tar::{EntryType, GnuExtSparseHeader, Header};

use crate::archive::sparse::{self, Extents, Pax, SparseMap, TarFile};
use crate::storage::files::archive_paths::{TAR_BLOCK, entry_size, is_tar_header};
use crate::storage::files::attached::tree::{File, Member, Tree};
use crate::storage::files::read_full;

/// The largest long name, pax header or map of holes.
const MAX_EXTENSION_BYTES: u64 = 16 << 20;

/// The state between two headers.
struct Walk {
    tar: Arc<TarFile>,
    tree: Tree,
    /// The fields that extension headers have set for the next member. GNU's long names are added under pax's keys.
    pax: Pax,
}

/// Lists the members. Damage and a missing end become problems of the tree.
///
/// # Errors
/// If the file can't be read, or has too many members.
pub(super) fn read(tar: TarFile, device: u64, progress: &dyn Fn(u64)) -> io::Result<Tree> {
    let (len, mut position) = (tar.len, 0);
    let mut walk = Walk { tar: Arc::new(tar), tree: Tree::new(device), pax: Pax::new() };
    while position <= len {
        progress(position);
        let (found, header) = walk.next_header(position)?;
        let Some(header) = header else {
            if found - position < TAR_BLOCK {
                let cause = format!(
                    "the archive is truncated: it ends at byte {len} without an end marker, so files may be missing"
                );
                walk.tree.note(position, len - position, cause);
            }
            break;
        };
        position = walk.entry(&header, found)?;
    }
    Ok(walk.tree)
}

impl Walk {
    /// Returns the next sound header and its position, or the position behind the last whole block.
    fn next_header(&mut self, from: u64) -> io::Result<(u64, Option<Header>)> {
        let (mut position, mut piece, mut damage) = (from, vec![0; TAR_BLOCK as usize], None);
        let header = 'search: loop {
            let read = read_full(&*self.tar, &mut piece, position)?;
            for block in piece[..read].as_chunks::<{ TAR_BLOCK as usize }>().0 {
                if is_tar_header(block) {
                    break 'search Some(Header::from_byte_slice(block).clone());
                }
                damage = damage.or_else(|| block.iter().any(|byte| *byte != 0).then_some(position));
                position += TAR_BLOCK;
            }
            if read < piece.len() {
                break None;
            }
            piece.resize(64 * 1024, 0);
        };
        let (start, cause) = match damage {
            Some(start) => (start, "these bytes belong to no valid header"),
            None if position == from || self.is_padding(from..position, header.as_ref()) => {
                return Ok((position, header));
            }
            None => (from, "found zeros instead of a header"),
        };
        let cause = format!("the archive is corrupt: {cause}, so files may be missing");
        self.tree.note(start, position - start, cause);
        self.pax.clear();
        Ok((position, header))
    }

    /// Whether these zeros end an archive. Another one may follow, as `cat` joins them. A download that has stopped, or a
    /// disk that has lost blocks, leaves zeros too.
    fn is_padding(&self, zeros: Range<u64>, next: Option<&Header>) -> bool {
        /// GNU tar fills the last record. Records have 20 blocks, or at most some thousand for tapes.
        const RECORD: u64 = 20 * TAR_BLOCK;
        const LARGEST_RECORD: u64 = 4 << 20;
        let len = zeros.end - zeros.start;
        let is_joined = len == 2 * TAR_BLOCK
            || len > TAR_BLOCK && len <= RECORD + TAR_BLOCK && zeros.end.is_multiple_of(RECORD);
        self.pax.is_empty() && len <= LARGEST_RECORD && (next.is_none() || is_joined)
    }

    /// Takes the entry whose header is at `position`. Returns where the next one begins.
    fn entry(&mut self, header: &Header, position: u64) -> io::Result<u64> {
        let (entry_type, mut start) = (header.entry_type(), position + TAR_BLOCK);
        if matches!(entry_type.as_byte(), b'x' | b'g' | b'L' | b'K' | b'V') {
            let len = entry_size(header)?;
            self.extend(entry_type, start, len)?;
            return Ok(self.end_of(start, len, Path::new("a header")));
        }
        let pax = std::mem::take(&mut self.pax);
        let name =
            path(sparse::last(&pax, "GNU.sparse.name").or(sparse::last(&pax, "path")), &header.path_bytes());
        let len = if entry_type.is_dir() {
            0
        } else {
            sparse::number(&pax, "size").unwrap_or(header.entry_size()?)
        };
        let member = match entry_type.as_byte() {
            // `D` is a directory of an incremental backup.
            b'5' | b'D' => Ok(Member::Folder),
            _ if name.as_os_str().as_bytes().ends_with(b"/") => Ok(Member::Folder),
            b'1' => {
                let target =
                    path(sparse::last(&pax, "linkpath"), &header.link_name_bytes().unwrap_or_default());
                self.tree.find(&target).ok_or("it is a hard link to a file that the archive lacks")
            }
            b'2' => Ok(Member::Other(FileType::Symlink)),
            b'3' | b'4' | b'6' => Ok(Member::Other(FileType::Fifo)),
            b'M' => Err("it continues a file of another volume"),
            b'S' => {
                self.gnu_map(header, &mut start)?.and_then(|map| self.file(header, &pax, start, len, map))
            }
            _ => SparseMap::of_pax(&pax, &self.tar, start, len)?
                .and_then(|map| self.file(header, &pax, start, len, map)),
        };
        let end = self.end_of(start, len, &name);
        match member {
            Ok(member) => self.tree.add(&name, member)?,
            Err(why) => {
                self.tree.note(position, TAR_BLOCK, format!("{} is not shown: {why}", name.display()));
            }
        }
        Ok(end)
    }

    /// Returns the position behind `len` bytes and their padding, and notes it if the archive ends before.
    fn end_of(&mut self, start: u64, len: u64, name: &Path) -> u64 {
        let end = start.saturating_add(len.div_ceil(TAR_BLOCK).saturating_mul(TAR_BLOCK));
        if end > self.tar.len {
            let (at, name) = (self.tar.len, name.display());
            let cause = format!(
                "the archive is truncated: it ends at byte {at}, within {name}. Later files are missing"
            );
            self.tree.note(at, 0, cause);
        }
        end
    }

    fn extend(&mut self, entry_type: EntryType, start: u64, len: u64) -> io::Result<()> {
        if len > MAX_EXTENSION_BYTES {
            return Err(io::Error::other(format!(
                "the header at byte {start} has {len} bytes, which is above the limit of {MAX_EXTENSION_BYTES} bytes"
            )));
        }
        let mut bytes = vec![0; usize::try_from(len).unwrap_or(0)];
        read_full(&*self.tar, &mut bytes, start)?;
        let text = || bytes.split(|byte| *byte == 0).next().unwrap_or_default().to_vec();
        match entry_type {
            EntryType::GNULongName => self.pax.push(("path".to_owned(), text())),
            EntryType::GNULongLink => self.pax.push(("linkpath".to_owned(), text())),
            EntryType::XHeader => {
                let mut rest = bytes.as_slice();
                self.pax.extend(std::iter::from_fn(|| next_pax_field(&mut rest)));
                if rest.iter().any(|byte| *byte != 0) && start.saturating_add(len) <= self.tar.len {
                    let cause =
                        "the archive is corrupt: a pax header is malformed, so a file may have a wrong name";
                    self.tree.note(start, len, cause.to_owned());
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Reads GNU's own map of a sparse file. Moves `start` behind the blocks that continue the map.
    fn gnu_map(&self, header: &Header, start: &mut u64) -> io::Result<Result<SparseMap, &'static str>> {
        let Some(gnu) = header.as_gnu() else { return Ok(Err(sparse::MALFORMED)) };
        let part = |part: &tar::GnuSparseHeader| {
            (!part.is_empty()).then(|| part.offset().ok().zip(part.length().ok()))
        };
        let mut parts: Vec<_> = gnu.sparse.iter().filter_map(part).collect();
        let (mut goes_on, limit) = (gnu.is_extended(), *start + MAX_EXTENSION_BYTES);
        while goes_on && *start < limit {
            let mut more = GnuExtSparseHeader::new();
            read_full(&*self.tar, more.as_mut_bytes(), *start)?;
            parts.extend(more.sparse().iter().filter_map(part));
            (goes_on, *start) = (more.is_extended(), *start + TAR_BLOCK);
        }
        let found =
            parts.into_iter().collect::<Option<Vec<_>>>().zip(gnu.real_size().ok()).filter(|_| !goes_on);
        Ok(found.map(|(parts, len)| SparseMap { parts, len, skipped: 0 }).ok_or(sparse::MALFORMED))
    }

    fn file(
        &self,
        header: &Header,
        pax: &Pax,
        start: u64,
        stored_len: u64,
        map: SparseMap,
    ) -> Result<Member, &'static str> {
        let extents = Extents::new(self.tar.clone(), start, stored_len, map)?;
        let in_pax = || str::from_utf8(sparse::last(pax, "mtime")?).ok().and_then(seconds);
        let since_epoch = in_pax().or_else(|| header.mtime().ok().map(Duration::from_secs));
        let modified = since_epoch.and_then(|time| SystemTime::UNIX_EPOCH.checked_add(time));
        let (len, modified) = (extents.len, modified.unwrap_or(SystemTime::UNIX_EPOCH));
        Ok(Member::File(File {
            number: start,
            len,
            stored_len: stored_len.min(len),
            modified,
            content: Arc::new(extents),
        }))
    }
}

/// Takes a record `LENGTH KEY=VALUE\n`. The library splits at line feeds, but a value may have any bytes.
fn next_pax_field(rest: &mut &[u8]) -> Option<(String, Vec<u8>)> {
    let digits = memchr::memchr(b' ', rest)?;
    let len = str::from_utf8(&rest[..digits]).ok()?.parse().ok()?;
    let field = rest.get(digits + 1..len)?.strip_suffix(b"\n")?;
    let (key, value) = field.split_at(memchr::memchr(b'=', field)?);
    *rest = &rest[len..];
    Some((String::from_utf8_lossy(key).into_owned(), value[1..].to_vec()))
}

fn path(extended: Option<&[u8]>, in_header: &[u8]) -> PathBuf {
    OsStr::from_bytes(extended.unwrap_or(in_header)).into()
}

/// Parses seconds with a fraction. A float would lose the nanoseconds.
fn seconds(text: &str) -> Option<Duration> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    Some(Duration::new(whole.parse().ok()?, format!("{fraction:0<9}").get(..9)?.parse().ok()?))
}
