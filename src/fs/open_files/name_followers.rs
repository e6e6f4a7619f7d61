//! Lets `tail -F` print each record once.
//!
//! `tail -F` opens its name again now and then. If that is another file, or if its own one fails, it prints the new file from the start.
//! So the mount remembers how far each such program has read, and chooses the file that the name stands for in that program:
//!
//! | since its last read | it gets |
//! |---|---|
//! | nothing has happened to the records that it still needs | the file that it has open |
//! | they were compacted, or it has closed the file after an error | a file that begins with its next offset |
//! | the log was truncated or replaced | the file that all programs get, and the mount logs a warning |
//!
//! Another file can only begin between two records. So if a read ends within a record, the mount keeps the rest for the next ones.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;

use crate::caller::ThreadId;
use crate::fs::call::Call;
use crate::fs::error::FsError;
use crate::fs::names::node::{AllItem, Item, Node, PartitionKey};
use crate::fs::names::paths::path_of;
use crate::fs::open_files::handles::Handle;
use crate::log::gap::{Cause, Gap};
use crate::units::Offset;
use crate::view::caches::reply_bytes::ReplyBytes;
use crate::view::files::place::{LogChange, PlaceInLog};
use crate::view::scope::{CHEAP_BYTES, Effort};

/// The most bytes that are kept for the next reads of one file.
const MAX_REST_BYTES: usize = 4 << 20;

/// The names that programs follow, by the id of the thread and the path. They outlive their handles.
#[derive(Debug, Default)]
pub(crate) struct NameFollowers(Mutex<FollowedNames>);

type FollowedNames = HashMap<ThreadId, HashMap<String, FollowedFile>>;

/// The file from which a program prints a name.
#[derive(Debug, Clone)]
struct FollowedFile {
    /// `None` once the program has closed the file.
    handle: Option<Arc<Handle>>,
    /// The next offsets that the program needs. `None` if they are unknown.
    places: Option<Vec<PlaceInLog>>,
    /// The position at which the last read has ended, and the bytes from there to the next known place.
    rest: (u64, Bytes),
    has_failed_read: bool,
}

/// Says how a program goes on with a name that it follows.
#[derive(Debug)]
pub(crate) enum Course {
    /// With the file that it has open.
    ReadsOn(Arc<Handle>),
    /// With a new file that begins at these places.
    Resumes(Vec<PlaceInLog>),
    /// With the file that all programs get.
    StartsOver,
}

impl NameFollowers {
    /// Returns how the thread `caller` goes on with the name of `node`. `None` unless it follows that name.
    pub(crate) fn course(&self, call: &Call<'_>, caller: ThreadId, node: &Node) -> Option<Course> {
        let is_follower = node.is_growing() && self.0.lock().contains_key(&caller);
        let path = is_follower.then(|| path_of(call, node))??;
        let FollowedFile { handle, places, .. } = self.0.lock().get(&caller)?.get(&path)?.clone();
        let judged = places.clone().or_else(|| Some(handle.as_ref()?.content.first_places()));
        // In an outage, nothing is known to have changed.
        let change = match call.change_at(&judged.unwrap_or_default()) {
            Ok(change) => change,
            Err(error) if error.is_outdated() => LogChange::Rewritten,
            Err(_) => LogChange::Harmless,
        };
        let can_read_on = |handle: &Arc<Handle>| {
            let measure = || Ok(handle.content.size(Effort::Bytes(CHEAP_BYTES))?);
            let is_untouched =
                change == LogChange::Harmless || change == LogChange::Compacted && places.is_none();
            is_untouched && !call.retry_if_source_changed(measure).is_err_and(|error| error.is_outdated())
        };
        Some(match (handle.filter(can_read_on), places) {
            (Some(handle), _) => Course::ReadsOn(handle),
            (None, Some(places)) if change != LogChange::Rewritten => Course::Resumes(places),
            (None, _) => Course::StartsOver,
        })
    }

    /// Notes that the opener of a handle prints a name from it now. `places` say where the file begins, if it prints all of it.
    pub(crate) fn follow(&self, call: &Call<'_>, handle: &Arc<Handle>, places: Option<Vec<PlaceInLog>>) {
        let Some(path) = path_of(call, &handle.node) else { return };
        let path = handle.opener.followed_path.get_or_init(|| path).clone();
        let file = FollowedFile {
            handle: Some(handle.clone()),
            places,
            rest: Default::default(),
            has_failed_read: false,
        };
        self.0.lock().entry(handle.opener.thread).or_default().insert(path, file);
    }

    /// Reads an open file. If a program prints a name from it, the result may also be short because it ends at a known place.
    pub(crate) fn read(
        &self,
        call: &Call<'_>,
        handle: &Handle,
        at: u64,
        len: usize,
    ) -> Result<ReplyBytes, FsError> {
        let content = &handle.content;
        let kept = self.with_file(handle, |file| std::mem::take(&mut file.rest));
        let Some((kept_at, mut rest)) = kept else { return content.read(call, at, len) };
        let out = if kept_at == at && !rest.is_empty() {
            ReplyBytes::from(rest.split_to(len.min(rest.len())).to_vec())
        } else {
            let out = content.read(call, at, len)?;
            let end = at + out.len() as u64;
            let wanted = Some(content.len_to_place(end)).filter(|len| (1..=MAX_REST_BYTES).contains(len));
            // The program's next read meets an error itself.
            let ahead = wanted.and_then(|len| content.read(call, end, len).ok()).unwrap_or_default();
            rest = Vec::from_iter(ahead.iter()).concat().into();
            out
        };
        self.with_file(handle, |file| file.rest = (at + out.len() as u64, rest));
        Ok(out)
    }

    /// Whether the opener of a handle prints a name from it.
    pub(crate) fn is_printed(&self, handle: &Handle) -> bool {
        self.with_file(handle, |_| ()).is_some()
    }

    /// Notes a failed read of a handle. Returns whether a name is printed from it, and no read has failed before.
    pub(crate) fn note_first_failure(&self, handle: &Handle) -> bool {
        self.with_file(handle, |file| std::mem::replace(&mut file.has_failed_read, true)) == Some(false)
    }

    /// Returns the handle from which the thread `caller` prints an inode.
    pub(crate) fn handle_of(&self, caller: ThreadId, ino: u64) -> Option<Arc<Handle>> {
        let names = self.0.lock();
        let mut handles = names.get(&caller)?.values().filter_map(|file| file.handle.as_ref());
        handles.find(|handle| handle.ino == ino).cloned()
    }

    /// Notes how far a handle is read. `end` is `None` if the program will read on within a block before it looks at the file again.
    pub(crate) fn note_position(&self, handle: &Arc<Handle>, end: Option<u64>) {
        let places = end.and_then(|end| handle.content.places_at(end));
        self.with_file(handle, |file| {
            file.handle = Some(handle.clone());
            file.places = places;
        });
    }

    pub(in crate::fs) fn released(&self, handle: &Handle) {
        // The result may close files when it is dropped, which must not happen under the lock.
        self.with_file(handle, |file| {
            file.rest = Default::default();
            file.handle.take()
        });
    }

    /// Drops the names of programs that have ended.
    pub(in crate::fs) fn forget_ended(&self) {
        self.0.lock().retain(|thread, _| thread.exists());
    }

    /// Calls `work` if the opener of a handle prints a name from it, and not from a later one.
    fn with_file<T>(&self, handle: &Handle, work: impl FnOnce(&mut FollowedFile) -> T) -> Option<T> {
        let path = handle.opener.followed_path.get()?;
        let mut names = self.0.lock();
        let file = names.get_mut(&handle.opener.thread)?.get_mut(path)?;
        file.handle.as_ref().is_some_and(|own| own.number == handle.number).then(|| work(file))
    }
}

/// Returns the growing file `node`, but beginning at these places. Other partitions begin with their first records.
///
/// # Errors
/// If a partition can't be listed.
pub(crate) fn resumed(call: &Call<'_>, mut node: Node, places: &[PlaceInLog]) -> Result<Node, FsError> {
    let by_label =
        HashMap::<_, _>::from_iter(places.iter().map(|place| (place.partition.label.as_str(), place.offset)));
    let start_in = |key: &PartitionKey| -> Result<Offset, FsError> {
        let log_start = call.partition(key)?.start()?;
        Ok(by_label.get(&*key.label).map_or(log_start, |next| log_start.max(*next)))
    };
    let starts = call.partitions_in(&node).iter().map(start_in).collect::<Result<Arc<[Offset]>, _>>()?;
    match (&mut node, starts.first()) {
        (Node::Of(_, Item::Records(records)), Some(start)) => records.start = *start,
        (Node::OfAll(_, AllItem::Records(records)), _) => records.starts = starts,
        _ => {}
    }
    Ok(node)
}

/// Logs what a program repeats when it changes to a file that begins at `starts`. Returns what it misses.
pub(crate) fn report_change(
    call: &Call<'_>,
    caller: ThreadId,
    node: &Node,
    course: &Course,
    starts: &[PlaceInLog],
) -> Vec<Gap> {
    let path = path_of(call, node).unwrap_or_default();
    let Course::Resumes(places) = course else {
        tracing::warn!(
            "{path} has become another file, so `tail -F` (pid {caller}) prints it from its start, and will print records again if it has them; `cat follow` never does"
        );
        return Vec::new();
    };
    if node.format().is_some_and(|format| !format.header().is_empty()) {
        tracing::warn!(
            "{path} has become another file, so `tail -F` (pid {caller}) prints its header row again"
        );
    }
    let deleted = |(place, start): (&PlaceInLog, &PlaceInLog)| {
        let (partition, from, to) = (&place.partition.name, place.offset, start.offset);
        let text = format!(
            "the offsets {from}..{to} of {partition} were deleted before `tail -F` (pid {caller}) read them"
        );
        Gap::at(path.as_ref(), Cause::OutOfRange, text)
    };
    places.iter().zip(starts).filter(|(place, start)| place.offset < start.offset).map(deleted).collect()
}
