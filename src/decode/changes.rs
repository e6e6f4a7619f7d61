//! The places in which a reader's schema shows a value otherwise than its writer's schema does.

use std::collections::BTreeSet;

/// A node for each pair of types. The first is for the roots. Recursive types make cycles.
#[derive(Default)]
pub(super) struct Changes(pub(super) Vec<Node>);

#[derive(Default)]
pub(super) struct Node {
    pub(super) change: Change,
    /// The fields that are new, removed or renamed, or that get other values.
    pub(super) changed_fields: Vec<String>,
    pub(super) links: Vec<Link>,
}

/// A later variant is the greater change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(super) enum Change {
    #[default]
    Nothing,
    /// The JSON stays, but a table has the value in another column.
    Column,
    Value,
}

/// The way to the node of an inner type.
pub(super) struct Link {
    field: Option<String>,
    node: usize,
    /// Whether a path stands for all that lies below this link.
    ends_path: bool,
}

/// The names of the fields from the root to a value. It stands for all of that value.
pub(crate) type FieldPath = Vec<String>;

impl Link {
    pub(super) const fn single(field: Option<String>, node: usize) -> Self {
        Self { field, node, ends_path: false }
    }

    pub(super) const fn items(field: Option<String>, node: usize) -> Self {
        Self { field, node, ends_path: true }
    }
}

impl Changes {
    /// Returns the name of a field on or below `path` with at least this change. The root has the name `root`.
    pub(super) fn first_at<'a>(&'a self, root: &'a str, path: &[String], least: Change) -> Option<&'a str> {
        let mut open = vec![(0, root, path)];
        let mut seen = BTreeSet::new();
        while let Some((index, name, path)) = open.pop() {
            let node = self.0.get(index)?;
            let is_on_path = |field: &String| path.first().is_none_or(|next| next == field);
            if node.change >= least {
                return Some(name);
            }
            if let Some(field) = node.changed_fields.iter().find(|field| is_on_path(field)) {
                return Some(field);
            }
            for link in node.links.iter().filter(|link| link.field.as_ref().is_none_or(is_on_path)) {
                let passed = if link.ends_path { path.len() } else { link.field.is_some().into() };
                let rest = path.get(passed..).unwrap_or_default();
                if seen.insert((link.node, rest.len())) {
                    open.push((link.node, link.field.as_deref().unwrap_or(name), rest));
                }
            }
        }
        None
    }
}
