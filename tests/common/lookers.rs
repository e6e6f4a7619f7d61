//! Short-lived programs that read files, records and trees of a mount while a broker is under load. Their
//! results are kept, and compared at the end with what consumers received.

use std::collections::{BTreeMap, HashMap};
use std::fs::File;
use std::hash::{DefaultHasher, Hasher};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::process::{Command, Output};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use memchr::memmem;
use serde_json::Value;

use super::model::Numbers;
use super::mounted::Mounted;
use super::shown::{self, ShownRecord};
use super::witness::{self, Witness};

/// The environment that all readers share.
#[derive(Debug, Clone, Copy)]
pub struct Environment<'a> {
    pub mounted: &'a Mounted,
    /// The directory with one file for each partition, to which a consumer writes the records that it
    /// receives.
    pub witnesses: &'a Path,
    /// Set when the readers have to stop.
    pub stop: &'a AtomicBool,
}

pub const ALL: [fn(&Environment<'_>) -> Vec<Observation>; 10] =
    [whole_logs, compacted_log, ranges, single_records, times, keys, find, grep, ls, reopened_logs];

/// Partitions without compaction, retention or transactions: every offset has a record.
const COMPLETE: [&str; 7] = ["plain-0", "plain-1", "plain-2", "gzip-0", "snappy-0", "lz4-0", "zstd-0"];

/// The number of keys that the producers use.
const KEYS: usize = 50;

/// Small content is kept as it is. Of larger content only the length and a hash are kept.
#[derive(Debug)]
enum Content {
    Bytes(Vec<u8>),
    Digest(usize, u64),
}

impl Content {
    fn of(bytes: Vec<u8>) -> Self {
        if bytes.len() < 1 << 13 { Self::Bytes(bytes) } else { Self::Digest(bytes.len(), digest(&bytes)) }
    }

    fn is(&self, expected: &[u8]) -> bool {
        match self {
            Self::Bytes(bytes) => bytes == expected,
            Self::Digest(len, hash) => *len == expected.len() && *hash == digest(expected),
        }
    }
}

fn digest(bytes: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(bytes);
    hasher.finish()
}

/// The result of one read.
#[derive(Debug)]
pub struct Observation {
    /// The path in the mount.
    path: String,
    /// The partition, such as `plain-0`; empty if the result isn't compared with a consumer.
    of: String,
    /// The last offset that the consumer had received before this read; -1 for none.
    known: i64,
    what: Observed,
}

#[derive(Debug)]
enum Observed {
    /// The records of a whole log. `is_whole` is false if reading ended early because segments were deleted.
    Log { offsets: Range<i64>, content: Content, is_whole: bool },
    /// The records of a compacted log, which has gaps.
    Compacted { offsets: Vec<i64>, content: Content },
    /// All records of an offset range.
    Range { offsets: Range<i64>, content: Content },
    /// One record as a line of JSON.
    Line { offset: i64, content: Content },
    /// One record's value; `None` if the file doesn't exist.
    Value { offset: i64, value: Option<Content> },
    /// One record as a JSON document.
    Document { offset: i64, document: Box<Value> },
    /// The records of a time range, in milliseconds.
    Period { times: Range<i64>, content: Content },
    /// All records of a key.
    History { key: String, offsets: Vec<i64>, content: Content },
    /// The latest value of a key; `None` if the file doesn't exist.
    Latest { key: String, value: Option<Content> },
    /// The number of lines that `grep` counted.
    Count(usize),
    /// The number of names that a tree walk printed.
    Names(usize),
}

impl Environment<'_> {
    /// Repeats `look` until the test ends. Sleeps at least as long as each call took.
    fn until_stopped(&self, mut look: impl FnMut()) {
        while !self.stop.load(Ordering::Relaxed) {
            let begun = Instant::now();
            look();
            std::thread::sleep(begun.elapsed().max(Duration::from_millis(200)));
        }
    }

    /// The last offset that the partition's consumer has received; -1 for none.
    fn last_consumed(&self, of: &str) -> i64 {
        witness::last_offset(&self.witnesses.join(of)).unwrap_or(-1)
    }

    fn run(&self, words: &[&str], path: &str) -> Output {
        let output = Command::new(words[0]).args(&words[1..]).arg(self.mounted.path(path)).output();
        output.expect("it can be started")
    }

    /// The output of `cat`; `None` if the file doesn't exist.
    fn cat(&self, path: &str) -> Option<Vec<u8>> {
        let output = self.run(&["cat"], path);
        let complaint = String::from_utf8_lossy(&output.stderr).into_owned();
        if complaint.contains("No such file or directory") {
            return None;
        }
        assert!(output.status.success(), "{complaint}");
        Some(output.stdout)
    }

    fn must_cat(&self, path: &str) -> Vec<u8> {
        self.cat(path).unwrap_or_else(|| panic!("{path} is not there"))
    }
}

/// The partition's directory in the mount.
fn directory(of: &str) -> String {
    of.replacen('-', "/", 1)
}

/// Runs `cat` on whole logs.
fn whole_logs(environment: &Environment<'_>) -> Vec<Observation> {
    let mut seen = Vec::new();
    let mut before = HashMap::new();
    let mut turns =
        [&COMPLETE[..], &["txn-0@uncommitted", "txn-0@committed", "short-0"]].concat().into_iter().cycle();
    environment.until_stopped(|| {
        let of = turns.next().expect("a cycle");
        let path = format!("{}/log.jsonl", directory(of));
        let known = environment.last_consumed(of);
        let output = environment.run(&["cat"], &path);
        let (mut bytes, complaint) = (output.stdout, String::from_utf8_lossy(&output.stderr));
        // Retention may delete the first segments while they are read.
        let is_cut = of == "short-0" && complaint.contains("Stale file handle");
        assert!(output.status.success() || is_cut, "{complaint}");
        if is_cut {
            drop_incomplete_line(&mut bytes);
        }
        let offsets = first_and_last(&bytes);
        let is_whole = !is_cut;
        if of != "short-0" {
            let before = before.insert(of, bytes.clone()).unwrap_or_default();
            assert!(bytes.starts_with(&before), "{path}: other bytes than before");
        }
        let what = Observed::Log { offsets, content: Content::of(bytes), is_whole };
        seen.push(Observation { path, of: of.to_owned(), known, what });
    });
    seen
}

fn drop_incomplete_line(bytes: &mut Vec<u8>) {
    bytes.truncate(memchr::memrchr(b'\n', bytes).map_or(0, |at| at + 1));
}

/// The range from the first line's offset to the last one's.
fn first_and_last(bytes: &[u8]) -> Range<i64> {
    let mut lines = bytes.split_inclusive(|byte| *byte == b'\n');
    let first = lines.next().and_then(witness::offset);
    let last = lines.next_back().map_or(first, witness::offset);
    first.unwrap_or(0)..last.map_or(0, |last| last + 1)
}

fn offsets_of(bytes: &[u8]) -> Vec<i64> {
    let lines = bytes.split_inclusive(|byte| *byte == b'\n');
    lines.map(|line| witness::offset(line).expect("a line with an offset")).collect()
}

/// Runs `cat` on a compacted log.
fn compacted_log(environment: &Environment<'_>) -> Vec<Observation> {
    let mut seen = Vec::new();
    environment.until_stopped(|| {
        let path = "compact/0/log.jsonl".to_owned();
        let known = environment.last_consumed("compact-0");
        let output = environment.run(&["cat"], &path);
        let complaint = String::from_utf8_lossy(&output.stderr);
        let is_stale = complaint.contains("Stale file handle");
        assert!(output.status.success() || is_stale, "{complaint}");
        if !is_stale {
            let (offsets, content) = (offsets_of(&output.stdout), Content::of(output.stdout));
            seen.push(Observation {
                path,
                of: "compact-0".to_owned(),
                known,
                what: Observed::Compacted { offsets, content },
            });
        }
    });
    seen
}

/// Reads `by-offset/A..B.jsonl`. Some ranges are read again, to check that they haven't changed.
fn ranges(environment: &Environment<'_>) -> Vec<Observation> {
    let mut seen: Vec<Observation> = Vec::new();
    let mut numbers = Numbers::new(1);
    environment.until_stopped(|| {
        if let Some(again) = seen.get(numbers.below(seen.len() * 2)) {
            let bytes = environment.must_cat(&again.path);
            let Observed::Range { content, .. } = &again.what else { panic!("a range") };
            assert!(content.is(&bytes), "{}: other bytes than before", again.path);
        }
        let of = [&COMPLETE[..], &["txn-0@uncommitted", "txn-0@committed"]].concat()[numbers.below(9)];
        let known = environment.last_consumed(of);
        let from = below(&mut numbers, known);
        let to = (from + below(&mut numbers, 300)).min(known + 1);
        let path = format!("{}/by-offset/{from}..{to}.jsonl", directory(of));
        let content = Content::of(environment.must_cat(&path));
        seen.push(Observation {
            path,
            of: of.to_owned(),
            known,
            what: Observed::Range { offsets: from..to, content },
        });
    });
    seen
}

fn below(numbers: &mut Numbers, limit: i64) -> i64 {
    i64::try_from(numbers.below(usize::try_from(limit).unwrap_or(0))).expect("it is below")
}

/// Reads single records as JSON documents, lines and plain values.
fn single_records(environment: &Environment<'_>) -> Vec<Observation> {
    let mut seen = Vec::new();
    let mut numbers = Numbers::new(2);
    environment.until_stopped(|| {
        for _ in 0..5 {
            let of = COMPLETE[numbers.below(COMPLETE.len())];
            let known = environment.last_consumed(of);
            if known < 0 {
                continue;
            }
            let offset = below(&mut numbers, known + 1);
            let name = format!("{}/by-offset/{offset}", directory(of));
            let (path, what) = match numbers.below(3) {
                0 => {
                    let path = format!("{name}.json");
                    let document = serde_json::from_slice(&environment.must_cat(&path)).expect("a document");
                    (path, Observed::Document { offset, document: Box::new(document) })
                }
                1 => {
                    let path = format!("{name}.jsonl");
                    let content = Content::of(environment.must_cat(&path));
                    (path, Observed::Line { offset, content })
                }
                _ => {
                    let value = environment.cat(&name).map(Content::of);
                    (name, Observed::Value { offset, value })
                }
            };
            seen.push(Observation { path, of: of.to_owned(), known, what });
        }
    });
    seen
}

/// Reads the records of a time range that is already over.
fn times(environment: &Environment<'_>) -> Vec<Observation> {
    let mut seen = Vec::new();
    let mut numbers = Numbers::new(3);
    let begun = now();
    environment.until_stopped(|| {
        let of = COMPLETE[numbers.below(COMPLETE.len())];
        let from = begun + below(&mut numbers, now() - begun);
        let times = from..from + 1 + below(&mut numbers, 3000);
        let known = environment.last_consumed(of);
        let path = format!("{}/by-time/{}..{}.jsonl", directory(of), times.start, times.end);
        let content = Content::of(environment.must_cat(&path));
        seen.push(Observation { path, of: of.to_owned(), known, what: Observed::Period { times, content } });
    });
    seen
}

fn now() -> i64 {
    let now = std::time::UNIX_EPOCH.elapsed().expect("after 1970").as_millis();
    i64::try_from(now).expect("before the year 292,278,994")
}

/// Reads the latest value and all records of keys.
fn keys(environment: &Environment<'_>) -> Vec<Observation> {
    let mut seen = Vec::new();
    let mut numbers = Numbers::new(4);
    environment.until_stopped(|| {
        let key = format!("key-{}", numbers.below(KEYS));
        let known = environment.last_consumed("gzip-0");
        let path = format!("gzip/0/by-key/{key}.jsonl");
        if let Some(bytes) = environment.cat(&path) {
            let what = Observed::History {
                key: key.clone(),
                offsets: offsets_of(&bytes),
                content: Content::of(bytes),
            };
            seen.push(Observation { path, of: "gzip-0".to_owned(), known, what });
        }
        for of in ["gzip-0", "compact-0"] {
            let known = environment.last_consumed(of);
            let path = format!("{}/by-key/{key}", directory(of));
            let output = environment.run(&["cat"], &path);
            let complaint = String::from_utf8_lossy(&output.stderr);
            // Compaction may have replaced the segment between the look-up and the read.
            if of == "compact-0" && complaint.contains("Stale file handle") {
                continue;
            }
            let is_absent = complaint.contains("No such file or directory");
            assert!(output.status.success() || is_absent, "{complaint}");
            let value = (!is_absent).then(|| Content::of(output.stdout));
            seen.push(Observation {
                path,
                of: of.to_owned(),
                known,
                what: Observed::Latest { key: key.clone(), value },
            });
        }
    });
    seen
}

/// Runs `find` on the whole mount.
fn find(environment: &Environment<'_>) -> Vec<Observation> {
    walk(environment, &["find"], "")
}

/// Runs `ls -lR` on the whole mount.
fn ls(environment: &Environment<'_>) -> Vec<Observation> {
    walk(environment, &["ls", "-lR"], "")
}

fn walk(environment: &Environment<'_>, words: &[&str], path: &str) -> Vec<Observation> {
    let mut seen = Vec::new();
    environment.until_stopped(|| {
        let output = environment.run(words, path);
        check_complaints(environment, &output);
        let count = output.stdout.split(|byte| *byte == b'\n').count();
        seen.push(Observation {
            path: words.join(" "),
            of: String::new(),
            known: -1,
            what: Observed::Names(count),
        });
    });
    seen
}

/// Panics if a tree walk printed other errors than vanished files in topics with retention or compaction.
fn check_complaints(environment: &Environment<'_>, output: &Output) {
    let complaints = String::from_utf8_lossy(&output.stderr);
    let losing = ["short", "compact"].map(|topic| environment.mounted.path(topic).display().to_string());
    for line in complaints.lines() {
        let gone = ["No such file or directory", "Stale file handle"].iter().any(|why| line.ends_with(why));
        // A broker writes its checkpoints under a temporary name, in any topic.
        let is_temporary = line.rsplit_once('/').is_some_and(|(_, name)| name.contains(".tmp"));
        assert!(gone && (is_temporary || losing.iter().any(|topic| line.contains(topic))), "{complaints}");
    }
}

/// Counts the lines of partitions with `grep -rc`.
fn grep(environment: &Environment<'_>) -> Vec<Observation> {
    let mut seen = Vec::new();
    let mut turns = ["gzip-0", "short-0", "zstd-0"].into_iter().cycle();
    environment.until_stopped(|| {
        let of = turns.next().expect("a cycle");
        let known = environment.last_consumed(of);
        let path = directory(of);
        let output = environment.run(&["grep", "-rc", "-a", "\\[\"id\""], &path);
        check_complaints(environment, &output);
        let log = environment.mounted.path(&format!("{path}/log.jsonl:")).display().to_string();
        let counts = String::from_utf8_lossy(&output.stdout).into_owned();
        let count = counts.lines().find_map(|line| line.strip_prefix(&log));
        // Retention may delete the first segment while `grep` opens the log.
        if String::from_utf8_lossy(&output.stderr).contains(&format!("{log} Stale file handle")) {
            return;
        }
        let count = count.unwrap_or_else(|| panic!("no {log} in {counts}")).parse().expect("a number");
        let of = if of == "short-0" { String::new() } else { of.to_owned() };
        seen.push(Observation { path, of, known, what: Observed::Count(count) });
    });
    seen
}

/// Keeps logs open that lose records, reads on as they grow, and opens them again when they are stale.
fn reopened_logs(environment: &Environment<'_>) -> Vec<Observation> {
    let mut seen = Vec::new();
    let mut open: BTreeMap<&str, (File, Vec<u8>, i64)> = BTreeMap::new();
    environment.until_stopped(|| {
        for of in ["short-0", "compact-0"] {
            let path = environment.mounted.path(&format!("{}/log.jsonl", directory(of)));
            let (file, bytes, _) = open.entry(of).or_insert_with(|| {
                let known = environment.last_consumed(of);
                // The broker may replace a segment between the kernel's look-up and its `open`.
                let opened = File::open(&path).or_else(|error| match error.raw_os_error() {
                    Some(libc::ESTALE) => File::open(&path),
                    _ => Err(error),
                });
                (opened.expect("it can be opened"), Vec::new(), known)
            });
            if let Err(error) = read_on(file, bytes) {
                assert_eq!(error.raw_os_error(), Some(libc::ESTALE), "{of}: {error}");
                let (_, bytes, known) = open.remove(of).expect("it is open");
                seen.push(piece(of, bytes, known, false));
            }
        }
    });
    for (of, (_, bytes, known)) in open {
        seen.push(piece(of, bytes, known, true));
    }
    seen
}

/// Appends new content of a file to `bytes`.
fn read_on(file: &File, bytes: &mut Vec<u8>) -> std::io::Result<()> {
    let mut piece = vec![0; 1 << 16];
    loop {
        match file.read_at(&mut piece, bytes.len() as u64)? {
            0 => return Ok(()),
            count => bytes.extend_from_slice(&piece[..count]),
        }
    }
}

/// The result of a log that was read until it was stale. An incomplete last line is dropped.
fn piece(of: &str, mut bytes: Vec<u8>, known: i64, is_whole: bool) -> Observation {
    let path = format!("{}/log.jsonl, read on", directory(of));
    if !is_whole {
        drop_incomplete_line(&mut bytes);
    }
    let what = if of == "compact-0" {
        Observed::Compacted { offsets: offsets_of(&bytes), content: Content::of(bytes) }
    } else {
        Observed::Log { offsets: first_and_last(&bytes), content: Content::of(bytes), is_whole }
    };
    let known = if is_whole { known } else { -1 };
    Observation { path, of: of.to_owned(), known, what }
}

/// Compares all results with the records that consumers received.
pub fn check(seen: &[Observation], witnesses: &BTreeMap<String, Witness>) {
    let mut counts: BTreeMap<&str, (usize, usize)> = BTreeMap::new();
    let mut keys = BTreeMap::new();
    for one in seen {
        let witness = witnesses.get(&one.of);
        let (kind, size) = match witness {
            Some(witness) => {
                let keyed = keys.entry(one.of.as_str()).or_insert_with(|| KeyOffsets::new(witness));
                check_one(one, witness, keyed)
            }
            None => match one.what {
                Observed::Names(count) | Observed::Count(count) => ("walks", count),
                _ => panic!("{} can't be compared with a consumer", one.path),
            },
        };
        let count = counts.entry(kind).or_default();
        *count = (count.0 + 1, count.1 + size);
    }
    for (kind, (count, size)) in counts {
        eprintln!("{kind}: {count}, {size} lines, names or values in all");
    }
}

/// The offsets of each key, and offset and time of each record.
struct KeyOffsets {
    keys: HashMap<String, Vec<i64>>,
    times: Vec<(i64, i64)>,
}

impl KeyOffsets {
    fn new(witness: &Witness) -> Self {
        let mut keys: HashMap<_, Vec<_>> = HashMap::new();
        let mut times = Vec::new();
        for offset in witness.offsets() {
            let line = witness.line(offset).expect("a line");
            if let Some(key) = key(line) {
                keys.entry(key).or_default().push(offset);
            }
            times.push((offset, number(line, "timestamp").expect("a time")));
        }
        Self { keys, times }
    }
}

/// The number of a JSON member in a line. The member must stand in front of the key.
pub fn number(line: &[u8], member: &str) -> Option<i64> {
    let name = format!("\"{member}\":");
    let at = memmem::find(line, name.as_bytes())? + name.len();
    let digits = line[at..].split(|byte| !byte.is_ascii_digit()).next()?;
    std::str::from_utf8(digits).ok()?.parse().ok()
}

fn key(line: &[u8]) -> Option<String> {
    let text = line[memmem::find(line, b"\"key\":")? + b"\"key\":".len()..].strip_prefix(b"\"")?;
    let end = memchr::memchr(b'"', text)?;
    Some(String::from_utf8_lossy(&text[..end]).into_owned())
}

/// Panics if a result contradicts the consumer's records. Returns the kind of result and how many items it
/// had.
fn check_one(seen: &Observation, witness: &Witness, keyed: &KeyOffsets) -> (&'static str, usize) {
    let Observation { path, known, .. } = seen;
    let joined = |offsets: &[i64]| -> Vec<u8> {
        offsets.iter().flat_map(|offset| witness.line(*offset).expect("a consumer got it")).copied().collect()
    };
    match &seen.what {
        Observed::Log { offsets, content, is_whole } => {
            assert!(content.is(witness.between(offsets.clone())), "{path}: not the records of {offsets:?}");
            assert!(
                !is_whole || offsets.end > *known,
                "{path}: ends at {}, but a consumer already had {known}",
                offsets.end
            );
            let start = witness.offsets().next().unwrap_or(0);
            assert!(
                offsets.start == start || offsets.is_empty() || seen.of == "short-0",
                "{path}: begins at {}",
                offsets.start
            );
            ("whole logs", witness.between(offsets.clone()).iter().filter(|byte| **byte == b'\n').count())
        }
        Observed::Compacted { offsets, content } => {
            assert!(content.is(&joined(offsets)), "{path}: other bytes");
            check_compacted(path, offsets, *known, keyed);
            ("compacted logs", offsets.len())
        }
        Observed::Range { offsets, content } => {
            assert!(content.is(witness.between(offsets.clone())), "{path}: not the records");
            ("ranges", witness.offsets().filter(|offset| offsets.contains(offset)).count())
        }
        Observed::Line { offset, content } => {
            assert!(content.is(witness.line(*offset).expect("a record")), "{path}: {content:?}");
            ("records", 1)
        }
        Observed::Value { offset, value } => {
            assert!(is_value(value.as_ref(), &record(witness, *offset)), "{path}: {value:?}");
            ("records", 1)
        }
        Observed::Document { offset, document } => {
            let line: Value = serde_json::from_slice(witness.line(*offset).expect("a record")).expect("JSON");
            for member in ["offset", "timestamp", "key", "value", "headers"] {
                assert_eq!(document[member], line[member], "{path}: {member}");
            }
            ("records", 1)
        }
        Observed::Period { times, content } => {
            let all = keyed.times.iter().filter(|(_, time)| times.contains(time)).map(|(offset, _)| *offset);
            let all: Vec<i64> = all.collect();
            let least = all.partition_point(|offset| offset <= known);
            let fits = (least..=all.len()).find(|count| content.is(&joined(&all[..*count])));
            (
                "periods",
                fits.unwrap_or_else(|| {
                    panic!("{path}: not the records of this time range; a consumer already had {known}")
                }),
            )
        }
        Observed::History { key, offsets, content } => {
            let all = &keyed.keys[key];
            assert!(all.starts_with(offsets), "{path}: {offsets:?} of {all:?}");
            assert!(
                offsets.len() >= all.partition_point(|offset| offset <= known),
                "{path}: lacks records up to {known}"
            );
            assert!(content.is(&joined(offsets)), "{path}: other bytes");
            ("histories of keys", offsets.len())
        }
        Observed::Latest { key, value } => {
            let all = keyed.keys.get(key).map_or(&[][..], Vec::as_slice);
            let newest = all.partition_point(|offset| offset <= known).saturating_sub(1);
            let is_one = all[newest.min(all.len())..]
                .iter()
                .any(|offset| is_value(value.as_ref(), &record(witness, *offset)));
            let is_none_yet = value.is_none() && all.first().is_none_or(|first| first > known);
            assert!(is_one || is_none_yet, "{path}: {value:?} at {known}");
            ("values of keys", 1)
        }
        Observed::Count(count) => {
            let least = witness.offsets().filter(|offset| offset <= known).count();
            assert!(
                (least..=witness.len()).contains(count),
                "{path}: {count} of {}, {least} known",
                witness.len()
            );
            ("counts", *count)
        }
        Observed::Names(count) => ("walks", *count),
    }
}

fn record(witness: &Witness, offset: i64) -> ShownRecord {
    shown::records(witness.line(offset).expect("a record")).remove(0)
}

fn is_value(value: Option<&Content>, record: &ShownRecord) -> bool {
    match (value, &record.value) {
        (None, None) => true,
        // In `by-offset`, a record without a value is an empty file.
        (Some(content), None) => content.is(b""),
        (Some(content), Some(value)) => content.is(value),
        (None, Some(_)) => false,
    }
}

/// Panics if a record is missing that compaction must keep: the newest record of each key, as far as the log
/// was read.
fn check_compacted(name: &str, offsets: &[i64], known: i64, keyed: &KeyOffsets) {
    assert!(offsets.is_sorted_by(|one, next| one < next), "{name}: not in order");
    let last = offsets.last().copied().unwrap_or(-1);
    assert!(last >= known, "{name}: ends with {last}, but a consumer already had {known}");
    for (key, all) in &keyed.keys {
        let newest = all[..all.partition_point(|offset| *offset <= last)].last();
        let is_kept = newest.is_none_or(|newest| offsets.binary_search(newest).is_ok());
        assert!(is_kept, "{name}: lacks {newest:?}, the newest record of {key} up to {last}");
    }
}

/// Checks what a program printed that read a growing compacted log until its file was replaced. Returns the
/// offsets.
///
/// # Errors
/// A description of the first wrong line.
pub fn compacted(witness: &Witness, printed: &[u8]) -> Result<Vec<i64>, String> {
    let whole = memchr::memrchr(b'\n', printed).map_or(0, |at| at + 1);
    let offsets = offsets_of(&printed[..whole]);
    let expected: Vec<u8> =
        offsets.iter().flat_map(|offset| witness.line(*offset).unwrap_or_default()).copied().collect();
    if expected != printed[..whole] {
        return Err("other bytes than the consumer got".to_owned());
    }
    check_compacted("what it printed", &offsets, -1, &KeyOffsets::new(witness));
    let rest = &printed[whole..];
    let next = witness.offsets().filter(|offset| offsets.last().is_none_or(|last| offset > last));
    if !rest.is_empty()
        && !next.into_iter().any(|offset| witness.line(offset).is_some_and(|line| line.starts_with(rest)))
    {
        return Err("ends with a part of no line".to_owned());
    }
    Ok(offsets)
}
