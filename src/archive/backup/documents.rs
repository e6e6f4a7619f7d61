//! Reads and writes the JSON documents of a backup. Each is stored twice, since all topics depend on it.

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::archive::backup::manifest::Document;
use crate::archive::backup::names::{self, RunNumber};
use crate::archive::backup::store::{Store, or_damage};
use crate::format::crc32c::crc32c;
use crate::log::LogError;

impl Store {
    pub(crate) fn read<T: DeserializeOwned>(&self, document: &Document) -> Result<T, LogError> {
        let (_, bytes) = self.get_either(document)?;
        serde_json::from_slice(&bytes).map_err(|error| self.fault(&document.path, error.to_string()))
    }

    /// Returns a document or its copy, with the bytes.
    pub(crate) fn get_either(&self, document: &Document) -> Result<(Document, Vec<u8>), LogError> {
        let damage = match or_damage(self.get_checked(document))? {
            Ok(bytes) => return Ok((document.clone(), bytes)),
            Err(damage) => damage,
        };
        let copy = document.copy();
        let Ok(bytes) = or_damage(self.get_checked(&copy))? else { return Err(damage) };
        self.warn_of_copy(&damage, &copy.path);
        Ok((copy, bytes))
    }

    /// Writes a document under a name that nobody else uses.
    pub(crate) fn write(
        &self,
        run: RunNumber,
        kind: &str,
        content: &impl Serialize,
    ) -> Result<Document, LogError> {
        let path = names::new_document(run, kind);
        let bytes = serde_json::to_vec(content).map_err(|error| self.fault(&path, error.to_string()))?;
        let document = Document { path, bytes: bytes.len() as u64, crc32c: crc32c(&bytes) };
        let mut copied = Ok(());
        std::thread::scope(|scope| {
            scope.spawn(|| copied = self.put(run, &document.copy().path, &bytes).map(drop));
            self.put(run, &document.path, &bytes)
        })?;
        copied.map(|()| document)
    }
}
