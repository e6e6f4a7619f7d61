//! Unpacks a gzip or zstd file from start to end, and tells its damage from a failure to read it.

use std::cell::Cell;
use std::io::{self, BufRead, BufReader, Read};
use std::rc::Rc;

use flate2::bufread::GzDecoder;

use crate::format::names::Packing;
use crate::storage::files::open_file::ReadAt;
use crate::storage::files::source_file::SourceFile;

const BUFFER_BYTES: usize = 256 * 1024;
/// `zstd --long=31` needs a window of 2 GiB. Only the part that a file fills takes memory.
const MAX_WINDOW_LOG: u32 = 31;

/// A file that is being unpacked.
pub(crate) struct Unpacking<'a> {
    decoder: Box<dyn Read + 'a>,
    input: Rc<InputState>,
}

/// The result of one step.
pub(crate) enum Unpacked {
    Bytes(usize),
    End,
    /// Nothing more can be unpacked.
    Damage(io::Error),
}

/// The members of a gzip file; `None` after the last one. Zeros may follow it, as for `gzip -d`: bsdtar fills its last block.
struct GzipMembers<R>(Option<GzDecoder<R>>);

struct Input<'a> {
    file: &'a SourceFile,
    state: Rc<InputState>,
}

#[derive(Default)]
struct InputState {
    position: Cell<u64>,
    /// A decoder passes errors of its input on like its own.
    has_failed: Cell<bool>,
}

impl<'a> Unpacking<'a> {
    pub(crate) fn new(file: &'a SourceFile, packing: Packing) -> io::Result<Self> {
        let input = Rc::new(InputState::default());
        let buffered = BufReader::with_capacity(BUFFER_BYTES, Input { file, state: input.clone() });
        let decoder: Box<dyn Read> = match packing {
            Packing::Gzip => Box::new(GzipMembers(Some(GzDecoder::new(buffered)))),
            Packing::Zstd => {
                let mut decoder = zstd::stream::read::Decoder::with_buffer(buffered)?;
                decoder.window_log_max(MAX_WINDOW_LOG)?;
                Box::new(decoder)
            }
        };
        Ok(Self { decoder, input })
    }

    /// The number of compressed bytes that were read.
    pub(crate) fn position(&self) -> u64 {
        self.input.position.get()
    }

    /// Unpacks the next bytes into `piece`.
    ///
    /// # Errors
    /// If the file can't be read.
    pub(crate) fn next(&mut self, piece: &mut [u8]) -> io::Result<Unpacked> {
        loop {
            return match self.decoder.read(piece) {
                Ok(0) => Ok(Unpacked::End),
                Ok(read) => Ok(Unpacked::Bytes(read)),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Err(error) if self.input.has_failed.get() => Err(error),
                Err(error) => Ok(Unpacked::Damage(error)),
            };
        }
    }
}

impl<R: BufRead> Read for GzipMembers<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while let Some(member) = &mut self.0 {
            let read = member.read(buffer)?;
            if read > 0 || buffer.is_empty() {
                return Ok(read);
            }
            let has_ended = is_padding(member.get_mut())?;
            self.0 = self.0.take().filter(|_| !has_ended).map(|member| GzDecoder::new(member.into_inner()));
        }
        Ok(0)
    }
}

/// Whether only zeros are left. Zeros before other bytes are an error, since they may stand for a lost member.
fn is_padding(rest: &mut impl BufRead) -> io::Result<bool> {
    if rest.fill_buf()?.first().is_some_and(|byte| *byte != 0) {
        return Ok(false);
    }
    match rest.bytes().find(|byte| !matches!(byte, Ok(0))).transpose()? {
        Some(_) => Err(io::Error::other("found zeros instead of a gzip header")),
        None => Ok(true),
    }
}

impl Read for Input<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let InputState { position, has_failed } = &*self.state;
        let read = self.file.read_at(buffer, position.get());
        has_failed.set(read.is_err());
        read.inspect(|read| position.set(position.get() + *read as u64))
    }
}

/// Unpacks the first `len` bytes, as far as possible. Damage is reported when the whole file is unpacked.
pub(crate) fn head(file: &SourceFile, packing: Packing, len: u64) -> io::Result<Vec<u8>> {
    let (mut unpacking, mut bytes) = (Unpacking::new(file, packing)?, Vec::new());
    match (&mut unpacking.decoder).take(len).read_to_end(&mut bytes) {
        Err(error) if unpacking.input.has_failed.get() => Err(error),
        _ => Ok(bytes),
    }
}
