//! `by-key`: looks up records by their keys.
//!
//! The latest value of a key is the same file as that record in `by-offset`. With `by_key.listed` the directory lists
//! each key that has a value. Files with an extension are not listed, since they show the same records again.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::fs::content::RecordContent;
use crate::fs::error::FsError;
use crate::fs::names::grammar::RecordForm;
use crate::fs::names::inodes::Inodes;
use crate::fs::names::key_names;
use crate::fs::names::node::{AllItem, AllKey, Item, KeyRecords, Node, PartitionKey, ROOT_INO};
use crate::fs::open_files::handles::Entry;
use crate::fs::request::Request;
use crate::view::format::Formats;
use crate::view::key_history::KeyHistory;
use crate::view::key_list::{KeysAt, LiveKey};
use crate::view::keys::SearchedKey;
use crate::view::partition_view::PartitionView;

pub(in crate::fs) const README: &str = "README.txt";
/// How many keys are looked up at once. An open directory keeps only their names in memory. The partitions of a topic
/// share this number.
const PAGE: usize = 1 << 14;
/// Smaller cookies are used for `.`, `..` and `README.txt`.
const FIRST_COOKIE: u64 = 4;
/// The bits of a cookie that number the keys with the same prefix. The other bits are the upper bits of the key's hash.
const ORDINAL_BITS: u32 = 7;

impl Request<'_> {
    /// Returns the node for a name in `by-key`.
    pub(in crate::fs) fn by_key_child(&self, key: &PartitionKey, name: &OsStr) -> Result<Node, FsError> {
        let of = |item| Node::Of(key.clone(), item);
        if name == README {
            return Ok(of(Item::ByKeyReadme));
        }
        let (named, form) = key_names::parse(name.as_bytes(), self.formats()).ok_or(FsError::NotFound)?;
        let is_match = |key: &[u8]| named.is(key);
        let wanted = SearchedKey::new(named.hash(), &is_match);
        match form {
            // A batch may contain records with other keys, too.
            RecordForm::Rendered(format) if format.is_of_batches() => Err(FsError::NotFound),
            RecordForm::Rendered(format) => {
                let snapshot = self.snapshot(key)?;
                let found = snapshot.range_of_key(wanted)?.ok_or(FsError::NotFound)?;
                let (start, end) = (found.offsets.start, found.offsets.end);
                let generation = snapshot.generation()?;
                Ok(of(Item::KeyRecords(KeyRecords { key: found.key, format, start, end, generation })))
            }
            RecordForm::Value | RecordForm::Key | RecordForm::Json => self.latest(key, wanted, form),
        }
    }

    /// Whether `by-key` lists the keys of a topic.
    pub(in crate::fs) fn lists_keys(&self, topic: &str) -> bool {
        self.of_topic(topic).options.by_key_listed
    }

    /// Returns the file of a key's latest record. If that is a tombstone, the file of its value doesn't exist.
    fn latest(&self, key: &PartitionKey, wanted: SearchedKey<'_>, form: RecordForm) -> Result<Node, FsError> {
        let snapshot = self.snapshot(key)?;
        let generation = snapshot.generation()?;
        let found = snapshot.latest_of_key(wanted, |record, place| {
            let has_content = record.value.is_some() || form != RecordForm::Value;
            let content = || RecordContent::new(&snapshot, form, record, place);
            has_content.then(|| (record.offset, content()))
        })?;
        let (offset, content) = found.flatten().ok_or(FsError::NotFound)?;
        let node = Node::Of(key.clone(), Item::Record(offset, form, generation));
        self.keep_record(node.clone(), Arc::new(content?));
        Ok(node)
    }

    /// Returns all records of a key. All programs that have the file open share them.
    ///
    /// # Errors
    /// [`FsError::NotFound`] when the partition is gone.
    pub fn key_history(&self, key: &PartitionKey, records: &KeyRecords) -> Result<Arc<KeyHistory>, FsError> {
        let node = Node::Of(key.clone(), Item::KeyRecords(records.clone()));
        if let Some(history) = self.contents.get(&node) {
            return Ok(history);
        }
        let KeyRecords { key: of, format, start, end, generation } = records.clone();
        let view = self.view(key)?;
        let history = KeyHistory::new(view, key.isolation, format, of, start..end, generation);
        Ok(self.contents.keep(node, Arc::new(history)))
    }

    /// Returns all names in `by-key`.
    pub(in crate::fs) fn by_key_names(&self, key: &PartitionKey) -> Result<Vec<(OsString, Node)>, FsError> {
        let readme = (README.into(), Node::Of(key.clone(), Item::ByKeyReadme));
        let keys = if self.lists_keys(&key.topic) { self.key_listing(key)?.names()? } else { Vec::new() };
        Ok(std::iter::once(readme).chain(keys).collect())
    }

    /// Returns all names in `all/by-key`.
    pub(in crate::fs) fn all_by_key_names(&self, key: &AllKey) -> Result<Vec<(OsString, Node)>, FsError> {
        let readme = (README.into(), Node::OfAll(key.clone(), AllItem::ByKeyReadme));
        let keys = if self.lists_keys(&key.topic) { self.all_key_listing(key)?.names()? } else { Vec::new() };
        Ok(std::iter::once(readme).chain(keys).collect())
    }

    /// Returns the current keys of a partition.
    ///
    /// # Errors
    /// If the source can't be read, or if building the index fails.
    pub(in crate::fs) fn key_listing(&self, key: &PartitionKey) -> Result<KeyListing, FsError> {
        let of = |item| Node::Of(key.clone(), item);
        self.listing_of(of(Item::ByKey), of(Item::ByKeyReadme), vec![key.clone()])
    }

    /// Returns the current keys of all partitions of a topic.
    ///
    /// # Errors
    /// If the source can't be read, or if building an index fails.
    pub(in crate::fs) fn all_key_listing(&self, key: &AllKey) -> Result<KeyListing, FsError> {
        let of = |item| Node::OfAll(key.clone(), item);
        let labels = self.partitions_of(&key.topic);
        let keys = labels.iter().map(|label| key.partition(label)).collect();
        self.listing_of(of(AllItem::ByKey), of(AllItem::ByKeyReadme), keys)
    }

    fn listing_of(
        &self,
        directory: Node,
        readme: Node,
        partitions: Vec<PartitionKey>,
    ) -> Result<KeyListing, FsError> {
        let part = |key: PartitionKey| {
            let snapshot = self.snapshot(&key)?;
            Ok(Part { at: snapshot.keys_at()?, view: snapshot.view().clone(), key })
        };
        let parts = partitions.into_iter().map(part).collect::<Result<_, FsError>>()?;
        let formats = self.options.formats.clone();
        Ok(KeyListing { directory, readme, formats, parts, page: Mutex::default() })
    }
}

/// The keys of one or several partitions at one moment, listed page by page.
#[derive(Debug)]
pub struct KeyListing {
    directory: Node,
    readme: Node,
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
            (README, inodes.number(&self.readme), false),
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
