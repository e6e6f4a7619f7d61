//! Decides which users may read a node. A user who can't read the source gets access only as a member of a [`Team`].
//!
//! A mount that only its own user can access doesn't need this. With `allow_other` the kernel checks the owner, group
//! and mode of each directory on the path to a node, and of the node itself. So each of them has the permissions that
//! the source has at that place:
//!
//! | node | permissions come from |
//! |---|---|
//! | the root, a topic | the data directory, and all directories above it |
//! | a partition | its directory; if that is a symbolic link, also the directories above its target |
//! | files and directories that are made from records | all segments of the partition |
//! | a file in `segments/` or `dump/` | the source file |
//! | `all/`, and files that show several partitions, such as `info` and `.topicfs/problems` | all these partitions, and all directories above them |
//! | every node, if the source is made of tar files | all of these, and the directories above them |
//!
//! A cluster and a bucket have no such permissions. Only the user who mounted has access to them, and the [`Team`] if there is one.
//!
//! Where owner, group and mode can't express the permissions of the source, the node gives access to fewer people (see
//! `permissions`). `disclosure` keeps details of closed topics out of the `info` of open ones.

pub(crate) mod disclosure;
mod permission_cache;
mod permissions;

use std::collections::BTreeSet;
use std::fs::Metadata;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use crate::fs::attributes::Owner;
use crate::fs::attributes::rights::permission_cache::{AccessPath, PathPermissions, PermissionCache};
use crate::fs::attributes::rights::permissions::{NodePermissions, lets_all_in};
use crate::fs::call::Call;
use crate::fs::names::node::{ControlFile, DumpOf, Item, Node, PartitionKey};
use crate::fs::names::source_files;
use crate::log::metadata::broker_files::BrokerFiles;
use crate::log::partition::Partition;
use crate::opened::options::Access;
use crate::storage::files::access::rules::Rules;
use crate::storage::files::attached;
use crate::view::records::snapshot::Snapshot;

pub(crate) use self::permission_cache::Origin;
pub use self::permissions::User;

/// Decides who has access to the mount.
#[derive(Debug)]
pub(crate) struct Rights {
    /// Gives access only to the user who mounted.
    owner: Owner,
    permission_cache: PermissionCache,
    /// The user of this process.
    mounter: OnceLock<User>,
    team: OnceLock<Team>,
}

/// A Unix group whose members use a cluster or a bucket with the credentials of the mount.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Team {
    pub(crate) gid: u32,
    pub(crate) may_write: bool,
}

impl Team {
    /// Adds the group's permissions for `node` to those of the user who mounted.
    fn admitted(self, owner: Owner, call: &Call<'_>, node: &Node) -> Owner {
        let is_private = match node {
            // The options name the owner's files, accounts and hosts.
            Node::ControlFile(ControlFile::Config) => true,
            // This file quotes refused input, which only writers may see.
            Node::ControlFile(ControlFile::Problems) => call.is_writable && !self.may_write,
            _ => false,
        };
        let with_group = |mode: u16, is_shared| if is_shared { mode | mode >> 3 } else { mode };
        Owner {
            uid: owner.uid,
            gid: self.gid,
            file_mode: with_group(owner.file_mode, !is_private),
            dir_mode: with_group(owner.dir_mode, true),
            append_mode: with_group(owner.append_mode, self.may_write),
        }
    }
}

impl Rights {
    pub(crate) fn new(owner: Owner) -> Self {
        Self {
            owner,
            permission_cache: PermissionCache::default(),
            mounter: OnceLock::new(),
            team: OnceLock::new(),
        }
    }

    pub(in crate::fs) fn share_with(&self, team: Team) {
        let _ = self.team.set(team);
    }

    /// Returns the owner, group and mode that the kernel checks for `node`.
    pub(super) fn owner_of(&self, call: &Call<'_>, node: &Node) -> Owner {
        if call.options.sharing.access == Access::OwnerOnly {
            return self.owner;
        }
        if let Some(team) = self.team.get() {
            return team.admitted(self.owner, call, node);
        }
        let rights = match node {
            _ if !call.source.archives.is_empty() => self.rights_of_archives(call),
            Node::Root | Node::Control | Node::ControlFile(ControlFile::Config) => {
                self.rights_of_names(call, None)
            }
            // These files tell nothing about the source.
            Node::Readme | Node::Ignore | Node::ControlFile(ControlFile::Version) => {
                self.rights_of_names(call, None).map(Owner::readable_by_all_who_enter)
            }
            Node::TopicReadme(topic) => {
                self.rights_of_names(call, Some(topic)).map(Owner::readable_by_all_who_enter)
            }
            Node::ControlFile(ControlFile::Problems) => {
                self.rights_of_all(call, None, &[Origin::Metadata, Origin::ServerProperties])
            }
            // Names of topics and numbers of partitions may come from the metadata.
            Node::Coordinator(_) => self.rights_of_all(call, None, &[Origin::Metadata]),
            Node::ControlFile(_) | Node::Topics(_) | Node::Brokers(_) => self.rights_of_all(call, None, &[]),
            Node::Topic(topic) => self.rights_of_names(call, Some(topic)),
            Node::TopicInfo(topic, _)
            | Node::TopicAppend(topic, _)
            | Node::Schemas(topic)
            | Node::Schema(topic, _) => self.rights_of_all(call, Some(topic), &[]),
            Node::All(key) | Node::OfAll(key, _) => self.rights_of_all(call, Some(&key.topic), &[]),
            Node::Partition(key) => self.rights_of_partition(call, key, None),
            Node::Of(key, item) => self.rights_of_partition(call, key, Some(item)),
        };
        // If the permissions of the source can't be read, only the user who mounted has access.
        rights.unwrap_or(self.owner)
    }

    /// Whoever may read a tar file may read all of its members. A bucket has no permissions that the kernel could check.
    fn rights_of_archives(&self, call: &Call<'_>) -> Option<Owner> {
        let permissions = self.permissions_of(call, &Origin::TarFiles)?;
        Some(NodePermissions::of(&permissions, self.mounter()).of_file())
    }

    /// Returns the permissions of a directory that lists the partitions of one topic, or all topics.
    fn rights_of_names(&self, call: &Call<'_>, topic: Option<&Arc<str>>) -> Option<Owner> {
        let access_paths = paths_to(call, topic)?;
        let of_names = |access_path: &AccessPath| {
            self.look_up_path(access_path).map(|access_path| access_path.of_names())
        };
        let directories: Vec<_> = access_paths.iter().map(of_names).collect::<Option<_>>()?;
        let shown: Vec<_> = directories.iter().map(|one| NodePermissions::of(one, self.mounter())).collect();
        let (first, others) = shown.split_first()?;
        if others.iter().all(|other| other == first) {
            return Some(first.of_directory());
        }
        // Only users who may list every data directory may list the names. Everybody may enter, since the kernel checks
        // what lies below.
        Some(NodePermissions::of(&directories.concat(), self.mounter()).open_to_enter().of_directory())
    }

    /// Returns the permissions of a partition's directory, or of `item` in it.
    fn rights_of_partition(&self, call: &Call<'_>, key: &PartitionKey, item: Option<&Item>) -> Option<Owner> {
        let snapshot = call.partition(key).ok()?;
        let path = snapshot.partition.origin.local()?;
        let metadata = std::fs::metadata(path).ok()?;
        match item {
            Some(Item::SourceFile(name, _) | Item::Dump(DumpOf { name, .. })) => {
                let path = source_files::path_of(call, key, name).ok()?;
                let metadata = std::fs::metadata(&path).ok()?;
                return Some(self.rights_of_file(&path, &metadata));
            }
            _ if !metadata.is_dir() => return Some(self.rights_of_file(path, &metadata)),
            None | Some(Item::Segments | Item::BySegment | Item::DumpDir) => {}
            Some(_) => {
                if let Some(rights) = self.rights_of_records(&snapshot, &metadata) {
                    return Some(rights);
                }
            }
        }
        let mut permissions = vec![self.permission_cache.of_file(path, &metadata)];
        let access_path =
            match call.options.reading.follow_symlinks && self.permission_cache.is_link(path, &metadata) {
                true => AccessPath::To(path.to_owned()),
                false => path_to(call, &snapshot.partition),
            };
        // If all partitions have the same parent directories, the root of the mount has their permissions already.
        if paths_of_source(call) != [access_path.clone()] {
            permissions.extend(self.look_up_path(&access_path)?.below());
        }
        Some(NodePermissions::of(&permissions, self.mounter()).of_directory())
    }

    fn rights_of_file(&self, path: &Path, metadata: &Metadata) -> Owner {
        NodePermissions::of(&[self.permission_cache.of_file(path, metadata)], self.mounter()).of_file()
    }

    /// Returns the permissions of files that are made from a partition's records; `None` if there are no segments.
    fn rights_of_records(&self, snapshot: &Snapshot, directory: &Metadata) -> Option<Owner> {
        let segments = snapshot.segments().ok()?;
        let newest = &segments.last()?.path;
        let metadata = std::fs::metadata(newest).ok()?;
        let permission_cache = &self.permission_cache;
        let mut permissions = vec![permission_cache.of_file(newest, &metadata)];
        permissions.extend(
            permission_cache.of_segments(snapshot.partition.origin.path(), directory).iter().cloned(),
        );
        Some(NodePermissions::of(&permissions, self.mounter()).of_file())
    }

    /// Returns the permissions of a file that shows all partitions of a topic, or of the source. Only users who may
    /// read all of them, and the `others` that it tells of, may read it.
    fn rights_of_all(&self, call: &Call<'_>, topic: Option<&Arc<str>>, others: &[Origin]) -> Option<Owner> {
        let tree = call.tree();

        let mut permissions = Vec::new();
        for access_path in &paths_to(call, topic)? {
            permissions.extend(self.look_up_path(access_path)?.below());
        }
        for other in others {
            permissions.extend(self.permissions_of(call, other)?.iter().cloned());
        }
        let key = topic.cloned();
        let sought = key.clone();
        let look_up = move || {
            let is_sought = |name: &String| sought.as_ref().is_none_or(|topic| **topic == **name);
            let topics = tree.topics.iter().filter(|(name, _)| is_sought(name));
            let partitions = topics.flat_map(|(_, partitions)| partitions);
            permission_cache::of_partitions(partitions.map(|partition| partition.origin.path())).map(Arc::new)
        };
        let of_partitions = self.permission_cache.partitions.get(&key, look_up)?;
        permissions.extend(of_partitions.iter().cloned());
        Some(NodePermissions::of(&permissions, self.mounter()).of_file())
    }

    /// Returns the permissions that a user needs to read all of `origin`. `None` if they are unknown.
    pub(super) fn permissions_of(&self, call: &Call<'_>, origin: &Origin) -> Option<Arc<Vec<Rules>>> {
        let (tree, spec, sought) = (call.source.tree(), call.source.spec.clone(), origin.clone());
        let follows_links = call.options.reading.follow_symlinks;
        let tars: BTreeSet<_> = match origin {
            Origin::TarFiles => {
                call.source.paths().into_iter().map(attached::tar_around).collect::<Option<_>>()?
            }
            _ => BTreeSet::new(),
        };
        let look_up = move || {
            let of_topic = |topic: &str, label: Option<&str>| -> Vec<PathBuf> {
                let partitions = tree.topics.get(topic).into_iter().flatten().chain(tree.aliases(topic));
                let partitions =
                    partitions.filter(|partition| label.is_none_or(|label| partition.label == label));
                partitions.map(|partition| partition.origin.path().to_owned()).collect()
            };
            let paths = match &sought {
                Origin::Topic(topic) => of_topic(topic, None),
                Origin::Partition(topic, label) => of_topic(topic, Some(label)),
                Origin::Metadata => {
                    BrokerFiles::of(&spec).metadata_partitions(follows_links).into_iter().collect()
                }
                Origin::ServerProperties => BrokerFiles::of(&spec).server_files,
                Origin::TarFiles => tars.into_iter().collect(),
            };
            permission_cache::of_paths(&paths).map(Arc::new)
        };
        self.permission_cache.origins.get(origin, look_up)
    }

    fn look_up_path(&self, access_path: &AccessPath) -> Option<Arc<PathPermissions>> {
        let sought = access_path.clone();
        self.permission_cache
            .access_paths
            .get(access_path, move || PathPermissions::look_up(&sought).map(Arc::new))
    }

    fn mounter(&self) -> &User {
        self.mounter.get_or_init(|| User::of_process(self.owner.uid, self.owner.gid))
    }

    /// Returns who may list each directory that SOURCE names. Directories that don't answer are left out.
    pub(crate) fn readers(&self, call: &Call<'_>) -> Vec<Readers> {
        let readers = |access_path: &AccessPath| {
            let directories = self.look_up_path(access_path)?;
            let shown = NodePermissions::of(&directories.of_names(), self.mounter());
            let [owner, group, everybody] = shown.lets_in();
            let closed = directories.0.iter().find(|(_, permissions)| !lets_all_in(permissions));
            Some(Readers {
                directory: access_path.path().to_owned(),
                uid: if owner { shown.uid } else { 0 },
                gid: group.then_some(shown.gid),
                everybody,
                closed: closed.map(|(path, _)| path.clone()),
            })
        };
        paths_of_source(call).iter().filter_map(readers).collect()
    }
}

/// Says which users may list a directory that SOURCE names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Readers {
    /// The directory's path, as SOURCE names it.
    pub directory: PathBuf,
    /// The user with access; 0 if only root has it.
    pub uid: u32,
    /// The group whose members have access.
    pub gid: Option<u32>,
    /// Whether all users have access.
    pub everybody: bool,
    /// The first directory on the path that some users can't enter.
    pub closed: Option<PathBuf>,
}

/// Returns the directories that lead to a partition which is not a symbolic link.
fn path_to(call: &Call<'_>, partition: &Partition) -> AccessPath {
    let path = partition.origin.path();
    match path.parent().filter(|_| call.source.data_directories().next().is_some()) {
        Some(directory) => AccessPath::Through(directory.to_owned()),
        None => AccessPath::To(path.to_owned()),
    }
}

/// Returns the directories that lead to the partitions of a topic or of the source, without repetitions.
fn paths_to(call: &Call<'_>, topic: Option<&Arc<str>>) -> Option<Vec<AccessPath>> {
    let Some(topic) = topic else { return Some(paths_of_source(call)) };
    let (mut directories, mut access_paths) = (Vec::new(), Vec::new());
    for partition in call.tree().topics.get(&**topic)? {
        let directory = partition.origin.path().parent();
        if !directories.contains(&directory) {
            directories.push(directory);
            access_paths.push(path_to(call, partition));
        }
    }
    Some(access_paths)
}

/// Returns the directories that lead to each path in SOURCE.
fn paths_of_source(call: &Call<'_>) -> Vec<AccessPath> {
    let directories: Vec<_> =
        call.source.data_directories().map(|path| AccessPath::Through(path.to_owned())).collect();
    match directories.is_empty() {
        true => call.source.paths().into_iter().map(|path| AccessPath::To(path.to_owned())).collect(),
        false => directories,
    }
}

impl Readers {
    /// Whether a user may list the directory.
    pub fn include(&self, user: &User) -> bool {
        self.everybody || user.uid == self.uid || self.gid.is_some_and(|gid| user.groups.contains(&gid))
    }
}
