//! Tells whether a path names a bucket or a tar file. The layer `archive` opens them.

use std::io;
use std::ops::Range;
use std::path::Path;

use tar::Header;

use crate::format::names::Packing;
use crate::net::s3::SCHEME;
use crate::storage::files::decompress;
use crate::storage::files::open_file::read_full;
use crate::storage::files::source_file::{SourceFile, open_with_metadata};

/// The size of a tar header. Members are padded to a multiple of it.
pub(crate) const TAR_BLOCK: u64 = 512;
/// In a bucket only such names are taken for tar files, since a look at the content costs a request.
const TAR_SUFFIXES: [&str; 9] =
    [".tar", ".tar.gz", ".tgz", ".tar.zst", ".tzst", ".tar.xz", ".tar.bz2", ".tar.lz4", ".zip"];

/// Whether a part of SOURCE is the address of a bucket.
pub(crate) fn is_bucket(path: impl AsRef<Path>) -> bool {
    path.as_ref().as_os_str().as_encoded_bytes().starts_with(SCHEME.as_bytes())
}

/// Hides the address of a bucket if it has a login. People put keys into addresses, and a secret key may have slashes.
pub(crate) fn shown(path: &Path) -> &Path {
    let name = path.to_str().and_then(|text| text.strip_prefix(SCHEME)?.split('/').next());
    if name.is_some_and(|name| name.contains([':', '@'])) { Path::new("s3://...") } else { path }
}

/// Whether `path` is a tar file on this machine, or lies in one.
pub(crate) fn names_tar(path: &Path) -> bool {
    open_on_disk(path).is_some_and(|(_, file)| packing_of_tar(&file).is_ok_and(|found| found.is_some()))
}

pub(crate) fn is_called_tar(path: &Path) -> bool {
    TAR_SUFFIXES.iter().any(|suffix| path.as_os_str().as_encoded_bytes().ends_with(suffix.as_bytes()))
}

/// Opens the regular file that `path` is, or that stands in the place of one of its directories.
pub(crate) fn open_on_disk(path: &Path) -> Option<(&Path, SourceFile)> {
    let without_last_slash = path.components().as_path();
    let root = without_last_slash.ancestors().find(|above| above.exists()).filter(|root| root.is_file())?;
    Some((root, open_with_metadata(&root.canonicalize().ok()?).ok()?.0))
}

/// Returns the compression of a tar file. `None` if the content is no tar file, whatever its name is.
pub(crate) fn packing_of_tar(file: &SourceFile) -> io::Result<Option<Option<Packing>>> {
    let mut head = vec![0; TAR_BLOCK as usize];
    read_full(file, &mut head, 0)?;
    // pzstd begins with a skippable frame.
    let is_skippable = matches!(head[..4], [0x50..=0x5f, 0x2a, 0x4d, 0x18]);
    let packing = Packing::ALL.into_iter().find(|packing| head.starts_with(packing.magic()));
    let packing = packing.or(is_skippable.then_some(Packing::Zstd));
    if let Some(packing) = packing {
        head = decompress::head(file, packing, TAR_BLOCK)?;
    }
    Ok(is_tar_header(&head).then_some(packing))
}

/// Whether a file with these first bytes is a tar file.
pub(crate) fn is_tar_header(bytes: &[u8]) -> bool {
    const CHECKSUM: Range<usize> = 148..156;
    let Some(block) = bytes.get(..TAR_BLOCK as usize) else { return false };
    let byte = |(at, byte): (usize, &u8)| u32::from(if CHECKSUM.contains(&at) { b' ' } else { *byte });
    let header = Header::from_byte_slice(block);
    header.cksum().is_ok_and(|sum| sum == block.iter().enumerate().map(byte).sum::<u32>())
        && entry_size(header).is_ok()
}

/// Returns the length of an entry's content. GNU tar leaves the field of a volume label empty.
pub(crate) fn entry_size(header: &Header) -> io::Result<u64> {
    header
        .entry_size()
        .or_else(|error| if header.entry_type().as_byte() == b'V' { Ok(0) } else { Err(error) })
}
