//! The column type of an Avro schema.

use crate::decode::avro::schema::{Schema, Type, TypeIndex, short};
use crate::decode::columns::{ColumnType, Nesting};
use crate::decode::fault::Misfit;
use crate::decode::logical::Logical;

impl Schema {
    pub(in crate::decode) fn column_type(&self) -> Result<ColumnType, Misfit> {
        self.column_of(self.root, &mut Nesting::default())
    }

    /// Returns the full name of the root, if that is a record.
    pub(in crate::decode) fn record_name(&self) -> Option<&str> {
        if let Type::Record { name, .. } = self.get(self.root) { Some(name) } else { None }
    }

    /// Returns the field that a branch has in the struct of its union. `None` if the union has no other branch but null.
    pub(super) fn field_of_branch(&self, branches: &[TypeIndex], branch: TypeIndex) -> Option<&str> {
        let names = || self.with_values(branches).map(|rival| self.get(rival).name());
        let name = names().nth(1).map(|_| self.get(branch).name())?;
        let is_unique = names().filter(|other| short(other) == short(name)).count() == 1;
        Some(if is_unique { short(name) } else { name })
    }

    fn with_values(&self, branches: &[TypeIndex]) -> impl Iterator<Item = TypeIndex> {
        branches.iter().copied().filter(|branch| !matches!(self.get(*branch), Type::Null))
    }

    fn column_of(&self, index: TypeIndex, nesting: &mut Nesting) -> Result<ColumnType, Misfit> {
        let of = self.get(index);
        let inner = |nesting: &mut Nesting| {
            Ok(match of {
                Type::Null | Type::Undefined(_) => ColumnType::Null,
                Type::Boolean => ColumnType::Boolean,
                Type::Int(_) => ColumnType::Int32,
                Type::Long(_) => ColumnType::Int64,
                Type::Float => ColumnType::Float32,
                Type::Double => ColumnType::Float64,
                Type::Bytes(_) | Type::Fixed { .. } => ColumnType::Binary,
                Type::String | Type::Enum { .. } | Type::Record { is_decimal: true, .. } => ColumnType::Text,
                Type::Array(items) => ColumnType::List(self.column_of(*items, nesting)?.into()),
                Type::Map(values) => {
                    ColumnType::Map(ColumnType::Text.into(), self.column_of(*values, nesting)?.into())
                }
                Type::Record { fields, .. } => ColumnType::Struct(
                    self.columns_of(fields.iter().map(|field| (&*field.name, field.of)), nesting)?,
                ),
                Type::Union(branches) => {
                    let named = |branch| Some((self.field_of_branch(branches, branch)?, branch));
                    ColumnType::Union(self.columns_of(self.with_values(branches).filter_map(named), nesting)?)
                }
            })
        };
        match (of, of.annotation()) {
            (Type::Union(branches), _) if self.with_values(branches).count() < 2 => {
                let only = self.with_values(branches).next();
                only.map_or(Ok(ColumnType::Null), |only| self.column_of(only, nesting))
            }
            (_, Some(annotation)) => nesting.enter(index.0, |_| Ok(column_of_logical(annotation.logical))),
            _ => nesting.enter(index.0, inner),
        }
    }

    fn columns_of<'a>(
        &self,
        fields: impl Iterator<Item = (&'a str, TypeIndex)>,
        nesting: &mut Nesting,
    ) -> Result<Vec<(String, ColumnType)>, Misfit> {
        fields.map(|(name, of)| Ok((name.to_owned(), self.column_of(of, nesting)?))).collect()
    }
}

pub(super) fn column_of_logical(logical: Logical) -> ColumnType {
    match logical {
        Logical::Decimal { precision, scale } => ColumnType::decimal(precision, scale),
        Logical::BigDecimal | Logical::Uuid | Logical::Duration => ColumnType::Text,
        Logical::Date => ColumnType::Date,
        Logical::Time(digits) => ColumnType::Time(digits),
        Logical::Timestamp(digits) => ColumnType::Timestamp(digits),
        Logical::LocalTimestamp(digits) => ColumnType::LocalTimestamp(digits),
    }
}
