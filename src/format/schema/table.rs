//! Parses `table.txt`.

use std::collections::HashMap;
use std::sync::LazyLock;

/// An internal topic whose records can be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum InternalTopic {
    /// `__consumer_offsets`, with committed offsets and the state of groups.
    Offsets,
    /// `__transaction_state`, with the state of each `transactional.id`.
    Transactions,
    /// `__share_group_state`, with the state of share groups (KIP-932).
    ShareState,
    /// `__cluster_metadata`, KRaft's metadata log.
    ClusterMetadata,
    /// `__remote_log_metadata`, which lists the segments in tiered storage.
    RemoteLog,
}

impl InternalTopic {
    /// Returns the topic with this name.
    pub fn of_name(name: &str) -> Option<Self> {
        Some(match name {
            "__consumer_offsets" => Self::Offsets,
            "__transaction_state" => Self::Transactions,
            "__share_group_state" => Self::ShareState,
            "__cluster_metadata" => Self::ClusterMetadata,
            "__remote_log_metadata" => Self::RemoteLog,
            _ => return None,
        })
    }

    /// Whether the topic's records have keys.
    pub const fn has_keys(self) -> bool {
        matches!(self, Self::Offsets | Self::Transactions | Self::ShareState)
    }

    /// The topic's name in `table.txt`.
    const fn word(self) -> &'static str {
        match self {
            Self::Offsets => "offsets",
            Self::Transactions => "transactions",
            Self::ShareState => "share",
            Self::ClusterMetadata => "metadata",
            Self::RemoteLog => "remote",
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Part {
    Key,
    Value,
}

/// An inclusive range of versions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Versions {
    first: i16,
    last: i16,
}

impl Versions {
    const NONE: Self = Self { first: 1, last: 0 };

    pub(super) const fn has(self, version: i16) -> bool {
        self.first <= version && version <= self.last
    }

    /// Parses `0-4`, `4-`, or `-` for no versions.
    fn parse(text: &str) -> Option<Self> {
        let (first, last) = text.split_once('-')?;
        if first.is_empty() {
            return Some(Self::NONE);
        }
        let last = if last.is_empty() { i16::MAX } else { last.parse().ok()? };
        Some(Self { first: first.parse().ok()?, last })
    }
}

/// The schema of a key or value.
#[derive(Debug)]
pub(super) struct Schema {
    pub(super) name: &'static str,
    pub(super) versions: Versions,
    pub(super) flexible: Versions,
    pub(super) fields: Vec<Field>,
}

#[derive(Debug)]
pub(super) struct Field {
    pub(super) name: &'static str,
    pub(super) kind: Kind,
    pub(super) is_list: bool,
    pub(super) versions: Versions,
    pub(super) nullable: Versions,
    pub(super) tag: u32,
    pub(super) tagged: Versions,
    /// The default value as in the schema. Empty means 0, false and the like.
    pub(super) default: &'static str,
}

/// The type of a field, or of a list's elements.
#[derive(Debug)]
pub(super) enum Kind {
    Bool,
    Int8,
    Int16,
    Uint16,
    Int32,
    Int64,
    Float64,
    String,
    Bytes,
    Uuid,
    Struct(Vec<Field>),
}

type Schemas = HashMap<(&'static str, Part, i16), Schema>;

/// The schemas of keys and values, by topic, part and number.
static TABLE: LazyLock<Schemas> = LazyLock::new(|| parse(include_str!("table.txt")));
/// The schemas of subscriptions and assignments in classic consumer groups, and of answers that the client needs, by name.
static NAMED: LazyLock<HashMap<&'static str, Schema>> = LazyLock::new(|| {
    blocks(include_str!("table.txt"))
        .filter(|block| matches!(block.topic, "consumer" | "answer"))
        .map(|block| (block.schema.name, block.schema))
        .collect()
});

/// The schema of the key or value with this type number.
pub(super) fn schema(topic: InternalTopic, part: Part, number: i16) -> Option<&'static Schema> {
    TABLE.get(&(topic.word(), part, number))
}

/// A schema such as `ConsumerProtocolSubscription`, which belongs to no topic.
pub(super) fn named_schema(name: &str) -> Option<&'static Schema> {
    NAMED.get(name)
}

/// A schema, and the key or value that it belongs to.
struct Block {
    topic: &'static str,
    part: Part,
    number: i16,
    schema: Schema,
}

fn parse(text: &'static str) -> Schemas {
    blocks(text).map(|block| ((block.topic, block.part, block.number), block.schema)).collect()
}

/// The schemas in the table. Parsing ends at the first malformed line; a test checks that there is none.
fn blocks(text: &'static str) -> impl Iterator<Item = Block> {
    let mut lines = text.lines().filter(|line| !line.starts_with('#')).peekable();
    std::iter::from_fn(move || {
        let mut words = lines.next()?.split(' ');
        let topic = words.next()?;
        let part = if words.next()? == "key" { Part::Key } else { Part::Value };
        let number = words.next()?.parse().ok()?;
        let name = words.next()?;
        let versions = Versions::parse(words.next()?)?;
        let flexible = Versions::parse(words.next()?)?;
        let fields = fields(&mut lines, 1)?;
        Some(Block { topic, part, number, schema: Schema { name, versions, flexible, fields } })
    })
}

/// Parses the following fields that are indented by `depth` blanks.
fn fields(
    lines: &mut std::iter::Peekable<impl Iterator<Item = &'static str>>,
    depth: usize,
) -> Option<Vec<Field>> {
    let indent = |line: &str| line.bytes().take_while(|byte| *byte == b' ').count();
    let mut fields = Vec::new();
    while let Some(line) = lines.next_if(|line| indent(line) == depth) {
        let mut words = line.trim_start().split(' ');
        let name = words.next()?;
        let (kind, is_list) = match words.next()? {
            kind if kind.starts_with("[]") => (kind.get(2..)?, true),
            kind => (kind, false),
        };
        let kind = match kind {
            "{}" => Kind::Struct(self::fields(lines, depth.checked_add(1)?)?),
            "bool" => Kind::Bool,
            "int8" => Kind::Int8,
            "int16" => Kind::Int16,
            "uint16" => Kind::Uint16,
            "int32" => Kind::Int32,
            "int64" => Kind::Int64,
            "float64" => Kind::Float64,
            "string" => Kind::String,
            "bytes" => Kind::Bytes,
            "uuid" => Kind::Uuid,
            _ => return None,
        };
        let versions = Versions::parse(words.next()?)?;
        let (nullable, tagged) = (Versions::NONE, Versions::NONE);
        let mut field = Field { name, kind, is_list, versions, nullable, tag: 0, tagged, default: "" };
        for word in words {
            match word.split_once(':')? {
                ("null", versions) => field.nullable = Versions::parse(versions)?,
                ("default", default) => field.default = default,
                ("tag", rest) => {
                    let (tag, versions) = rest.split_once(':')?;
                    (field.tag, field.tagged) = (tag.parse().ok()?, Versions::parse(versions)?);
                }
                _ => return None,
            }
        }
        fields.push(field);
    }
    Some(fields)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_line_of_the_table_is_parsed() {
        fn count(fields: &[Field]) -> usize {
            let inner = |field: &Field| match &field.kind {
                Kind::Struct(fields) => count(fields),
                _ => 0,
            };
            fields.iter().map(|field| 1 + inner(field)).sum()
        }
        let text = include_str!("table.txt");
        let lines = text.lines().filter(|line| !line.starts_with('#')).count();
        let understood: usize = blocks(text).map(|block| 1 + count(&block.schema.fields)).sum();
        assert_eq!(understood, lines);
        assert!(TABLE.len() > 75);
        let mut names: Vec<_> = NAMED.keys().copied().collect();
        names.sort_unstable();
        let expected =
            ["ConsumerProtocolAssignment", "ConsumerProtocolSubscription", "StreamsGroupDescribeResponse"];
        assert_eq!(names, expected);
    }
}
