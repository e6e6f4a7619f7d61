//! Encodes the keys and values whose line names no schema, by the options of their topic.
//!
//! Input that doesn't have its option's type is stored as it is, with a warning, since scripts of earlier releases may rely on that.
//! `latest` and `subject:NAME` refuse it, except in an export, whose bytes must come back.

use crate::decode::avro::container;
use crate::decode::connect::may_be_envelope;
use crate::decode::decoder::Way;
use crate::decode::encoder::{Encoder, Line, with_window};
use crate::decode::fault::Misfit;
use crate::decode::framing::{Encoded, Frame};
use crate::decode::ids::{IdKind, Part, SchemaId};
use crate::decode::json::as_json;
use crate::decode::places::Miss;
use crate::decode::plain::PlainType;
use crate::decode::reading::{Reader, Reading};
use crate::decode::rule::Rule;
use crate::decode::schema::Language;
use crate::decode::style::{Provenance, Style};
use crate::decode::tree::Json;
use crate::decode::usage::Choice;
use crate::decode::warnings::Concern;

/// A key or value that is not null.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Input<'a> {
    pub(crate) part: Part,
    pub(crate) way: Way,
    pub(crate) notation: Notation,
    pub(crate) bytes: &'a [u8],
    pub(crate) line: Line<'a>,
}

/// How a line has a key or value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Notation {
    /// As the bytes to store: a blob, or `key` and `value` in `.jsonl`.
    Bytes,
    /// As `.txt` and the tables show it.
    Text,
    /// As `key_json` or `value_json`.
    Json,
}

/// What becomes of an input.
#[derive(Debug)]
pub(crate) enum Outcome {
    Encoded(Encoded),
    AsGiven,
    /// It is JSON in an exported table that may have been decoded, and no schema is known for it.
    BytesLost,
}

impl Encoder {
    /// Applies a plain type such as `long`.
    pub(crate) fn apply_plain(&self, input: Input<'_>, plain: PlainType) -> Outcome {
        let encoded = match input.notation {
            Notation::Bytes
                if self.warnings.has(input.part, Concern::Misfit) || self.fits(input, Some(plain), None) =>
            {
                return Outcome::AsGiven;
            }
            Notation::Bytes => Err(Misfit::new(format!(
                "the input is taken as raw bytes; in .jsonl, put a typed value into {}_json",
                input.part.name()
            ))),
            Notation::Text
                if matches!(plain, PlainType::ProtobufRaw | PlainType::Gzip)
                    && input.line.provenance == Provenance::Export
                    && as_json(input.bytes).is_some() =>
            {
                return Outcome::BytesLost;
            }
            Notation::Text | Notation::Json => self.encode_plain(input, plain),
        };
        encoded.map_or_else(|misfit| self.keep_misfit(input, plain.name(), &misfit), Outcome::Encoded)
    }

    fn encode_plain(&self, input: Input<'_>, plain: PlainType) -> Result<Encoded, Misfit> {
        let part = input.part;
        let is_binary = plain == PlainType::Uuid && self.usage().of(part).has_binary_uuids();
        let written = if is_binary { PlainType::BinaryUuid } else { plain };
        let text = std::str::from_utf8(input.bytes).map_err(|_| Misfit::new("it is not UTF-8 text"))?;
        let encoded = with_window(part, text, |json| match input.notation {
            Notation::Text => written.encode_text(json).map(Encoded::from),
            _ => written.encode(json).map(Encoded::from),
        })?;
        if plain == PlainType::Uuid {
            let form = if is_binary { "16 bytes" } else { "text; uuid-binary stores 16 bytes" };
            self.warn_lossy(input, || {
                format!("shows both forms of a UUID alike, and they are stored as {form}")
            });
        } else if plain == PlainType::Double && text.contains("NaN") {
            self.warn_lossy(input, || "shows all forms of NaN alike".to_owned());
        }
        Ok(encoded)
    }

    /// Applies `key_schema` or `value_schema`, or else `decoded`.
    ///
    /// # Errors
    /// If the schema can't be had, or if the JSON fits it in several ways.
    pub(crate) fn apply_schema(&self, input: Input<'_>) -> Result<Outcome, String> {
        let part = input.part;
        let rule = self.schemas()?.rule(part);
        let is_export = input.line.provenance == Provenance::Export;
        let may_be_stored = input.notation == Notation::Text && input.way == Way::IfPossible && is_export;
        let json = as_json(input.bytes).filter(|_| input.notation != Notation::Bytes);
        let Some(rule) = rule else {
            return match json.filter(|_| input.way == Way::WithSchema) {
                Some(json) => self.apply_usual(input, json),
                None => Ok(self.check_unlike(input)),
            };
        };
        let is_known_misfit = is_export && self.warnings.has(part, Concern::Misfit) && json.is_none();
        if is_known_misfit || (json.is_none() || may_be_stored) && self.fits(input, None, Some(rule)) {
            return Ok(Outcome::AsGiven);
        }
        let option = format!("{}_schema={}", part.name(), rule.name);
        let misfit = match self.choose(part, rule) {
            Ok(choice) => match self.encode_input(input, json, &choice) {
                Ok(encoded) => return Ok(Outcome::Encoded(encoded)),
                Err(misfit) => misfit,
            },
            Err(miss) if json.is_some() && (!is_export || matches!(miss, Miss::Failed(_))) => {
                return Err(format!("{option}: {miss}"));
            }
            Err(miss) => Misfit::new(miss),
        };
        if misfit.is_ambiguous || rule.is_subject() && !is_export {
            return Err(format!("{option}: {}{}: {}", part.name(), misfit.path, misfit.cause));
        }
        Ok(self.keep_misfit(input, &option, &misfit))
    }

    /// Encodes `decoded` text with the schema of the topic's newest record. An empty topic takes the newest version of its subject.
    fn apply_usual(&self, input: Input<'_>, json: &str) -> Result<Outcome, String> {
        let part = input.part;
        let usage = self.usage().of(part);
        let choice = match usage.decoded.last() {
            Some(newest) => Some(usage.with_agreed_message(newest)),
            None if usage.count > 0 => None,
            None => self.choose(part, &Rule::parse(&self.schemas()?.topic, part, "latest")).ok(),
        };
        let Some(choice) = choice else {
            // No schema says where such a key ends, so it has been text.
            let windowed = with_window(part, json, |inner| match inner == json {
                true => Err(Misfit::new("it has no window")),
                false => PlainType::Text.encode(inner).map(Encoded::from),
            });
            return Ok(
                match windowed.ok().filter(|_| self.schemas().is_ok_and(|schemas| schemas.style.is_readable))
                {
                    Some(encoded) => Outcome::Encoded(encoded),
                    None if input.line.provenance == Provenance::Export
                        && input.notation == Notation::Text =>
                    {
                        Outcome::BytesLost
                    }
                    None => self.check_unlike(input),
                },
            );
        };
        match self.encode_input(input, Some(json), &choice) {
            Ok(encoded) => Ok(Outcome::Encoded(encoded)),
            Err(misfit) if misfit.is_ambiguous => {
                Err(format!("{}{}: {}", part.name(), misfit.path, misfit.cause))
            }
            Err(misfit) => Ok(self.keep_misfit(input, &format!("the schema {}", choice.id), &misfit)),
        }
    }

    /// A schema that is just a string also takes new text without quotes.
    fn encode_input(&self, input: Input<'_>, json: Option<&str>, choice: &Choice) -> Result<Encoded, Misfit> {
        let Input { part, line, .. } = input;
        let cause = if input.notation == Notation::Bytes {
            "the input is taken as raw bytes, not as JSON"
        } else {
            "it is not JSON"
        };
        let encoded =
            json.ok_or_else(|| Misfit::new(cause)).and_then(|json| self.encode_with(choice, json, line));
        let encoded = encoded.or_else(|misfit| {
            let is_text = input.notation == Notation::Text
                && line.provenance != Provenance::Export
                && choice.schema.language == Language::Avro;
            let text = std::str::from_utf8(input.bytes).ok().filter(|_| is_text && !misfit.is_ambiguous);
            text.and_then(|text| self.encode_with(choice, &Json::Text(text.to_owned()).to_text(), line).ok())
                .ok_or(misfit)
        })?;
        let own = part.name();
        self.warn_lossy(input, || {
            format!("has JSON in place of bytes, and it is encoded with the schema {}", choice.id)
        });
        let other = self.usage().of(part).ids().find(|id| *id != choice.id);
        match other.filter(|_| part == Part::Key || choice.id.kind == IdKind::Rule) {
            Some(other) if choice.id.kind == IdKind::Rule => self.warnings.add(part, Concern::Unlike, || {
                format!("the topic's {own}s have the schema id {other}, but the new ones get no schema id; -o {own}_schema=latest uses the registry's schema")
            }),
            Some(other) => self.warnings.add(part, Concern::Unlike, || {
                format!(
                    "keys are encoded with the schema {}, and the topic also has keys with {other}. For Kafka those are other keys, which a \
                     new value or a tombstone doesn't replace",
                    choice.id
                )
            }),
            None => {}
        }
        Ok(encoded)
    }

    /// Warns of bytes that name no schema, if those of the topic do. A key in Kafka Connect's envelope contains its schema.
    pub(crate) fn check_unlike(&self, Input { part, bytes, line, .. }: Input<'_>) -> Outcome {
        let is_framed = Frame::of_prefix(part, bytes)
            .or_else(|| Frame::of_headers(part, bytes, line.headers.iter().copied()))
            .is_some();
        if !is_framed && let Some(id) = self.usage().of(part).ids().next() {
            let own = part.name();
            self.warnings.add(part, Concern::Unlike, || {
                format!(
                    "the topic's {own}s have the schema {id}, but new ones are stored as they are, and consumers may fail on them; \
                     -o {own}_schema=latest encodes JSON"
                )
            });
        } else if part == Part::Key
            && !is_framed
            && self.usage().of(part).has_envelopes()
            && !may_be_envelope(bytes)
        {
            // Readers find such keys by their payload, so people expect to delete them by it.
            self.warnings.add(part, Concern::Unlike, || {
                "the topic's keys are in Kafka Connect's JSON envelope, but a new key is not. For Kafka it is another key, so its \
                 value or tombstone replaces nothing. `topicfs cat --json --key KEY SOURCE TOPIC | jq -r .key` prints the whole key"
                    .to_owned()
            });
        }
        Outcome::AsGiven
    }

    /// Whether an option or a file names a schema, or that can't be told.
    pub(crate) fn has_rule(&self, part: Part) -> bool {
        self.schemas().map_or(true, |schemas| schemas.has_rule(part))
    }

    /// Whether [`Self::check_unlike`] has nothing more to say.
    pub(crate) fn has_checked_unlike(&self, part: Part) -> bool {
        self.warnings.has(part, Concern::Unlike)
            || self.known_usage().is_some_and(|usage| {
                usage.of(part).ids().next().is_none()
                    && !(part == Part::Key && usage.of(part).has_envelopes())
            })
    }

    /// Whether readers with the same options can decode the input as it is.
    fn fits(
        &self,
        Input { part, bytes, line, .. }: Input<'_>,
        plain: Option<PlainType>,
        rule: Option<&Rule>,
    ) -> bool {
        let find = |id: SchemaId| self.find(id).ok();
        let reader = Reader {
            plain,
            rule,
            ..Reader::new(part, Style { is_readable: true, ..Style::default() }, &find)
        };
        match reader.read(bytes, &line.headers.iter().copied(), &mut Vec::new()) {
            Ok(reading) => {
                plain.is_some() || matches!(reading, Reading::Schema { .. } | Reading::Word(container::NAME))
            }
            Err(_) => false,
        }
    }

    fn keep_misfit(&self, Input { part, .. }: Input<'_>, expected: &str, misfit: &Misfit) -> Outcome {
        let own = part.name();
        let place = if misfit.path.is_empty() { String::new() } else { format!("{}: ", misfit.path) };
        self.warnings.add(part, Concern::Misfit, || {
            format!("a {own} is stored as it is, not as {expected}: {place}{}", misfit.cause)
        });
        Outcome::AsGiven
    }

    /// `cause` continues "the export ...".
    pub(crate) fn warn_lossy(&self, Input { part, line, .. }: Input<'_>, cause: impl FnOnce() -> String) {
        if line.provenance == Provenance::Export {
            let own = part.name();
            let text = || {
                format!(
                    "{own}s may get other bytes than they had: the export {}. Plain .jsonl keeps all bytes",
                    cause()
                )
            };
            self.warnings.add(part, Concern::Lossy, text);
        }
    }
}
