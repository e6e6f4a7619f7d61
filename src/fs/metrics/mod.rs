//! `.topicfs/metrics`: statistics of the mount in Prometheus' text format.
//!
//! | module | content |
//! |---|---|
//! | [`requests`], [`topics`] | counters of the kernel's requests, and of each topic |
//! | `process` | memory, threads and processor time of this process |
//! | `exposition` | the text format |
//!
//! Code that counts only adds to a number; the text is made when a program opens the file. Values that can be read at
//! that time have no counter. The text is written by hand: `prometheus-client` writes OpenMetrics, which makes counters
//! untyped for readers of Prometheus' format, and looks up labels under a lock at each count.
//!
//! Names don't begin with `process_`, since a node exporter that serves this file has metrics of its own with that
//! prefix.

pub(super) mod exposition;
mod process;
pub(crate) mod requests;
pub(crate) mod topics;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use procfs::process::Status;

use crate::client::Cluster;
use crate::fs::appending::cleaner::RemovalCounts;
use crate::fs::mounted::Fs;
use crate::log::problem::Kind;
use crate::net::s3::BucketTraffic;
use crate::storage::files::page_cache::PageCache;
use crate::storage::files::{self, disk};
use exposition::{Exposition, Family};
use requests::Requests;
use topics::TopicCounts;

/// Returns the content of the file as of now.
pub(super) fn text(fs: &Fs) -> Vec<u8> {
    let mut text = Exposition::default();
    add_identity(fs, &mut text);
    add_requests(Requests::of_process(), &mut text);
    add_topics(fs, &mut text);
    add_reading(fs, &mut text);
    add_state(fs, &mut text);
    add_process(&mut text);
    add_appending(fs, &mut text);
    add_problems(fs, &mut text);
    add_cluster(fs, &mut text);
    add_buckets(fs, &mut text);
    text.into_bytes()
}

fn add_identity(fs: &Fs, text: &mut Exposition) {
    let mode = if fs.is_writable() { "append" } else { "read" };
    text.gauge("topicfs_build_info", "The version that runs, always 1.")
        .add(&[("version", env!("CARGO_PKG_VERSION"))], 1);
    text.gauge("topicfs_mount_info", "The source and the mode of the mount, always 1.")
        .add(&[("source", &fs.source.spec), ("mode", mode)], 1);
    let started = fs.started.duration_since(UNIX_EPOCH).unwrap_or_default();
    text.gauge("topicfs_start_time_seconds", "Start of the mount in Unix time.").one(started.as_secs_f64());
}

fn add_requests(requests: &Requests, text: &mut Exposition) {
    text.counter("topicfs_requests_total", "Requests of the kernel.")
        .each("operation", requests.request_counts());
    let mut errors =
        text.counter("topicfs_request_errors_total", "Requests that were refused or have failed.");
    for (operation, error, count) in requests.errors() {
        errors.add(&[("operation", operation), ("error", error)], count);
    }
    let waits: Vec<_> = requests.wait_counts().collect();
    text.counter("topicfs_request_waits_total", "Requests that had to wait, by reason.")
        .each("for", waits.iter().map(|(name, begun, ..)| (name, begun)));
    text.counter("topicfs_request_wait_seconds_total", "Total duration of the waits that have ended.")
        .each("for", waits.iter().map(|(name, _, seconds, _)| (name, seconds)));
    text.gauge("topicfs_requests_waiting", "Requests that are waiting now.")
        .each("for", waits.iter().map(|(name, .., now)| (name, now)));
    text.counter("topicfs_panics_total", "Panics that were caught: each is a bug.").one(requests.panics());
}

fn add_topics(fs: &Fs, text: &mut Exposition) {
    let topics = fs.topic_counts.all();
    let written = if fs.is_writable() { topics.as_slice() } else { &[] };
    let add = |family: Family<'_>, topics: &[(Arc<str>, Arc<TopicCounts>)], of: fn(&TopicCounts) -> u64| {
        family.each("topic", topics.iter().map(|(topic, counts)| (topic, of(counts))));
    };
    let family = text.counter("topicfs_read_bytes_total", "Bytes given to readers.");
    add(family, &topics, |counts| counts.read_bytes.get());
    let family = text.counter("topicfs_appended_records_total", "Records appended.");
    add(family, written, |counts| counts.appended_records.get());
    let family = text.counter("topicfs_appended_bytes_total", "Bytes written to append files.");
    add(family, written, |counts| counts.appended_bytes.get());
}

fn add_reading(fs: &Fs, text: &mut Exposition) {
    let shared = &fs.views.shared;
    let counts = &shared.counts;
    for (name, help, counter) in [
        ("topicfs_source_read_bytes_total", "Bytes read from files of the source.", &files::BYTES_READ),
        ("topicfs_decoded_batches_total", "How often a batch was decoded.", &counts.decoded_batches),
        (
            "topicfs_decoded_bytes_total",
            "Bytes of the records in decoded batches, decompressed.",
            &counts.decoded_bytes,
        ),
        ("topicfs_rendered_blocks_total", "Blocks of records that were rendered.", &counts.rendered_blocks),
        (
            "topicfs_rendered_block_hits_total",
            "Blocks that were already rendered when a reader needed them.",
            &counts.rendered_hits,
        ),
        ("topicfs_rendered_bytes_total", "Bytes of rendered output.", &counts.rendered_bytes),
        ("topicfs_measured_bytes_total", "Bytes of the source that were measured.", &counts.measured_bytes),
        (
            "topicfs_measurements_loaded_total",
            "Segments whose measurement was found in the cache.",
            &counts.measurements_loaded,
        ),
        (
            "topicfs_measurements_saved_total",
            "Measurements of segments that were saved in the cache.",
            &counts.measurements_saved,
        ),
        ("topicfs_key_scanned_bytes_total", "Bytes of the source scanned for by-key.", &counts.indexed_bytes),
    ] {
        text.counter(name, help).one(counter.get());
    }
    text.counter("topicfs_measuring_seconds_total", "How long measuring took, in all threads together.")
        .one(counts.measured_ns.get() as f64 / 1e9);
}

fn add_state(fs: &Fs, text: &mut Exposition) {
    text.gauge("topicfs_open_handles", "Files and directories that are open.")
        .each("kind", fs.open_files.handles.count());
    text.gauge("topicfs_known_inodes", "Files and directories that the kernel knows.")
        .one(fs.names.inodes.count());
    let tree = fs.source.tree();
    text.gauge("topicfs_topics", "Topics of the source.").one(tree.topics.len());
    text.gauge("topicfs_partitions", "Partitions, including a broker's leftovers.")
        .one(tree.topics.values().map(Vec::len).sum::<usize>());
    let views = fs.views.all();
    text.gauge("topicfs_known_partitions", "Partitions that were accessed.").one(views.len());
    text.gauge("topicfs_key_index_builds", "Indexes for by-key that are being built.")
        .one(views.iter().filter(|(_, view)| view.key_progress().is_some()).count());
    text.gauge("topicfs_watched_directories", "Directories of the source that are watched.")
        .one(fs.watch.count());
    let (held, limit) = PageCache::of_process().held_and_limit();
    text.gauge("topicfs_page_cache_bytes", "Bytes that the mount has loaded into the page cache.").one(held);
    text.gauge("topicfs_page_cache_limit_bytes", "The value of the option page_cache.").one(limit);
}

fn add_process(text: &mut Exposition) {
    let status = process::status();
    let bytes = |kib: fn(&Status) -> Option<u64>| Some(kib(status.as_ref()?)?.saturating_mul(1024));
    for (name, help, value) in [
        ("topicfs_resident_memory_bytes", "Resident memory of the mount.", bytes(|status| status.vmrss)),
        (
            "topicfs_peak_resident_memory_bytes",
            "Peak resident memory of the mount.",
            bytes(|status| status.vmhwm),
        ),
        (
            "topicfs_anonymous_memory_bytes",
            "Resident memory without mapped files.",
            bytes(|status| status.rssanon),
        ),
        ("topicfs_threads", "Threads of the mount.", status.as_ref().map(|status| status.threads)),
        ("topicfs_open_fds", "Descriptors that the mount has open.", process::open_descriptors()),
    ] {
        text.gauge(name, help).maybe(value);
    }
    text.counter("topicfs_cpu_seconds_total", "Processor time used by the mount.")
        .one(process::cpu_seconds());
}

fn add_appending(fs: &Fs, text: &mut Exposition) {
    let none = RemovalCounts::default();
    let removed = fs.writing.get().map_or(&none, |writing| &*writing.cleaner.removed);
    text.counter("topicfs_append_refusals_total", "Lines written to append files that were refused.")
        .one(fs.writing.get().map_or(0, |writing| writing.refusals.count()));
    for (name, help, counter) in [
        ("topicfs_syncs_total", "Files and directories of the source that were made durable.", &disk::SYNCS),
        ("topicfs_retention_segments_total", "Segments that retention deleted.", &removed.retention_segments),
        (
            "topicfs_retention_bytes_total",
            "Bytes of log files that retention deleted.",
            &removed.retention_bytes,
        ),
        ("topicfs_compactions_total", "Compactions of logs.", &removed.compactions),
        ("topicfs_compaction_records_total", "Records that compaction deleted.", &removed.compaction_records),
        ("topicfs_compaction_bytes_total", "Bytes that compaction freed.", &removed.compaction_bytes),
    ] {
        text.counter(name, help).one(counter.get());
    }
}

fn add_problems(fs: &Fs, text: &mut Exposition) {
    // Refused lines are no problem of the source, and have their own counter.
    let kinds = Kind::ALL.iter().filter(|kind| **kind != Kind::Refused);
    let mut counts: BTreeMap<Kind, u64> = kinds.map(|kind| (*kind, 0)).collect();
    for problem in &fs.source.tree().notes {
        *counts.entry(problem.kind).or_default() += 1;
    }
    for (_, view) in fs.views.all() {
        view.problems.count(&mut counts);
    }
    let mut problems = text.gauge("topicfs_problems", "Corruption and other problems found while reading.");
    for (kind, count) in counts {
        problems.add(&[("kind", kind.name()), ("severity", kind.severity().name())], count);
    }
}

fn add_buckets(fs: &Fs, text: &mut Exposition) {
    let buckets = fs.source.archives.traffic();
    let sum = |count: fn(&BucketTraffic) -> u64| buckets.iter().map(count).sum::<u64>();
    text.counter("topicfs_bucket_list_requests_total", "Requests for pages of a bucket's listing.")
        .one(sum(|traffic| traffic.listings));
    text.counter("topicfs_bucket_get_requests_total", "Requests for ranges of objects.")
        .one(sum(|traffic| traffic.reads));
    text.counter("topicfs_bucket_failed_requests_total", "Requests to buckets that have failed.")
        .one(sum(|traffic| traffic.failures));
    text.counter("topicfs_bucket_received_bytes_total", "Bytes of objects that were received.")
        .one(sum(|traffic| traffic.read_bytes));
}

fn add_cluster(fs: &Fs, text: &mut Exposition) {
    let traffic = fs.source.brokers().map(Cluster::traffic).unwrap_or_default();
    text.counter("topicfs_cluster_requests_total", "Requests to the brokers of a live cluster.")
        .one(traffic.requests);
    text.counter("topicfs_cluster_unanswered_total", "Requests to brokers that got no answer.")
        .one(traffic.unanswered);
    text.counter("topicfs_cluster_received_bytes_total", "Bytes in the answers of brokers.")
        .one(traffic.received_bytes);
    text.counter(
        "topicfs_cluster_throttled_seconds_total",
        "Pauses that brokers demanded because of a quota.",
    )
    .one(traffic.throttled.as_secs_f64());
}
