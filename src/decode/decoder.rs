//! The decoder of ordinary topics. It tries the schema that a header names, then that of the topic's rule, then that of a prefix.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use crate::decode::answers::{Answer, Need, TopicSchemas};
use crate::decode::avro::container;
use crate::decode::fault::Fault;
use crate::decode::framing::Frame;
use crate::decode::ids::{IdKind, Part, SchemaId, SchemaName};
use crate::decode::notes::{Event, Note, Volume};
use crate::decode::places::Miss;
use crate::decode::plain::PlainType;
use crate::decode::protobuf::Fields;
use crate::decode::stage::{Decoded, RecordDecoder, Schemas};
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
#[derive(Debug)]
pub(crate) struct SchemaDecoder {
    pub(crate) schemas: Arc<TopicSchemas>,
    pub(crate) partition: PartitionId,
    /// For the key and the value.
    pub(crate) ways: [Way; 2],
}

/// The reason why a frame isn't decoded.
enum Failure {
    /// `None` if the id is not prepared.
    Answer(Option<Answer>),
    Fault(Fault),
}

impl RecordDecoder for SchemaDecoder {
    fn decode(&self, record: &Record<'_>, part: Part, out: &mut Vec<u8>) -> Option<Decoded<'_>> {
        let (bytes, start) = (part.of(record)?, out.len());
        let (name, result) = match part.choose(self.ways) {
            Way::As(plain) => {
                (plain.of(bytes).name(), plain.of(bytes).decode(bytes, self.schemas.style.into(), out))
            }
            _ if bytes.starts_with(container::MAGIC) => {
                (container::NAME, container::decode(bytes, self.schemas.style.into(), out))
            }
            _ => return self.decode_frames(record, part, out),
        };
        let Err(fault) = result else {
            return Some(Decoded { schema: Some(SchemaName::Word(name)), message: None });
        };
        out.truncate(start);
        let text = || format!("a {} is shown as stored, not as {name}: {fault}", part.name());
        self.note(Some(record.offset), Event::Fault(SchemaId::rule(part), fault), part, text);
        None
    }

    fn schemas(&self) -> Option<&dyn Schemas> {
        Some(self)
    }

    fn needs_frames(&self) -> bool {
        Part::BOTH
            .iter()
            .all(|part| self.schemas.rule(*part).is_none() && !matches!(part.choose(self.ways), Way::As(_)))
    }

    fn settings(&self) -> String {
        format!(
            "{} {:?}",
            self.schemas.style.avro_json.name(),
            Part::BOTH.map(|part| self.schemas.rule(part))
        )
    }
}

impl Schemas for SchemaDecoder {
    fn add_needed(&self, record: &Record<'_>, part: Part, ids: &mut BTreeSet<SchemaId>) {
        if matches!(part.choose(self.ways), Way::As(_)) {
            return;
        }
        let mut frames = self.schemas.frames(record, part).peekable();
        while let Some(frame) = frames.next() {
            self.schemas.add_needed(frame.id, self.need(part), ids);
            // Bare Avro often begins with a zero. It must not cost a look-up, so the prefix counts only if the rule fails.
            if frames.peek().is_some()
                && matches!(self.decode_frame(frame, &mut Vec::new()), Ok(_) | Err(Failure::Answer(None)))
            {
                return;
            }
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
    const fn need(&self, part: Part) -> Need {
        if matches!(part.choose(self.ways), Way::IfPossible) { Need::Optional } else { Need::Required }
    }

    fn decode_frames(&self, record: &Record<'_>, part: Part, out: &mut Vec<u8>) -> Option<Decoded<'_>> {
        let (start, mut last) = (out.len(), None);
        for frame in self.schemas.frames(record, part) {
            match self.decode_frame(frame, out) {
                Ok((decoded, Fields::All)) => return Some(decoded),
                Ok((decoded, Fields::OnlyKnown)) => {
                    let text = || {
                        format!(
                            "a {} has fields that the schema {} lacks; its JSON leaves them out",
                            part.name(),
                            self.name(frame.id)
                        )
                    };
                    self.note(Some(record.offset), Event::UnknownFields(frame.id), part, text);
                    return Some(decoded);
                }
                Err(failure) => last = Some((frame.id, failure)),
            }
            out.truncate(start);
        }
        let (id, failure) = last?;
        // A big-endian number or random bytes are no cause for a note, unless the user expects a schema.
        let is_doubtful =
            !id.is_probable() || id.kind == IdKind::Registry && part.of(record)?.len() == size_of::<i64>();
        if self.need(part) == Need::Required
            || !is_doubtful
            || matches!(failure, Failure::Answer(Some(Answer::Outage(_))))
        {
            self.note_failure(record.offset, id, &failure);
        }
        None
    }

    fn decode_frame(&self, frame: Frame<'_>, out: &mut Vec<u8>) -> Result<(Decoded<'_>, Fields), Failure> {
        let schema = match self.schemas.answer(frame.id, self.need(frame.id.part)) {
            Some(Answer::Found(schema)) => schema,
            other => return Err(Failure::Answer(other)),
        };
        let (message, fields) =
            schema.decode(frame, self.schemas.style.into(), out).map_err(Failure::Fault)?.unzip();
        Ok((Decoded { schema: Some(self.name(frame.id)), message }, fields.unwrap_or(Fields::All)))
    }

    fn name(&self, id: SchemaId) -> SchemaName<'_> {
        self.schemas
            .rule(id.part)
            .filter(|_| id.kind == IdKind::Rule)
            .map_or(SchemaName::Id(id), SchemaName::Word)
    }

    fn note_failure(&self, offset: Offset, id: SchemaId, failure: &Failure) {
        let (part, name) = (id.part.name(), self.name(id));
        let note = |event, text: &dyn Fn() -> String| self.note(Some(offset), event, id.part, text);
        match failure {
            Failure::Fault(fault) => {
                note(Event::Fault(id, *fault), &|| {
                    format!("a {part} is shown as stored, since it doesn't fit the schema {name}: {fault}")
                });
            }
            Failure::Answer(Some(Answer::Missing(cause))) => {
                note(Event::NoSchema(id), &|| {
                    format!("{part}s with the schema {name} are shown as stored: {cause}")
                });
            }
            // Without the schema's name, all schemas of an outage share one note.
            Failure::Answer(Some(Answer::Outage(cause))) => note(Event::Outage(id), &|| {
                format!(
                    "some {part}s are shown as stored and lack {part}_json, but @decoded asks again: {cause}"
                )
            }),
            Failure::Answer(Some(Answer::Skipped)) => note(Event::NoSchema(id.skipped()), &|| {
                format!(
                    "many {part}s begin like ids that have no schema, so new ids of that kind are not looked up"
                )
            }),
            Failure::Answer(_) => {}
        }
    }

    /// A user who has asked for no decoding and has no schemas gets no warning.
    fn note(&self, offset: Option<Offset>, event: Event, part: Part, text: impl FnOnce() -> String) {
        let is_expected = self.need(part) == Need::Required || !self.schemas.places.is_empty();
        let volume = if is_expected { Volume::Warning } else { Volume::Quiet };
        self.schemas.notes.add((&self.schemas.topic, self.partition, offset), event, volume, text);
    }
}

impl TopicSchemas {
    /// Returns the ways in which a part of a record may be read, in the order in which they are tried.
    pub(super) fn frames<'a>(
        &self,
        record: &Record<'a>,
        part: Part,
    ) -> impl Iterator<Item = Frame<'a>> + use<'a> {
        let frames = part.of(record).filter(|bytes| !bytes.starts_with(container::MAGIC)).map(|bytes| {
            match Frame::of_headers(part, bytes, record.headers.iter()) {
                None => [self.rule(part).map(|_| Frame::bare(part, bytes)), Frame::of_prefix(part, bytes)],
                header => [header, None],
            }
        });
        frames.unwrap_or_default().into_iter().flatten()
    }

    /// Returns why keys or values of a partition were not decoded.
    pub(crate) fn notes_of(&self, partition: PartitionId, parts: &[Part]) -> Vec<Note> {
        self.notes.of(partition, parts)
    }
}
