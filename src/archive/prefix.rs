//! The objects below a prefix of a bucket.
//!
//! One listing answers all questions about names and sizes. It is renewed in the background while it is used, and at once
//! when a read finds that an object was replaced.

use std::collections::HashMap;
use std::io::{self, ErrorKind};
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, RwLock};

use crate::archive::object::{Object, Remote};
use crate::format::names::{PartitionDir, TieredFile};
use crate::log::wanted::WantedTopics;
use crate::net::s3::{Depth, ListedObject};
use crate::storage::files::attached::tree::{File, Member, Tree, hash};
use crate::threads::background;

/// A large listing is renewed less often, so that it takes at most this share of the time.
const LISTING_SHARE: u32 = 20;
/// The objects in one page. A listing that has no more is never narrowed to single topics.
const PAGE_OBJECTS: usize = 1000;

/// The objects that a SOURCE names.
#[derive(Debug)]
pub(super) struct Prefix {
    remote: Arc<Remote>,
    interval: Duration,
    wanted: Option<WantedTopics>,
    /// The listing ends at this key.
    last_key: Option<String>,
    /// The listing, and when it is due again.
    current: RwLock<(Arc<Tree>, Instant)>,
    /// Locked during a listing.
    known: Mutex<Known>,
    is_renewing: AtomicBool,
}

#[derive(Debug, Default)]
struct Known {
    queries: Vec<Query>,
    /// By [`File::number`]. An object that stays the same keeps what was fetched of it.
    objects: HashMap<u64, Arc<Object>>,
}

#[derive(Debug, Clone)]
struct Query {
    prefix: String,
    depth: Depth,
    /// Whether the prefix is shown as a directory, although no slash follows it.
    is_glued: bool,
}

/// A listing that is being made.
struct Found<'a> {
    prefix: &'a Prefix,
    old: &'a HashMap<u64, Arc<Object>>,
    tree: Tree,
    known: Known,
    /// Keys are listed in order, so the next log of a partition follows it.
    last_log: Weak<Object>,
}

impl Prefix {
    /// Lists `key`, which is a directory or one object, and the files around it that belong to it. The listing ends at
    /// the file `last_name` in that directory.
    pub(super) fn open(
        remote: Arc<Remote>,
        key: &str,
        interval: Duration,
        wanted: Option<WantedTopics>,
        last_name: Option<&str>,
    ) -> io::Result<Arc<Self>> {
        let begun = Instant::now();
        let prefix = Arc::new(Self {
            remote,
            interval,
            wanted,
            last_key: last_name.map(|name| with_slash(key) + name),
            current: RwLock::new((Arc::default(), begun)),
            known: Mutex::default(),
            is_renewing: AtomicBool::new(false),
        });
        let owner = Arc::downgrade(&prefix);
        let on_replaced =
            move |number| owner.upgrade().iter().for_each(|prefix| prefix.drop_replaced(number));
        prefix.remote.on_replaced.get_or_init(|| Box::new(on_replaced));
        let old = HashMap::new();
        let mut found = Found::new(&prefix, &old);
        found.discover(key)?;
        *prefix.known.lock() = found.publish(begun);
        Ok(prefix)
    }

    /// Returns the last listing. Never waits for the network.
    pub(super) fn tree(self: &Arc<Self>) -> Arc<Tree> {
        let (tree, due) = self.current.read().clone();
        if Instant::now() >= due && !self.is_renewing.swap(true, Ordering::Relaxed) {
            let prefix = self.clone();
            background::Kind::serial("bucket-list").queue(self.remote.id).run(move || {
                prefix.renew(&mut prefix.known.lock());
                prefix.is_renewing.store(false, Ordering::Relaxed);
            });
        }
        tree
    }

    /// Lists again, unless that has happened since the object with this number was replaced.
    fn drop_replaced(&self, number: u64) {
        let mut known = self.known.lock();
        if known.objects.contains_key(&number) {
            self.renew(&mut known);
            // The listing may have failed, or still have the object. Then each further read would list the whole bucket.
            known.objects.remove(&number);
        }
    }

    /// If the listing fails, the last one stays.
    fn renew(&self, known: &mut Known) {
        let (begun, mut found) = (Instant::now(), Found::new(self, &known.objects));
        match known.queries.iter().try_for_each(|query| found.list(query.clone()).map(drop)) {
            Ok(()) => *known = found.publish(begun),
            Err(error) => {
                tracing::warn!(%error, "the bucket can't be listed again, so new objects are not shown");
                self.current.write().1 = self.due_after(begun);
            }
        }
    }

    fn due_after(&self, begun: Instant) -> Instant {
        const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);
        Instant::now() + self.interval.max(begun.elapsed() * LISTING_SHARE).min(YEAR)
    }
}

impl<'a> Found<'a> {
    fn new(prefix: &'a Prefix, old: &'a HashMap<u64, Arc<Object>>) -> Self {
        Self {
            prefix,
            old,
            tree: Tree::new(prefix.remote.id),
            known: Known::default(),
            last_log: Weak::new(),
        }
    }

    fn discover(&mut self, key: &str) -> io::Result<()> {
        let query = |prefix: String, depth| Query { prefix, depth, is_glued: false };
        let mut directory = key;
        if self.list(query(with_slash(key), Depth::All))? == 0 && !key.is_empty() {
            self.known.queries.clear();
            // The files of a segment have the same name up to the first dot.
            let (parent, name) = split(key);
            let stem = name.split('.').next().unwrap_or(name);
            let beside = self.list(query(with_slash(parent) + stem, Depth::OneLevel));
            // The user may have the right to list only the name itself.
            if unless_denied(beside)?.is_none() {
                self.list(query(key.to_owned(), Depth::OneLevel))?;
            }
            // Aiven's plug-in puts no slash behind its `key.prefix`.
            if self.tree.find(Path::new(key)).is_none() && key.ends_with(['-', '_', '.']) {
                self.list(Query { is_glued: true, ..query(key.to_owned(), Depth::All) })?;
            }
            directory = parent;
        }
        // The checkpoints of a partition are in the directory above it.
        let (parent, name) = split(directory);
        if PartitionDir::parse(name).is_some() {
            unless_denied(self.list(query(with_slash(parent), Depth::OneLevel)))?;
        }
        Ok(())
    }

    /// Adds the objects of a query. Returns 0 if it has none.
    fn list(&mut self, query: Query) -> io::Result<usize> {
        let Prefix { remote, wanted, last_key, .. } = self.prefix;
        let mut count = 0;
        // The first page is held back, since it may end in the middle of a topic that is then left out.
        let mut held = Vec::new();
        remote.bucket.list(&query.prefix, query.depth, |listed| {
            count += 1;
            if let Some(wanted) = wanted.as_ref().filter(|_| count == PAGE_OBJECTS)
                && let Some(objects) = wanted.list(&remote.bucket, &query.prefix, &listed.key)
            {
                held = objects;
                return Ok(ControlFlow::Break(()));
            }
            let is_last = Some(&listed.key) == last_key.as_ref();
            held.push(listed);
            if count >= PAGE_OBJECTS {
                self.add_all(&query, &mut held)?;
            }
            Ok(if is_last { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
        })?;
        self.add_all(&query, &mut held)?;
        self.known.queries.push(query);
        Ok(count)
    }

    fn add_all(&mut self, query: &Query, objects: &mut Vec<ListedObject>) -> io::Result<()> {
        for listed in objects.drain(..) {
            let name = match listed.key.strip_prefix(&query.prefix).filter(|_| query.is_glued) {
                Some(rest) if TieredFile::parse(split(rest).1).is_some() => {
                    format!("{}/{rest}", query.prefix)
                }
                _ => listed.key.clone(),
            };
            self.add(&name, listed)?;
        }
        Ok(())
    }

    fn add(&mut self, name: &str, listed: ListedObject) -> io::Result<()> {
        let path = Path::new(name);
        if name.ends_with('/') {
            return self.tree.add(path, Member::Folder);
        }
        let (number, len, modified) = (hash(&listed), listed.len, listed.modified);
        // Keys that differ only in repeated slashes have the same path.
        if matches!(self.tree.find(path), Some(Member::File(other)) if other.number != number) {
            self.tree.note(0, 0, format!("{name} is not shown: another key has the same path"));
            return Ok(());
        }
        let new = || Object::new(listed, number, self.prefix.remote.clone());
        let object = self.old.get(&number).cloned().unwrap_or_else(new);
        if object.is_log() {
            let last = std::mem::replace(&mut self.last_log, Arc::downgrade(&object)).upgrade();
            last.filter(|last| last.key() < object.key() && split(last.key()).0 == split(object.key()).0)
                .inspect(|last| last.set_next(&object));
        }
        self.known.objects.insert(number, object.clone());
        self.tree.add(path, Member::File(File { number, len, stored_len: len, modified, content: object }))
    }

    fn publish(self, begun: Instant) -> Known {
        *self.prefix.current.write() = (Arc::new(self.tree), self.prefix.due_after(begun));
        self.known
    }
}

fn unless_denied(count: io::Result<usize>) -> io::Result<Option<usize>> {
    count
        .map(Some)
        .or_else(|error| if error.kind() == ErrorKind::PermissionDenied { Ok(None) } else { Err(error) })
}

/// Splits a key at its last slash.
fn split(key: &str) -> (&str, &str) {
    key.rsplit_once('/').unwrap_or(("", key))
}

pub(super) fn with_slash(key: &str) -> String {
    if key.is_empty() { String::new() } else { format!("{key}/") }
}
