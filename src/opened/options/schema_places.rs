//! Opens the places of schemas that the options name.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use crate::catalog::Catalog;
use crate::decode::AS_WRITTEN;
use crate::decode::places::{Folder, Places, RegistryPlace, SavedPlace, SchemasTopic};
use crate::live::registry_of;
use crate::log::LogError;
use crate::log::sidecar::Sidecars;
use crate::opened::options::Options;

/// The time limit of a request to a registry, unless `cluster_timeout` is set. During an outage, `.jsonl` waits this long once.
const REGISTRY_TIMEOUT: Duration = Duration::from_secs(10);

impl Options {
    /// Returns the places for a SOURCE. Asks no registry.
    pub(crate) fn schema_places(&self, source: &Catalog) -> Places {
        let registry = registry_of(&source.spec, &self.client)
            .map_err(|error| error.to_string())
            .transpose()
            .map(|registry| {
                let cache = self
                    .cache
                    .used_directory()
                    .and_then(|directory| Sidecars::open(directory, self.cache.limit_bytes).ok());
                RegistryPlace::new(registry, cache, self.cluster_timeout.unwrap_or(REGISTRY_TIMEOUT))
            });
        Places {
            folder: self.schemas.as_deref().map(Folder::open),
            saved: source
                .archives
                .saved_schemas
                .clone()
                .map(|(store, document)| SavedPlace::new(store, document)),
            registry,
            topic: SchemasTopic::new(&self.schemas_topic),
        }
    }

    /// Checks that the folder of schemas can be listed, and has a valid schema for each rule.
    pub(crate) fn check_schemas(&self) -> Result<(), LogError> {
        let refused =
            |option: String, reason| LogError::NotASource { path: Path::new(&option).to_owned(), reason };
        let folder = self
            .schemas
            .as_deref()
            .map(Folder::open)
            .transpose()
            .map_err(|cause| refused("-o schemas".into(), cause))?;
        let places = Places { folder: folder.map(Ok), ..Places::default() };
        let choices = self.topics.iter().map(|rule| &rule.choices).chain([&self.topic]);
        let rules = choices.flat_map(|choices| {
            [
                ("key", &choices.key_schema),
                ("value", &choices.value_schema),
                ("reader", &choices.reader_schema),
            ]
        });
        let rules: BTreeSet<_> = rules
            .filter_map(|(part, name)| Some((part, name.as_ref().filter(|name| !name.is_empty())?)))
            .filter(|(part, name)| *part != "reader" || *name != AS_WRITTEN)
            .collect();
        rules.into_iter().try_for_each(|(part, name)| {
            places.check_rule(name).map_err(|cause| {
                let advice = if part == "reader" { "; the usual value is latest" } else { "" };
                refused(format!("{part}_schema={name}"), cause + advice)
            })
        })
    }
}
