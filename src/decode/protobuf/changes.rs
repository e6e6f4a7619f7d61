//! Compares two versions of a message by the numbers of their fields.

use std::collections::BTreeMap;

use crate::decode::changes::{Change, Changes, Link, Node};
use crate::decode::protobuf::columns::name_of;
use crate::decode::protobuf::types::{Field, Form, Kind, MessageType, Shape, Types};

struct Comparison<'a> {
    writer: &'a Types,
    reader: &'a Types,
    /// The indexes of both messages for each node, and the reverse.
    pairs: Vec<(usize, usize)>,
    nodes: BTreeMap<(usize, usize), usize>,
}

impl Types {
    /// Returns how `reader` shows a message otherwise than these types do.
    pub(in crate::decode) fn changes(&self, reader: &Self, message: &str) -> Changes {
        let Some(roots) = self.index_of(message).zip(reader.index_of(message)) else {
            return Changes(vec![Node { change: Change::Value, ..Node::default() }]);
        };
        let mut comparison = Comparison { writer: self, reader, pairs: vec![roots], nodes: BTreeMap::new() };
        let mut nodes = Vec::new();
        while let Some((old, new)) = comparison.pairs.get(nodes.len()).copied() {
            nodes.push(comparison.node(&self.messages[old], &reader.messages[new]));
        }
        Changes(nodes)
    }
}

impl Comparison<'_> {
    fn node(&mut self, written: &MessageType, wanted: &MessageType) -> Node {
        let change = if written.form == wanted.form { Change::Nothing } else { Change::Value };
        let mut node = Node { change, ..Node::default() };
        if written.form == Form::Any {
            // It may hold any message of the schema.
            for message in self.writer.pool.all_messages() {
                let name = message.full_name();
                let pair = self.writer.index_of(name).zip(self.reader.index_of(name));
                node.links.extend(pair.map(|pair| Link::items(None, self.node_of(pair))));
            }
        }
        let mut old_fields = BTreeMap::from_iter(
            written.fields.iter().chain(&written.extensions).map(|field| (field.number, field)),
        );
        let mut changed = Vec::new();
        for new in wanted.fields.iter().chain(&wanted.extensions) {
            match old_fields.remove(&new.number) {
                None if new.shape == Shape::Optional => {}
                None => changed.push(new),
                Some(old) if self.is_alike(old, new) => node.links.extend(self.link(old, new)),
                Some(old) => changed.extend([new, old]),
            }
        }
        changed.extend(old_fields.into_values());
        node.changed_fields = changed.into_iter().flat_map(name_of).collect();
        node
    }

    /// Inner messages have nodes of their own.
    fn is_alike(&self, old: &Field, new: &Field) -> bool {
        let has_same_values = match (old.kind, new.kind) {
            (Kind::Enum(old), Kind::Enum(new)) => {
                let names = &self.reader.enums[new].values;
                self.writer.enums[old].values.iter().all(|(number, name)| names.get(number) == Some(name))
            }
            (Kind::Message(_), Kind::Message(_))
            | (Kind::Group(_), Kind::Group(_))
            | (Kind::Int32 | Kind::Uint32, Kind::Int64)
            | (Kind::Uint32, Kind::Uint64)
            | (Kind::Sint32, Kind::Sint64) => true,
            (old, new) => old == new,
        };
        has_same_values
            && old.member == new.member
            && old.shape == new.shape
            && (old.oneof.is_some() || new.oneof.is_none())
    }

    fn node_of(&mut self, pair: (usize, usize)) -> usize {
        *self.nodes.entry(pair).or_insert_with(|| {
            self.pairs.push(pair);
            self.pairs.len() - 1
        })
    }

    fn link(&mut self, old: &Field, new: &Field) -> Option<Link> {
        let (Kind::Message(from) | Kind::Group(from), Kind::Message(to) | Kind::Group(to)) =
            (old.kind, new.kind)
        else {
            return None;
        };
        let node = self.node_of((from, to));
        let name = name_of(new).ok();
        Some(if matches!(new.shape, Shape::List | Shape::Map) {
            Link::items(name, node)
        } else {
            Link::single(name, node)
        })
    }
}
