//! Writes the text of one file after the other, for `cat`, `head` and `tail`.

use std::io;

use super::args::PrintArgs;
use super::pretty;
use crate::fs::mounted::Fs;
use crate::fs::names::node::Node;
use crate::view::formats::format::Format;

pub(super) struct FilePrinter<'a> {
    fs: &'a Fs,
    out: pretty::Output<'a>,
    /// Whether the files form one table, which gets only the first header.
    pub(super) is_one_table: bool,
    has_header: bool,
    /// The bytes that each file of the current stream has had.
    lens: Vec<u64>,
}

impl<'a> FilePrinter<'a> {
    pub(super) fn new(fs: &'a Fs, print: &PrintArgs) -> Self {
        let (out, is_one_table) = (print.output(&fs.opened), print.is_one_table(fs.formats()));
        Self { fs, out, is_one_table, has_header: false, lens: Vec::new() }
    }

    pub(super) fn write(&mut self, bytes: &[u8], begins_file: bool) -> io::Result<()> {
        let is_repeated = begins_file && self.is_one_table && self.has_header;
        let header = if is_repeated { Format::Csv.header() } else { b"" };
        self.has_header |= !bytes.is_empty();
        self.out.write_all(bytes.strip_prefix(header).unwrap_or(bytes))
    }

    pub(super) fn begin_stream(&mut self) {
        self.lens.clear();
    }

    /// Takes a call of a stream's sink. `node` is the file with this number.
    pub(super) fn write_streamed(&mut self, file: usize, node: &Node, bytes: &[u8]) -> io::Result<()> {
        self.lens.resize(self.lens.len().max(file + 1), 0);
        let at = self.lens[file];
        self.lens[file] += bytes.len() as u64;
        self.fs.not_text.check(&self.fs.call(), node, None, at, std::iter::once(bytes));
        self.write(bytes, at == 0)
    }
}
