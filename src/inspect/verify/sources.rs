//! Turns the arguments of `topicfs verify` into the things to check.
//!
//! The findings must not depend on the spelling. So all directories and segments form one source, whether they are
//! separate arguments or a list with commas, and a file that is named twice is checked once.

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::archive::{Access, Archives};
use crate::catalog::{Catalog, SourceOptions, Tree, parts_in};
use crate::client::Settings;
use crate::inspect::verify::file_kind::is_single_file;
use crate::inspect::verify::start::Config;
use crate::log::LogError;
use crate::log::partition::Partition;
use crate::log::segment::beside::base_of_name;
use crate::log::source::Origin;
use crate::log::source::local::roots::Root;
use crate::log::source::spec::split_spec;
use crate::storage::files::{directory_of, read_dir, real};

/// The things that the arguments name.
#[derive(Debug, Default)]
pub(crate) struct Sources {
    /// One for all directories and segments, and one for each live cluster.
    pub(crate) catalogs: Vec<Catalog>,
    /// Indexes, snapshots and checkpoints that lie in none of the directories.
    pub(crate) files: Vec<PathBuf>,
    /// The nodes whose `server.properties` were named.
    pub(crate) nodes: Vec<Config>,
    /// Keeps these files readable.
    archives: Archives,
}

impl Sources {
    /// Opens all sources, so that a wrong name is reported before the first one is checked. Each comes with the
    /// settings of its cluster, and the access to its archives.
    pub(crate) fn open(
        specs: Vec<(String, Option<Settings>, Access)>,
        options: SourceOptions,
    ) -> Result<Self, LogError> {
        let (mut sources, mut parts) = (Self::default(), Vec::new());
        let mut together = Access::default();
        for (spec, cluster, access) in specs {
            let own_parts = split_spec(&spec);
            if own_parts.is_empty() || cluster.is_some() {
                access.options.refuse_as_of()?;
                sources.catalogs.push(Catalog::open_with(&spec, cluster, options, &access)?);
                continue;
            }
            for part in own_parts {
                let backups = sources.archives.backups.len();
                let part = sources.archives.attach_source(part, &access)?;
                if sources.archives.backups.len() == backups {
                    access.options.refuse_as_of()?;
                }
                if is_single_file(Path::new(&part)) {
                    sources.files.push(part.into());
                } else if let Some(config) = Config::read(&part) {
                    let directories =
                        config.directories().into_iter().filter(|path| has_content(path, options));
                    parts.extend(directories.map(|path| path.display().to_string()));
                    if sources.nodes.iter().all(|other| real(&other.path) != real(&config.path)) {
                        sources.nodes.push(config);
                    }
                } else {
                    parts.extend(parts_in(part, &sources.archives)?);
                }
            }
            together.options.keys.extend(access.options.keys);
        }
        together.options.keys.dedup();
        let mut covered = HashSet::new();
        if !parts.is_empty() {
            let local = Catalog::open_together(parts, options)?.with(sources.archives.clone(), &together)?;
            covered.extend(local.data_directories().map(real));
            covered.extend(directories(&local.tree()));
            sources.catalogs.insert(0, local);
        }
        let is_new =
            |file: PathBuf, covered: &mut HashSet<PathBuf>| !is_in(&file, covered) && covered.insert(file);
        sources.files.retain(|file| is_new(real(file), &mut covered));
        Ok(sources)
    }
}

/// A node's directory that is missing or empty is a finding about its start. One that we can't list is an error.
fn has_content(directory: &Path, options: SourceOptions) -> bool {
    match read_dir(directory) {
        Ok(_) => Root::open(directory.to_owned(), false, options).is_ok(),
        Err(error) => error.kind() != std::io::ErrorKind::NotFound,
    }
}

/// Returns the partitions to check, each once. Leaves out those that can't be listed, which the tree's notes report.
pub(super) fn partitions(tree: &Tree) -> Vec<Arc<Partition>> {
    let directories: HashSet<_> = directories(tree).collect();
    let mut seen: HashSet<_> = tree.unlisted.iter().map(|(path, _)| real(path)).collect();
    let is_new = |partition: &&Arc<Partition>| match &partition.origin {
        Origin::Directory(path) => seen.insert(real(path)),
        Origin::File(path) => base_of_name(path).is_none() || !is_in(&real(path), &directories),
        Origin::Elsewhere(_) => true,
    };
    tree.topics.values().flatten().filter(is_new).cloned().collect()
}

/// Returns the directory that has the checkpoints of a partition, spelled like the partition if that is possible.
pub(super) fn data_directory_of(partition: &Partition) -> PathBuf {
    let (source, partition) = (partition.source_name(), partition.origin.path());
    // A partition that a data directory lists belongs to it, even if it is a link.
    if partition.parent() == Some(source) {
        return source.to_path_buf();
    }
    let spelled = directory_of(partition);
    let real_parent = real(partition).parent().map(Path::to_owned).unwrap_or_default();
    if real(spelled) == real_parent { spelled.to_owned() } else { real_parent }
}

fn directories(tree: &Tree) -> impl Iterator<Item = PathBuf> {
    tree.topics.values().flatten().filter_map(|partition| partition.origin.directory()).map(real)
}

fn is_in(file: &Path, directories: &HashSet<PathBuf>) -> bool {
    file.parent().is_some_and(|parent| directories.contains(parent))
}
