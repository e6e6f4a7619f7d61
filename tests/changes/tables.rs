//! Programs read tables, keys and logs while a broker appends, aborts and compacts.
//!
//! The law: a read fails, or each key ends with a value that it had during the read or up to 100 ms before it.

mod broker;
mod races;

use std::collections::HashMap;
use std::fs;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Mutex;
use std::thread::{self, ScopedJoinHandle};
use std::time::{Duration, Instant};

use topicfs::log::append::lock::DirectoryLock;

use crate::common::clock::outlast;
use crate::common::model::Numbers;
use crate::common::mounted::{Mounted, topicfs};
use crate::common::process::Run;
use crate::common::shown;
use crate::common::size::scaled;
use broker::{Journal, KEYS, Partition, key_name};

const PARTITIONS: usize = 2;
const FRESH: Duration = Duration::from_millis(100);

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
    /// `topicfs cat` of this data directory.
    Command(&'a Path),
}

impl Question {
    fn draw(program: Program<'_>, numbers: &mut Numbers) -> Self {
        let partition = numbers.below(PARTITIONS);
        let key = key_name(partition, numbers.below(KEYS));
        // A command goes on after a compaction. So its logs may have a value and lack its tombstone, as a consumer's may.
        let kinds = if matches!(program, Program::Command(_)) { 4 } else { 8 };
        let file = match numbers.below(kinds) {
            0..3 => File::Table,
            3 => File::Value { key },
            4 => File::History { key },
            5 => File::Log("log.jsonl"),
            6 => File::Log("tail-100000.jsonl"),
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
            File::Table | File::Log(_) => None,
        }
    }

    fn path(&self) -> String {
        let directory = self.partition.map_or_else(|| "all".to_owned(), |number| number.to_string());
        let isolation = if self.is_committed { "@committed" } else { "" };
        let file = match &self.file {
            File::Table => "table.jsonl".to_owned(),
            File::Value { key } => format!("by-key/{key}"),
            File::History { key } => format!("by-key/{key}.jsonl"),
            File::Log(name) => (*name).to_owned(),
        };
        format!("t/{directory}{isolation}/{file}")
    }

    fn rows(&self, output: &[u8]) -> Rows {
        if let File::Value { key } = &self.file {
            return Rows::from([(key.clone(), str::from_utf8(output).unwrap().parse().unwrap())]);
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
    fn wrong_rows(&self, rows: &Rows, journals: &[Mutex<Journal>], began: Instant) -> Vec<String> {
        let mut wrong = Vec::new();
        for number in (0..PARTITIONS).filter(|number| self.partition.is_none_or(|own| own == *number)) {
            let journal = journals[number].lock().unwrap();
            let keys = (0..KEYS).map(|key| key_name(number, key));
            for key in keys.filter(|key| self.key().is_none_or(|own| own == key)) {
                let (row, allowed) = (rows.get(&key).copied(), self.allowed(&journal, &key, began));
                if !allowed.contains(&row) {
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
            allowed.push(written.has_value.then_some(written.offset));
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
    /// Returns the message if the read has failed.
    fn read(self, question: &Question) -> Result<Rows, String> {
        let path = question.path();
        match self {
            Self::InMount(mounted) => match fs::read(mounted.path(&path)) {
                Ok(output) => Ok(question.rows(&output)),
                Err(error) if error.kind() == ErrorKind::NotFound && question.key().is_some() => {
                    Ok(Rows::new())
                }
                Err(error) if error.kind() == ErrorKind::StaleNetworkFileHandle => Err(error.to_string()),
                Err(error) => panic!("{path}: {error}\n{}", mounted.log()),
            },
            Self::Command(data) => {
                let cache = tempfile::tempdir().unwrap();
                let option = format!("cache_dir={}", cache.path().display());
                match topicfs().args(["cat", "-o", &option]).arg(data).arg(&path).outcome() {
                    (0, output, _) => Ok(question.rows(output.as_bytes())),
                    (1, _, said) if question.key().is_some() && said.contains("no such file") => {
                        Ok(Rows::new())
                    }
                    (1, _, said) => Err(said),
                    other => panic!("{path}: {other:?}"),
                }
            }
        }
    }

    /// Asks random questions, and judges the answers. Returns the messages of the reads that have failed.
    fn ask(self, count: usize, numbers: &mut Numbers, journals: &[Mutex<Journal>]) -> Vec<String> {
        let mut failures = Vec::new();
        for _ in 0..count {
            let question = Question::draw(self, numbers);
            let began = Instant::now();
            match self.read(&question) {
                Ok(rows) => {
                    let wrong = question.wrong_rows(&rows, journals, began);
                    assert!(wrong.is_empty(), "{self:?}, {}: {wrong:#?}", question.path());
                }
                Err(message) => failures.push(message),
            }
        }
        failures
    }
}

#[test]
fn a_key_has_a_value_that_it_had_during_the_read() {
    let data = tempfile::tempdir().unwrap();
    let journals: &[Mutex<Journal>; PARTITIONS] = &Default::default();
    let new_partition = |(number, journal)| Partition::new(data.path(), number, journal);
    let mut partitions = Vec::from_iter(journals.iter().enumerate().map(new_partition));
    let _broker = DirectoryLock::acquire(data.path()).unwrap();
    let Some(mounted) = Mounted::new(data.path()) else { return };
    let in_mount = (Program::InMount(&mounted), scaled(1200));
    let command = (Program::Command(data.path()), scaled(300));
    thread::scope(|scope| {
        let readers =
            [in_mount, in_mount, in_mount, command].into_iter().zip(1..).map(|((program, count), seed)| {
                scope.spawn(move || {
                    let failures = program.ask(count, &mut Numbers::new(seed), journals);
                    assert!(failures.len() < count, "all reads have failed: {failures:#?}");
                })
            });
        let readers = Vec::from_iter(readers);
        while !readers.iter().all(ScopedJoinHandle::is_finished) {
            partitions.iter_mut().for_each(Partition::step);
            // Without a pause, the cleaner would overtake nearly every read.
            thread::sleep(Duration::from_millis(1));
        }
    });
    outlast(FRESH);
    for (program, _) in [in_mount, command] {
        assert_eq!(program.ask(10, &mut Numbers::new(0), journals), [""; 0], "the broker has stopped");
    }
}
