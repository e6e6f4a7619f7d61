//! Describes a schema without its spelling: by the fingerprint of Avro's specification, and as [`Shapes`].

use std::collections::BTreeSet;
use std::fmt::Write as _;

use crate::decode::avro::schema::{Schema, Type, TypeIndex};
use crate::decode::fault::MAX_DEPTH;
use crate::decode::shapes::{ROOT, Shape, Shapes};

/// The fingerprint of no bytes, which is also the polynomial of CRC-64-AVRO.
const EMPTY: u64 = 0xc15d_213a_a4d7_a795;

impl Schema {
    /// Returns the fingerprints by which single-object encoding names this schema, and each record of a union at its top. Those come
    /// with their names.
    pub(in crate::decode) fn fingerprints(&self) -> Vec<(u64, Option<&str>)> {
        let branches = if let Type::Union(branches) = self.get(self.root) { &**branches } else { &[] };
        let records = branches.iter().filter(|of| matches!(self.get(**of), Type::Record { .. }));
        let all = [(self.root, None)].into_iter().chain(records.map(|of| (*of, Some(self.get(*of).name()))));
        let fingerprint = |(of, name)| {
            let mut text = String::new();
            self.push_canonical(of, &mut BTreeSet::new(), 0, &mut text)?;
            Some((crc64(text.as_bytes()), name))
        };
        all.filter_map(fingerprint).collect()
    }

    /// Appends the Parsing Canonical Form. `None` if the types are nested too deeply.
    fn push_canonical<'a>(
        &'a self,
        index: TypeIndex,
        defined: &mut BTreeSet<&'a str>,
        depth: usize,
        out: &mut String,
    ) -> Option<()> {
        let of = (depth <= MAX_DEPTH).then(|| self.get(index))?;
        let is_first = of.is_named() && defined.insert(of.name());
        let mut inner = |before: &str, index: &TypeIndex, after: &str, out: &mut String| {
            out.push_str(before);
            self.push_canonical(*index, defined, depth + 1, out).map(|()| out.push_str(after))
        };
        match of {
            Type::Record { name, fields, .. } if is_first => {
                write!(out, r#"{{"name":"{name}","type":"record","fields":["#).ok()?;
                for field in fields {
                    inner(&format!(r#"{{"name":"{}","type":"#, field.name), &field.of, "},", out)?;
                }
                close("]}", out);
            }
            Type::Enum { name, symbols, .. } if is_first => {
                write!(out, r#"{{"name":"{name}","type":"enum","symbols":["#).ok()?;
                symbols.iter().try_for_each(|symbol| write!(out, r#""{symbol}","#)).ok()?;
                close("]}", out);
            }
            Type::Fixed { name, len, .. } if is_first => {
                write!(out, r#"{{"name":"{name}","type":"fixed","size":{len}}}"#).ok()?;
            }
            Type::Array(items) => inner(r#"{"type":"array","items":"#, items, "}", out)?,
            Type::Map(values) => inner(r#"{"type":"map","values":"#, values, "}", out)?,
            Type::Union(branches) => {
                out.push('[');
                branches.iter().try_for_each(|branch| inner("", branch, ",", out))?;
                close("]", out);
            }
            _ => write!(out, r#""{}""#, of.name()).ok()?,
        }
        Some(())
    }

    pub(in crate::decode) fn shapes(&self) -> Shapes {
        let mut shapes = Shapes::default();
        for named in self.types.iter().filter(|of| of.is_named() && !matches!(of, Type::Undefined(_))) {
            let mut shape = Shape::default();
            match named {
                Type::Record { fields, .. } => fields.iter().for_each(|field| {
                    shape.text.extend([&*field.name, ":"]);
                    self.push_use(field.of, &mut shape);
                }),
                other => shape.text = format!("{other:?}"),
            }
            shapes.0.insert(named.name().to_owned(), shape);
        }
        self.push_use(self.root, shapes.0.entry(ROOT.to_owned()).or_default());
        shapes
    }

    fn push_use(&self, index: TypeIndex, shape: &mut Shape) {
        let of = self.get(index);
        shape.text.extend([of.name(), "("]);
        match of {
            Type::Array(inner) | Type::Map(inner) => self.push_use(*inner, shape),
            Type::Union(branches) => branches.iter().for_each(|branch| self.push_use(*branch, shape)),
            _ if of.is_named() => shape.uses.push(of.name().to_owned()),
            _ => shape.text.extend(of.annotation().map(|annotation| format!("{:?}", annotation.logical))),
        }
        shape.text.push(')');
    }
}

fn close(brackets: &str, out: &mut String) {
    out.truncate(out.trim_end_matches(',').len());
    out.push_str(brackets);
}

fn crc64(bytes: &[u8]) -> u64 {
    let shift = |crc: u64, _| crc >> 1 ^ (EMPTY * (crc & 1));
    bytes.iter().fold(EMPTY, |crc, byte| (0..8).fold(crc ^ u64::from(*byte), shift))
}
