//! Programs read tables, keys and logs while a broker appends, aborts and compacts.
//!
//! The law: a read fails, or each key ends with a value that it had during the read or up to 100 ms before it. With
//! `up_to=high-watermark`, only the records before the checkpoint count.

mod broker;
mod races;
mod replicated;

use std::collections::HashMap;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::thread::{self, ScopedJoinHandle};
use std::time::{Duration, Instant};

use topicfs::internals::write::append::lock::DirectoryLock;

use crate::common::clock::outlast;
use crate::common::model::Numbers;
use crate::common::mounted::{Mounted, topicfs};
use crate::common::process::Run;
use crate::common::shown;
use crate::common::size::scaled;
use broker::{Broker, Journal, Journals, KEYS, PARTITIONS, Replication, key_name};

const FRESH: Duration = Duration::from_millis(100);
/// The beginning of the message about a checkpoint that the cleaner may have passed.
const DOUBT: &str = "keys may be missing";
/// A listing has no offsets.
const ANY_OFFSET: i64 = -1;

/// The offset of each key's value.
type Rows = HashMap<String, i64>;

#[derive(Debug)]
struct Question {
    /// `None` for all of them.
    partition: Option<usize>,
    is_committed: bool,
    file: File,
}

#[derive(Debug)]
enum File {
    Table,
    /// The listing of `by-key`.
    Keys,
    Value {
        key: String,
    },
    History {
        key: String,
    },
    /// A name for all records of the log.
    Log(&'static str),
}

#[derive(Debug, Clone, Copy)]
enum Program<'a> {
    InMount(&'a Mounted),
    /// `topicfs cat` or `ls` of a data directory.
    Command {
        data: &'a Path,
        options: &'a str,
        /// A flag of `cat` makes it read any file as a stream.
        has_flag: bool,
    },
}

impl Question {
    fn draw(program: Program<'_>, numbers: &mut Numbers) -> Self {
        let partition = numbers.below(PARTITIONS);
        let key = key_name(partition, numbers.below(KEYS));
        // A command goes on after a compaction. So its logs may have a value and lack its tombstone, as a consumer's may.
        let kinds = if matches!(program, Program::Command { .. }) { 6 } else { 9 };
        let file = match numbers.below(kinds) {
            0..3 => File::Table,
            3 => File::Keys,
            4 => File::Value { key },
            5 => File::History { key },
            6 => File::Log("log.jsonl"),
            7 => File::Log("tail-100000.jsonl"),
            _ => File::Log("by-time/2023-11-01..2023-12-01.jsonl"),
        };
        Self {
            partition: (numbers.below(2) == 0).then_some(partition),
            is_committed: numbers.below(2) == 0,
            file,
        }
    }

    fn key(&self) -> Option<&String> {
        match &self.file {
            File::Value { key } | File::History { key } => Some(key),
            File::Table | File::Keys | File::Log(_) => None,
        }
    }

    fn path(&self) -> String {
        let directory = self.partition.map_or_else(|| "all".to_owned(), |number| number.to_string());
        let isolation = if self.is_committed { "" } else { "@uncommitted" };
        let file = match &self.file {
            File::Table => "table.jsonl".to_owned(),
            File::Keys => "by-key".to_owned(),
            File::Value { key } => format!("by-key/{key}"),
            File::History { key } => format!("by-key/{key}.jsonl"),
            File::Log(name) => (*name).to_owned(),
        };
        format!("t/{directory}{isolation}/{file}")
    }

    fn rows(&self, output: &[u8]) -> Rows {
        let text = || str::from_utf8(output).unwrap();
        match &self.file {
            File::Value { key } => return Rows::from([(key.clone(), text().trim_end().parse().unwrap())]),
            File::Keys => {
                let keys = Vec::from_iter(text().lines().filter(|name| *name != "README.txt"));
                let rows = Rows::from_iter(keys.iter().map(|key| ((*key).to_owned(), ANY_OFFSET)));
                assert_eq!(rows.len(), keys.len(), "{} has a key twice", self.path());
                return rows;
            }
            File::Table | File::History { .. } | File::Log(_) => {}
        }
        let is_whole = !output.contains(&0) && output.last().is_none_or(|last| *last == b'\n');
        assert!(is_whole, "{}: {}", self.path(), output.escape_ascii());
        let records = shown::records(output);
        let mut rows = Rows::new();
        for record in &records {
            let key = String::from_utf8(record.key.clone().unwrap()).unwrap();
            if record.value.is_some() {
                rows.insert(key, record.offset);
            } else {
                rows.remove(&key);
            }
        }
        if matches!(self.file, File::Table) {
            assert_eq!(rows.len(), records.len(), "{} has a tombstone, or a key twice", self.path());
        }
        rows
    }

    /// Returns the keys whose rows break the law.
    fn wrong_rows(&self, rows: &Rows, journals: &Journals, began: Instant) -> Vec<String> {
        let mut wrong = Vec::new();
        for number in (0..PARTITIONS).filter(|number| self.partition.is_none_or(|own| own == *number)) {
            let journal = journals[number].lock().unwrap();
            let keys = (0..KEYS).map(|key| key_name(number, key));
            for key in keys.filter(|key| self.key().is_none_or(|own| own == key)) {
                let (row, allowed) = (rows.get(&key).copied(), self.allowed(&journal, &key, began));
                let is_allowed = match row {
                    Some(ANY_OFFSET) => allowed.iter().any(Option::is_some),
                    _ => allowed.contains(&row),
                };
                if !is_allowed {
                    wrong.push(format!("{key} has {row:?}, and not one of {allowed:?}"));
                }
            }
        }
        wrong
    }

    /// Returns the offsets that a key's row may have, the newest first. `None` stands for no row.
    fn allowed(&self, journal: &Journal, key: &str, began: Instant) -> Vec<Option<i64>> {
        let old = journal.ends.partition_point(|(time, _)| *time + FRESH <= began);
        let ends = journal.ends[..old].last().map(|(_, ends)| *ends).unwrap_or_default();
        let due = if self.is_committed { ends.stable } else { ends.log };
        let history = journal.by_key.get(key).into_iter().flatten().rev();
        let mut allowed = Vec::new();
        for written in history.filter(|written| !(self.is_committed && written.is_aborted)) {
            // A tombstone after the checkpoint may have made the cleaner remove the value.
            if !written.has_value || journal.checkpoint.is_none_or(|end| written.offset < end) {
                allowed.push(written.has_value.then_some(written.offset));
            }
            // When the cleaner removes an aborted record, the value before it counts again.
            let may_give_way = written.is_aborted && written.offset < journal.cleaned_below;
            if written.offset < due && !may_give_way {
                return allowed;
            }
        }
        allowed.push(None);
        allowed
    }
}

impl Program<'_> {
    /// Returns the rows and the messages of a command. Returns only the message if the read has failed.
    fn read(self, question: &Question) -> Result<(Rows, String), String> {
        let path = question.path();
        match self {
            Self::InMount(mounted) => match read_or_list(&mounted.path(&path), &question.file) {
                Ok(output) => Ok((question.rows(&output), String::new())),
                Err(error) if error.kind() == ErrorKind::NotFound && question.key().is_some() => {
                    Ok(Default::default())
                }
                Err(error) if error.kind() == ErrorKind::StaleNetworkFileHandle => Err(error.to_string()),
                Err(error) => panic!("{path}: {error}\n{}", mounted.log()),
            },
            Self::Command { data, options, has_flag } => {
                let words: &[&str] = match question.file {
                    File::Keys => &["ls"],
                    _ if has_flag => &["cat", "--where", "true"],
                    _ => &["cat"],
                };
                let cache = tempfile::tempdir().unwrap();
                let options = format!("{options},cache_dir={}", cache.path().display());
                match topicfs().args(words).args(["-o", &options]).arg(data).arg(&path).outcome() {
                    (0, output, said) => Ok((question.rows(output.as_bytes()), said)),
                    (1, _, said) if question.key().is_some() && said.contains("no such file") => {
                        Ok((Rows::new(), said))
                    }
                    (1, _, said) => Err(said),
                    other => panic!("{path}: {other:?}"),
                }
            }
        }
    }

    /// Asks random questions, and judges the answers. Returns the messages of the reads that have failed.
    fn ask(self, count: usize, numbers: &mut Numbers, journals: &Journals) -> Vec<String> {
        let mut failures = Vec::new();
        for _ in 0..count {
            let question = Question::draw(self, numbers);
            let began = Instant::now();
            match self.read(&question) {
                Ok((rows, said)) => {
                    let wrong = question.wrong_rows(&rows, journals, began);
                    assert!(wrong.is_empty(), "{self:?}, {}: {wrong:#?}", question.path());
                    assert!(!said.contains(DOUBT), "{self:?}, {}: {said}", question.path());
                }
                Err(message) => failures.push(message),
            }
        }
        failures
    }
}

/// A directory gives a name on each line.
fn read_or_list(path: &Path, file: &File) -> io::Result<Vec<u8>> {
    if !matches!(file, File::Keys) {
        return fs::read(path);
    }
    let lines = fs::read_dir(path)?.map(|entry| Ok(format!("{}\n", entry?.file_name().display())));
    lines.collect::<io::Result<String>>().map(String::into_bytes)
}

fn read_beside_cleaner(replication: Replication, options: &str) {
    let data = tempfile::tempdir().unwrap();
    let journals = &Journals::default();
    let mut broker = Broker::new(data.path(), journals, replication, 0);
    let _lock = DirectoryLock::acquire(data.path()).unwrap();
    let Some(mounted) = Mounted::with(data.path(), options) else { return };
    let in_mount = (Program::InMount(&mounted), scaled(1200));
    let [plain, stream] = [false, true]
        .map(|has_flag| (Program::Command { data: data.path(), options, has_flag }, scaled(200)));
    thread::scope(|scope| {
        let programs = [in_mount, in_mount, in_mount, plain, stream];
        let readers = programs.into_iter().zip(1..).map(|((program, count), seed)| {
            scope.spawn(move || {
                let failures = program.ask(count, &mut Numbers::new(seed), journals);
                assert!(failures.len() < count, "all reads have failed: {failures:#?}");
            })
        });
        let readers = Vec::from_iter(readers);
        while !readers.iter().all(ScopedJoinHandle::is_finished) {
            broker.step();
            // Without a pause, the cleaner would overtake nearly every read.
            thread::sleep(Duration::from_millis(1));
        }
    });
    broker.replicate_all();
    outlast(FRESH);
    for (program, _) in [in_mount, plain, stream] {
        assert_eq!(program.ask(10, &mut Numbers::new(0), journals), [""; 0], "the broker has stopped");
    }
    assert!(!mounted.log().contains(DOUBT), "{}", mounted.log());
}

#[test]
fn a_key_has_a_value_that_it_had_during_the_read() {
    read_beside_cleaner(Replication::AtOnce, "by_key.listed");
}

#[test]
fn a_key_has_a_replicated_value_that_it_had_during_the_read() {
    read_beside_cleaner(Replication::Lagging, "by_key.listed,up_to=high-watermark");
}

/// Some copies of a dead broker's disk lack the cleaner's checkpoint.
#[test]
fn after_a_crash_a_key_has_a_replicated_value_or_the_command_says_why_not() {
    const LENIENT: &str = "by_key.listed,up_to=high-watermark,on_damage=skip";
    const DEFAULT: &str = "by_key.listed,up_to=high-watermark";
    const STRICT: &str = "by_key.listed,up_to=high-watermark,on_damage=error";
    let mut short_answers = 0;
    for seed in 0..scaled(200).max(20) {
        let (data, journals) = (tempfile::tempdir().unwrap(), &Journals::default());
        let mut numbers = Numbers::new(seed);
        Broker::new(data.path(), journals, Replication::Lagging, seed).die_after(1 + numbers.below(200));
        if numbers.below(4) == 0 {
            let _ = fs::remove_file(data.path().join(broker::CLEANER_OFFSETS));
        }
        let has_flag = numbers.below(2) == 0;
        let [lenient, default, strict] = [LENIENT, DEFAULT, STRICT].map(|options| Program::Command {
            data: data.path(),
            options,
            has_flag,
        });
        for _ in 0..4 {
            let question = Question::draw(lenient, &mut numbers);
            let (rows, said) = lenient.read(&question).unwrap();
            let wrong = question.wrong_rows(&rows, journals, Instant::now() + FRESH);
            if wrong.is_empty() {
                continue;
            }
            short_answers += 1;
            let case = format!("seed {seed}, {}: {wrong:#?}", question.path());
            assert!(
                wrong.iter().all(|row| row.contains("has None")) && said.contains(DOUBT),
                "{case}: {said}"
            );
            assert!(strict.read(&question).is_err_and(|said| said.contains(DOUBT)), "{case}");
            // A key that is not found exits with 1 anyway.
            assert!(question.key().is_some() || default.read(&question).is_err(), "{case}");
        }
    }
    assert!(short_answers > 0, "no broker has died with its cleaner ahead of the checkpoint");
}
