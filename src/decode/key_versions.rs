//! Finds out whether a topic's keys have several schemas. The same key then has several stored forms, which Kafka tells apart.

use std::collections::BTreeMap;

use crate::decode::answers::{Need, TopicSchemas};
use crate::decode::framing::{Frame, Layout, may_have_framed_key};
use crate::decode::ids::{Part, SchemaId};
use crate::format::record::Record;

/// Binary keys may seem to have any number of ids.
const MAX_IDS: usize = 64;
/// One in 65,536 random keys seems to have a probable id, and hardly two have the same.
const OTHERS_PER_ID: u64 = 1000;

/// The ids that some keys name.
#[derive(Debug, Default)]
pub(crate) struct KeyVersions {
    ids: BTreeMap<SchemaId, Sample>,
    /// The number of keys that name no schema.
    others: u64,
}

/// The first key with an id, and the number of all.
#[derive(Debug, Clone)]
struct Sample {
    key: Vec<u8>,
    is_in_header: bool,
    count: u64,
}

impl KeyVersions {
    #[inline]
    pub(crate) fn add(&mut self, record: &Record<'_>) {
        let Some(key) = record.key else { return };
        let frame = || {
            Frame::of_headers(Part::Key, key, record.headers.iter())
                .or_else(|| Frame::of_prefix(Part::Key, key))
        };
        match may_have_framed_key(record).then(frame).flatten() {
            Some(Frame { id, layout, .. }) if id.is_probable() && self.ids.len() < MAX_IDS => {
                let is_in_header = matches!(layout, Layout::ConfluentHeader(_) | Layout::ApicurioHeader(_));
                self.ids
                    .entry(id)
                    .or_insert_with(|| Sample { key: key.to_vec(), is_in_header, count: 0 })
                    .count += 1;
            }
            _ => self.others += 1,
        }
    }

    pub(crate) fn extend(&mut self, other: &Self) {
        self.others += other.others;
        for (id, sample) in &other.ids {
            if self.ids.len() < MAX_IDS {
                self.ids.entry(*id).or_insert_with(|| Sample { count: 0, ..sample.clone() }).count +=
                    sample.count;
            }
        }
    }

    /// Returns two ids that may give the same key different bytes. This may wait for a registry.
    pub(crate) fn rivals(&self, schemas: &TopicSchemas) -> Option<[SchemaId; 2]> {
        if self.ids.len() < 2 {
            return None;
        }
        let has_answers =
            schemas.prepare(self.ids.keys().copied(), Need::Required).is_ok() && schemas.places.know_ids();
        let schema = |id: &SchemaId| schemas.found(*id, Need::Required);
        let is_real = |(id, sample): &(&SchemaId, &Sample)| match schema(id) {
            _ if sample.is_in_header => true,
            Some(schema) if sample.key.len() == size_of::<i64>() => Frame::of_prefix(Part::Key, &sample.key)
                .is_some_and(|frame| schema.decode(frame, schemas.style.into(), &mut Vec::new()).is_ok()),
            Some(_) => true,
            None if self.ids.len() >= MAX_IDS => false,
            None if has_answers && sample.key.len() == size_of::<i64>() => false,
            None => sample.count > self.others / OTHERS_PER_ID,
        };
        let mut real = self.ids.iter().filter(is_real);
        let (first, first_sample) = real.next()?;
        let has_same_bytes = |id, sample: &Sample| {
            let means_same =
                || schema(first).zip(schema(id)).is_some_and(|(one, other)| one.means_same(&other));
            first_sample.is_in_header && sample.is_in_header && means_same()
        };
        real.find(|(id, sample)| !has_same_bytes(id, sample)).map(|(other, _)| [*first, *other])
    }
}
