//! Warns of `.csv` and `.tsv` files that Python and databases can't load: with bytes that are not UTF-8, or with a
//! zero byte.
//!
//! The check looks at the bytes that a reader gets. So it names only records that are in the file, whichever kind of
//! file that is.

use std::path::Path;

use lru::LruCache;
use parking_lot::Mutex;

use crate::fs::call::Call;
use crate::fs::names::node::Node;
use crate::fs::open_files::handles::Content;
use crate::log::problem::{Kind, Problem};
use crate::storage::bounded;
use crate::units::Position;
use crate::view::formats::format::Format;
use crate::view::formats::table_text::{self, Field};

/// The number of files whose warning is kept. A file that was dropped is reported again.
const KEPT_FILES: usize = 256;
/// How far the beginning of a line is searched, in bytes before the read: first a little, then as far as brokers let
/// records grow.
const LOOK_BACK: [u64; 3] = [0, 16 << 10, 16 << 20];

/// The warning of each file that has one.
#[derive(Debug)]
pub(crate) struct NotText(Mutex<LruCache<Node, Problem>>);

impl Default for NotText {
    fn default() -> Self {
        Self(Mutex::new(bounded::lru(KEPT_FILES)))
    }
}

impl NotText {
    /// Returns one note for each file.
    pub(crate) fn notes(&self) -> Vec<Problem> {
        self.0.lock().iter().rev().map(|(_, note)| note.clone()).collect()
    }

    /// Checks the bytes that were read at position `at` of a file. Warns of the first record that is no text. Without
    /// `content`, each piece must begin with a record.
    pub(crate) fn check<'a>(
        &self,
        call: &Call<'_>,
        node: &Node,
        content: Option<&Content>,
        at: u64,
        pieces: impl Iterator<Item = &'a [u8]>,
    ) {
        let Some(format @ (Format::Csv | Format::Tsv)) = node.format() else { return };
        if self.0.lock().contains(node) {
            return;
        }
        let mut start = at;
        for piece in pieces {
            if let Some(bad) = table_text::first_bad_byte(piece, start == 0) {
                let field = field_at(call, content, format, start, &piece[..=bad]);
                return self.warn(call, node, format, start + bad as u64, piece[bad], field);
            }
            start += piece.len() as u64;
        }
    }

    fn warn(
        &self,
        call: &Call<'_>,
        node: &Node,
        format: Format,
        position: u64,
        byte: u8,
        field: Option<Field>,
    ) {
        let directory = node.directory_in_messages();
        let column = field.map_or("value", |field| field.column);
        let record = field.map_or_else(|| format!("byte {position}"), |field| field.to_string());
        let fault = if byte == 0 { "has a zero byte" } else { "is not UTF-8" };
        let cause = format!(
            "{record} {fault}, so databases may refuse this .{} file. Use -o {column}=base64, or .jsonl",
            call.formats().extension(format)
        );
        let note = Problem::of_file(Path::new(&directory), Kind::NotText, &cause).at(Position(position), 1);
        let note = Problem { offset: field.map(|field| field.offset), ..note };
        if self.0.lock().put(node.clone(), note).is_none() {
            tracing::warn!("{directory}: {cause}");
        }
    }
}

/// Returns the field in which `piece` ends. It was read at position `at`.
fn field_at(
    call: &Call<'_>,
    content: Option<&Content>,
    format: Format,
    at: u64,
    piece: &[u8],
) -> Option<Field> {
    // A stream can't be read again, and its reads begin with a record.
    let Some(content) = content.filter(|content| !matches!(content, Content::Follow(_))) else {
        return table_text::last_field(format, piece, true);
    };
    LOOK_BACK.into_iter().find_map(|distance| {
        let from = at.saturating_sub(distance);
        let before = content.read(call, from, usize::try_from(at - from).ok()?).ok()?;
        let bytes = before.iter().chain([piece]).collect::<Vec<_>>().concat();
        table_text::last_field(format, &bytes, from == 0)
    })
}
