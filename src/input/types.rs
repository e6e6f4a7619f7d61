//! Applies the options `key`, `value`, `key_schema` and `value_schema` to a line: the reverse of what `view::formats` does with them.

use crate::decode::{Concern, Encoder, Input, Line, Notation, Outcome, Part, Provenance, Way};
use crate::input::LineFormat;
use crate::input::error::{LineError, quote};
use crate::input::record::{LineRecord, Parsed};
use crate::view::formats::encoding::{Encoding, Encodings};

/// The types of one writer's keys and values.
#[derive(Debug)]
pub(super) struct LineTypes {
    format: LineFormat,
    pub(super) encodings: Encodings,
    /// Whether an option or a file in the folder of schemas may name a schema for this topic.
    pub(super) may_have_rules: bool,
    pub(super) encoder: Encoder,
    /// For keys and values: whether all further ones are stored as they are, without a warning.
    pub(super) is_settled: [bool; 2],
}

impl LineTypes {
    pub(super) fn new(format: LineFormat) -> Self {
        let (encodings, encoder) = Default::default();
        Self { format, encodings, may_have_rules: false, encoder, is_settled: [false; 2] }
    }

    /// Whether a line of plain text may stand for other bytes than its own.
    pub(super) fn may_change_values(&self) -> bool {
        self.format != LineFormat::Blob && (self.may_have_rules || self.encodings.value != Encoding::Text)
    }

    /// Replaces the key and the value by the bytes that they stand for.
    #[inline]
    pub(super) fn apply(&mut self, parsed: &mut Parsed<'_>) -> Result<(), LineError> {
        for part in Part::BOTH {
            let is_null = part.choose([&parsed.record.key, &parsed.record.value]).is_none();
            if let Some(notation) = part.choose(parsed.notations).filter(|_| !is_null)
                && (!part.choose(self.is_settled) || notation == Notation::Json)
            {
                self.apply_to(part, notation, parsed.provenance, &mut parsed.record)?;
            }
        }
        Ok(())
    }

    #[inline(never)]
    pub(super) fn apply_to(
        &mut self,
        part: Part,
        mut notation: Notation,
        provenance: Provenance,
        record: &mut LineRecord<'_>,
    ) -> Result<(), LineError> {
        let encoding = part.choose([self.encodings.key, self.encodings.value]);
        let is_table_export = self.format == LineFormat::Csv && provenance == Provenance::Export;
        if notation == Notation::Text && encoding.is_plain() {
            let text = part.choose([&record.key, &record.value]).as_deref().unwrap_or_default();
            let cause = || format!("`{}` is not {}", quote(text), encoding.name());
            match encoding.parse(text) {
                Some(bytes) => {
                    record.set(part, bytes.into());
                    notation = Notation::Bytes;
                }
                None if is_table_export => {
                    return Err(LineError::Table { cause: format!("{}: {}", part.name(), cause()) });
                }
                None => self.encoder.warnings.add(part, Concern::Misfit, || {
                    format!("a {} is stored as it is: {}", part.name(), cause())
                }),
            }
        }
        let headers = record.headers();
        let bytes = part.choose([&record.key, &record.value]).as_deref().unwrap_or_default();
        let input = Input {
            part,
            way: encoding.way(),
            notation,
            bytes,
            line: Line { provenance, headers: &headers },
        };
        match self.outcome(input, encoding)? {
            Outcome::Encoded(encoded) => record.set(part, encoded),
            Outcome::BytesLost => {
                let cause = format!(
                    "with {}={}, a table doesn't contain the original bytes; use .jsonl",
                    part.name(),
                    encoding.name()
                );
                if is_table_export {
                    return Err(LineError::Table { cause });
                }
                self.encoder
                    .warnings
                    .add(part, Concern::Lossy, || format!("JSON is stored as text: {cause}"));
            }
            Outcome::AsGiven if notation == Notation::Json => self.warn_of_json(input, encoding),
            Outcome::AsGiven => {}
        }
        Ok(())
    }

    fn outcome(&mut self, input: Input<'_>, encoding: Encoding) -> Result<Outcome, LineError> {
        let (part, encoder) = (input.part, &self.encoder);
        let outcome = match input.way {
            Way::As(plain) => return Ok(encoder.apply_plain(input, plain)),
            Way::IfPossible if part.choose(self.is_settled) => return Ok(Outcome::AsGiven),
            Way::IfPossible if !self.may_have_rules => Ok(encoder.check_unlike(input)),
            Way::IfPossible | Way::WithSchema => encoder.apply_schema(input),
        };
        let has_no_type = matches!(encoding, Encoding::Text | Encoding::Json)
            && !(self.may_have_rules && encoder.has_rule(part));
        *part.choose_mut(&mut self.is_settled) = has_no_type && encoder.has_checked_unlike(part);
        outcome.map_err(|cause| match self.format {
            LineFormat::Jsonl => LineError::Schema { cause },
            _ => LineError::Type { cause },
        })
    }

    /// `key=json` and `value=json` remove white space. For a key that changes the partition, so the option alone is cause for a warning.
    fn warn_of_json(&self, mut input: Input<'_>, encoding: Encoding) {
        if input.part == Part::Key && encoding == Encoding::Json {
            input.line.provenance = Provenance::Export;
        }
        let own = input.part.name();
        let effect = input.part.choose([", so a key may change and go to another partition", ""]);
        self.encoder.warn_lossy(input, || format!("with {own}=json lacks white space{effect}"));
    }
}
