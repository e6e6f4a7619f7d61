//! Prints the records of `cat` and `tail` as an Arrow stream.

use std::io::{self, IsTerminal as _};

use anyhow::ensure;

use super::args::PrintArgs;
use super::choice::report_filter;
use super::output::{self, Stdout};
use crate::fs::mounted::Fs;
use crate::jobs::bookmark::Bookmark;
use crate::jobs::stream::{self, Lanes, Request, column_types};
use crate::query::columns::{ArrowStream, Types};

/// Returns whether the stream has all records. Otherwise its end makes a reader fail, unless there is a bookmark.
pub(super) fn print(
    fs: &Fs,
    request: &Request<'_>,
    bookmark: Option<Bookmark>,
    print: &PrintArgs,
    mut types: Types,
) -> anyhow::Result<bool> {
    for (topic, ids) in &types.latest_ids {
        fs.of_topic(topic).schemas.adopt_latest_ids(ids);
    }
    let lanes = Lanes::of(request.files);
    if request.files.iter().any(|file| file.is_decoded) {
        // This search also judges records that the stream leaves out, so it counts its failures apart.
        let condition = &print.choice.condition()?;
        types = column_types::find(&fs.opened, &Request { condition, ..*request }, &lanes, types)?;
    }
    let mut out = ArrowStream::new(&types, Stdout)?;
    let has_bookmark = bookmark.is_some();
    // No row may wait for later ones, or behind a bookmark.
    let flushes = request.follows || has_bookmark;
    let mut sink = |_, rows: &[u8]| out.add(rows).and_then(|()| if flushes { out.flush() } else { Ok(()) });
    let outcome =
        stream::run(&fs.opened, &Request { types: Some(&types), ..*request }, lanes, bookmark, &mut sink)?;
    let is_whole = report_filter(request.condition) && outcome.is_whole;
    // The bookmark has moved past these rows, so a reader that refused them would never get them.
    if is_whole || has_bookmark {
        out.finish()?;
    } else {
        out.flush()?;
    }
    Ok(is_whole)
}

pub(super) fn prepare() -> anyhow::Result<()> {
    ensure!(!io::stdout().is_terminal(), "--format arrow is binary; send it to a file or a program");
    output::widen_pipe();
    Ok(())
}
