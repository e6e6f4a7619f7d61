//! Renders the dump of a `.timeindex` file: its entries, and those that don't match the log.
//!
//! Kafka searches for the batch with an entry's offset, and begins where the offset index says. Leaders of 0.11 to 3.6
//! write offsets that lie inside a batch. Here, these are no mismatch; see
//! [`index_check`](crate::log::batches::index_check).

use std::cmp::Ordering;
use std::io;

use crate::format::batch::{Decoder, Limits};
use crate::format::index::{StoredOffsetEntry, StoredTimeEntry, TIME_ENTRY_LEN, TimeIndex};
use crate::format::unchecked::UncheckedHeader;
use crate::log::batches::entries::{Entries, Step};
use crate::log::batches::index_check::{TimeFault, TimedBatch, judge_time};
use crate::storage::files::ReadAt;
use crate::units::{Offset, Position, Timestamp};
use crate::view::dump::index::{IndexFile, LogBeside, Mode, check_sanity};
use crate::view::dump::kind::stem;
use crate::view::dump::output::{DumpOutput, push_dumping};
use crate::view::formats::json::push_integer;

/// Dumps a time index. `offsets` are the entries of the offset index beside it.
///
/// # Errors
/// If the log can't be read.
pub fn dump<F: ReadAt + Clone>(
    file: &IndexFile<'_>,
    offsets: Option<&[StoredOffsetEntry]>,
    log: Option<LogBeside<F>>,
    mode: Mode,
) -> io::Result<DumpOutput> {
    let mut out = DumpOutput::default();
    push_dumping(file.path, &mut out.text);
    let base = file.base(&mut out);
    let index = TimeIndex::new(base, file.bytes);
    if mode == Mode::Sanity {
        sanity(file, index.stored(), &mut out);
        return Ok(out);
    }
    if log.is_none() {
        file.no_log(&mut out);
    }
    if offsets.is_none() {
        out.fault(format_args!(
            "there is no {}.index beside it; the log is read from its start",
            stem(file.name)
        ));
    }
    let entries = stored_entries(index.stored());
    let mut check = log.map(|log| Check::new(log, base, offsets.unwrap_or_default()));
    let (mut faults, mut before) = (Faults::default(), Timestamp::NONE);
    for (number, entry) in entries.iter().enumerate() {
        let (timestamp, offset) = (entry.timestamp(), base.plus(entry.relative_offset().into()));
        let is_unused = number == 0 && entries.len() == 1 && (timestamp, offset) == (Timestamp(0), base);
        if let Some(check) = check.as_mut().filter(|_| !is_unused) {
            match check.judge(offset, timestamp)? {
                Ok(Ok(())) => {}
                Ok(Err(fault)) => faults.note(timestamp, offset, fault),
                Err(cause) => out.fault(format_args!("offset {offset}: {cause}")),
            }
        }
        if before >= timestamp && !is_unused {
            faults.disordered.push((timestamp, before));
        }
        if mode == Mode::Print {
            out.text.extend_from_slice(b"timestamp: ");
            push_integer(timestamp.0, &mut out.text);
            out.text.extend_from_slice(b" offset: ");
            push_integer(offset.0, &mut out.text);
            out.text.push(b'\n');
        }
        before = timestamp;
    }
    faults.report(file.path, &mut out);
    Ok(out)
}

/// Returns the entries that Kafka prints. It stops at the first entry after the first one that has the base offset.
fn stored_entries(stored: &[StoredTimeEntry]) -> &[StoredTimeEntry] {
    let behind_first = stored.get(1..).unwrap_or_default();
    let used = behind_first.iter().take_while(|entry| entry.relative_offset() != 0).count();
    stored.get(..=used).unwrap_or_default()
}

/// Checks what Kafka checks: the last timestamp must not be before the first one, and the length must fit.
fn sanity(file: &IndexFile<'_>, stored: &[StoredTimeEntry], out: &mut DumpOutput) {
    let entries = stored_entries(stored);
    let ends = entries.first().zip(entries.last());
    if ends.is_some_and(|(first, last)| last.timestamp() < first.timestamp()) {
        out.fault("the last entry's timestamp is below the first one's; a broker rebuilds this index");
    } else {
        check_sanity(file, entries.last().map(StoredTimeEntry::relative_offset), TIME_ENTRY_LEN, out);
    }
}

/// The mismatches, in the order in which Kafka reports them.
#[derive(Default)]
struct Faults {
    mismatches: Vec<(Timestamp, Timestamp)>,
    disordered: Vec<(Timestamp, Timestamp)>,
    not_found: Vec<(Offset, Offset)>,
}

impl Faults {
    fn note(&mut self, timestamp: Timestamp, offset: Offset, fault: TimeFault) {
        match fault {
            TimeFault::NotFound(found) => self.not_found.push((offset, found.unwrap_or(Offset(-1)))),
            TimeFault::Timestamp(in_log) => self.mismatches.push((timestamp, in_log)),
        }
    }

    fn report(&self, path: &str, out: &mut DumpOutput) {
        if !self.mismatches.is_empty() {
            out.report(format_args!("Found timestamp mismatch in :{path}"));
        }
        for (in_index, in_log) in &self.mismatches {
            out.report(format_args!("  Index timestamp: {in_index}, log timestamp: {in_log}"));
        }
        if !self.disordered.is_empty() {
            out.report(format_args!("Found out of order timestamp in :{path}"));
        }
        for (timestamp, before) in &self.disordered {
            out.report(format_args!(
                "  Index timestamp: {timestamp}, Previously indexed timestamp: {before}"
            ));
        }
        if !self.not_found.is_empty() {
            out.report(format_args!("The following indexed offsets are not found in :{path}"));
        }
        for (offset, found) in &self.not_found {
            out.report(format_args!("Indexed offset: {offset}, found log offset: {found}"));
        }
    }
}

/// Reads the log to check entries.
struct Check<'a, F> {
    entries: Entries<F>,
    limits: Limits,
    decoder: Decoder,
    base: Offset,
    offsets: &'a [StoredOffsetEntry],
    /// The last search: the position at which it began, the offset that it was for, and the position of the batch that
    /// it found.
    walk: Option<(u64, Offset, u64)>,
}

impl<'a, F: ReadAt + Clone> Check<'a, F> {
    fn new(log: LogBeside<F>, base: Offset, offsets: &'a [StoredOffsetEntry]) -> Self {
        let LogBeside { file, len, limits } = log;
        let entries = Entries::new(file, len, Position(0), limits);
        Self { entries, limits, decoder: Decoder::default(), base, offsets, walk: None }
    }

    /// Compares an entry with the log. Returns an error text where Kafka's tool would stop.
    fn judge(
        &mut self,
        offset: Offset,
        timestamp: Timestamp,
    ) -> io::Result<Result<Result<(), TimeFault>, String>> {
        let Ok(from) = u64::try_from(self.position_for(offset)) else {
            return Ok(Err("the offset index leads to a negative position".to_owned()));
        };
        let len = self.entries.len();
        if from > len {
            return Ok(Err(format!("the offset index leads to position {from}, the log has {len} bytes")));
        }
        self.seek(from, offset);
        let batch = match self.batch_reaching(offset)? {
            Ok(batch) => batch,
            Err(cause) => return Ok(Err(cause)),
        };
        Ok(Ok(judge_time(self.base, offset, timestamp, batch.as_ref())))
    }

    /// Returns the position at which a search for `offset` begins according to the offset index. Finds the same entry
    /// as Kafka's binary search, even if the index is not in order: Kafka first searches the last 1024 entries, which
    /// are likely to be in memory.
    fn position_for(&self, offset: Offset) -> i32 {
        const WARM_ENTRIES: usize = 1024;
        let relative = offset.0.saturating_sub(self.base.0);
        let at = |index: usize| self.offsets.get(index).map_or(0, |entry| i64::from(entry.relative_offset()));
        let Some(last) = self.offsets.len().checked_sub(1) else { return 0 };
        let warm = last.saturating_sub(WARM_ENTRIES);
        let (mut low, mut high) = if at(warm) < relative { (warm, last) } else { (0, warm) };
        if low == 0 && at(warm) >= relative && at(0) > relative {
            return 0;
        }
        while low < high {
            let middle = (low + high).div_ceil(2);
            match at(middle).cmp(&relative) {
                Ordering::Greater => high = middle - 1,
                Ordering::Less => low = middle,
                Ordering::Equal => (low, high) = (middle, middle),
            }
        }
        self.offsets.get(low).map_or(0, StoredOffsetEntry::position)
    }

    /// Continues from the previous entry's batch if a new search would pass it. Otherwise begins at `from`.
    fn seek(&mut self, from: u64, offset: Offset) {
        let at = match self.walk {
            Some((began, before, at)) if offset >= before && from >= began => at.max(from),
            _ => from,
        };
        let began = self.walk.map_or(from, |(began, ..)| if at == from { from } else { began });
        self.walk = Some((began, offset, at));
        self.entries.seek(Position(at));
    }

    /// Returns the first batch from here on that contains `offset` or ends after it, with its largest timestamp.
    fn batch_reaching(&mut self, offset: Offset) -> io::Result<Result<Option<TimedBatch>, String>> {
        let mut before = None;
        loop {
            let at = self.entries.position();
            let header = match self.entries.step_over()? {
                Step::Entry(entry) => UncheckedHeader::read(entry.head),
                Step::Short { .. } => None,
                Step::TooSmall { position, size } => {
                    let text = format!("at position {position} of the log, an entry can't have {size} bytes");
                    return Ok(Err(text));
                }
            };
            let Some(header) = header else { return Ok(Ok(None)) };
            let last = Offset(header.last_offset());
            if last >= offset {
                if let Some(walk) = &mut self.walk {
                    walk.2 = at.0;
                }
                return self.timed(at, &header, before, offset);
            }
            before = Some(last);
        }
    }

    fn timed(
        &mut self,
        at: Position,
        header: &UncheckedHeader,
        before: Option<Offset>,
        offset: Offset,
    ) -> io::Result<Result<Option<TimedBatch>, String>> {
        self.entries.seek(at);
        let Step::Entry(entry) = self.entries.step()? else { return Ok(Ok(None)) };
        let Some(bytes) = entry.bytes else {
            return Ok(Err(format!("the batch with it has {} bytes and is not looked into", entry.len)));
        };
        let (decoder, limits) = (&mut self.decoder, &self.limits);
        let largest = largest_timestamp(header, bytes, decoder, limits);
        let last = Offset(header.last_offset());
        let largest = match largest {
            Ok(largest) => largest,
            // Kafka reads the records of the batch only if the entry has the batch's last offset.
            Err(cause) if last == offset => return Ok(Err(format!("the batch with it: {cause}"))),
            Err(_) => None,
        };
        let (first, magic, claimed) = match header {
            UncheckedHeader::Batch(batch) => (Offset(batch.base_offset), batch.magic, batch.max_timestamp),
            UncheckedHeader::Message(message) => {
                (before.map_or(offset, Offset::next), message.magic, message.timestamp)
            }
        };
        Ok(Ok(Some(TimedBatch { first, last, magic, claimed: Timestamp(claimed), largest })))
    }
}

fn largest_timestamp(
    header: &UncheckedHeader,
    bytes: &[u8],
    decoder: &mut Decoder,
    limits: &Limits,
) -> Result<Option<Timestamp>, String> {
    let mut largest = None;
    match header {
        UncheckedHeader::Batch(batch) => {
            batch.codec().map_err(|error| error.to_string())?;
            for record in batch.records(bytes, decoder, limits).map_err(|error| error.to_string())? {
                largest = largest.max(Some(record.map_err(|error| error.to_string())?.timestamp));
            }
        }
        UncheckedHeader::Message(message) => {
            for message in message.messages(bytes, decoder, limits).map_err(|error| error.to_string())? {
                largest = largest.max(message.map_err(|error| error.to_string())?.timestamp());
            }
        }
    }
    Ok(largest.map(Timestamp))
}
