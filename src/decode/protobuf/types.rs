//! The types of a schema as a table for the printer, with the names already written as JSON.

use std::collections::BTreeMap;

use prost_reflect::{
    DescriptorPool, EnumDescriptor, ExtensionDescriptor, FieldDescriptor, MessageDescriptor,
};

use crate::decode::json::push_text;

/// All messages and enums of a file and its imports.
#[derive(Debug)]
pub(in crate::decode) struct Types {
    pub(super) pool: DescriptorPool,
    pub(super) messages: Vec<MessageType>,
    pub(super) enums: Vec<EnumType>,
    /// The index of each message and enum, by its full name.
    indexes: [BTreeMap<String, usize>; 2],
}

#[derive(Debug)]
pub(super) struct MessageType {
    pub(super) form: Form,
    /// Sorted by number, like the extensions.
    pub(super) fields: Box<[Field]>,
    pub(super) extensions: Box<[Field]>,
    /// Whether two of its fields exclude each other.
    pub(super) has_oneof: bool,
}

/// The JSON of a message. All but the first are for well-known types.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    Object,
    /// Its only field.
    Wrapper,
    /// The one field that is set, or null.
    Value,
    Any,
    Timestamp,
    Duration,
    FieldMask,
    /// A decimal of Connect or Debezium, with the numbers of its fields. Only the option `readable` shows it as one.
    Decimal {
        unscaled: u32,
        scale: u32,
    },
}

#[derive(Debug)]
pub(super) struct Field {
    pub(super) number: u32,
    /// `"name":`
    pub(super) member: Box<[u8]>,
    pub(super) kind: Kind,
    pub(super) shape: Shape,
    /// The first number of the `oneof` in which it has rivals.
    pub(super) oneof: Option<u32>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Shape {
    /// One value, which is the default if the bytes have none.
    Implicit,
    Optional,
    List,
    /// The kind of the field is that of an entry.
    Map,
}

/// The type of a field. Messages and enums have their index in [`Types`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Double,
    Float,
    Int32,
    Int64,
    Uint32,
    Uint64,
    Sint32,
    Sint64,
    Fixed32,
    Fixed64,
    Sfixed32,
    Sfixed64,
    Bool,
    String,
    Bytes,
    Enum(usize),
    Message(usize),
    Group(usize),
}

#[derive(Debug)]
pub(super) struct EnumType {
    pub(super) default: i32,
    /// The JSON for each number.
    pub(super) values: BTreeMap<i32, Box<[u8]>>,
}

impl Types {
    /// Fails for a map whose entries are not as `protoc` makes them. The library that encodes would panic at it.
    pub(super) fn new(pool: DescriptorPool) -> Result<Self, String> {
        let messages = pool.all_messages().map(|message| message.full_name().to_owned()).zip(0..).collect();
        let enums = pool.all_enums().map(|one| one.full_name().to_owned()).zip(0..).collect();
        let mut types = Self {
            messages: Vec::new(),
            enums: pool.all_enums().map(|one| enum_type(&one)).collect(),
            indexes: [messages, enums],
            pool,
        };
        let messages = types.pool.all_messages().map(|message| types.message_type(&message));
        types.messages = messages.collect::<Result<_, _>>()?;
        Ok(types)
    }

    pub(super) fn index_of(&self, message: &str) -> Option<usize> {
        self.indexes[0].get(message).copied()
    }

    /// Whether a message may hold others whose types the schema doesn't have.
    pub(in crate::decode) fn has_any(&self) -> bool {
        self.messages.iter().any(|message| message.form == Form::Any)
    }

    /// Whether the option `readable` changes the JSON of some message.
    pub(in crate::decode) fn has_decimal(&self) -> bool {
        self.messages.iter().any(|message| matches!(message.form, Form::Decimal { .. }))
    }

    fn message_type(&self, message: &MessageDescriptor) -> Result<MessageType, String> {
        let mut fields: Box<[_]> = message.fields().map(|field| self.field(&field)).collect();
        let mut extensions: Box<[_]> = message.extensions().map(|field| self.extension(&field)).collect();
        fields.sort_by_key(|field| field.number);
        extensions.sort_by_key(|field| field.number);
        if message.is_map_entry() && !is_map_entry(&fields) {
            return Err(format!(
                "{} has the option map_entry, but not the key and value of a map",
                message.full_name()
            ));
        }
        let has_oneof = fields.iter().any(|field| field.oneof.is_some());
        Ok(MessageType { form: form_of(message), fields, extensions, has_oneof })
    }

    fn field(&self, field: &FieldDescriptor) -> Field {
        let shape = match (field.is_map(), field.is_list(), field.supports_presence()) {
            (true, _, _) => Shape::Map,
            (_, true, _) => Shape::List,
            (_, _, true) => Shape::Optional,
            _ => Shape::Implicit,
        };
        let oneof = field.containing_oneof().filter(|oneof| oneof.fields().len() > 1);
        let kind = self.kind(&field.kind());
        Field {
            number: field.number(),
            member: member(field.json_name()),
            kind: if field.is_group() { kind.as_group() } else { kind },
            shape,
            oneof: oneof.and_then(|oneof| Some(oneof.fields().next()?.number())),
        }
    }

    fn extension(&self, field: &ExtensionDescriptor) -> Field {
        let kind = self.kind(&field.kind());
        Field {
            number: field.number(),
            member: member(field.json_name()),
            kind: if field.is_group() { kind.as_group() } else { kind },
            shape: if field.supports_presence() { Shape::Optional } else { Shape::List },
            oneof: None,
        }
    }

    fn kind(&self, kind: &prost_reflect::Kind) -> Kind {
        use prost_reflect::Kind as Of;
        match kind {
            Of::Double => Kind::Double,
            Of::Float => Kind::Float,
            Of::Int32 => Kind::Int32,
            Of::Int64 => Kind::Int64,
            Of::Uint32 => Kind::Uint32,
            Of::Uint64 => Kind::Uint64,
            Of::Sint32 => Kind::Sint32,
            Of::Sint64 => Kind::Sint64,
            Of::Fixed32 => Kind::Fixed32,
            Of::Fixed64 => Kind::Fixed64,
            Of::Sfixed32 => Kind::Sfixed32,
            Of::Sfixed64 => Kind::Sfixed64,
            Of::Bool => Kind::Bool,
            Of::String => Kind::String,
            Of::Bytes => Kind::Bytes,
            Of::Enum(one) => Kind::Enum(self.indexes[1][one.full_name()]),
            Of::Message(message) => Kind::Message(self.indexes[0][message.full_name()]),
        }
    }
}

impl Field {
    /// Whether it is a single number, string or enum.
    pub(super) const fn is_scalar(&self) -> bool {
        matches!(self.shape, Shape::Implicit | Shape::Optional)
            && !matches!(self.kind, Kind::Bytes | Kind::Message(_) | Kind::Group(_))
    }
}

impl Kind {
    const fn as_group(self) -> Self {
        if let Self::Message(index) = self { Self::Group(index) } else { self }
    }
}

fn is_map_entry(fields: &[Field]) -> bool {
    let [key, value] = fields else { return false };
    let is_single = |field: &Field| matches!(field.shape, Shape::Implicit | Shape::Optional);
    let is_no_key = matches!(
        key.kind,
        Kind::Double | Kind::Float | Kind::Bytes | Kind::Enum(_) | Kind::Message(_) | Kind::Group(_)
    );
    (key.number, value.number) == (1, 2) && is_single(key) && is_single(value) && !is_no_key
}

fn form_of(message: &MessageDescriptor) -> Form {
    const WRAPPED: [&str; 10] =
        ["Bool", "Bytes", "Double", "Float", "Int32", "Int64", "List", "String", "UInt32", "UInt64"];
    let Some(name) = message.full_name().strip_prefix("google.protobuf.") else {
        let is_decimal =
            message.full_name() == "confluent.type.Decimal" || message.name() == "VariableScaleDecimal";
        let number = |name| is_decimal.then_some(message.get_field_by_name(name)?.number());
        let numbers = number("value").zip(number("scale"));
        return numbers.map_or(Form::Object, |(unscaled, scale)| Form::Decimal { unscaled, scale });
    };
    match name {
        "Any" => Form::Any,
        "Duration" => Form::Duration,
        "FieldMask" => Form::FieldMask,
        "Struct" => Form::Wrapper,
        "Timestamp" => Form::Timestamp,
        "Value" => Form::Value,
        _ if name.strip_suffix("Value").is_some_and(|wrapped| WRAPPED.contains(&wrapped)) => Form::Wrapper,
        _ => Form::Object,
    }
}

fn enum_type(one: &EnumDescriptor) -> EnumType {
    let json = |number| {
        let mut json = Vec::new();
        match one.get_value(number)? {
            named if named.full_name() == "google.protobuf.NULL_VALUE" => json.extend_from_slice(b"null"),
            named => push_text(named.name(), &mut json),
        }
        Some((number, json.into()))
    };
    let values = one.values().filter_map(|value| json(value.number())).collect();
    EnumType { default: one.default_value().number(), values }
}

fn member(name: &str) -> Box<[u8]> {
    let mut member = Vec::new();
    push_text(name, &mut member);
    member.push(b':');
    member.into()
}
