//! A program that reads one file piece by piece. It has a thread, so the cluster can change during a read.

use std::ops::Range;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, Sender};
use std::time::Duration;

use topicfs::internals::fs::error::FsError;
use topicfs::internals::fs::mounted::Fs;

use super::history::{History, Line, Selection, Step, Times};
use crate::common::mounted::PATIENCE;

/// A file in the format `.tsv`.
#[derive(Debug, Clone)]
pub(super) struct File {
    pub(super) path: String,
    pub(super) partitions: Range<usize>,
    pub(super) selection: Selection,
    pub(super) kind: Kind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Records,
    /// The file doesn't exist if its record doesn't.
    OneRecord,
    Follow,
}

pub(super) struct Reader {
    pub(super) file: File,
    times: Times,
    /// Takes the lengths of reads.
    requests: Sender<usize>,
    /// The first answer is that of opening the file, and has no bytes.
    answers: Receiver<Result<Vec<u8>, FsError>>,
    is_reading: bool,
    text: String,
    /// The end of the file, or an error.
    end: Option<Result<(), FsError>>,
}

impl Reader {
    /// `known` is the last step whose state `fs` has seen.
    pub(super) fn open(fs: &Arc<Fs>, file: File, known: Step, now: Step) -> Self {
        let ((requests, lengths), (results, answers)) = (mpsc::channel(), mpsc::channel());
        let (fs, path) = (fs.clone(), file.path.clone());
        std::thread::spawn(move || {
            // The test may have dropped the reader.
            let _ = read_pieces(&fs, &path, &lengths, &results).map_err(|error| results.send(Err(error)));
        });
        let opened = answers.recv_timeout(PATIENCE).unwrap_or_else(|_| panic!("opening {} hangs", file.path));
        let end = opened.err().map(|error| match error {
            FsError::NotFound if file.kind == Kind::OneRecord => Ok(()),
            error => Err(error),
        });
        let times = Times { known, opened: now, begun: now };
        Self { file, times, requests, answers, is_reading: false, text: String::new(), end }
    }

    pub(super) fn has_ended(&self) -> bool {
        self.end.is_some()
    }

    /// Begins a read of `len` bytes, unless one is under way.
    pub(super) fn begin_read(&mut self, len: usize) {
        if !self.is_reading && !self.has_ended() {
            self.requests.send(len).unwrap();
            self.is_reading = true;
        }
    }

    /// Waits for the read that is under way. Returns whether it has ended within `limit`.
    pub(super) fn end_read(&mut self, now: Step, limit: Duration) -> bool {
        if !self.is_reading {
            return true;
        }
        let Ok(answer) = self.answers.recv_timeout(limit) else { return false };
        self.is_reading = false;
        if self.text.is_empty() && self.file.kind != Kind::Follow {
            self.times.begun = now;
        }
        match answer {
            Ok(bytes) if bytes.is_empty() => self.end = Some(Ok(())),
            Ok(bytes) => self.text.push_str(&String::from_utf8_lossy(&bytes)),
            Err(error) => self.end = Some(Err(error)),
        }
        true
    }

    /// Reads a piece that must come.
    pub(super) fn read(&mut self, now: Step, len: usize) {
        self.begin_read(len);
        let has_returned = self.end_read(now, PATIENCE);
        let last = self.text.lines().last().map(|line| &line[..line.len().min(60)]);
        assert!(has_returned, "{}, {:?}: the read after {last:?} hangs", self.file.path, self.times);
    }

    /// Reads to the end of the file. A follower reads until it has the last record of each partition.
    pub(super) fn finish(&mut self, now: Step, histories: &[History]) {
        let has_all = |reader: &Self| {
            let has_last = |partition: usize| {
                reader.lines_of(partition).last().is_some_and(|last| histories[partition].ends_with(last.1))
            };
            reader.file.kind == Kind::Follow && reader.file.partitions.clone().all(has_last)
        };
        while !self.has_ended() && !has_all(self) {
            self.read(now, 1 << 17);
        }
    }

    /// Checks what the reader has got, and its error.
    pub(super) fn check(&self, histories: &[History]) {
        if let Err(reason) = self.verdict(histories, self.times) {
            panic!("{}, {:?}: {reason}", self.file.path, self.times);
        }
    }

    /// Whether the reader has got the whole file as it is at `now`.
    pub(super) fn is_up_to_date(&self, now: Step, histories: &[History]) -> bool {
        self.verdict(histories, Times { known: now, ..self.times }).is_ok()
    }

    fn verdict(&self, histories: &[History], times: Times) -> Result<(), String> {
        let selection = &self.file.selection;
        let (mut is_stale_explained, mut unclaimed) = (false, self.lines().count());
        for partition in self.file.partitions.clone() {
            let (history, got) = (&histories[partition], self.lines_of(partition));
            let checked = match self.end {
                Some(Ok(())) => history.check_whole(selection, times, &got),
                _ => history.check_beginning(selection, times, &got),
            };
            checked.map_err(|reason| format!("partition {partition}: {reason}"))?;
            is_stale_explained |= history.explains_stale(selection, times, &got);
            unclaimed -= got.len();
        }
        let is_still = histories.iter().all(|history| !history.has_changed_since(times.known));
        match &self.end {
            _ if unclaimed > 0 => Err(format!("{unclaimed} lines belong to none of its partitions")),
            _ if is_still && !self.lines().is_sorted_by_key(|line| line.split('\t').nth(1)) => {
                Err("the records are not in the order of their times".to_owned())
            }
            Some(Ok(())) if self.file.kind == Kind::Follow => Err("the file has ended".to_owned()),
            Some(Ok(())) if !self.text.is_empty() && !self.text.ends_with('\n') => {
                Err("the file ends within a line".to_owned())
            }
            Some(Err(error)) if error.errno() != libc::ESTALE || !is_stale_explained => {
                Err(format!("nothing explains the error after {} records: {error}", self.lines().count()))
            }
            _ => Ok(()),
        }
    }

    /// The complete lines.
    fn lines(&self) -> impl Iterator<Item = &str> {
        self.text.split_inclusive('\n').filter(|line| line.ends_with('\n'))
    }

    fn lines_of(&self, partition: usize) -> Vec<Line<'_>> {
        let value_start = format!("{partition} ");
        let lines = self.lines().filter_map(|line| {
            let mut columns = line.splitn(4, '\t');
            let offset = columns.next()?.parse().ok()?;
            columns.nth(2)?.starts_with(&value_start).then_some((offset, line))
        });
        lines.collect()
    }
}

fn read_pieces(
    fs: &Fs,
    path: &str,
    lengths: &Receiver<usize>,
    results: &Sender<Result<Vec<u8>, FsError>>,
) -> Result<(), FsError> {
    let open = || fs.content(0, &fs.resolve(path)?);
    // If the name stands for another file by now, the kernel looks it up once more.
    let content =
        open().or_else(|error| if matches!(error, FsError::Renewed) { open() } else { Err(error) })?;
    let (mut at, mut piece) = (0, Vec::new());
    while let Some(len) = results.send(Ok(std::mem::take(&mut piece))).ok().and_then(|()| lengths.recv().ok())
    {
        fs.read_content(&content, at, len, &mut piece)?;
        at += piece.len() as u64;
    }
    Ok(())
}
