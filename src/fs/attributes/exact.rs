//! Answers `stat` with the size that its caller needs: an estimate at once, or the exact size after measuring the file.

use std::sync::Arc;

use crate::caller::Caller;
use crate::fs::attributes::caching::Validity;
use crate::fs::attributes::callers::{Purpose, SizeNeed, has_no_input_file};
use crate::fs::attributes::forecast::Forecast;
use crate::fs::attributes::measuring::SizeRequest;
use crate::fs::attributes::profiles::Sampling;
use crate::fs::attributes::sizes::PAGE;
use crate::fs::attributes::{Attributes, estimates, stat};
use crate::fs::call::Call;
use crate::fs::error::FsError;
use crate::fs::gaps;
use crate::fs::log_ends::program::is_named_tail;
use crate::fs::mounted::Fs;
use crate::fs::names::node::{ControlFile, Item, Node, RecordsKind};
use crate::fs::names::tails::begins_at_opening;
use crate::fs::names::{current, unreadable};
use crate::fs::open_files::handles::{Content, Handle};
use crate::storage::files::OpenFile;
use crate::view::scope::{CHEAP_BYTES, Effort};

/// The smallest estimate for a copy if it may be far too low. A program that only looks at the start of a file must not seem to stop there.
const MIN_UNSURE_BYTES: u64 = 1 << 20;

/// A `stat` that is being answered.
pub(crate) struct Stat<'a> {
    pub(crate) caller: &'a Caller,
    pub(crate) ino: u64,
    pub(crate) purpose: Purpose,
    /// The inodes of tails that the caller can read on.
    pub(crate) followed: &'a [u64],
}

/// If the source is too slow, a program that has had an exact size of the open file gets that again. An error would
/// end `tail -f`, and a smaller size would make it print the file anew.
pub(crate) fn stat_or_last(fs: &Fs, stat: &Stat<'_>) -> Result<Attributes, FsError> {
    let sizes = &fs.open_files.reported_sizes;
    let call = fs.call();
    match stat_as_needed(fs, &call, stat).and_then(|found| check_if_empty(fs, &call, stat, found)) {
        Ok(attributes) => Ok(sizes.answer_stat(stat.caller.thread(), attributes)),
        Err(error) if matches!(error, FsError::SizeOverdue) || error.is_unanswered() => {
            sizes.last_exact(stat.caller.thread(), stat.ino).ok_or(error)
        }
        Err(error) => Err(error),
    }
}

/// `tar` never opens an empty file, so nothing else would name the loss of all records to a user who skips faults.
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
    // When `follow` ends, `tar` would fill the disk with zeros, up to the size of the open file.
    if node.follow_start().is_some() && SizeNeed::of(stat.caller) == SizeNeed::Exact {
        return Err(FsError::refused("`follow` never ends, so it has no exact size: use `log` or a range"));
    }
    let is_open = fs.names.inodes.opens(stat.ino) > 0;
    let mut attributes = unmeasured(fs, call, stat.ino, stat.followed).map_err(|error| {
        // The kernel looks the name up again, and then gets its stand-in.
        if !is_open && error.is_unreadable() { FsError::Renewed } else { error }
    })?;
    if attributes.is_sized
        && node.unreadable().is_none()
        && estimates::stands_for_partition(call, &node).is_none()
    {
        return Ok(attributes);
    }
    let noted = |estimate| {
        fs.open_files.estimates.note_shown(&node, &estimate);
        estimate
    };
    match need_of(fs, stat, is_open) {
        SizeNeed::ExactOrNone if attributes.is_sized => Ok(attributes),
        SizeNeed::ExactOrNone => Err(FsError::NoAttribute),
        SizeNeed::Streams | SizeNeed::Checks => {
            if !attributes.is_sized && !estimates::is_known_empty(call, &node) {
                attributes.size = PAGE;
            }
            Ok(attributes)
        }
        SizeNeed::Lists => Ok(noted(estimate_for_listing(fs, call, &node, attributes))),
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

/// Returns the size that this call of a program needs.
fn need_of(fs: &Fs, stat: &Stat<'_>, is_open: bool) -> SizeNeed {
    let is_own =
        |handle: &Handle| handle.ino == stat.ino && handle.opener.is_watched_in(stat.caller.thread());
    let has_open = || fs.open_files.handles.first(is_own).is_some();
    let is_report = |node: Arc<Node>| {
        matches!(*node, Node::Of(_, Item::Problems) | Node::ControlFile(ControlFile::Problems))
    };
    match SizeNeed::of(stat.caller) {
        // `[ -s problems ]` asks whether there are any.
        SizeNeed::Checks if fs.names.inodes.get(stat.ino).is_ok_and(is_report) => SizeNeed::Exact,
        SizeNeed::ExactOrNone if has_open() => SizeNeed::ExactOrNone,
        _ if stat.purpose == Purpose::SeekFromEnd => SizeNeed::Exact,
        // With `less < log`, a shell has opened the file.
        SizeNeed::ExactOrNone if is_open && !has_no_input_file(stat.caller) => SizeNeed::Exact,
        SizeNeed::ExactOrNone => SizeNeed::Checks,
        need => need,
    }
}

fn exact_size(fs: &Fs, call: &Call<'_>, stat: &Stat<'_>, node: &Node) -> Result<Option<u64>, FsError> {
    SizeRequest { fs, call, node, caller: stat.caller, ino: stat.ino }.answer()
}

/// Answers a program that shows sizes. It downloads no records.
pub(crate) fn estimate_for_listing(
    fs: &Fs,
    call: &Call<'_>,
    node: &Node,
    attributes: Attributes,
) -> Attributes {
    let forecast = (!attributes.is_sized).then(|| Forecast::for_listing(fs, call, node)).flatten();
    estimate_from(fs, call, node, attributes, forecast)
}

fn estimate_from(
    fs: &Fs,
    call: &Call<'_>,
    node: &Node,
    attributes: Attributes,
    forecast: Option<Forecast>,
) -> Attributes {
    if forecast.is_some() {
        fs.open_files.reported_sizes.forget_guesses(attributes.ino);
    }
    estimates::estimated(call, node, attributes, forecast.map(Forecast::generous_size))
}

/// Answers a program that may copy as many bytes as it is told.
fn estimate_for_copy(
    fs: &Fs,
    call: &Call<'_>,
    stat: &Stat<'_>,
    node: &Node,
    mut attributes: Attributes,
) -> Attributes {
    let may_be_large = gaps::has_records(node) || matches!(node, Node::Of(_, Item::Dump(_)));
    // `tail` comes here only for the check of permissions in `open`, and may open thousands of files.
    if attributes.is_sized || !may_be_large || is_named_tail(stat.caller) {
        return estimates::estimated(call, node, attributes, None);
    }
    let forecast = Forecast::of(fs, call, node, Sampling::Anywhere);
    attributes.set_size(forecast.and_then(|forecast| finish_measuring(fs, call, stat, node, forecast)));
    attributes = estimate_from(fs, call, node, attributes, forecast);
    if attributes.is_sized || attributes.size == 0 {
        return attributes;
    }
    let has_known_offsets =
        node.is_log() || begins_at_opening(node) || matches!(node, Node::Of(_, Item::Records(_)));
    let least = if forecast.is_some() && has_known_offsets { 0 } else { MIN_UNSURE_BYTES };
    // With an odd number of pages, larger reads don't end at the estimate by chance. See `cut_copies`.
    attributes.size = attributes.size.max(least) | PAGE;
    // An earlier answer may raise the estimate.
    attributes = fs.open_files.reported_sizes.answer_stat(stat.caller.thread(), attributes);
    fs.open_files.estimates.note_for_copy(stat.caller.thread(), node, attributes.size);
    attributes
}

/// Returns the exact size of a file of which little is left to measure. So `wc -c` also prepares the copy of a log that grows.
fn finish_measuring(
    fs: &Fs,
    call: &Call<'_>,
    stat: &Stat<'_>,
    node: &Node,
    forecast: Forecast,
) -> Option<u64> {
    // Nothing grows in a bucket, but only a read tells that its last segment has no more records.
    let was_measured = call.source.has_far_files() && fs.open_files.reported_sizes.exact(stat.ino).is_some();
    let is_cheap = forecast.measured > 0 && (was_measured || forecast.rest_stored <= CHEAP_BYTES);
    is_cheap.then(|| exact_size(fs, call, stat, node).ok())??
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
        return Err(FsError::Renewed);
    }
    let mut attributes = match stat::attributes(fs, call, ino, &node, Effort::Bytes(CHEAP_BYTES)) {
        Err(gone) => return stat_of_deleted(fs, call, ino, &node).ok_or(gone),
        Ok(attributes) => attributes,
    };
    take_size_of_open_text(fs, &mut attributes);
    Ok(attributes)
}

/// A small text is made at each open, and the kernel must get the size of the text that is being read.
pub(crate) fn take_size_of_open_text(fs: &Fs, attributes: &mut Attributes) {
    if fs.names.inodes.opens(attributes.ino) > 0
        && let Some(size) = fs.open_files.handles.len_of_bytes(attributes.ino)
    {
        attributes.set_size(Some(size));
    }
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
