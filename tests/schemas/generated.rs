//! Seeded random schemas, and payloads that fit them. The bytes are written here, without the encoders of topicfs.

use prost_reflect::prost::encoding::encode_varint;
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};
use serde_json::{Value, json};

use super::oracle::first_message;
use crate::common::model::Numbers;

const SCALARS: [&str; 15] = [
    "double", "float", "int32", "int64", "uint32", "uint64", "sint32", "sint64", "fixed32", "fixed64",
    "sfixed32", "sfixed64", "bool", "string", "bytes",
];
const WELL_KNOWN: [&str; 10] = [
    "Any",
    "Duration",
    "Empty",
    "FieldMask",
    "Int64Value",
    "BytesValue",
    "ListValue",
    "Struct",
    "Timestamp",
    "Value",
];

/// How Protobuf is written.
#[derive(Clone, Copy, PartialEq)]
pub enum Manner {
    /// Each field once and in order, as serializers do.
    Orderly,
    /// Also all that a reader must accept: any order, repetitions, and unknown fields.
    Wild,
}

pub struct Generator {
    pub numbers: Numbers,
    /// The texts that were put into strings and bytes. Each is unique.
    pub texts: Vec<String>,
    /// Whether unions may have branches with the same JSON.
    pub has_similar_branches: bool,
    names: usize,
}

pub enum Schema {
    Avro(Value),
    Protobuf(String, MessageDescriptor),
}

impl Schema {
    /// The record of `_schemas` for this schema.
    pub fn version(&self, subject: &str, version: u32, id: u32) -> Value {
        let (text, language) = match self {
            Self::Avro(json) => (json.to_string(), "AVRO"),
            Self::Protobuf(text, _) => (text.clone(), "PROTOBUF"),
        };
        super::fixture::version(subject, version, id, &text, &json!({"schemaType": language}))
    }
}

impl Generator {
    pub fn new(seed: u64) -> Self {
        Self { numbers: Numbers::new(seed), texts: Vec::new(), has_similar_branches: false, names: 0 }
    }

    pub fn pick<T: Clone>(&mut self, all: &[T]) -> T {
        all[self.numbers.below(all.len())].clone()
    }

    pub fn text(&mut self) -> String {
        let middle = self.pick(&["", " ", "ü", "/", "\"", "\\", "\t", ",", "😀", "\u{7f}", "=", "%"]);
        let text = format!("w{}{middle}z", self.texts.len());
        self.texts.push(text.clone());
        text
    }

    pub fn integer(&mut self) -> i64 {
        let random = i64::from_be_bytes(self.numbers.bytes(8).try_into().unwrap());
        self.pick(&[
            0,
            1,
            -1,
            1_000_000,
            1_795_000_000_123,
            i64::MIN,
            i64::MAX,
            random,
            random >> 40,
            random >> 56,
        ])
    }

    pub fn double(&mut self) -> f64 {
        let random = self.integer() as f64 / 7.0;
        self.pick(&[0.0, 1.0, -2.5e-7, 1e21, f64::INFINITY, f64::NAN, random, random])
    }

    pub fn schema(&mut self) -> Schema {
        if self.numbers.below(2) == 0 { Schema::Avro(self.avro_record(0)) } else { self.protobuf() }
    }

    /// Returns a payload with Confluent's prefix.
    pub fn framed(&mut self, schema: &Schema, id: u32) -> Vec<u8> {
        let mut out = [&[0][..], &id.to_be_bytes()].concat();
        match schema {
            Schema::Avro(json) => self.push_avro(json, &mut out),
            Schema::Protobuf(_, of) => out.extend([vec![0], self.message(of, Manner::Orderly, 0)].concat()),
        }
        out
    }

    pub fn avro_record(&mut self, depth: usize) -> Value {
        let count = 1 + self.numbers.below(4);
        let fields: Vec<_> =
            (0..count).map(|n| json!({"name": format!("f{n}"), "type": self.avro_type(depth + 1)})).collect();
        json!({"type": "record", "name": self.name(), "fields": fields})
    }

    fn name(&mut self) -> String {
        self.names += 1;
        format!("a.T{}", self.names)
    }

    fn avro_type(&mut self, depth: usize) -> Value {
        if depth > 3 || self.numbers.below(4) > 0 {
            return self.avro_branch(depth);
        }
        let mut branches = vec![json!("null"), self.avro_branch(depth)];
        for _ in 0..if self.has_similar_branches { 3 } else { 0 } {
            let mut other =
                if self.numbers.below(3) == 0 { branches[1].clone() } else { self.avro_branch(9) };
            let kind = |of: &Value| of.get("name").or(of.get("type")).unwrap_or(of).clone();
            if other.get("name").is_some() {
                other["name"] = self.name().into();
            }
            if branches.iter().all(|known| kind(known) != kind(&other)) {
                branches.push(other);
            }
        }
        branches.into()
    }

    fn avro_branch(&mut self, depth: usize) -> Value {
        match self.numbers.below(if depth > 3 { 11 } else { 14 }) {
            0..5 => {
                self.pick(&["boolean", "int", "long", "float", "double", "bytes", "string", "string"]).into()
            }
            5 => json!({"type": "int", "logicalType": self.pick(&["date", "time-millis"])}),
            6 => {
                json!({"type": "long", "logicalType": self.pick(&["timestamp-millis", "local-timestamp-micros"])})
            }
            7 => json!({"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2}),
            8 => json!({"type": "long", "connect.name": "io.debezium.time.MicroTimestamp"}),
            9 => json!({"type": "enum", "name": self.name(), "symbols": ["A", "B"]}),
            10 => json!({"type": "fixed", "name": self.name(), "size": 3}),
            11 => json!({"type": "array", "items": self.avro_type(depth + 1)}),
            12 => json!({"type": "map", "values": self.avro_type(depth + 1)}),
            _ => self.avro_record(depth),
        }
    }

    fn push_avro(&mut self, of: &Value, out: &mut Vec<u8>) {
        if let Some(branches) = of.as_array() {
            let index = self.numbers.below(branches.len());
            out.extend(zigzag(index as i64));
            return self.push_avro(&branches[index], out);
        }
        match of.get("type").unwrap_or(of).as_str().unwrap() {
            "null" => {}
            "boolean" => out.push(self.pick(&[0, 1])),
            "enum" => out.push(self.pick(&[0, 2])),
            "int" => out.extend(zigzag((self.integer() as i32).into())),
            "long" => out.extend(zigzag(self.integer())),
            "float" => out.extend((self.double() as f32).to_le_bytes()),
            "double" => out.extend(self.double().to_le_bytes()),
            "fixed" => out.extend(self.numbers.bytes(3)),
            "bytes" if of.is_object() => {
                out.extend(avro_bytes(&[self.pick(&[1, 0xfe]), self.pick(&[0, 200])]));
            }
            "bytes" | "string" => out.extend(avro_bytes(self.text().as_bytes())),
            "record" => {
                of["fields"].as_array().unwrap().iter().for_each(|field| self.push_avro(&field["type"], out));
            }
            container => {
                let count = self.numbers.below(3);
                out.extend(zigzag(count as i64).into_iter().filter(|_| count > 0));
                for _ in 0..count {
                    if container == "map" {
                        out.extend(avro_bytes(self.text().as_bytes()));
                    }
                    self.push_avro(of.get("items").unwrap_or(&of["values"]), out);
                }
                out.push(0);
            }
        }
    }

    pub fn protobuf(&mut self) -> Schema {
        let is_proto2 = self.numbers.below(3) == 0;
        let imports = ["any", "duration", "empty", "field_mask", "struct", "timestamp", "wrappers"];
        let mut text = format!("syntax = \"proto{}\";", if is_proto2 { 2 } else { 3 });
        text.extend(imports.map(|name| format!("import \"google/protobuf/{name}.proto\";")));
        for message in 0..3 {
            text += &format!("\nmessage M{message} {{");
            for step in 0..1 + self.numbers.below(6) {
                let number = 10 + (step * 7 % 6) * self.pick(&[6, 600]) + step;
                text += &self.field(number, is_proto2);
            }
            text += if is_proto2 { " extensions 1 to 5; }" } else { " }" };
        }
        text += "\nenum E { option allow_alias = true; ZERO = 0; ONE = 1; UNO = 1; MINUS = -1; }";
        text += if is_proto2 { "extend M0 { optional M1 one = 1; repeated sint32 many = 2; }" } else { "" };
        let first = first_message(&text).unwrap_or_else(|| panic!("{text}"));
        Schema::Protobuf(text, first)
    }

    fn field(&mut self, number: usize, is_proto2: bool) -> String {
        let mut of = || match self.numbers.below(8) {
            0..4 => self.pick(&SCALARS).to_owned(),
            4 => "E".to_owned(),
            5 => format!("M{}", self.numbers.below(3)),
            _ => format!("google.protobuf.{}", self.pick(&WELL_KNOWN)),
        };
        let [first, second, third] = [of(), of(), of()];
        let field = format!("{first} a_{number} = {number};");
        match self.numbers.below(6) {
            0 => format!(" repeated {field}"),
            1 => format!(
                " map<{}, {first}> a_{number} = {number};",
                self.pick(&["string", "sint32", "uint64", "bool"])
            ),
            2 => {
                let (b, c) = (number + 5000, number + 10_000);
                format!(" oneof o{number} {{ {field} {second} b_{number} = {b}; {third} c_{number} = {c}; }}")
            }
            3 if is_proto2 => format!(
                " {} group G{number} = {number} {{ optional {field} }}",
                self.pick(&["optional", "repeated"])
            ),
            3 => format!(" optional {field}"),
            _ => format!(" {} {field}", if is_proto2 { "optional" } else { "" }),
        }
    }

    pub fn message(&mut self, of: &MessageDescriptor, manner: Manner, depth: usize) -> Vec<u8> {
        match of.name() {
            "Any" => {
                let name = self.pick(&["M1", "M2", "google.protobuf.Duration"]);
                let packed =
                    self.message(&of.parent_pool().get_message_by_name(name).unwrap(), manner, depth + 1);
                return [delimited(1, format!("a/{name}").as_bytes()), delimited(2, &packed)].concat();
            }
            "FieldMask" => {
                return [delimited(1, b"a_b.c"), delimited(1, self.pick(&[b"d_e", b"def"]))].concat();
            }
            "Timestamp" | "Duration" if manner == Manner::Orderly || self.numbers.below(8) > 0 => {
                let nanos = self.pick(&[0, 100_000_000, 20_000, 999_999_999]);
                return [vec![8], varint(self.integer() as u64 >> 28), vec![16], varint(nanos)].concat();
            }
            _ => {}
        }
        let mut fields = Vec::new();
        let mut oneofs = Vec::new();
        for field in of.fields().filter(|_| depth < 4 || of.is_map_entry()) {
            let has_rival = field.containing_oneof().is_some_and(|oneof| oneofs.contains(&oneof));
            let count = match manner {
                _ if manner == Manner::Wild || field.is_list() => self.numbers.below(3),
                _ if of.is_map_entry() => 1,
                _ => usize::from(!has_rival && self.numbers.below(3) > 0),
            };
            oneofs.extend(field.containing_oneof().filter(|_| count > 0));
            fields.extend((0..count).map(|_| self.wire_field(&field, manner, depth)));
        }
        if manner == Manner::Wild {
            fields.push(
                self.pick(&[
                    &[][..],
                    &[],
                    &[],
                    b"\x10\x03",
                    b"\x12\x00",
                    b"\x0a\x00",
                    b"\x48\x01",
                    b"\x4b\x08\x01\x4c",
                ])
                .to_vec(),
            );
            (1..fields.len()).for_each(|at| fields.swap(at, self.numbers.below(at + 1)));
        }
        fields.concat()
    }

    fn wire_field(&mut self, field: &FieldDescriptor, manner: Manner, depth: usize) -> Vec<u8> {
        let number = field.number();
        let tag = |wire: u32| varint((number << 3 | wire).into());
        let (wire, bytes) = match field.kind() {
            Kind::Message(of) if field.is_group() => {
                return [tag(3), self.message(&of, manner, depth + 1), tag(4)].concat();
            }
            Kind::Message(of) => return delimited(number, &self.message(&of, manner, depth + 1)),
            Kind::String | Kind::Bytes => return delimited(number, self.text().as_bytes()),
            Kind::Double => (1, self.double().to_le_bytes().to_vec()),
            Kind::Float => (5, (self.double() as f32).to_le_bytes().to_vec()),
            Kind::Fixed64 | Kind::Sfixed64 => (1, self.numbers.bytes(8)),
            Kind::Fixed32 | Kind::Sfixed32 => (5, self.numbers.bytes(4)),
            Kind::Enum(of) if of.name() == "NullValue" => (0, vec![0]),
            _ => (0, varint(self.integer() as u64)),
        };
        match field.is_list() && self.numbers.below(2) == 0 {
            true => delimited(number, &bytes.repeat(self.numbers.below(3))),
            false => [tag(wire), bytes].concat(),
        }
    }
}

pub fn varint(number: u64) -> Vec<u8> {
    let mut out = Vec::new();
    encode_varint(number, &mut out);
    out
}

/// Avro's `int` and `long`.
pub fn zigzag(number: i64) -> Vec<u8> {
    varint((number << 1 ^ number >> 63) as u64)
}

pub fn avro_bytes(bytes: &[u8]) -> Vec<u8> {
    [&zigzag(bytes.len() as i64), bytes].concat()
}

/// A field of Protobuf that has a length.
pub fn delimited(number: u32, bytes: &[u8]) -> Vec<u8> {
    [&varint((number << 3 | 2).into()), &varint(bytes.len() as u64), bytes].concat()
}
