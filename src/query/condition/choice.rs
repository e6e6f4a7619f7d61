//! Decides whether a record has the key and passes the filter, and keeps account of the records that can't be judged.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::OnceLock;

use parking_lot::Mutex;
use roaring::RoaringTreemap;

use super::input::{self, Input};
use super::program::Program;
use super::syntax::FilterError;
use super::variables::Variable;
use crate::decode::{
    Effect, KeyTexts, Part, SchemaId, Schemas as _, is_gzip, is_key_with_window, may_be_envelope,
    payload_of_envelope,
};
use crate::format::record::Record;
use crate::units::printable::counted;
use crate::units::{Offset, TopicPartition};
use crate::view::formats::encoding::Encoding;
use crate::view::formats::format::Format;
use crate::view::formats::renderer::Renderer;

/// The message of a filter's error may quote a whole value. So many characters of each end are kept.
const QUOTED_CHARS: usize = 80;

/// The values of `--key` and `--where`. The default chooses all records.
#[derive(Default)]
pub(crate) struct Condition {
    key: Option<String>,
    /// The key as a number, if it is one.
    key_number: Option<i64>,
    program: Option<Program>,
    variables: Vec<Variable>,
    /// The first topic with a value that was judged without unpacking it.
    gzip_topic: OnceLock<String>,
    /// The first topic that has the key with a window of Kafka Streams behind it.
    windowed_topic: OnceLock<String>,
    missing_schemas: MissingSchemas,
    failures: Mutex<BTreeMap<TopicPartition, Failures>>,
    told: Mutex<Vec<String>>,
}

/// The meaning of a key or value that seems to name an unknown schema.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum MissingSchemas {
    #[default]
    Fault,
    BinaryData,
}

/// The records of one partition on which the filter has failed.
#[derive(Default)]
struct Failures {
    /// A set, since readers judge some records twice.
    offsets: RoaringTreemap,
    first_cause: String,
}

/// A condition for the records of one partition, on one thread.
pub(crate) struct Chooser<'a> {
    condition: &'a Condition,
    renderer: &'a Renderer,
    filter: Option<(&'a Program, Input<'a>)>,
    /// The schemas that keys have named so far, and the wanted key as each of them shows it.
    key_schemas: BTreeSet<SchemaId>,
    key_texts: Option<KeyTexts>,
    /// The payloads of Kafka Connect's envelope that the wanted key stands for. Set at the first envelope.
    payloads: Option<KeyTexts>,
    scratch: Vec<u8>,
    /// Whether the filter has failed on any record so far.
    pub(crate) has_failed: bool,
}

impl Condition {
    pub(crate) fn new(
        key: Option<String>,
        filter: Option<&str>,
        variables: Vec<Variable>,
        missing_schemas: MissingSchemas,
    ) -> Result<Self, FilterError> {
        Ok(Self {
            key_number: key.as_ref().and_then(|key| key.parse().ok()),
            key,
            program: filter.map(|filter| Program::compile(filter, &variables)).transpose()?,
            variables,
            missing_schemas,
            ..Self::default()
        })
    }

    pub(crate) fn key(&self) -> Option<&[u8]> {
        self.key.as_deref().map(str::as_bytes)
    }

    pub(crate) const fn takes_all(&self) -> bool {
        self.key.is_none() && self.program.is_none()
    }

    /// Returns the flags as words of a command line. Bookmarks and the state of a copy store them.
    pub(crate) fn words(&self) -> Vec<String> {
        let key = self.key.iter().map(|key| format!("--key={key}"));
        let variables = self.variables.iter().map(|Variable { name, json }| format!("{name}={json}"));
        key.chain(self.program.iter().map(|program| format!("--where={}", program.text)))
            .chain(variables)
            .collect()
    }

    pub(crate) fn chooser<'a>(&'a self, renderer: &'a Renderer) -> Chooser<'a> {
        let filter = self.program.as_ref().map(|program| (program, Input::new(program, renderer)));
        Chooser {
            condition: self,
            renderer,
            filter,
            key_schemas: BTreeSet::new(),
            key_texts: None,
            payloads: None,
            scratch: Vec::new(),
            has_failed: false,
        }
    }

    /// Returns the parts of a record whose text decides.
    pub(crate) fn parts(&self) -> Vec<Part> {
        let decides = |part: &Part| {
            *part == Part::Key && self.key.is_some()
                || self.program.as_ref().is_some_and(|program| input::reads(program, *part))
        };
        Part::BOTH.into_iter().filter(decides).collect()
    }

    /// Says why some records of a partition were judged without their schema, if any were.
    pub(crate) fn undecoded_in(&self, renderer: &Renderer) -> Option<String> {
        self.undecoded_among(renderer, &self.parts())
    }

    /// Like [`Self::undecoded_in`], for a caller that judges more parts.
    pub(crate) fn undecoded_among(&self, renderer: &Renderer, parts: &[Part]) -> Option<String> {
        Self::first_undecoded(renderer, parts, self.missing_schemas)
    }

    /// Says why some records were not decoded as `format` should. `.jsonl` does without a schema that no place has.
    pub(crate) fn undecoded_in_output(&self, renderer: &Renderer, format: Format) -> Option<String> {
        let (renderer, format) = renderer.of_format(format);
        Part::BOTH.into_iter().filter(|part| renderer.decoder_for(format, *part).is_some()).find_map(|part| {
            let is_demanded = part.choose([renderer.encodings.key, renderer.encodings.value]).decodes();
            Self::first_undecoded(
                renderer,
                &[part],
                if is_demanded { self.missing_schemas } else { MissingSchemas::BinaryData },
            )
        })
    }

    fn first_undecoded(
        renderer: &Renderer,
        parts: &[Part],
        missing_schemas: MissingSchemas,
    ) -> Option<String> {
        renderer.notes_on(parts).into_iter().find_map(|note| {
            let advice = match (note.effect, missing_schemas) {
                (Effect::Unresolved | Effect::Outage, _) => "",
                (Effect::Undecoded, MissingSchemas::Fault) => {
                    "; if this is binary data without a schema, add --ignore-missing-schemas"
                }
                _ => return None,
            };
            let place = note.offset.map(|offset| format!("offset {offset}: ")).unwrap_or_default();
            Some(format!("{place}{}{advice}", note.cause))
        })
    }

    /// Counts the records on which the filter has failed, and names the first.
    pub(crate) fn failure(&self) -> Option<String> {
        let failures = self.failures.lock();
        let records = counted(failures.values().map(|own| own.offsets.len()).sum::<u64>(), "record");
        let (TopicPartition { topic, partition }, first) = failures.first_key_value()?;
        let offset = first.offsets.min()?;
        Some(format!(
            "--where has failed on {records}, first on {topic}/{partition}/by-offset/{offset}: {}",
            first.first_cause
        ))
    }

    /// Forgets the failures in the partitions in which they don't count.
    pub(crate) fn retain_failures(&self, counts: impl Fn(&TopicPartition) -> bool) {
        self.failures.lock().retain(|partition, _| counts(partition));
    }

    /// Calls `tell` with the failures and the likely mistakes of the filter that no earlier call has told.
    pub(crate) fn tell_news(&self, tell: impl FnMut(&String)) {
        let mut told = self.told.lock();
        let hints = self
            .program
            .iter()
            .flat_map(|program| program.hints.texts())
            .map(|hint| format!("--where: {hint}"));
        let gzip = self.gzip_topic.get().map(|topic| {
            format!("{topic}: some values are compressed with gzip, and their content is not searched; -o value=gzip unpacks them")
        });
        let windows = self.windowed_topic.get().map(|topic| {
            format!(
                "{topic}: --key leaves out the records that have a window of Kafka Streams behind this key; \
                 --where '.key.key? == \"KEY\"' chooses those"
            )
        });
        let all = hints.chain(gzip).chain(windows).chain(self.failure());
        let before = std::mem::replace(&mut *told, all.collect());
        told.iter().filter(|text| !before.contains(text)).for_each(tell);
    }

    /// Notes that a value which decides is compressed with gzip.
    #[cold]
    pub(in crate::query) fn note_gzip(&self, renderer: &Renderer) {
        if renderer.encodings.value != Encoding::Gzip && !renderer.is_encoded(Part::Value) {
            self.gzip_topic.get_or_init(|| renderer.name.topic.clone());
        }
    }

    fn add_failure(&self, partition: &TopicPartition, offset: Offset, cause: &str) {
        let offset = offset.0.cast_unsigned();
        let mut failures = self.failures.lock();
        let own = failures.entry(partition.clone()).or_default();
        if own.offsets.min().is_none_or(|first| offset < first) {
            own.first_cause = shortened(cause);
        }
        own.offsets.insert(offset);
    }
}

impl fmt::Debug for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.words().fmt(f)
    }
}

impl Chooser<'_> {
    /// This may wait for a registry. A record on which the filter fails is counted, and not taken.
    #[inline]
    pub(crate) fn takes(&mut self, record: &Record<'_>) -> bool {
        self.has_key(record) && self.passes_filter(record)
    }

    /// Whether the record has the key as it is stored or shown, in any version of its schema.
    #[inline]
    pub(in crate::query) fn has_key(&mut self, record: &Record<'_>) -> bool {
        self.condition.key().is_none_or(|key| {
            if record.key.is_some_and(|stored| is_key_with_window(stored, key)) {
                self.condition.windowed_topic.get_or_init(|| self.renderer.name.topic.clone());
            }
            record.key == Some(key)
                || self.stores_number(record, key)
                || self.shows_key(record, key)
                || record.key.is_some_and(|stored| may_be_envelope(stored) && self.has_payload(stored, key))
        })
    }

    #[inline]
    pub(in crate::query) fn passes_filter(&mut self, record: &Record<'_>) -> bool {
        let Some((program, input)) = &self.filter else { return true };
        if let Some(comparisons) = program.comparisons()
            && let Some(passes) = comparisons
                .judge(self.renderer.name.partition, record, || input.value_json(record, &mut self.scratch))
        {
            return passes;
        }
        if record.value.is_some_and(is_gzip) && input::reads(program, Part::Value) {
            self.condition.note_gzip(self.renderer);
        }
        let passes = input.of(record, &mut self.scratch).and_then(|input| program.passes(input));
        self.has_failed |= passes.is_err();
        passes
            .inspect_err(|cause| self.condition.add_failure(&self.renderer.name, record.offset, cause))
            .unwrap_or(false)
    }

    /// As in `by-key`, digits also name a `long` or an `int`, even if its bytes are also a text.
    #[inline]
    fn stores_number(&self, record: &Record<'_>, name: &[u8]) -> bool {
        let Some((number, key)) = self.condition.key_number.zip(record.key) else { return false };
        number.to_be_bytes().ends_with(key)
            && self.renderer.stored_keys(name).iter().any(|stored| stored == key)
    }

    fn has_payload(&mut self, stored: &[u8], name: &[u8]) -> bool {
        let payloads = self.payloads.get_or_insert_with(|| {
            let schemas = self.renderer.schemas.as_ref().filter(|_| self.renderer.may_name_payload(name));
            schemas.map(|schemas| schemas.key_texts(name)).unwrap_or_default()
        });
        !payloads.is_empty()
            && payload_of_envelope(stored).is_some_and(|own| payloads.iter().any(|text| **text == *own))
    }

    fn shows_key(&mut self, record: &Record<'_>, key: &[u8]) -> bool {
        let renderer = self.renderer;
        let is_encoded = renderer.encodings.key.is_plain();
        if !is_encoded && !renderer.may_decode(record) {
            return false;
        }
        if let Some(decoder) = renderer.schema_decoder().filter(|_| !is_encoded) {
            let known = self.key_schemas.len();
            decoder.add_needed(record, Part::Key, &mut self.key_schemas);
            if self.key_texts.is_none() || self.key_schemas.len() > known {
                // The decoder notes a failure, and `undecoded_in` reports it.
                let _ = decoder.prepare_for(record, Part::Key);
                self.key_texts = Some(decoder.schemas.key_texts(key));
            }
        }
        let is_key = |shown: &[u8]| {
            shown == key || self.key_texts.iter().any(|texts| texts.iter().any(|text| **text == *shown))
        };
        renderer.text_of(record, Part::Key, &mut self.scratch).is_some_and(is_key)
    }
}

fn shortened(text: &str) -> String {
    let mut starts = text.char_indices().map(|(start, _)| start);
    match starts.nth(QUOTED_CHARS).zip(starts.nth_back(QUOTED_CHARS)) {
        Some((head, tail)) => format!("{} ... {}", &text[..head], &text[tail..]),
        None => text.to_owned(),
    }
}
