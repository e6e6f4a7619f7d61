//! The test data of `tests/data`, unpacked once and listed case by case with Kafka's answers.
//!
//! `tests/data/fixtures.md` and `tests/data/fixtures-old.md` describe the files. All tests share the unpacked
//! files, so no test may write to them. [`copy`] makes a private copy.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::{Duration, SystemTime};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde::{Deserialize, Deserializer};
use tempfile::TempDir;

/// Increase this when unpacking changes. Directories that an older version unpacked are then ignored.
const UNPACKING: u32 = 1;

/// Files are copied in pieces of this size. A piece of zeros becomes a hole.
const PIECE_BYTES: usize = 64 * 1024;

/// The directory with the unpacked `tests/data/*.tar.zst`: `kafka-VERSION/CASE`, `damage/CASE`,
/// `tiered/CASE`.
pub fn dir() -> &'static Path {
    static DIR: OnceLock<PathBuf> = OnceLock::new();
    DIR.get_or_init(|| {
        let archives = archives();
        let mut hash = crc32fast::Hasher::new();
        hash.update(&UNPACKING.to_be_bytes());
        for archive in &archives {
            hash.update(&fs::read(archive).expect("archive can be read"));
        }
        let target = Path::new(env!("CARGO_TARGET_TMPDIR"));
        unpack_once(&archives, &target.join(format!("fixtures-{:08x}", hash.finalize())))
    })
}

pub fn archives() -> Vec<PathBuf> {
    let mut archives = entries(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data"));
    archives.retain(|path| path.to_string_lossy().ends_with(".tar.zst"));
    archives
}

/// All cases that are whole data directories (`kafka-*` and `tiered`), sorted by version and name.
pub fn cases() -> Vec<Case> {
    let mut cases = Vec::new();
    for folder in entries(dir()) {
        for case in entries(&folder) {
            let name = file_name(&case);
            match file_name(&folder).strip_prefix("kafka-") {
                Some(version) => cases.push(Case { version: version.to_owned(), name, dir: case }),
                None if folder.ends_with("tiered") => {
                    let version = name.strip_prefix("local-").expect("local-VERSION").to_owned();
                    cases.push(Case { version, name: "tiered".to_owned(), dir: case });
                }
                None => {}
            }
        }
    }
    cases
}

/// Returns one case, as in `case("4.4.0", "txn")`.
pub fn case(version: &str, name: &str) -> Case {
    let mut cases = cases();
    cases.retain(|case| case.version == version && case.name == name);
    cases.pop().unwrap_or_else(|| panic!("no case {name} of Kafka {version}"))
}

/// All damaged copies, by name. `sound` and `sound-gzip` are not damaged.
pub fn damage_cases() -> Vec<DamageCase> {
    let case = |dir: PathBuf| DamageCase {
        expect: parse(&dir.join("expect.json")),
        recover: parse(&dir.join("expect/recover.json")),
        name: file_name(&dir),
        dir,
    };
    entries(&dir().join("damage")).into_iter().map(case).collect()
}

/// Copies the content of a directory to a temporary one, with modification times and holes.
pub fn copy(from: &Path) -> TempDir {
    let to = tempfile::tempdir().expect("temporary directory");
    copy_into(from, to.path());
    to
}

/// Copies the content of `from` to `to`, which is created if necessary.
pub fn copy_into(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("directory can be made");
    for path in entries(from) {
        let target = to.join(path.file_name().expect("an entry has a name"));
        if path.is_dir() {
            copy_into(&path, &target);
            continue;
        }
        let mut source = File::open(&path).expect("fixture can be opened");
        let modified = source.metadata().and_then(|m| m.modified()).expect("modification time");
        write_file(&mut source, &target, modified).expect("fixture can be copied");
    }
}

/// One data directory, or several of one broker or cluster, with Kafka's answers about them.
#[derive(Debug, Clone)]
pub struct Case {
    /// The version of the broker that wrote it, as in `4.4.0`.
    pub version: String,
    /// Unique within a version.
    pub name: String,
    /// Holds `data`, or `data-a` and so on, and `expect`.
    pub dir: PathBuf,
}

impl Case {
    /// Panics if the case has several data directories.
    pub fn data(&self) -> PathBuf {
        let mut dirs = self.data_dirs();
        assert_eq!(dirs.len(), 1, "{} {} has several data directories", self.version, self.name);
        dirs.remove(0)
    }

    /// `data`; in `jbod` `data-a` and `data-b` of one broker; in `replicas*` `data-1` to `data-3`, one per
    /// broker.
    pub fn data_dirs(&self) -> Vec<PathBuf> {
        let mut dirs = entries(&self.dir);
        dirs.retain(|path| path.is_dir() && file_name(path).starts_with("data"));
        dirs
    }

    /// The directory with Kafka's answers: `expect/TOPIC-PARTITION/`, in `replicas*`
    /// `expect/data-N/TOPIC-PARTITION/`.
    pub fn expect(&self) -> PathBuf {
        self.dir.join("expect")
    }

    /// The topic partitions with known records. In `replicas*` each replica is listed.
    pub fn partitions(&self) -> Vec<Partition> {
        let mut partitions = Vec::new();
        for (data, expect) in self.answers() {
            for expect in entries(&expect) {
                if expect.join("records.jsonl").exists() {
                    partitions.push(self.partition(&data, expect));
                }
            }
        }
        partitions
    }

    /// All files for which there is output of `kafka-dump-log` 4.4.0.
    pub fn dumps(&self) -> Vec<Dump> {
        self.answers().iter().flat_map(|(data, expect)| dumps(data, expect)).collect()
    }

    /// Pairs of data directories and the directory with Kafka's answers about them.
    fn answers(&self) -> Vec<(Vec<PathBuf>, PathBuf)> {
        let data = self.data_dirs();
        if data[0].ends_with("data-1") {
            return data.into_iter().map(|d| (vec![d.clone()], self.expect().join(file_name(&d)))).collect();
        }
        vec![(data, self.expect())]
    }

    fn partition(&self, data: &[PathBuf], expect: PathBuf) -> Partition {
        let name = file_name(&expect);
        let (topic, number) = name.rsplit_once('-').expect("TOPIC-PARTITION");
        let whole = data.iter().map(|d| d.join(&name)).find(|d| d.is_dir());
        let dir = whole
            .clone()
            .or_else(|| data.iter().find_map(|d| deleted(d, topic, number)))
            .unwrap_or_else(|| panic!("no directory of {name} in {}", self.dir.display()));
        let log_start = log_start(dir.parent().expect("a data directory"), topic, number);
        let restarted = self.version == "0.8.2.2" && matches!(self.name.as_str(), "killed" | "torn");
        let reading = match (whole.is_none(), restarted, log_start) {
            (true, _, _) => Reading::BeforeDeletion,
            (_, true, _) => Reading::AfterRestart,
            (_, _, 0) => Reading::AsOnDisk,
            (_, _, offset) => Reading::AboveLogStart(offset),
        };
        Partition {
            topic: topic.to_owned(),
            number: number.parse().expect("a partition's number"),
            dir,
            expect,
            reading,
        }
    }
}

/// A topic partition with known records.
#[derive(Debug, Clone)]
pub struct Partition {
    pub topic: String,
    pub number: i32,
    pub dir: PathBuf,
    /// The directory with Kafka's answers about this partition.
    pub expect: PathBuf,
    /// How the expected records relate to the files on disk.
    pub reading: Reading,
}

impl Partition {
    /// The records that a consumer received with `read_uncommitted`, from the beginning.
    pub fn records(&self) -> Vec<ExpectedRecord> {
        parse_lines(&self.expect.join("records.jsonl"))
    }

    /// The records that a consumer received with `read_committed`.
    pub fn committed(&self) -> Vec<ExpectedRecord> {
        self.committed_differ().unwrap_or_else(|| self.records())
    }

    /// The records of a log that has stopped: [`Self::committed`], and the valid ones behind an open transaction. No consumer gets
    /// those, so the markers in the files decide.
    pub fn committed_at_rest(&self) -> Vec<ExpectedRecord> {
        let Some(committed) = self.committed_differ() else { return self.records() };
        let mut undecided: Vec<(i64, std::ops::RangeInclusive<i64>)> = Vec::new();
        let mut hidden = Vec::new();
        for entry in super::model::Model::of_fixture(self).entries() {
            let Some(producer) = entry.transaction else { continue };
            if entry.marker.is_none() {
                undecided.push((producer, entry.first..=entry.last));
                continue;
            }
            // The marker's type is the last byte of its key.
            let is_abort = entry.bytes[69] == 0;
            hidden.extend(undecided.extract_if(.., |(own, _)| *own == producer).filter(|_| is_abort));
        }
        hidden.extend(undecided);
        let mut records = self.records();
        records.retain(|record| !hidden.iter().any(|(_, offsets)| offsets.contains(&record.offset)));
        let consumed = committed.iter().map(|record| record.offset);
        assert!(records.iter().map(|record| record.offset).take(committed.len()).eq(consumed));
        records
    }

    /// The records under `read_committed`, if they differ from [`Self::records`].
    pub fn committed_differ(&self) -> Option<Vec<ExpectedRecord>> {
        let names = ["records.committed.jsonl", "records-committed.jsonl"];
        let file = names.iter().map(|name| self.expect.join(name)).find(|path| path.exists())?;
        Some(parse_lines(&file))
    }

    /// The broker's answers to ListOffsets. They exist from version 3.9.1 on.
    pub fn offsets(&self) -> Option<ExpectedOffsets> {
        let file = self.expect.join("offsets.json");
        file.exists().then(|| parse(&file))
    }

    /// The broker's answers to OffsetForLeaderEpoch, if they were recorded.
    pub fn epochs(&self) -> Option<Vec<ExpectedEpoch>> {
        let file = self.expect.join("epochs.jsonl");
        file.exists().then(|| parse_lines(&file))
    }
}

/// How the expected records relate to the files on disk, as documented with the fixtures.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reading {
    /// The files hold exactly these records.
    AsOnDisk,
    /// The log starts at this offset. The files may also hold earlier records.
    AboveLogStart(i64),
    /// The broker (0.8.2.2) was killed, and a consumer read the records after it had restarted and repaired
    /// its files. The fixture holds the files from before the repair; they contain all of these records.
    AfterRestart,
    /// The topic was deleted after a consumer had read these records. Its directory `NAME.ID-delete` still
    /// holds them.
    BeforeDeletion,
}

/// A record as a consumer received it.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct ExpectedRecord {
    pub offset: i64,
    /// Milliseconds since 1970; -1 in magic 0.
    pub timestamp: i64,
    #[serde(rename = "timestampType")]
    pub timestamp_type: TimestampType,
    /// The leader epoch of the batch. Unknown below 3.9.1, absent in magic 0 and 1.
    #[serde(rename = "leaderEpoch", default)]
    pub leader_epoch: Option<i32>,
    #[serde(deserialize_with = "base64")]
    pub key: Option<Vec<u8>>,
    /// `None` is a tombstone.
    #[serde(deserialize_with = "base64")]
    pub value: Option<Vec<u8>>,
    /// Names and values in their order. Names may repeat.
    #[serde(deserialize_with = "base64_headers")]
    pub headers: Vec<(Vec<u8>, Option<Vec<u8>>)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[expect(clippy::enum_variant_names, reason = "Kafka's words")]
pub enum TimestampType {
    /// Magic 0 has no timestamps.
    NoTimestampType,
    /// Set by the producer.
    CreateTime,
    /// Set by the broker.
    LogAppendTime,
}

/// The broker's answers to ListOffsets.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ExpectedOffsets {
    /// The log start offset.
    pub earliest: i64,
    /// The high watermark.
    pub latest: i64,
    /// The record with the largest timestamp (KIP-734). Offset and timestamp are -1 if there are no records.
    pub max_timestamp: Option<OffsetAndTimestamp>,
    /// Maps a time, in milliseconds since 1970, to the first offset at or after it. `None` if there is none.
    #[serde(default)]
    pub for_times: BTreeMap<String, Option<i64>>,
    /// The last stable offset.
    pub committed_end: Option<i64>,
}

/// An offset and the timestamp of its record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
pub struct OffsetAndTimestamp {
    pub offset: i64,
    pub timestamp: i64,
}

/// The broker's answer to OffsetForLeaderEpoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ExpectedEpoch {
    /// The requested epoch.
    pub asked: i32,
    /// Kafka's error code, 0 for none.
    pub error: i16,
    /// The largest known epoch at or below the requested one.
    pub leader_epoch: i32,
    /// The offset where that epoch ends.
    pub end_offset: i64,
}

/// The output of `kafka-dump-log` 4.4.0 for one file.
#[derive(Debug, Clone)]
pub struct Dump {
    /// The dumped file, in the data directory.
    pub source: PathBuf,
    /// The file with the tool's standard output. Paths in it start with the name of the partition's
    /// directory.
    pub text: PathBuf,
    pub kind: DumpKind,
    /// The file with the tool's standard error, if it was not empty. Before 3.9.1, `text` has these lines,
    /// marked with `2> ` and `!! `.
    pub stderr: Option<PathBuf>,
}

/// The options that `kafka-dump-log` was run with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DumpKind {
    /// `--print-data-log`, for internal topics with their decoder. Old topics named `big` only have
    /// `--deep-iteration`.
    Full,
    /// Batches without their records.
    Batches,
    /// `--print-data-log` without a decoder.
    Undecoded,
}

/// A damaged copy of one topic.
#[derive(Debug, Clone)]
pub struct DamageCase {
    /// The name says what the damage is.
    pub name: String,
    /// The directory with `data` and `expect`.
    pub dir: PathBuf,
    pub expect: Damage,
    /// The result of Kafka's log loader after an unclean and after a clean stop.
    pub recover: Vec<Recovery>,
}

impl DamageCase {
    pub fn data(&self) -> PathBuf {
        self.dir.join("data")
    }

    pub fn partition(&self) -> PathBuf {
        self.data().join(&self.expect.topic)
    }

    /// The files for which there is output of `kafka-dump-log`.
    pub fn dumps(&self) -> Vec<Dump> {
        dumps(&[self.data()], &self.dir.join("expect"))
    }
}

/// What was damaged, and which batches and records are still intact.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Damage {
    /// `TOPIC-PARTITION`.
    pub topic: String,
    /// The log end offset before the damage.
    pub end: i64,
    /// The damaged file, relative to the data directory.
    pub file: Option<String>,
    /// The position of the first damaged byte.
    pub at: Option<u64>,
    /// The damaged batch, as it was before.
    pub batch: Option<DamagedBatch>,
    /// `all` if the changed batch can still be read.
    pub readable: Option<String>,
    /// The number of unchanged batches, even if they have moved.
    pub sound_batches: usize,
    /// The number of records in the unchanged batches.
    pub sound_records: usize,
    /// Base offset and last offset of the batches that are no longer intact.
    pub changed_batches: Vec<(i64, i64)>,
    /// Intact batches of the damaged file in front of `at`.
    #[serde(default)]
    pub sound_before: Vec<SoundBatch>,
    /// Intact batches of the damaged file behind `at`.
    #[serde(default)]
    pub sound_after: Vec<SoundBatch>,
}

/// A batch before it was damaged.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DamagedBatch {
    /// Where the batch began in the file.
    pub position: u64,
    /// In bytes.
    pub size: u64,
    pub base_offset: i64,
    pub last_offset: i64,
}

/// A batch whose bytes are all intact.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(from = "(i64, i64, u64, u64)")]
pub struct SoundBatch {
    pub base_offset: i64,
    pub last_offset: i64,
    /// Where the batch starts in the damaged file.
    pub position: u64,
    /// In bytes.
    pub size: u64,
}

impl From<(i64, i64, u64, u64)> for SoundBatch {
    fn from((base_offset, last_offset, position, size): (i64, i64, u64, u64)) -> Self {
        Self { base_offset, last_offset, position, size }
    }
}

/// The result of Kafka 4.4.0's log loader for a damaged directory. `segments` is empty if the loader refused
/// it.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Recovery {
    /// Whether the loader was told that the broker had stopped cleanly. If not, it recovers from offset 0.
    pub clean_shutdown: bool,
    /// Base offset and size of each segment.
    #[serde(default)]
    pub segments: Vec<(i64, u64)>,
}

/// Unpacks all archives to `to`, unless it exists. If several processes do this at the same time, the first
/// one wins.
pub fn unpack_once(archives: &[PathBuf], to: &Path) -> PathBuf {
    if to.is_dir() {
        return to.to_owned();
    }
    let parent = to.parent().expect("a parent directory");
    fs::create_dir_all(parent).expect("directory can be made");
    let scratch =
        tempfile::Builder::new().prefix("unpacking-").tempdir_in(parent).expect("temporary directory");
    for archive in archives {
        unpack(archive, scratch.path()).unwrap_or_else(|e| panic!("{}: {e}", archive.display()));
    }
    match fs::rename(scratch.path(), to) {
        Ok(()) => drop(scratch.keep()),
        Err(_) if to.is_dir() => {}
        Err(e) => panic!("{}: {e}", to.display()),
    }
    to.to_owned()
}

fn unpack(archive: &Path, to: &Path) -> io::Result<()> {
    let mut archive = tar::Archive::new(zstd::Decoder::new(File::open(archive)?)?);
    for entry in archive.entries()? {
        let mut entry = entry?;
        let target = to.join(entry.path()?);
        match entry.header().entry_type() {
            tar::EntryType::Directory => fs::create_dir_all(&target)?,
            tar::EntryType::Regular => {
                let modified = SystemTime::UNIX_EPOCH + Duration::from_secs(entry.header().mtime()?);
                write_file(&mut entry, &target, modified)?;
            }
            other => {
                return Err(io::Error::other(format!("{}: an entry of type {other:?}", target.display())));
            }
        }
    }
    Ok(())
}

/// Writes `source` to a new file and leaves holes for zeros, since preallocated indexes have 10 MiB of them.
fn write_file(source: &mut impl Read, target: &Path, modified: SystemTime) -> io::Result<()> {
    // Comparing slices is fast in an unoptimised build too, unlike a loop over bytes.
    static ZEROS: [u8; PIECE_BYTES] = [0; PIECE_BYTES];
    let mut file = File::create_new(target)?;
    let mut piece = Vec::with_capacity(PIECE_BYTES);
    let mut written = 0;
    loop {
        piece.clear();
        let count = source.by_ref().take(PIECE_BYTES as u64).read_to_end(&mut piece)?;
        if count == 0 {
            break;
        }
        if piece == ZEROS[..count] {
            file.seek(SeekFrom::Current(count as i64))?;
        } else {
            file.write_all(&piece)?;
        }
        written += count as u64;
    }
    file.set_len(written)?;
    file.set_modified(modified)
}

/// The `-delete` directory of a topic partition. Kafka shortens the topic's name if the directory name would
/// be too long.
fn deleted(data: &Path, topic: &str, number: &str) -> Option<PathBuf> {
    let fits = |path: &PathBuf| {
        let name = file_name(path);
        let kept = name.strip_suffix("-delete").and_then(|name| name.rsplit_once('.'));
        let parts = kept.and_then(|(name, _id)| name.rsplit_once('-'));
        parts.is_some_and(|(cut, n)| {
            n == number && (cut == topic || cut.len() > 200 && topic.starts_with(&cut[..200]))
        })
    };
    entries(data).into_iter().find(fits)
}

/// The log start offset in the checkpoint of the data directory; 0 if there is no entry.
fn log_start(data: &Path, topic: &str, number: &str) -> i64 {
    let checkpoint = fs::read_to_string(data.join("log-start-offset-checkpoint")).unwrap_or_default();
    let offset = checkpoint.lines().find_map(|line| line.strip_prefix(&format!("{topic} {number} ")));
    offset.map_or(0, |offset| offset.parse().expect("an offset"))
}

fn dumps(data: &[PathBuf], expect: &Path) -> Vec<Dump> {
    let kinds =
        [(".meta.dump", DumpKind::Batches), (".raw.dump", DumpKind::Undecoded), (".dump", DumpKind::Full)];
    let mut dumps = Vec::new();
    for partition in entries(expect).into_iter().filter(|path| path.is_dir()) {
        for text in entries(&partition) {
            let name = file_name(&text);
            let of = kinds.iter().find_map(|(suffix, kind)| Some((name.strip_suffix(suffix)?, *kind)));
            let Some((file, kind)) = of else { continue };
            let source =
                data.iter().map(|d| d.join(file_name(&partition)).join(file)).find(|path| path.exists());
            // Some dumps are of files that the fixture doesn't have: segments of the remote store, and copies
            // under plain names.
            let Some(source) = source else { continue };
            let stderr = Some(partition.join(format!("{name}.stderr"))).filter(|path| path.exists());
            dumps.push(Dump { source, text, kind, stderr });
        }
    }
    dumps
}

fn entries(dir: &Path) -> Vec<PathBuf> {
    let list = fs::read_dir(dir).unwrap_or_else(|e| panic!("{}: {e}", dir.display()));
    let mut paths: Vec<_> = list.map(|entry| entry.expect("directory entry").path()).collect();
    paths.sort();
    paths
}

fn file_name(path: &Path) -> String {
    path.file_name().expect("a name").to_str().expect("a name in UTF-8").to_owned()
}

fn parse<T: serde::de::DeserializeOwned>(path: &Path) -> T {
    let text = fs::read_to_string(path).unwrap_or_else(|e| panic!("{}: {e}", path.display()));
    serde_json::from_str(&text).unwrap_or_else(|e| panic!("{}: {e}", path.display()))
}

fn parse_lines<T: serde::de::DeserializeOwned>(path: &Path) -> Vec<T> {
    let text = fs::read_to_string(path).unwrap_or_else(|e| panic!("{}: {e}", path.display()));
    let parse = |line| serde_json::from_str(line).unwrap_or_else(|e| panic!("{}: {e}", path.display()));
    text.lines().filter(|line| !line.is_empty()).map(parse).collect()
}

fn base64<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Vec<u8>>, D::Error> {
    let text = Option::<String>::deserialize(from)?;
    text.map(|text| decode(&text)).transpose()
}

#[expect(clippy::type_complexity, reason = "the type of one field")]
fn base64_headers<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<(Vec<u8>, Option<Vec<u8>>)>, D::Error> {
    let pairs = Vec::<(String, Option<String>)>::deserialize(from)?;
    let header = |(name, value): (String, Option<String>)| {
        Ok((name.into_bytes(), value.map(|value| decode(&value)).transpose()?))
    };
    pairs.into_iter().map(header).collect()
}

fn decode<E: serde::de::Error>(text: &str) -> Result<Vec<u8>, E> {
    BASE64.decode(text).map_err(E::custom)
}
