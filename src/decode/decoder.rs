//! The decoder of ordinary topics. It reads with the schemas that were prepared, and notes why a key or value is not decoded.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use crate::decode::answers::{Answer, Need, TopicSchemas};
use crate::decode::avro::container;
use crate::decode::connect;
use crate::decode::framing::SINGLE_OBJECT_MARK;
use crate::decode::ids::{IdKind, Part, SchemaId, SchemaName};
use crate::decode::notes::{Event, Volume};
use crate::decode::numbers::Numbers;
use crate::decode::places::Miss;
use crate::decode::plain::{PlainType, advice_for_number};
use crate::decode::protobuf::Fields;
use crate::decode::reading::{Failure, Reader, Reading, frames};
use crate::decode::rule::Rule;
use crate::decode::stage::{Decoded, RecordDecoder, Schemas};
use crate::decode::style::{AvroJson, Style};
use crate::decode::window::Window;
use crate::format::record::Record;
use crate::units::{Offset, PartitionId};

/// How the user wants keys or values to be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Way {
    /// With their schema, if it can be had.
    IfPossible,
    /// With their schema. A read fails if its place doesn't answer.
    WithSchema,
    As(PlainType),
}

/// Decodes the records of one partition.
#[derive(Debug, Clone)]
pub(crate) struct SchemaDecoder {
    pub(crate) schemas: Arc<TopicSchemas>,
    pub(crate) partition: PartitionId,
    /// For the key and the value.
    pub(crate) ways: [Way; 2],
    pub(crate) style: Style,
}

/// Whether the option `readable` may decode a record that names no schema.
#[inline]
pub(crate) fn may_have_convention(record: &Record<'_>) -> bool {
    let has_mark = |bytes: &[u8]| bytes.starts_with(SINGLE_OBJECT_MARK) || connect::may_be_envelope(bytes);
    // A time has two zeros at its beginning, and so has a sequence number at the same distance from the end, or the time before it.
    let may_have_window = |key: &[u8]| {
        matches!(key, [_, .., 0, 0, _, _, _, _, _, _] | [_, .., 0, 0, _, _, _, _, _, _, _, _, _, _])
    };
    record.value.is_some_and(has_mark) || record.key.is_some_and(|key| has_mark(key) || may_have_window(key))
}

/// Whether MirrorMaker or `suppress()` of Kafka Streams has written this record. Their numbers only look like schema ids.
fn has_own_format(topic: &str, record: &Record<'_>) -> bool {
    // A version of two bytes, and a time. Applications call their own topics `heartbeats` too.
    let is_heartbeat = matches!(record.value, Some([0, 0, 0, 0, _, _, _, _, _, _]));
    let has_buffer_version =
        || record.headers.iter().any(|one| matches!((one.name, one.value), (b"v", Some([_]))));
    topic.starts_with("mm2-offset-syncs")
        || topic.ends_with("internal") && topic.contains("checkpoints")
        || topic.ends_with("heartbeats") && is_heartbeat
        || topic.ends_with("-changelog") && has_buffer_version()
}

impl RecordDecoder for SchemaDecoder {
    fn decode(&self, record: &Record<'_>, part: Part, out: &mut Vec<u8>) -> Option<Decoded<'_>> {
        Some(match self.read_and_note(record, part, out)? {
            Reading::Word(word) => Decoded { schema: Some(SchemaName::Word(word)), message: None },
            Reading::Schema { id, message, .. } => Decoded { schema: Some(self.name(id)), message },
        })
    }

    fn schemas(&self) -> Option<&dyn Schemas> {
        Some(self)
    }

    fn needs_frames(&self) -> bool {
        let has_no_option = |part: &Part| self.schemas.rule(*part).is_none() && self.plain(*part).is_none();
        !self.style.is_readable && Part::BOTH.iter().all(has_no_option)
    }

    fn settings(&self) -> String {
        format!(
            "{:?} {:?}",
            self.style,
            Part::BOTH.map(|part| self.schemas.rule(part).map(|rule| &rule.name))
        )
    }
}

impl Schemas for SchemaDecoder {
    fn add_needed(&self, record: &Record<'_>, part: Part, ids: &mut BTreeSet<SchemaId>) {
        let Some(bytes) = part.of(record).filter(|_| self.plain(part).is_none()) else { return };
        let need = self.need(part);
        let find = |id| self.schemas.found(id, need);
        let mut frames =
            frames(part, self.schemas.rule(part), self.style, bytes, record.headers.iter()).peekable();
        while let Some(frame) = frames.next() {
            self.schemas.add_needed(frame.id, need, ids);
            // Bare Avro often begins with a zero. It must not cost a look-up, so the second frame counts only if the first fails.
            let fits = || Reader::new(part, self.style, &find).read_frame(frame, &mut Vec::new()).is_ok();
            if frames.peek().is_some() && (self.schemas.answer(frame.id, need).is_none() || fits()) {
                break;
            }
        }
        if self.schemas.has_any(part) {
            let ids = RefCell::new(ids);
            let on_type = |id, _: &str| self.schemas.add_needed(id, need, &mut ids.borrow_mut());
            self.read(record, part, &on_type, &|_| {}, &mut Vec::new());
        }
    }

    fn fingerprint(&self, id: SchemaId) -> Option<u64> {
        self.schemas.fingerprint(id, self.need(id.part))
    }

    fn prepare(&self, ids: &BTreeSet<SchemaId>) -> io::Result<()> {
        let of_part = |part: Part| {
            self.schemas.prepare(ids.iter().copied().filter(|id| id.part == part), self.need(part))
        };
        Part::BOTH.into_iter().try_for_each(of_part).map_err(|(id, miss)| {
            if miss != Miss::WouldWait {
                let place = (&*self.schemas.topic, self.partition, None);
                self.schemas.notes.add(place, Event::FailedRead(id), Volume::Quiet, || {
                    format!("a read of a decoded file has failed: {miss}")
                });
            }
            io::Error::other(miss)
        })
    }
}

impl SchemaDecoder {
    /// Prepares the schemas of one key or value, for a caller that has no batch reader. This may wait for a registry.
    pub(crate) fn prepare_for(&self, record: &Record<'_>, part: Part) -> io::Result<()> {
        loop {
            let mut ids = BTreeSet::new();
            self.add_needed(record, part, &mut ids);
            ids.retain(|id| self.fingerprint(*id).is_none());
            if ids.is_empty() {
                return Ok(());
            }
            self.prepare(&ids)?;
        }
    }

    /// Calls `visit` with the bytes within a key or value that its JSON doesn't have as text.
    pub(crate) fn for_each_bytes(&self, record: &Record<'_>, part: Part, visit: &dyn Fn(&[u8])) {
        self.read(record, part, &|_, _| {}, visit, &mut Vec::new());
    }

    /// Returns the decoder that shows records as `--pretty` does; `None` if this one does.
    pub(crate) fn readable(&self) -> Option<Self> {
        let style = Style { is_readable: true, ..self.style };
        (style != self.style).then(|| Self { style, ..self.clone() })
    }

    /// Returns the decoder whose JSON a filter sees. The options that only change the look of the output don't concern it.
    pub(crate) fn for_filter(&self) -> Self {
        let style = Style {
            avro_json: AvroJson::Plain,
            is_readable: true,
            numbers: Numbers::Bare,
            tags_rivals: false,
        };
        Self { style, ..self.clone() }
    }

    /// Like [`Self::read`], and notes all that the user should know.
    pub(super) fn read_and_note(
        &self,
        record: &Record<'_>,
        part: Part,
        out: &mut Vec<u8>,
    ) -> Option<Reading> {
        let on_type = |id, name: &str| self.note_type(record.offset, id, name);
        let reading = self.read(record, part, &on_type, &|_| {}, out)?;
        let reading = reading.map_err(|failure| self.note_failure(record, part, failure)).ok()?;
        self.note_reading(record, part, &reading);
        Some(reading)
    }

    /// Returns `None` for null.
    pub(super) fn read(
        &self,
        record: &Record<'_>,
        part: Part,
        on_type: &dyn Fn(SchemaId, &str),
        on_bytes: &dyn Fn(&[u8]),
        out: &mut Vec<u8>,
    ) -> Option<Result<Reading, Failure>> {
        let find = &|id| self.schemas.found(id, self.need(part));
        let (plain, rule) = (self.plain(part), self.schemas.rule(part));
        let reader = Reader { part, plain, rule, style: self.style, find, on_type, on_bytes };
        Some(reader.read(part.of(record)?, &record.headers.iter(), out))
    }

    const fn plain(&self, part: Part) -> Option<PlainType> {
        if let Way::As(plain) = part.choose(self.ways) { Some(plain) } else { None }
    }

    const fn need(&self, part: Part) -> Need {
        if matches!(part.choose(self.ways), Way::IfPossible) { Need::Optional } else { Need::Required }
    }

    fn name(&self, id: SchemaId) -> SchemaName<'_> {
        let rule = self.schemas.rule(id.part).filter(|_| id.kind == IdKind::Rule);
        rule.map_or(SchemaName::Id(id), |rule| SchemaName::Word(&rule.name))
    }

    fn note_reading(&self, record: &Record<'_>, part: Part, reading: &Reading) {
        let own = part.name();
        let Reading::Schema { id, ref schema, fields, ref unresolved, .. } = *reading else {
            if matches!(reading, Reading::Word(container::NAME)) && self.schemas.resolves(part) {
                let text = || format!("a {own} is an Avro container, to which reader_schema doesn't apply");
                self.note(record.offset, Event::Unresolved(SchemaId::rule(part)), text);
            }
            return;
        };
        let name = self.name(id);
        if let Some(misfit) = unresolved {
            self.note(record.offset, Event::Unresolved(id), || {
                format!(
                    "a {own} keeps its schema {name}, since reader_schema can't be applied: {}; \
                     -o reader_schema=writer reads each record as it was written",
                    misfit.below(own)
                )
            });
        }
        if fields == Fields::OnlyKnown {
            let text =
                || format!("a {own} has fields that the schema {name} lacks; its JSON leaves them out");
            self.note(record.offset, Event::UnknownFields(id), text);
        }
        if fields == Fields::AmbiguousValue {
            self.note(record.offset, Event::AmbiguousValue(id), || {
                format!(
                    "a {own} has a google.protobuf.Value that is unset or not finite; encoding its JSON gives a null or a string"
                )
            });
        }
        if let Some(doubt) = &schema.doubt {
            self.note(record.offset, Event::Doubt(id), || format!("{own}s with the schema {name}: {doubt}"));
        }
    }

    fn note_type(&self, offset: Offset, id: SchemaId, name: &str) {
        let cause = match self.schemas.answer(id, self.need(id.part)) {
            Some(Answer::Missing(cause)) => cause,
            Some(Answer::Skipped) => "too many types have no schema".into(),
            _ => return,
        };
        self.note(offset, Event::UnknownType(id), || {
            format!("an Any of the type {name:.200} is shown as bytes: {cause}")
        });
    }

    fn note_failure(&self, record: &Record<'_>, part: Part, failure: Failure) {
        let (offset, own) = (record.offset, part.name());
        let id = match failure {
            Failure::Unframed => return,
            Failure::Misfit(..) | Failure::NotOfType(..) if part == Part::Key && self.has_window(record) => {
                let text = || {
                    "keys end in a window of Kafka Streams, and are shown as stored; -o readable decodes them"
                        .to_owned()
                };
                return self.note(offset, Event::Window(SchemaId::rule(part)), text);
            }
            Failure::NotOfType(name, fault) => {
                let text = || format!("a {own} is shown as stored, not as {name}: {fault}");
                return self.note(offset, Event::Fault(SchemaId::rule(part), fault), text);
            }
            Failure::NoSchema(id) | Failure::Misfit(id, _) => id,
        };
        // A big-endian number or random bytes are no cause for a note, unless the user expects a schema.
        let is_doubtful = !id.is_probable()
            || id.kind == IdKind::Registry && part.of(record).map(<[u8]>::len) == Some(size_of::<i64>())
            || part == Part::Value
                && matches!(id.kind, IdKind::Registry | IdKind::Global)
                && has_own_format(&self.schemas.topic, record);
        let name = self.name(id);
        let advice = || {
            record
                .key
                .filter(|_| part == Part::Key)
                .and_then(|bytes| advice_for_number(part, bytes))
                .unwrap_or_default()
        };
        match (self.schemas.answer(id, self.need(part)), failure) {
            // Without the schema's name, all schemas of an outage share one note.
            (Some(Answer::Outage(cause)), _) => self.note(offset, Event::Outage(id), || {
                format!("some {own}s are shown as stored and lack {own}_json, but @decoded asks again: {cause}")
            }),
            _ if is_doubtful && self.need(part) == Need::Optional => {}
            (_, Failure::Misfit(_, fault)) => self.note(offset, Event::Fault(id, fault), || {
                format!("a {own} is shown as stored, since it doesn't fit the schema {name}: {fault}{}", advice())
            }),
            (Some(Answer::Missing(cause)), _) => self.note(offset, Event::NoSchema(id), || {
                format!("{own}s with the schema {name} are shown as stored: {cause}{}", advice())
            }),
            (Some(Answer::Skipped), _) => self.note(offset, Event::NoSchema(id.skipped()), || {
                format!("too many {own}s seem to have an unknown schema id, so further ids of that kind are not looked up")
            }),
            _ => {}
        }
    }

    fn has_window(&self, record: &Record<'_>) -> bool {
        let may_have = record.key.is_some_and(|key| Window::splits(key).next().is_some());
        let read = |readable: Self| readable.read(record, Part::Key, &|_, _| {}, &|_| {}, &mut Vec::new());
        may_have && matches!(self.readable().and_then(read), Some(Ok(_)))
    }

    /// A user who has asked for no decoding and has no schemas gets no warning.
    fn note(&self, offset: Offset, event: Event, text: impl FnOnce() -> String) {
        let part = event.id().part;
        let has_file = self.schemas.rule(part).is_some_and(Rule::is_path);
        let is_expected = self.need(part) == Need::Required || !self.schemas.places.is_empty() || has_file;
        let volume = if is_expected { Volume::Warning } else { Volume::Quiet };
        self.schemas.notes.add((&self.schemas.topic, self.partition, Some(offset)), event, volume, text);
    }
}
