//! The catalog of a split: the described segments of one partition, and the schemas that its records may need.

use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Catalog, OPEN_FILES};
use crate::archive::Access;
use crate::archive::backup::manifest::Document;
use crate::archive::backup::store::Store;
use crate::archive::described::Attaching;
use crate::archive::excerpt::{Excerpt, ExcerptSource, StoredSegment};
use crate::archive::object::Use;
use crate::log::LogError;
use crate::log::source::Source;
use crate::log::source::local::LocalSource;
use crate::log::source::local::roots::Root;
use crate::log::source::spec::SourceOptions;
use crate::storage::files::attached::stored::StoredFile;
use crate::storage::files::pool::FilePool;
use crate::units::TopicPartition;

/// The files in which a source has its schemas. They are read only if a record is decoded.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum SchemaFiles {
    Backup { file: StoredFile, crc32c: u32 },
    Topic { name: String, files: Excerpt },
}

impl Catalog {
    /// Describes the saved schemas of a backup, or else the topic of a registry.
    pub(crate) fn schema_files(&self, topic: &str) -> Result<Option<SchemaFiles>, LogError> {
        if let Some((store, document)) = &self.archives.saved_schemas {
            let (document, _) = store.get_either(document)?;
            return Ok(store
                .stored(&document)?
                .map(|file| SchemaFiles::Backup { file, crc32c: document.crc32c }));
        }
        let tree = self.tree();
        let Some(partition) = tree.numbered(topic).next().filter(|first| !first.is_live()) else {
            return Ok(None);
        };
        let segments = partition.segments()?;
        let filled = segments.iter().filter(|segment| segment.len > 0);
        let segments = filled.map(|segment| StoredSegment::of(segment)).collect::<Result<_, _>>()?;
        Ok(Some(SchemaFiles::Topic {
            name: topic.to_owned(),
            files: Excerpt { segments, ..Excerpt::of(partition) },
        }))
    }

    /// Lists nothing, and sends no request.
    pub(crate) fn of_excerpt(
        spec: &str,
        (name, excerpt): (TopicPartition, Excerpt),
        schemas: Option<SchemaFiles>,
        options: SourceOptions,
        access: &Access,
    ) -> Result<Self, LogError> {
        let mut attaching = Attaching::new(access);
        let mut excerpts = vec![(name, excerpt)];
        let mut saved_schemas = None;
        match schemas {
            Some(SchemaFiles::Topic { name, files }) if name != excerpts[0].0.topic => {
                // It comes first, so that no reading ahead goes on into it.
                excerpts.insert(0, (TopicPartition { topic: name, partition: 0 }, files));
            }
            Some(SchemaFiles::Backup { file, crc32c }) => {
                attaching.add(&file, Use::Any)?;
                let store = Store::new(file.path.parent().map(PathBuf::from).unwrap_or_default(), None);
                let path = crate::storage::files::name_of(&file.path).to_owned();
                saved_schemas = Some((Arc::new(store), Document { path, bytes: file.bytes, crc32c }));
            }
            _ => {}
        }
        let pool = Arc::new(FilePool::new(NonZeroUsize::new(OPEN_FILES).unwrap_or(NonZeroUsize::MIN)));
        let files = Arc::new(LocalSource::new(Root::Files, false, pool.clone(), options.limits));
        let mut sources = Vec::new();
        for (name, excerpt) in excerpts {
            let place = excerpt.place.as_path().into();
            let source: Arc<dyn Source> =
                Arc::new(ExcerptSource::new(name, excerpt, &mut attaching, files.clone())?);
            sources.push((source, place));
        }
        let mut archives = attaching.finish();
        archives.saved_schemas = saved_schemas;
        Self { pool, ..Self::of(spec, sources, options.limits) }.with(archives, access)
    }
}
