//! Warns if a filter or a table reads a field that the option `reader_schema=latest` would change.

use std::sync::Arc;

use crate::decode::answers::TopicSchemas;
use crate::decode::changes::Change;
use crate::decode::field_use::{Checked, FieldUse, Purpose};
use crate::decode::ids::{IdKind, Part, SchemaId};
use crate::decode::schema::Schema;
use crate::units::printable::Printable;

impl TopicSchemas {
    /// Checks one type of a writer's schema, unless that was done. This may wait for a registry.
    pub(super) fn check_version(
        &self,
        user: &dyn FieldUse,
        id: SchemaId,
        writer: &Arc<Schema>,
        type_name: &str,
    ) {
        let mut checked = self.checked_versions.lock();
        if !checked.types.insert((user.purpose(), id, type_name.to_owned())) {
            return;
        }
        let own = id.part.name();
        if let Some(only) = user.only_type(id.part).filter(|only| !type_name.is_empty() && *only != type_name)
        {
            self.warn(&format!(
                "some {own}s are of the type {type_name}, and the table shows them as {only}; to tell them apart, choose a struct whose first field is @type"
            ));
        }
        if self.has_chosen_reader(id.part) || checked.warned.contains(&(user.purpose(), id.part)) {
            return;
        }
        let advice = format!("-o reader_schema=latest reads old {own}s as today's consumers do");
        let finding = match self.resolved(id, writer) {
            Err(miss) => {
                Some(format!("the schema {id} can't be compared with the newest version: {miss}; {advice}"))
            }
            Ok(resolved) if resolved.may_resolve() => {
                changed_field(user, id.part, &resolved, type_name).map(|field| {
                    format!("{field}, which differs between the schema {id} and the newest version; {advice}")
                })
            }
            Ok(_) => {
                checked.has_unresolved = true;
                None
            }
        };
        if let Some(finding) = finding.or_else(|| checked.compare_with_first(user, id, writer, type_name)) {
            checked.warned.insert((user.purpose(), id.part));
            self.warn(&format!("{finding}, and -o reader_schema=writer as they were written"));
        }
    }

    fn warn(&self, text: &str) {
        tracing::warn!("{}: {}", self.topic, Printable(text));
    }
}

impl Checked {
    /// Takes a registry's higher id for the newer version. A GUID doesn't tell, so both directions count.
    fn compare_with_first(
        &mut self,
        user: &dyn FieldUse,
        id: SchemaId,
        writer: &Arc<Schema>,
        type_name: &str,
    ) -> Option<String> {
        let entry = self.first.entry((id.part, type_name.to_owned()));
        let (first_id, first) = &*entry.or_insert_with(|| (id, writer.clone()));
        if !self.has_unresolved || first.fingerprint == writer.fingerprint {
            return None;
        }
        let (lower, higher) = if *first_id < id { (first, writer) } else { (writer, first) };
        let reverse = (id.kind != IdKind::Registry).then_some((higher, lower));
        let mut pairs = std::iter::once((lower, higher)).chain(reverse);
        let field = pairs.find_map(|(old, new)| {
            changed_field(user, id.part, &old.read_as(Ok(new.clone()), None).ok()?, type_name)
        })?;
        Some(format!(
            "{field}, which differs between the schemas {first_id} and {id}; -o reader_schema with subject:NAME, an id or a file reads all \
             values in one version"
        ))
    }
}

/// Returns the beginning of a warning, which names the field.
fn changed_field(user: &dyn FieldUse, part: Part, resolved: &Arc<Schema>, type_name: &str) -> Option<String> {
    let (beginning, least) = match user.purpose() {
        Purpose::Filter => ("--where reads", Change::Value),
        Purpose::Table => ("the table has", Change::Column),
    };
    let changes = resolved.compiled().ok()?.changes(type_name);
    let field = user.paths(part).iter().find_map(|path| changes.first_at(part.name(), path, least))?;
    Some(format!("{beginning} `{field}`"))
}
