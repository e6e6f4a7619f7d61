//! Stores groups of runs by topic, so that a reader of one topic needs neither the other topics nor the documents of each run.
//!
//! A summary is a file with a section for each topic. A section is a zstd frame with lines of JSON: first the topic's history, and
//! then an inventory for each log. An index has the places of all sections.
//!
//! Summaries are derived. So any error of reading one only sends the caller to the documents of the runs.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io::{self, BufRead as _, BufReader, BufWriter, Write as _};
use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::collected::{Collected, TopicHistory};
use crate::archive::backup::inventory::{Inventory, Starts};
use crate::archive::backup::manifest::{Contents, Document, Run};
use crate::archive::backup::names::{self, RunNumber};
use crate::archive::backup::store::Store;
use crate::format::crc32c::crc32c;
use crate::log::LogError;
use crate::log::wanted::Chosen;
use crate::threads::side_by_side::Crew;

/// Most of a section is checksums, so a higher level gains little.
const LEVEL: i32 = 1;

/// The index of a run's summaries. They are in order, and no run is in two of them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Summaries(pub(crate) Vec<Summary>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Summary {
    pub(crate) path: String,
    pub(crate) runs: Range<RunNumber>,
    /// Whether it has all segments of its first run. Otherwise it has only those that its runs have added.
    pub(crate) is_whole: bool,
    /// Whether it has dropped the segments that only removed runs need, after all its runs were removed.
    #[serde(default)]
    pub(crate) is_thinned: bool,
    pub(crate) topics: BTreeMap<String, Section>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Section {
    position: u64,
    bytes: u64,
    crc32c: u32,
    segments: usize,
}

impl Summaries {
    pub(crate) fn of(store: &Store, contents: &Contents) -> Result<Self, LogError> {
        let Some(index) = &contents.summaries else { return Ok(Self::default()) };
        let bytes = store.get_checked(index)?;
        let read = zstd::decode_all(&bytes[..]).and_then(|json| Ok(serde_json::from_slice(&json)?));
        read.map_err(|error| store.fault(&index.path, error.to_string()))
    }

    /// Like [`Self::of`], for a reader who can do without them.
    pub(in crate::archive::backup) fn for_reader(store: &Store, contents: &Contents) -> Self {
        Self::of(store, contents).inspect_err(warn_of_damage).unwrap_or_default()
    }

    /// Writes the index.
    pub(crate) fn save(&self, store: &Store, run: RunNumber) -> Result<Document, LogError> {
        let path = names::new_derived(run, "summaries");
        let mut bytes = Vec::new();
        write_frame(&mut bytes, [self]).map_err(|error| store.fault(&path, error.to_string()))?;
        store.put(run, &path, &bytes)?;
        Ok(Document { path, bytes: bytes.len() as u64, crc32c: crc32c(&bytes) })
    }

    /// Reads the chosen summaries whole. Returns the errors of those that it has dropped.
    pub(crate) fn drop_damaged(
        &mut self,
        store: &Store,
        is_chosen: impl Fn(&Summary) -> bool,
    ) -> Vec<LogError> {
        let mut errors = Vec::new();
        self.0.retain(|summary| {
            let error = is_chosen(summary).then(|| summary.get(store).err()).flatten();
            error.map(|error| errors.push(error)).is_none()
        });
        errors
    }

    /// Drops the summaries that begin before the run `first`, unless they have all segments that this run needs.
    pub(crate) fn keep_from(&mut self, first: RunNumber) {
        let mut usable = self.0.partition_point(|summary| summary.runs.start < first);
        let mut next = first;
        for (index, summary) in self.0[..usable].iter().enumerate().rev() {
            if summary.runs.end < next {
                break;
            }
            if summary.is_whole {
                usable = index;
                break;
            }
            next = summary.runs.start;
        }
        self.0.drain(..usable);
    }

    /// Returns the segments of the chosen topics. The same segment may count twice.
    pub(super) fn segment_count(&self, chosen: Chosen<'_>) -> usize {
        self.sections(chosen).map(|section| section.segments).sum()
    }

    fn sections(&self, chosen: Chosen<'_>) -> impl Iterator<Item = &Section> {
        self.0.iter().flat_map(move |summary| summary.sections(chosen)).map(|(_, section)| section)
    }

    /// Reads the chosen topics, and returns those of each summary. It drops a summary that can't be read, with a warning.
    pub(super) fn read(&mut self, store: &Store, chosen: Chosen<'_>) -> BTreeMap<String, Collected> {
        let mut requests = Vec::new();
        for summary in &self.0 {
            match chosen {
                Chosen::All => requests.push((summary, None)),
                Chosen::Only(_) => {
                    requests.extend(summary.sections(chosen).map(|section| (summary, Some(section))));
                }
            }
        }
        let read = |(summary, section): &(&Summary, Option<(&String, &Section)>)| {
            let part = match section {
                Some((topic, section)) => summary.read_topic(store, topic, section),
                None => summary.get(store).and_then(|bytes| summary.decode(store, &bytes)),
            };
            (summary.path.clone(), part)
        };
        let mut all =
            BTreeMap::from_iter(self.0.iter().map(|summary| (summary.path.clone(), Collected::default())));
        let Ok(()) = Crew::FOR_REQUESTS.each(&requests, read, |(path, part)| {
            match part {
                Ok(part) => _ = all.entry(path).and_modify(|collected| collected.append(part)),
                Err(damage) => _ = all.remove(&path).inspect(|_| warn_of_damage(&damage)),
            }
            Ok::<(), Infallible>(())
        });
        self.0.retain(|summary| all.contains_key(&summary.path));
        all
    }

    /// Returns the needed segments of a run, if its summaries have them in fewer bytes than its inventories.
    pub(in crate::archive::backup) fn segments_of(
        store: &Store,
        run: &Run,
        chosen: Chosen<'_>,
        needed: &Starts,
    ) -> Option<Inventory> {
        let lists = &run.contents.inventories;
        let last_writer = lists.iter().filter_map(|list| names::run_of(&list.path)).max()?;
        let mut summaries = Self::for_reader(store, &run.contents);
        let end = summaries.0.last().map(|last| last.runs.end).filter(|end| *end > last_writer)?;
        summaries.keep_from(end);
        let count = summaries.0.len();
        let bytes: u64 = summaries.sections(chosen).map(|section| section.bytes).sum();
        if count == 0 || bytes >= lists.iter().map(|list| list.bytes).sum() {
            return None;
        }
        let mut all = summaries.read(store, chosen);
        let mut inventory = Inventory::default();
        for summary in &summaries.0 {
            inventory.append(all.remove(&summary.path)?.inventory);
        }
        (summaries.0.len() == count).then(|| inventory.only(needed))
    }
}

impl Summary {
    /// Returns a summary without topics, for the directory of the run `writer`.
    pub(crate) fn new(writer: RunNumber, runs: Range<RunNumber>) -> Self {
        let path = names::new_derived(writer, "summary");
        Self { path, runs, is_whole: false, is_thinned: false, topics: BTreeMap::new() }
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.topics.values().map(|section| section.bytes).sum()
    }

    pub(crate) fn segment_count(&self) -> usize {
        self.topics.values().map(|section| section.segments).sum()
    }

    fn sections(&self, chosen: Chosen<'_>) -> impl Iterator<Item = (&String, &Section)> {
        self.topics.iter().filter(move |(topic, _)| chosen.has(topic))
    }

    /// Adds sections to the summary and to the bytes of its `file`. It must not have these topics yet.
    pub(crate) fn add(&mut self, collected: Collected, file: &mut Vec<u8>) -> io::Result<()> {
        let Collected { mut topics, inventory } = collected;
        let mut by_topic = BTreeMap::from_iter(topics.keys().map(|topic| (topic.clone(), Vec::new())));
        for (log, segments) in inventory.into_logs() {
            by_topic.entry(log.topic().to_owned()).or_default().push(segments);
        }
        for (topic, logs) in by_topic {
            let position = file.len();
            let segments = logs.iter().map(Inventory::segment_count).sum();
            let history = Line::History(topics.remove(&topic));
            write_frame(file, [history].into_iter().chain(logs.into_iter().map(Line::Log)))?;
            let bytes = &file[position..];
            let section = Section {
                position: position as u64,
                bytes: bytes.len() as u64,
                crc32c: crc32c(bytes),
                segments,
            };
            self.topics.insert(topic, section);
        }
        Ok(())
    }

    /// Returns the whole file, after comparing it with its checksums.
    pub(crate) fn get(&self, store: &Store) -> Result<Vec<u8>, LogError> {
        let file = store.get(&self.path)?.ok_or_else(|| store.fault(&self.path, "it is missing"))?;
        let is_sound =
            |section: &Section| section.within(&file).is_some_and(|own| crc32c(own) == section.crc32c);
        if file.len() as u64 != self.bytes() || !self.topics.values().all(is_sound) {
            return Err(store.fault(&self.path, "it was changed"));
        }
        Ok(file)
    }

    fn decode(&self, store: &Store, file: &[u8]) -> Result<Collected, LogError> {
        let mut collected = Collected::default();
        for topic in self.topics.keys() {
            collected.append(self.decode_topic(store, file, topic)?);
        }
        Ok(collected)
    }

    /// `file` is the result of [`Self::get`].
    pub(crate) fn decode_topic(
        &self,
        store: &Store,
        file: &[u8],
        topic: &str,
    ) -> Result<Collected, LogError> {
        let Some(bytes) = self.topics.get(topic).and_then(|section| section.within(file)) else {
            return Ok(Collected::default());
        };
        decode(topic, bytes).map_err(|error| store.fault(&self.path, error.to_string()))
    }

    fn read_topic(&self, store: &Store, topic: &str, section: &Section) -> Result<Collected, LogError> {
        let positions = section.position..section.position.saturating_add(section.bytes);
        let bytes = store.get_part(&self.path, self.bytes(), positions)?;
        if crc32c(&bytes) != section.crc32c {
            return Err(store.fault(&self.path, "it was changed"));
        }
        decode(topic, &bytes).map_err(|error| store.fault(&self.path, error.to_string()))
    }
}

impl Section {
    fn within<'a>(&self, file: &'a [u8]) -> Option<&'a [u8]> {
        file.get(usize::try_from(self.position).ok()?..)?.get(..usize::try_from(self.bytes).ok()?)
    }
}

#[derive(Serialize)]
#[serde(untagged)]
enum Line {
    /// `None` for a topic that is only a former one in these runs.
    History(Option<TopicHistory>),
    Log(Inventory),
}

fn write_frame(file: &mut Vec<u8>, lines: impl IntoIterator<Item = impl Serialize>) -> io::Result<()> {
    let mut frame = BufWriter::new(zstd::Encoder::new(file, LEVEL)?);
    for line in lines {
        serde_json::to_writer(&mut frame, &line)?;
        frame.write_all(b"\n")?;
    }
    frame.into_inner().map_err(io::IntoInnerError::into_error)?.finish().map(drop)
}

fn decode(topic: &str, section: &[u8]) -> io::Result<Collected> {
    let mut lines = BufReader::new(zstd::Decoder::with_buffer(section)?).lines();
    let history: Option<TopicHistory> = serde_json::from_str(&lines.next().transpose()?.unwrap_or_default())?;
    let mut collected = Collected::default();
    collected.topics.extend(history.map(|history| (topic.to_owned(), history)));
    for line in lines {
        collected.inventory.append(serde_json::from_str(&line?)?);
    }
    Ok(collected)
}

fn warn_of_damage(damage: &LogError) {
    tracing::warn!(
        "a summary can't be used, so opening the backup takes longer. No record is lost: {damage}"
    );
}
