//! Parses Avro schemas into a table of types. Like Java's readers, it doesn't check names and defaults, since registries hold
//! schemas that break those rules.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::decode::json::push_text;
use crate::decode::logical::{Annotation, Logical, VARIABLE_SCALE_DECIMAL};

/// A type and all types that it uses.
#[derive(Debug)]
pub(in crate::decode) struct Schema {
    pub(super) types: Vec<Type>,
    pub(super) root: TypeIndex,
    /// The former names of each named type that has any.
    pub(super) aliases: BTreeMap<TypeIndex, Box<[Box<str>]>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct TypeIndex(pub(super) usize);

#[derive(Debug)]
pub(super) enum Type {
    Null,
    Boolean,
    Int(Option<Annotation>),
    Long(Option<Annotation>),
    Float,
    Double,
    Bytes(Option<Annotation>),
    String,
    Fixed {
        name: Box<str>,
        len: usize,
        logical: Option<Annotation>,
    },
    Enum {
        name: Box<str>,
        symbols: Box<[Box<str>]>,
        /// The symbol that a reader takes for one that it lacks.
        default: Option<Box<str>>,
    },
    Record {
        name: Box<str>,
        fields: Box<[Field]>,
        is_decimal: bool,
    },
    /// A name that the text uses and doesn't define. Only [`Schema::parse_part`] leaves one.
    Undefined(Box<str>),
    Array(TypeIndex),
    Map(TypeIndex),
    Union(Box<[TypeIndex]>),
}

#[derive(Debug)]
pub(super) struct Field {
    pub(super) name: Box<str>,
    /// `"name":`
    pub(super) member: Box<[u8]>,
    pub(super) of: TypeIndex,
    /// As JSON text.
    pub(super) default: Option<Box<str>>,
    pub(super) aliases: Box<[Box<str>]>,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(in crate::decode) enum SchemaError {
    #[error("the type {0} is not defined")]
    Undefined(String),
    #[error("{0}")]
    Invalid(String),
}

impl Schema {
    /// Parses `text`, which may use the types of `references`. `root` chooses a named type in place of the whole text.
    pub(in crate::decode) fn parse<'a>(
        text: &'a str,
        references: impl IntoIterator<Item = &'a str>,
        root: Option<&str>,
    ) -> Result<Self, SchemaError> {
        let mut parser = Parser::default();
        references.into_iter().try_for_each(|text| parser.parse(text).map(drop))?;
        let whole = parser.parse(text)?;
        let root = root.map_or(whole, |name| parser.named(name, ""));
        match parser.names.into_iter().find(|(_, named)| !named.is_defined) {
            Some((name, _)) => Err(SchemaError::Undefined(name)),
            None => Ok(Self { types: parser.types, root, aliases: parser.aliases }),
        }
    }

    /// Parses `text` as far as that is possible without its references. The result can't decode.
    pub(in crate::decode) fn parse_part(text: &str) -> Self {
        let mut parser = Parser::default();
        // A file with a fault is found by its names too, so that the fault gets reported.
        let root = parser.parse(text).unwrap_or_else(|_| parser.push(Type::Null));
        let begun = parser.names.iter().filter(|(_, named)| named.is_defined);
        for (name, Named { index, .. }) in begun {
            if let Type::Undefined(_) = parser.types[index.0] {
                parser.types[index.0] =
                    Type::Record { name: name.as_str().into(), fields: Box::default(), is_decimal: false };
            }
        }
        Self { types: parser.types, root, aliases: parser.aliases }
    }

    /// Whether the option `readable` changes the JSON of some value.
    pub(in crate::decode) fn has_connect_types(&self) -> bool {
        let is_of_connect = |of: &Type| of.annotation().is_some_and(|annotation| annotation.is_of_connect);
        self.types.iter().any(|of| is_of_connect(of) || matches!(of, Type::Record { is_decimal: true, .. }))
    }

    /// Whether the schema is just `bytes`. Confluent's serializers then write no length.
    pub(in crate::decode) fn is_bytes(&self) -> bool {
        matches!(self.get(self.root), Type::Bytes(None | Some(Annotation { is_of_connect: true, .. })))
    }

    #[inline]
    pub(super) fn get(&self, TypeIndex(index): TypeIndex) -> &Type {
        self.types.get(index).unwrap_or(&Type::Null)
    }
}

impl Type {
    /// The tag of this type in a union.
    pub(super) fn name(&self) -> &str {
        match self {
            Self::Null => "null",
            Self::Boolean => "boolean",
            Self::Int(_) => "int",
            Self::Long(_) => "long",
            Self::Float => "float",
            Self::Double => "double",
            Self::Bytes(_) => "bytes",
            Self::String => "string",
            Self::Fixed { name, .. }
            | Self::Enum { name, .. }
            | Self::Record { name, .. }
            | Self::Undefined(name) => name,
            Self::Array(_) => "array",
            Self::Map(_) => "map",
            Self::Union(_) => "union",
        }
    }

    pub(super) const fn is_named(&self) -> bool {
        matches!(self, Self::Fixed { .. } | Self::Enum { .. } | Self::Record { .. } | Self::Undefined(_))
    }

    pub(super) const fn annotation(&self) -> Option<Annotation> {
        match self {
            Self::Int(logical) | Self::Long(logical) | Self::Bytes(logical) | Self::Fixed { logical, .. } => {
                *logical
            }
            _ => None,
        }
    }
}

#[derive(Default)]
struct Parser {
    types: Vec<Type>,
    names: BTreeMap<String, Named>,
    aliases: BTreeMap<TypeIndex, Box<[Box<str>]>>,
}

/// A name can be used before it is defined, so references may come in any order.
#[derive(Clone, Copy)]
struct Named {
    index: TypeIndex,
    is_defined: bool,
}

impl Parser {
    fn parse(&mut self, text: &str) -> Result<TypeIndex, SchemaError> {
        let json = serde_json::from_slice(&without_comments(text));
        self.add(&json.map_err(|error| SchemaError::Invalid(error.to_string()))?, "")
    }

    fn add(&mut self, json: &Value, namespace: &str) -> Result<TypeIndex, SchemaError> {
        let word = match json {
            Value::String(word) => word,
            Value::Array(branches) if !branches.iter().any(Value::is_array) => {
                let branches = branches.iter().map(|branch| self.add(branch, namespace));
                let union = Type::Union(branches.collect::<Result<_, _>>()?);
                return Ok(self.push(union));
            }
            _ => match &json["type"] {
                Value::String(word) => word,
                Value::Null => return Err(invalid("a type", json)),
                inner => return self.add(inner, namespace),
            },
        };
        let parsed = match word.as_str() {
            "null" => Type::Null,
            "boolean" => Type::Boolean,
            "int" => Type::Int(Annotation::new(Logical::of_int(json), json)),
            "long" => Type::Long(Annotation::new(Logical::of_long(json), json)),
            "float" => Type::Float,
            "double" => Type::Double,
            "bytes" => Type::Bytes(Annotation::new(Logical::of_bytes(json, None), json)),
            "string" => Type::String,
            "array" => Type::Array(self.add(&json["items"], namespace)?),
            "map" => Type::Map(self.add(&json["values"], namespace)?),
            "record" | "error" | "enum" | "fixed" if json.is_object() => {
                return self.define(word, json, namespace);
            }
            name => return Ok(self.named(name, namespace)),
        };
        Ok(self.push(parsed))
    }

    fn define(&mut self, word: &str, json: &Value, namespace: &str) -> Result<TypeIndex, SchemaError> {
        let own = json["name"].as_str().ok_or_else(|| invalid("a name", json))?;
        let full = full_name(own, json["namespace"].as_str().unwrap_or(namespace));
        let awaited = self.names.get(&full).filter(|named| !named.is_defined).map(|named| named.index);
        let index = awaited.unwrap_or_else(|| self.push(Type::Undefined(full.as_str().into())));
        self.names.insert(full.clone(), Named { index, is_defined: true });
        let list = |key| json[key].as_array().ok_or_else(|| invalid(key, json)).map(|items| items.iter());
        let name = full.as_str().into();
        let defined = match word {
            "fixed" => {
                let len = json["size"].as_u64().and_then(|len| usize::try_from(len).ok());
                let len = len.ok_or_else(|| invalid("a size", json))?;
                Type::Fixed { name, len, logical: Annotation::new(Logical::of_bytes(json, Some(len)), json) }
            }
            "enum" => {
                let symbols: Option<_> =
                    list("symbols")?.map(|symbol| symbol.as_str().map(Box::from)).collect();
                let default = json["default"].as_str().map(Box::from);
                Type::Enum { name, symbols: symbols.ok_or_else(|| invalid("symbols", json))?, default }
            }
            _ => {
                let namespace = full.rsplit_once('.').map_or("", |(namespace, _)| namespace);
                let fields = list("fields")?.map(|field| self.field(field, namespace));
                let fields: Box<[_]> = fields.collect::<Result<_, _>>()?;
                let types: Vec<_> = fields.iter().map(|field| &self.types[field.of.0]).collect();
                let is_decimal = (full == VARIABLE_SCALE_DECIMAL
                    || json["connect.name"] == VARIABLE_SCALE_DECIMAL)
                    && matches!(types[..], [Type::Int(None), Type::Bytes(None)]);
                Type::Record { name, fields, is_decimal }
            }
        };
        self.types[index.0] = defined;
        self.aliases.extend(json.get("aliases").map(|_| (index, aliases_of(json))));
        Ok(index)
    }

    fn field(&mut self, json: &Value, namespace: &str) -> Result<Field, SchemaError> {
        let name = json["name"].as_str().ok_or_else(|| invalid("a name", json))?;
        let of = self.add(json.get("type").ok_or_else(|| invalid("a type", json))?, namespace)?;
        let mut member = Vec::new();
        push_text(name, &mut member);
        member.push(b':');
        let default = json.get("default").map(|default| default.to_string().into());
        Ok(Field { name: name.into(), member: member.into(), of, default, aliases: aliases_of(json) })
    }

    /// A name without a dot is in the enclosing namespace, or else in none.
    fn named(&mut self, name: &str, namespace: &str) -> TypeIndex {
        let full = full_name(name, namespace);
        if let Some(named) = self.names.get(&full).or_else(|| self.names.get(name)) {
            return named.index;
        }
        let index = self.push(Type::Undefined(full.as_str().into()));
        self.names.insert(full, Named { index, is_defined: false });
        index
    }

    fn push(&mut self, parsed: Type) -> TypeIndex {
        self.types.push(parsed);
        TypeIndex(self.types.len() - 1)
    }
}

fn full_name(name: &str, namespace: &str) -> String {
    if name.contains('.') || namespace.is_empty() {
        return name.trim_start_matches('.').to_owned();
    }
    format!("{namespace}.{name}")
}

/// Returns a name without its namespace.
pub(super) fn short(name: &str) -> &str {
    name.rsplit('.').next().unwrap_or(name)
}

fn aliases_of(json: &Value) -> Box<[Box<str>]> {
    json["aliases"].as_array().into_iter().flatten().filter_map(Value::as_str).map(Box::from).collect()
}

fn invalid(expected: &str, json: &Value) -> SchemaError {
    SchemaError::Invalid(format!("expected {expected} in {:.80}", json.to_string()))
}

/// Replaces comments by blanks, so that errors keep their line and column. Java's parser allows them, and many files begin with a
/// licence.
fn without_comments(text: &str) -> Vec<u8> {
    let (mut out, mut rest, mut in_string) = (Vec::with_capacity(text.len()), text.as_bytes(), false);
    loop {
        let end_of =
            |mark: &[u8]| memchr::memmem::find(&rest[2..], mark).map_or(rest.len(), |at| 2 + at + mark.len());
        let (len, is_comment) = match rest {
            [] => return out,
            [b'\\', _, ..] if in_string => (2, false),
            [b'/', b'/', ..] if !in_string => (end_of(b"\n"), true),
            [b'/', b'*', ..] if !in_string => (end_of(b"*/"), true),
            [byte, ..] => {
                in_string ^= *byte == b'"';
                (1, false)
            }
        };
        out.extend(rest[..len].iter().map(|byte| if is_comment && *byte != b'\n' { b' ' } else { *byte }));
        rest = &rest[len..];
    }
}
