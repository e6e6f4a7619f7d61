//! The formats that a record can be rendered in.

use crate::view::formats::template::Template;

/// The format of a file. The file's extension selects it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Format {
    /// `.txt` or no extension: each line is the value of a record.
    Text,
    /// `.jsonl`: each line is a record as a JSON object.
    Jsonl,
    /// `.tsv`: offset, timestamp, key and value in the text format of PostgreSQL's COPY.
    Tsv,
    /// `.csv`: a header line, then partition, offset, time, key and value (RFC 4180).
    Csv,
    /// `.log`: the batches that contain the records, byte for byte. The file is a valid segment.
    Log,
    /// `.dump`: the batches that contain the records, like kafka-dump-log shows them.
    Dump,
    /// A template of the user, from the option `formats`.
    Template(TemplateId),
    /// A format as `@decoded` shows it. It has no extension of its own.
    Decoded(Encodable),
    /// An empty line for each record. No file has it: look-ups use it to find records without their schemas.
    Blank,
}

/// The formats to which the encodings of keys and values apply.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Encodable {
    /// [`Format::Text`]
    Text,
    /// [`Format::Jsonl`]
    Jsonl,
    /// [`Format::Tsv`]
    Tsv,
    /// [`Format::Csv`]
    Csv,
}

/// The index of a template in [`Formats`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TemplateId(u8);

/// The first line of each `.csv` file.
pub const CSV_HEADER: &[u8] = b"partition,offset,timestamp,key,value\n";

/// The built-in formats and their extensions, without a dot.
const BUILT_IN: [(Format, &str); 6] = [
    (Format::Text, "txt"),
    (Format::Jsonl, "jsonl"),
    (Format::Tsv, "tsv"),
    (Format::Csv, "csv"),
    (Format::Log, "log"),
    (Format::Dump, "dump"),
];

/// Other names that no template may have, since they are extensions of other files.
const RESERVED: [&str; 3] = ["json", "key", "follow"];

/// The largest number of templates. Each format that is read needs memory for each segment.
const MAX_TEMPLATES: usize = 32;
/// The largest length of a template's name, which is a part of file names.
const MAX_NAME: usize = 32;

impl Format {
    /// Whether the format shows whole batches, including batches without visible records.
    pub const fn is_of_batches(self) -> bool {
        matches!(self, Self::Log | Self::Dump)
    }

    /// Returns the format as `@decoded` shows it.
    pub(crate) const fn decoded(self) -> Self {
        Self::Decoded(match self {
            Self::Text => Encodable::Text,
            Self::Jsonl => Encodable::Jsonl,
            Self::Tsv => Encodable::Tsv,
            Self::Csv => Encodable::Csv,
            _ => return self,
        })
    }

    /// The reverse of [`Self::decoded`].
    pub(crate) const fn undecoded(self) -> Self {
        match self {
            Self::Decoded(Encodable::Text) => Self::Text,
            Self::Decoded(Encodable::Jsonl) => Self::Jsonl,
            Self::Decoded(Encodable::Tsv) => Self::Tsv,
            Self::Decoded(Encodable::Csv) => Self::Csv,
            _ => self,
        }
    }

    /// The bytes before the first record of each file.
    pub const fn header(self) -> &'static [u8] {
        match self.undecoded() {
            Self::Csv => CSV_HEADER,
            _ => b"",
        }
    }

    /// Begins a read of `len` bytes at position `at` of a file. Appends the part of the header that belongs to it.
    /// Returns the position in the records at which the read continues, and the remaining length.
    pub(in crate::view) fn read_header(self, at: u64, len: usize, out: &mut Vec<u8>) -> (u64, usize) {
        let header = self.header();
        let from = usize::try_from(at).unwrap_or(usize::MAX).min(header.len());
        let part = header.get(from..).unwrap_or_default();
        let part = part.get(..len).unwrap_or(part);
        out.extend_from_slice(part);
        (at.saturating_sub(header.len() as u64), len - part.len())
    }
}

/// The formats of a mount: the built-in ones and the user's templates.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Formats {
    templates: Vec<(String, Template)>,
}

/// The reason why a template can't have a name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NameError {
    /// The name has invalid characters or is too long.
    #[error("a format's name must be a letter followed by up to {} letters, digits, `_` and `-`", MAX_NAME - 1)]
    Shape,
    /// The name has another meaning.
    #[error("`{0}` is reserved by topicfs; give this format another name, or remove it")]
    Reserved(String),
    /// Another template has this name.
    #[error("`{0}` is set twice")]
    Taken(String),
    /// There are too many templates.
    #[error("more than {MAX_TEMPLATES} formats")]
    TooMany,
}

impl Formats {
    /// Checks that a template may have `name`.
    ///
    /// # Errors
    /// If the name is invalid, reserved or taken, or there are too many templates.
    pub fn check_name(&self, name: &str) -> Result<(), NameError> {
        let begins = name.starts_with(|first: char| first.is_ascii_alphabetic());
        let fits = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-'));
        if !begins || !fits || name.len() > MAX_NAME {
            return Err(NameError::Shape);
        }
        let mut reserved = BUILT_IN.iter().map(|(_, extension)| *extension).chain(RESERVED);
        if reserved.any(|reserved| name.eq_ignore_ascii_case(reserved)) {
            return Err(NameError::Reserved(name.to_owned()));
        }
        if self.templates.iter().any(|(taken, _)| taken == name) {
            return Err(NameError::Taken(name.to_owned()));
        }
        if self.templates.len() >= MAX_TEMPLATES { Err(NameError::TooMany) } else { Ok(()) }
    }

    /// Adds a template under a name.
    ///
    /// # Errors
    /// The errors of [`Self::check_name`].
    pub fn add(&mut self, name: &str, template: Template) -> Result<(), NameError> {
        self.check_name(name)?;
        self.templates.push((name.to_owned(), template));
        Ok(())
    }

    /// The user's templates and their names, in the order in which they were added.
    pub fn templates(&self) -> impl Iterator<Item = (&str, &Template)> {
        self.templates.iter().map(|(name, template)| (name.as_str(), template))
    }

    /// All formats.
    pub fn iter(&self) -> impl Iterator<Item = Format> {
        let ids = (0..).map(|id| Format::Template(TemplateId(id)));
        BUILT_IN.iter().map(|(format, _)| *format).chain(ids.take(self.templates.len()))
    }

    /// The extensions, without dots, in the order of [`Self::iter`].
    pub fn extensions(&self) -> impl Iterator<Item = &str> {
        let own = BUILT_IN.iter().map(|(_, extension)| *extension);
        own.chain(self.templates.iter().map(|(name, _)| name.as_str()))
    }

    /// The format of an extension.
    pub fn of_extension(&self, extension: &str) -> Option<Format> {
        self.iter().zip(self.extensions()).find(|(_, own)| *own == extension).map(|(format, _)| format)
    }

    /// The extension of a format, without a dot.
    pub fn extension(&self, format: Format) -> &str {
        self.iter()
            .zip(self.extensions())
            .find(|(own, _)| *own == format.undecoded())
            .map_or("", |(_, extension)| extension)
    }

    pub(in crate::view) fn template(&self, id: TemplateId) -> Option<&Template> {
        self.templates.get(usize::from(id.0)).map(|(_, template)| template)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::format::record::Headers;
    use crate::format::record::Record;
    use crate::units::Offset;
    use crate::units::TopicPartition;
    use crate::view::formats::csv::Guard;
    use crate::view::formats::encoding::Encoding;
    use crate::view::formats::encoding::Encodings;
    use crate::view::formats::renderer::Renderer;
    use crate::view::formats::renderer::Rendering;

    fn field() -> impl Strategy<Value = Option<Vec<u8>>> {
        let byte = proptest::sample::select(b"a1+-=@,\"\\\t\n\r\xf8\xfb\xfc\0".to_vec());
        proptest::option::of(proptest::collection::vec(byte, 0..6))
    }

    proptest! {
        #![proptest_config(crate::format::testing::seeded(512))]

        #[test]
        fn a_row_is_as_long_as_it_was_measured(key in field(), value in field(), guard in 0..3usize) {
            let csv_guard = [Guard::Harmful, Guard::All, Guard::Off][guard];
            let name = TopicPartition { topic: "t".to_owned(), partition: 3 };
            let (key, value, headers) = (key.as_deref(), value.as_deref(), Headers::default());
            let record = Record { offset: Offset(7), timestamp: crate::units::Timestamp(5), key, value, headers };
            for (key, value) in [(Encoding::Text, Encoding::Base64), (Encoding::Hex, Encoding::Text)] {
                let rendering = Rendering { encodings: Encodings { key, value }, csv_guard, ..Rendering::default() };
                let renderer = Renderer::new(&name, rendering);
                for format in [Format::Tsv, Format::Csv] {
                    let mut out = Vec::new();
                    renderer.render(format, &record, &mut out);
                    prop_assert_eq!(renderer.measure(format, &record, &mut Vec::new()), out.len() as u64);
                }
            }
        }
    }
}
