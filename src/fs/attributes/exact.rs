//! Answers `stat` with the size that its caller needs: an estimate at once, or the exact size after measuring the file.

use std::time::Instant;

use crate::fs::attributes::caching::Validity;
use crate::fs::attributes::callers::SizeNeed;
use crate::fs::attributes::sizes::PAGE;
use crate::fs::attributes::{Attributes, estimates, stat};
use crate::fs::call::Call;
use crate::fs::content::opening;
use crate::fs::error::{FsError, retry_if_transactions_changed};
use crate::fs::gaps;
use crate::fs::log_ends::program::is_named_tail;
use crate::fs::metrics::requests::{Requests, WaitsFor};
use crate::fs::mounted::Fs;
use crate::fs::names::node::{AllItem, Item, Node, RecordsKind};
use crate::fs::names::{current, unreadable};
use crate::fs::open_files::handles::Content;
use crate::fs::open_files::measuring::Measurable;
use crate::fs::open_files::waiting::IsWanted;
use crate::storage::files::OpenFile;
use crate::view::scope::{CHEAP_BYTES, Effort};

/// How much more of a file is downloaded after its caller has gone, at most.
const DOWNLOAD_STEP: u64 = 16 * 1024 * 1024;

/// A `stat` that is being answered.
pub(crate) struct Stat<'a> {
    pub(crate) caller: u32,
    pub(crate) ino: u64,
    /// The inodes of tails that the caller can read on.
    pub(crate) followed: &'a [u64],
    pub(crate) is_wanted: IsWanted<'a>,
}

/// If the source is too slow, a program that has had an exact size of the open file gets that again. An error would
/// end `tail -f`, and a smaller size would make it print the file anew.
pub(crate) fn stat_or_last(fs: &Fs, stat: &Stat<'_>) -> Result<Attributes, FsError> {
    let sizes = &fs.open_files.reported_sizes;
    let call = fs.call();
    match stat_as_needed(fs, &call, stat).and_then(|found| check_if_empty(fs, &call, stat, found)) {
        Ok(attributes) => Ok(sizes.answer_stat(stat.caller, attributes)),
        Err(error) if error.errno() == libc::ETIMEDOUT => {
            sizes.last_exact(stat.caller, stat.ino).ok_or(error)
        }
        Err(error) => Err(error),
    }
}

/// `tar` never opens an empty file, so the size is all that it learns of a partition that has lost its records.
fn check_if_empty(
    fs: &Fs,
    call: &Call<'_>,
    stat: &Stat<'_>,
    attributes: Attributes,
) -> Result<Attributes, FsError> {
    if attributes.size == 0 {
        let node = fs.names.inodes.get(stat.ino)?;
        if gaps::has_records(&node) && SizeNeed::of(stat.caller) == SizeNeed::Exact {
            gaps::check_listed(call, &node)?;
        }
    }
    Ok(attributes)
}

fn stat_as_needed(fs: &Fs, call: &Call<'_>, stat: &Stat<'_>) -> Result<Attributes, FsError> {
    let node = fs.names.inodes.get(stat.ino)?;
    let is_open = fs.names.inodes.opens(stat.ino) > 0;
    let mut attributes = unmeasured(fs, call, stat.ino, stat.followed).map_err(|error| {
        // The kernel looks the name up again, and then gets its stand-in.
        if !is_open && error.is_unreadable() { FsError::UnknownHandle } else { error }
    })?;
    if attributes.is_sized
        && node.unreadable().is_none()
        && estimates::stands_for_partition(call, &node).is_none()
    {
        return Ok(attributes);
    }
    let noted = |estimate| {
        fs.open_files.low_estimates.note(&node, &estimate);
        estimate
    };
    match SizeNeed::of(stat.caller) {
        SizeNeed::Streams | SizeNeed::Checks => {
            if !attributes.is_sized && !estimates::is_known_empty(call, &node) {
                attributes.size = PAGE;
            }
            Ok(attributes)
        }
        SizeNeed::Lists => Ok(noted(estimates::estimated(call, &node, attributes))),
        SizeNeed::ExactWhenOpen if !is_open => {
            Ok(noted(estimate_for_copy(fs, call, stat, &node, attributes)))
        }
        SizeNeed::ExactWhenOpen | SizeNeed::Exact => {
            // The partition may be back before the file is opened, and the program would copy a single byte.
            if let Some(unreadable) = node.unreadable() {
                return Err(unreadable::error_of(fs, call, unreadable));
            }
            if attributes.is_sized {
                return Ok(attributes);
            }
            attributes.set_size(exact_size(fs, call, stat, &node)?);
            attributes.lasting = Validity::Changing;
            Ok(attributes)
        }
    }
}

/// Answers a program that may copy as many bytes as it is told.
fn estimate_for_copy(
    fs: &Fs,
    call: &Call<'_>,
    stat: &Stat<'_>,
    node: &Node,
    attributes: Attributes,
) -> Attributes {
    let mut attributes = estimates::estimated(call, node, attributes);
    if !attributes.is_sized
        && attributes.size > 0
        && (gaps::has_records(node) || matches!(node, Node::Of(_, Item::Dump(_))))
    {
        attributes.size = estimates::with_room_for_compression(call, node, attributes.size);
        // An earlier answer may raise the estimate.
        attributes = fs.open_files.reported_sizes.answer_stat(stat.caller, attributes);
        fs.open_files.cut_copies.note_estimate(stat.caller, node, attributes.size);
    }
    attributes
}

/// Answers `stat` without measuring. `followed` are the inodes of tails that the caller can read on.
pub(crate) fn unmeasured(
    fs: &Fs,
    call: &Call<'_>,
    ino: u64,
    followed: &[u64],
) -> Result<Attributes, FsError> {
    let node = fs.names.inodes.get(ino)?;
    // The node of an open file is always current, except for a `tail` that the caller can't read on: there
    // `tail -F` has to notice the new file.
    let is_tail = matches!(&*node, Node::Of(_, Item::Records(records)) if records.kind == RecordsKind::Tail)
        && !followed.contains(&ino);
    // Only opening a stand-in asks a remote source again, since that may take the whole time limit.
    let is_offline = node.unreadable().is_some() && fs.source.read_cost().is_far();
    let is_current = || match node.unreadable() {
        Some(unreadable) => Ok(unreadable::error_of(fs, call, unreadable).is_unreadable()),
        None => current::is_current(call, &fs.open_files.handles, &node),
    };
    if (is_tail || fs.names.inodes.opens(ino) == 0) && !is_offline && !is_current()? {
        return Err(FsError::UnknownHandle);
    }
    let mut attributes = match stat::attributes(fs, call, ino, &node, Effort::Bytes(CHEAP_BYTES)) {
        Err(gone) => return stat_of_deleted(fs, call, ino, &node).ok_or(gone),
        Ok(attributes) => attributes,
    };
    // A small text is made at each open, and `stat` must give the size of the text that is being read.
    if fs.names.inodes.opens(ino) > 0
        && let Some(size) = fs.open_files.handles.len_of_bytes(ino)
    {
        attributes.set_size(Some(size));
    }
    Ok(attributes)
}

/// Returns the attributes of an open file whose source was deleted. The bytes stay readable while the file is open.
fn stat_of_deleted(fs: &Fs, call: &Call<'_>, ino: u64, node: &Node) -> Option<Attributes> {
    let (size, mtime) = match fs.open_files.handles.content_of(|handle| handle.ino == ino)? {
        Content::Source(file) => file.state().ok().map(|state| (Some(state.len), state.modified))?,
        Content::RecordFile(record_file, pinned) => {
            let (_, file) = pinned.last()?;
            (record_file.size(Effort::Bytes(CHEAP_BYTES)).ok()?, file.state().ok()?.modified)
        }
        _ => return None,
    };
    Some(Attributes::new(ino, size, mtime, fs.rights.owner_of(call, node)))
}

/// Finds the size of a file, however long that takes.
fn exact_size(fs: &Fs, call: &Call<'_>, stat: &Stat<'_>, node: &Node) -> Result<Option<u64>, FsError> {
    let handles = &fs.open_files.handles;
    let open = match node {
        _ if fs.names.inodes.opens(stat.ino) == 0 => None,
        // These files may grow, so their contents are renewed. The measurement must not pin their segments either.
        Node::Of(_, Item::Records(_) | Item::Dump(_)) | Node::OfAll(_, AllItem::Records(_)) => {
            fs.contents.shared_file(call, handles, node)?
        }
        _ => handles.content_of(|handle| handle.ino == stat.ino),
    };
    let content = open.map_or_else(|| opening::content(fs, call, stat.ino, node), Ok)?;
    match &content {
        Content::Bytes(text) => {
            return Ok(Some(fs.open_files.reported_sizes.promise(stat.caller, stat.ino, text)));
        }
        Content::Manifest(_) => return manifest_size(call, stat, &content).map(Some),
        _ if !fs.source.read_cost().is_far() => measure(fs, stat, &content)?,
        // A download runs in the request's own thread, so that it ends with its caller.
        _ => {
            let last = fs.open_files.reported_sizes.last_exact(stat.caller, stat.ino);
            download(fs, call, stat, node, &content, last.map_or(0, |last| last.size))?;
        }
    }
    // This adds the records that came meanwhile, or meets the error at which the measurement has ended.
    retry_if_transactions_changed(|| Ok(content.size(Effort::All)?))
}

/// Measures a file of a local source in the background.
fn measure(fs: &Fs, stat: &Stat<'_>, content: &Content) -> Result<(), FsError> {
    let (measurable, directory) = (Measurable::File(content.clone()), fs.data_directory_of(stat.ino));
    let measurement = fs.open_files.measuring.begin(stat.ino, &directory, measurable);
    let wait = |deadline| fs.waiting(stat.is_wanted).wait_for(&measurement, WaitsFor::Size, deadline);
    if wait(Some(Instant::now() + fs.options.measure_wait)) {
        return Ok(());
    }
    if fs.open_files.reported_sizes.last_exact(stat.caller, stat.ino).is_none() && (stat.is_wanted)() {
        tracing::warn!(
            ino = stat.ino,
            "measuring takes longer than measure_wait, and a program waits for the size; `topicfs index` avoids that"
        );
        if wait(None) {
            return Ok(());
        }
    }
    Err(given_up())
}

/// Downloads a file in steps from position `from` on, as long as the caller waits.
fn download(
    fs: &Fs,
    call: &Call<'_>,
    stat: &Stat<'_>,
    node: &Node,
    content: &Content,
    from: u64,
) -> Result<(), FsError> {
    let _wait = Requests::of_process().waits(WaitsFor::Size);
    let mut at = from + DOWNLOAD_STEP;
    while !content.read(call, at, 1)?.is_empty() {
        if !(stat.is_wanted)() {
            return Err(given_up());
        }
        if at == DOWNLOAD_STEP
            && node.is_log()
            && !fs.open_files.end_readers.contains(stat.ino)
            && is_named_tail(stat.caller)
        {
            let directory = node.directory_in_messages();
            tracing::warn!(
                "this `tail` downloads the whole log of {directory}; the file {directory}/tail has only the last records"
            );
        }
        at += DOWNLOAD_STEP;
    }
    Ok(())
}

/// Generates a manifest to its end, as long as the caller waits.
fn manifest_size(call: &Call<'_>, stat: &Stat<'_>, manifest: &Content) -> Result<u64, FsError> {
    let mut size = 0;
    while (stat.is_wanted)() {
        match manifest.read(call, size, usize::MAX)?.len() {
            0 => return Ok(size),
            len => size += len as u64,
        }
    }
    Err(given_up())
}

fn given_up() -> FsError {
    FsError::Source { path: "measuring a file".to_owned(), source: std::io::ErrorKind::TimedOut.into() }
}
