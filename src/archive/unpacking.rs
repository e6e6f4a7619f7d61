//! Unpacks a compressed tar file into the cache. With `cache=on`, later commands find it there.
//!
//! The copy has holes in the place of zeros, since the indexes of active segments are mostly zeros. It gets its name
//! only when it is whole and on the disk. So an interrupted command leaves nothing behind.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt;

use crate::archive::sparse::TarFile;
use crate::archive::tar;
use crate::format::names::Packing;
use crate::storage::cache::DiskCache;
use crate::storage::files::OpenFile;
use crate::storage::files::SourceFile;
use crate::storage::files::attached::tree::Tree;
use crate::storage::files::decompress::{Unpacked, Unpacking};

const PIECE: usize = 1024 * 1024;
/// Zeros become a hole in units of this size.
const HOLE: usize = 64 * 1024;
/// Zeros take no room, but time. A running broker has 20 MiB of them for each partition, so the default room allows 6,500 partitions.
const ZEROS_FOR_EACH_BYTE: u64 = 16;
/// The size is estimated after this share of the compressed file.
const SAMPLE_SHARE: u64 = 50;

/// Lists the members of a compressed tar file. `id` identifies the bytes of `packed`.
///
/// # Errors
/// If the file can't be read; `StorageFull` as soon as it is clear that the copy won't fit.
pub(super) fn read(
    packed: &SourceFile,
    packing: Packing,
    id: u64,
    cache: &DiskCache,
    show: &dyn Fn(u64),
) -> io::Result<Tree> {
    let name = format!("{id:016x}_0_0_0_0");
    let members = |copy: File| tar::read(TarFile::unpacked(SourceFile::own(copy))?, id, &drop);
    // Only copies without faults are kept, so a fault in one is damage of the cache.
    if let Some(tree) =
        cache.open_whole(&name).and_then(|copy| members(copy).ok()).filter(|tree| tree.faults.is_empty())
    {
        return Ok(tree);
    }
    let (copy, damage) = unpack(packed, packing, cache, show)?;
    let mut tree = members(copy.try_clone()?)?;
    match damage {
        Some(cause) => tree.note(0, 0, format!("the archive is corrupt or truncated: {cause}")),
        None if tree.faults.is_empty() => cache.keep_whole(&copy, &name),
        None => {}
    }
    Ok(tree)
}

/// Returns the unpacked copy, and the damage that has ended it early.
fn unpack(
    packed: &SourceFile,
    packing: Packing,
    cache: &DiskCache,
    show: &dyn Fn(u64),
) -> io::Result<(File, Option<String>)> {
    let packed_len = packed.state()?.len;
    let room = cache.room_for_one();
    check_room(0, 0, packed_len, room)?;
    let file = cache.create_nameless()?;
    let (mut from, mut piece) = (Unpacking::new(packed, packing)?, vec![0; PIECE]);
    let (mut len, mut written) = (0, 0);
    let damage = loop {
        let read = match from.next(&mut piece)? {
            Unpacked::Bytes(read) => read,
            Unpacked::End => break None,
            Unpacked::Damage(error) => break Some(format!("{len} bytes could be unpacked, then: {error}")),
        };
        for part in piece[..read].chunks(HOLE) {
            if part.len() < HOLE || *part != [0; HOLE] {
                file.write_all_at(part, len)?;
                written += part.len() as u64;
            }
            len += part.len() as u64;
        }
        check_room(written, from.position(), packed_len, room)?;
        check_zeros(len - written, room)?;
        show(from.position());
    };
    file.set_len(len)?;
    Ok((file, damage))
}

/// Refuses a file whose rest can't fit. Parts of an archive compress differently, so an estimate must be far above the room.
fn check_room(written: u64, read: u64, packed_len: u64, room: u64) -> io::Result<()> {
    let least = written.saturating_add(packed_len.saturating_sub(read));
    let estimate = u64::try_from(u128::from(written) * u128::from(packed_len) / u128::from(read.max(1)))
        .unwrap_or(u64::MAX);
    let need = match read > packed_len / SAMPLE_SHARE && estimate / 2 > room {
        true => format!("about {estimate}"),
        false if least > room => format!("at least {least}"),
        false => return Ok(()),
    };
    let message = format!(
        "unpacking needs {need} bytes, and the cache has room for {room}. Raise unpack_limit, choose a larger disk \
         with cache_dir, or use gunzip or zstd -d: a plain tar file needs no room"
    );
    Err(io::Error::new(ErrorKind::StorageFull, message))
}

fn check_zeros(zeros: u64, room: u64) -> io::Result<()> {
    let limit = room.saturating_mul(ZEROS_FOR_EACH_BYTE);
    if zeros <= limit {
        return Ok(());
    }
    let message = format!(
        "it has more than {limit} bytes of zeros, {ZEROS_FOR_EACH_BYTE} times the room in the cache. Raise unpack_limit, or pack it with tar --sparse"
    );
    Err(io::Error::new(ErrorKind::StorageFull, message))
}
