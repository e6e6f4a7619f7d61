//! Lists a large tiered store without the topics that a command doesn't read.
//!
//! Only directories with the name of another topic are left out. If a wanted topic has no directory, the caller lists everything.
//! So a wrong name gets the same answer as in a small store.

use std::collections::BTreeSet;
use std::io;
use std::ops::ControlFlow;

use crate::format::names::{TieredDir, TieredTopicDir};
use crate::log::wanted::WantedTopics;
use crate::net::s3::{Bucket, Depth, ListedObject};

/// Each directory that is no part of the store costs a request. With more of them, a listing of everything may be faster.
const MAX_OTHER_DIRECTORIES: usize = 16;

impl WantedTopics {
    /// Returns the objects below `prefix`, without the other topics of the store that has `key`. `None` if the caller has to list
    /// everything.
    pub(super) fn list(&self, bucket: &Bucket, prefix: &str, key: &str) -> Option<Vec<ListedObject>> {
        let store = store_of(key, prefix.len())?;
        // The user may have the right to list only the prefix itself. The full listing reports any other error.
        self.list_around(bucket, prefix, store)
            .inspect_err(|error| tracing::debug!(%error, "single topics of the store can't be listed"))
            .ok()?
    }

    /// Descends from `prefix` to the store, one directory at a time.
    fn list_around(
        &self,
        bucket: &Bucket,
        prefix: &str,
        store: &str,
    ) -> io::Result<Option<Vec<ListedObject>>> {
        let (mut objects, mut others) = bucket.list_level(prefix)?;
        let mut directory = prefix.to_owned();
        let mut beside = Vec::new();
        while directory != store {
            let Some(next) = others.iter().position(|other| store.starts_with(other)) else {
                return Ok(None);
            };
            directory = others.remove(next);
            beside.append(&mut others);
            let (files, directories) = bucket.list_level(&directory)?;
            objects.extend(files);
            others = directories;
        }
        let is_of_store = |directory: &mut String| TieredTopicDir::parse(name_in(store, directory)).is_some();
        let of_store: Vec<_> = others.extract_if(.., is_of_store).collect();
        beside.append(&mut others);
        let Some(wanted) = self.prefixes(store, &of_store).filter(|_| beside.len() <= MAX_OTHER_DIRECTORIES)
        else {
            return Ok(None);
        };
        for part in wanted.iter().chain(&beside) {
            bucket.list(part, Depth::All, |object| {
                objects.push(object);
                Ok(ControlFlow::Continue(()))
            })?;
        }
        Ok(Some(objects))
    }

    /// Returns prefixes that cover the needed ones of a store's directories. `None` if a named topic has none.
    fn prefixes(&self, store: &str, directories: &[String]) -> Option<BTreeSet<String>> {
        let mut prefixes = BTreeSet::new();
        let mut found = BTreeSet::new();
        for directory in directories {
            // `a-1-ID` may be the topic `a-1` of Aiven's plug-in, or a partition of the topic `a`.
            let name = name_in(store, directory);
            if let Some(TieredTopicDir { topic, .. }) =
                TieredTopicDir::parse(name).filter(|of| self.needs(&of.topic))
            {
                prefixes.insert(directory.clone());
                found.insert(topic);
            }
            let topic = TieredDir::parse(name).map(|of| of.partition.topic);
            if let Some(topic) = topic.filter(|topic| self.needs(topic)) {
                // The prefix ends with the partition's first digit, so that a wide topic needs at most ten of them.
                prefixes.insert(format!("{store}{}", name.get(..topic.len() + 2)?));
                found.insert(topic);
            }
        }
        self.named.iter().all(|topic| found.contains(topic)).then_some(prefixes)
    }

    /// Readers also use internal topics, such as the commits of groups.
    fn needs(&self, topic: &str) -> bool {
        topic.starts_with('_') || topic == self.schemas || self.named.iter().any(|named| named == topic)
    }
}

/// Returns the start of `key` up to the first directory of a store. The first `skipped` bytes aren't searched.
fn store_of(key: &str, skipped: usize) -> Option<&str> {
    let mut end = skipped;
    for name in key.get(skipped..)?.split_inclusive('/') {
        if name.strip_suffix('/').and_then(TieredTopicDir::parse).is_some() {
            return key.get(..end);
        }
        end += name.len();
    }
    None
}

fn name_in<'a>(store: &str, directory: &'a str) -> &'a str {
    directory.strip_prefix(store).unwrap_or(directory).trim_end_matches('/')
}
