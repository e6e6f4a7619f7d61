//! Salvages fixtures, and reads the result without using topicfs.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use topicfs::internals::catalog::{Catalog, SourceOptions};
use topicfs::internals::format::batch::Limits;
use topicfs::internals::inspect::salvage::report::Report;
use topicfs::internals::inspect::salvage::{Options, copy, plan};

/// Salvages the partitions of `source` that match `patterns` to `out`, which must be new or empty.
pub fn salvage(source: &Path, patterns: &[&str], out: &Path, options: Options) -> Report {
    let how = SourceOptions { limits: Limits::default(), follow_symlinks: false, cluster_timeout: None };
    let source = Catalog::open(source.to_str().expect("UTF-8"), how).expect("a source");
    let patterns: Vec<String> = patterns.iter().map(|&pattern| pattern.to_owned()).collect();
    let plan = plan::plan(&source, &patterns, out).expect("a plan");
    plan::check_destination(&source, out).expect("a directory that can be written to");
    plan.create(out).expect("directories can be made");
    let copy = |job| copy::partition(job, &options, &|_| ()).expect("a partition can be copied");
    let partitions = plan.jobs.iter().map(copy).collect();
    plan.finish(partitions, &options).expect("checkpoints can be written")
}

/// Kafka's defaults, except for `index.interval.bytes`.
pub fn with_interval(index_interval_bytes: u64) -> Options {
    Options { index_interval_bytes, ..Options::default() }
}

/// A temporary directory, in memory if possible: salvage syncs many small files, which is slow on a disk.
pub fn scratch() -> tempfile::TempDir {
    tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).expect("temporary directory")
}

/// Like [`scratch`], but on disk if memory is short. A container's `/dev/shm` often has only 64 MB.
pub fn scratch_for(bytes: u64) -> tempfile::TempDir {
    let free = rustix::fs::statvfs("/dev/shm").map_or(0, |space| space.f_bavail * space.f_frsize);
    if free > 2 * bytes { scratch() } else { tempfile::tempdir().expect("temporary directory") }
}

/// Names and paths of the entries of a directory.
pub fn files(directory: &Path) -> BTreeMap<String, PathBuf> {
    let entries =
        fs::read_dir(directory).expect("directory can be listed").map(|entry| entry.expect("an entry"));
    entries.map(|entry| (entry.file_name().into_string().expect("UTF-8"), entry.path())).collect()
}

/// Splits a log into its entries. Only their size fields are read.
pub fn batches(log: &[u8]) -> Vec<Vec<u8>> {
    let mut rest = log;
    let mut batches = Vec::new();
    while !rest.is_empty() {
        let size = i32::from_be_bytes(rest[8..12].try_into().expect("4 bytes"));
        let (batch, after) = rest.split_at(12 + usize::try_from(size).expect("a size"));
        batches.push(batch.to_vec());
        rest = after;
    }
    batches
}

/// All batches of a partition's logs, in order.
pub fn all_batches(partition: &Path) -> Vec<Vec<u8>> {
    let logs = files(partition).into_iter().filter(|(name, _)| {
        name.strip_suffix(".log").is_some_and(|base| base.len() == 20 && base.parse::<u64>().is_ok())
    });
    logs.flat_map(|(_, path)| batches(&fs::read(path).expect("a log can be read"))).collect()
}

pub fn base_of(batch: &[u8]) -> i64 {
    i64::from_be_bytes(batch[..8].try_into().expect("8 bytes"))
}
