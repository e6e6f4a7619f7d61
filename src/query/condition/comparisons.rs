//! Decides filters such as `.value.total > 100 and .value.currency == "EUR"` without jaq, which allocates memory at each step.
//!
//! A record is left to jaq wherever jaq could fail, and wherever more than plain scalars would have to be compared.

use jaq_core::load::parse::BinaryOp;
use jaq_core::ops::Cmp;
use jaq_core::path::Part;

use super::fields::constant_text;
use super::scalars::{Fields, Scalar, Scalars};
use super::syntax::Term;
use crate::format::record::Record;
use crate::units::PartitionId;

/// A filter that only compares fields with constants, or with each other.
pub(super) struct Comparisons {
    root: Expression,
    /// The fields of the value that it reads.
    fields: Fields,
}

/// A term with exactly one result.
enum Expression {
    Constant(Scalar<'static>),
    Text(String),
    /// By its index in [`Scalars`].
    Field(usize),
    Partition,
    Offset,
    Timestamp,
    Compare(Cmp, Box<[Self; 2]>),
    And(Box<[Self; 2]>),
    Or(Box<[Self; 2]>),
    Not(Box<Self>),
}

/// The parts of a record that an expression can read.
struct Operands<'a> {
    partition: PartitionId,
    record: &'a Record<'a>,
    fields: Scalars<'a>,
}

impl Comparisons {
    /// `None` if the filter does anything else.
    pub(super) fn of(filter: &Term<'_>) -> Option<Self> {
        let mut fields = Fields::default();
        let root = Expression::of(filter, &[], &mut fields)?;
        Some(Self { root, fields })
    }

    /// Whether a record passes; `None` if jaq has to decide. `value` gives the record's value as JSON.
    pub(super) fn judge<'a>(
        &self,
        partition: PartitionId,
        record: &Record<'_>,
        value: impl FnOnce() -> Option<&'a str>,
    ) -> Option<bool> {
        let mut operands = Operands { partition, record, fields: Scalars::default() };
        if !self.fields.is_empty() {
            self.fields.read(value()?, &mut operands.fields)?;
        }
        Some(self.root.result(&operands).is_true())
    }
}

impl Expression {
    /// Compiles a term whose input lies at the path `input`.
    fn of(term: &Term<'_>, input: &[String], fields: &mut Fields) -> Option<Self> {
        let mut both =
            |left, right| Some(Box::new([Self::of(left, input, fields)?, Self::of(right, input, fields)?]));
        Some(match term {
            Term::BinOp(left, BinaryOp::Cmp(operator), right) => Self::Compare(*operator, both(left, right)?),
            Term::BinOp(left, BinaryOp::And, right) => Self::And(both(left, right)?),
            Term::BinOp(left, BinaryOp::Or, right) => Self::Or(both(left, right)?),
            Term::BinOp(left, BinaryOp::Pipe(None), right) => Self::of_pipe(left, right, input, fields)?,
            Term::Num(digits) => Self::Constant(Scalar::number(digits)?),
            Term::Neg(inner) => {
                let Term::Num(digits) = **inner else { return None };
                Self::Constant(Scalar::number(&format!("-{digits}"))?)
            }
            Term::Call("null", args) if args.is_empty() => Self::Constant(Scalar::Null),
            Term::Call(name, args) if args.is_empty() => Self::Constant(Scalar::Bool(name.parse().ok()?)),
            Term::Str(..) => Self::Text(constant_text(term)?),
            _ => Self::of_path(&path_of(term, input)?, fields)?,
        })
    }

    fn of_pipe(left: &Term<'_>, right: &Term<'_>, input: &[String], fields: &mut Fields) -> Option<Self> {
        if matches!(right, Term::Call("not", args) if args.is_empty()) {
            return Some(Self::Not(Self::of(left, input, fields)?.into()));
        }
        let path = path_of(left, input)?;
        let uses_before = fields.uses();
        let expression = Self::of(right, &path, fields)?;
        // jaq may fail on the path, which is noticed only on the way to a field.
        (fields.uses() > uses_before).then_some(expression)
    }

    fn of_path(path: &[String], fields: &mut Fields) -> Option<Self> {
        let (member, rest) = path.split_first()?;
        match (member.as_str(), rest) {
            ("partition", []) => Some(Self::Partition),
            ("offset", []) => Some(Self::Offset),
            ("timestamp", []) => Some(Self::Timestamp),
            ("value", _) => fields.add(rest).map(Self::Field),
            _ => None,
        }
    }

    fn result<'a>(&'a self, operands: &Operands<'a>) -> Scalar<'a> {
        let is_true = |inner: &Self| inner.result(operands).is_true();
        match self {
            Self::Constant(constant) => *constant,
            Self::Text(text) => Scalar::Text(text),
            Self::Field(index) => operands.fields[*index],
            Self::Partition => Scalar::integer(operands.partition.into()),
            Self::Offset => Scalar::integer(operands.record.offset.0),
            Self::Timestamp if operands.record.timestamp.is_none() => Scalar::Null,
            Self::Timestamp => Scalar::integer(operands.record.timestamp.0),
            Self::Compare(operator, sides) => {
                Scalar::Bool(operator.run(&sides[0].result(operands), &sides[1].result(operands)))
            }
            Self::And(sides) => Scalar::Bool(sides.iter().all(is_true)),
            Self::Or(sides) => Scalar::Bool(sides.iter().any(is_true)),
            Self::Not(inner) => Scalar::Bool(!is_true(inner)),
        }
    }
}

/// Returns the names in a term such as `.value.total?`, after those of `input`. A `?` matters only where jaq decides.
fn path_of(term: &Term<'_>, input: &[String]) -> Option<Vec<String>> {
    match term {
        Term::Id => Some(input.to_vec()),
        Term::Path(head, path) => {
            let mut names = path_of(head, input)?;
            for (part, _) in &path.0 {
                let Part::Index(name) = part else { return None };
                names.push(constant_text(name)?);
            }
            Some(names)
        }
        _ => None,
    }
}
