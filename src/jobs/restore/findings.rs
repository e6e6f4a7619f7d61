//! The facts about the records of a restore, and the destination's rules by which they are gathered.
//!
//! The headers of most batches tell enough, so these are not decompressed. Neither is a segment whose facts a backup has.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;

use crate::archive::backup::inventory::SavedSegment;
use crate::format::batch::Codec;
use crate::format::record::Record;
use crate::jobs::copy::packing::{largest_by_header, may_exceed};
use crate::reader::plan::count;
use crate::reader::work::InBatch;
use crate::units::{Offset, PartitionId, Timestamp};
use crate::write::append::config::LogConfig;
use crate::write::append::load::Packer;

/// The partitions of a topic.
pub(super) type Scans = BTreeMap<PartitionId, Scan>;

/// The facts about consecutive records of a partition.
#[derive(Debug, Clone, Default)]
pub(super) struct Scan {
    /// The size of the largest record in a batch of its own, and its offset. Only records near a limit are measured.
    pub(super) largest: Option<(usize, Offset)>,
    pub(super) keyless: Option<Offset>,
    /// The key of the first record, if the source lacks the topic's configuration.
    pub(super) first_key: Option<String>,
    /// It is exact only if the topic limits the age of new records.
    pub(super) oldest: Option<Timestamp>,
    pub(super) newest: Option<Timestamp>,
    /// The size in the source, and the probable one in the destination.
    pub(super) old_bytes: u64,
    pub(super) new_bytes: u64,
    /// The size of the segments that are known only by their facts.
    pub(super) unread_bytes: u64,
    /// Whether a key names its own offset, as those of Redpanda's registry do.
    pub(super) has_sequence_keys: bool,
    pub(super) has_transactions: bool,
    /// The records that only a consistent cut hides.
    pub(super) cut_records: u64,
    /// The last records that have consecutive offsets.
    gapless: Range<Offset>,
    ages: [Count; 4],
    /// The age of the youngest record so far. It keeps all later ones, since retention deletes only from the start.
    youngest: Age,
}

/// The state of a record under the destination's `retention.ms`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Age {
    /// It has no timestamp, so it is deleted with the records around it.
    #[default]
    Undated,
    /// It had expired in the source too.
    Overdue,
    Expired,
    Kept,
}

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Count {
    pub(super) records: u64,
    /// The offset behind the last of them.
    pub(super) end: Offset,
}

/// The destination's rules for the records of a topic.
#[derive(Clone, Copy)]
pub(super) struct Rules {
    pub(super) config: LogConfig,
    pub(super) keeps_codec: bool,
    pub(super) batch_bytes: usize,
    pub(super) spare_bytes: usize,
    /// The oldest timestamps that the source had to keep, and that the destination keeps.
    pub(super) old_horizon: Timestamp,
    pub(super) horizon: Timestamp,
    pub(super) is_schemas_topic: bool,
    pub(super) needs_first_key: bool,
    /// Whether neither the header of a batch nor the facts of a segment ever tell enough.
    pub(super) needs_records: bool,
}

impl Scan {
    pub(super) fn records(&self) -> u64 {
        self.ages.iter().map(|count| count.records).sum()
    }

    /// Returns the offset behind the last record.
    pub(super) fn end(&self) -> Offset {
        self.gapless.end
    }

    /// Returns the offset from which on each one before `end` has a record.
    pub(super) fn gapless_before(&self, end: Offset) -> Offset {
        if self.gapless.end == end { self.gapless.start } else { end }
    }

    fn note_offsets(&mut self, offsets: Range<Offset>) {
        if !offsets.is_empty() {
            self.gapless = self.gapless_before(offsets.start)..offsets.end;
        }
    }

    pub(super) const fn of_age(&self, age: Age) -> Count {
        self.ages[age as usize]
    }

    fn count(&mut self, age: Age, more: Count) {
        let count = &mut self.ages[age.max(self.youngest) as usize];
        count.records += more.records;
        count.end = count.end.max(more.end);
    }

    fn note_time(&mut self, time: Timestamp) {
        self.oldest = Some(self.oldest.map_or(time, |oldest| oldest.min(time)));
        self.newest = self.newest.max(Some(time));
    }

    pub(super) fn append(&mut self, later: Self) {
        for age in [Age::Undated, Age::Overdue, Age::Expired, Age::Kept] {
            self.count(age, later.of_age(age));
        }
        self.youngest = self.youngest.max(later.youngest);
        later.oldest.into_iter().chain(later.newest).for_each(|time| self.note_time(time));
        self.note_offsets(later.gapless);
        self.has_transactions |= later.has_transactions;
        self.cut_records += later.cut_records;
        self.largest = self.largest.max(later.largest);
        self.keyless = self.keyless.or(later.keyless);
        self.first_key = self.first_key.take().or(later.first_key);
        self.old_bytes += later.old_bytes;
        self.new_bytes += later.new_bytes;
        self.unread_bytes += later.unread_bytes;
        self.has_sequence_keys |= later.has_sequence_keys;
    }
}

impl Rules {
    /// Adds a batch by its header. Returns false if its records have to be read.
    pub(super) fn add_header(
        &self,
        InBatch { batch, reader, end, .. }: &InBatch<'_>,
        scan: &mut Scan,
    ) -> bool {
        let header = &batch.header;
        let offsets = header.first_known()..header.last_offset.next();
        let tells_enough = largest_by_header(batch).is_some_and(|bytes| bytes <= self.batch_bytes)
            && (!self.needs_first_key || scan.first_key.is_some())
            && self.codec_for(header.codec) == header.codec
            && reader.offsets.start <= offsets.start
            && offsets.end <= *end;
        if self.needs_records
            || self.config.needs_keys
            || !tells_enough
            || header.base_timestamp < self.horizon
        {
            return false;
        }
        scan.youngest = Age::Kept;
        scan.count(Age::Kept, Count { records: count(&offsets), end: offsets.end });
        scan.note_offsets(offsets);
        scan.note_time(header.max_timestamp);
        true
    }

    /// Returns the scan of these offsets of a segment, if its facts tell enough. No record of it may be hidden.
    pub(super) fn describe(
        &self,
        SavedSegment { name, bytes, facts, .. }: &SavedSegment,
        offsets: Range<Offset>,
    ) -> Option<Scan> {
        let facts = facts.filter(|_| !self.needs_records)?;
        let all = name.base..name.end;
        let mut scan =
            Scan { has_transactions: name.has_transactions, unread_bytes: *bytes, ..Scan::default() };
        if facts.records == 0 {
            return Some(scan);
        }
        // The facts don't tell where records are missing, so they describe a part only if none is.
        let (records, gapless) = match u64::from(facts.records) {
            records if offsets == all => (records, facts.gapless(name.end)),
            records if records == count(&all) => (count(&offsets), offsets),
            _ => return None,
        };
        let age = self.age_of(facts.oldest);
        let tells_enough = age == self.age_of(name.newest.0)
            && (facts.has_keys || !self.config.needs_keys)
            && facts.largest as usize <= self.batch_bytes
            && facts.codecs().all(|codec| self.codec_for(codec) == codec);
        scan.youngest = age;
        scan.count(age, Count { records, end: gapless.end });
        scan.note_offsets(gapless);
        scan.note_time(facts.oldest);
        scan.note_time(name.newest.0);
        let used = u128::from(bytes.saturating_sub(facts.unused_bytes.into()));
        scan.old_bytes = (used * u128::from(records) / u128::from(facts.records)) as u64;
        scan.new_bytes = scan.old_bytes;
        tells_enough.then_some(scan)
    }

    pub(super) fn add_record(&self, record: &Record<'_>, codec: Codec, scan: &mut Scan) -> io::Result<()> {
        if !record.timestamp.is_none() {
            scan.youngest = scan.youngest.max(self.age_of(record.timestamp));
            scan.note_time(record.timestamp);
        }
        scan.count(scan.youngest, Count { records: 1, end: record.offset.next() });
        scan.note_offsets(record.offset..record.offset.next());
        if self.needs_first_key {
            scan.first_key
                .get_or_insert_with(|| String::from_utf8_lossy(record.key.unwrap_or_default()).into_owned());
        }
        match record.key {
            None => scan.keyless = scan.keyless.or(Some(record.offset)),
            Some(key) if self.is_schemas_topic => {
                scan.has_sequence_keys |= serde_json::from_slice::<serde_json::Value>(key)
                    .is_ok_and(|key| key["seq"] == record.offset.0);
            }
            Some(_) => {}
        }
        if may_exceed(record, scan.largest.map_or(0, |(bytes, _)| bytes).max(self.batch_bytes)) {
            scan.largest = scan.largest.max(Some((self.packed_bytes(record, codec)?, record.offset)));
        }
        Ok(())
    }

    fn age_of(&self, time: Timestamp) -> Age {
        match (time < self.horizon, time < self.old_horizon) {
            (false, _) => Age::Kept,
            (true, false) => Age::Expired,
            (true, true) => Age::Overdue,
        }
    }

    pub(super) const fn codec_for(&self, stored: Codec) -> Codec {
        if self.keeps_codec { stored } else { self.config.compression.codec }
    }

    fn packed_bytes(&self, record: &Record<'_>, codec: Codec) -> io::Result<usize> {
        let mut packer = Packer::new(&self.config);
        packer.prefer(codec);
        packer.push(0, |open, most| open.push_stored(record, most))?;
        Ok(packer.take()?.values().flatten().map(|batch| batch.len() + self.spare_bytes).sum())
    }
}
