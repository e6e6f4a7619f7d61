//! The fields that a filter or a table reads, and the schemas for which they were checked.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::decode::changes::FieldPath;
use crate::decode::ids::{Part, SchemaId};
use crate::decode::schema::Schema;

/// A filter or a table, as far as it depends on the fields of keys and values.
pub(crate) trait FieldUse {
    fn purpose(&self) -> Purpose;

    /// Returns the fields that it reads.
    fn paths(&self, part: Part) -> Vec<FieldPath>;

    /// Returns the type of record that it takes all records for, if there is one.
    fn only_type(&self, _part: Part) -> Option<&str> {
        None
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Purpose {
    Filter,
    Table,
}

/// The checks that one topic has had. A command has one filter and one table.
#[derive(Debug, Default)]
pub(super) struct Checked {
    pub(super) types: BTreeSet<(Purpose, SchemaId, String)>,
    pub(super) warned: BTreeSet<(Purpose, Part)>,
    /// Whether some schema can't be read as a newest version.
    pub(super) has_unresolved: bool,
    /// The first schema of each type.
    pub(super) first: BTreeMap<(Part, String), (SchemaId, Arc<Schema>)>,
}
