//! Lists the keys in `by-key`, page by page.

use std::ffi::OsString;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::fs::call::Call;
use crate::fs::error::FsError;
use crate::fs::names::grammar::{README, RecordForm};
use crate::fs::names::inodes::{Entry, Inodes};
use crate::fs::names::key_names;
use crate::fs::names::node::{AllItem, Item, Node, PartitionKey, ROOT_INO};
use crate::view::find::key_list::{KeysAt, LiveKey};
use crate::view::find::key_search;
use crate::view::formats::format::Formats;
use crate::view::records::partition_view::PartitionView;

/// How many keys are looked up at once. An open directory keeps only their names in memory. The partitions of a topic
/// share this number.
const PAGE: usize = 1 << 14;

/// Smaller cookies are used for `.`, `..` and `README.txt`.
const FIRST_COOKIE: u64 = 4;

/// The bits of a cookie that number the keys with the same prefix. The other bits are the upper bits of the key's hash.
const ORDINAL_BITS: u32 = 7;

/// Returns all names in `by-key` of a partition or a topic.
pub(super) fn names(call: &Call<'_>, directory: &Node) -> Result<Vec<(OsString, Node)>, FsError> {
    let mut names = vec![(README.into(), readme(directory))];
    if directory.topic().is_some_and(|topic| call.lists_keys(topic)) {
        names.extend(KeyListing::new(call, directory)?.names()?);
    }
    Ok(names)
}

fn readme(directory: &Node) -> Node {
    match directory {
        Node::Of(key, _) => Node::Of(key.clone(), Item::ByKeyReadme),
        Node::OfAll(key, _) => Node::OfAll(key.clone(), AllItem::ByKeyReadme),
        _ => Node::Readme,
    }
}

/// The keys of one or several partitions at one moment, listed page by page.
#[derive(Debug)]
pub struct KeyListing {
    directory: Node,

    formats: Arc<Formats>,
    parts: Vec<Part>,
    page: Mutex<Option<Arc<Page>>>,
}

/// A partition in the listing.
#[derive(Debug)]
struct Part {
    key: PartitionKey,
    view: Arc<PartitionView>,
    at: KeysAt,
}

/// Some entries of the listing, sorted by cookie.
#[derive(Debug)]
struct Page {
    /// The hash at which the page begins, and the one at which the next page begins.
    from: u64,
    next: Option<u64>,
    /// Each entry with its cookie.
    entries: Vec<(u64, Entry)>,
}

/// Some keys with their files, sorted by hash, and the hash at which the next keys begin.
type LiveKeys = (Vec<(LiveKey, Node)>, Option<u64>);

impl KeyListing {
    /// Returns the current keys of the partition or the topic that has the directory `by-key`.
    ///
    /// # Errors
    /// If the source can't be read, or if building an index fails.
    pub(crate) fn new(call: &Call<'_>, directory: &Node) -> Result<Self, FsError> {
        let part = |key: PartitionKey| {
            let snapshot = call.snapshot(&key)?;
            Ok(Part { at: snapshot.keys_at()?, view: snapshot.view().clone(), key })
        };
        let keys = call.partitions_in(directory);
        let snapshots = keys.iter().map(|key| call.snapshot(key)).collect::<Result<Vec<_>, _>>()?;
        key_search::prepare_look_ups(&Vec::from_iter(snapshots.iter().map(|snapshot| &**snapshot)))?;
        let parts = keys.into_iter().map(part).collect::<Result<_, FsError>>()?;
        let formats = call.options.formats.clone();
        Ok(Self { directory: directory.clone(), formats, parts, page: Mutex::default() })
    }

    /// Calls `add` with the entries after `cookie` until it returns true.
    ///
    /// # Errors
    /// If the source can't be read.
    pub fn read(
        &self,
        inodes: &Inodes,
        cookie: u64,
        add: &mut dyn FnMut(u64, &Entry) -> bool,
    ) -> Result<(), FsError> {
        let own = [
            (".", inodes.number(&self.directory), true),
            ("..", ROOT_INO, true),
            (README, inodes.number(&readme(&self.directory)), false),
        ];
        for (number, (name, ino, is_dir)) in (1..).zip(own).filter(|(number, _)| *number > cookie) {
            if add(number, &Entry { ino, name: name.into(), is_dir }) {
                return Ok(());
            }
        }
        let mut from = Some(cookie.saturating_sub(FIRST_COOKIE) >> ORDINAL_BITS << place_shift());
        while let Some(first) = from {
            let page = self.page(inodes, first)?;
            let skip = page.entries.partition_point(|(at, _)| *at <= cookie);
            for (at, entry) in page.entries.iter().skip(skip) {
                if add(*at, entry) {
                    return Ok(());
                }
            }
            from = page.next;
        }
        Ok(())
    }

    /// Returns all keys with their names and files.
    fn names(&self) -> Result<Vec<(OsString, Node)>, FsError> {
        let (mut names, mut from) = (Vec::new(), Some(0));
        while let Some(first) = from {
            let (keys, next) = self.live_keys(first)?;
            names.extend(keys.into_iter().map(|(live, node)| (self.name(&live).into(), node)));
            from = next;
        }
        Ok(names)
    }

    /// Returns the next keys from the hash `first` on. A key in several partitions is listed once.
    fn live_keys(&self, first: u64) -> Result<LiveKeys, FsError> {
        let (mut found, mut next): (Vec<(LiveKey, Node)>, Option<u64>) = (Vec::new(), None);
        for part in &self.parts {
            let page = part.view.snapshot(part.key.isolation)?.live_keys(
                &part.at,
                first,
                PAGE / self.parts.len(),
                place,
            )?;
            let page_next = page.next.map(|next| place(next) << place_shift());
            next = [next, page_next].into_iter().flatten().min();
            found.extend(page.keys.into_iter().map(|live| {
                let node = part.node(&live);
                (live, node)
            }));
        }
        // Partitions return pages of different length. Beyond the shortest one, keys are missing, so they come with the
        // next page.
        found.retain(|(live, _)| next.is_none_or(|next| live.hash < next));
        found.sort_by_key(|(live, _)| live.hash);
        found.dedup_by_key(|(live, _)| live.hash);
        Ok((found, next))
    }

    /// Returns a page that contains the keys from the hash `first` on. It may begin earlier.
    fn page(&self, inodes: &Inodes, first: u64) -> Result<Arc<Page>, FsError> {
        let mut kept = self.page.lock();
        let holds = |page: &&Arc<Page>| page.from <= first && page.next.is_none_or(|next| first < next);
        if let Some(page) = kept.as_ref().filter(holds) {
            return Ok(page.clone());
        }
        let (keys, next) = self.live_keys(first)?;
        let mut entries: Vec<(u64, Entry)> = Vec::with_capacity(keys.len());
        let (mut last_place, mut ordinal) = (None, 0);
        for (live, node) in &keys {
            ordinal = if last_place == Some(place(live.hash)) { ordinal + 1 } else { 0 };
            last_place = Some(place(live.hash));
            // Only keys made for this purpose collide so often. The rest of them is left out.
            if ordinal >> ORDINAL_BITS == 0 {
                let cookie = (place(live.hash) << ORDINAL_BITS | ordinal) + FIRST_COOKIE;
                let (ino, name) = (inodes.number(node), self.name(live).into());
                entries.push((cookie, Entry { ino, name, is_dir: false }));
            }
        }
        let page = Arc::new(Page { from: first, next, entries });
        *kept = Some(page.clone());
        Ok(page)
    }

    fn name(&self, live: &LiveKey) -> String {
        key_names::build(&live.key, &self.formats)
    }
}

impl Part {
    /// Returns the file of a key's latest value.
    fn node(&self, live: &LiveKey) -> Node {
        let generation = self.view.partition.generation();
        Node::Of(self.key.clone(), Item::Record(live.offset, RecordForm::Value, generation))
    }
}

/// Returns the upper bits of a key's hash, as many as fit in a cookie of 63 bits.
const fn place(number: u64) -> u64 {
    number >> place_shift()
}

const fn place_shift() -> u32 {
    ORDINAL_BITS + 2
}
