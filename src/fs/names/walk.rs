//! Resolves, expands, lists and reads paths without a mount, for `topicfs ls`, `cat` and `tail`.

use std::collections::HashSet;
use std::ffi::OsStr;
use std::ops::Range;
use std::sync::Arc;

use crate::catalog::coordinators::next_records::NextRecords;
use crate::decode::places::without_waiting;
use crate::fs::attributes::{Attributes, estimates, exact, stat};
use crate::fs::call::Call;
use crate::fs::content::opening;
use crate::fs::coordinators::answers::Depth;
use crate::fs::coordinators::answers::{self, GroupFilter, GroupsNow};
use crate::fs::coordinators::positions;
use crate::fs::error::FsError;
use crate::fs::gaps::{self, Moment};
use crate::fs::mounted::Fs;
use crate::fs::names::grammar::{RecordForm, ViewName};
use crate::fs::names::inodes::Entry;
use crate::fs::names::node::{Follow, FollowStart, Item, Node, PartitionKey};
use crate::fs::names::{all, listing, unreadable};
use crate::fs::open_files::follow::FollowFile;
use crate::fs::open_files::handles::Content;
use crate::fs::{narrowing, schemas};
use crate::log::pattern::has_wildcards;
use crate::log::source::live::MAX_UNCACHED_PARTITIONS;
use crate::threads::progress::Total;
use crate::units::Offset;
use crate::units::TopicPartition;
use crate::view::files::ahead::Reader;
use crate::view::files::place::{LogChange, PlaceInLog};
use crate::view::formats::encoding::Encoding;
use crate::view::formats::format::Format;
use crate::view::records::snapshot::Snapshot;
use crate::view::reports::coordinators::lag::GroupPartition;
use crate::view::scope::Effort;

/// A path that exists, and its node.
#[derive(Debug, Clone)]
pub struct ExistingPath {
    /// Without a leading slash.
    pub path: String,
    /// Never a pattern.
    pub node: Node,
}

impl Fs {
    /// Returns the node at `path`. A leading slash is optional.
    ///
    /// # Errors
    /// [`FsError::NotFound`], or if the source can't be read.
    pub fn resolve(&self, path: &str) -> Result<Node, FsError> {
        components(path).try_fold(Node::Root, |node, name| self.child(&node, OsStr::new(name)))
    }

    /// Returns `pattern` if it exists as a path. Otherwise expands it like a shell, and returns the matching paths in
    /// order.
    ///
    /// # Errors
    /// [`FsError::NotFound`] if nothing matches, or if the source can't be read.
    pub fn expand(&self, pattern: &str) -> Result<Vec<ExistingPath>, FsError> {
        let (found, failed) = self.expand_readable(pattern);
        failed.into_iter().next().map_or(Ok(found), |(_, error)| Err(error))
    }

    /// Like [`Self::expand`], but goes on after an error. Also returns the errors, each with the part of the pattern
    /// that it concerns.
    pub(crate) fn expand_readable(&self, pattern: &str) -> (Vec<ExistingPath>, Vec<(String, FsError)>) {
        let (mut found, mut failed) =
            (vec![ExistingPath { path: String::new(), node: Node::Root }], Vec::new());
        let components: Vec<_> = components(pattern).collect();
        for (index, component) in components.iter().enumerate() {
            let mut next = Vec::new();
            for at in &found {
                if let Err(error) = self.expand_component(at, component, &mut next) {
                    let path = format!("{}/{}", at.path, components[index..].join("/"));
                    failed.push((if found.len() > 1 { path } else { pattern.to_owned() }, error));
                }
            }
            found = next;
        }
        if found.is_empty() && failed.is_empty() {
            failed.push((pattern.to_owned(), FsError::NotFound));
        }
        (found, failed)
    }

    fn expand_component(
        &self,
        at: &ExistingPath,
        component: &str,
        next: &mut Vec<ExistingPath>,
    ) -> Result<(), FsError> {
        let join =
            |name: &str| if at.path.is_empty() { name.to_owned() } else { format!("{}/{name}", at.path) };
        // An existing name may contain characters of patterns.
        match self.child(&at.node, OsStr::new(component)) {
            Ok(node) => {
                next.push(ExistingPath { path: join(component), node });
                return Ok(());
            }
            Err(FsError::NotFound | FsError::NotADirectory) => {}
            Err(FsError::BadName { .. }) if has_wildcards(component) => {}
            Err(error) => return Err(error),
        }
        let Some(matcher) = globset::GlobBuilder::new(component).literal_separator(true).build().ok() else {
            return Ok(());
        };
        if !has_wildcards(component) || !at.node.is_dir() {
            return Ok(());
        }
        let matcher = matcher.compile_matcher();
        let mut names: Vec<String> = self
            .list(0, &at.node)?
            .into_iter()
            .filter_map(|entry| entry.name.into_string().ok())
            .filter(|name| matcher.is_match(name) && (component.starts_with('.') || !name.starts_with('.')))
            .collect();
        names.sort_unstable();
        for name in names {
            next.push(ExistingPath { path: join(&name), node: self.child(&at.node, OsStr::new(&name))? });
        }
        Ok(())
    }

    /// Returns the entries of a directory by name, without `.` and `..`.
    ///
    /// # Errors
    /// [`FsError::NotADirectory`], or if the source can't be read.
    pub fn list_sorted(&self, node: &Node) -> Result<Vec<Entry>, FsError> {
        let mut entries = self.list(0, node)?;
        entries.retain(|entry| entry.name != "." && entry.name != "..");
        entries.sort_unstable_by(|a, b| a.name.cmp(&b.name));
        Ok(entries)
    }

    /// Passes a whole file to `write`, piece by piece.
    ///
    /// # Errors
    /// If the file can't be read, or if `write` fails.
    pub fn read_whole(
        &self,
        node: &Node,
        mut write: impl FnMut(&[u8]) -> std::io::Result<()>,
    ) -> Result<(), ReadError> {
        /// A piece stays in the processor's cache, and a pipe has room for several.
        const PIECE: usize = 256 * 1024;
        let content = self.content(0, node)?;
        self.check_gaps(node, Moment::Start)?;
        let (mut at, reader) = (0, Reader::default());
        loop {
            let read = content.read(&self.call(), at, PIECE)?;
            let len = read.len();
            if let Content::RecordFile(record_file, _) = &content {
                record_file.read_ahead(&reader, at, len);
            }
            self.not_text.check(&self.call(), node, Some(&content), at, read.iter());
            read.iter().try_for_each(&mut write).map_err(ReadError::Write)?;
            if len == 0 || matches!(content, Content::Bytes(_)) && len < PIECE {
                return Ok(self.check_gaps(node, Moment::End)?);
            }
            at += len as u64;
        }
    }

    /// See [`narrowing::extent_of_files`].
    pub(crate) fn extent_of(&self, files: &[ExistingPath]) -> Total {
        narrowing::extent_of_files(&self.call(), files.iter().map(|file| &file.node))
    }

    /// See [`gaps::check`].
    pub(crate) fn check_gaps(&self, node: &Node, moment: Moment) -> Result<(), FsError> {
        gaps::check(&self.call(), node, moment)
    }

    /// Returns all groups as they are now.
    ///
    /// # Errors
    /// If `__consumer_offsets` is not in the source, or can't be read.
    pub fn groups(&self) -> Result<GroupsNow, FsError> {
        answers::groups_now(&self.call(), GroupFilter::All, Depth::Commits)
    }

    /// Returns all groups as they are now, or only the one with this name if there is one.
    pub(crate) fn groups_named(&self, name: Option<&str>, depth: Depth) -> Result<GroupsNow, FsError> {
        answers::groups_now(
            &self.call(),
            name.map_or(GroupFilter::All, |name| GroupFilter::One(name.as_bytes())),
            depth,
        )
    }

    /// See [`positions::next_records`].
    pub(crate) fn next_records<'a>(
        &self,
        partitions: impl Iterator<Item = &'a GroupPartition>,
        known: &NextRecords,
    ) -> NextRecords {
        positions::next_records(&self.call(), partitions, known)
    }

    /// See [`positions::snapshots`].
    pub(crate) fn snapshots_of<'a>(
        &self,
        names: impl Iterator<Item = &'a TopicPartition>,
    ) -> Vec<Result<Snapshot, FsError>> {
        positions::snapshots(&self.call(), names)
    }

    /// Returns a stream of the records that come after the position `at` of a growing file, which was just read up to there. Unlike
    /// the file, it goes on through compaction. `None` for other files.
    pub(crate) fn follow_after(&self, node: &Node, content: &Content, at: u64) -> Option<Content> {
        let places = node.is_growing().then(|| content.places_at(at))??;
        let follow = Follow { format: node.format()?, since: FollowStart::Offset(Offset(0)) };
        let counts = self.topic_counts.of(node.topic());
        let file = FollowFile::open_at(&self.call(), node, follow, &places, counts, Arc::default());
        // After a truncation, the offsets may stand for other records. The file reports that.
        let is_continuous = self.call().change_at(&places).ok()? != LogChange::Rewritten;
        // The stream would begin behind records that retention has deleted. The file still has them, or fails.
        let is_kept =
            |place: &PlaceInLog| place.partition.log_start().is_ok_and(|start| start <= place.offset);
        file.ok()
            .filter(|_| is_continuous && places.iter().all(is_kept))
            .map(|file| Content::Follow(Arc::new(file)))
    }

    /// Returns the node for `name` in the directory `parent`.
    ///
    /// # Errors
    /// [`FsError::NotFound`], or if the source can't be read.
    pub fn child(&self, parent: &Node, name: &OsStr) -> Result<Node, FsError> {
        let call = self.call();
        call.retry_if_source_changed(|| unreadable::child(self, &call, parent, name))
    }

    /// Returns the entries of the directory with inode number `ino`. `.` and `..` come first.
    ///
    /// # Errors
    /// [`FsError::NotADirectory`], or if the source can't be read.
    pub fn list(&self, ino: u64, node: &Node) -> Result<Vec<Entry>, FsError> {
        let call = self.call();
        call.retry_if_source_changed(|| listing::list(&self.resolver(&call), ino, node))
    }

    /// Returns the attributes of a node. The size is 0 if finding it would cost more than `effort`.
    ///
    /// # Errors
    /// If the source can't be read.
    pub fn attributes(&self, ino: u64, node: &Node, effort: Effort) -> Result<Attributes, FsError> {
        stat::attributes(self, &self.call(), ino, node, effort)
    }

    /// Makes the content of a node.
    ///
    /// # Errors
    /// If the source can't be read.
    pub fn content(&self, ino: u64, node: &Node) -> Result<Content, FsError> {
        opening::content(self, &self.call(), ino, node)
    }

    /// Appends up to `len` bytes of `content` to `out`, beginning at position `at`.
    ///
    /// # Errors
    /// If the source can't be read.
    pub fn read_content(
        &self,
        content: &Content,
        at: u64,
        len: usize,
        out: &mut Vec<u8>,
    ) -> Result<(), FsError> {
        content.read(&self.call(), at, len)?.iter().for_each(|piece| out.extend_from_slice(piece));
        Ok(())
    }

    /// Returns the attributes of a node for a listing: the size is estimated if finding it costs more than `effort`.
    pub(crate) fn listed_attributes(&self, node: &Node, effort: Effort) -> Result<Attributes, FsError> {
        let call = self.call();
        let find = |effort| stat::attributes(self, &call, 0, node, effort);
        // A file whose schemas only a registry has gets an estimate.
        let attributes = without_waiting(|| find(effort)).unwrap_or_else(|| find(Effort::Bytes(0)))?;
        Ok(exact::estimate_for_listing(self, &call, node, attributes))
    }

    /// Returns advice for a file that shows the bytes of values with a schema. `None` for all other files.
    pub(crate) fn decoding_hint(&self, file: &ExistingPath) -> Option<String> {
        let (call, node) = (self.call(), &file.node);
        let is_bare = matches!(node, Node::Of(_, Item::Record(_, RecordForm::Value, _)));
        let is_decoded = node.is_decoded() || call.of_topic(node.topic()?).options.value != Encoding::Text;
        let shows_bytes =
            is_bare || !is_decoded && matches!(node.format()?, Format::Text | Format::Tsv | Format::Csv);
        let (key, offsets) = shows_bytes.then(|| first_with_records(&call, node))??;
        let mut names: Vec<_> = components(&file.path).map(str::to_owned).collect();
        let has_suffix = *names.first()? != *key.topic;
        if !has_suffix && all::shortcut(&call, &Node::Topic(key.topic.clone()), names.get(1)?).is_some() {
            names.insert(1, "all".to_owned());
        }
        let view = names.get_mut(usize::from(!has_suffix))?;
        *view = ViewName { is_decoded: true, ..ViewName::parse(view) }.to_string();
        let decoded = names.join("/") + if is_bare { ".txt" } else { "" };
        Some(match schemas::language_at(&call, &key, offsets)? {
            Ok(language) => format!("the values are {language}; {decoded} shows them as JSON"),
            Err(cause) => format!(
                "the values seem to be Avro or Protobuf, which {decoded} would show as JSON. They need {cause}"
            ),
        })
    }

    /// Says what is missing if the values of a file name a schema that is not found.
    pub(crate) fn missing_schema(&self, node: &Node) -> Option<String> {
        let call = self.call();
        let (key, offsets) = first_with_records(&call, node)?;
        let cause = schemas::language_at(&call, &key, offsets)?.err()?;
        Some(format!("the values seem to be Avro or Protobuf. They need {cause}"))
    }
}

/// Returns the first partition that has records in a file, and their offsets.
fn first_with_records(call: &Call<'_>, node: &Node) -> Option<(PartitionKey, Range<Offset>)> {
    let selections = match node {
        Node::Of(key, Item::Record(offset, ..)) => vec![(key.clone(), *offset..offset.next())],
        _ => estimates::selections(call, node).ok()?,
    };
    selections.into_iter().find(|(key, offsets)| {
        call.snapshot(key).is_ok_and(|log| log.end().is_ok_and(|end| offsets.start < end.min(offsets.end)))
    })
}

/// Why a file could not be copied out.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The source can't be read.
    #[error(transparent)]
    Fs(#[from] FsError),
    /// The destination can't be written.
    #[error("{0}")]
    Write(std::io::Error),
}

/// Whether no batch of `files` is read twice: neither by these files, nor by one of the `later` patterns.
pub(crate) fn are_read_once(files: &[ExistingPath], later: &[String]) -> bool {
    let topics =
        HashSet::<_>::from_iter(files.iter().filter_map(|file| file.node.topic()).map(|topic| &**topic));
    let partitions = HashSet::<_>::from_iter(
        files.iter().filter_map(|file| file.node.partition()).map(|key| (&key.topic, &key.label)),
    );
    let mut later_topics = later.iter().filter_map(|pattern| components(pattern).next());
    // More files share their requests only if they are fetched far ahead, into the cache.
    files.len() <= MAX_UNCACHED_PARTITIONS
        && files.iter().all(|file| file.node.is_log())
        && (topics.len() == files.len() || partitions.len() == files.len())
        && !later_topics.any(|name| has_wildcards(name) || topics.contains(ViewName::parse(name).label))
}

fn components(path: &str) -> impl Iterator<Item = &str> {
    path.split('/').filter(|name| !name.is_empty() && *name != ".")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::opened::options::Options;
    use crate::storage::files::wait_until_settled;

    #[test]
    fn a_follower_stays_with_its_file_when_retention_has_passed_it() {
        let directory = tempfile::tempdir().unwrap();
        let partition = directory.path().join("t-0");
        let segment = |base: i64| partition.join(format!("{base:020}.log"));
        std::fs::create_dir(&partition).unwrap();
        std::fs::write(segment(0), "").unwrap();
        let fs = Fs::open(directory.path().to_str().unwrap(), Options::default(), String::new()).unwrap();
        let node = fs.resolve("t/0/log").unwrap();
        let content = fs.content(0, &node).unwrap();
        fs.read_content(&content, 0, 1, &mut Vec::new()).unwrap();
        assert!(fs.follow_after(&node, &content, 0).is_some());
        std::fs::write(segment(5), "").unwrap();
        std::fs::remove_file(segment(0)).unwrap();
        wait_until_settled(&partition);
        assert!(fs.follow_after(&node, &content, 0).is_none());
    }
}
